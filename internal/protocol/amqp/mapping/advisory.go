package mapping

import (
	"cmp"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/codec/payload"
	"github.com/quorate/quorate/internal/message"
)

// withCommand adds what ActiveMQ shows of an advisory's command: its class, and a map for a new
// connection or a removal. It returns other messages unchanged.
func withCommand(m *message.Message) *message.Message {
	var about *message.Message
	if e, ok := m.Attached.(*broker.Advisory); ok {
		about = e.Message
	}
	a := payload.Advisory{Message: m}
	class := a.Class(about)
	if class == "" || m.Native != nil {
		return m
	}
	m = m.With("ActiveMqDataStructureType", class)
	var fields []message.Property
	add := func(name string, value any) {
		if value == "" {
			value = nil
		}
		fields = append(fields, message.Property{Name: name, Value: value})
	}
	switch connection := a.Text("connectionId"); a.Text("event") {
	case "ConnectionStarted":
		add("ConnectionId", connection)
		add("ClientId", cmp.Or(a.Text("clientId"), connection))
		add("ClientIp", "tcp://"+a.Text("remoteAddress"))
		add("UserName", a.Text("userName"))
		add("BrokerMasterConnector", false)
		add("Manageable", strings.HasPrefix(a.Text("protocol"), "openwire"))
		add("ClientMaster", true)
		add("FaultTolerant", false)
		add("FailoverReconnect", false)
	case "ConnectionStopped":
		add("ConnectionId", connection)
	case "ConsumerRemoved":
		connection, session, value := payload.SplitID(a.Text("consumerId"))
		add("ConsumerId", value)
		add("SessionId", session)
		add("ConnectionId", connection)
		add("ParentId", session)
	case "ProducerRemoved":
	default:
		return m
	}
	if body, err := payload.EncodeMap(fields); err == nil && len(m.Body) == 0 {
		m.Body, m.Format, m.Encoding = body, message.Map, message.OpenWire
	}
	return m
}
