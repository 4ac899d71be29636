package master

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/storage/store"
)

// A message that a consumer held during the purge is restored only if it was not acknowledged. No
// message is restored twice.
func TestRestorePurged(t *testing.T) {
	r := newRig(t, withBin)
	a, b := r.connect(""), r.connect("")
	q := queueNamed("q")
	a.sends(q, 1, 6)
	sub := b.subscribe(broker.Spec{Destination: q, Prefetch: 2})
	got := b.expect("1", "2")
	if err := r.b.Purge(WithUser(t.Context(), "alice"), "q"); err != nil {
		t.Fatal(err)
	}
	if list := r.b.InBin(); len(list) != 1 || list[0].Messages != 6 || list[0].User != "alice" || list[0].How != store.HowPurged || list[0].Destination != q {
		t.Fatalf("in the bin: %+v", list)
	}
	a.sends(q, 7, 7)
	ack(t, got[0], false)
	r.restoreAll(Change{Done: 4, Busy: 1})
	if err := wait(t, sub.Close); err != nil {
		t.Fatal(err)
	}
	r.quiet()
	r.wantBodies("q", "7", "3", "4", "5", "6")
	r.restoreAll(Change{Done: 1})
	r.restoreAll(Change{})
	r.wantBodies("q", "7", "3", "4", "5", "6", "2")
	c := r.connect("")
	c.subscribe(broker.Spec{Destination: q})
	for _, d := range c.expect("7", "3", "4", "5", "6", "2") {
		if body := string(d.Message.Body); d.Redelivered != (body == "2" || body == "7") {
			t.Errorf("%s is marked as redelivered: %v", d.Message.Body, d.Redelivered)
		}
	}
}

// After a failover, the new master can restore a deleted queue from the bin, including its
// non-persistent messages and its paused state.
func TestRestoreDeleted(t *testing.T) {
	r := newRig(t, withBin)
	c := r.connect("")
	q := queueNamed("q")
	c.sends(q, 1, 3)
	c.send(volatileMessage(q, "4"), nil)
	if err := r.b.Pause(t.Context(), "q"); err != nil {
		t.Fatal(err)
	}
	if err := r.b.Delete(t.Context(), "q"); err != nil {
		t.Fatal(err)
	}
	wantKind(t, r.b.Purge(t.Context(), "q"), broker.KindInvalidDestination)
	r.failover()
	r.restoreAll(Change{Done: 4})
	r.restoreAll(Change{})
	got := r.bodies("q", Question{})
	if slices.Sort(got); !slices.Equal(got, []string{"1", "2", "3", "4"}) {
		t.Errorf("the queue has %q", got)
	}
	if info, _ := r.b.Destination(q); !info.Paused {
		t.Error("the restored queue is not paused")
	}
}

// Messages that are removed individually within a minute share one bin entry.
func TestRestoreRemoved(t *testing.T) {
	r := newRig(t, withBin)
	c := r.connect("")
	q := queueNamed("q")
	c.sends(q, 1, 5)
	c.send(volatileMessage(q, "6"), nil)
	for _, id := range []string{"ID:2", "ID:3", "ID:6"} {
		if got, err := r.b.Remove(t.Context(), "q", Selection{ID: id}); got.Done != 1 || err != nil {
			t.Fatalf("%+v, %v", got, err)
		}
	}
	r.wantBodies("q", "1", "4", "5")
	if n := len(r.b.InBin()); n != 1 {
		t.Errorf("%d entries in the bin", n)
	}
	r.restoreAll(Change{Done: 3})
	r.wantBodies("q", "1", "4", "5", "2", "3", "6")
	if _, err := r.b.Remove(t.Context(), "q", Selection{ID: "ID:1"}); err != nil {
		t.Fatal(err)
	}
	r.restoreAll(Change{Done: 1})
}

