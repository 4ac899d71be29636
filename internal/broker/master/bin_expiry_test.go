package master

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/storage/store"
)

// A bin that has just passed maxBinEntries expires as a whole when the disk is full, or after a long stop.
func TestExpiryOfMoreBinEntriesThanABatchHolds(t *testing.T) {
	ms := newRig(t, withBin).b.current()
	all := make([]store.QueueInfo, maxBinEntries+1)
	for i := range all {
		all[i] = store.QueueInfo{ID: store.QueueID(1000 + i), Depth: 1, Binned: new(store.Binned)}
	}
	batch := ms.bin.expiry(all, false)
	if batch.Len() == 0 {
		t.Fatal("no entry expires")
	}
	if err := ms.proposeBatch(batch).wait(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// withLargeMessages returns a rig with 4 MiB in the queue q. Its disk has 3 MiB more than the bin needs, less used.
func withLargeMessages(t *testing.T, used func(Store) int64) *rig {
	r := newRig(t, func(c *Config) {
		withBin(c)
		st := c.Store
		c.Room = func() FreeSpace { return FreeSpace{Store: binMinFreeSpace + 3<<20 - used(st)} }
	})
	c := r.connect("")
	for range 8 {
		m := persistent(queueNamed("q"), "large")
		m.Body = make([]byte, 1<<19)
		c.send(m, nil)
	}
	time.Sleep(3 * usagePeriod)
	return r
}

// Flow control charges the disk for bodies that a move does not even copy.
func TestMoveDoesNotEmptyTheBin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := withLargeMessages(t, func(Store) int64 { return 0 })
		r.must(errorOf(r.b.Remove(t.Context(), "q", Selection{Most: 1})))
		time.Sleep(binPeriod - scarcePeriod)
		r.must(errorOf(r.b.Move(t.Context(), "q", Selection{}, queueNamed("other"))))
		time.Sleep(binFullWait + 3*binPeriod)
		r.restoreAll(Change{Done: 1})
	})
}

func TestRestoreLeavesTheSpaceThatTheBinNeeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := withLargeMessages(t, func(st Store) int64 { return int64(min(len(st.InBin()), 1)) * st.Usage().Used })
		r.connect("").send(persistent(queueNamed("other"), "kept"), nil)
		r.must(r.b.Purge(t.Context(), "q"))
		r.must(r.b.Purge(t.Context(), "other"))
		c, err := r.b.RestoreFromBin(t.Context(), r.b.InBin()[0].ID)
		time.Sleep(binFullWait + 3*binPeriod)
		if in := r.b.InBin(); err != nil || c.Done == 0 || len(in) != 2 || int(in[0].Messages) != 8-c.Done {
			t.Errorf("after the restore of %+v (%v), the bin has %+v", c, err, in)
		}
	})
}

// A request that filled the disk would empty the bin, and so destroy its own messages too.
func TestRequestLeavesTheSpaceThatTheBinNeeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := withLargeMessages(t, func(Store) int64 { return 0 })
		wantKind(t, errorOf(r.b.Remove(t.Context(), "q", Selection{})), broker.KindResourceLimit)
		r.must(errorOf(r.b.Remove(t.Context(), "q", Selection{Most: 1})))
		r.must(r.b.Purge(t.Context(), "q")) // copies no stored message

		m := persistent(queueNamed("q"), "large")
		m.Persistent, m.Body = false, make([]byte, 4<<20)
		r.connect("").send(m, nil)
		wantKind(t, r.b.Purge(t.Context(), "q"), broker.KindResourceLimit)
		wantKind(t, r.b.Delete(t.Context(), "q"), broker.KindResourceLimit)
	})
}

// Each shortage gets the whole wait, whatever has happened before it.
func TestOnlyLastingShortageEmptiesTheBin(t *testing.T) {
	const almost = 10*time.Minute - time.Second
	now, full := time.UnixMilli(1e12), FreeSpace{Store: binMinFreeSpace - 1}
	ms := &master{cfg: &Config{Store: new(store.Store), Logger: slog.New(slog.DiscardHandler), Now: func() time.Time { return now }, Bin: Bin{Keep: 24 * time.Hour, Bytes: 100}}}
	ms.bin.master = ms
	all := []store.QueueInfo{{ID: 1, Depth: 1, Bytes: 10, Binned: &store.Binned{Wall: now.UnixMilli()}}}
	var since time.Time
	for i, step := range []struct {
		after   time.Duration
		free    FreeSpace
		emptied bool
	}{
		{0, full, false},
		{almost, full, false},
		{time.Second, FreeSpace{Store: binMinFreeSpace}, false},
		{time.Hour, full, false},
		{almost, FreeSpace{Elsewhere: true}, false},
		{time.Hour, FreeSpace{Elsewhere: true}, false},
		{time.Second, full, false},
		{almost, full, false},
		{time.Second, full, true},
	} {
		now, ms.cfg.Room = now.Add(step.after), func() FreeSpace { return step.free }
		if got := ms.bin.expired(all, ms.bin.disksStayFull(&since)); (len(got) > 0) != step.emptied {
			t.Errorf("step %d: deleted %v", i, got)
		}
	}
}
