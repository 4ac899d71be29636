package broker_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/broker"
)

// Consumers on two edges share the scans of a deep queue. Each receives its messages once and in
// order, although the master changes while they are in the middle of the queue.
func TestSelectorsOnEdgesAcrossMasters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const depth, step = 1200, 20
		k := newCluster(t, withPolicy(func(p *broker.Policy) { p.WindowMessages = 20 }))
		sender, sent := k.connect(k.a, ""), newOutcome()
		for n := range depth {
			check(t, sender.Send(stored(q, numbered(n)).With("n", int32(n)), nil, sent.done))
			if n%100 == 99 {
				for range 100 {
					check(t, await(t, sent))
				}
			}
		}
		consumers := []*client{k.connect(k.a, ""), k.connect(k.b, ""), k.connect(k.b, "")}
		for i, c := range consumers {
			c.subscribe(broker.Spec{Destination: q, Selector: fmt.Sprintf("n %% %d = %d", step, i), Prefetch: 1 + 2*i})
		}
		changes := map[int]func(){depth / 3: k.Crash, 2 * depth / 3: k.Transfer}
		for n := 0; n < depth; n += step {
			if change := changes[n]; change != nil {
				synctest.Wait()
				change()
			}
			for i, c := range consumers {
				c.ack(nil, c.expect(numbered(n+i))...)
			}
		}
		synctest.Wait()
		for _, c := range consumers {
			if c.alive(); len(c.got) > 0 {
				t.Errorf("%s is delivered again", (<-c.got).Message.ID)
			}
		}
		until(t, "only unselected messages are pending", k.has("q", depth-3*depth/step))
	})
}
