package broker

import (
	"context"
	"sync"
	"time"

	"github.com/quorate/quorate/store"
)

// places are where removed messages go: one for each queue and user, for a minute. The lock is not held while the log
// makes one: without a quorum that takes as long as the quorum is away.
type removalBins struct {
	sync.Mutex
	all map[removalKey]*removalBin
}

type removalKey struct {
	queue store.QueueID
	user  string
}

type removalBin struct {
	since   time.Time
	created chan struct{} // closed when the log has answered
	id      store.QueueID // from then on; 0: there is no such place
}

// placeAge is how long removed messages go to the same place.
const removalBinAge = time.Minute

// find returns the place for what is removed now, made in the log if there is none.
func (p *removalBins) find(ctx context.Context, r *master, box *mailbox) (store.QueueID, error) {
	const op = "remove"
	key := removalKey{box.id, userOf(ctx)}
	for {
		entry, owned := p.claim(key, r.cfg.Now())
		if owned {
			var b store.Batch
			b.Bin(box.id, store.HowRemoved, key.user, entry.since.UnixMilli())
			out, err := r.proposeAndWait(ctx, op, &b, nil)
			err = queueOpError(op, box, out, err)
			p.complete(key, entry, out.Bin, err)
			return out.Bin, err
		}
		select {
		case <-entry.created:
			if _, exists := r.cfg.Store.Discarded(entry.id); exists {
				return entry.id, nil
			}
			p.forget(key, entry) // it was emptied since, or never made
		case <-ctx.Done():
			return 0, &Error{Kind: KindUnknown, Op: op, Err: ctx.Err()}
		}
	}
}

// claim returns the place that is there or being made; mine says that the caller has to make it.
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

// settle tells those who wait for a place what became of it.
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
