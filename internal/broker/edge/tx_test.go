package edge_test

import (
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/edge"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/solo"
)

var branchID = store.Xid{Format: 1, Global: "g"}

func (c *client) branch() broker.Tx {
	c.t.Helper()
	tx, err := c.Branch(branchID, false)
	check(c.t, err)
	return tx
}

func (c *client) prepare(done func(error)) {
	c.Prepare(branchID, func(_ bool, err error) { done(err) })
}

// crashAndRemove replaces the master, and removes the messages of the deliveries in the meantime.
func (k *cluster) crashAndRemove(all ...*broker.Delivery) {
	k.t.Helper()
	k.EndTerm()
	var b store.Batch
	for _, d := range all {
		id, seq := d.Number()
		b.Remove(store.QueueID(id), store.Pos{Seq: store.Seq(seq)})
	}
	check(k.t, finish(k.t, func(done func(error)) { k.Store.Propose(&b, func(_ store.Result, err error) { done(err) }) }))
	k.BeginTerm()
	k.OpenGate()
}

func TestClientThatWouldRetryALostMessageIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		c := k.connect(k.a, "")
		c.send(nil, volatile(q, "volatile"), stored(q, "gone"), stored(q, "kept"))
		c.subscribe(broker.Spec{Destination: q, Redelivers: true})
		got := c.expect("volatile", "gone", "kept")
		k.crashAndRemove(got[1])
		tx := c.begin()
		c.ack(tx, got[0])
		check(t, finish(t, tx.Commit))
		tx = c.begin()
		c.ack(tx, got[1:]...)
		wantKind(t, finish(t, tx.Commit), broker.KindTxRolledBack)
		c.closedBecause("no longer holds")
		next := k.connect(k.a, "")
		next.consume("q")
		next.expectOnly(q, "kept")
	})
}

func TestBranchThatAcknowledgesALostMessageClosesItsConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		c := k.connect(k.a, "")
		c.send(nil, volatile(q, "m"))
		c.subscribe(broker.Spec{Destination: q, Redelivers: true})
		d := c.expect("m")
		k.Crash()
		c.ack(c.branch(), d...)
		c.closedBecause("no longer holds")
	})
}

func TestBranchThatAnotherConnectionHasEnded(t *testing.T) {
	for name, end := range map[string]func(manager *client, done func(error)){
		"prepare":  (*client).prepare,
		"commit":   func(manager *client, done func(error)) { manager.CommitBranch(branchID, true, done) },
		"rollback": func(manager *client, done func(error)) { manager.RollbackBranch(branchID, done) },
	} {
		simulate(t, name, func(t *testing.T) {
			k := newCluster(t, master.Config{})
			owner, joined, manager := k.connect(k.a, ""), k.connect(k.b, ""), k.connect(k.b, "")
			owner.send(owner.branch(), stored(q, "owner"))
			joined.send(joined.branch(), stored(q, "joined"))
			check(t, finish(t, func(done func(error)) { end(manager, done) }))
			synctest.Wait()
			k.Crash()
			owner.alive()
			joined.alive()
		})
	}
}

// The next master would not know that the branch is rollback-only.
func TestBranchWhoseOwnerHasClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		owner, joined := k.connect(k.a, ""), k.connect(k.b, "")
		joined.send(nil, stored(q, "m"))
		s := joined.subscribe(broker.Spec{Destination: q, Redelivers: true})
		d := joined.expect("m")[0]
		owner.branch()
		tx := joined.branch()
		owner.Conn.Close()
		wantKind(t, await(t, startAck(d, tx)), broker.KindNotFound)
		if n := s.Outstanding(); n != 1 {
			t.Errorf("the consumer has %d outstanding deliveries, want 1", n)
		}
		k.Crash()
		joined.closedBecause("an XA transaction")
	})
}

func TestCommitFollowsTheSendsOfItsRequestQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		c, out := k.connect(k.a, ""), queue("out")
		session := &client{Conn: c.Session(), t: t}
		c.send(nil, volatile(q, "in"))
		c.consume("q")
		d := c.expect("in")[0]
		c.consume("out")
		c.expectOnly(out)
		k.Hold(true, false)
		session.post(stored(out, "first"), nil)
		tx := session.begin()
		startAck(d, tx)
		session.post(volatile(out, "second"), tx)
		committed := start(tx.Commit)
		synctest.Wait()
		k.Hold(false, false)
		check(t, await(t, committed))
		c.expect("first", "second")
	})
}

