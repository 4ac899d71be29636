package amqp

import (
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// nonPersistent returns a non-persistent text message.
func nonPersistent(s string) []byte {
	return wire.AppendMessage(nil, &wire.Message{Body: wire.Value{Value: s}})
}

// fill sends messages on a connection of its own, and returns when they are accepted.
func fill(t *testing.T, address, to string, messages ...[]byte) {
	t.Helper()
	p := open(t, address, "filler")
	p.produce(0, to)
	for _, m := range messages {
		p.send(0, m, 1<<20, nil)
		if d := want[*wire.Disposition](p); d.State.Type() != wire.TypeAccepted {
			t.Fatalf("the message is answered by %+v", d.State)
		}
	}
	p.write(&wire.Close{})
	want[*wire.Close](p)
}

func repeated(n int, m []byte) (all [][]byte) {
	for range n {
		all = append(all, m)
	}
	return all
}

func receiver(handle uint32, source wire.Source) *wire.Attach {
	return &wire.Attach{Name: "link " + strconv.Itoa(int(handle)), Handle: handle, Role: wire.RoleReceiver, Source: &source, Target: &wire.Target{}}
}

func (p *peer) writeOn(channel uint16, body wire.Composite) {
	p.t.Helper()
	p.raw(wire.AppendFrame(nil, channel, body, nil))
}

// expect waits for messages with the given texts, and returns the last delivery id.
func (p *peer) expect(texts ...string) (id uint32) {
	p.t.Helper()
	for _, text := range texts {
		var got string
		if id, got = p.transfer(); got != text {
			p.t.Fatalf("got %.20q, want %.20q", got, text)
		}
	}
	return id
}

// drain asks for messages, and returns how many arrive before the broker reports that there are no more.
func (p *peer) drain(handle, count, credit uint32) (n int) {
	p.t.Helper()
	p.write(&wire.Flow{IncomingWindow: 1 << 20, Handle: wire.Some(handle), DeliveryCount: wire.Some(count), LinkCredit: wire.Some(credit), Drain: true})
	for f := want[*wire.Flow](p); !f.Drain || f.Handle.Value != handle; {
		f = want[*wire.Flow](p)
	}
	n, p.early = len(p.early), nil
	return n
}

func TestBrowserWithoutCreditStopsNoOtherLink(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, withoutSASL)
		large := strings.Repeat("x", 100<<10)
		fill(t, address, "backlog", repeated(30, text(large))...)
		fill(t, address, "other", text("order"))
		p := open(t, address, "a")
		p.write(receiver(0, wire.Source{Address: wire.Some("backlog"), DistributionMode: wire.DistributionCopy}))
		p.credit(0, 0, 1, false)
		p.expect(large)
		p.consume(1, "other", 1)
		p.expect("order")
		if n := p.drain(0, 1, 100); n != 29 {
			t.Errorf("the browser gets %d further messages, want 29", n)
		}
	})
}

// A session whose incoming window closes in the middle of a message does not block other sessions.
// The session later receives all its messages in order.
func TestClosedWindowStopsNoOtherSession(t *testing.T) {
	// The backlog exceeds the window, and the messages that wait behind the first exceed the
	// connection's delivery budget of 1 MiB.
	const messages, window = 6, 5
	padding := strings.Repeat(" ", 300<<10)
	var backlog [][]byte
	for i := range messages {
		backlog = append(backlog, text(strconv.Itoa(i)+padding))
	}
	for name, source := range map[string]wire.Source{
		"queue":    {Address: wire.Some("backlog")},
		"browser":  {Address: wire.Some("backlog"), DistributionMode: wire.DistributionCopy},
		"wildcard": {Address: wire.Some("backlog.>")},
		"topic":    {Address: wire.Some("topic://backlog")},
		"durable":  {Address: wire.Some("topic://backlog"), Durable: wire.DurableUnsettled},
	} {
		solo.Run(t, name, func(t *testing.T) {
			_, address := serve(t, master.Config{}, withoutSASL)
			topic := strings.HasPrefix(source.Address.Value, "topic:")
			if !topic {
				fill(t, address, "backlog", backlog...)
			}
			p := dial(t, address)
			p.raw([]byte(wire.ProtocolAMQP))
			p.write(&wire.Open{ContainerID: "a", MaxFrameSize: wire.Some[uint32](16 << 10)})
			p.write(&wire.Begin{IncomingWindow: 100})
			p.writeOn(1, &wire.Begin{IncomingWindow: window})
			p.writeOn(1, receiver(0, source))
			must[string](t)(p.r.Protocol())
			want[*wire.Attach](p)
			if topic {
				fill(t, address, "topic://backlog", backlog...)
			}
			p.writeOn(1, &wire.Flow{IncomingWindow: window, Handle: wire.Some[uint32](0), LinkCredit: wire.Some[uint32](1000)})
			var payload []byte
			for range window {
				payload = append(payload, p.next().Payload...)
			}
			fill(t, address, "other", text("order"))
			p.consume(0, "other", 1)
			p.expect("order")

			p.writeOn(1, &wire.Flow{IncomingWindow: 10_000})
			for i := 0; i < messages; {
				f := p.next()
				if payload = append(payload, f.Payload...); f.Body.(*wire.Transfer).More {
					continue
				}
				if got := read(t, payload); got != strconv.Itoa(i)+padding {
					t.Fatalf("got message %.10q, want %d", got, i)
				}
				payload = payload[:0]
				i++
			}
		})
	}
}

