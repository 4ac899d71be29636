package broker

import (
	"context"
	"sync"
	"time"

	"github.com/quorate/quorate/store"
)

// places are where removed messages go: one for each queue and user, for a minute. The lock is not held while the log
// makes one: without a quorum that takes as long as the quorum is away.
type places struct {
	sync.Mutex
	all map[placeKey]*binPlace
}

type placeKey struct {
	queue store.QueueID
	user  string
}

type binPlace struct {
	since time.Time
	made  chan struct{} // closed when the log has answered
	id    store.QueueID // from then on; 0: there is no such place
}

// placeAge is how long removed messages go to the same place.
const placeAge = time.Minute

// find returns the place for what is removed now, made in the log if there is none.
func (p *places) find(ctx context.Context, r *reign, box *mailbox) (store.QueueID, error) {
	const op = "remove"
	key := placeKey{box.id, userOf(ctx)}
	for {
		place, mine := p.claim(key, r.cfg.Now())
		if mine {
			var b store.Batch
			b.Bin(box.id, store.HowRemoved, key.user, place.since.UnixMilli())
			out, err := r.logged(ctx, op, &b, nil)
			err = there(op, box, out, err)
			p.settle(key, place, out.Bin, err)
			return out.Bin, err
		}
		select {
		case <-place.made:
			if _, there := r.cfg.Store.Discarded(place.id); there {
				return place.id, nil
			}
			p.forget(key, place) // it was emptied since, or never made
		case <-ctx.Done():
			return 0, &Error{Kind: KindUnknown, Op: op, Err: ctx.Err()}
		}
	}
}

// claim returns the place that is there or being made; mine says that the caller has to make it.
func (p *places) claim(key placeKey, now time.Time) (place *binPlace, mine bool) {
	p.Lock()
	defer p.Unlock()
	for k, old := range p.all {
		if age := now.Sub(old.since); age < 0 || age >= placeAge {
			delete(p.all, k)
		}
	}
	if known := p.all[key]; known != nil {
		return known, false
	}
	place = &binPlace{since: now, made: make(chan struct{})}
	if p.all == nil {
		p.all = map[placeKey]*binPlace{}
	}
	p.all[key] = place
	return place, true
}

func (p *places) forget(key placeKey, place *binPlace) {
	p.Lock()
	defer p.Unlock()
	if p.all[key] == place {
		delete(p.all, key)
	}
}

// settle tells those who wait for a place what became of it.
func (p *places) settle(key placeKey, place *binPlace, id store.QueueID, err error) {
	p.Lock()
	defer p.Unlock()
	if err == nil && id != 0 {
		place.id = id
	} else if p.all[key] == place {
		delete(p.all, key)
	}
	close(place.made)
}
