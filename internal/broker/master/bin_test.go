package master

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/storage/store"
)

func withBin(c *Config) { c.Bin.Keep = time.Hour }

// restoreAll restores all entries of the bin and checks the total result.
func (r *rig) restoreAll(want Change) {
	r.t.Helper()
	var sum Change
	for _, d := range r.b.InBin() {
		c, err := r.b.RestoreFromBin(r.t.Context(), d.ID)
		if err != nil {
			r.t.Fatal(err)
		}
		sum.Done += c.Done
		sum.Busy += c.Busy
		sum.Left += c.Left
	}
	if sum != want {
		r.t.Errorf("restored %+v, want %+v", sum, want)
	}
}

// A disabled bin reports a limit of 0, so that operators can be warned before a
// purge.
func TestBinLimit(t *testing.T) {
	for _, c := range []struct {
		name  string
		with  func(*Config)
		keeps bool
	}{{"on", withBin, true}, {"off", nil, false}} {
		t.Run(c.name, func(t *testing.T) {
			if n := newRig(t, c.with).b.Usage().BinLimit; n > 0 != c.keeps {
				t.Errorf("the bin limit is %d bytes", n)
			}
		})
	}
}

// If a queue's bin entry has just been deleted, the next removal of a message creates a new entry.
func TestRemovedAfterForgotten(t *testing.T) {
	r := newRig(t, withBin)
	r.connect("").sends(queueNamed("q"), 1, 2)
	for _, id := range []string{"ID:1", "ID:2"} {
		if got, err := r.b.Remove(t.Context(), "q", Selection{ID: id}); got.Done != 1 || err != nil {
			t.Fatalf("%+v, %v", got, err)
		}
		in := r.b.InBin()
		if len(in) != 1 || in[0].Messages != 1 {
			t.Fatalf("in the bin after %s: %+v", id, in)
		}
		if err := r.b.Forget(t.Context(), in[0].ID); err != nil {
			t.Fatal(err)
		}
	}
}

// A purged message that a prepared transaction has acknowledged is restored after a rollback, but
// not after a commit.
func TestPreparedAndPurged(t *testing.T) {
	for _, commit := range []bool{true, false} {
		r := newRig(t, withBin)
		c := r.connect("")
		q := queueNamed("q")
		c.sends(q, 1, 3)
		box := r.queueBox("q")
		x := store.Xid{Format: 1, Global: "g"}
		do := func(fill func(*store.Batch)) {
			t.Helper()
			var b store.Batch
			fill(&b)
			if out, err := r.b.current().proposeAndWait(t.Context(), "test", &b, nil); err != nil || out.Code != store.Done {
				t.Fatal(out, err)
			}
		}
		do(func(b *store.Batch) { b.Remove(box.id, store.Pos{Seq: 2}); b.Prepare(x, 1) })
		if err := r.b.Purge(t.Context(), "q"); err != nil {
			t.Fatal(err)
		}
		r.restoreAll(Change{Done: 2, Busy: 1})
		if commit {
			do(func(b *store.Batch) { b.CommitBranch(x, false, 2) })
			r.restoreAll(Change{})
			r.wantBodies("q", "1", "3")
			continue
		}
		do(func(b *store.Batch) { b.RollbackBranch(x, false, 2) })
		r.restoreAll(Change{Done: 1})
		r.wantBodies("q", "1", "3", "2")
	}
}

// While one removal waits for the log, another removal still ends when its context is canceled.
func TestRemoveWithoutQuorum(t *testing.T) {
	r := newRig(t, withBin)
	c := r.connect("")
	for _, name := range []string{"a", "b"} {
		c.sends(queueNamed(name), 1, 1)
	}
	resume := r.log.pause()
	asked, ended := make(chan struct{}), make(chan error, 2)
	r.log.proposed(func() { close(asked) })
	remove := func(ctx context.Context, name string) {
		got, err := r.b.Remove(ctx, name, Selection{ID: "ID:1"})
		if err == nil && got.Done != 1 {
			err = errors.New("nothing was removed")
		}
		ended <- err
	}
	go remove(t.Context(), "a")
	await(t, asked)
	late, cancel := context.WithCancel(WithUser(t.Context(), "alice"))
	cancel()
	go remove(late, "b")
	if err := await(t, ended); !errors.Is(err, context.Canceled) {
		t.Errorf("the removal from the other queue ended with %v", err)
	}
	resume()
	if err := await(t, ended); err != nil {
		t.Error(err)
	}
}

