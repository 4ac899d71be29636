package mqtt

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// testTimeout limits the wait for an expected event.
const testTimeout = 2 * time.Minute

// serve starts a node with an MQTT listener, and returns the node and its address.
func serve(t testing.TB, cfg master.Config, o Options) (*solo.Node, string) {
	t.Helper()
	n := solo.Start(t, cfg)
	return n, n.Serve(func(ctx context.Context, conn net.Conn) {
		_ = Serve(ctx, conn, n.Clients(), o) // tests check only the client's view
	})
}

// A peer is a test client that sends and reads raw packets.
type peer struct {
	t testing.TB
	net.Conn
	r *wire.Reader
	v wire.Version
}

func dial(t testing.TB, address string, v wire.Version) *peer {
	t.Helper()
	conn := solo.Dial(t, address)
	p := &peer{t, conn, wire.NewReader(conn, 1<<20), v}
	p.r.SetVersion(v)
	return p
}

// login connects with MQTT 3.1.1 and a clean session, unless change modifies the CONNECT packet.
func login(t testing.TB, address, client string, change ...func(*wire.Connect)) (*peer, *wire.Connack) {
	t.Helper()
	c := &wire.Connect{Version: wire.V311, ClientID: client, Clean: true}
	for _, f := range change {
		f(c)
	}
	p := dial(t, address, c.Version)
	p.send(c)
	ack := want[*wire.Connack](p)
	if ack.Code != wire.Accepted {
		t.Fatalf("login of %s: code %s", client, ack.Code)
	}
	return p, ack
}

// keepSession requests a persistent session.
func keepSession(c *wire.Connect) { c.Clean = false }

func (p *peer) send(packets ...wire.Packet) {
	p.t.Helper()
	var b []byte
	for _, q := range packets {
		b = q.Append(b, p.v)
	}
	_ = p.SetWriteDeadline(time.Now().Add(testTimeout))
	if _, err := p.Write(b); err != nil {
		p.t.Fatalf("send %s: %v", packets[0].Type(), err)
	}
}

// want reads a packet, which must have type P.
func want[P wire.Packet](p *peer) P {
	p.t.Helper()
	_ = p.SetReadDeadline(time.Now().Add(testTimeout))
	got, err := p.r.Read()
	if err != nil {
		p.t.Fatalf("waiting for a %T: %v", *new(P), err)
	}
	right, ok := got.(P)
	if !ok {
		p.t.Fatalf("%s instead of a %T: %+v", got.Type(), *new(P), got)
	}
	return right
}

// wantAck reads an acknowledgement of the given kind and returns its packet identifier.
func (p *peer) wantAck(kind wire.Type) uint16 {
	p.t.Helper()
	a := want[*wire.Ack](p)
	if a.Kind != kind {
		p.t.Fatalf("%s instead of %s", a.Kind, kind)
	}
	return a.ID
}

// wantEnd waits for the server to close.
func (p *peer) wantEnd() {
	p.t.Helper()
	_ = p.SetReadDeadline(time.Now().Add(testTimeout))
	got, err := p.r.Read()
	var ne net.Error
	if err == nil || errors.As(err, &ne) && ne.Timeout() {
		p.t.Fatalf("the connection is open: %+v, %v", got, err)
	}
	if !errors.Is(err, io.EOF) {
		p.t.Logf("the connection ended with: %v", err)
	}
}

// subscribe subscribes to the filters and returns the reason codes of the SUBACK.
func (p *peer) subscribe(qos byte, filters ...string) []wire.Code {
	p.t.Helper()
	s := &wire.Subscribe{ID: 1}
	for _, f := range filters {
		s.Filters = append(s.Filters, wire.Filter{Topic: f, QoS: qos})
	}
	p.send(s)
	return want[*wire.Suback](p).Codes
}

// publish publishes with QoS 1 and waits for the answer.
func (p *peer) publish(topic, payload string) {
	p.t.Helper()
	p.send(&wire.Publish{Topic: topic, QoS: 1, ID: 77, Payload: []byte(payload)})
	if id := p.wantAck(wire.TypePuback); id != 77 {
		p.t.Fatalf("PUBACK for %d", id)
	}
}

// receive reads a message, and acknowledges it.
func (p *peer) receive(topic, payload string) *wire.Publish {
	p.t.Helper()
	m := want[*wire.Publish](p)
	if m.Topic != topic || string(m.Payload) != payload {
		p.t.Fatalf("%q on %q, want %q on %q", m.Payload, m.Topic, payload, topic)
	}
	if m.QoS == 1 {
		p.send(&wire.Ack{Kind: wire.TypePuback, ID: m.ID})
	}
	return m
}

// sync waits until the server has handled all earlier packets and committed their effects.
func (p *peer) sync() {
	p.t.Helper()
	p.send(&wire.Unsubscribe{ID: 9, Filters: []string{"nobody/has/this"}})
	if a := want[*wire.Suback](p); a.Kind != wire.TypeUnsuback {
		p.t.Fatalf("%s instead of UNSUBACK", a.Kind)
	}
	p.send(&wire.Ack{Kind: wire.TypePubrel, ID: 9}) // PUBCOMP is sent only after all earlier requests are committed
	p.wantAck(wire.TypePubcomp)
}

// The prefixes of the released session notes.
const (
	receivedNote        = "in "
	sentNote            = "out "
	disconnectedNote    = "left "
	lifetimeNote        = "for "
	formerNote          = "former "
	subscriptionNote    = "about "
	pendingRetainedNote = "owed "
)
