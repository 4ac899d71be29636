package trace

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/message"
)

// A Query selects messages by their message id or their trace id.
type Query struct {
	ids     []string // the spellings of one JMSMessageID
	traceID string   // may be empty
	texts   [][]byte // the encoded header of each selected message contains one of these
}

// NewQuery returns the query for the names of one message. A name is a JMSMessageID, with or
// without the prefixes that JMS adds to an AMQP message id, a W3C trace id or a traceparent.
func NewQuery(names ...string) *Query {
	q := new(Query)
	for _, name := range names {
		ids, more := Spellings(name)
		q.ids, q.texts = append(q.ids, ids...), append(q.texts, more...)
		if id := message.ParseTraceID(name); id != "" && q.traceID == "" {
			q.traceID, q.texts = id, append(q.texts, []byte(id))
		}
	}
	return q
}

// Spellings returns the JMSMessageIDs that a user may mean by id, because clients show the same
// id with and without prefixes [AMQP JMS Mapping 3.2.1.1]. It also returns texts for a quick search
// of encoded headers: each of the ids contains at least one of the texts.
func Spellings(id string) (ids []string, texts [][]byte) {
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

// HasID reports whether a message has an id: its JMSMessageID, or the id that the broker
// assigned to an AMQP message whose sender chose the JMSMessageID.
func HasID(m *message.Message, id string) bool { return m.ID == id || m.JMSMessageID() == id }

func (q *Query) selects(c *Context) bool {
	return c.TraceID == q.traceID || slices.Contains(q.ids, c.MessageID)
}

// Decode returns the message of an encoded header if the query selects it, and otherwise nil.
func (q *Query) Decode(header []byte) (*message.Message, error) {
	if !slices.ContainsFunc(q.texts, func(text []byte) bool { return bytes.Contains(header, text) }) {
		return nil, nil
	}
	m, err := message.DecodeHeader(header)
	if err != nil || !q.selectsMessage(m) {
		return nil, err
	}
	return m, nil
}

// selectsMessage reports whether a message has one of the ids, or the trace id.
func (q *Query) selectsMessage(m *message.Message) bool {
	if c, ok := contextOf(m); ok && q.selects(&c) {
		return true
	}
	return slices.ContainsFunc(q.ids, func(id string) bool { return HasID(m, id) })
}

// Query returns the events in this term of the messages that q selects, together with the copies that
// search finds in the store. It may add an id to q.
func (t *Term) Query(q *Query, search func() (copies []StoredCopy, complete bool, err error)) (Trace, error) {
	chunks, term := t.snapshot()
	result := term.Trace
	copies, complete, err := search()
	if err != nil {
		return result, err
	}
	result.Copies, result.SearchComplete = copies, complete
	// The history is indexed by JMSMessageID. If the caller gave the id that the broker assigned,
	// a stored copy has the JMSMessageID.
	if i := slices.IndexFunc(copies, func(c StoredCopy) bool { return slices.Contains(q.ids, c.Message.ID) }); i >= 0 {
		result.Alias = copies[i].Message.JMSMessageID()
		q.ids = append(q.ids, result.Alias)
	}
	result.findContexts(q, chunks)
	result.Events, result.Omitted = q.filter(result.Contexts).events(chunks)
	return result, nil
}

// TermEvents is the result of a search in one Term. Its Trace has no copies.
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
	MessageID string // see Event
}

// Search returns the events of a message in each term, or only in the term with the given id. ids are
// names of the message, as for NewQuery. pending comes from the result for the preceding term.
func (h *History) Search(ids []string, term uint64, pending []PendingCopy) (all []TermEvents) {
	query := NewQuery(ids...)
	h.mu.Lock()
	terms := slices.Clone(h.terms)
	h.mu.Unlock()
	for _, t := range terms {
		if term != 0 && t.id != term {
			continue
		}
		chunks, e := t.snapshot()
		e.findContexts(query, chunks)
		f := query.filter(e.Contexts)
		e.Pending = f.inherit(pending, chunks)
		e.Events, e.Omitted = f.events(chunks)
		for place, copies := range f.open {
			for _, c := range copies {
				if c.seq != 0 && len(e.Pending) < MaxCopies {
					e.Pending = append(e.Pending, PendingCopy{place.key(), c.seq, c.id})
				}
			}
		}
		all = append(all, e)
	}
	return all
}
