package master

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/memdisk"
)

// Two transfers keep each message of a mixed backlog once and in order. A consumer with a selector
// has taken messages from the middle of the spill, and has acknowledged some of them.
func TestHandoverOfMixedBacklog(t *testing.T) {
	for _, prioritized := range []bool{false, true} {
		spill, err := store.OpenSpill("spill", store.SpillOptions{FS: memdisk.New()})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { spill.Close() })
		r := newRig(t, func(c *Config) {
			c.Spill = spill
			c.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) { p.PendingBytes, p.Prioritized = 8<<10, prioritized })}
		})
		q, a, random := queueNamed("q"), r.connect(""), rand.New(rand.NewPCG(1, 2))
		var pending []*message.Message
		selected := 0
		for i := range 1500 {
			m := persistent(q, fmt.Sprint(i))
			m.Persistent, m.Priority = random.IntN(10) == 0, uint8(random.IntN(10))
			if random.IntN(30) == 0 {
				m.CorrelationID = "selected"
				selected++
			} else if random.IntN(5) == 0 {
				m.GroupID = fmt.Sprint(random.IntN(3))
			}
			a.send(m, nil)
			pending = append(pending, m)
		}
		a.subscribe(broker.Spec{Destination: q, Selector: "JMSCorrelationID = 'selected'"})
		tx, err := a.c.Begin()
		if err != nil {
			t.Fatal(err)
		}
		for i := range selected {
			switch d := await(t, a.got); i % 3 {
			case 0:
				ack(t, d, false)
				pending = slices.DeleteFunc(pending, func(m *message.Message) bool { return m.ID == d.Message.ID })
			case 1:
				d.Sub.Ack(d, false, tx, nil)
			}
		}
		for range 2 {
			if report := r.transfer(); report.Discarded != 0 {
				t.Fatalf("got %+v", report)
			}
		}
		if prioritized {
			slices.SortStableFunc(pending, func(a, b *message.Message) int { return cmp.Compare(b.Priority, a.Priority) })
		}
		b := r.connect("")
		b.subscribe(broker.Spec{Destination: q, Prefetch: 10})
		for _, m := range pending {
			ack(t, b.expect(string(m.Body))[0], false)
		}
		b.nothing(r)
	}
}

// A slowSpill takes time for each read, so it needs virtual time.
type slowSpill struct{ Spill }

func (s slowSpill) Load(key uint64, after store.SpillPlace, n, maxBytes int) ([]store.Spilled, error) {
	time.Sleep(10 * time.Millisecond)
	return s.Spill.Load(key, after, n, maxBytes)
}

// An expiry scan takes its pages out of the spill, and continues without a dispatch.
func TestHandoverDuringAnExpiryScan(t *testing.T) {
	simulate(t, "", func(t *testing.T) {
		const n = 40
		r, _ := spillRig(t, 1, func(c *Config) {
			c.Spill = slowSpill{c.Spill}
			p := &c.Policies.Default.Policy
			p.DeadLetter.ProcessNonPersistent, p.ExpirePeriod, p.ExpirePage = policy.KeepAll, time.Second, 1
		})
		a := r.connect("")
		for i := range n {
			m := volatileMessage(queueNamed("q"), fmt.Sprint(i))
			m.Expiration = time.Now().UnixMilli() + 500
			a.send(m, nil)
		}
		time.Sleep(time.Second + time.Millisecond)
		report := r.transfer()
		time.Sleep(5 * time.Second)
		if got := r.depth(queueNamed(dlq)); got != n || report.Discarded != 0 {
			t.Errorf("got %d dead letters, want %d: %+v", got, n, report)
		}
	})
}

func TestHandoverKeepsTheFlagOfASpilledResend(t *testing.T) {
	simulate(t, "", func(t *testing.T) {
		r, _ := spillRig(t, 1, nil)
		q, a := queueNamed("q"), r.connect("")
		a.send(volatileMessage(q, "first").With("first", true), nil)
		m := volatileMessage(q, "resent")
		m.Wire = &message.Wire{Resent: true}
		a.send(m, nil)
		a.subscribe(broker.Spec{Destination: q, Selector: "first = TRUE"})
		ack(t, a.expect("first")[0], false)
		r.transfer()
		b := r.connect("")
		b.subscribe(broker.Spec{Destination: q})
		if !b.expect("resent")[0].Redelivered {
			t.Error("the message lacks the redelivered flag")
		}
	})
}

// A move from memory to a temporary queue needs no log entry, so only the fence keeps it out of the export.
func TestUnloggedMoveStopsAtTheFence(t *testing.T) {
	simulate(t, "", func(t *testing.T) {
		r := newRig(t, nil)
		q, a := queueNamed("q"), r.connect("")
		a.sendVolatile(q, "m")
		m, box, _ := r.b.lookupQueue("move", q.Name)
		forward, result := forwardTo(m, "move", q, a.temp(message.TempQueue, "t")), make(chan Change)
		go func() {
			z := &bulkOp{box: box, reason: ledger.Moved, to: func(ctx context.Context, m *message.Message) (*outgoing, error) {
				time.Sleep(time.Second)
				return forward(ctx, m)
			}}
			c, _ := z.run(t.Context(), "move", Selection{})
			result <- c
		}()
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := r.b.HandOver(ctx); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		r.failover()
		if c := <-result; c.Done != 0 {
			t.Errorf("the move was confirmed after the export: %+v", c)
		}
		b := r.connect("")
		b.subscribe(broker.Spec{Destination: q})
		b.expect("m")
	})
}
