package master

import (
	"hash/maphash"
	"slices"
	"strings"
	"unsafe"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// traceChunkRecords is the number of records that are allocated and discarded together.
const traceChunkRecords = 1024

// A traceLog writes the master's message events to a TraceHistory. Every message adds records, so
// a record is only 32 bytes, and has no pointers for the garbage collector to scan. A record has a
// hash of the message id, and refers to names by their index in its chunk.
type traceLog struct {
	master *master
	limit  int // bytes; 0: tracing is off
	term   *TraceTerm
	*TraceHistory
}

type traceChunk struct {
	term     *TraceTerm
	records  []traceRecord
	labels   []*traceLabel   // labels[0] is nil
	contexts []*TraceContext // of the messages that have one
	bytes    int
}

type traceRecord struct {
	id    uint64 // hash of the JMSMessageID; 0: the message was not in memory, see seq
	seq   uint64 // sequence number of a stored message in its mailbox; 0 for a non-persistent message
	at    int64  // milliseconds since 1970
	place uint16 // the destination
	actor uint16
	cause uint16
	kind  traceKind
	why   Reason
}

// A traceKind is the stored form of a TraceKind.
type traceKind uint8

const (
	tracePublished traceKind = iota
	traceScheduled
	traceEnqueued
	traceNotEnqueued
	traceDelivered
	traceRedelivered
	traceLeft
	traceAllStoredLeft   // applies to every stored message that was in the destination
	traceAllVolatileLeft // applies to every non-persistent message that was in the destination
)

// A traceLabel names a destination, a client or a cause. It keeps no mailbox or connection alive.
type traceLabel struct {
	destination message.Destination
	durable     *store.Subscription
	client      TraceClient
	cause       string

	serial uint64 // serial number of the last chunk that has the label; guarded by traceLog.mu
	index  uint16 // index of the label in that chunk
}

func (l *traceLabel) size() int {
	c := &l.client
	n := int(unsafe.Sizeof(*l)) + len(l.destination.Name) + len(l.cause) + len(c.Connection) + len(c.ClientID) + len(c.User) + len(c.Remote)
	if d := l.durable; d != nil {
		n += len(d.Client) + len(d.Name) + len(d.Selector)
	}
	return n
}

// operatorLabel returns the label of an operator, nil if the name is not known.
func operatorLabel(user string) *traceLabel {
	if user == "" {
		return nil
	}
	return &traceLabel{client: TraceClient{User: user}}
}

// connectionLabel returns the label of a connection.
func connectionLabel(info *broker.ConnInfo) *traceLabel {
	return &traceLabel{client: TraceClient{Connection: info.ID, ClientID: info.ClientID, User: info.User, Protocol: info.Protocol, Remote: info.Remote}}
}

// labelOf returns the label of a connection, which may be nil.
func labelOf(c *localConn) *traceLabel {
	if c == nil {
		return nil
	}
	return c.label
}

func (t *traceLog) init(ms *master) {
	t.master, t.term, t.limit = ms, ms.cfg.TraceTerm, int(max(ms.cfg.TraceBytes, 0))
	if ms.cfg.TraceBytes == 0 {
		t.limit = int(ms.share(limits.TraceMemory))
	}
	if t.term == nil {
		t.term = new(TraceHistory).Term(1, 0)
	}
	if t.TraceHistory = t.term.history; t.limit > 0 {
		t.term.begin(ms.began)
	}
}

// place returns the label of a destination, nil if no policy can enable its tracing.
func (t *traceLog) place(d message.Destination, durable *store.Subscription) *traceLabel {
	if t.limit == 0 || broker.IsAdvisory(d) {
		return nil
	}
	return &traceLabel{destination: d, durable: durable}
}

func traceHash(id string) uint64 { return maphash.String(traceSeed, id) | 1 }

// add appends a record. m and actor may be nil. Nothing is recorded without a place.
func (t *traceLog) add(rec traceRecord, m *message.Message, place, actor *traceLabel, cause string) {
	if place == nil {
		return
	}
	var tc TraceContext
	var hasContext bool
	if m != nil {
		rec.id = traceHash(m.JMSMessageID())
		if rec.kind.recordsContext() {
			tc, hasContext = contextOf(m)
		}
	}
	if rec.at == 0 {
		rec.at = t.master.now()
	}
	t.mu.Lock()
	c := t.current()
	rec.place, rec.actor = t.intern(c, place), t.intern(c, actor)
	if cause != "" {
		rec.cause = t.intern(c, &traceLabel{cause: cause})
	}
	if hasContext {
		t.remember(c, tc)
	}
	c.records = append(c.records, rec)
	t.mu.Unlock()
}

// current returns a chunk with space for one more record. It discards the oldest chunks when the
// history exceeds its limit. It also starts a new chunk before the last one is full, if labels and
// contexts have made that chunk too large. mu is held.
func (t *traceLog) current() *traceChunk {
	const recordBytes = traceChunkRecords * int(unsafe.Sizeof(traceRecord{}))
	if n := len(t.chunks); n > 0 && t.chunks[n-1].term == t.term && len(t.chunks[n-1].records) < traceChunkRecords && t.chunks[n-1].bytes < 4*recordBytes {
		return t.chunks[n-1]
	}
	for len(t.chunks) > 1 && t.bytes+recordBytes > t.limit {
		t.discardChunk()
	}
	c := &traceChunk{term: t.term, records: make([]traceRecord, 0, traceChunkRecords), labels: make([]*traceLabel, 1, 32), bytes: recordBytes}
	t.chunks = append(t.chunks, c)
	t.bytes += c.bytes
	t.serial++
	return c
}

// intern returns the index of a label in the last chunk. mu is held.
func (t *traceLog) intern(c *traceChunk, l *traceLabel) uint16 {
	if l == nil {
		return 0
	}
	if l.serial != t.serial {
		l.serial, l.index = t.serial, uint16(len(c.labels))
		c.labels = append(c.labels, l)
		c.bytes += l.size()
		t.bytes += l.size()
	}
	return l.index
}

func (t *traceLog) published(to *topic, m *message.Message, from *localConn) {
	t.add(traceRecord{kind: tracePublished}, m, to.tracePlace(), labelOf(from), "")
}

func (t *traceLog) scheduled(m *message.Message, job store.JobID, from *localConn) {
	t.add(traceRecord{kind: traceScheduled}, m, t.placeNamed(m.Destination), labelOf(from), t.master.knownJobID(job))
}

func (t *traceLog) enqueued(box *mailbox, m *message.Message, seq store.Seq, from *localConn, at int64) {
	t.add(traceRecord{kind: traceEnqueued, seq: uint64(seq), at: at}, m, box.tracePlace(), labelOf(from), "")
}

func (t *traceLog) notEnqueued(why Reason, to message.Destination, m *message.Message, from *localConn) {
	t.add(traceRecord{kind: traceNotEnqueued, why: why}, m, t.placeNamed(to), labelOf(from), "")
}

// placeNamed returns the label of a destination that need not exist.
func (t *traceLog) placeNamed(d message.Destination) *traceLabel {
	switch q, topic := t.master.find(d); {
	case q != nil:
		return q.tracePlace()
	case topic != nil:
		return topic.tracePlace()
	}
	if t.master.policy(d).NoTrace {
		return nil
	}
	return t.place(d, nil)
}

func (t *traceLog) delivered(d *delivery, m *message.Message) {
	rec := traceRecord{kind: traceDelivered, at: d.At}
	if d.Redelivered {
		rec.kind = traceRedelivered
	}
	_, rec.seq = d.Number()
	t.add(rec, m, d.source.box.tracePlace(), d.sub().conn.label, "")
}

func (t *traceLog) exit(x *exit, stored bool) {
	rec := traceRecord{kind: traceLeft, why: x.reason, at: x.at}
	switch {
	case x.entry == nil && stored:
		rec.kind = traceAllStoredLeft
	case x.entry == nil:
		rec.kind = traceAllVolatileLeft
	case stored:
		rec.seq = x.entry.Seq
	default:
		rec.id = x.entry.Trace // add replaces it if the message is in memory
	}
	t.add(rec, x.msg, x.box.tracePlace(), x.actor, x.cause)
}

// maxTraceContexts is the maximum number of contexts in one Trace, and so the maximum number of
// messages that a trace id selects.
const maxTraceContexts = 100

// A TraceContext is the W3C trace context of a message.
type TraceContext struct {
	MessageID string // the JMSMessageID
	TraceID   string // part of Parent
	Parent    string // the traceparent
	State     string // the tracestate, shortened to 512 bytes; may be empty
}

// contextOf returns the trace context of a message, and false if the message has no valid context.
func contextOf(m *message.Message) (TraceContext, bool) {
	c, ok := message.TraceContextOf(m)
	if !ok {
		return TraceContext{}, false
	}
	return TraceContext{m.JMSMessageID(), c.TraceID(), c.Parent, c.State}, true
}

// recordsContext reports whether an event can be the first one of a message in the history. A
// message that a previous master received begins with a redelivery.
func (k traceKind) recordsContext() bool { return k != traceDelivered && k != traceLeft }

// remember adds a context to the last chunk, whose size limit it counts against. The copies of one
// message usually follow each other, and then share one entry. mu is held.
func (t *traceLog) remember(c *traceChunk, tc TraceContext) {
	if n := len(c.contexts); n > 0 && *c.contexts[n-1] == tc {
		return
	}
	// The strings may share memory with a whole frame, which the history must not keep alive.
	own := message.TraceContext{Parent: strings.Clone(tc.Parent), State: strings.Clone(tc.State)}
	kept := &TraceContext{strings.Clone(tc.MessageID), own.TraceID(), own.Parent, own.State}
	c.contexts = append(c.contexts, kept)
	size := int(unsafe.Sizeof(kept)+unsafe.Sizeof(tc)) + len(tc.MessageID) + len(tc.Parent) + len(tc.State)
	c.bytes += size
	t.bytes += size
}

// A traceQuery selects messages by their message id or their trace id.
type traceQuery struct {
	ids     []string // the spellings of one JMSMessageID
	traceID string   // may be empty
}

func (q *traceQuery) selects(c *TraceContext) bool {
	return c.TraceID == q.traceID || slices.Contains(q.ids, c.MessageID)
}

// findContexts sets the contexts of a trace from the history and from the stored copies.
func (t *Trace) findContexts(q *traceQuery, chunks []traceChunk) {
	for i := range chunks {
		for _, c := range chunks[i].contexts {
			if q.selects(c) {
				t.addContext(*c)
			}
		}
	}
	for i := range t.Copies {
		if c, ok := contextOf(t.Copies[i].Message); ok {
			t.addContext(c)
		}
	}
}

func (t *Trace) addContext(c TraceContext) {
	switch {
	case t.MoreContexts, slices.Contains(t.Contexts, c):
	case len(t.Contexts) == maxTraceContexts:
		t.MoreContexts = true
	default:
		t.Contexts = append(t.Contexts, c)
	}
}
