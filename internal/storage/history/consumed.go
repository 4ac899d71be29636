package history

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

const (
	maxPageBytes  = 4 << 20
	headerGrowth  = 8   // short properties take this multiple of their stored size once they are decoded
	maxPageBlocks = 256 // a page ends after it has searched this many
	maxArrivals   = 8   // blocks whose arrivals a read keeps
)

// A part is one node's answer to a Query. It has a gap only if that begins at the query's cursor, so that the
// caller can ask the other nodes for exactly what follows.
type part struct {
	Messages []encoded
	Gap      *Gap
	Next     Cursor
}

type encoded struct {
	Header, Body []byte
	Consumption
}

// A consumedReader builds a part.
type consumedReader struct {
	*reader
	part
	q           *Query
	from, until int64
	selects     func(*message.Message) bool // nil if the query needs no header
	keys        *keySet                     // of the correlation id, or nil

	arrivals map[*block][]arrival // those in the query's queue, in the order of their ids
	headers  message.HeaderScanner
	size     int
}

type arrival struct {
	id           copyID
	sender, keys []byte
	header, body store.Span
}

// readLocal answers a query, whose cursor is set, from this node's files.
func (h *History) readLocal(ctx context.Context, q *Query) (part, error) {
	r := &consumedReader{reader: h.newReader(), q: q, Next: q.After, until: math.MaxInt64, arrivals: map[*block][]arrival{}}
	defer r.close()
	if err := r.compile(); err != nil {
		return part{}, err
	}
	searched := 0
	for k := r.blockAt(r.Next.Entry); r.Next.Entry <= r.Next.Through && searched < maxPageBlocks; k++ {
		if err := ctx.Err(); err != nil {
			return part{}, err
		}
		if k == len(r.blocks) || r.blocks[k].first > r.Next.Entry {
			if !r.pass(r.gapBefore(k, r.Next.Entry, r.Next.Through)) || k == len(r.blocks) {
				break
			}
		}
		if b := r.blocks[k]; r.concerns(b.from, b.until) {
			if searched++; !r.readBlock(b) {
				break
			}
		}
		r.Next.Entry, r.Next.N = r.blocks[k].last+1, 0
	}
	return r.part, nil
}

func (r *consumedReader) compile() (err error) {
	q := r.q
	if r.from = r.expiredBefore; !q.From.IsZero() {
		r.from = q.From.UnixMilli()
	}
	if !q.Until.IsZero() {
		r.until = q.Until.UnixMilli()
	}
	if q.CorrelationID != "" {
		r.keys = newKeySet(q.CorrelationID)
	}
	if q.Selector != "" {
		if r.selects, err = r.h.o.Selector(q.Selector); err != nil {
			return fmt.Errorf("%w: %w", ErrQuery, err)
		}
	}
	return nil
}

// concerns reports whether a time range overlaps the period of the query.
func (r *consumedReader) concerns(from, until int64) bool { return until >= r.from && from < r.until }

// pass moves the cursor behind a gap that is outside the period, and reports whether it was. Any other gap ends the part.
func (r *consumedReader) pass(g *Gap) bool {
	outside := !r.concerns(g.From.UnixMilli(), g.Until.UnixMilli())
	reports := !outside && r.Next == r.q.After
	if reports {
		r.Gap = g
	}
	if outside || reports {
		r.Next.Entry, r.Next.N = g.Last+1, 0
	}
	return outside
}

// readBlock adds the messages of a block, and reports whether the part can continue after it.
func (r *consumedReader) readBlock(b *block) bool {
	s, err := r.scan(b)
	if err != nil {
		return r.pass(unreadable(b))
	}
	for s.next() && s.entry <= r.Next.Through {
		here := Cursor{s.entry, s.n, r.Next.Through}
		if s.kind != store.Left || here.before(r.Next) || !r.mayBeWanted(&s.record) {
			continue
		}
		m, missing := r.load(&s.record)
		if m == nil && missing == "" {
			continue
		}
		if r.Next = here; missing != "" && !r.addMissing(&s.record, missing) || missing == "" && r.Gap != nil {
			return false
		}
		if r.Next.N++; m != nil && !r.add(m, &s.record) {
			return false
		}
	}
	return true
}

// mayBeWanted reports whether a removal is in the query's queue and period, and may be an acknowledgement.
func (r *consumedReader) mayBeWanted(left *record) bool {
	return (left.reason == store.ReasonConsumed || left.reason == 0) && r.concerns(left.at, left.at) && r.isPlace(left.place)
}

