package broker_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/internal/session"
	"github.com/quorate/quorate/internal/testkit/solo"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

var q = queue("q")

func TestEdgeResolvesSendsFromItsLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, broker.Config{})
		c := k.connect(k.a, "")
		c.send(nil, stored(q, "first"))
		k.Hold(true, false)
		k.a.LoseAnswers()
		logged, lost, written := c.post(stored(q, "logged"), nil), c.post(stored(q, "repeated"), nil), c.post(volatile(q, "at most once"), nil)
		until(t, "both sends are proposed", k.holds(2))
		k.a.LagLog()
		k.CommitHeld(1)
		k.EndTerm()
		held := c.post(volatile(q, "held"), nil)
		k.BeginTerm()
		k.a.CatchUp(false)
		k.OpenGate()
		for _, o := range []outcome{logged, lost, written, held} {
			check(t, await(t, o))
		}
		c.consume("q")
		c.expectOnly(q, "first", "logged", "repeated", "held")
	})
}

func TestEdgeResolvesACommit(t *testing.T) {
	for name, logged := range map[string]int{"logged": 1, "repeated": 0} {
		simulate(t, name, func(t *testing.T) {
			k := newCluster(t, broker.Config{})
			c := k.connect(k.a, "")
			c.send(nil, stored(q, "in"))
			c.consume("q")
			tx := c.begin()
			c.ack(tx, c.expect("in")...)
			c.send(tx, stored(q, "out"))
			k.Crash() // the open transaction is repeated
			c.alive()
			k.Hold(true, false)
			k.a.LoseAnswers()
			committed := start(tx.Commit)
			until(t, "the commit is proposed", k.holds(1))
			k.CommitHeld(logged)
			k.Crash()
			check(t, await(t, committed))
			c.ack(nil, c.expectOnly(q, "out")...)
			eventually(t, k.Broker.CheckDrained)
		})
	}
}

// A commit of non-persistent messages leaves no tag. It consumes its messages and sends at most once,
// even if the edge misses the end of a transfer.
func TestUntaggedCommitAcrossAMissedTransfer(t *testing.T) {
	for name, want := range map[string][]string{"executed": {"out"}, "lost": nil} {
		simulate(t, name, func(t *testing.T) {
			k := newCluster(t, broker.Config{})
			c := k.connect(k.a, "")
			c.send(nil, volatile(q, "in"))
			c.consume("q")
			tx := c.begin()
			c.ack(tx, c.expect("in")...)
			c.send(tx, volatile(q, "out"))
			if k.a.LoseAnswers(); want == nil {
				k.a.LoseRequests()
			}
			committed := start(tx.Commit)
			synctest.Wait()
			k.Transfer()
			check(t, await(t, committed))
			c.expectOnly(q, want...)
		})
	}
}

func TestClaimOfAMessageThatIsGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, broker.Config{})
		c := k.connect(k.a, "")
		c.send(nil, stored(q, "plain"), stored(q, "transacted"))
		c.consume("q")
		got := c.expect("plain", "transacted")
		k.crashAndRemove(got...)
		c.ack(nil, got[0])
		tx := c.begin()
		c.ack(tx, got[1])
		wantKind(t, finish(t, tx.Commit), broker.KindTxRolledBack)
	})
}

func TestWeakClaimYields(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, broker.Config{})
		first, second := k.connect(k.a, ""), k.connect(k.b, "")
		first.send(nil, stored(q, "m"))
		s := first.consume("q")
		first.expect("m")
		second.consume("q")
		k.a.LoseAnswers()
		closed := start(s.Close)
		d := second.expect("m")
		k.Crash()
		check(t, await(t, closed))
		tx := second.begin()
		second.ack(tx, d...)
		check(t, finish(t, tx.Commit))
		first.alive()
		second.expectOnly(q)
	})
}

// The previous master has given a released message to a consumer that does not resume. The repeated
// release must not return the message without the redelivered flag.
func TestWeakClaimIsRedelivered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, broker.Config{})
		first, second := k.connect(k.a, ""), k.connect(k.b, "")
		first.send(nil, stored(q, "m"))
		s := first.subscribe(broker.Spec{Destination: q, Pull: true})
		check(t, s.Pull(-1, nil))
		id := first.expect("m")[0].ID
		second.consume("q")
		k.a.LoseAnswers()
		released := start(func(done func(error)) { s.Settle(id, id, broker.Outcome{Result: broker.Unread}, nil, done) })
		second.expect("m")
		k.EndTerm()
		k.b.Detach()
		k.BeginTerm()
		k.OpenGate()
		check(t, await(t, released))
		first.consume("q")
		if d := first.expect("m")[0]; !d.Redelivered || !d.Inherited {
			t.Errorf("Redelivered is %v and Inherited is %v, want both", d.Redelivered, d.Inherited)
		}
	})
}

func TestGateHoldsDeliveriesAndRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, broker.Config{})
		first, second := k.connect(k.a, ""), k.connect(k.b, "")
		first.send(nil, stored(q, "claimed"))
		second.subscribe(broker.Spec{Destination: q, Prefetch: 1})
		d := second.expect("claimed")
		first.consume("q")
		k.EndTerm()
		k.b.Detach()
		k.BeginTerm()
		sent := first.post(stored(q, "next"), nil)
		k.b.Attach()
		k.OpenGate()
		check(t, await(t, sent))
		first.expect("next")
		second.ack(nil, d...)
	})
}

func TestSessionClosingReasons(t *testing.T) {
	const interrupted, missed = "was interrupted", "a master has served without them"
	for name, c := range map[string]struct {
		fault  func(k *cluster)
		reason string
	}{
		"the same master again": {func(k *cluster) { await(k.t, k.a.Attach()) }, interrupted},
		"dropped by the previous master": {func(k *cluster) {
			k.a.Detach()
			eventually(k.t, k.Broker.CheckEmpty)
			k.EndTerm()
			k.BeginTerm()
			k.a.Attach()
			k.OpenGate()
		}, interrupted},
		"a term was missed": {func(k *cluster) {
			k.EndTerm()
			k.a.Detach()
			k.BeginTerm()
			k.OpenGate()
			k.EndTerm()
			k.BeginTerm()
			k.a.Attach()
			k.OpenGate()
		}, missed},
		"a snapshot": {func(k *cluster) {
			k.a.LagLog()
			k.EndTerm()
			k.BeginTerm()
			k.a.CatchUp(true)
			k.OpenGate()
		}, missed},
		"a master without a gate": {func(k *cluster) {
			k.EndTerm()
			k.a.Observe(store.Observation{TermRecord: true})
			k.BeginTerm()
			k.OpenGate()
		}, missed},
		"the gate is open": {func(k *cluster) {
			k.EndTerm()
			k.a.Detach()
			k.BeginTerm()
			k.a.LagLog()
			k.OpenGate()
			await(k.t, k.a.Attach())
			k.a.CatchUp(false)
			await(k.t, k.a.Attach())
		}, "began to serve before"},
	} {
		simulate(t, name, func(t *testing.T) {
			k := newCluster(t, broker.Config{})
			old := k.connect(k.a, "id")
			old.send(nil, stored(q, "m"))
			old.consume("q")
			old.expect("m")
			c.fault(k)
			old.closedBecause(c.reason)
			eventually(t, k.Broker.CheckEmpty)
			next := k.connect(k.a, "id")
			next.consume("q")
			next.expectOnly(q, "m")
		})
	}
}

func TestConnectionClosingReasons(t *testing.T) {
	x := store.Xid{Format: 1, Global: "g"}
	for name, c := range map[string]struct {
		via     string
		prepare func(k *cluster, c *client)
		reason  string
	}{
		"a bridge": {"[east]", func(*cluster, *client) {}, "a network bridge"},
		"a browser": {"", func(_ *cluster, c *client) {
			c.subscribe(broker.Spec{Destination: q, Browser: true})
		}, "a queue browser"},
		"an open branch": {"", func(k *cluster, c *client) {
			_, err := c.Branch(x, false)
			check(k.t, err)
		}, "an XA transaction"},
		"a request that cannot be repeated": {"", func(k *cluster, c *client) {
			k.a.LoseRequests()
			c.RollbackBranch(x, func(error) {})
		}, "the outcome of a request is unknown"},
		"a refusal before a logged send": {"", func(k *cluster, c *client) {
			c.send(nil, stored(q, "first"))
			k.a.LoseAnswers()
			check(k.t, c.SendFrom(broker.Producer{ID: strings.Repeat("x", broker.MaxDuplicateID+1)}, stored(q, "refused"), nil, nil))
			c.post(stored(q, "logged"), nil)
			until(k.t, "the send is logged", k.has("q", 2))
		}, "the outcome of a request is unknown"},
		"a client id that was taken over": {"", func(k *cluster, _ *client) {
			k.a.LoseAnswers()
			k.Hold(true, false) // the tag of the replacement is lost too
			_, err := dial(k.t, k.b.Broker(), broker.ConnInfo{ClientID: "id", Steal: true})
			check(k.t, err)
		}, "two connections have the client id"},
	} {
		simulate(t, name, func(t *testing.T) {
			k := newCluster(t, broker.Config{})
			closed, err := dial(t, k.a.Broker(), broker.ConnInfo{ClientID: "id", Via: c.via})
			check(t, err)
			other := k.connect(k.a, "")
			c.prepare(k, closed)
			k.Crash()
			closed.closedBecause(c.reason)
			other.alive()
		})
	}
}

func TestTwoStrongClaimsCloseBothConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, broker.Config{})
		first, second := k.connect(k.a, "id"), k.connect(k.b, "")
		first.send(nil, stored(q, "m"))
		first.consume("q")
		first.expect("m")
		second.consume("q")
		k.a.LoseAnswers()
		k.Hold(true, false) // the tag of the replacement is lost too
		thief, err := dial(t, k.Broker, broker.ConnInfo{ClientID: "id", Steal: true})
		check(t, err)
		second.expect("m")
		thief.Conn.Close()
		k.Crash()
		first.closedBecause("hold the same message")
		second.closedBecause("hold the same message")
		next := k.connect(k.a, "")
		next.consume("q")
		next.expectOnly(q, "m")
	})
}

// A backlogWatcher is a client whose protocol guarantees the delivery of topic messages.
type backlogWatcher struct{ *client }

func (backlogWatcher) NeedsBacklog(*broker.Subscription) bool { return true }

func TestLostBacklogClosesAWatcher(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, broker.Config{})
		c := &client{t: t, got: make(chan *broker.Delivery, 10), closed: make(chan error, 1)}
		var err error
		c.Conn, err = k.a.Broker().Connect(broker.ConnInfo{}, backlogWatcher{c})
		check(t, err)
		c.subscribe(broker.Spec{Destination: topic("t"), Prefetch: 1})
		c.send(nil, volatile(topic("t"), "delivered"), volatile(topic("t"), "pending"))
		d := c.expect("delivered")
		k.Transfer()
		c.ack(nil, d...)
		c.expect("pending")
		k.Crash()
		c.closedBecause("pending messages of a subscription were lost")
	})
}

func TestEdgeLeaseEndsWithTheMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, broker.Config{})
		until(t, "the edge has the lease", k.a.Broker().Leased)
		k.EndTerm()
		until(t, "the lease has ended", func() bool { return !k.a.Broker().Leased() })
		k.BeginTerm()
		k.OpenGate()
		until(t, "the edge has the lease again", k.a.Broker().Leased)
	})
}

func TestExclusiveConsumerKeepsItsRank(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, broker.Config{})
		standby, owner := k.connect(k.a, ""), k.connect(k.b, "")
		owner.subscribe(broker.Spec{Destination: q, Exclusive: true})
		k.Crash()
		standby.subscribe(broker.Spec{Destination: q, Exclusive: true})
		for range 3 {
			k.Crash()
			owner.expectOnly(q)
		}
	})
}

func TestWithdrawnAcknowledgementStaysWithdrawn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, broker.Config{})
		c := k.connect(k.a, "")
		c.send(nil, stored(q, "unanswered"), stored(q, "rejected"))
		s := c.subscribe(broker.Spec{Destination: q, Redelivers: true})
		got, tx := c.expect("unanswered", "rejected"), c.begin()
		c.ack(tx, got[1])
		s.Withdraw(got[1].ID)
		c.ack(nil, got[1])
		k.Hold(true, false)
		c.post(stored(q, "delays the answer"), nil)
		startAck(got[0], tx)
		s.Withdraw(got[0].ID)
		c.TakenOver() // is answered at once
		k.Crash()
		check(t, finish(t, tx.Commit))
		c.ack(nil, c.expect("delays the answer")...)
		check(t, finish(t, s.Close))
		c.consume("q")
		c.expectOnly(q, "unanswered")
	})
}

func TestRetriedMessageIsClaimed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, broker.Config{})
		c := k.connect(k.a, "")
		c.send(nil, stored(q, "m"))
		s := c.consume("q")
		d := c.expect("m")[0]
		s.Settle(d.ID, d.ID, broker.Outcome{Result: broker.Retrying}, nil, nil)
		id, _ := d.Number()
		until(t, "the failure is counted", func() bool {
			page, err := k.Store.Load(store.QueueID(id), store.Pos{}, 1, 1000)
			return err == nil && page[0].Count == 1
		})
		k.a.LoseRequests()
		acked, closed := startAck(d, nil), start(s.Close)
		k.Crash()
		check(t, errors.Join(await(t, acked), await(t, closed)))
		c.consume("q")
		c.expectOnly(q)
	})
}

func TestCommitAfterItsConsumerWasClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, m := range []*message.Message{stored(q, "m"), volatile(q, "m")} {
			k := newCluster(t, broker.Config{})
			c := k.connect(k.a, "")
			c.send(nil, m)
			s, tx := c.consume("q"), c.begin()
			c.ack(tx, c.expect("m")...)
			check(t, finish(t, s.Close))
			k.Transfer()
			wantKind(t, finish(t, tx.Commit), broker.KindTxRolledBack)
			c.consume("q")
			c.expectOnly(q, "m")
		}
	})
}

