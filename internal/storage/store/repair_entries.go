package store

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// An entryGap is a range of entries that cannot be read.
type entryGap struct {
	pebble.KeyRange
	ix     *index
	st     *state             // of the index
	queues map[QueueID]*queue // that may have entries in the range, by home
	need   map[QueueID]total  // see totals
}

type total struct{ messages, bytes uint64 }

// entries calls set for the entries in a range that cannot be read. They come from another node.
func (r *fileRepair) entries(st *state, span pebble.KeyRange, cause error, set func(k, v []byte) error) error {
	g := entryGap{KeyRange: span, ix: r.ix, st: st, queues: st.homes()}
	overlaps := func(home QueueID) bool {
		lo, hi := partRange(home, inEntries)
		return span.OverlapsKeyRange(bytes.Compare, pebble.KeyRange{Start: lo, End: hi})
	}
	maps.DeleteFunc(g.queues, func(home QueueID, _ *queue) bool { return !overlaps(home) })
	var err error
	var found map[string][]byte
	if peers := r.s.o.Peers(); len(peers) > 0 {
		found, err = r.fetchEntries(&g, peers)
	} else {
		found, err = r.placeholders(&g, cause)
	}
	if err == nil && r.ix.checkCleaned() != nil {
		err = g.eachShared(func(key []byte, e entryRecord) error {
			if g.purged(key) { // the cleanup needs only the reference
				found[string(key)] = e.append(nil)
			}
			return nil
		})
	}
	if err != nil {
		return err
	}
	return setAll(found, set)
}

// records calls set for the jobs or references in a range that cannot be read. They change, so they
// must come from an index at the same log entry.
func (r *fileRepair) records(span pebble.KeyRange, set func(k, v []byte) error) error {
	var st state
	if err := errors.Join(readMeta(r.ix.db, &st), r.ix.checkCleaned()); err != nil {
		return err
	}
	err := errNotRepairable
	for _, peer := range r.s.o.Peers() {
		found, exact, failure := r.s.askEntries(r.ctx, peer, st.applied, span)
		if failure == nil && exact {
			return setAll(found, set)
		}
		err = cmp.Or(failure, errors.New("no other index is at the same log entry"))
	}
	signal(r.s.refill) // writes the generation, so that the peers can advance to this index
	return err
}

func setAll(values map[string][]byte, set func(k, v []byte) error) error {
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if err := set([]byte(key), values[key]); err != nil {
			return err
		}
	}
	return nil
}

// checkCleaned returns an error if the index has a tombstone. The entries and references that it covers
// differ between nodes.
func (ix *index) checkCleaned() error {
	_, _, found, err := ix.firstTombstone()
	if found && err == nil {
		err = errors.New("purged entries await their cleanup")
	}
	return err
}

// holds reports whether the queue records allow a pending message with the given key in the gap.
func (g *entryGap) holds(key []byte) bool {
	home, p, ok := posOfKey(key)
	q := g.queues[home]
	return ok && inRange(g.KeyRange, key) && q != nil && q.depth > 0 && q.head(p.Lane) <= p.Seq && p.Seq < q.next
}

// purged reports whether an entry belongs to a purged or deleted queue.
func (g *entryGap) purged(key []byte) bool {
	home, p, _ := posOfKey(key)
	return g.queues[home] == nil || p.Seq <= g.queues[home].purged
}

// eachShared calls f with a placeholder for each entry in the gap that refers to a shared body.
func (g *entryGap) eachShared(f func(key []byte, e entryRecord) error) error {
	return scan(g.ix.db, []byte{keyRef}, []byte{keyRef + 1}, func(k, _ []byte) error {
		id, r, _ := refOfKey(k)
		if key := appendPosKey(nil, QueueID(r.a), inEntries, Pos{r.lane, Seq(r.b)}); r.kind == refQueue && inRange(g.KeyRange, key) {
			return f(key, entryRecord{shared: true, body: id, size: 1})
		}
		return nil
	})
}

