package released

import (
	"io"
	"net"
	"time"

	wire "github.com/quorate/quorate/internal/codec/mqtt"
)

// An mqttClient exchanges single packets, so a test can stop in the middle of a QoS 2 exchange.
type mqttClient struct {
	s       *scene
	conn    net.Conn
	reader  *wire.Reader
	version wire.Version
	present bool // the broker resumed a session
}

// mqtt connects a client with a persistent session.
func (s *scene) mqtt(id string, version wire.Version) *mqttClient {
	s.Helper()
	return s.mqttAs(&wire.Connect{Version: version, ClientID: s.name(id)})
}

func (s *scene) mqttAs(connect *wire.Connect) *mqttClient {
	s.Helper()
	conn := must(net.Dial("tcp", s.node.MQTT))(s)
	s.Cleanup(func() { conn.Close() })
	ok(s, conn.SetDeadline(time.Now().Add(patience)))
	c := &mqttClient{s: s, conn: conn, reader: wire.NewReader(conn, 1<<20), version: connect.Version}
	c.reader.SetVersion(c.version)
	const decades = 50 * 365 * 24 * 60 * 60
	connect.Properties = (&wire.Properties{SessionExpiry: decades}).Set(wire.SessionExpiry)
	c.write(connect)
	connack := expect[*wire.Connack](c)
	s.equal("CONNACK", connack.Code, wire.Accepted)
	c.present = connack.Present
	return c
}

func (c *mqttClient) write(p wire.Packet) {
	c.s.Helper()
	must(c.conn.Write(p.Append(nil, c.version)))(c.s)
}

func expect[P wire.Packet](c *mqttClient) P {
	c.s.Helper()
	got := must(c.reader.Read())(c.s)
	p, matches := got.(P)
	if !matches {
		c.s.Fatalf("got %+v, want a %T", got, p)
	}
	return p
}

// exchange sends a packet and expects an acknowledgement of a kind.
func (c *mqttClient) exchange(p wire.Packet, answer wire.Type) {
	c.s.Helper()
	c.write(p)
	c.s.equal("acknowledgement", expect[*wire.Ack](c).Kind, answer)
}

func (c *mqttClient) subscribe(topic string, qos byte) {
	c.s.Helper()
	c.write(&wire.Subscribe{ID: 1, Filters: []wire.Filter{{Topic: c.s.place + "/" + topic, QoS: qos}}})
	c.s.equal("SUBACK", expect[*wire.Suback](c).Codes, []wire.Code{wire.Code(qos)})
}

// publication returns a PUBLISH packet for a topic that belongs to this scene's copy of the
// feature.
func (s *scene) publication(topic, payload string, qos byte, id uint16) *wire.Publish {
	return &wire.Publish{Topic: s.place + "/" + topic, Payload: []byte(payload), QoS: qos, ID: id}
}

// receive returns the next message, which must have this payload.
func (c *mqttClient) receive(payload string) *wire.Publish {
	c.s.Helper()
	p := expect[*wire.Publish](c)
	c.s.equal("payload", string(p.Payload), payload)
	return p
}

func (c *mqttClient) leave() { c.disconnect(0) }

// disconnect sends DISCONNECT and waits until the broker has closed the connection.
func (c *mqttClient) disconnect(reason wire.Code) {
	c.s.Helper()
	c.write(&wire.Disconnect{Kind: wire.TypeDisconnect, Code: reason})
	must(io.Copy(io.Discard, c.conn))(c.s)
}

var sessions = []struct {
	id      string
	version wire.Version
}{{"v3", wire.V311}, {"v5", wire.V5}}

func writeSessions(s *scene) {
	for _, session := range sessions {
		c := s.mqtt(session.id, session.version)
		c.subscribe("home/+", 1)
		c.subscribe("qos0", 0)
		c.leave()
	}
	publisher, p := s.mqtt("publisher", wire.V5), s.publication("home/door", "old", 1, 1)
	p.Properties = (&wire.Properties{ContentType: "text/plain"}).Set(wire.ContentType)
	publisher.exchange(p, wire.TypePuback)
	publisher.leave()
}