func TestDurableSubscriptionIsReopenedBeforeACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, broker.Config{})
		c, spec := k.connect(k.a, "id"), broker.Spec{Destination: topic("t"), DurableName: "d"}
		s := c.subscribe(spec)
		c.send(nil, stored(q, "first"))
		k.Hold(true, false)
		c.post(stored(q, "delays the answer"), nil)
		closed := start(s.Close)
		c.subscribe(spec)
		k.Crash()
		check(t, await(t, closed))
		c.expectOnly(topic("t"))
	})
}

// The edge has missed the end of a consumer. Its resume must not undo what happened to the subscription since.
func TestResumeKeepsAReplacedSubscription(t *testing.T) {
	for name, end := range map[string]func(*client, *broker.Delivery){
		"closed consumer":   func(_ *client, d *broker.Delivery) { startAck(d, nil); d.Sub.Close(nil) },
		"closed connection": func(c *client, _ *broker.Delivery) { c.Conn.Close() },
		"taken over":        func(*client, *broker.Delivery) {},
	} {
		simulate(t, name, func(t *testing.T) {
			k := newCluster(t, broker.Config{Bin: broker.Bin{Keep: time.Hour}})
			old, spec := k.connect(k.a, "id"), broker.Spec{Destination: topic("old"), DurableName: "d"}
			old.subscribe(spec)
			old.send(nil, stored(topic("old"), "first"))
			d := old.expect("first")[0]
			k.a.LoseAnswers()
			end(old, d)
			synctest.Wait()
			c, err := dial(t, k.Broker, broker.ConnInfo{ClientID: "id", Steal: true})
			check(t, err)
			spec.Destination = topic("new")
			c.subscribe(spec)
			c.send(nil, stored(topic("new"), "confirmed"))
			k.Crash()

			c, err = dial(t, k.Broker, broker.ConnInfo{ClientID: "id", Steal: true})
			check(t, err)
			c.subscribe(spec)
			c.expectOnly(topic("new"), "confirmed")
		})
	}
}

// A queue or subscription that a resume created again would collect the topic's messages without a consumer.
func TestResumeKeepsADeletion(t *testing.T) {
	to, group := topic("VirtualTopic.t"), broker.SharedBy("", true)
	for name, spec := range map[string]broker.Spec{
		"queue":        {Destination: queue("Consumer.a.VirtualTopic.t")},
		"subscription": {Destination: to, DurableName: "d", Group: group},
	} {
		simulate(t, name, func(t *testing.T) {
			k := newCluster(t, broker.Config{})
			c, other := k.connect(k.a, "c"), k.connect(k.b, "other")
			s := c.subscribe(spec)
			c.send(nil, stored(to, "m"))
			d := c.expect("m")[0]
			k.a.LoseAnswers()
			acked := startAck(d, nil)
			s.Close(nil)
			synctest.Wait()
			if spec.Group == "" {
				check(t, finish(t, func(done func(error)) { other.Delete(spec.Destination, done) }))
			} else {
				check(t, finish(t, func(done func(error)) { other.RemoveDurable(group, "d", done) }))
			}
			k.Crash()
			check(t, await(t, acked))
			c.send(nil, stored(to, "unwanted"))
			c.subscribe(spec)
			c.expectOnly(to)
		})
	}
}

// The message of a replaced subscription is in the bin, so its acknowledgement must not commit.
func TestCommitAfterItsSubscriptionWasReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, broker.Config{Bin: broker.Bin{Keep: time.Hour}})
		c, spec := k.connect(k.a, "c"), broker.Spec{Destination: topic("old"), DurableName: "d", Group: broker.SharedBy("", true)}
		s, tx := c.subscribe(spec), c.begin()
		c.send(nil, stored(topic("old"), "m"))
		c.ack(tx, c.expect("m")...)
		k.a.LoseAnswers()
		s.Close(nil)
		synctest.Wait()
		spec.Destination = topic("new")
		k.connect(k.b, "other").subscribe(spec)
		k.Crash()
		wantKind(t, finish(t, tx.Commit), broker.KindTxRolledBack)
	})
}

func TestGeneratedSubscriptionIDsStayUnique(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, broker.Config{})
		c, ids := k.connect(k.a, ""), map[string]bool{}
		open := func() *broker.Subscription {
			s := c.consume("q")
			if ids[s.ID()] {
				t.Fatalf("two subscriptions have the ID %s", s.ID())
			}
			ids[s.ID()] = true
			return s
		}
		first, second := open(), open()
		k.Crash()
		check(t, errors.Join(finish(t, first.Close), finish(t, second.Close)))
		open()
		k.Crash()
		open()
	})
}

func TestClientReconnectsDuringAFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, broker.Config{})
		c := k.connect(k.a, "id")
		c.send(nil, stored(q, "m"))
		k.EndTerm()
		for i := range 200 {
			c.post(stored(q, numbered(i)), nil)
		}
		c.Conn.Close()
		connected := newOutcome()
		go func() {
			_, err := dial(t, k.a.Broker(), broker.ConnInfo{ClientID: "id"})
			connected <- err
		}()
		until(t, "the login is held", func() bool { n, _ := k.a.Unanswered(); return n == 202 })
		k.BeginTerm()
		k.OpenGate()
		check(t, await(t, connected))
	})
}

func TestEarlyDeliveriesAreDroppedInAResume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, broker.Config{})
		c := k.connect(k.a, "")
		c.send(nil, stored(q, "m"))
		k.a.LoseRequests()
		subscribed := newOutcome()
		go func() {
			_, err := c.Subscribe(broker.Spec{Destination: q})
			subscribed <- err
		}()
		until(t, "the subscription is requested", func() bool { n, _ := k.a.Unanswered(); return n == 1 })
		broker.DeliverEarly(c.Conn, 1, broker.MaxUnwritten/2)
		k.Crash()
		check(t, await(t, subscribed))
		c.expectOnly(q, "m")
	})
}

func TestCloseClientsFailsTheRequestsOfAClosedConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, broker.Config{})
		c := k.connect(k.a, "")
		c.send(nil, stored(q, "first"))
		k.Hold(true, false)
		sent := c.post(stored(q, "unanswered"), nil)
		c.Conn.Close()
		until(t, "Close is answered", func() bool { n, _ := k.a.Unanswered(); return n == 1 })
		k.a.CloseClients("there is no master")
		check(t, k.a.CheckEmpty())
		wantKind(t, await(t, sent), broker.KindUnknown)
	})
}

func TestClosedConsumerTakesNothingInAResume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, broker.Config{})
		c := k.connect(k.a, "")
		c.send(nil, stored(q, "acknowledged"), stored(q, "returned"), stored(q, "next"), stored(q, "last"))
		s := c.subscribe(broker.Spec{Destination: q, Prefetch: 2})
		got := c.expect("acknowledged", "returned")
		s.SetPrefetch(1)
		k.Hold(true, false)
		acked := startAck(got[0], nil)
		s.Close(nil)
		next := c.subscribe(broker.Spec{Destination: q, Pull: true})
		k.EndTerm()
		next.SetPrefetch(10)
		k.BeginTerm()
		k.OpenGate()
		check(t, await(t, acked))
		c.expectOnly(q, "returned", "next", "last")
	})
}

// Consumers on two edges share the scans of a deep queue. Each receives its messages once and in
// order, although the master changes while they are in the middle of the queue.
func TestSelectorsOnEdgesAcrossMasters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const depth, step = 1200, 20
		k := newCluster(t, withPolicy(func(p *broker.Policy) { p.WindowMessages = 20 }))
		sender, sent := k.connect(k.a, ""), newOutcome()
		for n := range depth {
			check(t, sender.Send(stored(q, numbered(n)).With("n", int32(n)), nil, sent.done))
			if n%100 == 99 {
				for range 100 {
					check(t, await(t, sent))
				}
			}
		}
		consumers := []*client{k.connect(k.a, ""), k.connect(k.b, ""), k.connect(k.b, "")}
		for i, c := range consumers {
			c.subscribe(broker.Spec{Destination: q, Selector: fmt.Sprintf("n %% %d = %d", step, i), Prefetch: 1 + 2*i})
		}
		changes := map[int]func(){depth / 3: k.Crash, 2 * depth / 3: k.Transfer}
		for n := 0; n < depth; n += step {
			if change := changes[n]; change != nil {
				synctest.Wait()
				change()
			}
			for i, c := range consumers {
				c.ack(nil, c.expect(numbered(n+i))...)
			}
		}
		synctest.Wait()
		for _, c := range consumers {
			if c.alive(); len(c.got) > 0 {
				t.Errorf("%s is delivered again", (<-c.got).Message.ID)
			}
		}
		until(t, "only unselected messages are pending", k.has("q", depth-3*depth/step))
	})
}

// startBlocking is like start, for a request that blocks its caller. It returns when the request waits.
func startBlocking(request func(done func(error))) outcome {
	o := newOutcome()
	go request(o.done)
	synctest.Wait()
	return o
}

func TestTransferRepeatsADeletionThatHasNotStarted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, _ := withFullQueue(t)
		c := k.connect(k.a, "id")
		check(t, finish(t, c.subscribe(broker.Spec{Destination: topic("t"), DurableName: "d"}).Close))
		startBlocking(func(done func(error)) { _ = c.Session().Send(stored(q, "blocks the relay"), nil, done) })
		removed := startBlocking(func(done func(error)) { c.RemoveDurable("id", "d", done) })
		k.Transfer()
		check(t, await(t, removed))
		if left := c.OwnDurables(); len(left) > 0 {
			t.Fatalf("the client still has the subscriptions %v", left)
		}
	})
}