// subtract subtracts an entry from the total of its queue.
func subtract(totals map[QueueID]total, key, value []byte) error {
	home, _, _ := posOfKey(key)
	e, err := decodeEntry(value)
	t := totals[home]
	totals[home] = total{t.messages - 1, t.bytes - uint64(len(e.header)) - uint64(e.size)}
	return err
}

// totals returns, by home, the part of each queue that lies in the gap.
func (g *entryGap) totals() (map[QueueID]total, error) {
	if g.need != nil {
		return maps.Clone(g.need), nil
	}
	need := make(map[QueueID]total)
	outside := func(k, v []byte) error {
		if g.purged(k) {
			return nil
		}
		return subtract(need, k, v)
	}
	for _, home := range slices.Sorted(maps.Keys(g.queues)) {
		need[home] = total{g.queues[home].depth, g.queues[home].bytes}
		lo, hi := partRange(home, inEntries)
		for _, side := range [][2][]byte{{lo, g.Start}, {g.End, hi}} {
			if bytes.Compare(side[0], side[1]) >= 0 {
				continue
			}
			if err := g.ix.scanTo(side[0], side[1], outside); err != nil {
				return nil, err
			}
		}
	}
	g.need = need
	return maps.Clone(need), nil
}

// scanTo is like scan, but does not step beyond the key whose successor is hi. That step could
// enter a damaged block.
func (ix *index) scanTo(lo, hi []byte, f func(k, v []byte) error) error {
	err := scan(ix.db, lo, hi, func(k, v []byte) error {
		if err := f(k, v); err != nil || len(hi) != len(k)+1 || hi[len(k)] != 0 || !bytes.HasPrefix(hi, k) {
			return err
		}
		return errStopScan
	})
	if errors.Is(err, errStopScan) {
		return nil
	}
	return err
}

// fetchEntries returns the entries in the gap from the first peer that has all of them.
func (r *fileRepair) fetchEntries(g *entryGap, peers []Peer) (found map[string][]byte, err error) {
	for _, peer := range peers {
		var exact bool
		if found, exact, err = r.s.askEntries(r.ctx, peer, g.st.applied, g.KeyRange); err != nil {
			continue
		}
		maps.DeleteFunc(found, func(key string, _ []byte) bool { return !g.holds([]byte(key)) })
		if !exact {
			err = g.checkComplete(found)
		}
		if err == nil {
			return found, nil
		}
	}
	signal(r.s.refill) // writes the generation, which may contain the removals that the peers have applied
	return nil, fmt.Errorf("fetch entries from another node: %w", err)
}

// checkComplete checks the entries of a peer whose index is ahead. The peer can only lack some, so
// equal totals prove that it lacks none. The log will set their newer delivery counts here too.
func (g *entryGap) checkComplete(found map[string][]byte) error {
	need, err := g.totals()
	if err != nil {
		return err
	}
	for key, value := range found {
		if err := subtract(need, []byte(key), value); err != nil {
			return err
		}
	}
	for _, t := range need {
		if t != (total{}) {
			return errors.New("the node has already removed some of them")
		}
	}
	return nil
}

// lost reports whether e is a placeholder for an entry without a good copy. A placeholder keeps the
// totals of its queue and the reference to a shared body valid. No read finds it. Operations do, because
// a replayed log must have the same outcomes.
func (e *entryRecord) lost() bool { return e.index == 0 }

