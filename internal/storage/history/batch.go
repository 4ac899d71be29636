package history

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

// A batch has the candidates that follow a cursor. Parallel consumers, priorities and selectors take messages from distant
// parts of the log. A batch is therefore loaded in the order of its arrivals, and reads each block and log entry once.
type batch struct {
	candidates []candidate // in the order of the log
	end        Cursor      // follows the last event that was examined
	gap        *Gap        // begins at end; may be nil
}

// A candidate is a copy of a message that a query may select. Its slices share no memory with a block or a log entry.
type candidate struct {
	cursor           Cursor // precedes its event
	at               int64
	place            *store.Holder
	pos              store.Pos
	arrived          wal.Index
	unnoted          bool // its exit has no reason
	sender, consumer []byte
	header, body     store.Span // once the candidate is loaded, Data is what the query returns

	loaded, excluded bool
	missing          string // why it cannot be read, or ""
}

func (c *candidate) isOpen() bool { return !c.loaded && !c.excluded && c.missing == "" }

// countIn counts a missing candidate in a gap, which may be nil.
func (c *candidate) countIn(g *Gap) *Gap {
	if g == nil {
		g = &Gap{First: c.cursor.Entry, From: instant(c.at), Reason: c.missing, Hidden: c.missing == reasonHidden}
	}
	g.Last, g.Until = c.cursor.Entry, instant(c.at)
	g.Messages++
	return g
}

// fits reports whether a part can have both the batch and another candidate. If it cannot, loading more would be wasted.
func (b *batch) fits(c *candidate) bool {
	inGap := func(c *candidate) bool { return c.missing != "" && c.missing != reasonHidden }
	return len(b.candidates) == 0 || inGap(&b.candidates[0]) == inGap(c)
}

// open returns the positions of the candidates that are still to be loaded, in the order of the log entries that key returns.
func (b *batch) open(key func(*candidate) wal.Index) []int {
	order := make([]int, 0, len(b.candidates))
	for i := range b.candidates {
		if b.candidates[i].isOpen() {
			order = append(order, i)
		}
	}
	slices.SortFunc(order, func(i, k int) int { return cmp.Compare(key(&b.candidates[i]), key(&b.candidates[k])) })
	return order
}

func arrivalEntry(c *candidate) wal.Index { return c.arrived }

// load reads and filters the candidates of a batch. It shortens the batch to what the part has space for.
func (r *consumedReader) load(b *batch) error {
	r.locate(b)
	r.shorten(b)
	for _, i := range b.open(arrivalEntry) {
		c := &b.candidates[i]
		if r.loadHeader(c); c.isOpen() && (c.body.Entry == c.arrived || !r.needsBodies()) {
			r.loadBody(c)
		}
	}
	for _, i := range b.open(func(c *candidate) wal.Index { return c.body.Entry }) { // these were moved or scheduled
		r.loadBody(&b.candidates[i])
	}
	if r.byArrival {
		return r.excludePending(b)
	}
	return nil
}

// locate finds the arrivals of the candidates.
func (r *consumedReader) locate(b *batch) {
	var entries []wal.Index
	wanted, held := map[copyID]*candidate{}, 0
	for order := b.open(arrivalEntry); len(order) > 0; {
		from := r.blockOf(b.candidates[order[0]].arrived)
		for entries = entries[:0]; len(order) > 0 && b.candidates[order[0]].arrived <= from.last; order = order[1:] {
			c := &b.candidates[order[0]]
			wanted[copyID{c.place.Home, c.pos.Seq}], entries = c, append(entries, c.arrived)
			c.missing = reasonLost
		}
		if held += r.locateIn(from, entries, wanted); held > 2*MaxPageBytes {
			r.shorten(b)
			order, held = slices.DeleteFunc(order, func(i int) bool { return i >= len(b.candidates) }), MaxPageBytes
		}
		clear(wanted)
	}
}

