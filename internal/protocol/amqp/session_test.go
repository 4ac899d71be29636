package amqp

import (
	"bytes"
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// TestHandleAndChannelReuse reuses a handle and a channel while the broker's Detach and End still wait
// for acknowledgements to be logged. The broker must pick other numbers, so that the client can
// distinguish the replies.
func TestHandleAndChannelReuse(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, withoutSASL)
		p := open(t, address, "a")
		p.produce(0, "q")
		for range 2 {
			p.send(0, text("x"), 512, nil)
			want[*wire.Disposition](p)
		}
		receiver := &wire.Attach{Name: "second", Handle: 1, Role: wire.RoleReceiver, Source: &wire.Source{Address: wire.Some("q")}, Target: &wire.Target{}}

		p.consume(1, "q", 1)
		id, _ := p.transfer()
		n.Hold(true, false)
		p.settle(id, id, accepted)
		p.write(&wire.Detach{Handle: 1, Closed: true})
		p.write(receiver)
		second := want[*wire.Attach](p).Handle
		n.Hold(false, false)
		if first := want[*wire.Detach](p).Handle; first != 1 || second == first {
			t.Errorf("the first link was detached with handle %d, and the second was attached with handle %d", first, second)
		}

		p.credit(1, 0, 1, false)
		id, _ = p.transfer()
		n.Hold(true, false)
		p.settle(id, id, accepted)
		p.write(&wire.End{})
		p.write(&wire.Begin{IncomingWindow: 100})
		begin := p.next()
		n.Hold(false, false)
		end := p.next()
		if begin.Body.Type() != wire.TypeBegin || end.Body.Type() != wire.TypeEnd || begin.Channel == end.Channel {
			t.Errorf("got %v on channel %d, then %v on channel %d", begin.Body.Type(), begin.Channel, end.Body.Type(), end.Channel)
		}
		p.produce(0, "q")
	})
}

// Proton and rhea restore a session without waiting for the broker's replies. Proton then closes
// the connection unless the delivery ids start at 0, as they do in ActiveMQ.
func TestRestoredSession(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, withoutSASL)
		sender := open(t, address, "sender")
		sender.produce(0, "q")
		for range 2 {
			sender.send(0, text("x"), 512, nil)
			want[*wire.Disposition](sender)
		}
		p := open(t, address, "receiver")
		p.settle(0, 5, accepted) // deliveries of the previous connection
		p.write(&wire.Attach{Name: "q", Role: wire.RoleReceiver, Source: &wire.Source{Address: wire.Some("q")}, Target: &wire.Target{}})
		p.write(&wire.Flow{IncomingWindow: 1<<31 - 1, Handle: wire.Some[uint32](0), DeliveryCount: wire.Some[uint32](0), LinkCredit: wire.Some[uint32](9)})
		for i := range uint32(2) {
			if id, _ := p.transfer(); id != i {
				t.Errorf("delivery %d has the id %d", i, id)
			}
		}
	})
}

func TestFilterWithABinaryDescriptorIsNotApplied(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, withoutSASL)
		p := open(t, address, "c")
		p.write(receiver(0, wire.Source{Address: wire.Some("q"), Filter: wire.Map{{Key: wire.Symbol("f"), Value: wire.Described{Descriptor: []byte("x")}}}}))
		if source := want[*wire.Attach](p).Source; source == nil || len(source.Filter) > 0 {
			t.Errorf("got the source %v, want one without a filter", source)
		}
	})
}

// The reply to an Attach repeats its target, so the broker must not accept a value that it cannot encode.
func TestArrayWithTwoDescriptorsIsRefused(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		const placeholder, array = "12345678", "\xe0\x08\x01\x00\x53\x01\x00\x53\x02\x41"
		_, address := serve(t, master.Config{}, withoutSASL)
		p, a := open(t, address, "c"), receiver(0, wire.Source{Address: wire.Some("q")})
		a.Target = &wire.Target{DynamicNodeProperties: wire.Map{{Key: wire.Symbol("k"), Value: placeholder}}}
		p.raw(bytes.Replace(wire.AppendFrame(nil, 0, a, nil), wire.AppendValue(nil, placeholder), []byte(array), 1))
		if err := want[*wire.Close](p).Error; err == nil || err.Condition != "amqp:decode-error" {
			t.Errorf("got %v, want a decode error", err)
		}
	})
}