// Bin entries are deleted oldest first, when they expire or the bin is full.
func TestBinExpiry(t *testing.T) {
	now := time.UnixMilli(1e12)
	ms := &master{cfg: &Config{Store: new(store.Store), Logger: slog.New(slog.DiscardHandler), Now: func() time.Time { return now }, Bin: Bin{Keep: time.Hour, Bytes: 100}}}
	ms.bin.master = ms
	in := func(id store.QueueID, age time.Duration, depth, bytes uint64) store.QueueInfo {
		return store.QueueInfo{ID: id, Depth: depth, Bytes: bytes, Binned: &store.Binned{Wall: now.Add(-age).UnixMilli()}}
	}
	all := []store.QueueInfo{in(1, time.Hour, 1, 10), in(2, 30*time.Minute, 1, 70), in(3, 3*time.Minute, 0, 0), in(4, time.Minute, 1, 60), in(5, time.Second, 0, 0)}
	if got, want := ms.bin.expired(all, false), []store.QueueID{1, 2, 3}; !slices.Equal(got, want) {
		t.Errorf("deleted %v, want %v", got, want)
	}
	if got, want := ms.bin.expired([]store.QueueInfo{in(6, time.Minute, 1, 90), in(7, time.Second, 1, 101)}, false), []store.QueueID{7}; !slices.Equal(got, want) {
		t.Errorf("deleted %v with an entry that is larger than the bin, want %v", got, want)
	}
}

// Removals from 50,000 queues do not evict older entries from the bin.
func TestManyRemovals(t *testing.T) {
	ms := &master{cfg: &Config{Store: new(store.Store), Now: func() time.Time { return time.UnixMilli(1e12) }, Bin: Bin{Keep: time.Hour, Bytes: 1 << 30}}}
	ms.bin.master = ms
	all := make([]store.QueueInfo, 50_000)
	for i := range all {
		all[i] = store.QueueInfo{ID: store.QueueID(i + 1), Depth: 1, Bytes: 100, Binned: &store.Binned{How: store.HowRemoved, Wall: 1e12}}
	}
	if got := ms.bin.expired(all, false); len(got) > 0 {
		t.Errorf("%d entries are deleted, including %d", len(got), got[0])
	}
}

// Without the bin, a client destroys a backlog only if it explicitly ends its own subscription.
func TestClientRequestsWithoutTheBin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { withBin(c); c.Bin.Bytes = 5 })
		r.must(r.b.CreateDurable(t.Context(), store.Subscription{Client: "c", Name: "s", Topic: "t"}))
		c := r.connectAs(broker.ConnInfo{ClientID: "c", Protocol: "mqtt+5"})
		c.sends(queueNamed("q"), 1, 1)
		c.sends(topicNamed("t"), 1, 1)
		replacement := broker.Spec{Destination: topicNamed("other"), DurableName: "s"}
		wantKind(t, c.trySubscribe(replacement), broker.KindResourceLimit)
		old := c.subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: "s"})
		c.expect("1")
		r.must(wait(t, old.Close))
		synctest.Wait()
		r.must(wait(t, func(done func(error)) { c.c.RemoveDurable("c", "s", done) }))
		r.must(c.trySubscribe(replacement))
		own := queueNamed("Consumer.c:AT_LEAST_ONCE.VirtualTopic.t")
		c.sends(own, 1, 1)
		wantKind(t, wait(t, func(done func(error)) { r.connect("other").c.Delete(own, done) }), broker.KindResourceLimit)
		r.must(wait(t, func(done func(error)) { c.c.Delete(own, done) }))
		err := wait(t, func(done func(error)) { c.c.Delete(queueNamed("q"), done) })
		wantKind(t, err, broker.KindResourceLimit)
		if strings.Contains(err.Error(), "force") {
			t.Errorf("a client cannot force a request, but got: %v", err)
		}
		if err := r.b.Delete(t.Context(), "q"); err == nil || !strings.Contains(err.Error(), "--force") {
			t.Errorf("an operator can force a request, but got: %v", err)
		}
		r.wantBodies("q", "1")
	})
}

func TestArrivalsDoNotPushAnEntryOutOfTheBin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.Bin = Bin{Keep: time.Hour, Bytes: 1000} })
		c, q := r.connect(""), queueNamed("q")
		c.sends(q, 1, 1)
		resume, ended := r.log.pause(), make(chan error, 2)
		large := persistent(q, "2")
		large.Body = make([]byte, 2000)
		r.must(c.c.Send(broker.Producer{}, large, nil, func(err error) { ended <- err }))
		go func() { ended <- r.b.Purge(t.Context(), "q") }()
		synctest.Wait()
		resume()
		r.must(errors.Join(<-ended, <-ended))
		time.Sleep(5 * binPeriod)
		r.restoreAll(Change{Done: 2})
	})
}

