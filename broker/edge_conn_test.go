package broker_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/internal/limits"
)

func TestAbandonedLoginIsNotRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, broker.Config{})
		k.a.LoseRequests()
		gone := make(chan struct{})
		refused := startBlocking(func(done func(error)) {
			_, err := dial(t, k.a.Broker(), broker.ConnInfo{ClientID: "id", Steal: true, Gone: gone})
			done(err)
		})
		close(gone)
		wantKind(t, await(t, refused), broker.KindNotMaster)
		c := k.connect(k.b, "id")
		k.Crash()
		eventually(t, k.a.CheckEmpty)
		c.alive()
	})
}

func TestReservationEndsWithALostEdge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var cfg broker.Config
		cfg.Limits.Quotas = &limits.Quotas{UserSubscriptions: limits.PerUser{Default: 2}}
		k := newCluster(t, cfg)
		lost, err := dial(t, k.a.Broker(), ann)
		check(t, err)
		_, err = lost.ReserveSubscriptions(func() int { return 2 })
		check(t, err)
		k.a.Detach()
		synctest.Wait()
		next, err := dial(t, k.b.Broker(), ann)
		check(t, err)
		next.consume("q")
		next.consume("q")
	})
}

func TestCallbackMayWaitForTheMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, broker.Config{})
		c, returned, began := k.connect(k.a, ""), newOutcome(), time.Now()
		c.After(func(error) {
			returned <- c.Send(volatile(topic("t"), "the first send waits"), nil, nil)
			c.Delete(q, nil)
			c.Conn.Close()
			returned <- nil
		})
		check(t, await(t, returned))
		check(t, await(t, returned))
		if waited := time.Since(began); waited >= time.Second {
			t.Fatalf("the callback has blocked the edge for %v", waited)
		}
	})
}

func TestNothingOvertakesASlowChangeOfState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := make(chan struct{})
		k := newCluster(t, broker.Config{Observe: func(e broker.Event) {
			if e.Kind == broker.ProducerAdded {
				<-slow
			}
		}})
		c := k.connect(k.a, "")
		c.AddProducer("p", q)
		later := start(c.After)
		time.AfterFunc(time.Second, func() {
			if len(later) > 0 {
				t.Error("a later request was executed first")
			}
			close(slow)
		})
		<-slow
		check(t, await(t, later))
	})
}