// TestRestoreSubscription restores a durable subscription that an operator has deleted.
func TestRestoreSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withBin)
		want := store.Subscription{Client: "c", Name: "s", Topic: "t", Selector: "JMSPriority = 4"}
		if err := r.b.CreateDurable(t.Context(), want); err != nil {
			t.Fatal(err)
		}
		c := r.connect("")
		c.sends(topicNamed("t"), 1, 2)
		if err := r.b.DeleteDurable(t.Context(), "c", "s"); err != nil {
			t.Fatal(err)
		}
		c.sends(topicNamed("t"), 3, 3)
		r.restoreAll(Change{Done: 2})
		c.sends(topicNamed("t"), 4, 4)
		page, err := r.b.BrowseDurable(t.Context(), "c", "s", Question{})
		if err != nil || len(page.Messages) != 3 {
			t.Errorf("%d messages, %v", len(page.Messages), err)
		}
	})
}

// A queue is deleted after an open transaction has acknowledged one of its messages and the
// consumer has closed. The bin restores that message only if the transaction rolls back.
func TestRestoreAcknowledgedInTransaction(t *testing.T) {
	for _, purged := range []bool{false, true} {
		for _, commit := range []bool{false, true} {
			r := newRig(t, withBin)
			a, b := r.connect(""), r.connect("")
			q := queueNamed("q")
			a.sends(q, 1, 3)
			tx, err := b.c.Begin()
			if err != nil {
				t.Fatal(err)
			}
			sub := b.subscribe(broker.Spec{Destination: q, Prefetch: 1})
			got := b.expect("1")
			if err := wait(t, func(done func(error)) { sub.Ack(got[0], false, tx, done) }); err != nil {
				t.Fatal(err)
			}
			b.expect("2")
			if err := wait(t, sub.Close); err != nil {
				t.Fatal(err)
			}
			if purged {
				if err := r.b.Purge(t.Context(), "q"); err != nil {
					t.Fatal(err)
				}
			}
			if err := r.b.Delete(t.Context(), "q"); err != nil {
				t.Fatal(err)
			}
			r.restoreAll(Change{Done: 2, Busy: 1})
			end, late := tx.Rollback, Change{Done: 1}
			if commit {
				end, late = tx.Commit, Change{}
			}
			if err := wait(t, end); err != nil {
				t.Fatal(err)
			}
			r.restoreAll(late)
			want := []string{"2", "3", "1"}
			r.wantBodies("q", want[:2+late.Done]...)
			if n := len(r.b.current().orphanAcks.all); n != 0 {
				t.Errorf("orphaned acknowledgements remain for %d queues", n)
			}
		}
	}
}

// A failover interrupts a restore. The next master restores the remaining messages, and none twice.
func TestRestoreInterrupted(t *testing.T) {
	r := newRig(t, withBin)
	c := r.connect("")
	q := queueNamed("q")
	const n = 3 * moveBatchMessages
	c.sends(q, 1, n)
	if err := r.b.Purge(t.Context(), "q"); err != nil {
		t.Fatal(err)
	}
	id := r.b.InBin()[0].ID
	ctx, cancel := context.WithCancel(t.Context())
	r.log.proposed(func() { r.log.proposed(cancel) }) // after awaitCounts, the first batch is proposed, and may be applied
	if _, err := r.b.RestoreFromBin(ctx, id); err == nil {
		t.Error("the restore was not interrupted")
	}
	r.failover()
	ended := make(chan struct{}, 2)
	for range 2 { // two concurrent restores, one of which may find nothing
		go func() {
			_, _ = r.b.RestoreFromBin(t.Context(), id)
			ended <- struct{}{}
		}()
	}
	await(t, ended)
	await(t, ended)
	seen := map[string]bool{}
	for _, body := range r.bodies("q", Question{Most: n}) {
		if seen[body] {
			t.Fatalf("message %s was restored twice", body)
		}
		seen[body] = true
	}
	if len(seen) != n {
		t.Errorf("%d messages, want %d", len(seen), n)
	}
}

