package broker

import "testing"

// After a purge, delivered messages count as pending until they are settled or returned. They are
// not redelivered.
func TestPurgeWhileAcknowledged(t *testing.T) {
	r := newRig(t, nil)
	a, b := r.connect(""), r.connect("")
	q := queueNamed("q")
	for _, body := range []string{"1", "2", "3"} {
		a.send(volatileMessage(q, body), nil)
	}
	s := b.subscribe(Spec{Destination: q, Prefetch: 2})
	tx, err := b.c.Begin()
	if err != nil {
		t.Fatal(err)
	}
	s.Ack(b.expect("1", "2")[0], false, tx, nil)
	b.expect("3")
	if err := r.b.Purge(t.Context(), "q"); err != nil {
		t.Fatal(err)
	}
	r.quiet()
	if n := r.depth(q); n != 3 {
		t.Errorf("the consumer holds %d messages, want 3", n)
	}
	if err := wait(t, tx.Commit); err != nil {
		t.Fatal(err)
	}
	if err := wait(t, s.Close); err != nil {
		t.Fatal(err)
	}
	r.quiet()
	if n := r.queueBox("q").stats.volatile.Load(); n != 0 {
		t.Errorf("%d messages are counted in an empty queue", n)
	}
	a.send(volatileMessage(q, "4"), nil)
	r.quiet()
	if n := r.depth(q); n != 1 {
		t.Errorf("%d messages, want 1", n)
	}
	b.subscribe(Spec{Destination: q})
	b.expect("4")
}