// A link takes no message from its queue while the incoming window of its session is closed.
func TestClosedWindowLeavesMessagesToOthers(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, withoutSASL)
		p := open(t, address, "a")
		p.writeOn(1, &wire.Begin{})
		p.writeOn(1, receiver(0, wire.Source{Address: wire.Some("q")}))
		want[*wire.Attach](p)
		p.writeOn(1, &wire.Flow{Handle: wire.Some[uint32](0), LinkCredit: wire.Some[uint32](10)})
		p.consume(0, "q", 10)
		fill(t, address, "q", text("1"), text("2"), text("3"))
		p.expect("1", "2", "3")
	})
}

// A message above a link's max-message-size stays in the queue for other consumers. Delivery ids
// stay consecutive, as Proton requires.
func TestMaxMessageSize(t *testing.T) {
	large := strings.Repeat("x", 2000)
	for name, c := range map[string]struct {
		to     string
		source wire.Source
		make   func(string) []byte
		stays  bool
	}{
		"queue":          {"q", wire.Source{Address: wire.Some("q")}, text, true},
		"non-persistent": {"q", wire.Source{Address: wire.Some("q")}, nonPersistent, true},
		"wildcard":       {"q.a", wire.Source{Address: wire.Some("q.*")}, text, true},
		"durable":        {"topic://t", wire.Source{Address: wire.Some("topic://t"), Durable: wire.DurableUnsettled}, text, true},
		"topic":          {"topic://t", wire.Source{Address: wire.Some("topic://t")}, text, false},
	} {
		solo.Run(t, name, func(t *testing.T) {
			_, address := serve(t, master.Config{}, withoutSASL)
			p := open(t, address, "a")
			small := receiver(0, c.source)
			small.MaxMessageSize = wire.Some[uint64](1000)
			p.write(small)
			want[*wire.Attach](p)
			fill(t, address, c.to, c.make("1"), c.make(large), c.make("2"), c.make(large), c.make("3"))
			p.credit(0, 0, 10, false)
			first := p.expect("1")
			if last := p.expect("2", "3"); last != first+2 {
				t.Errorf("the deliveries have the numbers %d to %d", first, last)
			}
			p.settle(first, first+2, accepted)
			if n := p.drain(0, 3, 10); n != 0 {
				t.Errorf("%d further messages arrive", n)
			}
			p.consume(1, "ActiveMQ.DLQ", 0)
			if n := p.drain(1, 0, 10); n != 0 {
				t.Errorf("the dead letter queue has %d messages", n)
			}
			if !c.stays {
				return
			}
			other := receiver(2, c.source)
			if c.source.Durable != wire.DurableNone { // a durable subscription allows one link at a time
				p.write(&wire.Detach{})
				other.Name = small.Name
			}
			p.write(other)
			p.credit(2, 0, 10, false)
			p.expect(large, large)
		})
	}
}

func TestUnsettledLinkStopsNoOtherLink(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{WithoutSASL: true, Unsettled: 4})
		fill(t, address, "hoarded", repeated(4, nonPersistent("x"))...)
		fill(t, address, "other", nonPersistent("1"), nonPersistent("2"), nonPersistent("3"))
		p := open(t, address, "a")
		p.consume(0, "hoarded", 100)
		p.expect("x", "x", "x", "x")
		p.consume(1, "other", 100)
		for _, s := range []string{"1", "2", "3"} {
			id := p.expect(s)
			p.settle(id, id, accepted)
		}
	})
}

// A transaction may consume more messages than the limits on unsettled deliveries allow, even if
// the client settles nothing before the commit.
func TestUnsettledLimitsDoNotStopTransaction(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		const messages = 12
		body := strings.Repeat("x", 10_000)
		_, address := serve(t, master.Config{}, Options{WithoutSASL: true, Unsettled: 4})
		fill(t, address, "q", repeated(messages, nonPersistent(body))...)
		p := open(t, address, "a")
		tx := p.declare(9)
		p.consume(0, "q", 100)
		for range messages {
			p.retire(p.expect(body), tx, accepted, false)
		}
		p.wantAccepted(p.discharge(tx, false))
		if n := p.drain(0, messages, 100); n != 0 {
			t.Errorf("%d messages arrive again", n)
		}
	})
}
