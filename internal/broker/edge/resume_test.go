package edge_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/store"
)

var q = queue("q")

func TestEdgeResolvesSendsFromItsLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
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
			k := newCluster(t, master.Config{})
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
			k := newCluster(t, master.Config{})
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

func TestGateHoldsDeliveriesAndRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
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
			k := newCluster(t, master.Config{})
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
			check(k.t, c.Send(broker.Producer{ID: strings.Repeat("x", broker.MaxDuplicateID+1)}, stored(q, "refused"), nil, nil))
			c.post(stored(q, "logged"), nil)
			until(k.t, "the send is logged", k.has("q", 2))
		}, "the outcome of a request is unknown"},
		"a client id that was taken over": {"", func(k *cluster, _ *client) {
			k.a.LoseAnswers()
			k.Hold(true, false) // the tag of the replacement is lost too
			_, err := dial(k.t, k.b, broker.ConnInfo{ClientID: "id", Steal: true})
			check(k.t, err)
		}, "two connections have the client id"},
	} {
		simulate(t, name, func(t *testing.T) {
			k := newCluster(t, master.Config{})
			closed, err := dial(t, k.a, broker.ConnInfo{ClientID: "id", Via: c.via})
			check(t, err)
			other := k.connect(k.a, "")
			c.prepare(k, closed)
			k.Crash()
			closed.closedBecause(c.reason)
			other.alive()
		})
	}
}

// A backlogWatcher is a client whose protocol guarantees the delivery of topic messages.
type backlogWatcher struct{ *client }

func (backlogWatcher) NeedsBacklog(broker.Subscription) bool { return true }

func TestLostBacklogClosesAWatcher(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		c := &client{t: t, got: make(chan *broker.Delivery, 10), closed: make(chan error, 1)}
		var err error
		c.Conn, err = k.a.Connect(broker.ConnInfo{}, backlogWatcher{c})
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
		k := newCluster(t, master.Config{})
		until(t, "the edge has the lease", k.a.Leased)
		k.EndTerm()
		until(t, "the lease has ended", func() bool { return !k.a.Leased() })
		k.BeginTerm()
		k.OpenGate()
		until(t, "the edge has the lease again", k.a.Leased)
	})
}

func TestClientReconnectsDuringAFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		c := k.connect(k.a, "id")
		c.send(nil, stored(q, "m"))
		k.EndTerm()
		for i := range 200 {
			c.post(stored(q, numbered(i)), nil)
		}
		c.Conn.Close()
		connected := newOutcome()
		go func() {
			_, err := dial(t, k.a, broker.ConnInfo{ClientID: "id"})
			connected <- err
		}()
		until(t, "the login is held", func() bool { n, _ := k.a.Unanswered(); return n == 202 })
		k.BeginTerm()
		k.OpenGate()
		check(t, await(t, connected))
	})
}

func TestCloseClientsFailsTheRequestsOfAClosedConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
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
		startBlocking(func(done func(error)) {
			_ = c.Session().Send(broker.Producer{}, stored(q, "blocks the relay"), nil, done)
		})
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
		k := newCluster(t, master.Config{})
		c := k.connect(k.a, "")
		c.send(nil, stored(q, "m"))
		k.Hold(true, false)
		startBlocking(func(done func(error)) { c.Delete(q, done) })
		time.AfterFunc(time.Second, func() { k.Hold(false, false) })
		k.Transfer()
		c.closedBecause("the outcome of a request is unknown")
	})
}

func TestTransferAfterACloseWithABlockedSend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, _ := withFullQueue(t)
		old := k.connect(k.a, "id")
		old.consume("q")
		old.expect("first")
		startBlocking(func(done func(error)) { _ = old.Send(broker.Producer{}, stored(q, "blocked"), nil, done) })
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
		k := newCluster(t, master.Config{Access: func() *access.Guard { return g }})
		ann, err := dial(t, k.a, broker.ConnInfo{ClientID: "till", User: "ann", Password: "pw"})
		check(t, err)
		_, err = dial(t, k.a, broker.ConnInfo{ClientID: "till", User: "eve", Password: "pw", Via: "[x]"})
		check(t, err)
		k.Transfer()
		ann.send(nil, stored(q, "still connected"))
	})
}

// The pending message limit and Prefetched depend on the prefetch with which a consumer has subscribed.
func TestResumeKeepsBothPrefetches(t *testing.T) {
	for window := range 4 {
		simulate(t, numbered(window), func(t *testing.T) {
			k := newCluster(t, master.Config{})
			c := k.connect(k.a, "")
			s := c.subscribe(broker.Spec{Destination: q, Prefetch: 2})
			s.SetPrefetch(window)
			for i := range 4 {
				c.send(nil, stored(q, numbered(i)))
			}
			synctest.Wait()
			k.Crash()
			_, first, last, err := s.Prefetched()
			check(t, err)
			if synctest.Wait(); last-first != 1 || len(c.got) != window {
				t.Errorf("Prefetched has %d to %d with %d deliveries, want two messages with %d", first, last, len(c.got), window)
			}
		})
	}
}
