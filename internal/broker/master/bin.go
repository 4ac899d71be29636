package master

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// Bin configures the recycle bin, which keeps purged, deleted and removed messages.
type Bin struct {
	Keep  time.Duration // how long messages can be restored; 0 disables the bin
	Bytes int64         // size limit for headers and bodies; 0 means a tenth of Limits.Store
}

// A recycleBin is the part of a master that decides which messages go to the bin, and that restores
// and expires them. The entries themselves are in the store.
type recycleBin struct {
	master   *master
	removals removalBins
	shown    shownCounts
	arriving atomic.Int64 // bytes that running requests are moving to the bin
}

// A Discard is an entry of the bin. It holds the messages of one purge, deletion or removal; see removalBins.
type Discard struct {
	ID          uint64
	Destination message.Destination // a queue, or the topic of a subscription or of a retained message
	Durable     *store.Subscription // nil for a queue; read-only
	Jobs        bool                // the entry has scheduled messages, which have their own destinations
	How         store.How
	User        string // the user who requested the operation; empty if unknown
	At, Until   time.Time
	Messages    uint64
	Bytes       uint64
}

type userKey struct{}

// WithUser returns a context that names the user who requests an operation, for the bin and the trace.
func WithUser(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, userKey{}, name)
}

func userOf(ctx context.Context) string {
	name, _ := ctx.Value(userKey{}).(string)
	return name[:min(len(name), store.MaxName)]
}

// InBin returns the entries of the bin, the oldest first. Later removals go to new entries, and Forget
// refuses an entry that a running removal has enlarged since any call. Deleting an entry
// therefore does not destroy more than the caller has seen.
func (b *Broker) InBin() []Discard {
	ms := b.current()
	if ms == nil {
		return nil
	}
	shown := &ms.bin.shown
	shown.Lock() // an older listing must not drop the entries of a newer one
	defer shown.Unlock()
	all, earlier := ms.bin.entries(), shown.entries
	shown.entries = make(map[uint64]shownCount, len(all))
	for _, d := range all {
		c, ok := earlier[d.ID]
		if !ok || d.Messages < c.listed {
			c.listed = d.Messages
		}
		shown.entries[d.ID] = c
	}
	return all
}

// shownCounts has the numbers of messages that operators may have seen for each bin entry. A later listing
// does not raise them, because it may come from another operator or a monitor.
type shownCounts struct {
	sync.Mutex
	entries map[uint64]shownCount
}

type shownCount struct {
	listed  uint64            // the lowest number in a listing
	refused map[string]uint64 // by user: the number in the last refusal
}

// checkGrowth refuses an entry that has grown since a listing, unless a refusal has shown its size to the user.
func (s *shownCounts) checkGrowth(op, user string, id, messages uint64) error {
	s.Lock()
	defer s.Unlock()
	c, ok := s.entries[id]
	if !ok || messages <= max(c.listed, c.refused[user]) {
		return nil
	}
	put(&c.refused, user, messages)
	s.entries[id] = c
	return broker.Errorf(broker.KindInUse, op, "entry %d has grown from %d to %d messages since a listing: repeat the request to destroy all of them", id, c.listed, messages)
}

func (rb *recycleBin) entries() (all []Discard) {
	limit, newer := rb.limit(), int64(0)
	entries := binEntries(rb.master.cfg.Store.InBin())
	if len(entries) < maxBinEntries/10 { // frequent listings must not push old entries out of the bin
		rb.removals.closeShared()
	}
	for _, q := range slices.Backward(entries) {
		keep, size := rb.master.cfg.Bin.Keep, int64(q.Bytes)
		if newer+size > limit { // see recycleBin.expired
			keep = min(keep, binGrace)
		}
		if size <= limit {
			newer += size
		}
		if q.Depth > 0 {
			all = append(all, rb.discardOf(&q.QueueInfo, keep))
		}
	}
	slices.Reverse(all)
	return all
}