func TestTransferDoesNotRepeatADeletionThatItHasCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, broker.Config{})
		c := k.connect(k.a, "")
		c.send(nil, stored(q, "m"))
		k.Hold(true, false)
		startBlocking(func(done func(error)) { c.Delete(q, done) })
		time.AfterFunc(time.Second, func() { k.Hold(false, false) })
		k.Transfer()
		c.closedBecause("the outcome of a request is unknown")
	})
}

func TestTransferKeepsAClaimWeak(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, first := withFullQueue(t)
		second := k.connect(k.b, "")
		s := first.consume("q")
		first.expect("first")
		second.consume("q")
		first.post(stored(q, "blocks the relay"), nil)
		first.TakenOver() // is answered when the send has blocked
		k.a.LoseAnswers()
		closed := start(s.Close)
		d := second.expect("first")
		k.Crash()
		synctest.Wait() // the repeated Close waits behind the send
		k.Transfer()
		check(t, await(t, closed))
		second.ack(nil, d...)
		second.expect("blocks the relay")
	})
}

func TestTransferAfterACloseWithABlockedSend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, _ := withFullQueue(t)
		old := k.connect(k.a, "id")
		old.consume("q")
		old.expect("first")
		startBlocking(func(done func(error)) { _ = old.Send(stored(q, "blocked"), nil, done) })
		old.Conn.Close()
		next := k.connect(k.b, "id")
		next.consume("q")
		d := next.expect("first")
		k.Transfer()
		next.ack(nil, d...)
		next.expect("blocked")
	})
}

// A snapshot hides the admission of a node that joins with an empty store. The master logs it again.
func TestResumeAfterSnapshot(t *testing.T) {
	for name, unanswered := range map[string]bool{"idle": false, "hidden send": true} {
		simulate(t, name, func(t *testing.T) {
			k := newCluster(t, broker.Config{})
			c := k.connect(k.a, "")
			k.a.LagLog()
			if unanswered {
				k.a.LoseAnswers()
				go c.Send(stored(q, "x"), nil, func(error) {})
			}
			synctest.Wait()
			k.a.CatchUp(true)
			synctest.Wait()
			k.Crash()
			if unanswered {
				c.closedBecause("unknown")
			} else {
				c.send(nil, stored(q, "x"))
			}
			if st, _ := k.Broker.Destination(q); st.Pending != 1 {
				t.Errorf("%d messages are pending, want 1", st.Pending)
			}
		})
	}
}

// snapshot makes edge a install a snapshot, and waits for its new admission.
func (k *cluster) snapshot() {
	synctest.Wait()
	k.a.CatchUp(true)
	synctest.Wait()
}

// The edge has missed both the notice and the tag of a replacement.
func TestSnapshotHidesNoReplacement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, broker.Config{Bin: broker.Bin{Keep: time.Hour}})
		old := k.connect(k.a, "id")
		k.a.LoseAnswers()
		k.a.LagLog()
		k.subscriptionSurvivesCrash(func() {
			k.snapshot()
			go old.Subscribe(broker.Spec{Destination: topic("old"), DurableName: "d"})
			synctest.Wait()
		})
	})
}

// A second snapshot hides the first entry that the master has logged after the first snapshot.
func TestSecondSnapshotHidesNoReplacement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, broker.Config{Bin: broker.Bin{Keep: time.Hour}})
		old := k.connect(k.a, "id")
		k.a.LoseAnswers()
		k.a.LagLog()
		k.subscriptionSurvivesCrash(func() {
			k.Hold(true, false)
			k.snapshot()
			k.a.LagLog()
			k.CommitHeld(1)
			k.a.LoseRequests()
			k.snapshot()
			k.Hold(false, false)
			go old.Subscribe(broker.Spec{Destination: topic("old"), DurableName: "d"})
			synctest.Wait()
		})
	})
}

// subscriptionSurvivesCrash lets the client "id" store a message in its subscription "d", through a
// connection that does not resume. It calls before, and checks that a crash keeps the message.
func (k *cluster) subscriptionSurvivesCrash(before func()) {
	k.t.Helper()
	c, err := dial(k.t, k.Broker, broker.ConnInfo{ClientID: "id", Steal: true})
	check(k.t, err)
	spec := broker.Spec{Destination: topic("new"), DurableName: "d"}
	c.subscribe(spec)
	c.send(nil, stored(topic("new"), "confirmed"))
	before()
	k.Crash()
	synctest.Wait()

	c, err = dial(k.t, k.Broker, broker.ConnInfo{ClientID: "id", Steal: true})
	check(k.t, err)
	c.subscribe(spec)
	c.expectOnly(topic("new"), "confirmed")
}

