package broker

import (
	"context"
	"strconv"
	"time"

	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// Bin says what is kept of that which operators purge, delete and remove.
type Bin struct {
	Keep  time.Duration // how long it can be brought back; 0: nothing is kept
	Bytes int64         // of headers and bodies that the bin has at most; 0: a tenth of Limits.Store
}

// A Discard is what went into the bin with one operation, or in one minute of removing messages
// one by one.
type Discard struct {
	ID          uint64
	Destination message.Destination // a queue, or the topic of a subscription
	Durable     *store.Subscription // nil for a queue; not to be changed
	How         store.How
	User        string // who did it, "" where that is not known
	At, Until   time.Time
	Messages    uint64
	Bytes       uint64
}

type userKey struct{}

// WithUser notes in whose name something is purged, deleted or removed.
func WithUser(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, userKey{}, name)
}

func userOf(ctx context.Context) string {
	name, _ := ctx.Value(userKey{}).(string)
	return name[:min(len(name), store.MaxName)]
}

// InBin lists what can be brought back, the oldest first.
func (b *Broker) InBin() []Discard {
	r := b.current()
	if r == nil {
		return nil
	}
	var all []Discard
	for _, q := range r.cfg.Store.InBin() {
		if q.Depth > 0 {
			all = append(all, r.discard(&q))
		}
	}
	return all
}

// Discarded returns what is in the bin under an id, false if it is not there (any more).
func (b *Broker) Discarded(id uint64) (Discard, bool) {
	r, q, err := b.lookupBinEntry("look into the bin", id)
	if err != nil {
		return Discard{}, false
	}
	return r.discard(q), true
}

func (r *master) discard(q *store.QueueInfo) Discard {
	at := time.UnixMilli(q.Binned.Wall)
	d := Discard{
		ID: uint64(q.ID), Destination: message.Destination{Kind: message.Queue, Name: q.Name}, How: q.Binned.How, User: q.Binned.User,
		At: at, Until: at.Add(r.cfg.Bin.Keep), Messages: q.Depth, Bytes: q.Bytes,
	}
	if d.Durable = q.Subscription; d.Durable != nil {
		d.Destination = message.Destination{Kind: message.Topic, Name: d.Durable.Topic}
	}
	return d
}

// keeps reports whether what is discarded now goes to the bin. Where a node of an earlier version
// takes part it cannot. The end of the request is ignored, because the deletion that follows is
// proposed in any case and would then bypass the bin.
func (r *master) usesBin(ctx context.Context, op string) bool {
	return r.cfg.Bin.Keep > 0 && r.raiseFormatVersion(r.ctx, op) == nil
}

// mostRescued is how many messages that are not persistent a purge keeps: each has to be logged.
const maxVolatileInBin = 10_000

// rescue takes what only the master has to the bin.
func (r *master) moveVolatileToBin(ctx context.Context, box *mailbox, reason Reason) {
	some := make(chan bool, 1)
	box.shard.inbox.post(event{kind: evFunc, box: box, call: func() { some <- box.stats.volatile.Load() > 0 }})
	select {
	case exists := <-some: // the shard has counted what was sent before
		if !exists {
			return
		}
	case <-r.ctx.Done():
		return
	}
	place, err := r.removalBins.find(ctx, r, box)
	if err == nil {
		_, err = r.runBulkOp(ctx, "purge", Selection{Most: maxVolatileInBin}, &bulkOp{box: box, reason: reason, memory: true, bin: place})
	}
	if err != nil {
		r.logFailure(err, "cannot keep messages that are not persistent", "destination", box.dest.String())
	}
}

// Forget ends what is in the bin, for good.
func (b *Broker) Forget(ctx context.Context, id uint64) error {
	const op = "forget"
	r, q, err := b.lookupBinEntry(op, id)
	if err != nil {
		return err
	}
	var batch store.Batch
	batch.DeleteQueue(q.ID)
	_, err = r.proposeAndWait(ctx, op, &batch, nil)
	return err
}

func (b *Broker) lookupBinEntry(op string, id uint64) (*master, *store.QueueInfo, error) {
	r := b.current()
	if r == nil {
		return nil, nil, &Error{Kind: KindNotMaster, Op: op, Detail: "the broker does not serve"}
	}
	if q, ok := r.cfg.Store.Discarded(store.QueueID(id)); ok && q.Depth > 0 {
		return r, &q, nil
	}
	return nil, nil, errorf(KindNotFound, op, "there is no %s in the bin (any more)", strconv.FormatUint(id, 10))
}