// Discarded returns the bin entry with the given id, and reports whether it exists.
func (b *Broker) Discarded(id uint64) (Discard, bool) {
	ms := b.current()
	if ms == nil {
		return Discard{}, false
	}
	for _, d := range ms.bin.entries() { // the expiry depends on the newer entries
		if d.ID == id {
			return d, true
		}
	}
	return Discard{}, false
}

func (rb *recycleBin) discardOf(q *store.QueueInfo, keep time.Duration) Discard {
	at := time.UnixMilli(q.Binned.Wall)
	d := Discard{
		ID: rb.master.queueNumber(q.ID), Destination: message.Destination{Kind: message.Queue, Name: q.Name}, How: q.Binned.How.Request(), User: q.Binned.User,
		At: at, Until: at.Add(keep), Messages: q.Depth, Bytes: q.Bytes, Jobs: holdsJobs(q),
	}
	if d.Durable = q.Subscription; d.Durable != nil {
		d.Destination = message.Topics(d.Durable.Topic)
	} else if topic, ok := binnedTopic(q); ok {
		d.Destination = topic
	}
	return d
}

// Forget permanently deletes an entry of the bin, with the history of its messages. It refuses an entry that is being filled or
// restored. It refuses an entry that has grown since InBin once for each user.
func (b *Broker) Forget(ctx context.Context, id uint64) error {
	const op = "forget"
	ms, q, err := b.lookupBinEntry(op, id)
	if err != nil {
		return err
	}
	var batch store.Batch
	var depth uint64
	if ms.checkErasable(op) == nil {
		ms.note(&batch, operatorLabel(userOf(ctx)), store.Note{Erases: true})
	}
	for _, part := range q.parts {
		if !ms.bin.removals.closeIdle(part.ID) {
			return broker.Errorf(broker.KindInUse, op, "a running request is still filling or restoring entry %d: list the bin again after it has ended", id)
		}
		now, _ := ms.cfg.Store.Discarded(part.ID) // a removal may have ended since the lookup
		depth += now.Depth
		batch.DeleteQueue(part.ID)
	}
	if err := ms.bin.shown.checkGrowth(op, userOf(ctx), id, depth); err != nil {
		return err
	}
	if err := ReviewOf(ctx).proceed(int64(depth), true); err != nil {
		return err
	}
	if _, err := ms.proposeAndWait(ctx, op, &batch, nil); err != nil {
		return err
	}
	ReviewOf(ctx).took(ms, depth, 0)
	return nil
}

func (b *Broker) lookupBinEntry(op string, id uint64) (*master, *binEntry, error) {
	ms := b.current()
	if ms == nil {
		return nil, nil, &broker.Error{Kind: broker.KindNotMaster, Op: op, Detail: "this node is not the master"}
	}
	first := store.QueueID(id - ms.queueNumber(0))
	if q, ok := ms.bin.entryWith(first); ok && q.ID == first && q.Depth > 0 {
		return ms, &q, nil
	}
	return nil, nil, broker.Errorf(broker.KindNotFound, op, "the bin has no entry %s", strconv.FormatUint(id, 10))
}

// countInBin returns the failed deliveries that the bin records for a message. The store has no
// redelivered flag, so a message that a consumer may have seen counts at least one.
func countInBin(e *queue.Entry) uint32 {
	if e.Redelivered || e.Purged() {
		return max(e.Count, 1)
	}
	return e.Count
}

// markSeen is countInBin for delivered messages that a purge or deletion has taken. The shard calls it.
func (b *mailbox) markSeen(list []*queue.Entry) {
	for _, e := range list {
		if !e.Volatile {
			b.shard.logCount(b.id, b.pos(e), max(e.Count, 1))
			b.shard.mark(b)
		}
	}
}

// awaitCounts waits until the bin has the counts of the messages that have left a mailbox of this name.
func (b *mailbox) awaitCounts(ctx context.Context) error {
	if err := b.shard.master.syncLog(ctx); err != nil { // a move into the bin causes its count
		return err
	}
	if err := b.shard.runAndWait(ctx, b.shard.flushCounts); err != nil {
		return err
	}
	return b.shard.master.syncLog(ctx)
}
