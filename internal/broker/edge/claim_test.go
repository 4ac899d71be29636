package edge_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// The tests of this file check which unacknowledged deliveries a new master returns to their consumers.

func TestClaimOfAMessageThatIsGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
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
			k := newCluster(t, master.Config{Bin: master.Bin{Keep: time.Hour}})
			c := k.connect(k.a, "c")
			c.consume("q")
			c.send(nil, stored(queue("q"), "1"))
			d := c.expect("1")[0]
			check(t, k.Broker.Purge(t.Context(), "q"))
			change(k)
			c.alive()
			if got, err := k.Broker.RestoreFromBin(t.Context(), k.Broker.InBin()[0].ID); got != (master.Change{Busy: 1}) || err != nil {
				t.Errorf("the restore returned %+v, %v", got, err)
			}
			c.ack(nil, d)
			if left := k.Broker.InBin(); len(left) > 0 {
				t.Errorf("the bin has %+v", left)
			}
		})
	}
}

// The purge has already freed the space of the claimed message.
func TestPurgedClaimFreesNoSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limited := policy.Default()
		limited.QueueMessages, limited.ProducerFlowControl = 1, false
		k := newCluster(t, master.Config{Bin: master.Bin{Keep: time.Hour}, Policies: policy.Set{Entries: []policy.Entry{{Pattern: "q", Policy: limited}}}})
		c := k.connect(k.a, "c")
		c.consume("q")
		c.send(nil, stored(q, "1"))
		d := c.expect("1")
		check(t, k.Broker.Purge(t.Context(), "q"))
		c.send(nil, stored(q, "2"))
		k.Transfer()
		tx := c.begin()
		c.ack(tx, d...)
		c.send(tx, stored(q, "3"))
		if err := finish(t, tx.Commit); broker.KindOf(err) != broker.KindResourceLimit || k.pending("q") != 1 {
			t.Errorf("the commit returned %v, and %d messages are pending", err, k.pending("q"))
		}
	})
}

func TestWeakClaimYields(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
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
		k := newCluster(t, master.Config{})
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

func TestTwoStrongClaimsCloseBothConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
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

func TestWithdrawnAcknowledgementStaysWithdrawn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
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
		k := newCluster(t, master.Config{})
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
			k := newCluster(t, master.Config{})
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

// The message of a replaced subscription is in the bin, so its acknowledgement must not commit.
func TestCommitAfterItsSubscriptionWasReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{Bin: master.Bin{Keep: time.Hour}})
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
