package master

import (
	"context"
	"slices"
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/storage/store"
)

// A lowLevelStore has a log from below store.PreviousLevel.
type lowLevelStore struct{ Store }

func (lowLevelStore) Level() uint64 { return store.PreviousLevel - 1 }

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
	cfg.Store = refusingStore{lowLevelStore{r.st}}
	wantKind(t, New(cfg).Start(context.Background()), broker.KindNotMaster)
	r.startMaster()
}

// Below the format level, a master that ignores handovers and markers may have served in between.
func TestFirstMasterDistrustsRecordsOfEarlierTerms(t *testing.T) {
	for name, c := range map[string]struct {
		termBetween   bool
		messages      int64
		subscriptions []string
	}{
		"previous term": {false, 1, nil},
		"earlier term":  {true, 0, []string{"a:d"}},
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
			r.cfg.Store = lowLevelStore{r.st}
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
