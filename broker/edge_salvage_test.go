package broker_test

import (
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/message"
)

func TestHeldSendsOutlastTheirSession(t *testing.T) {
	missGate := func(k *cluster) {
		k.EndTerm()
		k.BeginTerm()
		k.OpenGate()
	}
	for name, fault := range map[string]func(*cluster){
		"lost stream": func(*cluster) {},
		"missed gate": missGate,
		"snapshot": func(k *cluster) {
			k.a.LagLog()
			missGate(k)
			k.a.CatchUp(true)
		},
		"refused resume": func(k *cluster) {
			k.BeginTerm()
			k.a.LagLog()
			k.OpenGate()
			await(k.t, k.a.Attach())
			k.a.CatchUp(false)
		},
	} {
		simulate(t, name, func(t *testing.T) {
			k := newCluster(t, broker.Config{})
			c, doubtful := k.connect(k.a, "id"), k.connect(k.a, "")
			c.send(nil, stored(q, "delivered"))
			doubtful.send(nil, stored(outQueue, "first"))
			c.consume("q")
			d := c.expect("delivered")[0]
			tx := c.begin()
			c.send(tx, stored(q, "half of a transaction"))
			k.a.LoseRequests()
			doubtful.post(stored(outQueue, "in doubt"), nil)
			synctest.Wait()
			want := []string{"first"}
			if name == "refused resume" { // the log has resolved the doubt
				want = append(want, "in doubt", "later")
				k.EndTerm()
			}
			k.a.Detach()
			synctest.Wait()
			doubtful.post(stored(outQueue, "later"), nil)
			c.post(volatile(q, "1"), nil)
			c.post(stored(q, "other half"), tx)
			acked, committed := startAck(d, nil), start(tx.Commit)
			c.post(stored(q, "2"), nil)
			fault(k)
			await(t, k.a.Attach())
			wantKind(t, await(t, acked), broker.KindUnknown)
			wantKind(t, await(t, committed), broker.KindUnknown)
			c.closedBecause("master")
			doubtful.closedBecause("master")
			synctest.Wait()
			check(t, k.a.CheckEmpty())
			eventually(t, k.Broker.CheckEmpty)
			next := k.connect(k.b, "id")
			next.consume("q")
			next.expectOnly(q, "delivered", "1", "2")
			next.consume("out")
			next.expectOnly(outQueue, want...)
		})
	}
}

func TestHeldSendToALostTemporaryQueueIsNotRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, broker.Config{})
		c := k.connect(k.a, "")
		temp, err := c.TempDestination(message.TempQueue, "")
		check(t, err)
		c.send(nil, volatile(temp, "first"), stored(q, "1"))
		k.a.Detach()
		synctest.Wait()
		held := c.post(volatile(temp, "held"), nil)
		c.post(stored(q, "2"), nil)
		await(t, k.a.Attach())
		wantKind(t, await(t, held), broker.KindUnknown)
		c.closedBecause("master")
		synctest.Wait()
		next := k.connect(k.b, "")
		next.consume("q")
		next.expectOnly(q, "1", "2")
	})
}
