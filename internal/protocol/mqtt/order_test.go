package mqtt

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// Deliveries that wait for their turn leave the write budget to the awaited message.
func TestWaitingDeliveriesExceedTheirMemory(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{NoAdvisories: true, Limits: master.Limits{Budget: budget.New(4 << 20)}}, Options{Prefetch: 1})
		sub, _ := login(t, address, "sub", keepSession)
		pub, _ := login(t, address, "pub")
		const filters = 8
		for i := range filters {
			sub.subscribe(1, fmt.Sprint(i))
		}
		pub.publish("0", "first")
		m := want[*wire.Publish](sub)
		for i := range filters {
			pub.publish(fmt.Sprint(i), strings.Repeat("x", 600<<10))
		}
		synctest.Wait()
		topics := map[string]bool{}
		for range filters {
			sub.ack(wire.TypePuback, m.ID)
			m = want[*wire.Publish](sub)
			topics[m.Topic] = true
		}
		if len(topics) != filters {
			t.Errorf("messages arrive only for %v", topics)
		}
	})
}

// A planned transfer keeps the non-persistent deliveries that wait for their turn.
func TestTransferKeepsWaitingDeliveries(t *testing.T) {
	inCluster(t, "edge", master.Config{}, func(c *cluster) {
		sub, pub := c.login(c.a, "sub", oneAtATime), c.login(c.b, "pub")
		sub.subscribe(1, "a", "b")
		for range 3 {
			pub.publish("a", strings.Repeat("x", 100<<10))
			synctest.Wait()
		}
		pub.publish("b", "waits")
		synctest.Wait()
		c.Transfer()
		got := map[string]int{}
		for range 4 {
			m := want[*wire.Publish](sub)
			got[m.Topic]++
			sub.ack(wire.TypePuback, m.ID)
		}
		if sub.sync(); got["a"] != 3 || got["b"] != 1 {
			c.t.Errorf("the messages by topic are %v", got)
		}
	})
}

// The broker becomes idle while the backlogs of a slow client exceed the memory limit.
func TestSlowClientWithLittleMemory(t *testing.T) {
	inCluster(t, "master", master.Config{Limits: master.Limits{Budget: budget.New(4 << 20)}}, func(c *cluster) {
		const filters = 8
		sub, pub := c.login(nil, "sub", keepSession), c.login(nil, "pub")
		for i := range filters {
			sub.subscribe(1, fmt.Sprint(i))
		}
		for i := range 2 * filters {
			pub.publish(fmt.Sprint(i%filters), strings.Repeat("x", 600<<10))
		}
		for range 2 * filters {
			synctest.Wait()
			sub.ack(wire.TypePuback, want[*wire.Publish](sub).ID)
		}
	})
}

// Messages that wait for the Receive Maximum of a clean session are a backlog that a transfer would discard.
func TestTransferCheckSeesUnsentDeliveries(t *testing.T) {
	inCluster(t, "master and edge", master.Config{}, func(c *cluster) {
		for _, at := range []*solo.Edge{nil, c.a} {
			sub, pub := c.login(at, "sub", oneAtATime), c.login(nil, "pub")
			sub.subscribe(1, "t")
			pub.publish("t", "1")
			id := want[*wire.Publish](sub).ID
			pub.publish("t", "2")
			synctest.Wait()
			if _, complete := c.Broker.HandoverSize(); complete != (at != nil) {
				c.t.Errorf("with an unsent message, complete is %t", complete)
			}
			sub.ack(wire.TypePuback, id)
			want[*wire.Publish](sub)
			synctest.Wait()
			if _, complete := c.Broker.HandoverSize(); !complete {
				c.t.Error("a sent message prevents the transfer")
			}
		}
	})
}
