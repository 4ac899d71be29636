package store

import (
	"time"

	"github.com/quorate/quorate/internal/storage/wal"
)

// A Recorder learns what the operations have done to messages. Nothing in the store depends on it. Sync runs on the
// writer's goroutine. The other methods run while the log is applied, and must neither block nor call the store.
type Recorder interface {
	// Record reports an event of the entry that is being applied. It must not keep e or its byte slices.
	Record(e *Event)
	// Meet reports a note that spells out an actor. Later notes rely on it, even if its operations have no effect.
	Meet(m *Remark)
	// Erase reports an erasure. For a note that erases, e is empty, and the events that follow have that remark.
	Erase(entry wal.Index, e *Erasure)
	// Waste says that an entry has bytes of a message that no event locates, such as a duplicate.
	Waste(entry wal.Index)
	// Settle ends an entry.
	Settle(index wal.Index)
	// Skip says that a snapshot has replaced the entries up to index. lastErasure is that of the snapshot.
	Skip(index, lastErasure wal.Index)
	// Seal says that the store is about to make its state durable, up to the last settled entry.
	Seal()
	// Sync follows Seal. When it returns, the sealed entries may never be applied again, and the log may drop them.
	Sync()
	// Horizon returns the entry from which on the recorder knows all arrivals.
	Horizon() wal.Index
}

// An EventKind says what an Event records.
type EventKind uint8

// The kinds of an Event, with the fields that they use.
const (
	Enqueued  EventKind = iota + 1 // Place, Pos, Header, Body
	Copied                         // Place, Pos: another copy of the message in the previous event
	Left                           // Place, Pos, Arrived, and perhaps Header if the arrival lies before the Horizon
	Emptied                        // Place: all messages have left
	Scheduled                      // Job, Header; also for a job whose note gives a reason for a new due time
	Cancelled                      // Job, Header: the note gives a reason for the end of the job
	Uploaded                       // Body is a part of the body that begins at Whole
)

// An Event is one effect of an operation. Every node has the same events for an entry, in the same order.
type Event struct {
	Kind    EventKind
	Entry   wal.Index
	Remark  Remark
	Place   Holder
	Pos     Pos
	Arrived wal.Index // the entry that enqueued the message
	Job     JobID
	Header  Span
	Body    Span // if it is larger than PartSize, it locates the first part
	Whole   Span // without Size
}

// A Holder is a queue or durable subscription at the time of an event.
type Holder struct {
	ID           QueueID
	Home         QueueID // identifies a message together with its sequence number, also after a purge
	InBin        bool
	Name         string
	Subscription *Subscription // nil for a queue; read-only
}

// A Span locates bytes in the log, or holds them, or both. It does neither for a body that this node has lost.
type Span struct {
	Entry        wal.Index // 0 if the place in the log is unknown
	Offset, Size uint32
	Data         []byte
}

// recording is the state of the events of the current batch.
type recording struct {
	to     Recorder // may be nil
	event  Event
	before wal.Index // the entry of the previous batch
	base   int       // offset of the batch in its entry
	staged bool      // the operations come from earlier entries
	at     int64     // if not 0, it replaces the time of the notes
}

// SetRecorder sets the store's recorder. It must be called before the first Apply.
func (s *Store) SetRecorder(r Recorder) {
	s.recording.to = r
	s.recording.event.Entry, _, _ = s.Applied()
}

// beginBatch forgets the note of the previous batch. Below the level of notes, this node's clock replaces the master's.
func (r *recording) beginBatch(index wal.Index, offset int, level uint64) {
	r.before = r.event.Entry
	r.event.Entry, r.event.Remark, r.base, r.staged, r.at = index, Remark{}, offset, false, 0
	if level < recordsVersion && r.to != nil {
		r.event.Remark.At = time.Now().UnixMilli()
	}
}

// beginStaged prepares for the operations of a transaction. at is the time of its commit, or 0 if its notes have that time.
func (r *recording) beginStaged(at int64) {
	if r.staged, r.at = true, at; at != 0 {
		r.event.Remark.At = at
	}
}

func (r *recording) note(o *op) {
	m := &r.event.Remark
	if m.decode(o.header); r.at != 0 {
		m.At = r.at
	}
	if r.to != nil && len(m.Client) > 0 {
		r.to.Meet(m)
	}
}

