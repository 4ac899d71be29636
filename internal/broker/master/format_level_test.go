package master

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/storage/store"
)

// A storeAtLevel reports a fixed format level.
type storeAtLevel struct {
	Store
	level uint64
}

func (s storeAtLevel) Level() uint64 { return s.level }

// A refusingStore refuses all proposals, as after the loss of leadership.
type refusingStore struct{ Store }

func (refusingStore) Propose(_ *store.Batch, done func(store.Result, error)) {
	done(store.Result{}, store.ErrRefused)
}

func TestFirstMasterLogsTheFormatLevel(t *testing.T) {
	r := newRig(t, nil)
	if level := r.st.Level(); level != store.FormatLevel {
		t.Fatalf("the master serves at format level %d, want %d", level, store.FormatLevel)
	}
	r.b.Stop(broker.ErrUnknown)
	cfg := r.cfg
	cfg.Store = refusingStore{storeAtLevel{r.st, store.PreviousLevel - 1}}
	wantKind(t, New(cfg).Start(context.Background()), broker.KindNotMaster)
	r.startMaster()
}

func TestLevelRisesWhenTheLastMemberIsUpgraded(t *testing.T) {
	simulate(t, "mixed cluster", func(t *testing.T) {
		const raised = "All nodes are upgraded"
		var upgraded atomic.Bool
		var log logBuffer
		r := newRig(t, nil)
		r.cfg.Store, r.cfg.MembersUpgraded, r.cfg.Logger = storeAtLevel{r.st, store.FormatLevel - 1}, upgraded.Load, log.logger()
		r.failover()
		<-time.After(time.Minute)
		if log.count(raised) > 0 {
			t.Fatal("the master has raised the level before all members could read it")
		}
		upgraded.Store(true)
		r.until("the master raises the level", func() bool { return log.count(raised) == 1 })
	})
}

// Below handoverLevel, a master that ignores handovers and markers may have served in between.
func TestFirstMasterDistrustsRecordsOfEarlierTerms(t *testing.T) {
	for name, c := range map[string]struct {
		level         uint64
		termBetween   bool
		messages      int64
		subscriptions []string
	}{
		"previous term":                 {handoverLevel - 1, false, 1, nil},
		"earlier term":                  {handoverLevel - 1, true, 0, []string{"a:d"}},
		"earlier term at handoverLevel": {handoverLevel, true, 1, nil},
	} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, nil)
			r.connect("").sendVolatile(queueNamed("q"), "handed over")
			m := r.b.current()
			var b store.Batch
			(&backfill{master: m}).mark(&b, "a:d")
			b.CreateQueue(store.KindSubscription, "a:d", &store.Subscription{Client: "a", Name: "d", Topic: "t"})
			r.must(m.proposeBatch(&b).wait(t.Context()))
			r.export()
			if c.termBetween {
				var term store.Batch
				r.log.term++
				term.BeginTerm(r.log.term, 2, 1000)
				r.must(m.proposeBatch(&term).wait(t.Context()))
			}
			r.cfg.Store = storeAtLevel{r.st, c.level}
			r.failover()
			if n := r.b.VolatileMessages(); n != c.messages {
				t.Errorf("the master has %d non-persistent messages, want %d", n, c.messages)
			}
			if got := r.storedSubscriptions(); !slices.Equal(got, c.subscriptions) {
				t.Errorf("the store has the subscriptions %q, want %q", got, c.subscriptions)
			}
		})
	}
}