// A message that a consumer has seen has the redelivered flag after its way through the bin.
func TestRestoreKeepsTheRedeliveredFlag(t *testing.T) {
	q := queueNamed("q")
	removals := map[string]func(r *rig) error{
		"purge":  func(r *rig) error { return r.b.Purge(r.t.Context(), "q") },
		"delete": func(r *rig) error { return r.b.Delete(r.t.Context(), "q") },
		"remove": func(r *rig) error { _, err := r.b.Remove(r.t.Context(), "q", Selection{}); return err },
	}
	for name, remove := range removals {
		for _, before := range []string{"unsubscribe", "non-persistent", "failover", "transaction", "branch"} {
			if name == "remove" && before == "transaction" || name != "purge" && before == "branch" {
				continue // the request skips the message, or is refused
			}
			simulate(t, name+" after "+before, func(t *testing.T) {
				r := newRig(t, withBin)
				c := r.connect("")
				for _, body := range []string{"seen", "new"} {
					m := persistent(q, body)
					m.Persistent = before != "non-persistent"
					c.send(m, nil)
				}
				sub := c.subscribe(broker.Spec{Destination: q, Pull: true})
				if err := sub.Flow(1, -1, func() {}); err != nil {
					t.Fatal(err)
				}
				d := c.expect("seen")[0]
				var tx broker.Tx
				switch before {
				case "transaction":
					tx, _ = c.c.Begin()
				case "branch":
					tx = c.begin(branchName)
				}
				if tx != nil {
					sub.Ack(d, false, tx, nil)
				}
				if before == "failover" {
					r.failover()
				} else if err := wait(t, sub.Close); err != nil {
					t.Fatal(err)
				}
				if before == "branch" {
					if _, err := c.prepare(branchName); err != nil {
						t.Fatal(err)
					}
				}
				err := remove(r)
				if err == nil && before == "branch" {
					err = c.rollback(branchName)
				} else if err == nil && tx != nil {
					err = wait(t, tx.Rollback)
				}
				if err != nil {
					t.Fatal(err)
				}
				r.restoreAll(Change{Done: 2})
				c = r.connect("")
				c.subscribe(broker.Spec{Destination: q})
				for _, d := range c.expect("seen", "new") {
					if d.Redelivered != (bodyOf(d) == "seen" || before == "failover") {
						t.Errorf("%q is marked as redelivered: %v", bodyOf(d), d.Redelivered)
					}
				}
			})
		}
	}
}

// A failed backfill deletes its subscription, so a restore must not add messages before the backfill ends.
func TestRestoreIsRefusedDuringBackfill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withBin)
		create := func() {
			if err := r.b.CreateDurable(t.Context(), store.Subscription{Client: "a", Name: "d", Topic: "t"}); err != nil {
				t.Fatal(err)
			}
		}
		create()
		r.connect("").sends(topicNamed("t"), 1, 1)
		if err := r.b.DeleteDurable(t.Context(), "a", "d"); err != nil {
			t.Fatal(err)
		}
		create()
		reg := &r.b.current().registry
		reg.mu.Lock()
		box := reg.subs[subscriber{"a", "d"}]
		reg.backfilling = append(reg.backfilling, box)
		reg.mu.Unlock()
		_, err := r.b.RestoreFromBin(t.Context(), r.b.InBin()[0].ID)
		wantKind(t, err, broker.KindInUse)
		reg.endBackfill(box)
		r.restoreAll(Change{Done: 1})
	})
}

func TestRestoredSubscriptionGetsNoEarlierMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			withBin(c)
			withPolicy(func(p *policy.Policy) { p.Recovery, p.AlwaysRetroactive = policy.RecoverCount, true })(c)
		})
		c, spec := r.connect("c"), broker.Spec{Destination: topicNamed("t"), DurableName: "s"}
		r.must(wait(t, c.subscribe(spec).Close))
		c.sends(spec.Destination, 1, 2)
		r.must(r.b.DeleteDurable(t.Context(), "c", "s"))
		r.restoreAll(Change{Done: 2})
		c.subscribe(spec)
		c.wantSettled("1 2")
	})
}

