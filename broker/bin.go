package broker

import (
	"context"
	"strconv"
	"time"

	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// Bin configures the recycle bin, which keeps purged, deleted and removed messages.
type Bin struct {
	Keep  time.Duration // how long messages can be restored; 0 disables the bin
	Bytes int64         // size limit for headers and bodies; 0 means a tenth of Limits.Store
}

// A Discard is an entry of the bin. It holds the messages of one purge or deletion, or the messages
// that were removed individually within one minute.
type Discard struct {
	ID          uint64
	Destination message.Destination // a queue, or the topic of a subscription
	Durable     *store.Subscription // nil for a queue; read-only
	How         store.How
	User        string // the user who requested the operation; empty if unknown
	At, Until   time.Time
	Messages    uint64
	Bytes       uint64
}

type userKey struct{}

// WithUser returns a context that names the user who requests a purge, deletion or removal.
func WithUser(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, userKey{}, name)
}

func userOf(ctx context.Context) string {
	name, _ := ctx.Value(userKey{}).(string)
	return name[:min(len(name), store.MaxName)]
}

// InBin returns the entries of the bin, the oldest first.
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

// Discarded returns the bin entry with the given id, and reports whether it exists.
func (b *Broker) Discarded(id uint64) (Discard, bool) {
	r, q, err := b.lookupBinEntry("read bin entry", id)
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

// Forget permanently deletes an entry of the bin.
func (b *Broker) Forget(ctx context.Context, id uint64) error {
	const op = "forget"
	r, q, err := b.lookupBinEntry(op, id)
	if err != nil {
		return err
	}
	if err := ReviewOf(ctx).proceed(int64(q.Depth), true); err != nil {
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
		return nil, nil, &Error{Kind: KindNotMaster, Op: op, Detail: "this node is not the master"}
	}
	if q, ok := r.cfg.Store.Discarded(store.QueueID(id)); ok && q.Depth > 0 {
		return r, &q, nil
	}
	return nil, nil, errorf(KindNotFound, op, "the bin has no entry %s", strconv.FormatUint(id, 10))
}
