package workload

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/console/api"
	stored "github.com/quorate/quorate/internal/storage/history"
	"github.com/quorate/quorate/internal/testkit/checker"
)

// An erasure is the model of the messages that an operator has tried to erase from one queue. The value says that the
// broker has confirmed the erasure.
type erasure map[checker.Key]bool

// erased lets an operator erase consumed messages. Some were scheduled, and some share their body with a copy in another
// queue, which must stay.
func (f *flow) erased() {
	q, other := f.queue("", checker.Target{}), f.queue(".other", checker.Target{})
	q.numbered = true
	delayed, both := q, q
	delayed.delay = time.Second
	both.destination, both.boxes = q.destination+","+other.boxes[0].Name, slices.Concat(q.boxes, other.boxes)
	f.replayable(q, other)
	f.producer(q, delayed)
	f.producer(both).protocol = openWire
	f.consumer(q)
	f.consumer(other)
	f.erasures[q.destination] = erasure{}
	f.operator(func() { f.eraseOne(q.destination) })
}

// eraseOne erases a received message, if the history shows that it is consumed.
func (f *flow) eraseOne(source string) {
	received := slices.SortedFunc(maps.Keys(f.consumed[source]), func(a, b checker.Key) int { return a.Seq - b.Seq })
	if len(received) == 0 {
		return
	}
	key, model := oneOf(f.Workload, received...), f.erasures[source]
	filter := api.Filter{Selector: fmt.Sprintf("number = '%d'", key.Seq)}
	var list struct {
		Items []any `json:"items"`
	}
	if err := f.Cluster.Ask("GET", "/queues/"+f.name+"/consumed?selector="+url.QueryEscape(filter.Selector), nil, &list); err != nil || len(list.Items) == 0 {
		return
	}
	err := f.Cluster.Ask("POST", "/erasures", api.NewErasure{Destination: "queue://" + f.name, Filter: filter}, nil)
	model[key] = model[key] || err == nil
	f.Logf(f.name, "the erasure of %v has ended: %v", key, err)
}

// CheckErased checks that a node returns no message whose erasure was confirmed in this round, which may be an earlier one.
func (w *Workload) CheckErased(node string, read func(stored.Query) (stored.Page, error)) {
	for _, source := range slices.Sorted(maps.Keys(w.erasures)) {
		w.readAll(source, read, func(page *stored.Page) {
			for _, m := range page.Messages {
				if key := w.keyOf(m.Message.Body); w.erasures[source][key] {
					w.Fail("%s returns %v from the history of %s, although it was erased", node, key, source)
				}
			}
		})
	}
}
