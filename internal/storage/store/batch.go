package store

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/quorate/quorate/internal/base/wording"
)

// Enqueue describes a message to add to one or more queues.
type Enqueue struct {
	Targets []Target // targets that do not exist when the batch is applied are skipped
	Header  []byte   // encoded by message.AppendHeader, at most MaxHeader bytes
	Body    []byte   // copied if at most PartSize; a larger body must not change until Propose calls done

	// Producer and Sequence are used for duplicate detection. If the producer's window already
	// contains the sequence number, the outcome is Duplicate. A zero Sequence is never checked.
	Producer string
	Sequence uint64
	// ID, if not empty, is used for duplicate detection when a sender does not number its messages.
	// If the store remembers the ID, the outcome is Duplicate. The limit is MaxSentID bytes.
	ID string
}

// A Batch collects operations that are applied atomically. The zero value is an empty batch. A
// Batch is not safe for concurrent use and must not be used after Propose.
type Batch struct {
	buf         []byte
	spare       []byte // the buffer of an earlier use, until buf takes it
	reusable    bool   // see NewBatch
	ends        []int  // end offset of each operation in buf
	lists       int    // number of opTargets among ends
	uploads     []pendingUpload
	bytes       int          // total size, including uploaded bodies
	unstageable bool         // contains an operation that cannot be staged
	raisesLevel bool         // contains a Level operation
	prepare     *preparation // if nil, the operations take effect immediately
	commit      *Batch       // a CommitBranch that follows other operations
	version     byte         // lowest batch version that supports all of the operations
	later       bool         // see Later
	notes       batchNotes
	err         error
}

// Later says that nobody waits for the outcome of the batch, so that it need not cause a flush of its own.
// It takes effect in order all the same, with the next other batch or within milliseconds.
func (b *Batch) Later() { b.later = true }

// Grow reserves capacity for about n more bytes, so that a large batch is not copied as it grows.
func (b *Batch) Grow(n int) {
	if b.buf == nil {
		b.allocate(n)
		return
	}
	b.buf = slices.Grow(b.buf, n)
}

// A pendingUpload is a large body that is uploaded before the batch. The upload ID is written at
// buf[at:].
type pendingUpload struct {
	at   int
	body []byte
}

// batchHeadSize is the space reserved at the start of buf for the magic byte, the version and the
// number of operations. These are known only when the batch is complete.
const batchHeadSize = 2 + binary.MaxVarintLen32

// Len returns the number of operations.
func (b *Batch) Len() int { return len(b.ends) - b.lists - b.notes.count }

// Size returns the approximate number of bytes that b will occupy in the log.
func (b *Batch) Size() int { return b.bytes }

// begin starts an operation whose payload has n bytes.
func (b *Batch) begin(t opType, n int) {
	if b.notes.due {
		b.addNote(6 + n)
	}
	b.unstageable = b.unstageable || !t.stageable()
	b.version = max(b.version, t.since())
	if b.buf == nil {
		b.allocate(6 + n)
	}
	b.buf = append(b.buf, byte(t))
	b.buf = binary.AppendUvarint(b.buf, uint64(n))
}

// beginOnce is like begin. If id is not empty, it wraps the operation in opOnce for duplicate
// detection.
func (b *Batch) beginOnce(id string, t opType, n int) {
	if id == "" {
		b.begin(t, n)
		return
	}
	b.begin(opOnce, stringLen(len(id))+1+n)
	b.string(id)
	b.buf = append(b.buf, byte(t))
}

func (b *Batch) checkID(id string) bool {
	if len(id) > MaxSentID {
		b.tooLarge("message ID is %d bytes, the limit is %d", len(id), MaxSentID)
	}
	return len(id) <= MaxSentID
}

func (b *Batch) end() {
	from := batchHeadSize
	if n := len(b.ends); n > 0 {
		from = b.ends[n-1]
	}
	b.bytes += len(b.buf) - from
	b.ends = append(b.ends, len(b.buf))
}

