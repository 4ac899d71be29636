package master

import (
	"testing"

	"github.com/quorate/quorate/internal/broker"
)

// A transaction's messages are routed at the commit, to the subscriptions and queues that exist
// then.
func TestTransactionIsRoutedAtCommit(t *testing.T) {
	r := newRig(t, nil)
	a, b := r.connect("a"), r.connect("b")
	topic, deleted := topicNamed("t"), queueNamed("gone")
	a.sends(deleted, 0, 0)
	tx, err := a.c.Begin()
	if err != nil {
		t.Fatal(err)
	}
	a.send(persistent(topic, "1"), tx)
	a.send(persistent(topicNamed("VirtualTopic.t"), "2"), tx)
	a.send(persistent(deleted, "3"), tx)

	b.subscribe(broker.Spec{Destination: topic, DurableName: "d"})
	c := r.connect("c")
	c.subscribe(broker.Spec{Destination: queueNamed("Consumer.C.VirtualTopic.t")})
	if err := r.b.Delete(t.Context(), "gone"); err != nil {
		t.Fatal(err)
	}
	if err := wait(t, tx.Commit); err != nil {
		t.Fatal(err)
	}
	b.expect("1")
	c.expect("2")
	if n := r.depth(deleted); n != 1 {
		t.Errorf("%d messages in %s, want 1", n, deleted)
	}
}
