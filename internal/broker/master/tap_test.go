package master

import (
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
)

func (r *rig) tap(name, selector string) *Tap {
	r.t.Helper()
	tap, err := r.b.Tap(name, selector)
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(tap.Close)
	return tap
}

// tapped returns the first byte of each body that has arrived, and the number of skipped messages.
func (r *rig) tapped(tap *Tap) (bodies string, skipped int) {
	r.t.Helper()
	r.quiet()
	arrivals, skipped, err := tap.Next(r.t.Context(), 0)
	if err != nil {
		r.t.Fatal(err)
	}
	for _, a := range arrivals {
		bodies += string(a.Load(r.t.Context()).Message.Body[:1])
	}
	return bodies, skipped
}

func TestTapSeesCommittedArrivals(t *testing.T) {
	r := newRig(t, nil)
	q, other := queueNamed("Consumer.a.VirtualTopic.t"), queueNamed("other")
	tap, selective := r.tap(q.Name, ""), r.tap(q.Name, "JMSDeliveryMode = 'NON_PERSISTENT'")
	o := r.connect("a")
	o.send(persistent(q, "a"), nil)
	o.send(volatileMessage(q, "b"), nil)
	o.send(persistent(topicNamed("VirtualTopic.t"), "c"), nil)
	large := persistent(other, "d")
	large.Body = []byte("d" + strings.Repeat(".", 1<<20))
	o.send(large, nil)
	for body, end := range map[string]func(broker.Tx, func(error)){"e": broker.Tx.Commit, "x": broker.Tx.Rollback} {
		tx, err := o.c.Begin()
		if err != nil {
			t.Fatal(err)
		}
		o.send(persistent(q, body), tx)
		if err := wait(t, func(done func(error)) { end(tx, done) }); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := r.b.Move(t.Context(), other.Name, Selection{}, q); err != nil {
		t.Fatal(err)
	}
	if got, skipped := r.tapped(tap); got != "abced" || skipped != 0 || r.depth(q) == 0 {
		t.Errorf("the tap has %q, and has skipped %d", got, skipped)
	}
	if got, _ := r.tapped(selective); got != "b" {
		t.Errorf("the tap with a selector has %q", got)
	}
	r.failover()
	_, _, err := tap.Next(t.Context(), time.Hour)
	wantKind(t, err, broker.KindNotMaster)
}

func TestSlowTapSkipsWithinItsMemory(t *testing.T) {
	r := newRig(t, nil)
	tap, o := r.tap("q", ""), r.connect("a")
	small := func(body string) *message.Message {
		return volatileMessage(queueNamed("q"), body+strings.Repeat(".", 1000))
	}
	tap.limit = 2*small("a").Size() + 500
	large := strings.Repeat(".", tap.limit)
	for _, body := range []string{"a", "b", "c", "L" + large, "M" + large} {
		o.send(small(body), nil)
	}
	if got, skipped := r.tapped(tap); got != "abL" || skipped != 2 {
		t.Errorf("the tap has %q, and has skipped %d", got, skipped)
	}
	o.send(small("d"), nil) // the reader still has the earlier messages
	if got, skipped := r.tapped(tap); got != "" || skipped != 1 {
		t.Errorf("the tap has %q, and has skipped %d", got, skipped)
	}
	o.send(small("e"), nil)
	o.send(small("N"+large), nil)
	if got, skipped := r.tapped(tap); got != "eN" || skipped != 0 {
		t.Errorf("the tap has %q, and has skipped %d", got, skipped)
	}
	memory := r.b.Budget()
	held := memory.Used(budget.Management)
	if tap.Close(); held < int64(tap.limit) || memory.Used(budget.Management) != 0 {
		t.Errorf("the tap has held %d bytes of the budget, and %d after its end", held, memory.Used(budget.Management))
	}
}

func TestTapRefusals(t *testing.T) {
	r := newRig(t, nil)
	_, err := r.b.Tap("orders.>", "")
	wantKind(t, err, broker.KindInvalidArgument)
	_, err = r.b.Tap("q", "a =")
	wantKind(t, err, broker.KindInvalidSelector)
	var last *Tap
	for range maxTaps {
		last = r.tap("q", "")
	}
	_, err = r.b.Tap("q", "")
	wantKind(t, err, broker.KindResourceLimit)
	last.Close()
	r.tap("q", "")
}