func (r *recording) emit(kind EventKind, q *queue, p Pos) {
	e := &r.event
	if e.Kind, e.Pos = kind, p; q != nil {
		e.Place = Holder{q.id, q.home, q.binned != nil, q.name, q.sub}
	}
	r.to.Record(e)
}

func (r *recording) headerOf(o *op) Span {
	if r.staged {
		return heldSpan(o.header)
	}
	return Span{r.event.Entry, uint32(r.base + o.headerAt), uint32(len(o.header)), o.header}
}

func heldSpan(data []byte) Span { return Span{Size: uint32(len(data)), Data: data} }

func (id bodyID) span(size uint32) Span { return Span{Entry: id.index, Offset: id.offset, Size: size} }

// enqueued reports a copy of the message in o. first says that it is the first copy.
func (r *recording) enqueued(o *op, e *entry, q *queue, p Pos, first bool) {
	switch {
	case r.to == nil:
	case first:
		r.event.Header, r.event.Body = r.headerOf(o), e.body.span(e.size)
		r.emit(Enqueued, q, p)
	default:
		r.emit(Copied, q, p)
	}
}

// moved reports the arrival of a moved message. A body that the move has read may no longer be in the log.
func (r *recording) moved(o *op, e *entry, q *queue, p Pos) {
	if r.to == nil {
		return
	}
	r.event.Header, r.event.Body = r.headerOf(o), e.body.span(e.size)
	if e.isHole() {
		r.event.Body = Span{Size: e.size}
	} else if e.state&entryMemory != 0 {
		r.event.Body = heldSpan(e.data[e.hlen:])
	}
	r.emit(Enqueued, q, p)
}

func (r *recording) left(q *queue, p Pos, m *messageInfo) {
	if r.to == nil {
		return
	}
	if r.event.Arrived, r.event.Header = m.index, (Span{}); m.index < r.to.Horizon() {
		r.event.Header = heldSpan(m.header)
	}
	r.emit(Left, q, p)
}

func (r *recording) emptied(q *queue) {
	if r.to != nil && q.depth > 0 {
		r.emit(Emptied, q, Pos{})
	}
}

func (r *recording) scheduled(o *op, id JobID) {
	if r.to != nil {
		r.event.Job, r.event.Header = id, r.headerOf(o)
		r.emit(Scheduled, nil, Pos{})
	}
}

// changed reports a job that gets a new due time or ends, unless that is the regular course of its schedule.
func (r *recording) changed(j *Job, ends bool) {
	if r.to == nil || r.event.Remark.Reason == 0 {
		return
	}
	if r.event.Job, r.event.Header = j.ID, heldSpan(j.Header); ends {
		r.emit(Cancelled, nil, Pos{})
	} else {
		r.emit(Scheduled, nil, Pos{})
	}
}

func (r *recording) uploaded(whole, part bodyID, size int) {
	if r.to != nil {
		r.event.Whole, r.event.Body = whole.span(0), part.span(uint32(size))
		r.emit(Uploaded, nil, Pos{})
	}
}

func (r *recording) erased(e *Erasure) {
	if r.to != nil {
		r.to.Erase(r.event.Entry, e)
	}
}

// wasted reports a message that has no effect. Its header is in the current entry. body may be zero.
func (r *recording) wasted(body bodyID) {
	if r.to == nil {
		return
	}
	if r.to.Waste(r.event.Entry); body.index != 0 {
		r.to.Waste(body.index)
	}
}

// stagedOp reports the header of a staged operation, unless the event of its commit will locate a body in the same entry.
func (r *recording) stagedOp(o *op) {
	located := o.typ == opEnqueue && len(o.body) > 0
	if len(o.header) > 0 && o.typ != opNote && !located {
		r.wasted(bodyID{})
	}
}

// newTerm reports the end of the previous term, which messages may follow in the log's files that were never committed.
func (r *recording) newTerm() { r.wasted(bodyID{index: r.before}) }

// horizon returns the entry before which a removal needs the header of its message.
func (r *recording) horizon() wal.Index {
	if r.to == nil {
		return 0
	}
	return r.to.Horizon()
}

func (r *recording) settle(index wal.Index) {
	if r.to != nil {
		r.to.Settle(index)
	}
}

func (r *recording) skip(index, lastErasure wal.Index) {
	if r.to != nil {
		r.to.Skip(index, lastErasure)
	}
}

func (r *recording) seal() {
	if r.to != nil {
		r.to.Seal()
	}
}

func (r *recording) sync() {
	if r.to != nil {
		r.to.Sync()
	}
}
