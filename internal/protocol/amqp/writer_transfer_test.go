package amqp

import (
	"bytes"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// With the smallest budget, each large message takes a turn to be received, browsed and encoded. The sessions
// of one connection must not wait for each other forever.
func TestSessionsTakeTurnsForMemory(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{Limits: master.Limits{Budget: budget.New(0)}}, withoutSASL)
		body := wire.AppendMessage(nil, &wire.Message{Body: wire.Sequence{{bytes.Repeat([]byte("12345"), 1<<18)}}})
		p := open(t, address, "producer")
		p.produce(0, "a,b,c")
		p.send(0, append(wire.AppendComposite(nil, &wire.Header{Durable: wire.Some(true)}), body...), 32<<10, nil)
		c := open(t, address, "consumer")
		for settled := false; !settled; {
			_, settled = p.next().Body.(*wire.Disposition)
		}
		var requests []byte
		for i, name := range []string{"a", "b", "c"} {
			source := wire.Source{Address: wire.Some(name)}
			if i > 0 {
				source.DistributionMode = "copy"
			}
			attach := receiver(0, source)
			attach.Name = name
			for _, f := range []wire.Composite{
				&wire.Begin{IncomingWindow: 100, OutgoingWindow: 100}, attach,
				&wire.Flow{IncomingWindow: 100, Handle: wire.Some[uint32](0), DeliveryCount: wire.Some[uint32](0), LinkCredit: wire.Some[uint32](1)},
			} {
				requests = wire.AppendFrame(requests, uint16(i+1), f, nil)
			}
		}
		c.raw(requests)
		got := map[uint16][]byte{}
		for complete := 0; complete < 3; {
			f := c.next()
			got[f.Channel] = append(got[f.Channel], f.Payload...)
			if transfer, ok := f.Body.(*wire.Transfer); ok && !transfer.More {
				if complete++; !bytes.HasSuffix(got[f.Channel], body) {
					t.Errorf("session %d has received another body", f.Channel)
				}
			}
		}
	})
}

// A Flow can close the window after the writer has chosen a message.
func TestWindowClosesDuringEncoding(t *testing.T) {
	s := &session{c: &connection{maxFrame: wire.MinMaxFrameSize}}
	w := writer{c: s.c}
	w.encodeFrames(s, &outgoingMessage{message: text("x"), consumer: &consumer{s: s}})
	if s.window != 0 {
		t.Errorf("the closed window has grown to %d frames", s.window)
	}
}

// A session continues with its other links after it has skipped a message that had to wait for memory.
func TestSkipAfterWaitingForMemory(t *testing.T) { testWaitForMemory(t, 1, &wire.End{}) }

// It also continues when the link of the waiting message ends.
func TestDetachWhileWaitingForMemory(t *testing.T) { testWaitForMemory(t, 0, &wire.Detach{}) }

func testWaitForMemory(t *testing.T, channel uint16, last wire.Composite) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{Limits: master.Limits{Budget: budget.New(0)}}, withoutSASL)
		p := open(t, address, "client")
		for i, name := range []string{"a", "b", "small"} {
			m := text(name)
			if size := map[string]int{"a": maxOutgoingFrame, "b": budget.Free}[name]; size > 0 {
				header := &wire.Header{TTL: wire.Some[uint32](3_600_000)} // the broker must encode the message again
				m = wire.AppendMessage(nil, &wire.Message{Header: header, Body: wire.Sequence{{[]any{bytes.Repeat([]byte(name), size)}}}})
			}
			p.produce(uint32(10+i), name)
			p.send(uint32(10+i), m, 32<<10, nil)
			want[*wire.Disposition](p)
		}
		first := receiver(0, wire.Source{Address: wire.Some("a")})
		for _, f := range []wire.Composite{ // this session's window closes while it holds the memory
			&wire.Begin{IncomingWindow: 1}, first,
			&wire.Flow{IncomingWindow: 1, Handle: wire.Some[uint32](0), LinkCredit: wire.Some[uint32](1)},
		} {
			p.raw(wire.AppendFrame(nil, 1, f, nil))
		}
		want[*wire.Transfer](p)
		limited := receiver(0, wire.Source{Address: wire.Some("b")})
		limited.Name, limited.MaxMessageSize = "limited", wire.Some[uint64](1000)
		p.write(limited)
		want[*wire.Attach](p)
		p.credit(0, 0, 1, false)
		<-time.After(time.Second)
		p.consume(1, "small", 1)
		<-time.After(time.Second)
		p.raw(wire.AppendFrame(nil, channel, last, nil))
		if _, got := p.transfer(); got != "small" {
			t.Errorf("got %q", got)
		}
	})
}
