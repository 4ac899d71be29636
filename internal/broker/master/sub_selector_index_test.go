package master

import (
	"fmt"
	"testing"

	"github.com/quorate/quorate/internal/broker"
)

// Among many selectors, a message meets only those that name its value, and those that name none.
func TestTopicIndexesItsSelectors(t *testing.T) {
	for _, durable := range []bool{false, true} {
		simulate(t, fmt.Sprint("durable=", durable), func(t *testing.T) {
			const n = 2 * minIndexed
			r, to := newRig(t, nil), topicNamed("t")
			subscribe := func(id, selector string) *client {
				c, spec := r.connect(id), broker.Spec{Destination: to, Selector: selector}
				if durable {
					spec.DurableName = "d"
				}
				c.subscribe(spec)
				return c
			}
			var clients []*client
			for i := range n {
				clients = append(clients, subscribe(fmt.Sprint(i), fmt.Sprint("id = ", i)))
			}
			last, producer := subscribe("last", fmt.Sprint("id >= ", n-1)), r.connect("")
			for i := range n + 1 {
				producer.send(persistent(to, fmt.Sprint(i)).With("id", int32(i)), nil)
			}
			for i, c := range clients {
				c.expect(fmt.Sprint(i))
			}
			last.expect(fmt.Sprint(n-1), fmt.Sprint(n))

			m, rt := persistent(to, "late").With("id", int32(3)), r.b.current().registry.cachedRoute(to)
			tried := len(rt.candidatesFor(m))
			if !durable {
				tried = rt.topics[0].topic.recipients().candidatesFor(m).len()
			}
			if tried > 3 { // two keys may have the same hash
				t.Errorf("%d selectors are tried, want 2", tried)
			}
			late := subscribe("late", "id = 3")
			producer.send(m, nil)
			late.expect("late")
			clients[3].expect("late")
			r.quiet()
		})
	}
}
