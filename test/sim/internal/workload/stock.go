package workload

import (
	"fmt"
	"strconv"

	"github.com/quorate/quorate/internal/testkit/checker"
)

// Stock fills a new queue that has little memory, so that the messages reach the disk. It returns their
// bodies, and a function that starts the queue's consumer.
func (w *Workload) Stock(persistent bool) (bodies [][]byte, consume func()) {
	f := &flow{Workload: w, name: fmt.Sprint("stock.", w.Rand.Uint32())}
	q, c := f.queue("", checker.Target{Ordered: true}), f.client("p")
	c.connect()
	for range 60 {
		r, m := w.history.Begin(), w.newMessage(c.name, persistent)
		m.size = 6 << 10
		r.Send(m.Message, q.boxes...)
		bodies = append(bodies, m.body())
		c.post(submit(r), "SEND", m.body(), "destination", q.destination, "persistent", strconv.FormatBool(persistent))
	}
	c.awaitAnswers(0)
	c.disconnect()
	return bodies, func() { f.consumer(q) }
}
