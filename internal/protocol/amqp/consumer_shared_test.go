package amqp

import (
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// join attaches a link to a shared subscription to the topic "prices", and returns the Attach
// reply.
func (p *peer) join(handle uint32, name string, durable uint32, capabilities ...wire.Symbol) *wire.Attach {
	p.t.Helper()
	p.write(&wire.Attach{Name: name, Handle: handle, Role: wire.RoleReceiver, Target: &wire.Target{}, DesiredCapabilities: []wire.Symbol{"SHARED-SUBS"}, Source: &wire.Source{
		Address: wire.Some("topic://prices"), Durable: durable, Capabilities: append(capabilities, "topic", "shared"),
	}})
	a := want[*wire.Attach](p)
	if a.Source == nil {
		p.t.Fatalf("link %s was refused: %v", name, want[*wire.Detach](p).Error)
	}
	return a
}

// TestSharedLinks checks that each message goes to only one link of a shared subscription, and that
// the subscription is kept while it has a link.
func TestSharedLinks(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{WithoutSASL: true})
		a, b := open(t, address, "a"), open(t, address, "b")
		if got := a.join(0, "audit|global", wire.DurableUnsettled, "global").OfferedCapabilities; len(got) != 1 || got[0] != "SHARED-SUBS" {
			t.Errorf("the link offers %v, want SHARED-SUBS, which Qpid JMS looks for", got)
		}
		b.join(0, "audit|global2", wire.DurableUnsettled, "global")
		a.credit(0, 0, 1, false)
		a.produce(1, "topic://prices")
		a.send(1, text("1"), 512, nil)
		if _, got := a.transfer(); got != "1" {
			t.Errorf("the first consumer got %q", got)
		}
		a.send(1, text("2"), 512, nil)
		b.credit(0, 0, 1, false)
		if _, got := b.transfer(); got != "2" {
			t.Errorf("the second consumer got %q", got)
		}
		a.write(&wire.Detach{Handle: 0, Closed: true})
		if err := want[*wire.Detach](a).Error; err != nil {
			t.Errorf("closing one of two links: %v", err)
		}
		unsubscribe := func(found bool) {
			t.Helper()
			a.write(&wire.Attach{Name: "audit|global", Handle: 2, Role: wire.RoleReceiver, Target: &wire.Target{}, DesiredCapabilities: []wire.Symbol{"shared", "global"}})
			if got := want[*wire.Attach](a).Source != nil; got != found {
				t.Errorf("the subscription can be ended: %v, want %v", got, found)
			}
			if found {
				a.write(&wire.Detach{Handle: 2, Closed: true})
			}
			want[*wire.Detach](a)
		}
		unsubscribe(false) // b still uses the subscription
		b.write(&wire.Detach{Handle: 0})
		want[*wire.Detach](b)
		unsubscribe(true)
		unsubscribe(false)
	})
}

// A link with this name would keep the clients of $share/a/prices from subscribing.
func TestSharedNameOfMQTTIsRefused(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{WithoutSASL: true})
		p := open(t, address, "a")
		p.write(&wire.Attach{Name: "SHARED:prices", Role: wire.RoleReceiver, Target: &wire.Target{}, Source: &wire.Source{
			Address: wire.Some("topic://other"), Durable: wire.DurableUnsettled, Capabilities: []wire.Symbol{"topic", "shared"},
		}})
		if want[*wire.Attach](p).Source != nil || want[*wire.Detach](p).Error.Condition != wire.NotAllowed {
			t.Error("the link was not refused as expected")
		}
	})
}