func TestSnapshotKeepsATransactionWhole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, broker.Config{})
		c := k.connect(k.a, "")
		tx := c.begin()
		c.send(tx, stored(q, "answered"))
		k.a.LoseAnswers()
		c.post(stored(q, "unanswered"), tx)
		k.snapshot()
		k.EndTerm()
		c.post(stored(q, "held"), tx)
		start(tx.Commit)
		k.BeginTerm()
		k.OpenGate()
		synctest.Wait()
		if n := k.pending("q"); n != 3 {
			t.Fatalf("the commit has stored %d of 3 messages", n)
		}
	})
}

func TestSnapshotKeepsAClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, broker.Config{})
		old := k.connect(k.a, "id")
		old.send(nil, stored(q, "m"))
		old.consume("q")
		old.expect("m")
		k.a.LoseAnswers()
		go old.Conn.Close()
		k.snapshot()
		k.Crash()
		synctest.Wait()
		check(t, k.Broker.CheckEmpty())
		c := k.connect(k.b, "id")
		c.consume("q")
		c.expectOnly(q, "m")
	})
}

// A send is blocked during a snapshot. A later send must not overtake it.
func TestSnapshotKeepsTheOrderOfSends(t *testing.T) {
	for name, change := range map[string]func(*cluster){"crash": (*cluster).Crash, "transfer": (*cluster).Transfer} {
		simulate(t, name, func(t *testing.T) {
			k, c := withFullQueue(t)
			c.post(stored(q, "blocked"), nil)
			k.snapshot()
			c.post(stored(q, "later"), nil)
			synctest.Wait()
			change(k)
			other := k.connect(k.b, "")
			other.consume("q")
			other.ack(nil, other.expect("first")...)
			if name == "crash" {
				c.closedBecause("unknown")
				other.expectOnly(q)
				return
			}
			other.ack(nil, other.expect("blocked")...)
			other.expect("later")
			c.alive()
		})
	}
}

// The edge has missed the answer to a change of a subscription, and the end of its connection.
func TestEndedConnectionRepeatsNoSubscribe(t *testing.T) {
	for name, end := range map[string]func(*client){
		"closed":     func(c *client) { c.Conn.Close() },
		"left":       func(c *client) { c.Leave() },
		"taken over": func(*client) {},
	} {
		for kind, request := range map[string]func(*client){
			"subscribe": func(c *client) { _, _ = c.Subscribe(broker.Spec{Destination: topic("old"), DurableName: "d"}) },
			"end a session": func(c *client) {
				target := session.Target{Action: session.Delete, From: topic("new"), Durable: "d"}
				c.ChangeSession(session.Change{Targets: []session.Target{target}}, func([]error, error) {})
			},
		} {
			simulate(t, kind+"/"+name, func(t *testing.T) {
				k := newCluster(t, broker.Config{Bin: broker.Bin{Keep: time.Hour}})
				old := k.connect(k.a, "id")
				k.a.LoseAnswers()
				go request(old)
				synctest.Wait()
				end(old)
				k.subscriptionSurvivesCrash(synctest.Wait)
			})
		}
	}
}

// The edge has missed the answer to a change of a note. The client's next connection reverses the change.
func TestEndedConnectionRepeatsNoChangeOfANote(t *testing.T) {
	note := func(c *client, done func(error)) { check(c.t, c.Note("id", "n", done)) }
	forget := func(c *client, done func(error)) { c.Forget("id", []string{"n"}, done) }
	consume := func(c *client, done func(error)) {
		d := c.expect("m")[0]
		d.Sub.Settle(d.ID, d.ID, broker.Outcome{Note: "n"}, nil, done)
	}
	for name, test := range map[string]struct {
		stale, next func(*client, func(error))
		notes       int
	}{"note": {note, forget, 0}, "forget": {forget, note, 1}, "consume": {consume, forget, 0}} {
		for ending, end := range map[string]func(*client, func()){
			"closed": func(c *client, request func()) { request(); c.Conn.Close() },
			"left":   func(c *client, request func()) { request(); c.Leave() },
			"left before": func(c *client, request func()) {
				synctest.Wait()
				c.Leave()
				request()
			},
		} {
			simulate(t, name+"/"+ending, func(t *testing.T) {
				k := newCluster(t, broker.Config{})
				old := k.connect(k.a, "id")
				old.send(nil, stored(q, "m"))
				old.consume("q")
				end(old, func() {
					synctest.Wait()
					k.a.LoseAnswers()
					test.stale(old, func(error) {})
					synctest.Wait()
				})
				next := k.connect(k.b, "id")
				check(t, finish(t, func(done func(error)) { test.next(next, done) }))
				next.Conn.Close()
				k.Crash()
				synctest.Wait()
				notes, err := k.connect(k.b, "").Notes("id")
				if check(t, err); len(notes) != test.notes {
					t.Errorf("the client has the notes %q, want %d", notes, test.notes)
				}
			})
		}
	}
}

