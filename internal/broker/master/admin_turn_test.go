package master

import (
	"context"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// occupy takes the overdraft of operators' requests.
func (r *rig) occupy() *budget.Hold {
	h := r.b.Budget().Hold(budget.Operate, nil)
	r.must(h.Resize(math.MaxInt))
	return h
}

func inBackground(f func() error) <-chan error {
	ended := make(chan error, 1)
	go func() { ended <- f() }()
	synctest.Wait()
	return ended
}

func TestOperatorsReadBodiesWithinTheBudget(t *testing.T) {
	all, to := Selection{}, queueNamed("to")
	for name, c := range map[string]struct {
		stored, waits bool
		request       func(context.Context, *Broker) error
	}{
		"copy":           {true, true, func(ctx context.Context, b *Broker) error { return errorOnly(b.Copy(ctx, "q", all, to)) }},
		"move":           {true, true, func(ctx context.Context, b *Broker) error { return errorOnly(b.Move(ctx, "q", all, to)) }},
		"retry":          {true, true, func(ctx context.Context, b *Broker) error { return errorOnly(b.Retry(ctx, "q")) }},
		"remove stored":  {true, false, func(ctx context.Context, b *Broker) error { return errorOnly(b.Remove(ctx, "q", all)) }},
		"remove spilled": {false, true, func(ctx context.Context, b *Broker) error { return errorOnly(b.Remove(ctx, "q", all)) }},
	} {
		simulate(t, name, func(t *testing.T) {
			r, _ := spillRig(t, 4000, func(c *Config) { c.Limits.Budget = budget.New(0) })
			a := r.connect("a")
			for i := range 3 {
				m := numbered(queueNamed("q"), i)
				m.Persistent, m.Body = c.stored, make([]byte, browseBytes+1)
				a.send(m, nil)
			}
			r.quiet()
			other := r.occupy()
			ctx, cancel := context.WithCancel(t.Context())
			canceled := inBackground(func() error { return c.request(ctx, r.b) })
			ended := inBackground(func() error { return c.request(t.Context(), r.b) })
			if waits := len(ended) == 0; waits != c.waits {
				t.Errorf("the request waits for memory: %v", waits)
			}
			cancel()
			if err := await(t, canceled); (err != nil) != c.waits {
				t.Errorf("the canceled request: %v", err)
			}
			other.Release()
			r.must(await(t, ended))
			r.occupy().Release()
		})
	}
}

func errorOnly[T any](_ T, err error) error { return err }

func TestRestoreReadsJobsWithinTheBudget(t *testing.T) {
	simulate(t, "job", func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.Bin.Keep = time.Hour })
		m := persistent(queueNamed("q"), "later")
		m.Properties = append(m.Properties, message.Property{Name: "AMQ_SCHEDULED_DELAY", Value: int64(3_600_000)})
		r.connect("a").send(m, nil)
		jobs, err := r.b.Jobs(store.JobPos{}, 1)
		r.must(err)
		r.must(r.b.RemoveJob(t.Context(), jobs[0].ID))
		other := r.occupy()
		ended := inBackground(func() error { return errorOnly(r.b.RestoreFromBin(t.Context(), r.b.InBin()[0].ID)) })
		if len(ended) > 0 {
			t.Error("the job was read without memory")
		}
		other.Release()
		r.must(await(t, ended))
	})
}

// A waiting request may be the one that makes room in a full store.
func TestBlockedCopyYieldsItsMemory(t *testing.T) {
	simulate(t, "full store", func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.Limits = Limits{Budget: budget.New(0), Store: 400 << 10, SendTimeout: time.Hour} })
		a := r.connect("a")
		for range 2 {
			a.send(persistent(queueNamed("q"), strings.Repeat("x", 70<<10)), nil)
		}
		copied := inBackground(func() error {
			for {
				if _, err := r.b.Copy(t.Context(), "q", Selection{}, queueNamed("to")); err != nil {
					return err
				}
				time.Sleep(time.Second) // lets the broker measure the store
			}
		})
		if time.Sleep(time.Minute); len(copied) > 0 {
			t.Fatalf("the copy has ended although no request was waiting: %v", <-copied)
		}
		r.occupy().Release()
		if err := await(t, copied); err == nil || !strings.Contains(err.Error(), "broker.memory") {
			t.Errorf("the copy: %v", err)
		}
	})
}

