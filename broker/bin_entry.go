package broker

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/store"
)

// removalBins tracks the bin entries that collect individually removed messages. Each queue and
// user has one entry per minute. The lock is not held while the log creates an entry, because that
// blocks for as long as there is no quorum.
type removalBins struct {
	sync.Mutex
	all map[removalKey]*removalBin

	arriving atomic.Int64 // bytes that running requests are moving to the bin
}

type removalKey struct {
	queue store.QueueID
	user  string
}

type removalBin struct {
	since   time.Time
	created chan struct{} // closed when the log has returned the outcome
	id      store.QueueID // valid after created is closed; 0 if the creation failed
}

// removalBinAge is how long removed messages go to the same bin entry.
const removalBinAge = time.Minute

// find returns the bin entry for messages that are removed now. It creates the entry in the log if
// necessary.
func (p *removalBins) find(ctx context.Context, r *master, box *mailbox) (store.QueueID, error) {
	return p.findOrCreate(ctx, r, box.id, func(user string, wall int64) (store.QueueID, error) {
		var b store.Batch
		b.Bin(box.id, store.HowRemoved, user, wall)
		out, err := r.proposeAndWait(ctx, "remove", &b, nil)
		return out.Bin, queueOpError("remove", box, out, err)
	})
}

// findForJobs is find for scheduled messages. A bin entry takes its name from a queue, so a queue with
// the name removedJobs exists for a moment.
func (p *removalBins) findForJobs(ctx context.Context, r *master) (store.QueueID, error) {
	return p.findOrCreate(ctx, r, 0, func(user string, wall int64) (store.QueueID, error) {
		for {
			var create, b store.Batch
			create.CreateQueue(store.KindQueue, removedJobs, nil)
			out, err := r.proposeAndWait(r.ctx, "remove job", &create, nil)
			if err != nil {
				return 0, err
			}
			b.Bin(out.Queue, store.HowRemoved, user, wall)
			b.DeleteIdle(out.Queue)
			if out, err = r.proposeAndWait(r.ctx, "remove job", &b, nil); err != nil || out.Bin != 0 {
				return out.Bin, err
			}
		}
	})
}

func (p *removalBins) findOrCreate(ctx context.Context, r *master, from store.QueueID, create func(user string, wall int64) (store.QueueID, error)) (store.QueueID, error) {
	const op = "remove"
	key := removalKey{from, userOf(ctx)}
	for {
		entry, owned := p.claim(key, r.cfg.Now())
		if owned {
			id, err := create(key.user, entry.since.UnixMilli())
			p.complete(key, entry, id, err)
			return id, err
		}
		select {
		case <-entry.created:
			if _, exists := r.cfg.Store.Discarded(entry.id); exists {
				return entry.id, nil
			}
			p.forget(key, entry) // the entry was deleted in the meantime, or its creation failed
		case <-ctx.Done():
			return 0, &Error{Kind: KindUnknown, Op: op, Err: ctx.Err()}
		}
	}
}

// claim returns the current entry for a key. If owned is true, the entry is new and the caller must
// create it in the log.
func (p *removalBins) claim(key removalKey, now time.Time) (entry *removalBin, owned bool) {
	p.Lock()
	defer p.Unlock()
	for k, old := range p.all {
		if age := now.Sub(old.since); age < 0 || age >= removalBinAge {
			delete(p.all, k)
		}
	}
	if known := p.all[key]; known != nil {
		return known, false
	}
	entry = &removalBin{since: now, created: make(chan struct{})}
	if p.all == nil {
		p.all = map[removalKey]*removalBin{}
	}
	p.all[key] = entry
	return entry, true
}

func (p *removalBins) forget(key removalKey, entry *removalBin) {
	p.Lock()
	defer p.Unlock()
	if p.all[key] == entry {
		delete(p.all, key)
	}
}

// complete records the result of creating an entry, and wakes the goroutines that wait for it.
func (p *removalBins) complete(key removalKey, entry *removalBin, id store.QueueID, err error) {
	p.Lock()
	defer p.Unlock()
	if err == nil && id != 0 {
		entry.id = id
	} else if p.all[key] == entry {
		delete(p.all, key)
	}
	close(entry.created)
}
