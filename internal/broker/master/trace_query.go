package master

import (
	"bytes"
	"context"
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

const (
	maxTraceEvents = 1000            // maximum events in one Trace, because a topic may have many subscribers
	maxTraceCopies = 1000            // maximum stored copies in one Trace
	traceSearch    = 5 * time.Second // time limit for the search of the store
)

// A Trace is the history of a message and the list of its stored copies. Messages with the same id
// share one trace.
type Trace struct {
	// Events come from the master's current term, the oldest first. A TraceHistory has the earlier ones.
	Events []TraceEvent
	// Since is the start of the history. Earlier events are not known. It is zero if tracing is off.
	Since time.Time
	// Omitted is the number of events that were left out, between the first and the last 500.
	Omitted int

	// Copies are the copies that the store has now. They survive a failover.
	Copies []StoredCopy
	// SearchComplete is false if the search for Copies reached its time or size limit.
	SearchComplete bool
	// Alias is the JMSMessageID of a copy that was found by the id that the broker assigned.
	Alias string

	// Contexts are the distinct W3C trace contexts of the messages, from the history and the copies.
	Contexts []TraceContext
	// MoreContexts is true if Contexts reached its limit. Events then lacks the remaining messages.
	MoreContexts bool
}

// A TraceKind says what a TraceEvent records.
type TraceKind string

// The kinds of a TraceEvent.
const (
	TracePublished   TraceKind = "published"    // Client sent the message to a topic
	TraceScheduled   TraceKind = "scheduled"    // Client sent the message for later delivery; Cause is the job id
	TraceEnqueued    TraceKind = "enqueued"     // a copy entered a queue or durable subscription; Client is its producer, if any
	TraceNotEnqueued TraceKind = "not_enqueued" // the message was confirmed and not enqueued, for Reason
	TraceDelivered   TraceKind = "delivered"    // the message was delivered to Client
	TraceRedelivered TraceKind = "redelivered"  // the message was delivered to Client with the redelivered flag
	TraceLeft        TraceKind = "left"         // a copy left for Reason; Client is the consumer or operator, if known
)

var traceKinds = [...]TraceKind{
	tracePublished: TracePublished, traceScheduled: TraceScheduled, traceEnqueued: TraceEnqueued, traceNotEnqueued: TraceNotEnqueued,
	traceDelivered: TraceDelivered, traceRedelivered: TraceRedelivered,
	traceLeft: TraceLeft, traceAllStoredLeft: TraceLeft, traceAllVolatileLeft: TraceLeft,
}

// A TraceEvent is one step in the life of a message.
type TraceEvent struct {
	At          time.Time
	Kind        TraceKind
	Destination message.Destination
	Durable     *store.Subscription // nil unless the event is in a durable subscription; read-only
	Client      TraceClient
	Reason      Reason
	Cause       string // further detail, such as the cause of a dead letter
	MessageID   string // the JMSMessageID, if the message was selected by its trace id
}

// A TraceClient identifies a connection. An operator has only User. The zero value is the broker itself.
type TraceClient struct {
	Connection, ClientID, User, Protocol, Remote string
}

// A StoredCopy is a copy of a message in the replicated store.
type StoredCopy struct {
	Destination message.Destination
	Durable     *store.Subscription // nil unless the copy is in a durable subscription; read-only
	Message     *message.Message    // without its body
	DeadLetter  string              // the cause, if the copy is a dead letter
	Failures    uint32              // failed deliveries
	Locked      bool                // a prepared XA transaction has acknowledged the copy
	Bin         uint64              // the Discard.ID, if the copy is in the bin
	Job         string              // the job id, if the copy is a scheduled message
	Due         time.Time           // due time of a scheduled message
}

// Trace returns the history and the stored copies of the messages with a JMSMessageID. The
// prefixes that JMS adds to an AMQP message id may be left out. If id is a W3C trace id or a
// traceparent, the result also covers the messages of that distributed trace.
func (b *Broker) Trace(ctx context.Context, id string) (Trace, error) {
	const op = "trace message"
	ms := b.current()
	if ms == nil {
		return Trace{}, &broker.Error{Kind: broker.KindNotMaster, Op: op, Detail: "this node is not the master"}
	}
	if id == "" {
		return Trace{}, broker.Errorf(broker.KindInvalidArgument, op, "the message id is empty")
	}
	query, texts := newTraceQuery(id)
	ctx, cancel := context.WithTimeout(ctx, traceSearch)
	defer cancel()
	chunks, term := ms.trace.term.snapshot()
	t := term.Trace
	search := copySearch{master: ms, query: query, texts: texts}
	var err error
	if t.SearchComplete, err = search.run(ctx); err != nil {
		return t, &broker.Error{Kind: broker.KindInternal, Op: op, Err: err}
	}
	t.Copies = search.found
	// The history is indexed by JMSMessageID. If the caller gave the id that the broker assigned,
	// a stored copy has the JMSMessageID.
	if i := slices.IndexFunc(t.Copies, func(c StoredCopy) bool { return slices.Contains(query.ids, c.Message.ID) }); i >= 0 {
		t.Alias = t.Copies[i].Message.JMSMessageID()
		query.ids = append(query.ids, t.Alias)
	}
	t.findContexts(&query, chunks)
	t.Events, t.Omitted = query.filter(t.Contexts).events(chunks)
	return t, nil
}

// newTraceQuery returns the query for the names of one message, and the texts for a copySearch.
func newTraceQuery(names ...string) (q traceQuery, texts [][]byte) {
	for _, name := range names {
		ids, more := idSpellings(name)
		q.ids, texts = append(q.ids, ids...), append(texts, more...)
		if id := message.ParseTraceID(name); id != "" && q.traceID == "" {
			q.traceID, texts = id, append(texts, []byte(id))
		}
	}
	return q, texts
}

// idSpellings returns the JMSMessageIDs that a user may mean by id, because clients show the same
// id with and without prefixes [AMQP JMS Mapping 3.2.1.1]. It also returns texts for a quick search
// of encoded headers: each of the ids contains at least one of the texts.
func idSpellings(id string) (ids []string, texts [][]byte) {
	bare, unprefixed := strings.CutPrefix(id, "ID:AMQP_NO_PREFIX:") // Qpid JMS
	if !unprefixed {
		bare = strings.TrimPrefix(id, "ID:")
	}
	if bare == "" {
		return []string{id}, [][]byte{[]byte(id)}
	}
	ids, texts = []string{id, bare, "ID:" + bare, "ID:AMQP_NO_PREFIX:" + bare}, [][]byte{[]byte(bare)}
	if bare == id {
		uuid, binary := strings.ToLower(bare), strings.ToUpper(bare)
		ids = append(ids, "ID:AMQP_STRING:"+bare, "ID:AMQP_ULONG:"+bare, "ID:AMQP_UUID:"+uuid, "ID:AMQP_BINARY:"+binary)
		texts = append(texts, []byte(uuid), []byte(binary))
	}
	return ids, slices.CompactFunc(texts, bytes.Equal)
}

// hasID reports whether a message has an id: its JMSMessageID, or the id that the broker
// assigned to an AMQP message whose sender chose the JMSMessageID.
func hasID(m *message.Message, id string) bool { return m.ID == id || m.JMSMessageID() == id }

// filter returns a filter for the messages that have one of the query's ids, or a context with its
// trace id.
func (q *traceQuery) filter(contexts []TraceContext) *traceFilter {
	f := &traceFilter{wanted: map[uint64]string{}, open: map[*traceLabel][]pendingCopy{}}
	for _, id := range q.ids {
		f.wanted[traceHash(id)] = ""
	}
	for _, c := range contexts {
		if c.TraceID == q.traceID {
			f.wanted[traceHash(c.MessageID)] = c.MessageID
		}
	}
	return f
}

// events returns the events of the filter's messages.
func (f *traceFilter) events(chunks []traceChunk) (events []TraceEvent, omitted int) {
	for _, c := range chunks {
		for i := range c.records {
			rec := &c.records[i]
			for _, id := range f.matches(rec, c.labels[rec.place]) {
				e := c.event(rec)
				e.MessageID = id
				events = append(events, e)
			}
		}
		if over := len(events) - maxTraceEvents; over > 0 {
			events, omitted = slices.Delete(events, maxTraceEvents/2, maxTraceEvents/2+over), omitted+over
		}
	}
	return events, omitted
}

func (c *traceChunk) event(rec *traceRecord) TraceEvent {
	place := c.labels[rec.place]
	e := TraceEvent{At: time.UnixMilli(rec.at), Kind: traceKinds[rec.kind], Destination: place.destination, Durable: place.durable, Reason: rec.why}
	if actor := c.labels[rec.actor]; actor != nil {
		e.Client = actor.client
	}
	if cause := c.labels[rec.cause]; cause != nil {
		e.Cause = cause.cause
	}
	return e
}

// A traceFilter selects the records of some messages. An acknowledgement or a purge is recorded
// without the message id, so the filter remembers in which places the messages are pending.
type traceFilter struct {
	wanted map[uint64]string // TraceEvent.MessageID, by the hash of the message id
	open   map[*traceLabel][]pendingCopy
}

type pendingCopy struct {
	seq uint64 // 0 for a non-persistent copy
	id  string // TraceEvent.MessageID
}

// matches returns TraceEvent.MessageID for each wanted message to which a record applies.
func (f *traceFilter) matches(rec *traceRecord, place *traceLabel) []string {
	id, named := f.wanted[rec.id]
	this := pendingCopy{rec.seq, id}
	switch rec.kind {
	case traceEnqueued, traceDelivered, traceRedelivered:
		if named && !slices.Contains(f.open[place], this) {
			f.open[place] = append(f.open[place], this)
		}
	case traceLeft:
		if named {
			f.close(place, func(c pendingCopy) bool { return c == this })
		} else if rec.seq != 0 {
			return f.close(place, func(c pendingCopy) bool { return c.seq == rec.seq })
		}
	case traceAllStoredLeft:
		return f.close(place, func(c pendingCopy) bool { return c.seq != 0 })
	case traceAllVolatileLeft:
		return f.close(place, func(c pendingCopy) bool { return c.seq == 0 })
	}
	if named {
		return []string{id}
	}
	return nil
}

// close removes the pending copies that have left, and returns their distinct ids.
func (f *traceFilter) close(place *traceLabel, left func(pendingCopy) bool) (ids []string) {
	before := f.open[place]
	for _, c := range before {
		if left(c) && !slices.Contains(ids, c.id) {
			ids = append(ids, c.id)
		}
	}
	if ids != nil {
		f.open[place] = slices.DeleteFunc(before, left)
	}
	return ids
}

// A copySearch reads the headers of the stored messages to find the copies of one message.
type copySearch struct {
	master *master
	query  traceQuery
	texts  [][]byte // the encoded header of each copy contains one of these, so that other headers need no decoding
	found  []StoredCopy
}

// run searches the store, and reports whether it searched all of it. It begins with the smallest
// queues, so that one large backlog does not use up the time limit before the other queues are
// searched.
func (s *copySearch) run(ctx context.Context) (complete bool, err error) {
	queues := append(s.master.cfg.Store.Queues(), s.master.cfg.Store.InBin()...)
	slices.SortStableFunc(queues, func(a, b store.QueueInfo) int { return int(int64(a.Depth) - int64(b.Depth)) })
	for i := range queues {
		if q := &queues[i]; q.Depth > 0 && (q.Subscription == nil || *q.Subscription != retainedSubscription) {
			if complete, err := s.queue(ctx, q); !complete {
				return false, err
			}
		}
	}
	return s.jobs(ctx)
}

func (s *copySearch) more(ctx context.Context) bool {
	return ctx.Err() == nil && len(s.found) < maxTraceCopies
}

func (s *copySearch) queue(ctx context.Context, q *store.QueueInfo) (complete bool, err error) {
	where := StoredCopy{Destination: message.Destination{Kind: message.Queue, Name: q.Name}, Durable: q.Subscription}
	if q.Subscription != nil {
		where.Destination = message.Topics(q.Subscription.Topic)
	}
	if q.Binned != nil {
		where.Bin = s.master.queueNumber(q.ID)
	}
	for after := (store.Pos{}); s.more(ctx); {
		page, err := s.master.cfg.Store.Load(q.ID, after, scanBatch, scanBytes)
		if err != nil || len(page) == 0 {
			return err == nil, err
		}
		for i := range page {
			where.Failures, where.Locked = page[i].Count, page[i].Locked
			if err := s.consider(page[i].Header, where); err != nil {
				return false, err
			}
		}
		after = page[len(page)-1].Pos
	}
	return false, nil
}

func (s *copySearch) jobs(ctx context.Context) (complete bool, err error) {
	for after := (store.JobPos{}); s.more(ctx); {
		page, err := s.master.cfg.Store.Jobs(after, jobPage, jobBytes)
		if err != nil || len(page) == 0 {
			return err == nil, err
		}
		for i := range page {
			if err := s.consider(page[i].Header, StoredCopy{Job: s.master.jobID(page[i].ID), Due: time.UnixMilli(page[i].Due)}); err != nil {
				return false, err
			}
		}
		after = page[len(page)-1].JobPos
	}
	return false, nil
}

// selects reports whether a stored message has one of the ids, or the trace id.
func (s *copySearch) selects(m *message.Message) bool {
	if c, ok := contextOf(m); ok && s.query.selects(&c) {
		return true
	}
	return slices.ContainsFunc(s.query.ids, func(id string) bool { return hasID(m, id) })
}

// consider adds a stored message to the result if the query selects it.
func (s *copySearch) consider(header []byte, c StoredCopy) error {
	if !slices.ContainsFunc(s.texts, func(text []byte) bool { return bytes.Contains(header, text) }) {
		return nil
	}
	m, err := message.DecodeHeader(header)
	if err != nil || !s.selects(m) {
		return err
	}
	if c.Message = m; c.Job != "" {
		c.Destination = m.Destination
	}
	cause, _ := m.Property(propCause)
	c.DeadLetter, _ = cause.(string)
	s.found = append(s.found, c)
	return nil
}

// maxTraceTerms is the number of terms that a TraceHistory keeps.
const maxTraceTerms = 64

// traceSeed hashes message ids. The hashes never leave the process.
var traceSeed = maphash.MakeSeed()

// A TraceHistory holds the message events of one node. It outlives the node's terms as master, which
// share Config.TraceBytes. The zero value is empty and ready for use.
type TraceHistory struct {
	mu     sync.Mutex
	terms  []*TraceTerm  // the oldest first
	chunks []*traceChunk // the oldest first; only the last one changes
	serial uint64        // serial number of the last chunk
	bytes  int
}

// A TraceTerm is the part of a TraceHistory that one broker writes.
type TraceTerm struct {
	history      *TraceHistory
	id, previous uint64

	// history.mu guards the following fields.
	since     time.Time
	truncated bool // a chunk was discarded
}

// Term returns the value for Config.TraceTerm. Ids grow from term to term in the whole cluster. previous
// is the id of the preceding term on any node, or 0.
func (h *TraceHistory) Term(id, previous uint64) *TraceTerm {
	return &TraceTerm{history: h, id: id, previous: previous}
}

func (t *TraceTerm) begin(now time.Time) {
	h := t.history
	h.mu.Lock()
	defer h.mu.Unlock()
	t.since = now
	h.terms = append(h.terms[max(len(h.terms)+1-maxTraceTerms, 0):], t)
}

// discardChunk discards the oldest chunk. mu is held.
func (h *TraceHistory) discardChunk() {
	c := h.chunks[0]
	c.term.since, c.term.truncated = c.until(), true
	h.bytes -= c.bytes
	h.chunks[0], h.chunks = nil, h.chunks[1:]
}

func (c *traceChunk) until() time.Time { return time.UnixMilli(c.records[len(c.records)-1].at) }

// TermEvents is the result of a search in one TraceTerm. Its Trace has no copies.
type TermEvents struct {
	Trace
	ID, Previous uint64
	Until        time.Time // of the last event of any message
	Truncated    bool      // the events before Since were discarded
	Pending      []PendingCopy
}

// A PendingCopy is a stored copy that has not left by the end of a term.
type PendingCopy struct {
	Place     string // identifies the queue or subscription
	Seq       uint64
	MessageID string // see TraceEvent
}

// snapshot returns the term's chunks as they are now, and a result without events.
func (t *TraceTerm) snapshot() (chunks []traceChunk, e TermEvents) {
	t.history.mu.Lock()
	defer t.history.mu.Unlock()
	e = TermEvents{Since: t.since, ID: t.id, Previous: t.previous, Until: t.since, Truncated: t.truncated}
	for _, c := range t.history.chunks {
		if c.term == t {
			chunks, e.Until = append(chunks, *c), c.until()
		}
	}
	return chunks, e
}

// Search returns the events of a message in each term, or only in the term with the given id. ids are
// names of the message, as for Broker.Trace. pending comes from the result for the preceding term.
func (h *TraceHistory) Search(ids []string, term uint64, pending []PendingCopy) (all []TermEvents) {
	query, _ := newTraceQuery(ids...)
	h.mu.Lock()
	terms := slices.Clone(h.terms)
	h.mu.Unlock()
	for _, t := range terms {
		if term != 0 && t.id != term {
			continue
		}
		chunks, e := t.snapshot()
		e.findContexts(&query, chunks)
		f := query.filter(e.Contexts)
		e.Pending = f.inherit(pending, chunks)
		e.Events, e.Omitted = f.events(chunks)
		for place, copies := range f.open {
			for _, c := range copies {
				if c.seq != 0 && len(e.Pending) < maxTraceCopies {
					e.Pending = append(e.Pending, PendingCopy{place.key(), c.seq, c.id})
				}
			}
		}
		all = append(all, e)
	}
	return all
}

// inherit makes the filter follow the copies of an earlier term. It returns those whose places have no events.
func (f *traceFilter) inherit(pending []PendingCopy, chunks []traceChunk) (untouched []PendingCopy) {
	byPlace := map[string][]PendingCopy{}
	for _, p := range pending {
		byPlace[p.Place] = append(byPlace[p.Place], p)
	}
	for i := 0; i < len(chunks) && len(byPlace) > 0; i++ {
		for _, l := range chunks[i].labels[1:] {
			key := l.key()
			for _, p := range byPlace[key] {
				f.open[l] = append(f.open[l], pendingCopy{p.Seq, p.MessageID})
			}
			delete(byPlace, key)
		}
	}
	return slices.DeleteFunc(slices.Clone(pending), func(p PendingCopy) bool { return byPlace[p.Place] == nil })
}

// key names the place of a label on every node.
func (l *traceLabel) key() string {
	if d := l.durable; d != nil {
		return fmt.Sprintf("%q %q", d.Client, d.Name)
	}
	return fmt.Sprintf("%q", l.destination.String())
}
