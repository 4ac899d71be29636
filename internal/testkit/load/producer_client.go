package load

import (
	"context"
	"strconv"
	"sync"
	"time"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/base/timing"
	frame "github.com/quorate/quorate/internal/codec/stomp"
	"github.com/quorate/quorate/internal/testkit/checker"
)

// sendWithClient sends with Quorate's Go client until ctx ends. The client resends after a
// failover, so only the messages that are unconfirmed when it is closed have an unknown outcome.
func (l *producer) sendWithClient(ctx context.Context) {
	plan := &l.r.plan
	c, err := client.Dial(ctx, plan.Client, client.Options{Window: max(plan.Window, 1)})
	if err != nil {
		return // ctx has ended; a failover client otherwise retries forever
	}
	defer c.Close()
	var open sync.WaitGroup
	for ctx.Err() == nil {
		_ = timing.Sleep(ctx, l.r.pacer.wait(1))
		k := l.key()
		l.r.histories(func(h *checker.History) { h.SentDue(k, time.Time{}) })
		open.Add(1)
		m := &client.Message{Destination: plan.Queues[l.number%len(plan.Queues)], Persistent: true, Body: bodyFor(k, plan.Size),
			Headers: []frame.Header{{Name: "number", Value: strconv.Itoa(k.Seq)}}}
		done := func(err error) {
			defer open.Done()
			l.r.histories(func(h *checker.History) {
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
	last := time.AfterFunc(receiptTimeout, func() { c.Close() }) // closing fails the remaining sends
	open.Wait()
	last.Stop()
}
