package history

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

// A page ends when it has MaxPage messages or MaxPageBytes.
const (
	MaxPage      = 1000
	MaxPageBytes = 4 << 20
)

// A Query selects the consumed messages of queues or durable subscriptions, which need not exist any more.
type Query struct {
	// A query has either a Queue, or a Client and a Subscription, or a Pattern. The Pattern is a name, a wildcard or a
	// list of them. It selects queues, or the messages of topics in all durable subscriptions.
	Queue                string
	Client, Subscription string
	Pattern              message.Destination
	// Admits can rule out some of these places. It may be nil, and other nodes do not learn of it.
	Admits func(*store.Holder) bool
	// Hides reports the messages that a policy hides, although their exits do not say so. It gets no body, and precedes
	// the filters. It may be nil, and other nodes do not learn of it either.
	Hides func(*store.Holder, *message.Message) bool

	// From and Until select the time of the acknowledgement, by the master's clock. Until is exclusive. A zero
	// From begins where the history does, and a zero Until ends now.
	From, Until time.Time
	// Options.Filter gives these fields their meaning.
	ID, CorrelationID, Selector, Text string
	Origins                           []message.Destination // if not nil, selects the dead letters from these names or wildcards

	// Remains asks for all copies whose bytes the history has, although they are hidden, have expired or were not consumed.
	// The results have no Message. With a period, they are the copies that left in it, and otherwise all that are not pending.
	Remains bool

	Bodies bool
	After  Cursor // Page.Next or Consumed.Cursor of the same query; zero for the first page
	Limit  int    // 0 means MaxPage
}

func (q *Query) limit() int { return min(cmp.Or(max(q.Limit, 0), MaxPage), MaxPage) }

func (q *Query) admits(p *store.Holder) bool { return q.Admits == nil || q.Admits(p) }

// hides applies Hides to a header. Read reports a header that cannot be decoded.
func (q *Query) hides(p *store.Holder, header []byte, headers *message.HeaderScanner) bool {
	if q.Hides == nil {
		return false
	}
	m, err := headers.Decode(header)
	return err == nil && q.Hides(p, m)
}

// A Filter decides on the messages in the places of a query. Each of its functions is nil if it would accept all.
type Filter struct {
	Header func(*store.Holder, *message.Message) bool // gets no body
	Body   func(*message.Message) bool
}

// A Page is the next part of the answer to a Query. It has neither messages nor a gap if a long search has found nothing yet.
// It has both only if a policy hides some of its messages.
type Page struct {
	Messages []Consumed // in the order of their acknowledgements
	Gap      *Gap
	Next     Cursor
	Done     bool // no page follows
}

// Consumed is a message that a consumer has acknowledged.
type Consumed struct {
	Message *message.Message // as it was stored
	ID      string           // the JMSMessageID, which replaces Message for Query.Remains
	Consumption
}

// A Consumption describes how a message has passed through a queue.
type Consumption struct {
	Cursor           Cursor // resumes after the message
	At               time.Time
	Place            store.Holder
	Pos              store.Pos
	Sender, Consumer store.Client // zero if unknown
	BodySize         int
	Oldest           wal.Index // the first log entry that has a part of the message
}

// A Cursor is a position in the replicated log, and so is valid on every node.
type Cursor struct {
	Entry   wal.Index
	N       uint32    // the number of the entry's events that precede the position
	Through wal.Index // the last entry when the first page was read, at which the read ends
}

func (c Cursor) before(o Cursor) bool { return c.Entry < o.Entry || c.Entry == o.Entry && c.N < o.N }

// behind returns the cursor that follows an entry.
func (c Cursor) behind(i wal.Index) Cursor { return Cursor{Entry: i + 1, Through: c.Through} }

func (c Cursor) isEnd() bool { return c.Entry > c.Through }

const cursorFormat = "%d.%d.%d"

func (c Cursor) String() string {
	if c == (Cursor{}) {
		return ""
	}
	return fmt.Sprintf(cursorFormat, c.Entry, c.N, c.Through)
}

// ErrQuery is wrapped by the error for an invalid query.
var ErrQuery = errors.New("invalid query")

// ParseCursor is the inverse of Cursor.String.
func ParseCursor(text string) (c Cursor, err error) {
	if text != "" && !parses(text, cursorFormat, &c.Entry, &c.N, &c.Through) || c.String() != text {
		return Cursor{}, fmt.Errorf("%w: %.100q is no position in the history", ErrQuery, text)
	}
	return c, nil
}

// A Gap is a part of the history that cannot be read.
type Gap struct {
	First, Last wal.Index
	From, Until time.Time // From is zero if nothing earlier is known
	Messages    int       // the number of consumed messages that are missing, or 0 if that is unknown too
	Reason      string
	Hidden      bool     // a policy hides the messages, so no node has ever shown them
	Silent      []string // the members that did not answer, and may have it
}

// extend adds the next gap to g if it continues the same period, and reports whether it does. next may be nil.
func (g *Gap) extend(next *Gap) bool {
	if next == nil || next.First != g.Last+1 || next.Reason != g.Reason {
		return false
	}
	g.Last, g.Until, g.Messages = next.Last, next.Until, g.Messages+next.Messages
	return true
}

// String describes the gap in whole sentences.
func (g *Gap) String() string {
	moment := func(t time.Time) string { return t.UTC().Format(time.DateTime + " MST") }
	period := "before " + moment(g.Until)
	if !g.From.IsZero() {
		period = "from " + moment(g.From) + " to " + moment(g.Until)
	}
	text := fmt.Sprintf("The history %s is missing: %s.", period, g.Reason)
	if g.Messages > 0 {
		text = fmt.Sprintf("The history %s lacks %d of its messages: %s.", period, g.Messages, g.Reason)
	}
	if len(g.Silent) > 0 {
		text += " No answer came from " + strings.Join(g.Silent, ", ") + "."
	}
	return text
}

func instant(milliseconds int64) time.Time { return time.UnixMilli(milliseconds) }