func TestTransactedSendWaitsForTheBlockedSendsOfItsCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, c := withFullQueue(t)
		tx, err := c.Session().Begin()
		check(t, err)
		c.post(stored(q, "blocked"), nil)
		c.TakenOver() // is answered when the send has blocked
		transacted := startBlocking(func(done func(error)) { _ = c.Send(broker.Producer{}, stored(q, "transacted"), tx, done) })
		if len(transacted) > 0 {
			t.Fatal("the transacted send has overtaken the blocked one")
		}
		c.consume("q")
		c.ack(nil, c.expect("first")...)
		check(t, await(t, transacted))
		committed := start(tx.Commit)
		c.ack(nil, c.expect("blocked")...)
		c.ack(nil, c.expect("transacted")...)
		check(t, await(t, committed))
		eventually(t, k.Broker.CheckDrained)
	})
}

// An abortable is a client that keeps its connection when the master aborts a consumer.
type abortable struct {
	*client
	aborted chan error
}

func (c abortable) Abort(_ broker.Subscription, reason error) { c.aborted <- reason }

func TestCommitFailsIfItsConsumerWasAborted(t *testing.T) {
	for name, m := range map[string]*message.Message{"persistent": stored(q, "m"), "non-persistent": volatile(q, "m")} {
		simulate(t, name, func(t *testing.T) {
			cfg := withPolicy(func(p *policy.Policy) {
				p.Slow.Abort, p.Slow.IgnoreIdle, p.Slow.MaxCount = true, true, 1
				p.Slow.MaxSinceAck, p.Slow.CheckPeriod = time.Second, time.Second
			})
			var delays atomic.Bool
			proceed := make(chan struct{})
			cfg.Observe = func(e master.Event) {
				if e.Kind == master.ProducerAdded && delays.Load() {
					<-proceed
				}
			}
			k := newCluster(t, cfg)
			c := abortable{&client{t: t, got: make(chan *broker.Delivery, 1), closed: make(chan error, 1)}, make(chan error, 1)}
			var err error
			c.Conn, err = k.a.Connect(broker.ConnInfo{}, c)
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
		k := newCluster(t, master.Config{Access: guard.Load})
		c, err := dial(t, k.a, ann)
		check(t, err)
		check(t, c.Create(other))
		tx := c.begin()
		c.send(tx, stored(q, "transacted"))
		k.Hold(true, false)
		c.post(stored(q, "delays the later answers"), nil)
		check(t, c.Send(broker.Producer{}, stored(other, "accepted"), tx, nil))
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
		returned := startBlocking(func(done func(error)) { done(c.Send(broker.Producer{}, stored(queue(""), "invalid"), tx, nil)) })
		edge.FailOnEdge(c.Conn)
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

func (c *client) reject(tx broker.Tx, d *broker.Delivery) {
	c.t.Helper()
	check(c.t, finish(c.t, func(done func(error)) {
		d.Sub.Settle(d.ID, d.ID, broker.Outcome{Result: broker.Rejected, Cause: "a bad order"}, tx, done)
	}))
}

// The crash loses the commit or the move. A message in the last dead letter queue stays there.
func TestNextMasterCompletesARejection(t *testing.T) {
	for _, from := range []string{"q", "ActiveMQ.DLQ"} {
		for _, entries := range []int{1, 2} { // the first creates the store for the records
			synctest.Test(t, func(t *testing.T) {
				k := newCluster(t, withPolicy(func(p *policy.Policy) { p.DeadLetter.ProcessExpired = false }))
				c := k.connect(k.a, "")
				c.send(nil, stored(queue(from), "1"))
				c.consume(from)
				tx := c.begin()
				c.reject(tx, c.expect("1")[0])
				k.Hold(true, false)
				committed := start(tx.Commit)
				k.CommitPrefix(entries)
				k.Crash()
				check(t, await(t, committed))
				if synctest.Wait(); len(c.got) > 0 {
					t.Fatalf("%s after %d entries: the rejected message was delivered again", from, entries)
				}
				for _, q := range k.Store.Queues() {
					if (q.Depth == 1) != (q.Name == "ActiveMQ.DLQ") {
						t.Errorf("%s after %d entries: %s has %d messages", from, entries, q.Name, q.Depth)
					}
				}
				c.Conn.Close()
				c = k.connect(k.a, "")
				c.consume("ActiveMQ.DLQ")
				if cause, _ := await(t, c.got).Message.Property("dlqDeliveryFailureCause"); from == "q" && cause != "a bad order" {
					t.Errorf("the cause is %v", cause)
				}
			})
		}
	}
}

// The connection that began a shared branch closes. Only the master knows that the branch is rollback-only.
func TestAbandonedBranchStaysRollbackOnly(t *testing.T) {
	for _, name := range []string{"no other branch", "another branch in between"} {
		simulate(t, name, func(t *testing.T) {
			k := newCluster(t, master.Config{})
			first, second := k.connect(k.a, ""), k.connect(k.b, "")
			first.send(first.branch(), stored(q, "1"))
			second.send(second.branch(), stored(q, "2"))
			first.Conn.Close()
			synctest.Wait()
			if name != "no other branch" {
				other := store.Xid{Format: 1, Global: "other"}
				check(t, errorOf(second.Branch(other, false)))
				check(t, finish(t, func(done func(error)) { second.CommitBranch(other, true, done) }))
			}
			k.Transfer()
			synctest.Wait()
			tx, err := second.Branch(branchID, false)
			if err != nil {
				return
			}
			second.send(tx, stored(q, "3"))
			if finish(t, func(done func(error)) { second.CommitBranch(branchID, true, done) }) == nil {
				synctest.Wait()
				t.Errorf("the branch has committed with %d of its 3 messages", k.pending("q"))
			}
		})
	}
}

func TestResumedDeliveryIsReplacedAtTheByteLimit(t *testing.T) {
	for name, test := range map[string]struct {
		message func(message.Destination, string) *message.Message
		change  func(*cluster)
	}{
		"failover": {stored, (*cluster).Crash},
		"transfer": {volatile, (*cluster).Transfer},
	} {
		simulate(t, name, func(t *testing.T) {
			const limit = 10_000
			k := newCluster(t, withPolicy(func(p *policy.Policy) { p.QueueBytes, p.Overflow = limit, policy.OverflowReject }))
			c := k.connect(k.a, "")
			first, next := test.message(q, "1"), test.message(q, "2")
			first.Body, next.Body = make([]byte, limit*3/4), make([]byte, limit*3/4)
			c.send(nil, first)
			c.consume("q")
			got := c.expect("1")
			test.change(k)
			tx := c.begin()
			c.ack(tx, got...)
			c.send(tx, next)
			check(t, finish(t, tx.Commit))
			c.expect("2")
		})
	}
}

// A settlement outside a transaction can cover more messages than the store allows in one batch.
func TestSettlementAboveTheOperationsOfATransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = 1010
		t.Cleanup(master.LimitBatches(500))
		solo.LimitOperations(t, 1000)
		k := newCluster(t, master.Config{})
		c := k.connect(k.a, "")
		for range n {
			check(t, c.Send(broker.Producer{}, stored(q, "m"), nil, nil))
		}
		c.alive()
		s := c.subscribe(broker.Spec{Destination: q, Pull: true})
		for count, result := range []broker.Result{broker.Tried, broker.Consumed} {
			check(t, s.Flow(n, -1, func() {}))
			all := c.expect(slices.Repeat([]string{"m"}, n)...)
			if got := all[n-1].Count; got != uint32(count) {
				t.Errorf("the last message has %d failed deliveries, want %d", got, count)
			}
			check(t, finish(t, func(done func(error)) { s.Settle(0, all[n-1].ID, broker.Outcome{Result: result}, nil, done) }))
			synctest.Wait()
			k.Crash()
		}
		if left := k.pending("q"); left != 0 {
			t.Errorf("%d acknowledged messages are pending", left)
		}
	})
}

// The log needs one exposure for a connection, however many of its subscriptions a message reaches.
func TestExposureOfManySubscriptions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		c := k.connect(k.a, "")
		for range 1010 {
			c.subscribe(broker.Spec{Destination: message.Destination{Kind: message.Topic, Name: "t.>"}, Selector: "x = 1"})
		}
		topics := make([]message.Destination, 100)
		for i := range topics {
			topics[i] = message.Destination{Kind: message.Topic, Name: "t." + strconv.Itoa(i)}
		}
		check(t, finish(t, func(done func(error)) {
			check(t, c.Send(broker.Producer{}, stored(message.Join(topics), "m"), nil, done))
		}))
	})
}
