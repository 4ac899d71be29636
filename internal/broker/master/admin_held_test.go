package master

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
)

// These tests cover operators' requests for messages that have failed or are acknowledged, but are still in their queue.

// forEachPersistence runs a test with the constructors of both kinds of message, which must behave alike.
func forEachPersistence(t *testing.T, test func(t *testing.T, newMessage func(message.Destination, string) *message.Message)) {
	simulate(t, "persistent", func(t *testing.T) { test(t, persistent) })
	simulate(t, "non-persistent", func(t *testing.T) { test(t, volatileMessage) })
}

// withFullDLQ returns a rig whose dead letter queue accepts no further message.
func withFullDLQ(t *testing.T) *rig {
	r, _ := spillRig(t, 1<<20, func(c *Config) {
		c.Policies.Default.Policy.DeadLetter.ProcessNonPersistent = policy.KeepAll
		c.Policies.Entries = []policy.Entry{{Pattern: sharedDLQ.Name, Policy: policyWith(func(p *policy.Policy) { p.QueueMessages = 1 })}}
	})
	r.connect("").sends(sharedDLQ, 1, 1)
	return r
}

func (r *rig) wantRemovalPreview(name string, want Change) {
	r.t.Helper()
	review := &Review{DryRun: true}
	if _, err := r.b.Remove(WithReview(r.t.Context(), review), name, Selection{}); !errors.Is(err, ErrDryRun) || review.Expected != want {
		r.t.Errorf("the preview is %+v, %v; want %+v", review.Expected, err, want)
	}
}

func TestRequestsIncludeMessagesThatAwaitAFullDeadLetterQueue(t *testing.T) {
	forEachPersistence(t, func(t *testing.T, newMessage func(message.Destination, string) *message.Message) {
		r, q := withFullDLQ(t), queueNamed("q")
		a := r.connect("")
		a.subscribe(broker.Spec{Destination: q})
		for i := range 2 {
			a.send(newMessage(q, fmt.Sprint(i)), nil)
		}
		for _, d := range a.expect("0", "1") {
			r.settleAs(d, broker.Outcome{Result: broker.Poisoned})
		}
		advance(time.Second)
		r.wantBodies("q", "0", "1")
		r.wantRemovalPreview("q", Change{Done: 2})
		_, err := r.b.Copy(t.Context(), "q", Selection{}, queueNamed("copies"))
		r.must(err)
		r.wantBodies("copies", "0", "1")
		if got, err := r.b.Move(t.Context(), "q", Selection{}, queueNamed("out")); got != (Change{Done: 2}) || err != nil {
			t.Errorf("moved %+v: %v", got, err)
		}
		r.wantBodies("out", "0", "1")
	})
}

func TestRequestsIncludeMessagesOfAnOpenTransaction(t *testing.T) {
	forEachPersistence(t, func(t *testing.T, newMessage func(message.Destination, string) *message.Message) {
		r, q := newRig(t, nil), queueNamed("q")
		a := r.connect("")
		sub := a.subscribe(broker.Spec{Destination: q})
		a.send(newMessage(q, "m"), nil)
		tx, err := a.c.Begin()
		r.must(err)
		d := a.expect("m")[0]
		r.must(wait(t, func(done func(error)) { sub.Ack(d, false, tx, done) }))
		r.wantRemovalPreview("q", Change{Busy: 1})
		_, err = r.b.Copy(t.Context(), "q", Selection{}, queueNamed("copies"))
		r.must(err)
		r.wantBodies("copies", "m")
		r.must(wait(t, tx.Commit))
		r.wantBodies("q")
	})
}

func TestNoExpiredMessageIsMovedOrCopiedToItsDestruction(t *testing.T) {
	simulate(t, "", func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			c.Policies.Entries = []policy.Entry{{Pattern: "discards.>", Policy: policyWith(func(p *policy.Policy) { p.DeadLetter.ProcessExpired = false })}}
		})
		for _, c := range []struct {
			from, to string
			force    bool
			want     Change
		}{
			{"refused", "discards.a", false, Change{Left: 1}},
			{"forced", "discards.a", true, Change{Done: 1}},
			{"kept", "discards.a,keeps", false, Change{Done: 1}},
			{"discards.b", "discards.a", false, Change{Done: 1}},
		} {
			m := persistent(queueNamed(c.from), "m")
			m.Expiration = time.Now().UnixMilli() + 10
			r.connect("").send(m, nil)
			advance(20 * time.Millisecond)
			if n, err := r.b.Copy(t.Context(), c.from, Selection{}, queueNamed(c.to)); (n == 1 && err == nil) != (c.from == "kept") {
				t.Errorf("%s: copied %d, %v", c.from, n, err)
			}
			preview := &Review{DryRun: true, Force: c.force}
			if _, err := r.b.Move(WithReview(t.Context(), preview), c.from, Selection{}, queueNamed(c.to)); !errors.Is(err, ErrDryRun) || preview.Expected != c.want {
				t.Errorf("%s: the preview is %+v, %v", c.from, preview.Expected, err)
			}
			if got, err := r.b.Move(WithReview(t.Context(), &Review{Force: c.force}), c.from, Selection{}, queueNamed(c.to)); got != c.want || err != nil {
				t.Errorf("%s: moved %+v, %v", c.from, got, err)
			}
		}
	})
}
