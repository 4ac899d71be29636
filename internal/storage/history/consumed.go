package history

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/storage/store"
)

const (
	headerGrowth = 8        // short properties take this multiple of their stored size once they are decoded
	maxBatch     = 4096     // candidates that are loaded together
	maxPartRead  = 32 << 20 // a part ends after it has read this many bytes
	blockCost    = 4 << 10  // counts for each block besides its size
)

// Why a message is missing.
const (
	reasonLost       = "they were sent in a part of the history that no node has"
	reasonExpired    = "they are older than usage.history"
	reasonUnnoted    = "they left before all nodes were upgraded, so the log does not say whether they were consumed"
	reasonUnsearched = "they were erased unseen, because no node that had them was running during an erasure"
	reasonHidden     = "the policy disableMessageHistory has excluded them"
)

// A part is one node's answer to a Query. It has a gap only if that begins at the query's cursor, so that the
// caller can ask the other nodes for exactly what follows.
type part struct {
	Messages []encoded
	Gap      *Gap
	Hidden   *Gap // no other node would show them either, so they do not end a part; nil if there is a Gap
	Next     Cursor
	Current  bool // see answers
	Behind   bool // the part is empty; see ErrBehind
}

type encoded struct {
	Header, Body []byte
	Consumption
}

// A consumedReader builds a part from batches of candidates. It collects a batch in the order of the log, loads it in the
// order of the arrivals, and then adds it to the part.
type consumedReader struct {
	*reader
	part
	q           *Query
	from, until int64
	byArrival   bool // the query asks for all remains, some of which have no exit
	filter      Filter
	keys        *keySet // of the id or the correlation id, or nil

	places  map[store.QueueID]bool          // the results of isPlace
	homes   map[store.QueueID]store.QueueID // see store.Homes; nil until it is needed
	headers message.HeaderScanner
	buffer  []byte // see scanCounted
	size    int    // of the part's messages
	read    int    // bytes
}

// readLocal answers a query, whose cursor is set, from this node's files.
func (h *History) readLocal(ctx context.Context, q *Query) (part, error) {
	r := &consumedReader{reader: h.newReader(), q: q, Next: q.After, Current: true, places: map[store.QueueID]bool{}}
	defer r.close()
	if err := r.compile(); err != nil {
		return part{}, err
	}
	for n, more := q.limit(), true; more && !r.Next.isEnd() && r.read < maxPartRead; n = min(2*n, maxBatch) {
		if err := ctx.Err(); err != nil {
			return part{}, err
		}
		b := r.collect(n)
		if err := r.load(&b); err != nil {
			return part{}, err
		}
		more = r.addBatch(&b)
	}
	return r.part, nil
}

func (r *consumedReader) compile() (err error) {
	q := r.q
	r.from, r.until = r.expiredBefore, math.MaxInt64
	if q.Remains {
		r.from, r.byArrival = math.MinInt64, q.From.IsZero() && q.Until.IsZero()
	}
	if !q.From.IsZero() {
		r.from = q.From.UnixMilli()
	}
	if !q.Until.IsZero() {
		r.until = q.Until.UnixMilli()
	}
	if name := cmp.Or(q.ID, q.CorrelationID); name != "" {
		r.keys = newKeySet(name)
	}
	if r.filter, err = r.h.o.Filter(q); err != nil {
		return fmt.Errorf("%w: %w", ErrQuery, err)
	}
	return nil
}

// concerns reports whether a time range overlaps the period of the query.
func (r *consumedReader) concerns(from, until int64) bool { return until >= r.from && from < r.until }

// scanCounted is scan, and counts the block against maxPartRead. The scanner is valid until the next call.
func (r *consumedReader) scanCounted(b *block) (*scanner, error) {
	r.read += blockCost + int(b.size) + len(b.records)
	r.buffer = slices.Grow(r.buffer, int(b.size))
	return r.scanIn(r.buffer, b)
}

// collect returns up to n candidates that follow the part's cursor.
func (r *consumedReader) collect(n int) batch {
	b := batch{end: r.Next}
	for k := r.blockAt(b.end.Entry); !b.end.isEnd() && r.read < maxPartRead; {
		if k == len(r.blocks) || r.blocks[k].first > b.end.Entry {
			g := r.gapBefore(k, b.end.Entry, b.end.Through)
			if r.concerns(g.From.UnixMilli(), g.Until.UnixMilli()) {
				b.gap = g
				break
			}
			b.end = b.end.behind(g.Last)
			continue
		}
		next := r.blocks[k]
		relevant := r.concerns(next.from, next.until) && (r.byArrival || !next.noExits)
		if relevant && !r.collectBlock(next, &b, n) {
			break
		}
		b.end, k = b.end.behind(next.last), k+1
	}
	return b
}

// collectBlock adds the candidates of a block to a batch, and reports whether the batch can continue after the block.
func (r *consumedReader) collectBlock(from *block, b *batch, n int) bool {
	s, err := r.scanCounted(from)
	if err != nil {
		b.gap = unreadable(from)
		return false
	}
	if r.byArrival && r.keys != nil && !r.keys.occursIn(s.in.B) {
		return true
	}
	for s.next() && s.entry <= b.end.Through {
		here := Cursor{s.entry, s.n, b.end.Through}
		if here.before(b.end) || !r.wants(&s.record) {
			continue
		}
		c, selected := r.candidateOf(&s.record)
		if !selected {
			continue
		}
		if len(b.candidates) == n || !b.fits(&c) {
			b.end = here
			return false
		}
		c.cursor = here
		b.candidates = append(b.candidates, c)
	}
	return true
}