func TestRestoreLeavesMessagesThatTheirExpiryWouldDestroy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			withBin(c)
			withPolicy(func(p *policy.Policy) { p.DeadLetter.ProcessExpired = false })(c)
		})
		c, m := r.connect(""), persistent(queueNamed("q"), "old")
		m.Expiration = time.Now().Add(time.Second).UnixMilli()
		c.send(m, nil)
		c.sends(queueNamed("q"), 1, 1)
		r.must(r.b.Purge(t.Context(), "q"))
		advance(time.Minute)
		r.restoreAll(Change{Done: 1, Left: 1})
		r.wantBodies("q", "1")
		if got, err := r.b.RestoreFromBin(WithReview(t.Context(), &Review{Force: true}), r.b.InBin()[0].ID); got.Done != 1 {
			t.Errorf("forced: %+v, %v", got, err)
		}
	})
}

// The new subscription has begun with the backlog of another one.
func TestRestoreIntoARecreatedSubscriptionFlagsItsMessages(t *testing.T) {
	r, topic := newRig(t, withBin), topicNamed("t")
	c := r.connect("c")
	for _, name := range []string{"s", "other"} {
		r.must(r.b.CreateDurable(t.Context(), store.Subscription{Client: "c", Name: name, Topic: "t"}))
	}
	c.sends(topic, 1, 1)
	r.must(r.b.DeleteDurable(t.Context(), "c", "s"))
	c.subscribe(broker.Spec{Destination: topic, DurableName: "s", Backfill: true})
	c.expect("1")
	_, err := r.b.RestoreFromBin(t.Context(), r.b.InBin()[0].ID)
	if r.must(err); !c.expect("1")[0].Redelivered {
		t.Error("the second copy lacks the redelivered flag")
	}
}

func TestRestoreRefusesTheNameOfASharedSubscription(t *testing.T) {
	r, topic := newRig(t, withBin), topicNamed("t")
	a := r.connect("app")
	r.must(wait(t, a.subscribe(broker.Spec{Destination: topic, DurableName: "n"}).Close))
	a.sends(topic, 1, 1)
	r.must(r.b.DeleteDurable(t.Context(), "app", "n"))
	a.subscribe(broker.Spec{Destination: topic, DurableName: "n", Group: broker.SharedBy("app", true)})
	_, err := r.b.RestoreFromBin(t.Context(), r.b.InBin()[0].ID)
	wantKind(t, err, broker.KindInUse)
}

func TestRestoreKeepsATopicWithAPathSeparator(t *testing.T) {
	for _, topic := range []string{"a/b.c", "a/b.>", "a/b.c,d"} {
		simulate(t, topic, func(t *testing.T) {
			r := newRig(t, withBin)
			r.must(r.b.CreateDurable(t.Context(), store.Subscription{Client: "c", Name: "s", Topic: topic}))
			r.connect("").sends(topicNamed("a/b.c"), 1, 1)
			r.must(r.b.DeleteDurable(t.Context(), "c", "s"))
			r.cfg.Virtual.PathSeparators = "/"
			r.failover()
			if c, err := r.b.RestoreFromBin(t.Context(), r.b.InBin()[0].ID); err != nil || c.Done != 1 {
				t.Fatal(c, err)
			}
		})
	}
}

// A bridge deletes a subscription that it has found empty. A restored message is in no other subscription.
func TestBridgeKeepsASubscriptionWithRestoredMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const name = bridgePrefix + "t"
		r := newRig(t, withBin)
		r.must(r.b.CreateDurable(t.Context(), store.Subscription{Client: "c", Name: name, Topic: "t"}))
		r.connect("").sends(topicNamed("t"), 1, 1)
		r.must(r.b.DeleteDurable(t.Context(), "c", name))
		bridge := r.connectAs(broker.ConnInfo{ClientID: "c", Via: "[east]"})
		spec := broker.Spec{Destination: topicNamed("t"), DurableName: name, Pull: true}
		s := bridge.subscribe(spec)
		r.must(wait(t, func(done func(error)) { r.must(s.Pull(0, func() { done(nil) })) }))
		r.must(wait(t, s.Close))
		r.restoreAll(Change{Done: 1})
		wantKind(t, wait(t, func(done func(error)) { bridge.c.RemoveDurable("c", name, done) }), broker.KindInUse)
		spec.Pull = false
		bridge.subscribe(spec)
		bridge.expect("1")
	})
}

