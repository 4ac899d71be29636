package mqtt

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// A fixture is a broker with a clock that the test can advance. Its clients use one MQTT version.
type fixture struct {
	*testing.T
	*solo.Node
	address string
	v       wire.Version
	ahead   atomic.Int64
}

func newFixture(t *testing.T, v wire.Version, o Options) *fixture {
	s := &fixture{T: t, v: v}
	o.Now = func() time.Time { return time.Now().Add(time.Duration(s.ahead.Load())) }
	s.Node, s.address = serve(t, master.Config{Now: o.Now, NoAdvisories: true}, o)
	return s
}

func (s *fixture) advanceClock(d time.Duration) { s.ahead.Add(int64(d)) }

// client connects with a clean session, unless change modifies the CONNECT packet.
func (s *fixture) client(id string, change ...func(*wire.Connect)) *peer {
	s.Helper()
	p, _ := s.connect(id, change...)
	return p
}

func (s *fixture) connect(id string, change ...func(*wire.Connect)) (*peer, *wire.Connack) {
	s.Helper()
	version := func(c *wire.Connect) { c.Version, c.Properties = s.v, new(wire.Properties) }
	return login(s.T, s.address, id, append([]func(*wire.Connect){version}, change...)...)
}

func (s *fixture) subscriber(id string, qos byte, filter string, change ...func(*wire.Connect)) *peer {
	s.Helper()
	p := s.client(id, change...)
	s.equal("SUBACK", p.subscribe(qos, filter), []wire.Code{wire.Code(qos)})
	return p
}

// equal compares the printed forms of two values.
func (s *fixture) equal(description string, got, want any) {
	s.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		s.Errorf("%s: got %.300s, want %.300s", description, fmt.Sprint(got), fmt.Sprint(want))
	}
}

// send publishes each payload from a new client, and completes the exchanges.
func (s *fixture) send(m wire.Publish, payloads ...string) {
	s.Helper()
	p := s.client("")
	for i, payload := range payloads {
		m.ID, m.Payload = uint16(i+1), []byte(payload)
		p.send(&m)
		if m.QoS > 0 {
			s.equal("code", want[*wire.Ack](p).Code, wire.Success)
		}
	}
	p.sync()
	p.Close()
}

func persistent(c *wire.Connect) {
	c.Clean, c.Properties.SessionExpiry = false, 1<<32-1
	c.Properties.Set(wire.SessionExpiry)
}

func receiveMaximum(n uint16) func(*wire.Connect) {
	return func(c *wire.Connect) { c.Properties.Set(wire.ReceiveMaximum).ReceiveMaximum = n }
}

func packetSize(n uint32) func(*wire.Connect) {
	return func(c *wire.Connect) { c.Properties.Set(wire.MaximumPacketSize).MaximumPacketSize = n }
}

func withWill(m wire.Publish) func(*wire.Connect) { return func(c *wire.Connect) { c.Will = &m } }

func expiresIn(seconds uint32) *wire.Properties {
	return (&wire.Properties{MessageExpiry: seconds}).Set(wire.MessageExpiry)
}

func userProperties(pairs ...string) *wire.Properties {
	p := new(wire.Properties).Set(wire.User)
	for pair := range slices.Chunk(pairs, 2) {
		p.User = append(p.User, wire.UserProperty{Name: pair[0], Value: pair[1]})
	}
	return p
}

func (p *peer) ack(kind wire.Type, id uint16) { p.send(&wire.Ack{Kind: kind, ID: id}) }

func (p *peer) disconnect() {
	p.t.Helper()
	p.send(&wire.Disconnect{Kind: wire.TypeDisconnect})
	p.wantEnd()
}

func (p *peer) ping() {
	p.t.Helper()
	p.send(&wire.Ping{Kind: wire.TypePingreq})
	want[*wire.Ping](p)
}

func (p *peer) subscribeWith(f wire.Filter, id ...uint32) {
	p.t.Helper()
	s := &wire.Subscribe{ID: 1, Filters: []wire.Filter{f}}
	if len(id) > 0 {
		s.Properties = (&wire.Properties{SubscriptionIDs: id}).Set(wire.SubscriptionID)
	}
	p.send(s)
	if code := want[*wire.Suback](p).Codes[0]; code.Failed() {
		p.t.Fatalf("SUBACK %s", code)
	}
}