// wants reports whether an event may be one that the query asks for.
func (r *consumedReader) wants(e *record) bool {
	switch {
	case e.isErased() && (e.mark == markErased || r.q.Remains):
		return false
	case r.byArrival: // an exit has the header if the arrival is missing
		stray := e.kind == store.Left && e.header.Size > 0 && r.blockOf(e.arrived) == nil
		return (stray || e.isArrival()) && r.isPlace(e.place)
	case e.kind != store.Left || !r.concerns(e.at, e.at):
		return false
	}
	mayBeConsumed := e.reason == store.ReasonConsumed || e.reason == 0 || e.mark == markUnsearched
	return (mayBeConsumed || r.q.Remains) && r.isPlace(e.place)
}

func (r *consumedReader) isPlace(p *store.Holder) bool {
	is, known := r.places[p.ID]
	if !known {
		is = r.q.names(p) && r.q.admits(p)
		r.places[p.ID] = is
	}
	return is
}

// names reports whether a place can have messages of the query.
func (q *Query) names(p *store.Holder) bool {
	sub, pattern := p.Subscription, q.Pattern
	switch {
	case pattern.IsZero() && sub == nil:
		return p.Name == q.Queue
	case pattern.IsZero():
		return q.Queue == "" && sub.Client == q.Client && sub.Name == q.Subscription
	case (sub != nil) != (pattern.Kind == message.Topic):
		return false
	case sub == nil:
		return slices.ContainsFunc(strings.Split(pattern.Name, ","), func(one string) bool { return wildcard.Match(one, p.Name) })
	case sub.IsInternal(): // it can have messages of any topic
		return q.Remains
	}
	return wildcard.Overlap(pattern.Name, sub.Topic)
}

// candidateOf returns the candidate for an event, unless the event itself rules it out.
func (r *consumedReader) candidateOf(e *record) (c candidate, selected bool) {
	c = candidate{at: e.at, place: e.place, pos: e.pos, arrived: e.arrived, unnoted: e.reason == 0 && !r.q.Remains}
	switch {
	case e.isArrival():
		c.arrived = e.entry
		return c, r.mayHaveKey(e)
	case e.mark == markUnsearched:
		c.missing = reasonUnsearched
	case e.hidden && !r.q.Remains:
		c.missing = reasonHidden
	case e.at < r.expiredBefore && !r.q.Remains:
		c.missing = reasonExpired
	case r.blockOf(e.arrived) != nil:
		c.consumer = bytes.Clone(e.actor)
	case e.header.Data != nil && !(r.mayHaveKey(e) && r.selectsHeader(e.place, e.header.Data)):
		return c, false
	case e.header.Data != nil && r.q.Remains && r.filter.Body == nil:
		c.loaded = true // the header is all that remains
	case r.byArrival: // the gap of its arrival stands for it
		return c, false
	case c.unnoted && e.header.Data != nil:
		c.missing = reasonUnnoted
	default:
		c.missing = reasonLost
	}
	return c, true
}

func (r *consumedReader) mayHaveKey(e *record) bool {
	return r.keys == nil || e.header.Size == 0 || r.keys.occursIn(e.keys)
}

// addBatch adds a loaded batch to the part, and reports whether the part can continue after it.
func (r *consumedReader) addBatch(b *batch) bool {
	for i := range b.candidates {
		c := &b.candidates[i]
		if c.excluded {
			continue
		}
		if r.Next = c.cursor; !r.add(c) {
			return false
		}
		if r.Next.N++; len(r.Messages) == r.q.limit() {
			return false
		}
	}
	if r.Next = b.end; b.gap != nil && r.Next == r.q.After {
		r.Gap, r.Next = b.gap, r.Next.behind(b.gap.Last)
	}
	return b.gap == nil && r.size < MaxPageBytes/2
}

// add adds the candidate at the cursor, and reports false if it belongs to the next part.
func (r *consumedReader) add(c *candidate) bool {
	switch {
	case c.missing != "" && c.missing != reasonHidden:
		continues := r.Gap != nil && r.Gap.Reason == c.missing
		if !continues && r.Next != r.q.After {
			return false
		}
		r.Gap = c.countIn(r.Gap)
	case r.Gap != nil:
		return false
	case c.missing == reasonHidden:
		r.Hidden = c.countIn(r.Hidden)
	default:
		m := encoded{c.header.Data, c.body.Data, Consumption{
			Cursor: c.cursor, At: instant(c.at), Place: *c.place, Pos: c.pos, BodySize: int(c.body.Size),
			Oldest: min(c.arrived, cmp.Or(c.body.Entry, c.arrived)),
			Sender: store.DecodeClient(c.sender), Consumer: store.DecodeClient(c.consumer),
		}}
		m.Cursor.N++
		r.Messages, r.size = append(r.Messages, m), r.size+headerGrowth*len(m.Header)+len(m.Body)
	}
	return true
}
