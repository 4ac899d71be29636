package store

import (
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/quorate/quorate/internal/storage/marks"
	"github.com/quorate/quorate/internal/storage/wal"
)

// Stored is a pending message without its body.
type Stored struct {
	Pos
	Index    wal.Index // log entry that added the message to the queue
	Count    uint32    // failed deliveries, as last set by SetCount
	Header   []byte    // read-only
	BodySize int
	Locked   bool // a prepared branch removes the message, so it must not be delivered
	Marked   bool // the marks of an earlier term cover the message; see Batch.Mark

	body   []byte // set if the body was in memory
	shared bool   // the body is shared and id identifies it; constant for a message
	id     bodyID
	known  bool // shared and id are set
}

// Load returns, in order, up to n pending messages that follow the given position. It stops with
// the message that brings the total header size to maxBytes. Messages that are added or removed
// concurrently may or may not be included. For a queue that does not exist, Load returns no
// messages.
func (s *Store) Load(q QueueID, after Pos, n int, maxBytes int) ([]Stored, error) {
	if n <= 0 {
		return nil, nil
	}
	l := loader{s: s, id: q, n: n, maxBytes: maxBytes}
	for {
		var done bool
		err := s.untilRepaired(false, func() (err error) {
			if k := len(l.out); k > 0 { // resume after a flush or a repair
				after = l.out[k-1].Pos
			}
			done, err = l.pass(after)
			if l.full() && isDamage(err) {
				return nil // only the read-ahead has failed
			}
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("load queue %d from %s: %w", q, after, err)
		}
		if done || l.full() {
			return l.out, nil
		}
	}
}

// A loader collects the messages of one queue in one or more passes.
type loader struct {
	s        *Store
	id       QueueID
	home     QueueID   // the number under which the index stores the queue's messages
	marked   marks.Set // see Stored.Marked
	n        int
	maxBytes int

	out   []Stored
	bytes int

	recent []Stored // messages from the overlay that follow those in out
	epoch  uint64

	chunk []byte // holds copies of index entries; see clone
}

func (l *loader) full() bool { return len(l.out) >= l.n || l.bytes >= l.maxBytes && len(l.out) > 0 }

func (l *loader) take(m Stored) bool {
	m.Marked = l.marked.Covers(uint8(m.Lane), uint64(m.Seq))
	l.out = appendStored(l.out, m, l.n)
	l.bytes += len(m.Header)
	return !l.full()
}

// appendStored appends m to a list that will have at most limit elements. Most lists either stay
// short or reach their limit, so a list that is no longer short grows in one step.
func appendStored(list []Stored, m Stored, limit int) []Stored {
	const short, long = 8, 1024
	if n := len(list); n == cap(list) && n >= short {
		list = slices.Grow(list, max(min(limit, long)-n, 1))
	}
	return append(list, m)
}

// maxCloneChunk is the size in bytes up to which the copies of index entries share an allocation.
const maxCloneChunk = 16 << 10

// clone returns a copy of the index entry v.
func (l *loader) clone(v []byte) []byte {
	if cap(l.chunk)-len(l.chunk) < len(v) {
		l.chunk = make([]byte, 0, max(min(len(v)*loadStep, maxCloneChunk), len(v)))
	}
	start := len(l.chunk)
	l.chunk = append(l.chunk, v...)
	return slices.Clip(l.chunk[start:])
}

// pass reads the messages that follow the given position. It returns false if a generation was
// flushed during the pass, because the messages read from the overlay then no longer match the
// index.
func (l *loader) pass(after Pos) (done bool, err error) {
	ix, lo, err := l.overlay(after)
	if err != nil {
		return false, err
	}
	if ix != nil {
		defer ix.users.Done()
		if ok, err := l.indexed(ix, lo); err != nil || !ok || l.full() {
			return ok, err
		}
	}
	for _, m := range l.recent {
		if !l.take(m) {
			break
		}
	}
	return true, nil
}

// overlay collects the overlay's messages that follow the given position, and returns the position
// at which to start reading the index. ix is nil if the index has no messages of the queue.
// Otherwise the caller must call ix.users.Done.
func (l *loader) overlay(after Pos) (ix *index, lo Pos, err error) {
	s := l.s
	s.mu.RLock()
	defer s.mu.RUnlock()
	l.recent, l.epoch = l.recent[:0], s.mu.epoch
	if s.mu.closed {
		return nil, lo, ErrClosed
	}
	q := s.mu.queues[l.id]
	if q == nil {
		return nil, lo, nil
	}
	l.home, l.marked = q.home, q.marks.earlier
	want := l.n - len(l.out)
	for lane := after.Lane; lane < Lanes && len(l.recent) < want; lane++ {
		from := Seq(0)
		if lane == after.Lane {
			from = after.Seq
		}
		for _, d := range []*delta{q.closing, q.active} {
			l.fromDelta(q, d, lane, from, want)
		}
	}
	if q.indexDepth == 0 {
		return nil, lo, nil
	}
	s.mu.ix.users.Add(1)
	lo = Pos{after.Lane, after.Seq + 1}
	lo.Seq = max(lo.Seq, q.head(lo.Lane))
	return s.mu.ix, lo, nil
}

func (l *loader) fromDelta(q *queue, d *delta, lane Lane, from Seq, want int) {
	if d == nil || d.lane(lane) == nil {
		return
	}
	older := d == q.closing
	d.lane(lane).added.from(from, func(e *entry) bool {
		p := Pos{lane, e.seq}
		if older && (p.Seq <= q.purged || q.active != nil && q.active.removed(p)) {
			return true
		}
		if len(l.recent) == want {
			return false
		}
		m := Stored{Pos: p, Index: e.index, Count: e.count, Header: e.header(), BodySize: int(e.size), Locked: q.locked(p)}
		if older {
			m.Count = q.count(p, e.count)
		}
		if e.state&entryMemory != 0 && !e.isHole() {
			m.body = e.data[e.hlen:]
		}
		l.recent = appendStored(l.recent, m, want)
		return true
	})
}

// loadStep is the number of index entries that are read before they are checked against the
// overlay.
const loadStep = 64

// indexed merges the index's entries from lo onward with l.recent.
func (l *loader) indexed(ix *index, lo Pos) (ok bool, err error) {
	_, hi := partRange(l.home, inEntries)
	it, err := ix.db.NewIter(&pebble.IterOptions{LowerBound: appendPosKey(nil, l.home, inEntries, lo), UpperBound: hi})
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	var step []Stored
	more := it.First()
	for more && !l.full() {
		step = step[:0]
		for more && len(step) < loadStep {
			m, err := l.storedAt(it)
			if err != nil {
				return false, err
			}
			step = appendStored(step, m, loadStep)
			more = it.Next()
		}
		last := step[len(step)-1].Pos
		next, ok := l.visible(&step, last)
		if !ok {
			return false, nil
		}
		for _, m := range step {
			if !l.before(m.Pos) || !l.take(m) {
				return true, nil
			}
		}
		if more && (next.Lane != last.Lane || next.Seq > last.Seq+loadStep) {
			more = it.SeekGE(appendPosKey(nil, l.home, inEntries, next))
		}
	}
	return true, it.Error()
}

// before moves the overlay's messages that precede the indexed message at p to the result. Such
// messages are always in a lower lane than p, because within one lane the indexed messages come
// first.
func (l *loader) before(p Pos) bool {
	for len(l.recent) > 0 && l.recent[0].Less(p) {
		m := l.recent[0]
		l.recent = l.recent[1:]
		if !l.take(m) {
			return false
		}
	}
	return true
}

func (l *loader) storedAt(it iterator) (Stored, error) {
	_, p, ok := posOfKey(it.Key())
	if !ok {
		return Stored{}, fmt.Errorf("%w: entry key %x", ErrCorrupt, it.Key())
	}
	v, err := it.ValueAndErr()
	if err != nil {
		return Stored{}, err
	}
	e, err := decodeEntry(l.clone(v))
	if err != nil {
		return Stored{}, fmt.Errorf("entry %s: %w", p, err)
	}
	return Stored{
		Pos: p, Index: e.index, Count: e.count, Header: e.header, BodySize: int(e.size),
		known: true, shared: e.shared, id: e.body,
	}, nil
}

// visible removes deleted messages from step and updates the counts of the rest. It returns the
// first position after last that may hold a live message. ok is false if a generation was flushed
// since the call to overlay.
func (l *loader) visible(step *[]Stored, last Pos) (next Pos, ok bool) {
	s := l.s
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.mu.epoch != l.epoch {
		return next, false
	}
	q := s.mu.queues[l.id]
	if q == nil {
		*step = nil
		return last, true
	}
	all := *step
	keep := all[:0]
	for _, m := range all {
		if m.Seq > q.flushed {
			continue // belongs to the generation being written, so the overlay has it
		}
		if q.maybeIndexed(m.Pos) && m.Index != 0 { // see entryRecord.lost
			m.Count, m.Locked = q.count(m.Pos, m.Count), q.locked(m.Pos)
			keep = append(keep, m)
		}
	}
	*step = keep
	return q.skip(last), true
}

// skip returns the first position after p in the same lane that the overlay has not removed.
func (q *queue) skip(p Pos) Pos {
	seq := max(p.Seq+1, q.purged+1)
	for {
		from := seq
		for _, d := range []*delta{q.closing, q.active} {
			if d != nil && d.lane(p.Lane) != nil {
				seq = d.lane(p.Lane).removed.next(seq)
			}
		}
		if seq == from {
			return Pos{p.Lane, seq}
		}
	}
}