// locateIn finds the arrivals in some entries of one block, which are sorted. It returns the number of bytes that it has copied from there.
func (r *consumedReader) locateIn(from *block, entries []wal.Index, wanted map[copyID]*candidate) (held int) {
	s, err := r.scanCounted(from)
	for err == nil && s.next() && s.entry <= entries[len(entries)-1] {
		for entries[0] < s.entry {
			entries = entries[1:]
		}
		if s.entry < entries[0] || !s.isArrival() {
			continue
		}
		c := wanted[s.copyID()]
		if c == nil || s.place.InBin && !r.q.Remains {
			continue
		}
		if c.missing, c.excluded = "", s.isErased() && r.q.Remains || !r.mayHaveKey(&s.record); c.excluded {
			continue
		}
		c.sender, c.header, c.body = bytes.Clone(s.sender()), s.header, s.body
		if c.header.Data, c.body.Data = bytes.Clone(s.header.Data), nil; r.needsBodies() {
			c.body.Data = bytes.Clone(s.body.Data)
		}
		held += len(c.header.Data) + len(c.body.Data)
	}
	return held
}

func (r *consumedReader) needsBodies() bool { return r.returnsBodies() || r.filter.Body != nil }

func (r *consumedReader) returnsBodies() bool { return r.q.Bodies && !r.q.Remains }

// shorten ends a batch with the candidate that would fill the part.
func (r *consumedReader) shorten(b *batch) {
	size := r.size
	for i := range b.candidates {
		c := &b.candidates[i]
		if size >= MaxPageBytes {
			b.end, b.gap = c.cursor, nil
			b.candidates = slices.Delete(b.candidates, i, len(b.candidates))
			return
		}
		if size += headerGrowth * int(c.header.Size); r.needsBodies() {
			size += int(c.body.Size)
		}
	}
}

func (r *consumedReader) loadHeader(c *candidate) {
	header, err := r.bytes(c.header)
	switch r.read += len(header); {
	case err != nil || len(header) == 0: // a pruning also leaves out damaged bytes, which another node may have
		c.missing = reasonLost
	case r.q.hides(c.place, header, &r.headers):
		c.missing = reasonHidden
	case !r.selectsHeader(c.place, header):
		c.excluded = true
	case c.unnoted:
		c.missing = reasonUnnoted
	default:
		c.header.Data = bytes.Clone(header)
	}
}

// selectsHeader applies the filter. A header that cannot be decoded is an error of Read, or a record of the broker among the remains.
func (r *consumedReader) selectsHeader(p *store.Holder, header []byte) bool {
	if r.filter.Header == nil {
		return true
	}
	m, err := r.headers.Decode(header)
	if err != nil {
		return !r.q.Remains
	}
	return r.filter.Header(p, m)
}

// loadBody completes a candidate whose header is loaded.
func (r *consumedReader) loadBody(c *candidate) {
	var body []byte
	var err error
	if r.needsBodies() {
		body, err = r.bytes(c.body)
	}
	switch r.read += len(body); {
	case err != nil:
		c.missing = reasonLost
	case !r.selectsBody(c.header.Data, body):
		c.excluded = true
	case !r.returnsBodies():
		c.body.Data = nil
	case len(body) <= store.PartSize: // it must not keep its whole entry in memory
		c.body.Data = bytes.Clone(body)
	default:
		c.body.Data = body
	}
	c.loaded = true
}

func (r *consumedReader) selectsBody(header, body []byte) bool {
	if r.filter.Body == nil {
		return true
	}
	m, err := r.headers.Decode(header)
	if err != nil {
		return !r.q.Remains
	}
	m.Body = body
	return r.filter.Body(m)
}

// excludePending excludes the candidates that are still in their queue or in the bin.
func (r *consumedReader) excludePending(b *batch) error {
	for i := range b.candidates {
		c := &b.candidates[i]
		if c.excluded {
			continue
		}
		if r.homes == nil {
			r.homes = r.h.store.Homes()
		}
		if id, exists := r.homes[c.place.Home]; exists {
			next, err := r.h.store.Load(id, store.Pos{Lane: c.pos.Lane, Seq: c.pos.Seq - 1}, 1, 1)
			if err != nil {
				return err
			}
			c.excluded = len(next) > 0 && next[0].Pos == c.pos
		}
	}
	return nil
}
