package broker_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/broker"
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

// A purged message stays with its consumer at a change of master, and its acknowledgement empties the bin.
func TestClaimOfAPurgedMessage(t *testing.T) {
	for name, change := range map[string]func(*cluster){"transfer": (*cluster).Transfer, "crash": (*cluster).Crash} {
		simulate(t, name, func(t *testing.T) {
			k := newCluster(t, broker.Config{Bin: broker.Bin{Keep: time.Hour}})
			c := k.connect(k.a, "c")
			c.consume("q")
			c.send(nil, stored(queue("q"), "1"))
			d := c.expect("1")[0]
			check(t, k.Broker.Purge(t.Context(), "q"))
			change(k)
			c.alive()
			if got, err := k.Broker.RestoreFromBin(t.Context(), k.Broker.InBin()[0].ID); got != (broker.Change{Busy: 1}) || err != nil {
				t.Errorf("the restore returned %+v, %v", got, err)
			}
			c.ack(nil, d)
			if left := k.Broker.InBin(); len(left) > 0 {
				t.Errorf("the bin has %+v", left)
			}
		})
	}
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

func TestBridgeOfAnotherUserSharesAClientIDAtATransfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		users := access.NewUsers()
		users.Add("ann", "pw", "all")
		users.Add("eve", "pw", "all")
		g := &access.Guard{Login: users}
		k := newCluster(t, broker.Config{Access: func() *access.Guard { return g }})
		ann, err := dial(t, k.a.Broker(), broker.ConnInfo{ClientID: "till", User: "ann", Password: "pw"})
		check(t, err)
		_, err = dial(t, k.a.Broker(), broker.ConnInfo{ClientID: "till", User: "eve", Password: "pw", Via: "[x]"})
		check(t, err)
		k.Transfer()
		ann.send(nil, stored(q, "still connected"))
	})
}

// A client that returns after a planned disconnect uses the id of its detached subscription for another topic.
func TestTwoSubscriptionsWithOneID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, info := newCluster(t, broker.Config{}), broker.ConnInfo{ID: "ID:c", Resumes: true}
		c, err := dial(t, k.a.Broker(), info)
		check(t, err)
		c.subscribe(broker.Spec{ID: "s", Destination: topic("old")})
		c.ExpectReconnect()
		c.Conn.Close()
		c, err = dial(t, k.a.Broker(), info)
		check(t, err)
		s := c.subscribe(broker.Spec{ID: "s", Destination: topic("t"), Pull: true})
		c.send(nil, stored(topic("t"), "confirmed"))
		k.Transfer()
		check(t, s.Flow(1, -1, nil))
		c.expect("confirmed")
	})
}

// The master fails before it has logged the last acknowledgement of a closed consumer. The next consumer is already open.
func TestClosingDurableConsumerBesideItsSuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, spec := newCluster(t, broker.Config{}), broker.Spec{Destination: topic("t"), DurableName: "d"}
		c := k.connect(k.a, "c")
		old := c.subscribe(spec)
		c.send(nil, stored(topic("t"), "acknowledged"))
		d := c.expect("acknowledged")[0]
		k.Hold(true, false)
		acknowledged := start(func(done func(error)) { old.Ack(d, false, nil, done) })
		old.Close(nil)
		c.subscribe(spec)
		k.Crash()
		check(t, await(t, acknowledged))
		c.send(nil, stored(topic("t"), "next"))
		c.expect("next")
	})
}

// The acknowledgement and the close of a consumer wait behind a send, and its temporary queue is already deleted.
func TestClosingConsumerOfADeletedTemporaryQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, broker.Config{})
		c := k.connect(k.a, "")
		temp, err := c.TempDestination(message.TempQueue, "")
		check(t, err)
		s := c.subscribe(broker.Spec{Destination: temp})
		c.send(nil, stored(q, "first"), volatile(temp, "reply"))
		d := c.expect("reply")[0]
		k.Hold(true, false)
		sent := c.post(stored(q, "second"), nil)
		s.Ack(d, false, nil, nil)
		s.Close(nil)
		check(t, c.DeleteTemp(temp))
		k.Crash()
		check(t, await(t, sent))
		c.alive()
	})
}
