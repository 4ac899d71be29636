package store

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/quorate/quorate/internal/base/wording"
	"github.com/quorate/quorate/internal/storage/wal"
)

// How records how messages entered the bin. The values are part of the stored format.
type How uint8

// Values of How.
const (
	HowPurged  How = iota + 1 // all pending messages of a queue that still exists
	HowDeleted                // deleted together with their queue
	HowRemoved                // removed individually, with Shift

	// Since level 8, these queues have the non-persistent messages of a purge or deletion.
	HowPurgedVolatile
	HowDeletedVolatile
)

// IsVolatile reports whether the queue has the non-persistent messages of a purge or deletion.
func (h How) IsVolatile() bool { return h > HowRemoved }

// Collects reports whether the queue begins empty, and accepts messages.
func (h How) Collects() bool { return h >= HowRemoved }

// Request returns HowPurged, HowDeleted or HowRemoved.
func (h How) Request() How {
	switch h {
	case HowPurgedVolatile:
		return HowPurged
	case HowDeletedVolatile:
		return HowDeleted
	}
	return h
}

func (h How) String() string {
	switch h {
	case HowPurged:
		return "purged"
	case HowDeleted:
		return "deleted"
	case HowRemoved:
		return "removed"
	case HowPurgedVolatile, HowDeletedVolatile:
		return h.Request().String() + " from memory"
	}
	return fmt.Sprintf("how(%d)", uint8(h))
}

// Binned holds the metadata of a queue in the bin. It is immutable.
type Binned struct {
	Queue QueueID // the queue that the messages came from
	Kind  Kind    // kind of that queue; QueueInfo has its name and subscription
	How   How
	User  string
	Wall  int64 // time of the operation by the master's clock, in milliseconds since 1970
}

func (b *Binned) append(to []byte) []byte {
	if b == nil {
		return append(to, 0)
	}
	to = append(to, byte(b.How), byte(b.Kind))
	to = binary.AppendVarint(binary.AppendUvarint(to, uint64(b.Queue)), b.Wall)
	return append(binary.AppendUvarint(to, uint64(len(b.User))), b.User...)
}

func decodeBinned(r *reader) *Binned {
	how := r.how(0)
	if how == 0 {
		return nil
	}
	return &Binned{How: how, Kind: Kind(r.Byte()), Queue: QueueID(r.Uvarint()), Wall: r.Varint(), User: r.string(MaxName)}
}

func (r *reader) how(lowest How) How {
	h := How(r.Byte())
	if h < lowest || h > HowDeletedVolatile {
		r.fail("%s", h)
	}
	return h
}

// describeBin formats the bin-related fields of a queue record, which exist only in version 3 of
// the record.
func (q *queueRecord) describeBin() string {
	text := ""
	if q.home != 0 {
		text = fmt.Sprintf(", messages stored under %d", q.home)
	}
	if b := q.binned; b != nil {
		text += fmt.Sprintf(", in the bin: %s %d %s by %q at %d", b.Kind, b.Queue, b.How, b.User, b.Wall)
	}
	return text
}

// Bin moves all pending messages of a queue to the bin in constant time. HowDeleted also deletes
// the queue. A reason that Collects moves nothing: it creates an empty queue in the bin, which Shift and
// Enqueue can fill.
//
// Outcome.Bin is the ID of the queue in the bin, or 0 if there were no messages to keep. Shift
// restores messages from that queue, and DeleteQueue deletes it. wall is the time in milliseconds
// since 1970.
func (b *Batch) Bin(q QueueID, how How, user string, wall int64) {
	if how < HowPurged || how > HowDeletedVolatile {
		b.invalid("unknown reason %d for the bin", how)
		return
	}
	if how.IsVolatile() {
		b.version = max(b.version, recordsVersion)
	}
	b.checkName(user)
	w := zigzag(wall)
	b.begin(opBin, uvarintLen(uint64(q))+1+stringLen(len(user))+uvarintLen(w))
	b.uvarint(uint64(q))
	b.buf = append(b.buf, byte(how))
	b.string(user)
	b.uvarint(w)
	b.end()
}

