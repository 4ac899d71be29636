package master

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
)

func TestReturnedNonPersistentMessagesFollowThePurge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withBin)
		c, q := r.connect(""), queueNamed("q")
		sub := c.subscribe(broker.Spec{Destination: q})
		for _, body := range []string{"1", "2", "3"} {
			c.send(volatileMessage(q, body), nil)
		}
		held := c.expect("1", "2", "3")
		r.must(r.b.Purge(t.Context(), "q"))
		ack(t, held[0], false)
		r.must(wait(t, sub.Close))
		synctest.Wait()
		r.wantBodies("q")
		r.restoreAll(Change{Done: 2})
		r.wantBodies("q", "2", "3")
	})
}

func TestNonPersistentMessageReturnsDuringAPurge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withBin)
		c, q := r.connect(""), queueNamed("q")
		c.send(volatileMessage(q, "1"), nil)
		r.must(r.b.Purge(t.Context(), "q")) // creates the bin entry, so the next purge logs only itself
		sub := c.subscribe(broker.Spec{Destination: q})
		for _, body := range []string{"2", "3"} {
			m := volatileMessage(q, body)
			m.GroupID = "g"
			c.send(m, nil)
		}
		c.expect("2", "3")
		resume, ended := r.log.pause(), make(chan error, 1)
		go func() { ended <- r.b.Purge(t.Context(), "q") }()
		synctest.Wait()
		sub.Close(nil)
		synctest.Wait()
		resume()
		r.must(<-ended)
		synctest.Wait()
		r.wantBodies("q")
		r.restoreAll(Change{Done: 3})
		c.subscribe(broker.Spec{Destination: q})
		c.expect("1", "2", "3")
	})
}

func TestNonPersistentMessageArrivesDuringARequest(t *testing.T) {
	for _, name := range []string{"purge", "delete"} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, withBin)
			c, q, request := r.connect(""), queueNamed("q"), r.b.Purge
			if name == "delete" {
				request = r.b.Delete
			}
			c.sends(q, 1, 1)
			resume, ended := r.log.pause(), make(chan error, 1)
			go func() { ended <- request(t.Context(), "q") }()
			synctest.Wait()
			c.send(volatileMessage(q, "2"), nil)
			resume()
			r.must(<-ended)
			synctest.Wait()
			r.wantInBin(1)
			r.wantBodies("q", "2")
			if n := r.b.current().admission.inFlight(); n != 0 {
				t.Errorf("%d bytes remain in flight", n)
			}
		})
	}
}

// Messages that arrive during a purge stay in their queue, in order, whether or not they spill.
func TestPurgeLeavesLaterNonPersistentMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := spillRig(t, 1, withBin)
		c, q := r.connect(""), queueNamed("q")
		c.sends(q, 1, 1)
		c.sendVolatile(q, "2", "3")
		resume, ended := r.log.pause(), make(chan error, 1)
		go func() { ended <- r.b.Purge(t.Context(), "q") }()
		r.log.step() // creates the bin entry
		c.sendVolatile(q, "4", "5")
		r.log.step()
		c.sendVolatile(q, "6")
		resume()
		r.must(await(t, ended))
		r.wantInBin(3)
		c.subscribe(broker.Spec{Destination: q})
		c.expect("4", "5", "6")
	})
}

// A purged message that a consumer holds has no copy in the bin yet, so a transfer must keep it.
func TestTransferKeepsAPurgedMessageThatAConsumerHolds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withBin)
		c, q := r.connect(""), queueNamed("q")
		c.subscribe(broker.Spec{Destination: q})
		c.sendVolatile(q, "1")
		c.expect("1")
		r.must(r.b.Purge(t.Context(), "q"))
		r.must(errorOf(r.b.HandOver(t.Context())))
		r.failover()
		r.wantBodies("q", "1")
	})
}

func TestDeleteWithNonPersistentMessageInATransaction(t *testing.T) {
	for _, name := range []string{"rollback", "commit", "disconnect", "force"} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, withBin)
			c, q := r.connect(""), queueNamed("q")
			sub := c.subscribe(broker.Spec{Destination: q})
			c.send(volatileMessage(q, "1"), nil)
			c.send(volatileMessage(q, "2"), nil)
			got := c.expect("1", "2")
			tx, err := c.c.Begin()
			r.must(err)
			r.must(wait(t, func(done func(error)) { sub.Ack(got[0], false, tx, done) }))
			r.must(wait(t, sub.Close))
			synctest.Wait()
			if err := r.b.Delete(t.Context(), "q"); broker.KindOf(err) != broker.KindInUse {
				t.Fatalf("the deletion returned %v, and the bin has %+v", err, r.b.InBin())
			}
			r.wantInBin(0)
			want := []string{"1", "2"}
			switch name {
			case "rollback":
				r.must(wait(t, tx.Rollback))
			case "commit":
				r.must(wait(t, tx.Commit))
				want = want[1:]
			case "disconnect":
				c.c.Close()
			case "force":
				want = want[1:]
			}
			synctest.Wait()
			r.must(r.b.Delete(WithReview(t.Context(), &Review{Force: name == "force"}), "q"))
			synctest.Wait()
			r.restoreAll(Change{Done: len(want)})
			r.wantBodies("q", want...)
		})
	}
}

func TestReplaceWithNonPersistentMessageInATransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withBin)
		c, topic := r.connect("c"), topicNamed("t")
		sub := c.subscribe(broker.Spec{Destination: topic, DurableName: "s"})
		c.send(volatileMessage(topic, "1"), nil)
		d := c.expect("1")[0]
		tx, err := c.c.Begin()
		r.must(err)
		r.must(wait(t, func(done func(error)) { sub.Ack(d, false, tx, done) }))
		r.must(wait(t, sub.Close))
		replacement := broker.Spec{Destination: topicNamed("other"), DurableName: "s"}
		wantKind(t, c.trySubscribe(replacement), broker.KindInUse)
		r.must(wait(t, tx.Rollback))
		c.subscribe(replacement)
		r.wantInBin(1)
	})
}

// A consumer that attaches during a deletion gets none of the messages that belong in the bin.
func TestConsumerAttachesDuringADeletion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := spillRig(t, 1, withBin) // the later messages spill
		c, q, bodies := r.connect(""), queueNamed("q"), []string{"1", "2", "3"}
		for _, body := range bodies {
			c.send(volatileMessage(q, body), nil)
		}
		resume, ended := r.log.pause(), make(chan error, 1)
		go func() { ended <- r.b.Delete(t.Context(), "q") }()
		synctest.Wait()
		c.subscribe(broker.Spec{Destination: q})
		synctest.Wait()
		resume()
		r.must(<-ended)
		synctest.Wait()
		r.wantInBin(3)
		c.nothing(r)
		r.restoreAll(Change{Done: 3})
		c.expect(bodies...)
	})
}

// The bin deletes an entry that has stayed empty, while a message is on its way into that entry.
func TestEmptyBinEntryKeepsALateMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withBin)
		c, q := r.connect(""), queueNamed("q")
		sub := c.subscribe(broker.Spec{Destination: q})
		c.sendVolatile(q, "1")
		c.expect("1")
		r.must(r.b.Purge(t.Context(), "q"))
		time.Sleep(2*removalBinAge - binPeriod/2)
		resume := r.log.pause()
		sub.Close(nil)
		time.Sleep(binPeriod)
		resume()
		synctest.Wait()
		r.wantInBin(1)
	})
}

// A sender waits only a second for the deletion of a queue, and the caller may stop waiting too.
func TestNonPersistentMessageArrivesDuringASlowRequest(t *testing.T) {
	for _, name := range []string{"delete empty", "canceled delete", "canceled purge"} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, withBin)
			c, q, request := r.connect(""), queueNamed("q"), r.b.Delete
			if name == "canceled purge" {
				request = r.b.Purge
			}
			r.must(r.b.Create(t.Context(), q))
			canceled := name != "delete empty"
			if canceled {
				c.sends(q, 1, 1)
			}
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			resume, ended := r.log.pause(), make(chan error, 1)
			go func() { ended <- request(ctx, "q") }()
			synctest.Wait()
			c.sendVolatile(q, "2")
			if canceled {
				cancel()
			}
			synctest.Wait()
			resume()
			if err := <-ended; (err != nil) != canceled {
				t.Fatalf("the request returned %v", err)
			}
			synctest.Wait()
			r.wantBodies("q", "2")
			if n := r.b.current().admission.inFlight(); n != 0 {
				t.Errorf("%d bytes remain in flight", n)
			}
		})
	}
}

// A send never creates the consumer queue of a virtual topic, which would then grow without a consumer.
func TestWithheldMessageDoesNotRecreateAConsumerQueue(t *testing.T) {
	for _, name := range []string{"empty", "backlog"} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, withBin)
			c, q, topic := r.connect(""), queueNamed("Consumer.a.VirtualTopic.t"), topicNamed("VirtualTopic.t")
			r.must(r.b.Create(t.Context(), q))
			if name == "backlog" {
				c.sends(topic, 1, 1)
			}
			resume, ended := r.log.pause(), make(chan error, 1)
			go func() { ended <- r.b.Delete(t.Context(), q.Name) }()
			synctest.Wait()
			c.sendVolatile(topic, "2")
			resume()
			r.must(<-ended)
			synctest.Wait()
			if _, exists := r.b.Destination(q); exists {
				t.Error("the deleted queue exists again")
			}
		})
	}
}

