package broker

import (
	"testing"
	"testing/synctest"
)

func TestClientCannotDeleteEmptyQueueOfPreparedBranch(t *testing.T) {
	r, q := newRig(t, withBin), queueNamed("q")
	b := r.recoverBranch(func(a *client, tx *Tx) { a.send(persistent(q, "1"), tx) })
	wantKind(t, wait(t, func(done func(error)) { go b.c.Delete(q, done) }), KindInUse)
	b.mustCommit()
	r.wantBodies("q", "1")
}

// Replacing a durable subscription moves its backlog to the bin, and the first use of the bin waits
// for a log entry to be applied. A client that disconnects during that wait must not lose its
// backlog.
func TestInterruptedReplacementKeepsTheBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, topic := newRig(t, withBin), topicNamed("t")
		a := r.connect("a")
		r.must(wait(t, a.subscribe(Spec{Destination: topic, DurableName: "s"}).Close))
		a.sends(topic, 1, 2)
		resume := r.log.pause()
		go a.c.Subscribe(Spec{Destination: topic, DurableName: "s", Selector: "color = 'red'"})
		synctest.Wait()
		a.c.fail(errorf(KindInternal, "test", "the connection is lost"))
		synctest.Wait()
		resume()
		synctest.Wait()
		kept := uint64(0)
		for _, q := range append(r.st.Queues(), r.st.InBin()...) {
			kept += q.Depth
		}
		if kept != 2 {
			t.Fatalf("the store has %d messages, want 2", kept)
		}
	})
}
