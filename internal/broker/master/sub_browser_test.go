package master

import (
	"runtime"
	"testing"
	"testing/synctest"
	"weak"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker"
)

func TestBrowserReadsLargeBodiesWithinTheBudget(t *testing.T) {
	for name, stored := range map[string]bool{"stored": true, "spilled": false} {
		simulate(t, name, func(t *testing.T) {
			memory := budget.New(0)
			r, _ := spillRig(t, 4000, func(c *Config) { c.Limits.Budget = memory })
			a, q := r.connect("a"), queueNamed("q")
			const count = 3
			for i := range count {
				m := numbered(q, i)
				m.Persistent, m.Body = stored, make([]byte, browseBytes+1+i)
				a.send(m, nil)
			}
			other := memory.Hold(budget.Browse, nil)
			if err := other.Resize(1); err != nil {
				t.Fatal(err)
			}
			r.quiet()
			a.subscribe(broker.Spec{Destination: q, Browser: true, Prefetch: 10})
			if synctest.Wait(); len(a.got) > 1 { // the first message may be in memory
				t.Errorf("%d messages were read without memory", len(a.got))
			}
			other.Release()
			for i := range count {
				if d := await(t, a.got); d.End || len(d.Message.Body) != browseBytes+1+i {
					t.Fatalf("message %d is missing or has another body", i)
				}
			}
			if !await(t, a.got).End {
				t.Error("a message was repeated")
			}
		})
	}
}

func TestQueueDoesNotKeepTheBrowsedPage(t *testing.T) {
	simulate(t, "stored", func(t *testing.T) {
		r := newRig(t, nil)
		r.connect("a").sends(queueNamed("q"), 1, 1)
		page, err := r.b.Browse(t.Context(), "q", Question{})
		r.must(err)
		seen := weak.Make(&page.Messages[0])
		synctest.Wait()
		if runtime.GC(); seen.Value() != nil {
			t.Error("the page is still in memory")
		}
	})
}
