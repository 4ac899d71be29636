package amqp

import (
	"strings"
	"testing"
	"unsafe"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// A presettled link consumes whatever it receives, unless it is a browser.
func TestLinkConsumesOnlyWhatItsSourceRequests(t *testing.T) {
	selectors := wire.Map{filter("a", selectorFilter, "FALSE"), filter("b", selectorFilter, "TRUE")}
	for name, c := range map[string]struct {
		target   wire.Target
		source   wire.Source
		prefix   string
		options  string
		receives int
		refused  bool
	}{
		"browser of a temporary queue": {target: wire.Target{Dynamic: true}, source: wire.Source{DistributionMode: wire.DistributionCopy}, receives: 1},
		"browser option":               {options: "?consumer.browser=true", receives: 1},
		"misspelled option":            {options: "?consumer.browse=true", refused: true},
		"misspelled value":             {options: "?consumer.browser=yes", refused: true},
		"option without effect":        {options: "?consumer.browser=True&consumer.prefetchSize=5&x=y", receives: 1},
		"browser of a mixed list":      {prefix: "topic://t,queue://", source: wire.Source{DistributionMode: wire.DistributionCopy}, refused: true},
		"durable mixed list":           {options: ",topic://t", source: wire.Source{Durable: wire.DurableUnsettled}, refused: true},
		"two selectors":                {source: wire.Source{Filter: selectors}, refused: true},
	} {
		solo.Run(t, name, func(t *testing.T) {
			_, address := serve(t, master.Config{}, withoutSASL)
			p := open(t, address, "a")
			c.target.Address = wire.Opt[string]{Value: "q", Set: !c.target.Dynamic}
			p.write(&wire.Attach{Name: "s", Role: wire.RoleSender, Target: &c.target})
			queue := want[*wire.Attach](p).Target.Address
			fill(t, address, queue.Value, text("kept"))

			c.source.Address = wire.Some(c.prefix + queue.Value + c.options)
			a := receiver(1, c.source)
			a.SndSettleMode = wire.Some(wire.SendSettled)
			p.write(a)
			refused, received := want[*wire.Attach](p).Source == nil, 0
			if !refused {
				received = p.drain(1, 0, 10)
			}
			if refused != c.refused || received != c.receives {
				t.Errorf("refused: %t, received: %d", refused, received)
			}
			p.write(receiver(2, wire.Source{Address: queue}))
			if p.drain(2, 0, 10) != 1 {
				t.Error("the message has left its queue")
			}
		})
	}
}

func TestAnonymousSenderParsesAddressesLikeALink(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, withoutSASL)
		to := wire.Some("q?consumer.exclusive=true")
		fill(t, address, "", wire.AppendMessage(nil, &wire.Message{Properties: &wire.Properties{To: to}, Body: wire.Value{Value: "x"}}))
		p := open(t, address, "a")
		p.write(receiver(0, wire.Source{Address: to}))
		if p.drain(0, 0, 10) != 1 {
			t.Error("a consumer of the same address does not receive the message")
		}
	})
}

// ActiveMQ makes such a subscription durable.
func TestSubscriptionNameOptionIsRefused(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, withoutSASL)
		p := open(t, address, "a")
		p.write(receiver(0, wire.Source{Address: wire.Some("topic://t?consumer.subscriptionName=s")}))
		if want[*wire.Attach](p).Source != nil {
			t.Error("the link has a subscription that is not durable")
		}
	})
}

func TestNameKeepsNoOptionsInMemory(t *testing.T) {
	address := "q?a=" + strings.Repeat("x", 10_000)
	if d, _, err := parseAddress(address); err != nil || d.Name != "q" || unsafe.StringData(d.Name) == unsafe.StringData(address) {
		t.Errorf("the name %q shares the memory of the address, or the error is %v", d.Name, err)
	}
}
