package amqp

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/amqp/wire"
	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/duplex"
	"github.com/quorate/quorate/internal/testkit/solo"
)

type dismissible struct {
	net.Conn
	dismiss chan duplex.Dismisser
}

func (d dismissible) SetDismisser(f duplex.Dismisser) { d.dismiss <- f }

func TestInputOfASkippedResultIsNotConsumed(t *testing.T) {
	for _, name := range []string{"presettled", "unsettled"} {
		t.Run(name, func(t *testing.T) {
			solo.Test(t, func(t *testing.T) {
				n, dismiss := solo.Start(t, broker.Config{}), make(chan duplex.Dismisser, 1)
				p := open(t, n.Serve(func(ctx context.Context, c net.Conn) { _ = Serve(ctx, dismissible{c, dismiss}, n.Clients(), withoutSASL) }), "a")
				p.produce(0, "in")
				p.produce(1, "out")
				p.produce(3, "other")
				p.send(0, text("input"), 512, nil)
				p.consume(2, "in", 1)
				id, _ := p.transfer()
				synctest.Wait()
				n.Hold(true, false)
				p.send(3, text("in flight"), 512, nil) // keeps the output open
				synctest.Wait()
				go (<-dismiss)(context.Background(), duplex.Departure{})
				time.Sleep(100 * time.Millisecond)
				p.raw(wire.AppendFrame(nil, 0, &wire.Transfer{Handle: 1, DeliveryID: wire.Some(p.id), DeliveryTag: []byte{2}, Settled: wire.Some(name == "presettled")}, text("result")))
				p.settle(id, id, &wire.Accepted{})
				synctest.Wait()
				n.Hold(false, false)
				time.Sleep(10 * time.Second)
				depth := map[string]uint64{}
				for _, d := range n.Broker.Destinations() {
					depth[d.Destination.Name] = d.Pending
				}
				if depth["in"]+depth["out"] != 1 {
					t.Errorf("the queues have %v, want either the input or the result", depth)
				}
			})
		})
	}
}
