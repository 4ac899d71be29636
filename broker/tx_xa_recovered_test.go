package broker

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/message"
)

// recoverBranch prepares a branch with the work of fill, and returns a client of the next master.
func (r *rig) recoverBranch(fill func(*client, *Tx)) *client {
	r.t.Helper()
	a := r.connect("")
	fill(a, a.begin(branchName))
	if _, err := a.prepare(branchName); err != nil {
		r.t.Fatal(err)
	}
	r.failover()
	return r.connect("")
}

func (o *client) mustCommit() {
	o.t.Helper()
	if err := o.commit(branchName, false); err != nil {
		o.t.Fatal(err)
	}
}

func TestRecoveredBranchSchedules(t *testing.T) {
	for name, delay := range map[string]int{"overdue": 1000, "not due yet": 10_000} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, q := newRig(t, nil), queueNamed("q")
				b := r.recoverBranch(func(a *client, tx *Tx) { a.send(delayed(q, "branch", delay), tx) })
				b.subscribe(Spec{Destination: q})
				b.send(delayed(q, "other", 2000), nil) // moves the scheduler past an overdue job
				time.Sleep(3 * time.Second)
				b.expect("other")
				b.mustCommit()
				time.Sleep(8 * time.Second)
				synctest.Wait()
				if n := r.depth(q); n != 2 {
					t.Fatalf("the queue has %d messages, want 2", n)
				}
				b.expect("branch")
			})
		})
	}
}

func TestRecoveredBranchRetains(t *testing.T) {
	r := newRig(t, nil)
	r.connect("").sendRetained("replaced,cleared", "old", 0)
	b := r.recoverBranch(func(a *client, tx *Tx) {
		for topic, body := range map[string]string{"replaced": "new", "cleared": "", "added": "new"} {
			a.send(persistent(topicNamed(topic), body).With(propRetain, true), tx)
		}
	})
	r.wantRetained(map[string]string{"replaced": "old", "cleared": "old"})
	b.mustCommit()
	want := map[string]string{"replaced": "new", "added": "new"}
	r.wantRetained(want)
	r.failover()
	r.wantRetained(want)
}

func TestRecoveredBranchFeedsDurableSubscriptions(t *testing.T) {
	r, topic := newRig(t, nil), topicNamed("t")
	for _, id := range []string{"deleted", "kept"} {
		o := r.connect(id)
		o.subscribe(Spec{Destination: topic, DurableName: "s"})
		o.c.Close()
	}
	b := r.recoverBranch(func(a *client, tx *Tx) { a.send(persistent(topic, "1"), tx) })
	if err := wait(t, func(done func(error)) { r.connect("deleted").c.RemoveDurable("deleted", "s", done) }); err != nil {
		t.Fatal(err)
	}
	kept := r.connect("kept")
	kept.subscribe(Spec{Destination: topic, DurableName: "s"})
	b.mustCommit()
	kept.expect("1")
	kept.nothing(r)
}

func TestRecoveredBranchIsCounted(t *testing.T) {
	r := newRig(t, nil)
	r.prepared(false)
	r.failover()
	b := r.connect("")
	box := func(d message.Destination) *mailbox {
		box, err := b.c.r.queue(t.Context(), "test", d)
		if err != nil {
			t.Fatal(err)
		}
		return box
	}
	in, out := box(queueNamed("in")), box(queueNamed("out"))
	space := in.gate.wait()
	b.mustCommit()
	await(t, space)
	if dequeued, enqueued := in.stats.dequeued.Load(), out.stats.enqueued.Load(); dequeued != 1 || enqueued != 2 {
		t.Errorf("%d dequeued and %d enqueued, want 1 and 2", dequeued, enqueued)
	}
}

func TestRecoveredBranchDeletesTheDelayRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, q := delayRig(t, nil), queueNamed("q")
		r.recoverBranch(func(a *client, tx *Tx) {
			a.subscribe(Spec{Destination: q})
			a.sends(q, 1, 1)
			rejectDelivery(t, a.expect("1")[0])
			advance(firstDelay)
			d := a.expect("1")[0]
			r.must(wait(t, func(done func(error)) { d.Sub.Ack(d, false, tx, done) }))
		})
		synctest.Wait() // the new master has pruned the records
		r.connect("").mustCommit()
		if n := r.storedRecords(); n != 0 {
			t.Fatalf("%d records are left", n)
		}
	})
}
