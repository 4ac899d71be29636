package broker

import (
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/quorate/quorate/store"
)

// BenchmarkManyDestinations measures single operations with many queues and many durable
// subscriptions to one topic. QUORATE_QUEUES sets both numbers, and the default is 100,000. For a
// repeated operation it reports the time per operation.
func BenchmarkManyDestinations(b *testing.B) {
	n := 100_000
	if given := os.Getenv("QUORATE_QUEUES"); given != "" {
		var err error
		if n, err = strconv.Atoi(given); err != nil {
			b.Fatal(err)
		}
	}
	r := newRig(b, func(c *Config) {
		c.Policies.Default = &Entry{Policy: policyWith(func(p *Policy) { p.MaxDestinations = 2 * n })}
	})
	r.createMany(n, func(batch *store.Batch, i int) { batch.CreateQueue(store.KindQueue, fmt.Sprint("q.", i), nil) })
	r.createMany(n, func(batch *store.Batch, i int) {
		s := subscriber{"c", fmt.Sprint(i)}
		batch.CreateQueue(store.KindSubscription, subscriptionName(s), &store.Subscription{Client: s.client, Name: s.name, Topic: "t"})
	})
	for b.Loop() {
		took := func(label string, times int, f func(i int)) {
			began := time.Now()
			for i := range times {
				f(i)
			}
			b.ReportMetric(time.Since(began).Seconds()*1000/float64(times), "ms-"+label)
		}
		took("failover", 1, func(int) { r.failover() })
		a := r.connect("")
		var s *Subscription
		took("wildcard", 1, func(int) {
			s = a.subscribe(Spec{Destination: queueNamed("q.>")})
			r.quiet()
		})
		took("unsubscribe", 1, func(int) {
			if err := wait(b, s.Close); err != nil {
				b.Fatal(err)
			}
			r.quiet()
		})
		took("remove", 1000, func(i int) {
			if err := wait(b, func(done func(error)) { a.c.RemoveDurable("c", fmt.Sprint(i), done) }); err != nil {
				b.Fatal(err)
			}
		})
		took("create", 1000, func(i int) { a.send(persistent(queueNamed(fmt.Sprint("new.", i)), "x"), nil) })
		took("delete", 1000, func(i int) {
			if err := r.b.Delete(b.Context(), fmt.Sprint("new.", i)); err != nil {
				b.Fatal(err)
			}
		})
	}
}

// createMany calls create n times, and proposes the operations in batches of 1,000.
func (r *rig) createMany(n int, create func(*store.Batch, int)) {
	r.t.Helper()
	for i := 0; i < n; {
		var batch store.Batch
		for ; batch.Len() < 1000 && i < n; i++ {
			create(&batch, i)
		}
		done := make(chan error, 1)
		r.st.Propose(&batch, func(_ store.Result, err error) { done <- err })
		if err := await(r.t, done); err != nil {
			r.t.Fatal(err)
		}
	}
}
