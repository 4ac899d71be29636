package load

import (
	"context"
	"strconv"
	"sync"
	"time"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/testkit/history"
	"github.com/quorate/quorate/stomp/frame"
)

// sendWithClient has the product's own client send until ctx ends. Only what has no outcome
// when the client is closed is unknown.
func (l *producer) sendWithClient(ctx context.Context) {
	plan := &l.r.plan
	c, err := client.Dial(ctx, plan.Client, client.Options{Window: max(plan.Window, 1)})
	if err != nil {
		return // ctx has ended: a client that may fail over tries for ever
	}
	defer c.Close()
	var open sync.WaitGroup
	for ctx.Err() == nil {
		pause(ctx, l.r.pacer.wait(1))
		k := l.key()
		l.r.histories(func(h *history.History) { h.SentDue(k, time.Time{}) })
		open.Add(1)
		m := &client.Message{Destination: plan.Queues[l.number%len(plan.Queues)], Persistent: true, Body: bodyFor(k, plan.Size),
			Headers: []frame.Header{{Name: "number", Value: strconv.Itoa(k.Seq)}}}
		done := func(err error) {
			defer open.Done()
			l.r.histories(func(h *history.History) {
				if err == nil {
					h.ConfirmedBy(k, "the client's broker")
				} else {
					h.Unknown(err.Error(), k)
				}
			})
		}
		if err := c.SendAsync(ctx, m, done); err != nil {
			done(err)
		}
	}
	last := time.AfterFunc(receiptTimeout, func() { c.Close() }) // which ends what is left
	open.Wait()
	last.Stop()
}
