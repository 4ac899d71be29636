package translation

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	amqpwire "github.com/quorate/quorate/internal/codec/amqp"
	mqttwire "github.com/quorate/quorate/internal/codec/mqtt"
	openwirewire "github.com/quorate/quorate/internal/codec/openwire"
	frame "github.com/quorate/quorate/internal/codec/stomp"
)

// The examples of the W3C's Trace Context.
const (
	traceparent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
	tracestate  = "rojo=00f067aa0ba902b7,congo=t61rcWkgMzE"
)

// mqtt5 is the address of a broker's MQTT port. Its send method takes the user properties.
type mqtt5 string

func (mqtt5) name() string { return "MQTT" }

// ask connects and sends a packet. It returns the reader after the broker's response.
func (a mqtt5) ask(t *testing.T, p mqttwire.Packet, response mqttwire.Type) *mqttwire.Reader {
	t.Helper()
	conn := dial(t, string(a))
	r := mqttwire.NewReader(conn, 1<<20)
	r.SetVersion(mqttwire.V5)
	connect := &mqttwire.Connect{Version: mqttwire.V5, ClientID: conn.LocalAddr().String(), Clean: true}
	must(conn.Write(p.Append(connect.Append(nil, mqttwire.V5), mqttwire.V5)))
	for must(r.Read()).Type() != response {
	}
	return r
}

func (a mqtt5) send(t *testing.T, topic string, m any) {
	t.Helper()
	properties := &mqttwire.Properties{User: m.([]mqttwire.UserProperty)}
	properties.Set(mqttwire.User)
	a.ask(t, &mqttwire.Publish{QoS: 1, ID: 1, Topic: topic, Properties: properties}, mqttwire.TypePuback)
}

func (a mqtt5) subscribe(t *testing.T, topic string) func(time.Duration) string {
	t.Helper()
	r := a.ask(t, &mqttwire.Subscribe{ID: 1, Filters: []mqttwire.Filter{{Topic: topic, QoS: 1}}}, mqttwire.TypeSuback)
	return func(time.Duration) string {
		var x text
		if p := must(r.Read()).(*mqttwire.Publish).Properties; p != nil {
			for _, u := range p.User {
				x.line("property "+u.Name, u.Value)
			}
		}
		return x.String()
	}
}

// tracedMessages returns a message with a trace context for each protocol. Each message also has
// the given properties.
func tracedMessages(more ...string) []sent {
	var j jms
	var f frame.Frame
	var a amqpwire.Map
	var u []mqttwire.UserProperty
	all := append([]string{"traceparent", traceparent, "tracestate", tracestate}, more...)
	for i := 0; i < len(all); i += 2 {
		name, value := all[i], all[i+1]
		j.properties = append(j.properties, openwirewire.Property{Name: name, Value: value})
		f.Headers = append(f.Headers, frame.Header{Name: name, Value: value})
		a = append(a, amqpwire.Pair{Key: name, Value: value})
		u = append(u, mqttwire.UserProperty{Name: name, Value: value})
	}
	j.Kind = openwirewire.TypeTextMessage
	return []sent{
		{from: "OpenWire", message: j}, {from: "STOMP", message: f}, {from: "MQTT", message: u},
		{from: "AMQP", message: &amqpwire.Message{ApplicationProperties: a, Body: amqpwire.Value{Value: "x"}}},
	}
}

func serveWithMQTT5(t *testing.T) []protocol {
	protocols := serve(t)
	protocols[3] = mqtt5(protocols[3].(mqtt))
	return protocols
}

var contextLine = regexp.MustCompile(`^(?:application )?(?:property )?(trace(?:parent|state): .*)`)

// contextIn returns the properties of a formatted message that belong to the trace context.
func contextIn(lines []string) string {
	var found []string
	for _, line := range lines {
		if m := contextLine.FindStringSubmatch(line); m != nil {
			found = append(found, m[1])
		}
	}
	return strings.Join(found, ", ")
}

var wholeContext = fmt.Sprintf("traceparent: %q, tracestate: %q", traceparent, tracestate)

// TestTraceContext sends a trace context between all 16 pairs of protocols, at once and as a
// scheduled message.
func TestTraceContext(t *testing.T) {
	protocols := serveWithMQTT5(t)
	for kind, messages := range map[string][]sent{"immediate": tracedMessages(), "scheduled": tracedMessages("AMQ_SCHEDULED_DELAY", "1")} {
		for _, c := range messages {
			got := views(exchange(t, protocols, c, kind+c.from, patience))
			for _, p := range protocols {
				lines := got[p.name()]
				if contextIn(lines) != wholeContext {
					t.Errorf("%s, from %s to %s: got %q", kind, c.from, p.name(), lines)
				}
				if scheduled := strings.Contains(strings.Join(lines, " "), "scheduledJobId"); p.name() == "STOMP" && scheduled != (kind == "scheduled") {
					t.Errorf("%s, from %s: scheduled is %v", kind, c.from, scheduled)
				}
			}
		}
	}
}

// TestTraceContextInAnnotations checks that other protocols receive the context of AMQP
// annotations as properties, and that AMQP consumers receive the message unchanged.
func TestTraceContextInAnnotations(t *testing.T) {
	protocols := serveWithMQTT5(t)
	carrier := func(parent, state any) amqpwire.Map {
		return amqpwire.Map{{Key: parent, Value: traceparent}, {Key: state, Value: tracestate}}
	}
	qpid := func(v any) amqpwire.Map {
		return amqpwire.Map{{Key: amqpwire.Symbol("x-opt-qpid-tracestate"), Value: v}}
	}
	byString, bySymbol := carrier("traceparent", "tracestate"), carrier(amqpwire.Symbol("traceparent"), amqpwire.Symbol("tracestate"))
	other := strings.Replace(traceparent, "00f0", "ffff", 1)
	for i, c := range []struct {
		name                    string
		annotations, properties amqpwire.Map
		want                    string
	}{
		{"Qpid JMS", qpid(byString), nil, wholeContext},
		{"Proton C++", qpid(bySymbol), nil, wholeContext},
		{"separate annotations", bySymbol, nil, wholeContext},
		{"a property takes precedence", qpid(byString), amqpwire.Map{{Key: "traceparent", Value: other}}, fmt.Sprintf("traceparent: %q", other)},
		{"an invalid traceparent", qpid(amqpwire.Map{{Key: "traceparent", Value: "00-x"}, byString[1]}), nil, ""},
		{"not a map", qpid(int32(7)), nil, ""},
	} {
		m := &amqpwire.Message{MessageAnnotations: c.annotations, ApplicationProperties: c.properties, Body: amqpwire.Value{Value: "x"}}
		got := views(exchange(t, protocols, sent{from: "AMQP", message: m}, "A"+strconv.Itoa(i), patience))
		if diff := diffLines("AMQP", unchanged(m, nil), got["AMQP"]); len(diff) > 0 {
			t.Errorf("%s: the AMQP message changed: %q", c.name, diff)
		}
		for _, to := range []string{"OpenWire", "STOMP", "MQTT"} {
			if context := contextIn(got[to]); context != c.want {
				t.Errorf("%s to %s: got %s, want %s", c.name, to, context, c.want)
			}
		}
	}
}