// placeholders returns the entries in the gap of a store that has no peers.
func (r *fileRepair) placeholders(g *entryGap, cause error) (map[string][]byte, error) {
	need, err := g.totals()
	if err != nil {
		return nil, err
	}
	others, err := r.salvage(g.KeyRange)
	if err != nil {
		return nil, err
	}
	defer others.close()
	found := make(map[string][]byte)
	var unreadable [][]byte
	bodies, err := r.salvage(pebble.KeyRange{Start: []byte{inBodies}, End: []byte{inBodies + 1}})
	if err != nil {
		return nil, err
	}
	defer bodies.close()
	spare := make(map[QueueID]uint64) // positions for placeholders
	next := func(home QueueID, p Pos) (Seq, error) {
		end, err := others.next(home, inEntries, p, g.queues[home].next, spare[home] < need[home].messages)
		if err != nil {
			return 0, err
		}
		return bodies.next(home, inBodies, p, end, false)
	}
	err = g.eachKey(next, func(home QueueID, key []byte) error {
		value, err := r.ix.get(key)
		if isDamage(err) {
			value, err = others.entry(key)
		}
		switch {
		case err == nil && value == nil:
			unreadable = append(unreadable, key)
			spare[home]++
		case err == nil:
			found[string(key)] = value
			return subtract(need, key, value)
		case !errors.Is(err, pebble.ErrNotFound):
			return err
		}
		return r.ctx.Err()
	})
	if err != nil {
		return nil, err
	}
	if len(unreadable) > 0 && r.s.overlayChanges(g, found) {
		signal(r.s.refill)
		return nil, errors.New("the generation that changes the entries must be written first")
	}
	add := func(key []byte, e entryRecord) error {
		home, _, _ := posOfKey(key)
		if t := need[home]; t.messages > 0 && found[string(key)] == nil && g.holds(key) {
			e.size = uint32(t.bytes / t.messages)
			found[string(key)] = e.append(nil)
			return errors.Join(subtract(need, key, found[string(key)]), r.giveUp(key, cause))
		}
		return nil
	}
	err = g.eachShared(add)
	for i := 0; i < len(unreadable) && err == nil; i++ { // a body marks the position of a pending message
		if _, absent := r.ix.get(append([]byte{inBodies}, unreadable[i][1:]...)); absent == nil {
			err = add(unreadable[i], entryRecord{})
		}
	}
	for i := 0; i < len(unreadable) && err == nil; i++ {
		err = add(unreadable[i], entryRecord{})
	}
	return found, err
}

// eachKey calls f for the keys that the gap may hold. next skips the positions without interest.
func (g *entryGap) eachKey(next func(QueueID, Pos) (Seq, error), f func(home QueueID, key []byte) error) (err error) {
	startHome, start, _ := posOfKey(g.Start[:min(len(g.Start), posKeyLen)])
	for _, home := range slices.Sorted(maps.Keys(g.queues)) {
		for lane := range Lane(Lanes) {
			p := Pos{lane, g.queues[home].head(lane)}
			if home == startHome && lane == start.Lane {
				p.Seq = max(p.Seq, start.Seq+Seq(len(g.Start)-posKeyLen))
			}
			for ; g.holds(appendPosKey(nil, home, inEntries, p)); p.Seq++ {
				p.Seq, err = next(home, p)
				if key := appendPosKey(nil, home, inEntries, p); err == nil && g.holds(key) {
					err = f(home, key)
				}
				if err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// overlayChanges reports whether the overlay removes or counts an entry of the gap that was not found.
func (s *Store) overlayChanges(g *entryGap, found map[string][]byte) (changes bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, q := range s.mu.queues {
		check := func(p Pos) {
			key := appendPosKey(nil, q.home, inEntries, p)
			changes = changes || g.holds(key) && found[string(key)] == nil
		}
		for _, d := range []*delta{q.active, q.closing} {
			if d == nil || g.queues[q.home] == nil {
				continue
			}
			changes = changes || d.purged && g.need[q.home].messages > 0
			for p := range d.counts {
				check(p)
			}
			for i := range d.lanes {
				_ = d.lanes[i].removed.runs(func(lo, hi Seq) error { // only this function could fail
					for ; lo <= hi; lo++ {
						check(Pos{d.lanes[i].lane, lo})
					}
					return nil
				})
			}
		}
	}
	return changes
}
