package amqp

import (
	"strconv"
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// TestRefusedRedeliveryAfterFailover refuses messages that were flagged as redelivered by a failover,
// as Qpid JMS does with maxRedeliveries=0. The messages must be redelivered without the flag. A
// message that is refused again is dead-lettered.
func TestRefusedRedeliveryAfterFailover(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, withoutSASL)
		p := open(t, address, "sender")
		p.produce(0, "q")
		for _, s := range []string{"1", "2"} {
			p.send(0, text(s), 512, nil)
			want[*wire.Disposition](p)
		}
		p.consume(1, "q", 10)
		p.transfer()
		p.transfer()
		n.Failover()
		p = open(t, address, "receiver")
		p.consume(0, "q", 10)
		refused := &wire.Modified{DeliveryFailed: true, UndeliverableHere: true}
		expectDelivery := func(body string, count uint32) (id uint32) {
			t.Helper()
			f := p.next()
			for ; f.Body.Type() != wire.TypeTransfer; f = p.next() {
			}
			m := must[*wire.Message](t)(wire.DecodeMessage(f.Payload))
			if got := read(t, f.Payload); got != body || m.Header.DeliveryCount != count {
				t.Fatalf("got %s with delivery-count %d, want %s with %d", got, m.Header.DeliveryCount, body, count)
			}
			return f.Body.(*wire.Transfer).DeliveryID.Value
		}
		first, last := expectDelivery("1", 1), expectDelivery("2", 1)
		p.settle(first, last, refused)
		first, last = expectDelivery("1", 0), expectDelivery("2", 0)
		p.settle(first, first, refused)
		p.settle(last, last, accepted)
		p.consume(1, "ActiveMQ.DLQ", 10)
		if _, body := p.transfer(); body != "1" {
			t.Errorf("message %s was dead-lettered, want message 1", body)
		}
	})
}

// A message that is unsettled at the end of its link gets the flag, unless Qpid JMS has only prefetched
// it. The end of a link is no failure, so the count stays at 1.
func TestUnsettledMessageIsFlaggedAfterItsLinkEnds(t *testing.T) {
	for name, c := range map[string]struct {
		product string
		ending  wire.Composite
		want    uint32
	}{
		"detach":             {"other", &wire.Detach{Closed: true}, 1},
		"end":                {"other", &wire.End{}, 1},
		"detach of Qpid JMS": {"QpidJMS", &wire.Detach{Closed: true}, 0},
		"end of Qpid JMS":    {"QpidJMS", &wire.End{}, 1},
	} {
		solo.Run(t, name, func(t *testing.T) {
			_, address := serve(t, master.Config{}, withoutSASL)
			fill(t, address, "q", text("x"))
			for i, count := range []uint32{0, c.want, c.want} {
				p := open(t, address, strconv.Itoa(i), wire.Pair{Key: wire.Symbol("product"), Value: c.product})
				p.consume(0, "q", 1)
				var got uint32
				if h := must[*wire.Message](t)(wire.DecodeMessage(p.next().Payload)).Header; h != nil {
					got = h.DeliveryCount
				}
				if got != count {
					t.Errorf("delivery %d has the delivery-count %d, want %d", i+1, got, count)
				}
				p.write(c.ending)
				for p.next().Body.Type() != c.ending.Type() {
				}
			}
		})
	}
}