func (b *Batch) tooLarge(format string, args ...any) {
	if b.err == nil {
		b.err = fmt.Errorf("%w: "+format, append([]any{ErrTooLarge}, args...)...)
	}
}

func (b *Batch) invalid(format string, args ...any) {
	if b.err == nil {
		b.err = fmt.Errorf("%w: "+format, append([]any{ErrInvalid}, args...)...)
	}
}

func (b *Batch) checkLane(l Lane) bool {
	if l >= Lanes {
		b.invalid("lane %d is out of range", l)
	}
	return l < Lanes
}

func (b *Batch) uvarint(v uint64) { b.buf = binary.AppendUvarint(b.buf, v) }

func (b *Batch) string(s string) {
	b.uvarint(uint64(len(s)))
	b.buf = append(b.buf, s...)
}

func (b *Batch) bytesOf(v []byte) {
	b.uvarint(uint64(len(v)))
	b.buf = append(b.buf, v...)
}

// CreateQueue creates a queue or, with sub, a durable subscription. If a queue of that kind and
// name exists, the outcome has its ID.
func (b *Batch) CreateQueue(kind Kind, name string, sub *Subscription) {
	if kind != KindQueue && kind != KindSubscription {
		b.invalid("cannot create a queue of kind %s", kind)
		return
	}
	n := 1 + stringLen(len(name))
	if kind == KindSubscription {
		if sub == nil {
			sub = &Subscription{}
		}
		for _, s := range []string{sub.Client, sub.Name, sub.Topic} {
			b.checkName(s)
			n += stringLen(len(s))
		}
		b.checkSelector(sub.Selector)
		n += stringLen(len(sub.Selector)) + 1
	}
	b.checkName(name)
	b.begin(opCreateQueue, n)
	b.buf = append(b.buf, byte(kind))
	b.string(name)
	if kind == KindSubscription {
		b.buf = appendSubscription(b.buf, sub)
	}
	b.end()
}

func (b *Batch) checkName(s string) {
	if len(s) > MaxName {
		b.tooLarge("name is %d bytes, the limit is %d", len(s), MaxName)
	}
}

func (b *Batch) checkSelector(s string) {
	switch {
	case len(s) > MaxSelector:
		b.tooLarge("selector of a durable subscription is %d bytes, the limit is %d", len(s), MaxSelector)
	case len(s) > MaxName:
		b.version = max(b.version, recordsVersion)
	}
}

func appendSubscription(b []byte, sub *Subscription) []byte {
	for _, s := range []string{sub.Client, sub.Name, sub.Topic, sub.Selector} {
		b = append(binary.AppendUvarint(b, uint64(len(s))), s...)
	}
	return append(b, bit(sub.NoLocal))
}

func bit(v bool) byte {
	if v {
		return 1
	}
	return 0
}

// DeleteQueue deletes a queue and its messages in constant time.
func (b *Batch) DeleteQueue(q QueueID) { b.queueOp(opDeleteQueue, q) }

// DeleteIdle deletes a queue if it has no pending messages when the batch is applied. Otherwise the
// outcome is NotEmpty.
func (b *Batch) DeleteIdle(q QueueID) { b.queueOp(opDeleteIdle, q) }

// PurgeQueue removes, in constant time, all messages that are in the queue when the batch is
// applied.
func (b *Batch) PurgeQueue(q QueueID) { b.queueOp(opPurgeQueue, q) }

// Pause sets or clears the queue's paused flag. The store only records the flag; the broker stops
// the dispatch.
func (b *Batch) Pause(q QueueID, paused bool) {
	b.begin(opPause, uvarintLen(uint64(q))+1)
	b.uvarint(uint64(q))
	b.buf = append(b.buf, bit(paused))
	b.end()
}

func (b *Batch) queueOp(t opType, q QueueID) {
	b.begin(t, uvarintLen(uint64(q)))
	b.uvarint(uint64(q))
	b.end()
}