// The message is back in its queue, so a note must not say that it is consumed.
func TestClosedConnectionConsumesWithoutANote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, c := withFullQueue(t)
		c.consume("q")
		d := c.expect("first")[0]
		c.post(stored(q, "blocked"), nil) // the master keeps the connection
		c.Conn.Close()
		wantKind(t, finish(t, func(done func(error)) { d.Sub.Settle(d.ID, d.ID, broker.Outcome{Note: "n"}, nil, done) }), broker.KindNotMaster)
		if notes := k.Broker.Noted("n"); len(notes) > 0 {
			t.Errorf("the notes %q are stored", notes)
		}
	})
}

func TestEndedConnectionRepeatsNoWill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, broker.Config{})
		old := k.connect(k.a, "id")
		k.a.LoseAnswers()
		go old.SetWill(&broker.Will{Message: stored(q, "offline")}, false)
		synctest.Wait()
		old.Conn.Close()
		next := k.connect(k.b, "id")
		check(t, next.SetWill(nil, false))
		next.send(nil, stored(q, "online"))
		next.consume("q")
		next.ack(nil, next.expect("offline", "online")...)
		next.Conn.Close()
		k.Crash()
		synctest.Wait()
		if k.pending("q") > 0 {
			t.Error("the will was published again")
		}
	})
}

// The master has dropped a duplicate. The client's next connection then deletes the note.
func TestDroppedDuplicateIsNotRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, broker.Config{})
		old := k.connect(k.a, "id")
		send := func(done func(error)) { check(t, old.SendOnce("id", "n", stored(q, "m"), done)) }
		check(t, finish(t, send))
		k.a.LoseAnswers()
		start(send)
		old.Conn.Close()
		next := k.connect(k.b, "id")
		check(t, finish(t, func(done func(error)) { next.Forget("id", []string{"n"}, done) }))
		next.Conn.Close()
		k.Crash()
		synctest.Wait()
		if n := k.pending("q"); n != 1 {
			t.Errorf("%d messages are pending, want 1", n)
		}
	})
}

// A closingClient ends its connection when its next connection logs in. The edge gets no further answer.
type closingClient struct {
	*client
	edge *solo.Edge
}

func (c closingClient) Drain(<-chan struct{}) bool {
	c.edge.LoseAnswers()
	return true
}

// The next login cancels a blocked send, and the client sends the message again.
func TestDrainedConnectionRepeatsNoSend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, _ := withFullQueue(t)
		old, err := k.a.Broker().Connect(broker.ConnInfo{ClientID: "id"}, closingClient{&client{closed: make(chan error, 1)}, k.a})
		check(t, err)
		startBlocking(func(done func(error)) { _ = old.SendOnce("id", "n", stored(q, "m"), done) })
		next, err := dial(t, k.b.Broker(), broker.ConnInfo{ClientID: "id", Steal: true, Gone: make(chan struct{})})
		check(t, err)
		next.consume("q")
		next.ack(nil, next.expect("first")...)
		check(t, finish(t, func(done func(error)) { check(t, next.SendOnce("id", "n", stored(q, "m"), done)) }))
		check(t, finish(t, func(done func(error)) { next.Forget("id", []string{"n"}, done) }))
		next.Conn.Close()
		k.Crash()
		synctest.Wait()
		c := k.connect(k.b, "")
		c.consume("q")
		c.ack(nil, c.expect("m")...)
		if synctest.Wait(); k.pending("q") > 0 {
			t.Error("the message was stored twice")
		}
	})
}

// A client without a session has sent a subscription and a message, and has exited.
func TestSendFollowsSubscribeOfClientThatLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, broker.Config{})
		c := k.connect(k.a, "")
		k.a.LoseAnswers()
		subscribed := newOutcome()
		go func() {
			_, err := c.Subscribe(broker.Spec{Destination: queue("replies")})
			subscribed <- err
		}()
		synctest.Wait()
		c.Leave()
		k.Crash()
		check(t, await(t, subscribed))
		c.send(nil, stored(q, "m"))
	})
}

// The previous master has closed a consumer and given its message to another one. Neither the notice
// nor a log entry has reached the edge.
func TestClaimOfClosedConnectionIsRedelivered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, broker.Config{})
		old := k.connect(k.a, "id")
		old.send(nil, stored(q, "m"))
		s := old.consume("q")
		old.expect("m")
		k.a.LoseAnswers()
		k.Hold(true, false)
		c, err := dial(t, k.Broker, broker.ConnInfo{ClientID: "id", Steal: true})
		check(t, err)
		c.consume("q")
		c.expect("m")
		k.Crash()
		check(t, finish(t, func(done func(error)) { s.CloseAfter(broker.NothingDelivered, done) }))
		c = k.connect(k.b, "")
		c.consume("q")
		if !c.expect("m")[0].Redelivered {
			t.Error("the message has no redelivered flag")
		}
	})
}