func TestLowerLimitAtAStartDropsIntoTheBin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, q := newRig(t, withBin), queueNamed("q")
		r.connect("").sends(q, 1, 6)
		r.cfg.Policies = policy.Set{Default: &policy.Entry{Policy: policyWith(func(p *policy.Policy) {
			p.QueueMessages, p.Overflow, p.DeadLetter.Kind = 2, policy.OverflowDropOldest, policy.DeadLetterDiscard
		})}}
		r.failover()
		r.connect("").sends(q, 7, 7) // displaces one message, as configured
		time.Sleep(time.Second)
		r.wantBodies("q", "6", "7")
		r.cfg.Policies = policy.Set{}
		r.failover()
		r.restoreAll(Change{Done: 4})
		r.wantBodies("q", "6", "7", "1", "2", "3", "4")
	})
}

func TestLowerLimitAtATransferDropsIntoTheBin(t *testing.T) {
	for name, limit := range map[string]func(*policy.Policy){
		"messages": func(p *policy.Policy) { p.QueueMessages = 2 },
		"bytes":    func(p *policy.Policy) { p.QueueBytes = 1 },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, q := newRig(t, withBin), queueNamed("q")
				r.connect("").sendVolatile(q, "1", "2", "3", "4", "5", "6")
				r.cfg.Policies = defaultEntry(func(p *policy.Policy) { limit(p); p.Overflow = policy.OverflowDropOldest }).Policies
				r.transfer()
				time.Sleep(time.Second)
				left := int(r.depth(q))
				if left > 2 {
					t.Fatalf("%d messages are left", left)
				}
				r.cfg.Policies = policy.Set{}
				r.transfer()
				for _, d := range r.b.InBin() {
					if _, err := r.b.RestoreFromBin(t.Context(), d.ID); err != nil {
						t.Fatal(err)
					}
				}
				r.quiet()
				if n := r.depth(q); n != 6 {
					t.Errorf("%d messages after the restore, want 6", n)
				}
			})
		})
	}
}

// An entry for all queues also limits the dead letter queue, which cannot keep the excess either.
func TestLowerLimitAtAStartOverflowsTheDLQIntoTheBin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, q := newRig(t, withBin), queueNamed("q")
		r.connect("").sends(q, 1, 8)
		r.cfg.Policies = policy.Set{Default: &policy.Entry{Policy: policyWith(func(p *policy.Policy) {
			p.QueueMessages, p.Overflow = 2, policy.OverflowDropOldest
		})}}
		r.failover()
		r.connect("").subscribe(broker.Spec{Destination: q, Pull: true})
		time.Sleep(time.Second)
		r.wantBodies("q", "7", "8")
		r.wantBodies("ActiveMQ.DLQ", "5", "6")
		r.cfg.Policies = policy.Set{}
		r.failover()
		r.restoreAll(Change{Done: 4})
		r.wantBodies("ActiveMQ.DLQ", "5", "6", "1", "2", "3", "4")
	})
}

// A prepared send would reach neither the bin nor the restored subscription.
func TestDeleteSubscriptionWithAPreparedSend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withBin)
		if err := r.b.CreateDurable(t.Context(), store.Subscription{Client: "c", Name: "s", Topic: "t"}); err != nil {
			t.Fatal(err)
		}
		c := r.connect("")
		c.sends(topicNamed("t"), 1, 1)
		c.send(persistent(topicNamed("t"), "2"), c.begin(branchName))
		if _, err := c.prepare(branchName); err != nil {
			t.Fatal(err)
		}
		wantKind(t, r.b.DeleteDurable(t.Context(), "c", "s"), broker.KindInUse)
		c.mustCommit()
		if page, err := r.b.BrowseDurable(t.Context(), "c", "s", Question{}); err != nil || len(page.Messages) != 2 {
			t.Errorf("the subscription has %d of 2 messages: %v", len(page.Messages), err)
		}
	})
}

func TestReplaceSubscriptionWithAPreparedSend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withBin)
		r.must(r.b.CreateDurable(t.Context(), store.Subscription{Client: "c", Name: "s", Topic: "t"}))
		c := r.connect("c")
		c.send(persistent(topicNamed("t"), "1"), c.begin(branchName))
		r.must(errorOf(c.prepare(branchName)))
		replacement := broker.Spec{Destination: topicNamed("t"), DurableName: "s", Selector: "JMSPriority = 4"}
		refusal := c.trySubscribe(replacement)
		c.mustCommit()
		wantKind(t, refusal, broker.KindInUse)
		c.subscribe(replacement)
		r.wantInBin(1)
	})
}

