package store

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// A hole is a body or chunk that a repair has given up. Its value is empty, which no body is. It moves
// and is deleted like any body, so Apply has the same outcome as on the other nodes. A key that starts
// with keyHole lists each hole and each placeholder, with one of these values.
const (
	holeMissing = iota + 1 // another node may have the body
	holeLost               // all members have a hole
)

func holeKey(key []byte) []byte { return append([]byte{keyHole}, key...) }

// isHole reports whether a move has brought a hole into the overlay.
func (e *entry) isHole() bool { return e.state&entryHole != 0 }

// ErrLost indicates that no node has a good copy of a message. It wraps ErrNotFound, so readers skip
// the message. The message stays in the store until it is removed.
var ErrLost = fmt.Errorf("%w: it is damaged, and no node has a good copy", ErrNotFound)

var errHole = fmt.Errorf("%w: the body is damaged, and no other node has supplied it yet", ErrCorrupt)

// A holeCount is the result of the last pass over the holes.
type holeCount struct {
	missing, lost int
	added         int    // new or moved holes that the current pass may not see
	example       string // a lost message
	stalled       bool   // no missing body has arrived for repairPatience
}

// readBody reads the body or chunk with the given key, from another node if read finds damage or a
// hole.
func (s *Store) readBody(ix *index, key func() []byte, read func() ([]byte, error)) (body []byte, err error) {
	err = s.untilRepaired(false, func() (err error) { body, err = read(); return err })
	hole := err == nil && len(body) == 0
	if hole {
		if mark, _ := ix.get(holeKey(key())); bytes.Equal(mark, []byte{holeLost}) { // after an error, the peers decide
			if s.Damage().Lost == 0 {
				signal(s.refill) // the message may have returned from the bin
			}
			return nil, ErrLost
		}
		err = errHole
	}
	if s.o.Peers == nil || !hole && !isDamage(err) {
		return body, err
	}
	switch c := s.fetchBodies(s.ctx, s.o.Peers(), [][]byte{key()})[0]; {
	case c.body != nil:
		return c.body, nil
	case c.lost && hole:
		return nil, ErrLost
	}
	return nil, err
}

// lostInterval is the least time between two checks for lost messages that were removed, or that a new member has.
const lostInterval = 5 * time.Second

// refillHoles fills the holes from other nodes until the store is closed.
func (s *Store) refillHoles() {
	var examined *index // whose lost messages have been logged
	progress := time.Now()
	for {
		ix, err := s.useIndex()
		if err != nil {
			return
		}
		l, fetched := &ix.damage, s.fetched.Load()
		p := holePass{s: s, ix: ix, logAll: ix != examined}
		err = ix.unlessAborted(p.run)
		ix.users.Done()
		if s.Failed() != nil || ix.isAborted() {
			return
		}
		var next <-chan time.Time
		l.mu.Lock()
		if p.filled > 0 || l.holes.missing == 0 || err == nil && p.missing == 0 {
			progress = time.Now()
		}
		if err == nil {
			p.missing = max(p.missing, l.holes.added) // the pass may have seen them
			l.holes, examined = p.holeCount, ix
		}
		l.holes.stalled = time.Since(progress) > repairPatience
		l.mu.Unlock()
		if err != nil || p.missing > 0 {
			s.log.Debug("holes remain in the index", "holes", p.missing, "error", err)
			next = time.After(repairInterval)
		} else if p.lost > 0 {
			next = time.After(lostInterval + time.Duration(p.lost)*time.Millisecond)
		} else if p.remain {
			next = time.After(time.Minute) // the bin has them
		}
		if p.filled > 0 {
			s.log.Warn("Fetched damaged message bodies from other nodes", "bodies", p.filled, "fetchedBytes", s.fetched.Load()-fetched)
		}
		woken := false
		select {
		case <-next:
		case <-s.refill:
			woken = true
		case <-s.closing:
			return
		}
		if err == nil && p.missing == 0 {
			progress = time.Now()
		}
		l.mu.Lock()
		l.holes.added = 0
		l.mu.Unlock()
		if applied, _, _ := s.Applied(); woken || applied > s.Low() { // the overlay may remove or move holes
			_, _ = s.atState(func(*index, metaRecord) error { return nil }) // the next pass notices a failure
		}
	}
}

// holeMoves records that a move has copied a hole to the overlay. Filling its old place does not end the repair.
func (s *Store) holeMoves(ix *index) {
	ix.damage.mu.Lock()
	ix.damage.holes.added++
	ix.damage.mu.Unlock()
	signal(s.refill)
}

// useIndex returns the current index. The caller must call its users.Done.
func (s *Store) useIndex() (*index, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.mu.closed {
		return nil, ErrClosed
	}
	s.mu.ix.users.Add(1)
	return s.mu.ix, nil
}

// A holePass visits each hole of an index once.
type holePass struct {
	holeCount
	s      *Store
	ix     *index
	logAll bool // log the messages that were already known to be lost
	filled int
	remain bool // the index still lists a hole
}

