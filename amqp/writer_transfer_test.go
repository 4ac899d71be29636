package amqp

import (
	"bytes"
	"testing"

	"github.com/quorate/quorate/amqp/wire"
	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/internal/budget"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// With the smallest budget, each large message takes a turn to be received, browsed and encoded. The sessions
// of one connection must not wait for each other forever.
func TestSessionsTakeTurnsForMemory(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, broker.Config{Limits: broker.Limits{Budget: budget.New(0)}}, withoutSASL)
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
