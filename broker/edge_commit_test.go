package broker_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/message"
)

// An abortable is a client that keeps its connection when the master aborts a consumer.
type abortable struct {
	*client
	aborted chan error
}

func (c abortable) Abort(_ *broker.Subscription, reason error) { c.aborted <- reason }

func TestCommitFailsIfItsConsumerWasAborted(t *testing.T) {
	for name, m := range map[string]*message.Message{"persistent": stored(q, "m"), "non-persistent": volatile(q, "m")} {
		simulate(t, name, func(t *testing.T) {
			cfg := withPolicy(func(p *broker.Policy) {
				p.Slow.Abort, p.Slow.IgnoreIdle, p.Slow.MaxCount = true, true, 1
				p.Slow.MaxSinceAck, p.Slow.CheckPeriod = time.Second, time.Second
			})
			var delays atomic.Bool
			proceed := make(chan struct{})
			cfg.Observe = func(e broker.Event) {
				if e.Kind == broker.ProducerAdded && delays.Load() {
					<-proceed
				}
			}
			k := newCluster(t, cfg)
			c := abortable{&client{t: t, got: make(chan *broker.Delivery, 1), closed: make(chan error, 1)}, make(chan error, 1)}
			var err error
			c.Conn, err = k.a.Broker().Connect(broker.ConnInfo{}, c)
			check(t, err)
			c.send(nil, m)
			c.consume("q")
			d, tx := c.expect("m")[0], c.begin()
			delays.Store(true)
			c.AddProducer("delays the later requests", q)
			startAck(d, tx)
			committed := start(tx.Commit)
			await(t, c.aborted)
			close(proceed)
			wantKind(t, await(t, committed), broker.KindTxRolledBack)
			next := k.connect(k.b, "")
			next.consume("q")
			next.expectOnly(q, "m")
		})
	}
}

// The caller of Send has continued, so only the master can keep the commit from succeeding.
func TestCommitFailsIfTheNextMasterRefusesAnAcceptedSend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var guard atomic.Pointer[access.Guard]
		wider, other := guardFor("r,w"), queue("other")
		wider.Permissions.Entries = append(wider.Permissions.Entries,
			access.Entry{Kind: access.Queue, Pattern: other.Name, Write: []string{"w"}, Admin: []string{"w"}})
		guard.Store(wider)
		k := newCluster(t, broker.Config{Access: guard.Load})
		c, err := dial(t, k.a.Broker(), ann)
		check(t, err)
		check(t, c.Create(other))
		tx := c.begin()
		c.send(tx, stored(q, "transacted"))
		k.Hold(true, false)
		c.post(stored(q, "delays the later answers"), nil)
		check(t, c.Send(stored(other, "accepted"), tx, nil))
		committed := start(tx.Commit)
		synctest.Wait()
		guard.Store(guardFor("r,w"))
		k.Crash()
		wantKind(t, await(t, committed), broker.KindTxRolledBack)
		c.consume("q")
		c.expectOnly(q, "delays the later answers")
	})
}

func TestCommitFailsIfItsConnectionEndedDuringASend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, c := withFullQueue(t)
		tx := c.begin()
		c.send(tx, stored(queue("out"), "transacted"))
		c.post(stored(q, "blocked"), nil)
		returned := startBlocking(func(done func(error)) { done(c.Send(stored(queue(""), "invalid"), tx, nil)) })
		broker.FailOnEdge(c.Conn)
		check(t, await(t, returned))
		committed := start(tx.Commit)
		other := k.connect(k.b, "")
		other.consume("q")
		other.ack(nil, other.expect("first")...)
		wantKind(t, await(t, committed), broker.KindTxRolledBack)
		if n := k.pending("out"); n != 0 {
			t.Errorf("the queue has %d messages", n)
		}
	})
}