func (o *op) decodeBin(r *reader) {
	o.queue, o.how = QueueID(r.Uvarint()), r.how(HowPurged)
	o.name, o.wall = r.bytes(MaxName), r.Varint()
}

// Shift is like Move, for a message that enters or leaves the bin. count is the message's count of
// failed deliveries.
func (b *Batch) Shift(q QueueID, p Pos, to QueueID, lane Lane, count uint32, header []byte) {
	if len(header) > MaxHeader {
		b.tooLarge(wording.HeaderSize+"%d bytes, the limit is %d", len(header), MaxHeader)
		return
	}
	if !b.checkLane(p.Lane) || !b.checkLane(lane) {
		return
	}
	b.begin(opShift, posLen(q, p)+uvarintLen(uint64(to))+1+uvarintLen(uint64(count))+stringLen(len(header)))
	b.pos(q, p)
	b.uvarint(uint64(to))
	b.buf = append(b.buf, byte(lane))
	b.uvarint(uint64(count))
	b.bytesOf(header)
	b.end()
}

// InBin lists the queues in the bin, oldest first.
func (s *Store) InBin() []QueueInfo {
	s.mu.RLock()
	var all []QueueInfo
	for _, q := range s.mu.binned {
		all = append(all, q.info())
	}
	s.mu.RUnlock()
	slices.SortFunc(all, func(a, b QueueInfo) int {
		return cmp.Or(cmp.Compare(a.Binned.Wall, b.Binned.Wall), cmp.Compare(a.ID, b.ID))
	})
	return all
}

// Discarded describes the queue in the bin with the given ID, and reports whether it exists.
func (s *Store) Discarded(id QueueID) (QueueInfo, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if q := s.mu.binned[id]; q != nil {
		return q.info(), true
	}
	return QueueInfo{}, false
}

// open returns the queue with the given ID, or nil if it does not exist or is in the bin.
func (st *state) open(id QueueID) *queue {
	if q := st.queues[id]; q != nil && q.binned == nil {
		return q
	}
	return nil
}

// enqueueTarget returns the queue with the given ID if it accepts messages, or nil. Queues outside
// the bin accept messages, and so do bin queues whose reason Collects.
func (st *state) enqueueTarget(id QueueID) *queue {
	if q := st.queues[id]; q != nil && (q.binned == nil || q.binned.How.Collects()) {
		return q
	}
	return nil
}

// queueHolding returns the queue that now holds the message at position p of queue id. After a
// purge, that is a queue in the bin. The lookup is needed because a consumer may still acknowledge
// a purged message, and the message must then leave the bin so that it is not restored.
func (st *state) queueHolding(id QueueID, p Pos) *queue {
	q := st.queues[id]
	if q != nil && p.Seq > q.purged {
		return q
	}
	for _, b := range st.purges[id] {
		if p.Seq > b.purged && p.Seq < b.next {
			return b
		}
	}
	return q
}

func (st *state) lockedAt(id QueueID, p Pos) bool {
	q := st.queueHolding(id, p)
	return q != nil && q.locked(p)
}

// bin registers a queue that is in the bin. Queues are registered in ID order.
func (st *state) bin(q *queue) {
	st.pending.sub(q.depth, q.bytes)
	st.inBin.add(q.depth, q.bytes)
	st.binned[q.id] = q
	if from := q.binned.Queue; q.binned.How == HowPurged {
		st.purges[from] = append(st.purges[from], q)
	}
}

func (st *state) unbin(q *queue) {
	delete(st.binned, q.id)
	from := q.binned.Queue
	st.purges[from] = slices.DeleteFunc(st.purges[from], func(b *queue) bool { return b == q })
	if len(st.purges[from]) == 0 {
		delete(st.purges, from)
	}
}