func (p *holePass) run() error {
	newlyLost := make(map[string]bool)
	err := p.ix.fetchHoles(func(keys [][]byte) []bodyCopy { return p.s.fetchBodies(p.s.ctx, p.s.o.Peers(), keys) }, func(copies []bodyCopy) error {
		done := make(chan int, 1)
		_, err := p.s.atState(func(ix *index, _ metaRecord) error {
			if ix != p.ix {
				return errReplaced
			}
			filled, err := p.s.fillHoles(p.s.ctx, ix, copies)
			done <- filled
			return err
		})
		if err != nil {
			return err
		}
		p.filled += <-done
		for _, c := range copies {
			if c.lost {
				newlyLost[string(c.key)] = true
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	// A hole that was removed during the fetch is still listed, and needs another pass.
	if p.missing, err = countMissing(p.ix.db); err != nil {
		return err
	}
	if p.remain, err = listsAnyHole(p.ix.db); err != nil {
		return err
	}
	p.releaseKept()
	return p.ix.eachHole(func(key []byte, lost bool, owners []bodyOwner) {
		if !lost {
			return
		}
		for _, o := range owners {
			id := "(the id is lost too)"
			if key[0] != inEntries {
				id = p.s.o.MessageID(o.header)
			}
			p.lost++
			p.example = cmp.Or(p.example, id+" in "+o.place)
			if p.logAll || newlyLost[string(key)] {
				p.s.log.Error("A damaged message has no good copy on any node, and is not delivered", "id", id, "in", o.place)
			}
		}
	})
}

// isHole reports whether key still has a hole or a placeholder.
func (ix *index) isHole(key []byte) (bool, error) {
	value, err := ix.get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return false, nil
	}
	if err != nil || key[0] != inEntries {
		return err == nil && len(value) == 0, err
	}
	e, err := decodeEntry(value)
	return e.lost(), err
}

// countMissing returns the number of holes that another node may fill.
func countMissing(r indexReader) (n int, err error) {
	err = scan(r, []byte{keyHole}, []byte{keyHole + 1}, func(_, v []byte) error {
		n += int(bit(!bytes.Equal(v, []byte{holeLost})))
		return nil
	})
	return n, err
}

// listsHole reports whether r has a hole whose key starts with prefix.
func listsHole(r indexReader, prefix []byte) bool {
	return errors.Is(scan(r, holeKey(prefix), after(holeKey(prefix)), func(_, _ []byte) error { return errStopScan }), errStopScan)
}

// fetchHoles fetches the bodies of the holes in batches, and calls write with the keys whose state changes.
// It includes the lost bodies, because a node may have become a member since.
func (ix *index) fetchHoles(fetch func(keys [][]byte) []bodyCopy, write func([]bodyCopy) error) error {
	var keys [][]byte
	var changes []bodyCopy
	lost := make(map[string]bool) // by the list, for the keys of the batch
	flush := func() error {
		defer clear(lost)
		for len(keys) > 0 || len(changes) > 0 {
			for _, c := range fetch(keys) {
				if isEnvironmental(c.err) { // the copy may be the last one
					return c.err
				}
				if keys = keys[1:]; c.body != nil || c.lost && !lost[string(c.key)] {
					changes = append(changes, c)
				}
			}
			if len(changes) > 0 {
				if err := write(changes); err != nil {
					return err
				}
			}
			changes = nil
		}
		return nil
	}
	err := scan(ix.db, []byte{keyHole, 0}, []byte{keyHole + 1}, func(k, v []byte) error {
		key := bytes.Clone(k[1:])
		listedLost := bytes.Equal(v, []byte{holeLost})
		switch hole, err := ix.isHole(key); {
		case isDamage(err), hole && listedLost && key[0] == inEntries:
		case err != nil:
			return err
		case !hole || key[0] == inEntries:
			changes = append(changes, bodyCopy{key: key, lost: hole})
		default:
			keys, lost[string(key)] = append(keys, key), listedLost
		}
		if len(keys)+len(changes) < maxRequestKeys {
			return nil
		}
		return flush()
	})
	if err != nil {
		return err
	}
	return flush()
}

// fillHoles durably stores the results of a fetch. Nothing else may write to ix meanwhile.
func (s *Store) fillHoles(ctx context.Context, ix *index, copies []bodyCopy) (filled int, err error) {
	b := ix.db.NewBatch()
	for _, c := range copies {
		hole, err := ix.isHole(c.key)
		switch {
		case err != nil:
		case !hole:
			err = b.Delete(holeKey(c.key), nil)
		case c.body != nil:
			filled++
			err = errors.Join(b.Set(c.key, c.body, nil), b.Delete(holeKey(c.key), nil))
		case c.lost:
			err = b.Set(holeKey(c.key), []byte{holeLost}, nil)
		}
		if err != nil {
			return 0, errors.Join(err, b.Close())
		}
	}
	if err := ix.db.Apply(b, noSync); err != nil {
		return 0, err
	}
	listed, err := listsAnyHole(ix.db)
	if err == nil && !listed {
		err = ix.markHoles(false)
	}
	return filled, errors.Join(err, s.flushIndex(ctx, ix))
}

func listsAnyHole(r indexReader) (bool, error) {
	err := scan(r, []byte{keyHole}, []byte{keyHole + 1}, func(_, _ []byte) error { return errStopScan })
	if errors.Is(err, errStopScan) {
		return true, nil
	}
	return false, err
}

// markHoles records whether the index has holes, which a reader that does not know them would take for bodies.
func (ix *index) markHoles(holes bool) error {
	value, err := ix.get([]byte{keyMeta})
	if err != nil {
		return err
	}
	meta, err := decodeMeta(value)
	if err != nil {
		return err
	}
	ix.hasHoles, meta.holes, meta.retained = holes, holes, len(ix.retained.generations) > 0
	return ix.db.Set([]byte{keyMeta}, meta.append(nil), noSync)
}

// keepGoodCopies fills the holes of a received snapshot from the state that it will replace, which
// may have the last good copy. unsure reports a remaining hole that is not a hole in that state too.
func (s *Store) keepGoodCopies(ctx context.Context, next *index) (unsure bool, err error) {
	if next.hasHoles && s.currentIndex().name == firstIndex { // the first snapshot after SetAside
		if err := s.fillFromAside(ctx, next); err != nil {
			return false, err
		}
	}
	err = next.fetchHoles(func(keys [][]byte) []bodyCopy {
		copies := next.alongTrails(s.localCopies)(keys)
		for i, c := range copies {
			unsure = unsure || c.body == nil && !c.lost
			copies[i].lost = false // the other members may still have it
		}
		return copies
	}, func(copies []bodyCopy) error {
		_, err := s.fillHoles(ctx, next, copies)
		return err
	})
	placeholders := holeKey([]byte{inEntries}) // no search fills them
	err = errors.Join(err, scan(next.db, placeholders, after(placeholders), func(k, _ []byte) error {
		hole, err := s.currentIndex().isHole(bytes.Clone(k[1:]))
		unsure = unsure || !hole || err != nil
		return nil
	}))
	return unsure, err
}

// CountHoles returns the number of messages in the index whose body or entry was given up. Later log entries may remove some.
func (s *Store) CountHoles() (n int, err error) {
	ix, err := s.useIndex()
	if err != nil {
		return 0, err
	}
	defer ix.users.Done()
	err = ix.eachHole(func(_ []byte, _ bool, owners []bodyOwner) { n += len(owners) })
	return n, err
}

// CountPlaceholders returns the number of pending messages of q whose entry was given up. Load skips them.
func (s *Store) CountPlaceholders(id QueueID) (n int, err error) {
	ix, err := s.useIndex()
	if err != nil {
		return 0, err
	}
	defer ix.users.Done()
	err = scan(ix.db, holeKey([]byte{inEntries}), holeKey([]byte{inEntries + 1}), func(k, _ []byte) error {
		home, p, ok := posOfKey(k[1:])
		if !ok || !s.isPending(id, home, p) {
			return nil
		}
		placeholder, err := ix.isHole(k[1:])
		n += int(bit(placeholder))
		return err
	})
	return n, err
}

// isPending reports whether the index entry at p of home belongs to the queue id, and no later log entry has removed it.
func (s *Store) isPending(id, home QueueID, p Pos) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	q := s.mu.queues[id]
	if q == nil || q.home != home || p.Seq < q.head(p.Lane) {
		return false
	}
	removes := func(d *delta) bool { return d != nil && d.removed(p) }
	return !removes(q.closing) && !removes(q.active)
}

// eachHole calls f for each hole, with the messages outside the bin that need it. A message with
// several holes is passed once.
func (ix *index) eachHole(f func(key []byte, lost bool, owners []bodyOwner)) error {
	var st state
	var homes map[QueueID]*queue
	var previous bodyID
	return scan(ix.db, []byte{keyHole, 0}, []byte{keyHole + 1}, func(k, v []byte) error {
		key := bytes.Clone(k[1:])
		hole, err := ix.isHole(key)
		if hole && err == nil && homes == nil {
			st, err = readState(ix.db)
			homes = st.homes()
		}
		if !hole || err != nil {
			return err
		}
		var refs []ref
		if home, p, ok := posOfKey(key); ok {
			refs = append(refs, queueRef(home, p))
		} else if isBodyKey(key) && bodyIDOf(key[1:]) != previous {
			previous = bodyIDOf(key[1:])
			err = ix.refsOf(slices.Values([]bodyID{previous}), func(_ bodyID, all iter.Seq[ref]) error { refs = slices.Collect(all); return nil })
		}
		var owners []bodyOwner
		for _, r := range refs {
			if o, oerr := ix.owner(&st, homes, r); oerr == nil && o.place != "" {
				owners = append(owners, o)
			} else if !errors.Is(oerr, pebble.ErrNotFound) { // removed in the meantime
				err = errors.Join(err, oerr)
			}
		}
		f(key, bytes.Equal(v, []byte{holeLost}), owners)
		return err
	})
}
