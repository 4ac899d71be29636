package migrate

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/openwire/wire"
)

// A queue with continuous producers does not prevent other queues from moving.
func TestBusyQueue(t *testing.T) {
	from, to, o := startBrokers(t)
	o.timeSlice = time.Millisecond
	from.fill(queue("a.live"), 2000)
	from.fill(queue("stock"), 10)
	ctx, stop := context.WithCancel(testContext(t))
	defer stop()
	var work sync.WaitGroup
	defer work.Wait()
	for range 3 { // three producers are faster than the command's one consumer
		producer := from.client("")
		work.Go(func() {
			for range 30_000 {
				if ctx.Err() != nil || producer.Room() != nil || producer.Send(producer.assignID(text(queue("a.live"), "more")), nil) != nil {
					return
				}
			}
		})
	}
	work.Go(func() {
		_, _ = Run(ctx, o) // ends when the test cancels ctx
	})
	r, err := to.client("").subscribe(ctx, &wire.ConsumerInfo{Destination: queue("stock"), PrefetchSize: 100})
	if err != nil {
		t.Fatal(err)
	}
	for range 10 {
		if _, err := r.next(ctx); err != nil {
			t.Fatal(err)
		}
	}
	stop()
}
