package amqp

import (
	"bytes"
	"context"
	"net"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// testTimeout is how long a test waits for an expected event.
const testTimeout = 2 * time.Minute

// serve starts a node with an AMQP listener, and returns the node and its address.
func serve(t testing.TB, cfg master.Config, o Options) (*solo.Node, string) {
	t.Helper()
	n := solo.Start(t, cfg)
	return n, n.Serve(func(ctx context.Context, conn net.Conn) {
		_ = Serve(ctx, conn, n.Clients(), o) // tests check errors from the client's side
	})
}

// A peer is a scripted AMQP client that works at the frame level.
type peer struct {
	t    testing.TB
	conn solo.Conn
	r    *wire.Reader
	id   uint32 // next delivery id

	early []wire.Frame // transfers received while waiting for another frame
}

// dial connects without a SASL exchange.
func dial(t testing.TB, address string) *peer {
	t.Helper()
	conn := solo.Dial(t, address)
	_ = conn.SetDeadline(time.Now().Add(testTimeout))
	p := &peer{t: t, conn: conn, r: wire.NewReader(conn)}
	p.r.SetLimit(64 << 20)
	return p
}

// open connects and opens a session on channel 0.
func open(t testing.TB, address, container string, properties ...wire.Pair) *peer {
	t.Helper()
	p := dial(t, address)
	p.raw([]byte(wire.ProtocolAMQP))
	p.write(&wire.Open{ContainerID: container, Properties: properties})
	p.write(&wire.Begin{IncomingWindow: 100, OutgoingWindow: 100})
	if h, err := p.r.Protocol(); err != nil || h != wire.ProtocolAMQP {
		t.Fatalf("got protocol header %q: %v", h, err)
	}
	want[*wire.Open](p)
	want[*wire.Begin](p)
	return p
}

func (p *peer) raw(b []byte) {
	p.t.Helper()
	if _, err := p.conn.Write(b); err != nil {
		p.t.Fatal(err)
	}
}

func (p *peer) write(body wire.Composite) {
	p.t.Helper()
	p.raw(wire.AppendFrame(nil, 0, body, nil))
}

// send transfers a message in frames of at most limit bytes.
func (p *peer) send(handle uint32, message []byte, limit uint32, state wire.State) {
	p.t.Helper()
	t := &wire.Transfer{Handle: handle, DeliveryID: wire.Some(p.id), DeliveryTag: []byte{1}, State: state}
	p.id++
	for rest := message; rest != nil; {
		var b []byte
		b, rest = wire.AppendTransfer(nil, 0, t, rest, limit)
		p.raw(b)
	}
}

// next returns the next frame that is not a heartbeat.
func (p *peer) next() wire.Frame {
	p.t.Helper()
	for {
		f, err := p.r.Read()
		if err != nil {
			p.t.Fatalf("waiting for a frame: %v", err)
		}
		if f.Body != nil {
			return f
		}
	}
}

// want reads until the next frame of type T. Transfers that arrive earlier are saved for
// peer.transfer.
func want[T wire.Composite](p *peer) T {
	p.t.Helper()
	for {
		f := p.next()
		if b, ok := f.Body.(T); ok {
			return b
		}
		if f.Body.Type() == wire.TypeTransfer {
			f.Payload = bytes.Clone(f.Payload)
			p.early = append(p.early, f)
		}
	}
}

// produce attaches a link that sends to an address, and waits for its credit.
func (p *peer) produce(handle uint32, address string) *wire.Flow {
	p.t.Helper()
	p.write(&wire.Attach{Name: address, Handle: handle, Role: wire.RoleSender, Source: &wire.Source{}, Target: &wire.Target{Address: wire.Some(address)}, InitialDeliveryCount: wire.Some[uint32](0)})
	attach := want[*wire.Attach](p)
	for attach.Name != address { // replies for earlier links may still be unread
		attach = want[*wire.Attach](p)
	}
	for {
		if f := want[*wire.Flow](p); f.Handle == wire.Some(attach.Handle) {
			return f
		}
	}
}

// consume attaches a link that receives from an address, and grants credit.
func (p *peer) consume(handle uint32, address string, credit uint32) {
	p.t.Helper()
	p.write(&wire.Attach{Name: "from " + address, Handle: handle, Role: wire.RoleReceiver, Source: &wire.Source{Address: wire.Some(address)}, Target: &wire.Target{}})
	want[*wire.Attach](p)
	p.credit(handle, 0, credit, false)
}

func (p *peer) credit(handle, count, credit uint32, drain bool) {
	p.t.Helper()
	p.write(&wire.Flow{NextIncomingID: wire.Some[uint32](1), IncomingWindow: 100, Handle: wire.Some(handle), DeliveryCount: wire.Some(count), LinkCredit: wire.Some(credit), Drain: drain})
}

// declare attaches a control link and declares a transaction.
func (p *peer) declare(handle uint32) (id []byte) {
	p.t.Helper()
	p.write(&wire.Attach{Name: "tx", Handle: handle, Role: wire.RoleSender, Source: &wire.Source{}, Coordinator: &wire.Coordinator{}, InitialDeliveryCount: wire.Some[uint32](0)})
	p.send(handle, wire.AppendMessage(nil, &wire.Message{Body: wire.Value{Value: &wire.Declare{}}}), 512, nil)
	for {
		if d, ok := want[*wire.Disposition](p).State.(*wire.Declared); ok {
			return d.TxnID
		}
	}
}

// text returns an encoded durable AMQP message with the body s.
func text(s string) []byte {
	return wire.AppendMessage(nil, &wire.Message{Header: &wire.Header{Durable: wire.Some(true)}, Body: wire.Value{Value: s}})
}

// blob returns an encoded AMQP message with the binary body s. A large blob is cheaper than a large
// text, because no decoder checks it for valid UTF-8.
func blob(s string, durable bool) []byte {
	return wire.AppendMessage(nil, &wire.Message{Header: &wire.Header{Durable: wire.Some(durable)}, Body: wire.Data{[]byte(s)}})
}

// readBlob returns the binary body of a complete encoded message.
func readBlob(t testing.TB, payload []byte) []byte {
	t.Helper()
	m, err := wire.DecodeMessage(payload)
	if err != nil {
		t.Fatal(err)
	}
	sections, _ := m.Body.(wire.Data)
	if len(sections) != 1 {
		t.Fatalf("got a body of type %T, want one data section", m.Body)
	}
	return sections[0]
}

// read returns the text body of a complete encoded message.
func read(t testing.TB, payload []byte) string {
	t.Helper()
	m, err := wire.DecodeMessage(payload)
	if err != nil {
		t.Fatal(err)
	}
	v, _ := m.Body.(wire.Value)
	s, _ := v.Value.(string)
	return s
}

// transfer waits for a message and returns its delivery id and text.
func (p *peer) transfer() (uint32, string) {
	p.t.Helper()
	id, payload := p.rawTransfer()
	return id, read(p.t, payload)
}

// rawTransfer is like transfer, but returns the encoded message.
func (p *peer) rawTransfer() (uint32, []byte) {
	p.t.Helper()
	if len(p.early) == 0 {
		for f := p.next(); ; f = p.next() {
			if f.Body.Type() == wire.TypeTransfer {
				p.early = append(p.early, f)
				break
			}
		}
	}
	f := p.early[0]
	p.early = p.early[1:]
	return f.Body.(*wire.Transfer).DeliveryID.Value, f.Payload
}

func (p *peer) settle(first, last uint32, state wire.State) {
	p.t.Helper()
	p.write(&wire.Disposition{Role: wire.RoleReceiver, First: first, Last: wire.Some(last), Settled: true, State: state})
}
