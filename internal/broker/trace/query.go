package trace

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/history"
)

// A Query selects messages by their message id, their trace id or their correlation id.
type Query struct {
	history.Search
	Related []string // the JMSMessageIDs of the messages that were found by another name

	texts [][]byte // the encoded header of each selected message contains one of these
}

// NewQuery returns the query for a name. That is a JMSMessageID, with or without the prefixes that JMS adds to an AMQP
// message id, or a W3C trace id or traceparent. If no message has that id, the name is a correlation id.
func NewQuery(name string) *Query {
	q := NewCorrelationQuery(name)
	if q.IDs, q.TraceID = slices.Clone(q.CorrelationIDs), message.ParseTraceID(name); q.TraceID != "" {
		q.texts = append(q.texts, []byte(q.TraceID))
	}
	return q
}

// NewCorrelationQuery returns the query for a correlation id alone.
func NewCorrelationQuery(id string) *Query {
	q := new(Query)
	q.CorrelationIDs, q.texts = Spellings(id)
	return q
}

// include adds a message that the query has found, and returns its Event.MessageID.
func (q *Query) include(id string, correlated bool, c message.TraceContext) string {
	list, shown := &q.IDs, "" // the caller may have given the id that the broker assigned
	if correlated || c.Parent != "" && c.TraceID() == q.TraceID {
		list, shown = &q.Related, id
	}
	if len(*list) < 2*MaxContexts && !slices.Contains(*list, id) {
		*list = append(*list, id)
	}
	return shown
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
	return c.TraceID == q.TraceID || slices.Contains(q.IDs, c.MessageID) || slices.Contains(q.Related, c.MessageID)
}

// Decode returns the message of an encoded header if the query selects it, and otherwise nil.
func (q *Query) Decode(header []byte) (*message.Message, error) {
	if !slices.ContainsFunc(q.texts, func(text []byte) bool { return bytes.Contains(header, text) }) {
		return nil, nil
	}
	m, err := message.DecodeHeader(header)
	if err != nil {
		return nil, err
	}
	if selected, _ := q.Selects(m); !selected {
		return nil, nil
	}
	return m, nil
}

// AddCopies adds the stored copies that q has selected, and extends q by their ids.
func (t *Trace) AddCopies(q *Query, copies []StoredCopy, complete bool) {
	correlates := func(c StoredCopy) bool {
		_, correlated := q.Selects(c.Message)
		return correlated
	}
	if slices.ContainsFunc(copies, func(c StoredCopy) bool { return !correlates(c) }) {
		copies = slices.DeleteFunc(copies, correlates)
	}
	for i, c := range copies {
		traced, _ := message.TraceContextOf(c.Message)
		copies[i].MessageID = q.include(c.Message.JMSMessageID(), correlates(c), traced)
	}
	t.Copies, t.SearchComplete = copies, complete
}

// Query adds the events in this term of the messages that q selects to a trace.
func (t *Term) Query(q *Query, result *Trace) {
	chunks, term := t.snapshot()
	result.findContexts(q, chunks)
	events, omitted := q.filter(result.Contexts).events(chunks)
	result.Since, result.Events, result.Omitted, result.Query = term.Since, events, omitted, *q
}

// TermEvents is the result of a search in one Term. Its Trace has no copies.
type TermEvents struct {
	Trace
	ID, Previous uint64
	Until        time.Time // of the last event of any message
	Truncated    bool      // the events before Since were discarded
}

// Search returns the events of some messages in each term.
func (h *History) Search(q *Query) (all []TermEvents) {
	h.mu.Lock()
	terms := slices.Clone(h.terms)
	h.mu.Unlock()
	for _, t := range terms {
		chunks, e := t.snapshot()
		e.findContexts(q, chunks)
		e.Events, e.Omitted = q.filter(e.Contexts).events(chunks)
		all = append(all, e)
	}
	return all
}
