package amqp

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// Both consumers claim the second message at the next master, and neither has had an answer.
func TestReleasedDeliveryYieldsToTheConsumerThatAcceptedIt(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, withoutSASL)
		if !n.ThroughEdge() {
			t.Skip("only an edge keeps its connections")
		}
		n.KeepClients()
		a, b := open(t, address, "a"), open(t, address, "b")
		a.produce(0, "q")
		a.send(0, text("1"), 512, nil)
		a.send(0, text("2"), 512, nil)
		a.consume(1, "q", 2)
		first, _ := a.transfer()
		second, _ := a.transfer()
		b.consume(1, "q", 1)
		synctest.Wait()
		n.Hold(true, false)
		a.settle(first, first, &wire.Accepted{})
		a.settle(second, second, &wire.Released{})
		id, _ := b.transfer()
		b.settle(id, id, &wire.Accepted{})
		b.write(&wire.Detach{Handle: 1, Closed: true})
		synctest.Wait()
		n.Crash()
		time.Sleep(time.Second)
		if stored := n.Broker.Usage().Stored; stored != 0 {
			t.Errorf("%d accepted messages are still stored", stored)
		}
	})
}