// Enqueue adds a message to its targets. Outcome.Seqs has one sequence number for each target, or 0
// if that queue does not exist.
func (b *Batch) Enqueue(e Enqueue) {
	if !b.checkMessage(e.Header, e.Body, e.Producer) || !b.checkTargets(e.Targets) || !b.checkID(e.ID) {
		return
	}
	e.Targets = b.splitTargets(e.Targets)
	upload := len(e.Body) > PartSize
	b.beginOnce(e.ID, opEnqueue, 1+targetsLen(e.Targets)+messageLen(e.Producer, e.Sequence, e.Header, e.Body))
	b.buf = append(b.buf, bit(upload))
	b.targets(e.Targets)
	b.message(e.Producer, e.Sequence, e.Header, e.Body)
	b.end()
}

func (b *Batch) checkMessage(header, body []byte, producer string) bool {
	b.checkName(producer)
	switch {
	case len(header) > MaxHeader:
		b.tooLarge(wording.HeaderSize+"%d bytes, the limit is %d", len(header), MaxHeader)
	case uint64(len(body)) > 1<<32-1:
		b.tooLarge("message body is %d bytes", len(body))
	default:
		return true
	}
	return false
}

func (b *Batch) checkTargets(targets []Target) bool {
	for _, t := range targets {
		if !b.checkLane(t.Lane) {
			return false
		}
	}
	return true
}

// splitTargets adds the leading targets of a wide fan-out as operations of their own. It returns the
// rest, which fits into the operation that follows.
func (b *Batch) splitTargets(targets []Target) []Target {
	for n := Width(); len(targets) > n; targets = targets[n:] {
		b.targetList(targets[:n])
	}
	return targets
}

func (b *Batch) targetList(targets []Target) {
	b.begin(opTargets, targetsLen(targets))
	b.targets(targets)
	b.end()
	b.lists++
}

// needsStaging reports whether b must be proposed as a staged transaction.
func (b *Batch) needsStaging() bool {
	return b.lists > 0 || b.commit != nil || len(b.buf) > stageSize && b.Len() > 1
}

func targetsLen(targets []Target) int {
	n := uvarintLen(uint64(len(targets)))
	for _, t := range targets {
		n += uvarintLen(uint64(t.Queue)) + 1
	}
	return n
}

func (b *Batch) targets(targets []Target) {
	b.uvarint(uint64(len(targets)))
	for _, t := range targets {
		b.uvarint(uint64(t.Queue))
		b.buf = append(b.buf, byte(t.Lane))
	}
}

func messageLen(producer string, sequence uint64, header, body []byte) int {
	n := stringLen(len(producer)) + uvarintLen(sequence) + stringLen(len(header))
	if len(body) > PartSize {
		return n + 2*wideUvarint + uvarintLen(uint64(len(body)))
	}
	return n + stringLen(len(body))
}

// message appends the trailing fields that enqueue and schedule operations share. A large body is
// replaced by an upload ID, which is filled in when the batch is proposed.
func (b *Batch) message(producer string, sequence uint64, header, body []byte) {
	b.string(producer)
	b.uvarint(sequence)
	b.bytesOf(header)
	if len(body) <= PartSize {
		b.bytesOf(body)
		return
	}
	b.uploads = append(b.uploads, pendingUpload{len(b.buf), body})
	b.buf = appendWide(appendWide(b.buf, 0), 0)
	b.uvarint(uint64(len(body)))
	b.bytes += len(body)
}

// Remove removes an acknowledged, discarded or expired message from its queue.
func (b *Batch) Remove(q QueueID, p Pos) {
	if !b.checkLane(p.Lane) {
		return
	}
	b.begin(opRemove, posLen(q, p))
	b.pos(q, p)
	b.end()
}

