package payloads

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"strings"
	"testing"
	"unicode"

	wire "github.com/quorate/quorate/internal/codec/mqtt"
)

type mqttClient string

func (mqttClient) name() string { return "MQTT" }

var mqttTopic = strings.ReplaceAll(topic, ".", "/")

type mqttConn struct {
	t    *testing.T
	conn net.Conn
	r    *wire.Reader
}

// connect begins or resumes a persistent session.
func (m mqttClient) connect(t *testing.T, id string) mqttConn {
	conn := dial(t, string(m))
	c := mqttConn{t, conn, wire.NewReader(conn, 8<<20)}
	c.r.SetVersion(wire.V5)
	p := &wire.Properties{SessionExpiry: 3600}
	p.Set(wire.SessionExpiry)
	c.ask(&wire.Connect{Version: wire.V5, ClientID: id, Properties: p}, wire.TypeConnack)
	return c
}

func (c mqttConn) ask(p wire.Packet, answer wire.Type) wire.Packet {
	c.t.Helper()
	if p != nil {
		write(c.t, c.conn, p.Append(nil, wire.V5))
	}
	got, err := c.r.Read()
	must(c.t, err)
	if ack, ok := got.(*wire.Ack); got.Type() != answer || ok && ack.Code >= 0x80 {
		c.t.Fatalf("got %+v, want a %v", got, answer)
	}
	return got
}

func (m mqttClient) subscribe(t *testing.T) {
	c := m.connect(t, "consumer")
	c.ask(&wire.Subscribe{ID: 1, Filters: []wire.Filter{{Topic: mqttTopic, QoS: 1}}}, wire.TypeSuback)
	write(t, c.conn, (&wire.Disconnect{}).Append(nil, wire.V5))
	_, _ = c.r.Read() // the broker closes the connection
}

// consume does not check for invalid UTF-8 and NUL, because wire.Reader already refuses them
// [MQTT-1.5.4-1, MQTT-1.5.4-2].
func (m mqttClient) consume(t *testing.T) func() arrival {
	c := m.connect(t, "consumer")
	return func() arrival {
		p := c.ask(nil, wire.TypePublish).(*wire.Publish)
		write(t, c.conn, (&wire.Ack{Kind: wire.TypePuback, ID: p.ID}).Append(nil, wire.V5))
		a := arrival{body: bytes.Clone(p.Payload), message: p}
		if p.Properties == nil {
			return a
		}
		texts := p.Properties.ContentType + p.Properties.ResponseTopic
		for _, u := range p.Properties.User {
			if texts += u.Name + u.Value; u.Name == "label" {
				a.label = u.Value
			}
		}
		rejected := func(r rune) bool { return unicode.IsControl(r) || unicode.Is(unicode.Noncharacter_Code_Point, r) }
		if strings.ContainsFunc(texts, rejected) || strings.ContainsAny(p.Properties.ResponseTopic, "+#") { // [MQTT5 1.5.4, MQTT-3.3.2-14]
			a.invalid = errors.New("a property has a character that a client may reject")
		}
		return a
	}
}

type mqttSample struct {
	mqttConn
	properties wire.Properties
	payload    []byte
}

// producer sends only printable text, because the broker refuses other text from MQTT clients.
func (m mqttClient) producer(t *testing.T) func(*generator) sample {
	c := m.connect(t, "producer")
	return func(g *generator) sample {
		text := func(n int) string { return g.text(n) }
		s := mqttSample{mqttConn: c, payload: g.bytes(g.bodySize())}
		p := &s.properties
		if g.IntN(2) == 0 {
			p.CorrelationData = []byte(g.anyText(g.valueSize(math.MaxUint16)))
			p.Set(wire.CorrelationData)
		}
		if g.sometimes() {
			p.ContentType = text(g.valueSize(math.MaxUint16))
			p.Set(wire.ContentType)
		}
		if g.sometimes() {
			p.ResponseTopic = "r" + strings.NewReplacer("+", ".", "#", ">").Replace(text(20))
			p.Set(wire.ResponseTopic)
		}
		for range g.IntN(8) {
			p.User = append(p.User, wire.UserProperty{Name: g.name(math.MaxUint16, text), Value: text(g.valueSize(math.MaxUint16))})
		}
		return s
	}
}

func (s mqttSample) send(e envelope) {
	p := s.properties
	p.User = append(slices.Clone(p.User), wire.UserProperty{Name: "label", Value: e.label}, wire.UserProperty{Name: "colour", Value: e.colour})
	p.Set(wire.User)
	if e.expired {
		p.Set(wire.MessageExpiry) // an expiry interval of 0 seconds
	}
	if e.delay > 0 {
		p.User = append(p.User, wire.UserProperty{Name: "AMQ_SCHEDULED_DELAY", Value: fmt.Sprint(e.delay.Milliseconds())})
	}
	s.ask(&wire.Publish{QoS: 1, ID: 1, Topic: mqttTopic, Properties: &p, Payload: s.payload}, wire.TypePuback)
}

func (s mqttSample) compare(received any, _ envelope) error {
	p, want := received.(*wire.Publish), s.properties
	got := p.Properties
	show := func(p *wire.Properties) string {
		return fmt.Sprintf("%t %q %t %q %q", p.Has(wire.CorrelationData), p.CorrelationData, p.Has(wire.ContentType), p.ContentType, p.ResponseTopic)
	}
	return errors.Join(
		same("the payload", string(p.Payload), string(s.payload)),
		same("the list of properties", show(got), show(&want)),
		same("the list of user properties", fmt.Sprintf("%q", got.User[:min(len(want.User), len(got.User))]), fmt.Sprintf("%q", want.User)),
	)
}

func (s mqttSample) portable() ([]byte, bool) { return s.payload, true }