func checkSessions(s *scene) {
	publisher := s.mqtt("publisher", wire.V5)
	s.equal("a session without subscriptions is present", publisher.present, true)
	publisher.exchange(s.publication("home/window", "new", 1, 1), wire.TypePuback)
	for _, session := range sessions {
		c := s.mqtt(session.id, session.version)
		s.equal("session present", c.present, true)
		old := c.receive("old")
		s.equal("topic", old.Topic, s.place+"/home/door")
		if session.version == wire.V5 {
			s.equal("content type", old.Properties.ContentType, "text/plain")
		}
		c.receive("new")
		c.write(s.publication("qos0", "at most once", 0, 0))
		c.receive("at most once")
		c.leave()
	}
}

// writeQoS2 leaves one exchange unfinished in each direction.
func writeQoS2(s *scene) {
	subscriber, publisher := s.mqtt("qos2.subscriber", wire.V311), s.mqtt("qos2.publisher", wire.V311)
	subscriber.subscribe("qos2", 2)
	publisher.exchange(s.publication("qos2", "received", 2, 1), wire.TypePubrec)
	publisher.exchange(&wire.Ack{Kind: wire.TypePubrel, ID: 1}, wire.TypePubcomp)
	subscriber.exchange(&wire.Ack{Kind: wire.TypePubrec, ID: subscriber.receive("received").ID}, wire.TypePubrel)
	subscriber.leave()
	publisher.exchange(s.publication("qos2", "not released", 2, 2), wire.TypePubrec)
	publisher.leave()
}

func checkQoS2(s *scene) {
	publisher, again := s.mqtt("qos2.publisher", wire.V311), s.publication("qos2", "not released", 2, 2)
	again.Dup = true
	publisher.exchange(again, wire.TypePubrec)
	publisher.exchange(&wire.Ack{Kind: wire.TypePubrel, ID: 2}, wire.TypePubcomp)
	publisher.exchange(s.publication("qos2", "new", 2, 3), wire.TypePubrec)
	publisher.exchange(&wire.Ack{Kind: wire.TypePubrel, ID: 3}, wire.TypePubcomp)

	// [MQTT-4.4.0-1] The broker repeats the PUBREL, and not the message.
	subscriber := s.mqtt("qos2.subscriber", wire.V311)
	release := expect[*wire.Ack](subscriber)
	s.equal("repeated packet", release.Kind, wire.TypePubrel)
	subscriber.write(&wire.Ack{Kind: wire.TypePubcomp, ID: release.ID})
	for _, payload := range []string{"not released", "new"} {
		got := must(subscriber.reader.Read())(s)
		for a, ok := got.(*wire.Ack); ok && s.node.restored && a.Kind == wire.TypePubrel && a.ID != release.ID; a, ok = got.(*wire.Ack) {
			subscriber.write(&wire.Ack{Kind: wire.TypePubcomp, ID: a.ID}) // a restored cluster releases each identifier first
			got = must(subscriber.reader.Read())(s)
		}
		if p, ok := got.(*wire.Publish); !ok || string(p.Payload) != payload {
			s.Fatalf("got %+v, want the message %q", got, payload)
		}
	}
}

func writeRetained(s *scene) {
	c := s.mqtt("retained.publisher", wire.V311)
	for _, m := range [][2]string{{"cleared", "first"}, {"cleared", ""}, {"replaced", "first"}, {"replaced", "second"}} {
		p := s.publication("retained/"+m[0], m[1], 1, 1)
		p.Retain = true
		c.exchange(p, wire.TypePuback)
	}
	c.leave()
}

func checkRetained(s *scene) {
	c := s.mqtt("retained.subscriber", wire.V311)
	c.subscribe("retained/#", 1)
	s.equal("retain flag", c.receive("second").Retain, true)
	c.write(s.publication("retained/live", "live", 0, 0))
	c.receive("live")
}