func numbers(n int) []string {
	all := make([]string, n)
	for i := range all {
		all[i] = fmt.Sprint(i)
	}
	return all
}

type scenario struct {
	only wire.Version // 0: both versions
	run  func(*fixture)
}

// scenarios check the normative statements of the MQTT specifications; see conformance_test.go.
var scenarios = map[string]scenario{
	"encoding": {0, func(s *fixture) {
		p := dial(s.T, s.address, s.v)
		exchange := func(send, expected []byte) {
			s.Helper()
			got := make([]byte, len(expected))
			_ = p.SetDeadline(time.Now().Add(testTimeout))
			if _, err := p.Write(send); err != nil {
				s.Fatal(err)
			}
			if _, err := io.ReadFull(p, got); err != nil || !bytes.Equal(got, expected) {
				s.Fatalf("got %x, %v, want %x", got, err, expected)
			}
		}
		connack := map[wire.Version]string{wire.V311: "\x00\x00", wire.V5: "\x00\x00\x08\x22\x00\x40\x27\x10\x00\x00\x00"}[s.v]
		exchange(append(rawPacket(s.v, 0x10, "¶\x02\x00\x00§\x00\x01c"), 0xc0, 0), append(rawPacket(s.v, 0x20, connack), 0xd0, 0))
		exchange(rawPacket(s.v, 0x82, "\x01\x02§\x00\x01t\x00"), rawPacket(s.v, 0x90, "\x01\x02§\x00"))
		short := rawPacket(s.v, 0x30, "\x00\x01t§")
		for length, size := range map[string]int{"\x7f": 127, "\x80\x01": 128} {
			m := slices.Concat([]byte("\x30"+length), short[2:], bytes.Repeat([]byte("x"), size-len(short[2:])))
			exchange(m, m)
		}
		exchange(rawPacket(s.v, 0x32, "\x00\x01u\x03\x04§"), rawPacket(s.v, 0x40, "\x03\x04"))
		exchange(rawPacket(s.v, 0xa2, "\x05\x06§\x00\x01t"), rawPacket(s.v, 0xb0, "\x05\x06§§"))
	}},
	"connect-fields": {0, func(s *fixture) {
		sub, p := s.subscriber("sub", 0, "w"), dial(s.T, s.address, s.v)
		const id = "0123456789abcdefghXYZAB"
		if _, err := p.Write(rawPacket(s.v, 0x10, "¶\xc6\x00\x00§\x00\x17"+id+"§\x00\x01w\x00\x01x\x00\x01u\x00\x01p")); err != nil {
			s.Fatal(err)
		}
		s.equal("code", want[*wire.Connack](p).Code, wire.Success)
		s.equal("client is connected", s.Broker.HasClient(id), true)
		p.Close()
		sub.receive("w", "x")
	}},
	"protocol-level": {0, func(s *fixture) {
		p := dial(s.T, s.address, wire.V311)
		p.send(&wire.Connect{Version: 6, Clean: true})
		s.equal("code", want[*wire.Connack](p).Code, wire.RefusedVersion)
		p.wantEnd()
	}},
	"empty-client-id": {0, func(s *fixture) {
		one, first := s.connect("")
		two, second := s.connect("")
		one.ping()
		two.ping()
		if s.v == wire.V5 {
			a, b := first.Properties.AssignedClientID, second.Properties.AssignedClientID
			s.equal("two connected clients", a != b && s.Broker.HasClient(a) && s.Broker.HasClient(b), true)
			return
		}
		p := dial(s.T, s.address, s.v)
		p.send(&wire.Connect{Version: s.v})
		s.equal("code", want[*wire.Connack](p).Code, wire.RefusedIdentifier)
		p.wantEnd()
	}},
	"refused-connect": {0, func(s *fixture) {
		sub, p := s.subscriber("sub", 0, "t"), dial(s.T, s.address, s.v)
		p.send(&wire.Connect{Version: s.v, ClientID: "$share/x"}, &wire.Publish{Topic: "t", Payload: []byte("refused")})
		ack := want[*wire.Connack](p)
		s.equal("code", ack.Code, map[wire.Version]wire.Code{wire.V311: wire.RefusedIdentifier, wire.V5: wire.InvalidClientID}[s.v])
		s.equal("session present", ack.Present, false)
		p.wantEnd()
		s.send(wire.Publish{Topic: "t"}, "next")
		sub.receive("t", "next")
	}},
	"takeover": {0, func(s *fixture) {
		first, second := s.client("c"), s.client("c")
		if s.v == wire.V5 {
			s.equal("code", want[*wire.Disconnect](first).Code, wire.SessionTakenOver)
		}
		first.wantEnd()
		second.ping()
	}},
	"keep-alive": {0, func(s *fixture) {
		begin := time.Now()
		p := s.client("c", func(c *wire.Connect) { c.KeepAlive = 1 })
		if s.v == wire.V5 {
			s.equal("code", want[*wire.Disconnect](p).Code, wire.KeepAliveTimeout)
		}
		p.wantEnd()
		s.equal("at least one and a half periods", time.Since(begin) >= 1500*time.Millisecond, true)
	}},
	"session": {0, func(s *fixture) {
		connect := func(id string, present bool, change ...func(*wire.Connect)) *peer {
			s.Helper()
			p, ack := s.connect(id, change...)
			s.equal("session present", ack.Present, present)
			return p
		}
		p := connect("c", false, persistent)
		p.subscribe(1, "t")
		p.disconnect()
		s.send(wire.Publish{Topic: "t", QoS: 1}, "stored")
		connect("other", false, persistent).sync()
		p = connect("c", true, persistent)
		p.receive("t", "stored")
		p.disconnect()
		s.send(wire.Publish{Topic: "t", QoS: 1}, "discarded")
		p = connect("c", false)
		p.subscribe(1, "t")
		s.send(wire.Publish{Topic: "t", QoS: 1}, "new")
		p.receive("t", "new")
		p.disconnect()
		connect("c", false, persistent)
	}},
	"will": {0, func(s *fixture) {
		sub := s.subscriber("sub", 2, "#")
		s.client("none").Close()
		s.client("orderly", withWill(wire.Publish{Topic: "orderly"})).disconnect()
		s.client("orderly") // the will would be published before this CONNACK
		for qos, retain := range []bool{false, true, false} {
			id := fmt.Sprint("c", qos)
			s.client(id, withWill(wire.Publish{Topic: id, QoS: byte(qos), Retain: retain, Payload: []byte("gone")})).Close()
			s.equal("QoS", sub.receive(id, "gone").QoS, qos)
			s.client(id) // a reconnect does not publish the will again
		}
		later := s.subscriber("later", 0, "#")
		later.receive("c1", "gone")
		s.send(wire.Publish{Topic: "t"}, "last")
		later.receive("t", "last")
		sub.receive("t", "last")
	}},
	"will-properties": {wire.V5, func(s *fixture) {
		sub, sent := s.subscriber("sub", 0, "w"), userProperties("b", "1", "a", "2", "b", "0")
		s.client("c", withWill(wire.Publish{Topic: "w", Properties: sent})).Close()
		s.equal("user properties", sub.receive("w", "").Properties.User, sent.User)
	}},
	"qos-1-from-client": {0, func(s *fixture) {
		sub, pub := s.subscriber("sub", 1, "t"), s.client("pub")
		ids := map[uint16]bool{}
		for _, dup := range []bool{false, true} {
			pub.send(&wire.Publish{Topic: "t", QoS: 1, ID: 5, Dup: dup})
			s.equal("PUBACK", pub.wantAck(wire.TypePuback), 5)
			m := want[*wire.Publish](sub)
			s.equal("QoS, DUP, identifier in use", []any{m.QoS, m.Dup, ids[m.ID]}, []any{1, false, false})
			ids[m.ID] = true
		}
	}},
	"qos-2-from-client": {0, func(s *fixture) {
		sub := s.subscriber("sub", 0, "t")
		for _, pub := range []*peer{s.client("a"), s.client("b", persistent)} {
			for range 2 {
				for _, dup := range []bool{false, true} {
					pub.send(&wire.Publish{Topic: "t", QoS: 2, ID: 5, Dup: dup, Payload: []byte("x")})
					s.equal("PUBREC", pub.wantAck(wire.TypePubrec), 5)
				}
				pub.ack(wire.TypePubrel, 5)
				s.equal("PUBCOMP", pub.wantAck(wire.TypePubcomp), 5)
				sub.receive("t", "x")
			}
			pub.publish("t", "last")
			sub.receive("t", "last")
		}
	}},
	"expired-from-client": {wire.V5, func(s *fixture) {
		pub := s.client("pub", persistent)
		pub.send(&wire.Publish{Topic: "t", QoS: 2, ID: 5, Properties: expiresIn(60)})
		pub.wantAck(wire.TypePubrec)
		s.advanceClock(time.Hour)
		pub.ack(wire.TypePubrel, 5)
		s.equal("PUBCOMP", pub.wantAck(wire.TypePubcomp), 5)
	}},
	"resend": {0, func(s *fixture) {
		for qos := byte(1); qos <= 2; qos++ {
			id := fmt.Sprint("q", qos)
			sub := s.subscriber(id, qos, id, persistent)
			s.send(wire.Publish{Topic: id, QoS: qos}, numbers(12)...)
			var ids []uint16
			for i := range 12 {
				m := want[*wire.Publish](sub)
				s.equal("payload, QoS, DUP, identifier in use", []any{string(m.Payload), m.QoS, m.Dup, slices.Contains(ids, m.ID)}, []any{i, qos, false, false})
				ids = append(ids, m.ID)
			}
			for _, end := range []func(){sub.disconnect, s.Failover} {
				end()
				sub = s.client(id, persistent)
				for i := range ids {
					m := want[*wire.Publish](sub)
					s.equal("payload, identifier, DUP", []any{string(m.Payload), m.ID, m.Dup}, []any{i, ids[i], true})
				}
			}
			if qos == 2 {
				ids[0], ids[5] = ids[5], ids[0]
				for _, id := range ids {
					sub.ack(wire.TypePubrec, id)
					s.equal("PUBREL", sub.wantAck(wire.TypePubrel), id)
				}
				s.Failover()
				sub = s.client(id, persistent)
				for _, id := range ids {
					s.equal("repeated PUBREL", sub.wantAck(wire.TypePubrel), id)
				}
			}
			for _, id := range ids {
				sub.ack(map[byte]wire.Type{1: wire.TypePuback, 2: wire.TypePubcomp}[qos], id)
			}
			sub.sync()
			sub.disconnect()
			s.send(wire.Publish{Topic: id, QoS: 1}, "last")
			s.client(id, persistent).receive(id, "last")
		}
	}},
	"order": {0, func(s *fixture) {
		sub, pub := s.subscriber("sub", 1, "t", persistent), s.client("pub")
		for qos, kind := range map[byte]wire.Type{1: wire.TypePuback, 2: wire.TypePubrec} {
			for i, payload := range numbers(50) {
				pub.send(&wire.Publish{Topic: "t", QoS: qos, ID: uint16(i + 1), Payload: []byte(payload)})
			}
			for i, payload := range numbers(50) {
				s.equal("acknowledgement", pub.wantAck(kind), i+1)
				sub.receive("t", payload)
			}
			for i := range uint16(50) {
				pub.ack(wire.TypePubrel, i+1)
				pub.wantAck(wire.TypePubcomp)
			}
		}
	}},
	"granted-qos": {0, func(s *fixture) {
		sub := s.client("sub")
		sub.send(&wire.Subscribe{ID: 7, Filters: []wire.Filter{{Topic: "2", QoS: 2}, {Topic: "0"}, {Topic: strings.Repeat("x", 20_000)}, {Topic: "1", QoS: 1}}})
		ack, refused := want[*wire.Suback](sub), map[wire.Version]wire.Code{wire.V311: wire.SubscribeFailed, wire.V5: wire.InvalidFilter}[s.v]
		s.equal("SUBACK", []any{ack.ID, ack.Codes}, []any{7, []wire.Code{2, 0, refused, 1}})
		for i := range byte(9) {
			granted, published := i/3, i%3
			s.send(wire.Publish{Topic: fmt.Sprint(granted), QoS: published, Dup: published > 0}, "x")
			m := sub.receive(fmt.Sprint(granted), "x")
			s.equal("QoS and DUP", []any{m.QoS, m.Dup}, []any{min(granted, published), false})
		}
	}},
	"overlap": {0, func(s *fixture) {
		sub := s.client("sub")
		sub.subscribeWith(wire.Filter{Topic: "a/+"}, 10)
		sub.subscribeWith(wire.Filter{Topic: "a/#", QoS: 2}, 12)
		s.send(wire.Publish{Topic: "a/b", QoS: 2}, "x")
		one, two := sub.receive("a/b", "x"), sub.receive("a/b", "x")
		s.equal("QoS of the copies", []byte{min(one.QoS, two.QoS), max(one.QoS, two.QoS)}, []byte{0, 2})
		if s.v == wire.V5 {
			s.equal("identifiers", append(one.Properties.SubscriptionIDs, two.Properties.SubscriptionIDs...), []byte{10 + one.QoS, 10 + two.QoS})
		}
	}},
	"matching": {0, func(s *fixture) {
		topics := []string{"a", "A", "a/", "/a", "a/b", "a/b/c", "a.b", "a b", "a,b", "a, b", "a\uFE50b", "*", ">", "a/*", "\uFEFFa", "\u00e9", "e\u0301"}
		filters := map[string][]string{"#": topics, "a/#": {"a", "a/", "a/b", "a/b/c", "a/*"}, "a/+": {"a/", "a/b", "a/*"}, "+/a": {"/a"}, "a/+/c": {"a/b/c"}}
		for _, topic := range topics {
			filters[topic] = []string{topic}
		}
		subs := map[string]*peer{}
		for filter := range filters {
			subs[filter] = s.subscriber("", 0, filter)
		}
		pub := s.client("pub")
		for _, round := range numbers(2) { // the second round shows that the first had no further messages
			for _, topic := range topics {
				pub.publish(topic, round)
			}
			for filter, matches := range filters {
				for _, topic := range matches {
					subs[filter].receive(topic, round)
				}
			}
		}
	}},
	"dollar": {0, func(s *fixture) {
		s = newFixture(s.T, s.v, Options{DollarTopics: true})
		subs := []*peer{s.subscriber("", 0, "#"), s.subscriber("", 0, "+/x")}
		s.send(wire.Publish{Topic: "$a/x"}, "hidden")
		s.send(wire.Publish{Topic: "a/x"}, "x")
		for _, sub := range subs {
			sub.receive("a/x", "x")
		}
	}},
	"retained": {0, func(s *fixture) {
		live := s.subscriber("live", 0, "b")
		s.send(wire.Publish{Topic: "a", QoS: 2, Retain: true}, "old")
		s.send(wire.Publish{Topic: "a", Retain: true}, "new")
		s.send(wire.Publish{Topic: "a", QoS: 1, Properties: userProperties(retainProperty, "true")}, "not retained")
		s.send(wire.Publish{Topic: "b", QoS: 1, Retain: true}, "x", "")
		s.send(wire.Publish{Topic: "c", QoS: 1, Retain: true}, "x") // the sessions of all publishers have ended
		s.equal("RETAIN for an existing subscription", live.receive("b", "x").Retain, false)
		live.receive("b", "")
		sub := s.client("sub")
		for range 2 { // a repeated SUBSCRIBE receives the retained messages again
			sub.subscribe(2, "+")
			a, c := sub.receive("a", "new"), sub.receive("c", "x")
			s.equal("RETAIN and QoS", []any{a.Retain, a.QoS, c.Retain, c.QoS}, []any{true, 0, true, 1})
		}
	}},
	"retain-options": {wire.V5, func(s *fixture) {
		s.send(wire.Publish{Topic: "t", Retain: true}, "kept")
		for handling, expected := range [][]bool{{true, true}, {true, false}, {false, false}} {
			sub := s.client("")
			for _, sent := range expected {
				sub.subscribeWith(wire.Filter{Topic: "t", RetainHandling: byte(handling)})
				if sent {
					sub.receive("t", "kept")
				}
				s.send(wire.Publish{Topic: "t"}, "live")
				sub.receive("t", "live")
			}
		}
		sub := s.client("")
		sub.subscribeWith(wire.Filter{Topic: "u", AsPublished: true})
		for _, flag := range []bool{true, false} {
			s.send(wire.Publish{Topic: "u", Retain: flag}, "x")
			s.equal("RETAIN", sub.receive("u", "x").Retain, flag)
		}
	}},
	"resubscribe": {0, func(s *fixture) { // changes the QoS repeatedly while messages flow
		for id, change := range map[string]func(*wire.Connect){"clean": func(*wire.Connect) {}, "persistent": persistent} {
			sub, pub, next := s.subscriber(id, 0, id, change), s.client(""), 0
			for round, qos := range []byte{1, 0, 2, 1} {
				for i := range 40 {
					if i == 20 {
						// The stored subscription cannot be created yet. Through an edge, every PUBACK needs the log.
						s.Hold(id == "persistent" && round == 0 && !s.ThroughEdge(), false)
						sub.send(&wire.Subscribe{ID: 1, Filters: []wire.Filter{{Topic: id, QoS: qos}}})
					}
					pub.publish(id, fmt.Sprint(round*40+i))
				}
				s.Hold(false, false)
				for answered := false; !answered || next < round*40+40; {
					m, ok := want[wire.Packet](sub).(*wire.Publish)
					if answered = answered || !ok; !ok {
						continue
					}
					if string(m.Payload) != fmt.Sprint(next) {
						s.Fatalf("%s: message %s, want %d", id, m.Payload, next)
					}
					if next++; m.QoS > 0 {
						sub.ack(wire.TypePuback, m.ID)
					}
				}
				pub.publish(id, "granted")
				s.equal("QoS", sub.receive(id, "granted").QoS, min(qos, 1))
			}
		}
	}},
	"unsubscribe": {0, func(s *fixture) {
		sub := s.client("sub", persistent)
		sub.subscribe(2, "a/+", "b", "c")
		s.send(wire.Publish{Topic: "b", QoS: 2}, "begun")
		begun := sub.receive("b", "begun")
		for _, c := range []struct {
			filters []string
			codes   []wire.Code
		}{{[]string{"none"}, []wire.Code{0x11}}, {[]string{"b", "a/x", "c"}, []wire.Code{0, 0x11, 0}}} {
			sub.send(&wire.Unsubscribe{ID: 8, Filters: c.filters})
			ack := want[*wire.Suback](sub)
			if s.equal("UNSUBACK", []any{ack.Kind, ack.ID}, []any{wire.TypeUnsuback, 8}); s.v == wire.V5 {
				s.equal("codes", ack.Codes, c.codes)
			}
		}
		sub.ack(wire.TypePubrec, begun.ID)
		s.equal("PUBREL", sub.wantAck(wire.TypePubrel), begun.ID)
		for _, topic := range []string{"b", "c", "a/x"} {
			s.send(wire.Publish{Topic: topic, QoS: 1}, "x")
		}
		sub.receive("a/x", "x")
	}},
	"refused-publish": {0, func(s *fixture) {
		for _, m := range []wire.Publish{{Topic: strings.Repeat("x", 20_000)}, {Topic: "door\n"}, {Topic: "\uFFFF"}} {
			for m.QoS = 1; m.QoS <= 2; m.QoS++ {
				pub := s.client("")
				m.ID = 1
				if pub.send(&m); s.v == wire.V311 {
					pub.wantEnd()
					continue
				}
				ack := want[*wire.Ack](pub)
				s.equal("code and properties", []any{ack.Code, ack.Properties == nil}, []any{wire.InvalidTopic, true})
				pub.ping()
			}
		}
	}},
	"problem-information": {wire.V5, func(s *fixture) {
		p := s.subscriber("c", 2, "t", func(c *wire.Connect) { c.Properties.Set(wire.RequestProblem) })
		s.send(wire.Publish{Topic: "t", QoS: 2}, "x")
		answers := map[wire.Packet]wire.Code{
			&wire.Ack{Kind: wire.TypePubrec, ID: p.receive("t", "x").ID}: wire.Success,
			&wire.Ack{Kind: wire.TypePubrel, ID: 2}:                      wire.Success,
			&wire.Publish{Topic: "$x", QoS: 1, ID: 1}:                    wire.NotAuthorized,
			&wire.Publish{Topic: "$x", QoS: 2, ID: 1}:                    wire.NotAuthorized,
		}
		for request, code := range answers {
			p.send(request)
			ack := want[*wire.Ack](p)
			s.equal(ack.Kind.String(), []any{ack.Code, ack.Properties == nil}, []any{code, true})
		}
		p.send(&wire.Subscribe{ID: 1, Filters: []wire.Filter{{Topic: "$share/g"}}}, &wire.Unsubscribe{ID: 2, Filters: []string{"none"}})
		for range 2 {
			s.equal("properties", want[*wire.Suback](p).Properties == nil, true)
		}
	}},
	"unauthorized-publish": {wire.V311, func(s *fixture) {
		pub, _ := login(s.T, serveGuarded(s.T, Options{}).address, "pub", asUser("eve"))
		pub.send(&wire.Publish{Topic: "sales/x", QoS: 1, ID: 1})
		pub.wantEnd()
	}},
	"transient-error": {wire.V311, func(s *fixture) {
		s.subscriber("sub", 1, "t", persistent)
		pub := s.client("pub")
		s.Hold(false, true)
		pub.send(&wire.Publish{Topic: "t", QoS: 1, ID: 1})
		pub.wantEnd()
		s.Hold(false, false)
	}},
	"properties": {wire.V5, func(s *fixture) {
		sub := s.subscriber("sub", 1, "t", persistent)
		for format, data := range []string{"", "\xff\x00"} {
			sub.disconnect()
			sent := userProperties("b", "1", retainProperty, "true", "", "", qosProperty, "2", contentType, "x", userPrefix+"a", "\uFEFF", "b", "0").
				Set(wire.PayloadFormat, wire.ContentType, wire.ResponseTopic, wire.CorrelationData, wire.MessageExpiry)
			sent.PayloadFormat, sent.ContentType, sent.ResponseTopic, sent.CorrelationData, sent.MessageExpiry = byte(format), "a/b", "r/1.5,*>", []byte(data), 7200
			s.send(wire.Publish{Topic: "t", QoS: 1, Properties: sent}, "x")
			s.advanceClock(time.Hour)
			s.Failover() // so that the message is read from the store
			sub = s.client("sub", persistent)
			got := sub.receive("t", "x").Properties
			s.equal("the expiry is reduced by an hour", got.MessageExpiry <= 3600 && got.MessageExpiry > 3000, true)
			got.MessageExpiry = sent.MessageExpiry
			s.equal("properties", got, sent)
			sub.sync()
		}
	}},
	"aliases": {wire.V5, func(s *fixture) {
		sub := s.subscriber("sub", 0, "#")
		pub, ack := s.connect("pub", persistent)
		alias := func(n uint16) *wire.Properties { return (&wire.Properties{TopicAlias: n}).Set(wire.TopicAlias) }
		for n := range ack.Properties.TopicAliasMaximum {
			pub.send(&wire.Publish{Topic: fmt.Sprint(n), Properties: alias(n + 1)}, &wire.Publish{Properties: alias(n + 1)})
			for range 2 {
				s.equal("the server uses an alias", sub.receive(fmt.Sprint(n), "").Properties.Has(wire.TopicAlias), false)
			}
		}
		pub.disconnect()
		pub = s.client("pub", persistent)
		pub.send(&wire.Publish{Properties: alias(1)})
		s.equal("code", want[*wire.Disconnect](pub).Code, wire.ProtocolError)
	}},
	"no-local": {wire.V5, func(s *fixture) {
		for _, s := range []*fixture{s, newFixture(s.T, s.v, Options{VirtualTopics: true})} {
			for id, change := range map[string]func(*wire.Connect){"clean": func(*wire.Connect) {}, "persistent": persistent} {
				sub := s.client(id, change)
				for _, on := range []bool{true, false, true} {
					sub.subscribeWith(wire.Filter{Topic: id, QoS: 1, NoLocal: on})
					if sub.send(&wire.Publish{Topic: id, Payload: []byte("own")}); !on {
						sub.receive(id, "own")
					}
					sub.sync()
					s.send(wire.Publish{Topic: id, QoS: 1}, "other")
					sub.receive(id, "other")
				}
			}
		}
	}},
	"no-local-will": {wire.V5, func(s *fixture) {
		for _, s := range []*fixture{s, newFixture(s.T, s.v, Options{VirtualTopics: true})} {
			witness := s.subscriber("witness", 1, "t")
			sub := s.client("sub", persistent, withWill(wire.Publish{Topic: "t", QoS: 1, Payload: []byte("gone")}))
			sub.subscribeWith(wire.Filter{Topic: "t", QoS: 1, NoLocal: true})
			sub.Close()
			witness.receive("t", "gone")
			s.send(wire.Publish{Topic: "t", QoS: 1}, "other")
			s.client("sub", persistent).receive("t", "other")
		}
	}},
	"receive-maximum": {wire.V5, func(s *fixture) {
		sub := s.subscriber("sub", 2, "t", receiveMaximum(2))
		s.send(wire.Publish{Topic: "t", QoS: 2}, numbers(3)...)
		first := sub.receive("t", "0")
		sub.receive("t", "1")
		sub.ack(wire.TypePubrec, first.ID)
		sub.wantAck(wire.TypePubrel)
		sub.ping()
		sub.sync()
		sub.ack(wire.TypePubcomp, first.ID)
		sub.receive("t", "2")
	}},
	"packet-size": {wire.V5, func(s *fixture) {
		sub := s.subscriber("sub", 1, "t", packetSize(20), receiveMaximum(1))
		fits := strings.Repeat("x", 12)
		s.send(wire.Publish{Topic: "t", QoS: 1}, fits+"x", fits)
		sub.receive("t", fits)
		sub.send(&wire.Publish{Topic: "#"})
		d := want[*wire.Disconnect](sub)
		s.equal("DISCONNECT", []any{d.Code, d.Properties == nil}, []any{wire.InvalidTopic, true})
		p, c := dial(s.T, s.address, s.v), &wire.Connect{Version: s.v, Properties: (&wire.Properties{AuthMethod: "x"}).Set(wire.AuthMethod)}
		packetSize(20)(c)
		p.send(c)
		ack := want[*wire.Connack](p)
		s.equal("CONNACK", []any{ack.Code, ack.Properties == nil}, []any{wire.BadAuthMethod, true})
	}},
	"expiry": {wire.V5, func(s *fixture) {
		offline, slow := s.subscriber("away", 1, "t", persistent), s.subscriber("slow", 1, "t", persistent, receiveMaximum(1))
		offline.disconnect()
		s.send(wire.Publish{Topic: "t", QoS: 1, Properties: expiresIn(600)}, numbers(3)...)
		s.send(wire.Publish{Topic: "t", QoS: 1}, "last")
		first := want[*wire.Publish](slow)
		s.advanceClock(time.Hour)
		slow.ack(wire.TypePuback, first.ID)
		slow.receive("t", "last")
		s.client("away", persistent).receive("t", "last")
		synctest.Wait()
		s.equal("discarded messages", s.Broker.Totals().Count(ledger.ExpiredDiscarded), 5)
	}},
	"expiry-after-sending": {wire.V5, func(s *fixture) {
		sub := s.subscriber("sub", 2, "t", persistent)
		s.send(wire.Publish{Topic: "t", QoS: 2, Properties: expiresIn(600)}, "x")
		id := sub.receive("t", "x").ID
		for _, end := range []func(){sub.disconnect, s.Failover} {
			end()
			s.advanceClock(time.Hour)
			sub = s.client("sub", persistent)
			s.equal("identifier", sub.receive("t", "x").ID, id)
		}
	}},
	"shared-qos": {wire.V5, func(s *fixture) {
		sub := s.subscriber("sub", 0, "$share/g/t", persistent)
		for qos := range byte(3) {
			s.equal("SUBACK", sub.subscribe(qos, "$share/g/t"), []wire.Code{wire.Code(min(qos, 1))})
			s.send(wire.Publish{Topic: "t", QoS: 2}, "x")
			s.equal("QoS", sub.receive("t", "x").QoS, min(qos, 1))
		}
	}},
	"negative-acknowledgement": {wire.V5, func(s *fixture) {
		for _, filter := range []string{"t", "$share/g/t"} {
			sub := s.subscriber("sub", 1, filter, persistent)
			s.send(wire.Publish{Topic: "t", QoS: 1}, "refused")
			sub.send(&wire.Ack{Kind: wire.TypePuback, ID: want[*wire.Publish](sub).ID, Code: wire.InvalidPayload})
			sub.disconnect()
			s.send(wire.Publish{Topic: "t", QoS: 1}, "next")
			sub = s.client("sub", persistent)
			sub.receive("t", "next")
			sub.disconnect()
			s.client("sub").disconnect()
		}
	}},
}

func TestScenarios(t *testing.T) {
	for name, c := range scenarios {
		for _, v := range versions {
			if c.only == 0 || c.only == v {
				solo.Run(t, name+"/"+v.String(), func(t *testing.T) {
					c.run(newFixture(t, v, Options{}))
				})
			}
		}
	}
}
