package edge_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// The tests of this file check which requests an edge repeats after a snapshot, or after their client has left.

// A snapshot hides the admission of a node that joins with an empty store. The master logs it again.
func TestResumeAfterSnapshot(t *testing.T) {
	for name, unanswered := range map[string]bool{"idle": false, "hidden send": true} {
		simulate(t, name, func(t *testing.T) {
			k := newCluster(t, master.Config{})
			c := k.connect(k.a, "")
			k.a.LagLog()
			if unanswered {
				k.a.LoseAnswers()
				go c.Send(broker.Producer{}, stored(q, "x"), nil, func(error) {})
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
		k := newCluster(t, master.Config{Bin: master.Bin{Keep: time.Hour}})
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
		k := newCluster(t, master.Config{Bin: master.Bin{Keep: time.Hour}})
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
		k := newCluster(t, master.Config{})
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
		k := newCluster(t, master.Config{})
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
				k := newCluster(t, master.Config{Bin: master.Bin{Keep: time.Hour}})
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
				k := newCluster(t, master.Config{})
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
		k := newCluster(t, master.Config{})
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
		k := newCluster(t, master.Config{})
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
		old, err := k.a.Connect(broker.ConnInfo{ClientID: "id"}, closingClient{&client{closed: make(chan error, 1)}, k.a})
		check(t, err)
		startBlocking(func(done func(error)) { _ = old.SendOnce("id", "n", stored(q, "m"), done) })
		next, err := dial(t, k.b, broker.ConnInfo{ClientID: "id", Steal: true, Gone: make(chan struct{})})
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
		k := newCluster(t, master.Config{})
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
		k := newCluster(t, master.Config{})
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

func TestAckThatLeaveHasOvertakenIsNotConfirmedWithoutEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		c := k.connect(k.a, "id")
		c.send(nil, stored(q, "1"))
		c.consume("q")
		d := c.expect("1")[0]
		k.Hold(true, false)
		acked := startAck(d, nil)
		c.Leave()
		k.Crash()
		if await(t, acked) == nil {
			other := k.connect(k.b, "other")
			other.consume("q")
			other.expectOnly(q)
		}
	})
}

// Both consumers claim the message at the next master, with the same delivery count.
func TestClosedConnectionYieldsToTheConsumerThatSettles(t *testing.T) {
	for name, transacted := range map[string]bool{"unsettled": false, "in a transaction": true} {
		simulate(t, name, func(t *testing.T) {
			k := newCluster(t, master.Config{})
			first, a, b := k.connect(k.a, ""), k.connect(k.a, ""), k.connect(k.b, "")
			first.send(nil, stored(q, "1"))
			first.consume("q")
			first.expect("1")
			a.consume("q")
			first.Conn.Close()
			if d := a.expect("1")[0]; transacted {
				check(t, await(t, startAck(d, a.begin())))
			}
			s := b.consume("q")
			k.a.LoseAnswers()
			a.Conn.Close()
			d := b.expect("1")[0]
			k.Hold(true, false)
			acked := startAck(d, nil)
			s.Close(func(error) {})
			synctest.Wait()
			k.Crash()
			check(t, await(t, acked))
			other := k.connect(k.b, "")
			other.consume("q")
			other.expectOnly(q)
		})
	}
}

func TestConnectionDoesNotConflictWithItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		c := k.connect(k.a, "")
		c.send(nil, stored(q, "1"), stored(outQueue, "first"))
		s := c.subscribe(broker.Spec{Destination: q, Prefetch: 10, Redelivers: true})
		d := c.expect("1")[0]
		k.Hold(true, false)
		sent := c.post(stored(outQueue, "held"), nil)
		for range 2 {
			s.Settle(d.ID, d.ID, broker.Outcome{Result: broker.Unread}, nil, nil)
			d = c.expect("1")[0]
		}
		start(s.Close)
		synctest.Wait()
		k.Crash()
		check(t, await(t, sent))
	})
}

// The redelivery delay resets the count.
func TestEarlierDeliveryWithTheHigherCountDoesNotVoidAnAck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, withPolicy(func(p *policy.Policy) { p.RedeliveryDelay = 100 * time.Millisecond }))
		a, b, spec := k.connect(k.a, ""), k.connect(k.b, ""), broker.Spec{Destination: q, Prefetch: 10, Redelivers: true}
		a.send(nil, stored(q, "1"))
		sa := a.subscribe(spec)
		d := a.expect("1")[0]
		for range 2 {
			sa.Settle(d.ID, d.ID, broker.Outcome{Result: broker.Tried}, nil, nil)
			d = a.expect("1")[0]
		}
		sb := b.subscribe(spec)
		k.a.LoseAnswers()
		sa.Settle(d.ID, d.ID, broker.Outcome{Result: broker.Failed}, nil, nil)
		start(sa.Close)
		k.ackAndCloseBeforeACrash(sb, b.expect("1")[0])
	})
}

func TestRepeatedAckOfAClosingConsumerReachesTheBin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{Bin: master.Bin{Keep: time.Hour, Bytes: 1 << 20}})
		c := k.connect(k.a, "")
		c.send(nil, stored(q, "1"), stored(q, "2"))
		s := c.consume("q")
		d := c.expect("1", "2")[0]
		check(t, k.Broker.Purge(t.Context(), "q"))
		k.Hold(true, false)
		acked := startAck(d, nil)
		start(s.Close)
		synctest.Wait()
		k.Crash()
		check(t, await(t, acked))
		_, err := k.Broker.RestoreFromBin(t.Context(), k.Broker.InBin()[0].ID)
		check(t, err)
		c.consume("q")
		c.expectOnly(q, "2")
	})
}

// The edge of the aborted consumer has missed the notice, so its claim is strong.
func TestAbortedConsumerDoesNotVoidAnAck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, withPolicy(func(p *policy.Policy) {
			p.Slow.Abort, p.Slow.IgnoreIdle, p.Slow.CheckPeriod, p.Slow.MaxSinceAck, p.Slow.MaxCount = true, true, 100*time.Millisecond, 500*time.Millisecond, 1
		}))
		slow, c := k.connect(k.a, ""), k.connect(k.b, "")
		slow.consume("q")
		c.send(nil, stored(q, "1"))
		slow.expect("1")
		s := c.consume("q")
		k.a.LoseAnswers()
		k.ackAndCloseBeforeACrash(s, c.expect("1")[0])
	})
}

// ackAndCloseBeforeACrash checks that the acknowledgement of the only message in q has an effect if it is confirmed.
func (k *cluster) ackAndCloseBeforeACrash(s broker.Subscription, d *broker.Delivery) {
	k.Hold(true, false)
	acked := startAck(d, nil)
	start(s.Close)
	synctest.Wait()
	k.Crash()
	if await(k.t, acked) == nil && k.pending("q") != 0 {
		k.t.Error("the acknowledgement is confirmed without an effect")
	}
}