// A transfer does not pass on withheld messages, and other senders wait for them.
func TestDeletionWithholdsNoMessageWhileItWaitsForMemory(t *testing.T) {
	simulate(t, "transfer", func(t *testing.T) {
		r, _ := spillRig(t, 1, withBin)
		c, q := r.connect(""), queueNamed("q")
		c.sendVolatile(q, "1")
		defer r.occupy().Release()
		resume := r.log.pause()
		ended := inBackground(func() error { return r.b.Delete(t.Context(), "q") })
		r.log.step() // creates the bin entry
		synctest.Wait()
		c.sendVolatile(q, "2", "3") // are spilled during the first pass
		synctest.Wait()
		resume()
		synctest.Wait()
		c.sendVolatile(q, "4")
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if report, err := r.b.HandOver(ctx); err != nil || report.Discarded > 0 {
			t.Fatalf("the transfer: %+v, %v", report, err)
		}
		r.failover()
		r.wantBodies("q", "4")
		r.wantInBin(3)
		r.must(await(t, ended))
	})
}

// A new machine would give the selected place to another non-persistent message.
func TestWaitingRequestKeepsItsPlaces(t *testing.T) {
	for _, name := range []string{"move", "copy"} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, nil)
			c, q, to := r.connect("c"), queueNamed("q"), queueNamed("to")
			r.must(r.b.Create(t.Context(), to))
			c.sendVolatile(q, "selected")
			page, err := r.b.Browse(t.Context(), "q", Question{})
			r.must(err)
			s, other := Selection{Places: []Place{page.Messages[0].Place}}, r.occupy()
			ended := inBackground(func() error {
				if name == "copy" {
					return errorOnly(r.b.Copy(t.Context(), "q", s, to))
				}
				return errorOnly(r.b.Move(t.Context(), "q", s, to))
			})
			c.subscribe(broker.Spec{Destination: q})
			ack(t, c.expect("selected")[0], false)
			c.c.Close()
			time.Sleep(expiryPeriod + time.Second)
			r.connect("d").sendVolatile(q, "later")
			other.Release()
			r.must(await(t, ended))
			r.wantBodies("to")
		})
	}
}

// waitingCopy starts a copy of three spilled messages, which waits until other is released.
func waitingCopy(t *testing.T) (r *rig, other *budget.Hold, copied <-chan error) {
	r, _ = spillRig(t, 1, withBin)
	r.connect("c").sendVolatile(queueNamed("q"), "1", "2", "3")
	r.quiet()
	other = r.occupy()
	return r, other, inBackground(func() error { return errorOnly(r.b.Copy(t.Context(), "q", Selection{}, queueNamed("to"))) })
}

// The deletion stops the dispatch and then waits for a turn, which the copy gets first.
func TestCopyAndDeletionDoNotBlockEachOther(t *testing.T) {
	simulate(t, "spilled", func(t *testing.T) {
		r, other, copied := waitingCopy(t)
		deleted := inBackground(func() error { return r.b.Delete(t.Context(), "q") })
		began := time.Now()
		other.Release()
		r.must(<-deleted)
		if err := <-copied; broker.KindOf(err) != broker.KindInvalidDestination || time.Since(began) >= time.Second {
			t.Errorf("the copy has ended after %v with %v", time.Since(began), err)
		}
		r.wantInBin(3)
	})
}

// The transfer waits for the purge, which waits for the turn of the copy.
func TestCopyDoesNotDelayATransfer(t *testing.T) {
	simulate(t, "spilled", func(t *testing.T) {
		r, other, copied := waitingCopy(t)
		purged := inBackground(func() error { return r.b.Purge(t.Context(), "q") })
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		began := time.Now()
		transferred := inBackground(func() error { return errorOnly(r.b.HandOver(ctx)) })
		other.Release()
		if r.must(<-transferred); time.Since(began) >= time.Second {
			t.Errorf("the transfer took %v", time.Since(began))
		}
		r.failover()
		if copyErr, purgeErr := <-copied, <-purged; broker.KindOf(copyErr) != broker.KindNotMaster || broker.KindOf(purgeErr) != broker.KindNotMaster {
			t.Errorf("the copy: %v; the purge: %v", copyErr, purgeErr)
		}
		r.wantBodies("q", "1", "2", "3")
	})
}