func TestPreviewCountsWhatTheBinCannotKeep(t *testing.T) {
	for _, name := range []string{"prepared send", "open transaction"} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, withBin)
			c, topic := r.connect("c"), topicNamed("t")
			sub := c.subscribe(broker.Spec{Destination: topic, DurableName: "s"})
			c.sendVolatile(topic, "1")
			if d, tx := c.expect("1")[0], c.begin(branchName); name == "prepared send" {
				c.send(persistent(topic, "2"), tx)
				r.must(errorOf(c.prepare(branchName)))
			} else {
				sub.Ack(d, false, tx, nil)
			}
			r.must(wait(t, sub.Close))
			review := Review{DryRun: true, Force: true}
			if err := r.b.DeleteDurable(WithReview(t.Context(), &review), "c", "s"); !errors.Is(err, ErrDryRun) || !review.Permanent || review.Expected.Done != 1 {
				t.Errorf("got %v with %+v, want 1 destroyed message", err, &review)
			}
		})
	}
}

// Without a bin, a replacement destroys the backlog anyway, and a client cannot force it.
func TestReplaceSubscriptionWithAPreparedSendAndNoBin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		r.must(r.b.CreateDurable(t.Context(), store.Subscription{Client: "c", Name: "s", Topic: "t"}))
		c := r.connect("c")
		c.send(persistent(topicNamed("t"), "1"), c.begin(branchName))
		r.must(errorOf(c.prepare(branchName)))
		wantKind(t, r.b.DeleteDurable(t.Context(), "c", "s"), broker.KindInUse)
		c.subscribe(broker.Spec{Destination: topicNamed("other"), DurableName: "s"})
	})
}

func TestBinReportsAnEarlyExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const keep = 24 * time.Hour
		r := newRig(t, func(c *Config) { c.Bin = Bin{Keep: keep, Bytes: 3000} })
		for _, size := range []int{2000, 2000, 4000} {
			m := persistent(queueNamed("q"), "m")
			m.Body = make([]byte, size)
			r.connect("").send(m, nil)
			_, box, err := r.b.lookupQueue("purge", "q")
			r.must(err)
			x := exit{box: box, reason: ledger.Purged, toBin: true} // Purge would refuse to exceed the limit
			r.must(errorOf(r.b.current().proposeAndWait(t.Context(), "purge", x.batch(), func(out store.Outcome, _ error) { x.applied(&out) })))
		}
		all := r.b.InBin()
		for i, want := range []time.Duration{binGrace, keep, binGrace} {
			if d, _ := r.b.Discarded(all[i].ID); d != all[i] || d.Until.Sub(d.At) != want {
				t.Errorf("entry %d is kept for %v, want %v", i, d.Until.Sub(d.At), want)
			}
		}
		if time.Sleep(binGrace + time.Minute); !slices.Equal(r.b.InBin(), all[1:2]) {
			t.Errorf("the bin has %+v", r.b.InBin())
		}
	})
}

// Deleting an entry must not destroy messages that were removed after the operator saw its count.
func TestListedEntryTakesNoFurtherRemovals(t *testing.T) {
	r := newRig(t, withBin)
	r.connect("").sends(queueNamed("q"), 1, 3)
	remove := func(id string) {
		_, err := r.b.Remove(t.Context(), "q", Selection{ID: id})
		r.must(err)
	}
	remove("ID:1")
	remove("ID:2")
	seen := r.b.InBin()
	if len(seen) != 1 || seen[0].Messages != 2 {
		t.Fatalf("in the bin: %+v", seen)
	}
	remove("ID:3")
	r.must(r.b.Forget(t.Context(), seen[0].ID))
	r.restoreAll(Change{Done: 1})
}

func TestEntryOfARunningRemovalIsNotDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withBin)
		r.connect("").sends(queueNamed("q"), 1, 3)
		_, err := r.b.Remove(t.Context(), "q", Selection{ID: "ID:1"})
		r.must(err)
		resume, removed, deleted := r.log.pause(), make(chan error), make(chan error)
		go func() {
			_, err := r.b.Remove(t.Context(), "q", Selection{})
			removed <- err
		}()
		synctest.Wait()
		go func() { deleted <- r.b.Forget(t.Context(), r.b.InBin()[0].ID) }()
		synctest.Wait()
		resume()
		r.must(<-removed)
		if err := <-deleted; broker.KindOf(err) != broker.KindInUse {
			t.Fatalf("the deletion returned %v", err)
		}
		r.restoreAll(Change{Done: 3})
	})
}

