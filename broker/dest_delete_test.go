package broker

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/store"
)

// A send or commit to a queue that is being deleted creates the queue again.
func TestSendToAQueueThatIsBeingDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, inTx := range []bool{false, true} {
			r := newRig(t, nil)
			a := r.connect("")
			q := queueNamed("q")
			a.sends(q, 1, 1)
			old := r.queueBox("q").id
			sent := make(chan error, 1)
			r.duringDelete("q", func() {
				go func() {
					if !inTx {
						sent <- a.trySend(persistent(q, "2"), nil)
						return
					}
					tx, err := a.c.Begin()
					if err == nil {
						err = a.trySend(persistent(q, "2"), tx)
					}
					if err == nil {
						err = wait(t, tx.Commit)
					}
					sent <- err
				}()
				if err := r.b.Delete(t.Context(), "q"); KindOf(err) != KindInUse {
					t.Errorf("deleted twice: %v", err)
				}
			})
			if err := await(t, sent); err != nil {
				t.Fatal(err)
			}
			b := r.connect("")
			b.subscribe(Spec{Destination: q})
			b.expect("2")
			if r.queueBox("q").id == old {
				t.Error("the queue was not created again")
			}
		}
	})
}

// If a queue is deleted directly in the store, the commit's error names the lost message.
func TestCommitToADeletedQueue(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("")
	a.sends(queueNamed("q"), 1, 1)
	a.sends(queueNamed("other"), 1, 1)
	tx, err := a.c.Begin()
	if err != nil {
		t.Fatal(err)
	}
	a.send(persistent(queueNamed("other"), "2"), tx)
	a.send(persistent(queueNamed("q"), "3"), tx)
	var b store.Batch
	x := exit{box: r.queueBox("q"), reason: ReasonDeleted}
	x.log(&b)
	r.st.Propose(&b, func(res store.Result, _ error) { x.applied(&res.Ops[0]) })
	err = wait(t, tx.Commit)
	wantKind(t, err, KindInvalidDestination)
	if !strings.Contains(err.Error(), "ID:3") || strings.Contains(err.Error(), "ID:2") {
		t.Errorf("the error names another message: %v", err)
	}
	if n := r.depth(queueNamed("other")); n != 2 {
		t.Errorf("the other queue has %d messages", n)
	}
}

// Operations on a queue that was just deleted fail.
func TestOperateOnADeletedQueue(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("")
	a.sends(queueNamed("q"), 1, 1)
	var b store.Batch
	b.DeleteQueue(r.queueBox("q").id)
	r.st.Propose(&b, func(store.Result, error) {})
	wantKind(t, r.b.Purge(t.Context(), "q"), KindInvalidDestination)
	wantKind(t, r.b.Pause(t.Context(), "q"), KindInvalidDestination)
	wantKind(t, r.b.Resume(t.Context(), "q"), KindInvalidDestination)
	wantKind(t, r.b.Delete(t.Context(), "q"), KindInvalidDestination)
}
