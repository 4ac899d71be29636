package stuck

import (
	"fmt"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
)

// DeadLetter sends a message for each cause, and rejects the message with that cause. It returns
// when all messages are in the dead letter queue.
func (q *Queue) DeadLetter(causes ...string) {
	q.Helper()
	c := q.Connect("rejecting")
	defer c.Conn.Close()
	sub := q.Subscribe(c, broker.Spec{Prefetch: 1})
	for i, cause := range causes {
		m := message.Message{Destination: q.destination(), Persistent: true, Priority: 4, Timestamp: time.Now().UnixMilli(), Format: message.Text, Body: fmt.Append(nil, i)}
		_, err := q.Broker.Post(q.Context(), &m)
		q.must(err)
		d, done := <-c.Got, make(chan error, 1)
		sub.Settle(d.ID, d.ID, broker.Outcome{Result: broker.Poisoned, Cause: cause}, nil, func(err error) { done <- err })
		q.must(<-done)
	}
	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(time.Millisecond) {
		if s, _ := q.Broker.Destination(q.destination()); s.Pending == 0 {
			return
		}
		if time.Now().After(deadline) {
			q.Fatalf("the rejected messages are still in %s", q.Name)
		}
	}
}