// homes returns all queues, keyed by the number under which their messages are stored.
func (st *state) homes() map[QueueID]*queue {
	all := make(map[QueueID]*queue, len(st.queues))
	for _, q := range st.queues {
		all[q.home] = q
	}
	return all
}

// record returns the index record of q.
func (q *queue) record() queueRecord {
	r := queueRecord{q.kind, q.name, q.sub, q.next, q.purged, q.depth, q.bytes, q.shared, slices.Clone(q.heads), q.paused, q.home, q.binned, q.marks}
	if q.home == q.id {
		r.home = 0
	}
	return r
}

func (s *Store) applyBin(at wal.Index, o *op) Outcome {
	q := s.mu.open(o.queue)
	out := Outcome{Queue: o.queue, Index: at}
	switch {
	case q == nil:
		out.Code = NoQueue
	case o.how == HowDeleted && q.neededByBranch():
		out.Code = Locked
	case o.how.Collects():
		out.Bin = s.createBinQueue(q, o)
	case q.depth == 0 && o.how == HowPurged:
		return s.applyPurge(at, o)
	case q.depth == 0:
		return s.applyDelete(at, o)
	case o.how == HowPurged:
		s.recording.emptied(q)
		out.Messages = q.depth
		out.Bin = s.purgeToBin(q, o)
	default:
		s.recording.emptied(q)
		s.delta(q)
		delete(s.mu.byName, queueName{q.kind, q.name})
		q.binned = o.binned(q)
		q.kind = KindBinned
		s.mu.bin(q)
		out.Bin, out.Messages = q.id, q.depth
	}
	return out
}

// binID returns the id of a queue that is in the bin, and 0 for any other queue.
func (q *queue) binID() QueueID {
	if q.binned == nil {
		return 0
	}
	return q.id
}

func (o *op) binned(q *queue) *Binned {
	return &Binned{Queue: q.id, Kind: q.kind, How: o.how, User: string(o.name), Wall: o.wall}
}

// createBinQueue creates an empty queue in the bin and returns its ID.
func (s *Store) createBinQueue(from *queue, o *op) QueueID {
	s.mu.lastQueue++
	q := &queue{id: s.mu.lastQueue, home: s.mu.lastQueue, kind: KindBinned, name: from.name, sub: from.sub, paused: from.paused, next: 1, binned: o.binned(from)}
	s.mu.queues[q.id] = q
	s.mu.bin(q)
	s.delta(q).created = true
	return q.id
}

// purgeToBin moves a queue's messages to the bin under a new ID, which it returns. The messages
// keep their keys in the index, so the emptied queue needs a new key range (its home) and takes the
// range of the new ID. The emptied queue keeps its own ID, and its sequence numbers continue.
func (s *Store) purgeToBin(old *queue, o *op) QueueID {
	s.mu.lastQueue++
	id := s.mu.lastQueue
	q := &queue{
		id: old.id, home: id, kind: old.kind, name: old.name, sub: old.sub, paused: old.paused, preparedSends: old.preparedSends,
		next: old.next, purged: old.next - 1, flushed: old.next - 1,
		marks: queueMarks{current: old.marks.current}, // they may include the next messages
	}
	s.mu.queues[q.id] = q
	created := s.delta(old).created
	s.delta(q).created = created

	old.binned = o.binned(old)
	old.id, old.kind, old.preparedSends = id, KindBinned, 0
	s.mu.queues[id] = old
	s.mu.bin(old)
	return id
}

// applyShift moves a message into or out of the bin. A purged or deleted bin queue accepts no
// messages, because their positions would collide with those of later messages in the original
// queue.
func (s *Store) applyShift(at wal.Index, o *op) Outcome {
	return s.move(at, o, s.mu.queues[o.queue], s.mu.enqueueTarget(o.to.Queue))
}