// Move moves a message to another queue, such as a dead letter queue, with a new header and the
// same body. Outcome.Seqs[0] is its sequence number there. If the target queue does not exist, Move
// has no effect.
func (b *Batch) Move(q QueueID, p Pos, to QueueID, lane Lane, header []byte) {
	if len(header) > MaxHeader {
		b.tooLarge(wording.HeaderSize+"%d bytes, the limit is %d", len(header), MaxHeader)
		return
	}
	if !b.checkLane(p.Lane) || !b.checkLane(lane) {
		return
	}
	b.begin(opMove, posLen(q, p)+uvarintLen(uint64(to))+1+stringLen(len(header)))
	b.pos(q, p)
	b.uvarint(uint64(to))
	b.buf = append(b.buf, byte(lane))
	b.bytesOf(header)
	b.end()
}

// SetCount sets a message's count of failed deliveries.
func (b *Batch) SetCount(q QueueID, p Pos, count uint32) {
	if !b.checkLane(p.Lane) {
		return
	}
	b.begin(opSetCount, posLen(q, p)+uvarintLen(uint64(count)))
	b.pos(q, p)
	b.uvarint(uint64(count))
	b.end()
}

// BeginTerm appends a term record, the first operation of a new master. The record drops the unfinished
// uploads and staged transactions of earlier masters. The wall time is recorded but never compared
// between nodes.
func (b *Batch) BeginTerm(term, node uint64, wall int64) {
	w := zigzag(wall)
	b.begin(opTermRecord, uvarintLen(term)+uvarintLen(node)+uvarintLen(w))
	b.uvarint(term)
	b.uvarint(node)
	b.uvarint(w)
	b.end()
}

// Limits sets how many producers duplicate detection tracks. The limit is replicated to every node.
func (b *Batch) Limits(producers uint64) {
	b.begin(opLimits, uvarintLen(producers))
	b.uvarint(producers)
	b.end()
}

// LimitIDs sets how many message IDs duplicate detection remembers. The limit is replicated to
// every node.
func (b *Batch) LimitIDs(ids uint64) {
	b.begin(opLimitIDs, uvarintLen(ids))
	b.uvarint(ids)
	b.end()
}

// Level raises the format level of the log, after which Propose accepts batches up to that version.
// The change is irreversible, so every member must be able to read that level.
func (b *Batch) Level(level uint64) {
	b.raisesLevel = true
	if level >= recordsVersion { // an earlier release stops here, and so cannot ignore what follows
		b.version = max(b.version, byte(min(level, FormatLevel)))
	}
	b.begin(opLevel, uvarintLen(level))
	b.uvarint(level)
	b.end()
}

func (b *Batch) pos(q QueueID, p Pos) {
	b.uvarint(uint64(q))
	b.buf = append(b.buf, byte(p.Lane))
	b.uvarint(uint64(p.Seq))
}

func posLen(q QueueID, p Pos) int { return uvarintLen(uint64(q)) + 1 + uvarintLen(uint64(p.Seq)) }

func stringLen(n int) int { return uvarintLen(uint64(n)) + n }

func uvarintLen(v uint64) int {
	n := 1
	for ; v >= 0x80; v >>= 7 {
		n++
	}
	return n
}

// wideUvarint is the length of a number written by appendWide.
const wideUvarint = binary.MaxVarintLen64

// appendWide appends v as a fixed-length varint, so that it can be overwritten later.
func appendWide(b []byte, v uint64) []byte {
	for range wideUvarint - 1 {
		b = append(b, byte(v)|0x80)
		v >>= 7
	}
	return append(b, byte(v))
}

// frame writes the magic byte, the version and the number of operations into the space reserved at
// the start of buf, and returns the complete batch. A batch carries the lowest version that
// supports its operations.
func frame(buf []byte, version byte, n int) []byte {
	var head [batchHeadSize]byte
	h := append(head[:0], batchMagic, max(version, 1))
	h = binary.AppendUvarint(h, uint64(n))
	start := batchHeadSize - len(h)
	copy(buf[start:], h)
	return buf[start:]
}