func (r *consumedReader) isPlace(p *store.Holder) bool {
	if s := p.Subscription; s != nil {
		return r.q.Queue == "" && s.Client == r.q.Client && s.Name == r.q.Subscription
	}
	return p.Name == r.q.Queue
}

// load returns a consumed message, or why it is missing, or neither if the query does not select it.
func (r *consumedReader) load(left *record) (m *encoded, missing string) {
	const lost = "they were sent in a part of the history that no node has"
	switch {
	case left.hidden:
		return nil, "the policy disableMessageHistory has excluded them"
	case left.at < r.expiredBefore:
		return nil, "they are older than usage.history"
	}
	a, excluded := r.arrivalOf(left)
	kept := a != nil
	if !kept {
		a = &arrival{keys: left.keys, header: left.header}
	}
	if excluded || r.keys != nil && a.header.Size > 0 && !r.keys.occursIn(a.keys) {
		return nil, ""
	}
	header, err := r.bytes(a.header)
	switch {
	case err != nil || len(header) == 0:
		return nil, lost
	case !r.matches(header):
		return nil, ""
	case left.reason == 0:
		return nil, "they left before all nodes were upgraded, so the log does not say whether they were consumed"
	case !kept:
		return nil, lost
	}
	m = &encoded{Header: bytes.Clone(header), Sender: store.DecodeClient(a.sender), BodySize: int(a.body.Size)}
	if r.q.Bodies {
		if m.Body, err = r.bytes(a.body); err != nil {
			return nil, lost
		}
		if len(m.Body) <= store.PartSize { // it must not keep its whole entry in memory
			m.Body = bytes.Clone(m.Body)
		}
	}
	return m, ""
}

func (r *consumedReader) matches(header []byte) bool {
	if r.selects == nil && r.keys == nil {
		return true
	}
	m, err := r.headers.Decode(header)
	if err != nil {
		return true // the caller reports the error
	}
	return (r.keys == nil || m.CorrelationID == r.q.CorrelationID) && (r.selects == nil || r.selects(m))
}

// arrivalsIn returns the arrivals of a block. It returns none, but not nil, if none can have the query's correlation id.
func (r *consumedReader) arrivalsIn(b *block) []arrival {
	all, known := r.arrivals[b]
	if known {
		return all
	}
	if len(r.arrivals) == maxArrivals {
		clear(r.arrivals)
	}
	switch s, err := r.scan(b); {
	case err != nil:
	case r.keys != nil && !r.keys.occursIn(s.in.B):
		all = []arrival{}
	default:
		for s.next() {
			if s.isArrival() && !s.place.InBin && r.isPlace(s.place) {
				all = append(all, arrival{s.copyID(), s.actor, s.keys, s.header, s.body})
			}
		}
	}
	r.arrivals[b] = all
	return all
}

// arrivalOf returns the arrival of a message, if the history has it. excluded says that its correlation id is not the query's.
func (r *consumedReader) arrivalOf(left *record) (a *arrival, excluded bool) {
	b := r.blockOf(left.arrived)
	if b == nil {
		return nil, false
	}
	all := r.arrivalsIn(b)
	i, found := slices.BinarySearchFunc(all, left.copyID(), func(a arrival, id copyID) int {
		return cmp.Or(cmp.Compare(a.id.home, id.home), cmp.Compare(a.id.seq, id.seq))
	})
	if !found {
		return nil, all != nil && len(all) == 0
	}
	return &all[i], false
}

// add adds a message, and reports whether the part has space for another.
func (r *consumedReader) add(m *encoded, left *record) bool {
	m.Cursor, m.At, m.Place, m.Consumer = r.Next, instant(left.at), *left.place, store.DecodeClient(left.actor)
	r.Messages, r.size = append(r.Messages, *m), r.size+headerGrowth*len(m.Header)+len(m.Body)
	return len(r.Messages) < min(cmp.Or(r.q.Limit, MaxPage), MaxPage) && r.size < maxPageBytes
}

// addMissing counts the message at the cursor in the part's gap, unless it belongs to the next part.
func (r *consumedReader) addMissing(left *record, reason string) bool {
	if r.Next == r.q.After {
		r.Gap = &Gap{First: left.entry, From: instant(left.at), Reason: reason}
	}
	if r.Gap == nil || r.Gap.Reason != reason {
		return false
	}
	r.Gap.Last, r.Gap.Until = left.entry, instant(left.at)
	r.Gap.Messages++
	return true
}
