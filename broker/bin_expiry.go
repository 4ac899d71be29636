package broker

import (
	"time"

	"github.com/quorate/quorate/store"
)

const (
	binPeriod       = time.Second // between two looks at the bin …
	binScanFactor   = 50          // … or that many times as long as the last one took: there may be many discards
	binMinFreeSpace = 64 << 20    // bytes that the disks leave for clients below which the bin gives its room back
	maxBinEntries   = 100_000     // discards. Every node has them in memory, as it has queues, and a script may delete that many
)

// keepBin ends what is in the bin when its time is over, or its room is wanted, until the reign ends.
func (r *master) binExpiryLoop() {
	t := time.NewTimer(binPeriod)
	defer t.Stop()
	for {
		select {
		case <-r.ctx.Done():
			return
		case <-t.C:
			began := time.Now()
			ids := r.expiredBinEntries(r.cfg.Store.InBin())
			pause := max(binPeriod, binScanFactor*time.Since(began))
			r.deleteBinEntries(ids)
			t.Reset(pause)
		}
	}
}

// empty ends discards for good.
func (r *master) deleteBinEntries(ids []store.QueueID) {
	var batch store.Batch
	for _, id := range ids {
		batch.DeleteQueue(id)
	}
	if batch.Len() > 0 {
		if _, err := r.proposeAndWait(r.ctx, "empty the bin", &batch, nil); err != nil {
			r.logFailure(err, "cannot give back the room of what was deleted")
		}
	}
}

// binLimit returns how many bytes the bin has at most: 0 where nothing is kept.
func (r *master) binLimit() int64 {
	older := r.cfg.Older != nil && r.cfg.Store.Level() < store.BatchVersion && r.cfg.Older() != nil
	switch n := r.cfg.Bin.Bytes; {
	case r.cfg.Bin.Keep <= 0 || older:
		return 0
	case n > 0:
		return n
	}
	return r.cfg.Limits.Store / 10
}

// overdue chooses what has to go. all begins with the oldest. What the bin has no room for even alone goes
// before anything else.
func (r *master) expiredBinEntries(all []store.QueueInfo) (ids []store.QueueID) {
	limit := r.binLimit()
	sum, early := int64(0), uint64(0)
	for i := range all {
		if n := int64(all[i].Bytes); n <= limit {
			sum += n
		}
	}
	tight := r.usage.store.disk.Load() < binMinFreeSpace
	now := r.cfg.Now()
	for i := range all {
		q := &all[i]
		age := now.Sub(time.UnixMilli(q.Binned.Wall))
		late := age >= r.cfg.Bin.Keep || q.Depth == 0 && age >= 2*removalBinAge
		switch {
		case int64(q.Bytes) > limit:
		case late || tight || sum > limit || len(all)-i > maxBinEntries:
			sum -= int64(q.Bytes)
		default:
			continue
		}
		if ids = append(ids, q.ID); !late {
			early += q.Depth
		}
	}
	if early > 0 {
		r.cfg.Logger.Warn("Deleting messages from the bin before binTime: the bin or the disk is full", "messages", early, "binLimit", limit)
	}
	return ids
}