// A client deletes a queue only if the queue is empty, which a concurrent send can change.
func TestDeleteUnusedKeepsANonPersistentArrival(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withBin)
		c, q := r.connect(""), queueNamed("q")
		r.must(r.b.Create(t.Context(), q))
		resume, ended := r.log.pause(), make(chan error, 1)
		go r.connect("").c.DeleteUnused("q", func(err error) { ended <- err })
		synctest.Wait()
		c.sendVolatile(q, "1")
		resume()
		r.must(<-ended)
		synctest.Wait()
		r.wantBodies("q", "1")
	})
}

// Non-persistent messages that miss their queue enter its successor before any later message.
func TestMessagesForADeletedQueueKeepTheirOrder(t *testing.T) {
	for _, name := range []string{"withheld", "behind a persistent send", "transfer", "transfer behind a persistent send"} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, withBin)
			c, q := r.connect(""), queueNamed("q")
			r.must(r.b.Create(t.Context(), q))
			c.sends(queueNamed("other"), 1, 1)
			resume, ended := r.log.pause(), make(chan error, 2)
			go func() { ended <- r.b.Delete(t.Context(), "q") }()
			synctest.Wait()
			var next func()
			if strings.HasSuffix(name, "behind a persistent send") {
				r.must(c.c.Send(broker.Producer{}, persistent(queueNamed("other"), "2"), nil, nil))
			}
			bodies := strings.Fields("1 2 3 4 5 6 7 8")
			for _, body := range bodies {
				r.must(c.c.Send(broker.Producer{}, volatileMessage(q, body), nil, nil))
			}
			if strings.HasPrefix(name, "transfer") {
				go func() { ended <- errorOf(r.b.HandOver(t.Context())) }()
				next = func() { r.must(<-ended); r.failover() }
			} else {
				bodies = append(bodies, "9")
				go func() { ended <- c.trySend(volatileMessage(q, "9"), nil) }()
				next = func() { r.must(<-ended) }
			}
			synctest.Wait()
			r.log.slowly(resume)
			r.must(<-ended)
			next()
			synctest.Wait()
			r.wantBodies("q", bodies...)
		})
	}
}

// A move that fails returns its message to the queue, so a deletion must wait for the move.
func TestDeleteWhileANonPersistentMessageIsMoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			withBin(c)
			c.Policies = defaultEntry(func(p *policy.Policy) { p.QueueMessages = 1 }).Policies
		})
		c, q := r.connect(""), queueNamed("q")
		c.sends(queueNamed("full"), 1, 1)
		c.sendVolatile(q, "1")
		routed := r.blockedMove("q", queueNamed("full"))
		ended := make(chan error, 1)
		go func() { ended <- r.b.Delete(t.Context(), "q") }()
		synctest.Wait()
		routed()
		r.must(<-ended)
		synctest.Wait()
		r.wantInBin(1)
	})
}

// blockedMove starts a move that has taken the messages of a queue, and waits for their route until
// the result is called.
func (r *rig) blockedMove(name string, to message.Destination) (routed func()) {
	m, wait := r.b.current(), make(chan struct{})
	z := &bulkOp{box: r.queueBox(name), reason: ledger.Moved, to: func(ctx context.Context, msg *message.Message) (*outgoing, error) {
		<-wait
		return forwardTo(m, "move", message.Destination{}, to)(ctx, msg)
	}}
	go func() { _, _ = z.checkAndRun(r.t.Context(), "move", Selection{}) }()
	synctest.Wait()
	return func() { close(wait) }
}

// A purged message does not return to its queue when its move fails.
func TestFailedMoveOfAPurgedMessage(t *testing.T) {
	for _, name := range []string{"move", "non-persistent move", "non-persistent dead letter"} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				withBin(c)
				c.Policies = defaultEntry(func(p *policy.Policy) { p.QueueMessages, p.DeadLetter.ProcessNonPersistent = 1, policy.KeepAll }).Policies
			})
			c, q, full := r.connect(""), queueNamed("q"), queueNamed("ActiveMQ.DLQ")
			c.sends(full, 1, 1)
			m := persistent(q, "1")
			m.Persistent = name == "move"
			c.send(m, nil)
			var fail func()
			if strings.HasSuffix(name, "move") {
				fail = r.blockedMove("q", full)
			} else {
				c.subscribe(broker.Spec{Destination: q})
				d := c.expect("1")[0]
				fail = func() { reject(d, nil) }
			}
			r.must(r.b.Purge(t.Context(), "q"))
			fail()
			c.subscribe(broker.Spec{Destination: q})
			time.Sleep(2 * holdTime)
			c.nothing(r)
			r.wantInBin(1)
		})
	}
}