func TestRestoreOfANonDurableSubscriptionNeedsAConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			deadLetters(func(d *policy.DeadLetter) { d.Kind, d.TopicForTopics = policy.DeadLetterIndividual, true })(c)
			withBin(c)
		})
		c, spec := r.connect("c"), broker.Spec{Destination: topicNamed("t"), DurableName: "s", Group: broker.SharedBy("", false)}
		s := c.subscribe(spec)
		c.sends(spec.Destination, 1, 1)
		id := c.expect("1")[0].ID
		r.must(wait(t, func(done func(error)) { s.Settle(id, id, broker.Outcome{Result: broker.Rejected}, nil, done) }))
		r.until("the dead letter is in the bin", func() bool { return len(r.b.InBin()) == 1 })
		r.must(wait(t, s.Close))
		synctest.Wait()
		wantKind(t, errorOf(r.b.RestoreFromBin(t.Context(), r.b.InBin()[0].ID)), broker.KindInUse)
		c.subscribe(spec)
		r.restoreAll(Change{Done: 1})
		c.expect("1")
	})
}

// An MQTT session has one subscription for each filter, and finds a new one only when its client connects.
func TestRestoreIntoAnMQTTSession(t *testing.T) {
	specs := map[string]func(qos string) broker.Spec{
		"subscription": func(qos string) broker.Spec {
			return broker.Spec{Destination: topicNamed("t"), DurableName: qos + ":t"}
		},
		"queue": func(qos string) broker.Spec {
			return broker.Spec{Destination: queueNamed("Consumer.c:" + qos + ".VirtualTopic.t")}
		},
	}
	for name, spec := range specs {
		simulate(t, name, func(t *testing.T) {
			r, old := newRig(t, withBin), spec("AT_LEAST_ONCE")
			c := r.connectAs(broker.ConnInfo{ClientID: "c", Protocol: "mqtt"})
			r.must(wait(t, c.subscribe(old).Close))
			c.sends(old.Destination, 1, 1)
			if synctest.Wait(); old.IsDurable() {
				r.must(r.b.DeleteDurable(t.Context(), "c", old.DurableName))
			} else {
				r.must(r.b.Delete(t.Context(), old.Destination.Name))
			}
			id := r.b.InBin()[0].ID
			wantRefusal := func(text string) {
				if _, err := r.b.RestoreFromBin(t.Context(), id); err == nil || !strings.Contains(err.Error(), text) {
					t.Errorf("got %v, want a refusal with %q", err, text)
				}
			}
			wantRefusal("is connected")
			if c.subscribe(spec("EXACTLY_ONCE")); !old.IsDurable() { // the other queue may have other readers
				wantRefusal("twice")
				r.must(errorOf(r.b.RestoreFromBin(WithReview(t.Context(), &Review{Force: true}), id)))
				c.subscribe(old)
			} else {
				r.restoreAll(Change{Done: 1})
			}
			c.expect("1")
		})
	}
}

func TestRestoreLeavesOverdueJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withBin)
		for _, delay := range []int64{1000, 600_000} {
			r.connect("").send(persistent(queueNamed("q"), fmt.Sprint(delay)).With("AMQ_SCHEDULED_DELAY", delay), nil)
		}
		r.must(r.b.RemoveJobs(WithReview(t.Context(), new(Review)), 0, math.MaxInt64))
		time.Sleep(time.Minute)
		r.restoreAll(Change{Done: 1, Left: 1})
		synctest.Wait()
		r.wantBodies("q")
		r.must(errorOf(r.b.RestoreFromBin(WithReview(t.Context(), &Review{Force: true}), r.b.InBin()[0].ID)))
		time.Sleep(time.Second)
		r.wantBodies("q", "1000")
	})
}
