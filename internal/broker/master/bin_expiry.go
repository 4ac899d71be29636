package master

import (
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/internal/storage/store"
)

const (
	binPeriod       = time.Second // shortest time between two scans of the bin
	binScanFactor   = 50          // the pause between scans is at least this multiple of the last scan's duration, because the bin may have many entries
	binMinFreeSpace = 64 << 20    // the bin is emptied when the disks have fewer free bytes for clients for binFullWait
	maxBinEntries   = 100_000     // limit on bin entries, which every node keeps in memory; a script that deletes queues can create this many
)

// binGrace is how long no request may displace an entry from a full bin.
const binGrace = time.Hour

// binFullWait is the time for a node with free space to restart, or for an operator to free space.
const binFullWait = 10 * time.Minute

// limit returns the size limit of the bin in bytes, or 0 if the bin is disabled.
func (rb *recycleBin) limit() int64 {
	ms := rb.master
	switch n := ms.cfg.Bin.Bytes; {
	case ms.cfg.Bin.Keep <= 0:
		return 0
	case n > 0:
		return n
	}
	return ms.cfg.Limits.Store / 10
}

// checkSpace returns the reason why the bin cannot take further bytes, of which copied bytes need new disk
// space. Running requests add arriving bytes.
func (rb *recycleBin) checkSpace(bytes, copied, arriving int64) error {
	ms := rb.master
	if rb.diskNeedsSpace(0) {
		return errors.New("the disk is full")
	}
	if rb.diskNeedsSpace(copied) {
		return fmt.Errorf("the disk is too full for a copy of %d bytes", copied)
	}
	free := rb.limit() - arriving
	for _, q := range ms.cfg.Store.InBin() {
		if ms.cfg.Now().Sub(time.UnixMilli(q.Binned.Wall)) < min(binGrace, ms.cfg.Bin.Keep) {
			free -= int64(q.Bytes)
		}
	}
	if bytes > free {
		return fmt.Errorf("they have %d bytes, and binLimit leaves %d", bytes, max(free, 0))
	}
	return nil
}

// fitsInHalf reports whether the bin is at most half full with further bytes.
func (rb *recycleBin) fitsInHalf(bytes int64) bool {
	for _, q := range rb.master.cfg.Store.InBin() {
		bytes += int64(q.Bytes)
	}
	return bytes <= rb.limit()/2
}

// diskNeedsSpace reports whether the disks are too full to keep the bin after a write of further bytes. It uses
// the measured space, because the estimate of flow control can be gigabytes too low after a move of large messages.
func (rb *recycleBin) diskNeedsSpace(further int64) bool {
	return rb.master.cfg.Room != nil && rb.master.cfg.Room().Store < rb.minFreeSpace()+further
}

// minFreeSpace returns the free disk space below which the bin gives way. It exceeds the disk's reserve, at which senders stop.
func (rb *recycleBin) minFreeSpace() int64 {
	return max(binMinFreeSpace, 2*rb.master.usage.store.diskReserve.Load())
}

// disksStayFull reports whether the cluster has needed the space of the bin at every scan for binFullWait.
// It keeps the time of the first such scan in since.
func (rb *recycleBin) disksStayFull(since *time.Time) bool {
	if !rb.diskNeedsSpace(0) || rb.master.cfg.Room().Elsewhere {
		*since = time.Time{}
		return false
	}
	now := rb.master.cfg.Now()
	if since.IsZero() {
		*since = now
	}
	return now.Sub(*since) >= binFullWait
}

// expiryLoop deletes bin entries that have expired or whose space is needed, until the node
// stops being master.
func (rb *recycleBin) expiryLoop() {
	ms := rb.master
	var fullSince time.Time
	t := time.NewTimer(binPeriod)
	defer t.Stop()
	for {
		select {
		case <-ms.ctx.Done():
			return
		case <-t.C:
			began := time.Now()
			batch := rb.expiry(ms.cfg.Store.InBin(), rb.disksStayFull(&fullSince))
			ms.retained.selectors.prune()
			pause := max(binPeriod, binScanFactor*time.Since(began))
			if batch.Len() > 0 {
				if _, err := ms.proposeAndWait(ms.ctx, "empty the bin", batch, nil); err != nil {
					ms.logFailure(err, "Cannot delete expired bin entries")
				}
			}
			t.Reset(pause)
		}
	}
}

// expiry returns the batch that deletes the expired entries among all. An entry that was empty stays
// if a message reaches it first, because the message has not had its time in the bin.
func (rb *recycleBin) expiry(all []store.QueueInfo, disksFull bool) *store.Batch {
	batch, ids := new(store.Batch), rb.expired(all, disksFull)
	for i := 0; len(ids) > 0 && batch.Len() < maxBatchOps; i++ { // the next scan finds the rest
		if all[i].ID != ids[0] {
			continue
		}
		if ids = ids[1:]; all[i].Depth == 0 {
			batch.DeleteIdle(all[i].ID)
		} else {
			batch.DeleteQueue(all[i].ID)
		}
	}
	return batch
}

// expired selects the bin entries to delete from all, which is sorted oldest first, and
// keeps that order. An entry that by itself exceeds the size limit of the bin is deleted, and does not
// cause the deletion of other entries.
//
// Messages can arrive after a request has checked the limit. The entries of the last binGrace may
// therefore exceed the limit, by at most the size of the store.
func (rb *recycleBin) expired(all []store.QueueInfo, disksFull bool) (ids []store.QueueID) {
	ms := rb.master
	limit := rb.limit()
	total, sum, early := int64(0), int64(0), uint64(0)
	for i := range all {
		total += int64(all[i].Bytes)
		if n := int64(all[i].Bytes); n <= limit {
			sum += n
		}
	}
	now := ms.cfg.Now()
	for i := range all {
		q := &all[i]
		age := now.Sub(time.UnixMilli(q.Binned.Wall))
		late := age >= ms.cfg.Bin.Keep || q.Depth == 0 && age >= 2*removalBinAge
		due := late || disksFull || len(all)-i > maxBinEntries
		switch {
		case !due && age < binGrace && total-limit <= ms.cfg.Limits.Store:
			continue
		case int64(q.Bytes) > limit:
		case due || sum > limit:
			sum -= int64(q.Bytes)
		default:
			continue
		}
		total -= int64(q.Bytes)
		if ids = append(ids, q.ID); !late {
			early += q.Depth
		}
	}
	if early > 0 {
		ms.cfg.Logger.Warn("Deleting messages from the bin before binTime: the bin or the disk is full", "messages", early, "binLimit", limit)
	}
	return ids
}