func TestRemovedJobAvoidsAnEntryThatIsBeingDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withBin)
		for _, body := range []string{"1", "2"} {
			r.connect("").send(delayed(queueNamed("q"), body, 60_000), nil)
		}
		jobs, err := r.b.Jobs(store.JobPos{}, 2)
		r.must(err)
		r.must(r.b.RemoveJob(t.Context(), jobs[0].ID))
		resume, results := r.log.pause(), make(chan error)
		go func() { results <- r.b.Forget(t.Context(), uint64(r.st.InBin()[0].ID)) }()
		synctest.Wait()
		go func() { results <- r.b.RemoveJob(t.Context(), jobs[1].ID) }()
		synctest.Wait()
		resume()
		r.must(<-results)
		r.must(<-results)
		r.restoreAll(Change{Done: 1})
	})
}

func TestJobRestoreReportsADeletedEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withBin)
		for _, body := range []string{"1", "2", "3"} {
			r.connect("").send(delayed(queueNamed("q"), body, 60_000), nil)
			jobs, err := r.b.Jobs(store.JobPos{}, 1)
			r.must(err)
			r.must(r.b.RemoveJob(t.Context(), jobs[0].ID))
		}
		id, resume, deleted := r.b.InBin()[0].ID, r.log.pause(), make(chan error)
		go func() { deleted <- r.b.Forget(t.Context(), id) }()
		synctest.Wait()
		time.AfterFunc(time.Millisecond, resume)
		_, err := r.b.RestoreFromBin(t.Context(), id)
		r.must(<-deleted)
		wantKind(t, err, broker.KindNotFound)
	})
}

func TestEntryThatHasGrownIsRefusedOnceForEachUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withBin)
		r.connect("").sends(queueNamed("q"), 1, 3)
		r.must(errorOf(r.b.Remove(t.Context(), "q", Selection{ID: "ID:1"})))
		resume, removed := r.log.pause(), make(chan error)
		go func() { removed <- errorOf(r.b.Remove(t.Context(), "q", Selection{})) }()
		synctest.Wait()
		id := r.b.InBin()[0].ID
		resume()
		r.must(<-removed)
		r.b.InBin() // for example, an open console
		wantKind(t, r.b.Forget(WithUser(t.Context(), "other"), id), broker.KindInUse)
		wantKind(t, r.b.Forget(t.Context(), id), broker.KindInUse)
		r.must(r.b.Forget(t.Context(), r.b.InBin()[0].ID))
	})
}

func TestEntryOfARunningRestoreIsNotDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withBin)
		for _, body := range []string{"1", "2", "3"} {
			r.connect("").send(delayed(queueNamed("q"), body, 60_000), nil)
			jobs, err := r.b.Jobs(store.JobPos{}, 1)
			r.must(err)
			r.must(r.b.RemoveJob(t.Context(), jobs[0].ID))
		}
		id, dry := r.b.InBin()[0].ID, WithReview(t.Context(), &Review{DryRun: true})
		for _, err := range []error{errorOf(r.b.RestoreFromBin(dry, id)), r.b.Forget(dry, id)} {
			if !errors.Is(err, ErrDryRun) { // a restore that has ended holds nothing
				t.Fatal(err)
			}
		}
		resume, restored, deleted := r.log.pause(), make(chan error, 1), make(chan error, 1)
		go func() { restored <- errorOf(r.b.RestoreFromBin(t.Context(), id)) }()
		synctest.Wait()
		go func() { deleted <- r.b.Forget(t.Context(), id) }()
		synctest.Wait()
		resume()
		r.must(<-restored)
		wantKind(t, <-deleted, broker.KindInUse)
	})
}

// A restored cluster can give the number of a lost entry to another one.
func TestBinIDsAfterARestore(t *testing.T) {
	r := newRig(t, withBin)
	r.connect("").sends(queueNamed("q"), 1, 1)
	r.must(r.b.Purge(t.Context(), "q"))
	for _, recovery := range []string{"a1", "b2"} {
		old := r.b.InBin()[0].ID
		r.cfg.RecoveryID = recovery
		r.failover()
		wantKind(t, r.b.Forget(t.Context(), old), broker.KindNotFound)
		_, err := r.b.RestoreFromBin(t.Context(), old)
		wantKind(t, err, broker.KindNotFound)
	}
	_, err := r.b.RestoreFromBin(t.Context(), r.b.InBin()[0].ID)
	r.must(err)
	r.wantBodies("q", "1")
}
