package trace

import (
	"hash/maphash"
	"strings"
	"time"
	"unsafe"

	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// A Record is one step in the life of a message, as the master reports it. A query returns it as an Event.
type Record struct {
	Step    Step
	Message *message.Message // nil if the message is not in memory
	ID      uint64           // the Hash of the JMSMessageID if Message is nil, or 0 if that is not known
	Stored  bool             // the delivered message is in the store
	At      int64            // milliseconds since 1970
	Place   *Label           // must not be nil
	Actor   *Label           // nil for the broker itself
	Reason  ledger.Reason
	Cause   string
}

// Add appends a record to the history. It keeps neither r nor its message.
func (t *Term) Add(r *Record) {
	rec := entry{id: r.ID, stored: r.Stored, at: r.At, kind: r.Step, why: r.Reason}
	var tc Context
	var hasContext bool
	if r.Message != nil {
		rec.id = Hash(r.Message.JMSMessageID())
		if r.recordsContext() {
			tc, hasContext = contextOf(r.Message)
		}
	}
	h := t.history
	h.mu.Lock()
	c := t.current()
	rec.place, rec.actor = h.intern(c, r.Place), h.intern(c, r.Actor)
	if r.Cause != "" {
		rec.cause = h.intern(c, &Label{cause: r.Cause})
	}
	if hasContext {
		h.remember(c, tc)
	}
	c.records = append(c.records, rec)
	h.mu.Unlock()
}

// A Step says what a Record describes. It is the compact form of a Kind.
type Step uint8

// The steps.
const (
	StepPublished Step = iota
	StepEnqueued
	StepNotEnqueued
	StepDelivered
	StepRedelivered
	StepLeft
	StepAllLeft // applies to every non-persistent message that was in the destination
)

// recordsContext reports whether an event can be the first one of a message in the history.
func (r *Record) recordsContext() bool {
	return !r.Stored && r.Step != StepDelivered && r.Step != StepLeft
}

// A Label names a destination, a client or a cause. It keeps no mailbox or connection alive.
type Label struct {
	destination message.Destination
	durable     *store.Subscription
	actor       store.Actor
	arrival     Arrival
	cause       string

	serial uint64 // serial number of the last chunk that has the label; guarded by History.mu
	index  uint16 // index of the label in that chunk
}

// Place returns a label for a destination, or for a durable subscription to it. A query recognizes a
// place by the address of its label, so all records of one queue or subscription must share the label.
func Place(d message.Destination, durable *store.Subscription) *Label {
	return &Label{destination: d, durable: durable}
}

// Destination returns the destination of a place.
func (l *Label) Destination() message.Destination { return l.destination }

// Actor returns a label for a client or an operator. See store.Actor for the number.
func Actor(c Client, number uint64) *Label {
	return &Label{actor: store.Actor{Client: c, Number: number}}
}

// Actor returns the client or operator of a label for the log's notes, or nil if l is nil.
func (l *Label) Actor() *store.Actor {
	if l == nil {
		return nil
	}
	return &l.actor
}

func (l *Label) size() int {
	c := &l.actor
	n := int(unsafe.Sizeof(*l)) + len(l.destination.Name) + len(l.cause) + len(c.Connection) + len(c.ClientID) + len(c.User) + len(c.Remote)
	if d := l.durable; d != nil {
		n += len(d.Client) + len(d.Name) + len(d.Selector)
	}
	return n
}

// seed hashes message ids. The hashes never leave the process.
var seed = maphash.MakeSeed()

// Hash returns the form in which the history keeps a JMSMessageID. It is never 0.
func Hash(id string) uint64 { return maphash.String(seed, id) | 1 }

// chunkRecords is the number of records that are allocated and discarded together.
const chunkRecords = 1024

// recordBytes is the size of the records of one chunk.
const recordBytes = chunkRecords * int(unsafe.Sizeof(entry{}))

// A chunk holds consecutive entries of one term, and the labels that they refer to.
type chunk struct {
	term     *Term
	records  []entry
	labels   []*Label   // labels[0] is nil
	contexts []*Context // of the messages that have one
	bytes    int
}

// An entry is the stored form of a Record. Every message adds entries, so an entry is only 32 bytes,
// and has no pointers for the garbage collector to scan. It refers to labels by their index in its chunk.
type entry struct {
	id     uint64 // hash of the JMSMessageID, or 0
	at     int64  // milliseconds since 1970
	place  uint16 // the destination
	actor  uint16
	cause  uint16
	kind   Step
	why    ledger.Reason
	stored bool
}

// isFull reports whether the chunk has all its entries, or whether labels and contexts have made it too large.
func (c *chunk) isFull() bool {
	return len(c.records) >= chunkRecords || c.bytes >= 4*recordBytes
}

func (c *chunk) until() time.Time { return time.UnixMilli(c.records[len(c.records)-1].at) }

func (c *chunk) event(rec *entry) Event {
	place := c.labels[rec.place]
	e := Event{At: time.UnixMilli(rec.at), Kind: kinds[rec.kind], Destination: place.destination, Durable: place.durable, Reason: rec.why}
	if actor := c.labels[rec.actor]; actor != nil {
		e.Client, e.Arrival = actor.actor.Client, actor.arrival
	}
	if cause := c.labels[rec.cause]; cause != nil {
		e.Cause = cause.cause
	}
	return e
}

// current returns a chunk with space for one more record. It discards the oldest chunks when the
// history exceeds its limit. The history's lock is held.
func (t *Term) current() *chunk {
	h := t.history
	if n := len(h.chunks); n > 0 && h.chunks[n-1].term == t && !h.chunks[n-1].isFull() {
		return h.chunks[n-1]
	}
	for len(h.chunks) > 1 && h.bytes+recordBytes > t.limit {
		h.discardChunk()
	}
	c := &chunk{term: t, records: make([]entry, 0, chunkRecords), labels: make([]*Label, 1, 32), bytes: recordBytes}
	h.chunks = append(h.chunks, c)
	h.bytes += c.bytes
	h.serial++
	return c
}

// intern returns the index of a label in the last chunk. mu is held.
func (h *History) intern(c *chunk, l *Label) uint16 {
	if l == nil {
		return 0
	}
	if l.serial != h.serial {
		l.serial, l.index = h.serial, uint16(len(c.labels))
		c.labels = append(c.labels, l)
		c.bytes += l.size()
		h.bytes += l.size()
	}
	return l.index
}

// remember adds a context to the last chunk, whose size limit it counts against. The copies of one
// message usually follow each other, and then share one entry. mu is held.
func (h *History) remember(c *chunk, tc Context) {
	if n := len(c.contexts); n > 0 && *c.contexts[n-1] == tc {
		return
	}
	// The strings may share memory with a whole frame, which the history must not keep alive.
	own := message.TraceContext{Parent: strings.Clone(tc.Parent), State: strings.Clone(tc.State)}
	kept := &Context{strings.Clone(tc.MessageID), own.TraceID(), own.Parent, own.State}
	c.contexts = append(c.contexts, kept)
	size := int(unsafe.Sizeof(kept)+unsafe.Sizeof(tc)) + len(tc.MessageID) + len(tc.Parent) + len(tc.State)
	c.bytes += size
	h.bytes += size
}
