package bridge

import (
	"testing"

	"github.com/quorate/quorate/openwire/wire"
)

// ActiveMQ would close the connection at each resend of these messages, and so stop the whole bridge.
func TestNamesThatActiveMQCannotDecode(t *testing.T) {
	f := fakeActiveMQ(t, func(wire.Data) {})
	f.to, f.toID = f.from, &wire.BrokerID{Value: "far"}
	good := &wire.Destination{Kind: wire.TypeTopic, Name: "t?100%"}
	for _, name := range []string{"t?level=100%", " ", "t,queue://"} {
		bad := &wire.Destination{Kind: wire.TypeTopic, Name: name}
		about := &wire.DestinationInfo{Destination: bad}
		m, p := &wire.Message{MessageID: &wire.MessageID{}, ReplyTo: bad, OriginalDestination: bad, DataStructure: about}, &transfer{dest: bad}
		if _, err := f.prepare(m, p); !p.isPermanent(err) {
			t.Errorf("a message to %q is not dead-lettered: %v", name, err)
		}
		if _, err := f.prepare(m, &transfer{dest: good}); err != nil || m.ReplyTo != nil || m.OriginalDestination.Name == name || about.Destination.Name == name {
			t.Errorf("a message mentions %q, or is refused: %v", name, err)
		}
	}
}