// A move into a queue must not wait for withheld messages, because the deletion's own moves follow it.
func TestMoveIntoAQueueThatWithholdsMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			withBin(c)
			c.Shards, c.Policies = 1, defaultEntry(func(p *policy.Policy) { p.QueueMessages = 2 }).Policies
		})
		c, q := r.connect(""), queueNamed("q")
		c.sendVolatile(queueNamed("from"), "moved")
		c.sendVolatile(q, "1")
		resume, ended := r.log.pause(), make(chan error, 1)
		go func() { ended <- r.b.Delete(t.Context(), "q") }()
		r.log.step() // creates the bin entry
		c.sendVolatile(q, "2")
		time.Sleep(removalBinAge)
		r.log.step() // ends the first pass; the second one needs a new bin entry
		c.sendVolatile(q, "3")
		go func() { _, _ = r.b.Move(t.Context(), "from", Selection{}, q) }()
		synctest.Wait()
		resume()
		r.must(await(t, ended))
		synctest.Wait()
		r.wantInBin(2)
		r.wantBodies("q", "3")
	})
}

// A non-persistent message that misses its queue creates it again only if the sender may create it.
func TestRecreatingADeletedQueueNeedsPermission(t *testing.T) {
	for user, want := range map[string]bool{"w": false, "wa": true} {
		simulate(t, user, func(t *testing.T) {
			r := newRig(t, func(c *Config) { withBin(c); withPermissions(c) })
			c, q := r.login(user), queueNamed("t.q")
			r.must(r.b.Create(t.Context(), q))
			resume, ended := r.log.pause(), make(chan error, 1)
			go func() { ended <- r.b.Delete(t.Context(), q.Name) }()
			synctest.Wait()
			r.must(c.c.Send(broker.Producer{}, volatileMessage(q, "1"), nil, nil))
			synctest.Wait()
			resume()
			r.must(<-ended)
			synctest.Wait()
			if got := r.b.current().registry.has(q); got != want {
				t.Errorf("the queue exists: %v, want %v", got, want)
			}
		})
	}
}

// A sender can create the successor of a deleted queue before a busy shard has handled the deletion.
func TestWithheldMessagesPrecedeThoseOfAnEarlySuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withBin)
		c, q := r.connect(""), queueNamed("q")
		r.must(r.b.Create(t.Context(), q))
		resume, ended, busy := r.log.pause(), make(chan error, 1), make(chan struct{})
		go func() { ended <- r.b.Delete(t.Context(), "q") }()
		synctest.Wait()
		c.sendVolatile(q, "1", "2")
		r.queueBox("q").shard.inbox.post(event{kind: evFunc, call: func() { <-busy }})
		resume()
		r.must(<-ended)
		c.sendVolatile(q, "3")
		close(busy)
		synctest.Wait()
		r.wantBodies("q", "1", "2", "3")
	})
}

// A consumer rejects a message while a purge is on its way through the log.
func TestRejectedMessageLeavesTheBinWithTheFlag(t *testing.T) {
	simulate(t, "rejected", func(t *testing.T) {
		r, q := newRig(t, withBin), queueNamed("q")
		c := r.connect("c")
		c.send(persistent(q, "1"), nil)
		s := c.subscribe(broker.Spec{Destination: q})
		d, resume, purged := c.expect("1")[0], r.log.pause(), make(chan error, 1)
		go func() { purged <- r.b.Purge(t.Context(), "q") }()
		synctest.Wait()
		s.Settle(d.ID, d.ID, broker.Outcome{Result: broker.Rejected}, nil, nil)
		synctest.Wait()
		resume()
		r.must(await(t, purged))
		r.must(wait(t, s.Close))
		r.restoreAll(Change{Done: 1})
		if c.subscribe(broker.Spec{Destination: q}); !c.expect("1")[0].Redelivered {
			t.Error("the message lacks the redelivered flag")
		}
	})
}

// A purged message reaches the bin when its consumer closes. A restore reads it before the log has its count.
func TestRestoreDuringAMoveToTheBin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, q := newRig(t, withBin), queueNamed("q")
		a, b := r.connect(""), r.connect("")
		a.sendVolatile(q, "seen", "waiting")
		b.subscribe(broker.Spec{Destination: q, Prefetch: 1})
		b.expect("seen")
		r.must(r.b.Purge(t.Context(), "q"))
		id, done, resume := r.b.InBin()[0].ID, make(chan error, 1), r.log.pause()
		b.c.Close()
		synctest.Wait()
		go func() { done <- errorOf(r.b.RestoreFromBin(t.Context(), id)) }()
		r.log.slowly(resume)
		r.must(await(t, done))
		a.subscribe(broker.Spec{Destination: q})
		if got := a.expect("waiting", "seen"); got[0].Redelivered || !got[1].Redelivered {
			t.Errorf("the redelivered flags are %v and %v", got[0].Redelivered, got[1].Redelivered)
		}
	})
}
