package master

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
)

// While others have used up the bytes in flight, only one small persistent send of each connection passes.
func TestModestSendPassesWaitingSends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, q := newRig(t, nil), queueNamed("q")
		consumer, admission := r.connect(""), &r.b.current().admission
		consumer.subscribe(broker.Spec{Destination: q})
		admission.take(2 * admission.limit)
		large, volatile := persistent(q, "large"), persistent(q, "volatile")
		large.Body, volatile.Persistent = make([]byte, modestSend), false
		go r.connect("").send(large, nil)
		go r.connect("").send(volatile, nil)
		synctest.Wait()

		p := r.connect("")
		p.send(persistent(q, "1"), nil)
		p.send(persistent(q, "2"), nil)
		consumer.expect("1", "2")

		resume := r.log.pause()
		go func() {
			for _, body := range []string{"3", "4"} {
				if err := p.c.Send(broker.Producer{}, persistent(q, body), nil, func(error) {}); err != nil {
					t.Error(err)
				}
			}
		}()
		synctest.Wait()
		resume()
		consumer.expect("3")
		if synctest.Wait(); len(consumer.got) != 0 {
			t.Errorf("%d further messages have passed", len(consumer.got))
		}
		admission.release(2 * admission.limit)
		if synctest.Wait(); len(consumer.got) != 3 {
			t.Errorf("%d of 3 waiting messages have arrived", len(consumer.got))
		}
	})
}

// Small sends that passed all the time would keep a message that is larger than the limit waiting.
func TestModestSendWaitsWithinTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, granted := &admission{limit: 100}, make(chan int64, 2)
		a.take(10)
		for _, n := range []int64{200, 1} {
			go func() {
				if a.enter(t.Context(), n, func() bool { return n == 1 }) == nil {
					granted <- n
				}
			}()
			synctest.Wait()
		}
		if len(granted) > 0 {
			t.Fatalf("%d bytes have passed", <-granted)
		}
		a.release(10)
		if sum := <-granted + <-granted; sum != a.inFlight() {
			t.Errorf("%d bytes were granted, and %d are in flight", sum, a.inFlight())
		}
	})
}

func TestPassersAloneCannotKeepOthersWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, passes := &admission{limit: 100}, func() bool { return true }
		a.take(101)
		for range 20 {
			if err := a.enter(t.Context(), 10, passes); err != nil {
				t.Fatal(err)
			}
		}
		a.release(101)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if a.enter(ctx, 10, passes) == nil {
			t.Error("a send has passed, although only earlier passers are in flight")
		}
	})
}
