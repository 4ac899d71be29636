package master

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/storage/store"
)

// removalBins tracks the bin entries that collect removed messages. Each request has its own. Policies, applications
// and scripts remove messages one by one, so they share an entry for each queue, user and minute. The lock is not held
// while the log creates an entry, because that blocks for as long as there is no quorum.
type removalBins struct {
	sync.Mutex
	all  map[removalKey]*removalBin
	busy []store.QueueID // the entry of each running removal or restore
}

type removalKey struct {
	queue   store.QueueID
	user    string
	request *Review // nil: the entry is shared
	exit    *exit   // instead of request, for the non-persistent messages of a purge or deletion
}

func (k removalKey) shared() bool { return k.request == nil && k.exit == nil }

// keyFor returns the key of a removal from a queue.
func keyFor(ctx context.Context, from store.QueueID) removalKey {
	key := removalKey{queue: from, user: userOf(ctx)}
	if v, ok := ctx.Value(reviewKey{}).(*Review); ok && !v.routine {
		key.request = v
	}
	return key
}

// maxOwnBins is how many requests of one user get their own entries within removalBinAge. More requests come from a script,
// whose entries would push older ones out of the bin.
const maxOwnBins = 20

type removalBin struct {
	since   time.Time
	created chan struct{} // closed when the log has returned the outcome
	id      store.QueueID // valid after created is closed; 0 if the creation failed
}

// removalBinAge is the longest time for which removed messages go to the same bin entry.
const removalBinAge = time.Minute

// find returns the bin entry for messages that are removed now. It creates the entry in the log if
// necessary. Broker.Forget refuses the entry until the caller has called release.
func (rb *recycleBin) find(ctx context.Context, box *mailbox) (store.QueueID, error) {
	return rb.findOrCreate(ctx, keyFor(ctx, box.id), func(user string, wall int64) (store.QueueID, error) {
		return rb.create(ctx, box, store.HowRemoved, user, wall)
	})
}

// findVolatile is find for the non-persistent messages of a purge or deletion. It sets the time of x, which makes them
// a part of its binEntry.
func (rb *recycleBin) findVolatile(ctx context.Context, x *exit) (store.QueueID, error) {
	how := store.HowDeletedVolatile
	if x.reason == ledger.Purged {
		how = store.HowPurgedVolatile
	}
	return rb.findOrCreate(ctx, removalKey{queue: x.box.id, user: x.user, exit: x}, func(user string, wall int64) (store.QueueID, error) {
		x.wall = cmp.Or(x.wall, wall)
		return rb.create(ctx, x.box, how, user, x.wall)
	})
}

func (rb *recycleBin) create(ctx context.Context, box *mailbox, how store.How, user string, wall int64) (store.QueueID, error) {
	var b store.Batch
	b.Bin(box.id, how, user, wall)
	out, err := rb.master.proposeAndWait(ctx, "remove", &b, nil)
	return out.Bin, queueOpError("remove", box, out, err)
}

// findForJobs is find for scheduled messages. A bin entry takes its name from a queue, so a queue with
// the name removedJobs exists for a moment.
func (rb *recycleBin) findForJobs(ctx context.Context) (store.QueueID, error) {
	ms := rb.master
	return rb.findOrCreate(ctx, keyFor(ctx, 0), func(user string, wall int64) (store.QueueID, error) {
		for {
			var create, b store.Batch
			create.CreateQueue(store.KindQueue, removedJobs, nil)
			out, err := ms.proposeAndWait(ms.ctx, "remove job", &create, nil)
			if err != nil {
				return 0, err
			}
			b.Bin(out.Queue, store.HowRemoved, user, wall)
			b.DeleteIdle(out.Queue)
			if out, err = ms.proposeAndWait(ms.ctx, "remove job", &b, nil); err != nil || out.Bin != 0 {
				return out.Bin, err
			}
		}
	})
}

func (rb *recycleBin) findOrCreate(ctx context.Context, key removalKey, create func(user string, wall int64) (store.QueueID, error)) (store.QueueID, error) {
	const op = "remove"
	for {
		entry, owned := rb.removals.claim(&key, rb.master.cfg.Now())
		if owned {
			id, err := create(key.user, entry.since.UnixMilli())
			if err != nil {
				id = 0
			}
			rb.removals.complete(key, entry, id)
			return id, err
		}
		select {
		case <-entry.created:
			if _, exists := rb.master.cfg.Store.Discarded(entry.id); exists && rb.removals.join(key, entry) {
				return entry.id, nil
			}
			rb.removals.forget(key, entry) // the entry was closed or deleted in the meantime, or its creation failed
		case <-ctx.Done():
			return 0, &broker.Error{Kind: broker.KindUnknown, Op: op, Err: ctx.Err()}
		}
	}
}

// claim returns the current entry for a key. If owned is true, the entry is new and the caller must
// create it in the log. claim makes the key a shared one if the user has maxOwnBins.
func (p *removalBins) claim(key *removalKey, now time.Time) (entry *removalBin, owned bool) {
	p.Lock()
	defer p.Unlock()
	own := 0
	for k, old := range p.all {
		if age := now.Sub(old.since); age < 0 || age >= removalBinAge {
			delete(p.all, k)
		} else if k.request != nil && k.user == key.user {
			own++
		}
	}
	if p.all[*key] == nil && own >= maxOwnBins {
		key.request = nil
	}
	if known := p.all[*key]; known != nil {
		return known, false
	}
	entry = &removalBin{since: now, created: make(chan struct{})}
	put(&p.all, *key, entry)
	return entry, true
}

// closeShared makes later requests create new entries. A running request keeps its entry.
func (p *removalBins) closeShared() {
	p.Lock()
	defer p.Unlock()
	maps.DeleteFunc(p.all, func(key removalKey, _ *removalBin) bool { return key.shared() })
}

// join adds a removal to an entry, unless the entry has been closed.
func (p *removalBins) join(key removalKey, entry *removalBin) bool {
	p.Lock()
	defer p.Unlock()
	if p.all[key] != entry {
		return false
	}
	p.busy = append(p.busy, entry.id)
	return true
}

// hold makes Broker.Forget refuse an entry until release.
func (p *removalBins) hold(id store.QueueID) {
	p.Lock()
	defer p.Unlock()
	p.busy = append(p.busy, id)
}

// release ends a removal or restore. It ignores the id 0.
func (p *removalBins) release(id store.QueueID) {
	p.Lock()
	defer p.Unlock()
	if i := slices.Index(p.busy, id); i >= 0 {
		p.busy = slices.Delete(p.busy, i, i+1)
	}
}

// closeIdle keeps later removals out of an entry, and reports whether no removal or restore is still using it.
func (p *removalBins) closeIdle(id store.QueueID) bool {
	p.Lock()
	defer p.Unlock()
	maps.DeleteFunc(p.all, func(_ removalKey, entry *removalBin) bool { return entry.id == id })
	return !slices.Contains(p.busy, id)
}

func (p *removalBins) forget(key removalKey, entry *removalBin) {
	p.Lock()
	defer p.Unlock()
	if p.all[key] == entry {
		delete(p.all, key)
	}
}

// complete records the result of creating an entry, and wakes the goroutines that wait for it.
func (p *removalBins) complete(key removalKey, entry *removalBin, id store.QueueID) {
	p.Lock()
	defer p.Unlock()
	if id != 0 {
		entry.id, p.busy = id, append(p.busy, id)
	} else if p.all[key] == entry {
		delete(p.all, key)
	}
	close(entry.created)
}
