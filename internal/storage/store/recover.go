package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// recover reads the state from the index, except for the contents of queues. It also deletes the
// bodies of a generation whose write was interrupted by a crash.
func (ix *index) recover() (state, error) {
	st, err := readState(ix.db)
	if err != nil {
		return st, fmt.Errorf("recover: %w", err)
	}
	ix.damage.holes.missing, err = countMissing(ix.db)
	if err == nil {
		ix.hasHoles, err = listsAnyHole(ix.db)
	}
	if err == nil {
		err = ix.dropBodiesAhead(&st)
	}
	if err != nil {
		return st, fmt.Errorf("recover: %w", err)
	}
	return st, nil
}

// readState reads the state from the index, except for the data that grows with the backlog, such
// as messages and jobs.
func readState(r indexReader) (state, error) {
	st := newState()
	if err := readMeta(r, &st); err != nil {
		return st, err
	}
	for _, f := range []func(indexReader, *state) error{readQueues, readWindows, readStages, readUploads, readSentIDs, readBranchOutcomes} {
		if err := f(r, &st); err != nil {
			return st, err
		}
	}
	return st, nil
}

func readMeta(r indexReader, st *state) error {
	v, c, err := r.Get([]byte{keyMeta})
	if errors.Is(err, pebble.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	m, err := decodeMeta(v)
	if err = errors.Join(err, c.Close()); err != nil {
		return fmt.Errorf("meta: %w", err)
	}
	st.applied, st.term, st.membership = m.applied, m.term, m.membership
	st.leaderTerm, st.lastQueue = m.leaderTerm, m.lastQueue
	st.producers.clock, st.producers.limit = m.clock, m.limit
	st.jobCounters = m.jobs
	st.sentIDs.idCounters = m.ids
	st.level, st.branchOutcomes.next = m.level, m.branchOutcomes
	st.records = m.records
	return nil
}

func readQueues(r indexReader, st *state) error {
	return scan(r, []byte{keyQueue}, []byte{keyQueue + 1}, func(k, v []byte) error {
		if len(k) != 9 {
			return fmt.Errorf("%w: queue key of %d bytes", ErrCorrupt, len(k))
		}
		rec, err := decodeQueue(v)
		if err != nil {
			return fmt.Errorf("queue: %w", err)
		}
		q := &queue{
			id: QueueID(binary.BigEndian.Uint64(k[1:])), home: rec.home, binned: rec.binned, kind: rec.kind, name: rec.name, sub: rec.sub,
			next: rec.next, purged: rec.purged, depth: rec.depth, bytes: rec.bytes, shared: rec.shared,
			flushed: rec.next - 1, indexDepth: rec.depth, heads: rec.heads, paused: rec.paused, marks: rec.marks,
		}
		if q.home == 0 {
			q.home = q.id
		}
		st.queues[q.id] = q
		st.pending.add(q.depth, q.bytes)
		if q.binned != nil {
			st.bin(q)
		} else {
			st.byName[queueName{q.kind, q.name}] = q.id
		}
		return nil
	})
}

func readWindows(r indexReader, st *state) error {
	var all []*window
	err := scan(r, []byte{keyWindow}, []byte{keyWindow + 1}, func(k, v []byte) error {
		w, err := decodeWindow(string(k[1:]), v)
		if err != nil {
			return fmt.Errorf("producer %q: %w", k[1:], err)
		}
		all = append(all, w)
		return nil
	})
	slices.SortFunc(all, func(a, b *window) int {
		if a.use < b.use {
			return -1
		}
		return 1
	})
	for _, w := range all {
		st.producers.insert(w)
		st.producers.push(w)
	}
	return err
}

func readStages(r indexReader, st *state) error {
	var cur *stage
	var want uint64
	check := func() error {
		if cur != nil && uint64(len(cur.ops)) != want {
			return fmt.Errorf("%w: transaction %s has %d of %d operations", ErrCorrupt, cur.id, len(cur.ops), want)
		}
		return nil
	}
	err := scan(r, []byte{keyStage}, []byte{keyStage + 1}, func(k, v []byte) error {
		if len(k) == 17 {
			if err := check(); err != nil {
				return err
			}
			h, err := decodeStageHead(v)
			cur = &stage{
				id:     opaqueID{binary.BigEndian.Uint64(k[1:]), binary.BigEndian.Uint64(k[9:])},
				pieces: h.pieces, prepared: h.prepared, xid: h.xid, wall: h.wall,
			}
			want = h.ops
			st.stages[cur.id] = cur
			return err
		}
		if cur == nil {
			return fmt.Errorf("%w: a staged operation without a transaction", ErrCorrupt)
		}
		so, err := decodeStaged(v)
		cur.ops = append(cur.ops, so)
		return err
	})
	if err = errors.Join(err, check()); err != nil {
		return fmt.Errorf("staged: %w", err)
	}
	for _, t := range st.stages {
		if t.prepared {
			st.branches[t.xid] = t
			st.adjustLocks(t, 1)
		}
	}
	return nil
}

func readUploads(r indexReader, st *state) error {
	return scan(r, []byte{keyUpload}, []byte{keyUpload + 1}, func(k, v []byte) error {
		if len(k) != 17 {
			return fmt.Errorf("%w: upload key of %d bytes", ErrCorrupt, len(k))
		}
		u, err := decodeUpload(v)
		if err != nil {
			return fmt.Errorf("upload: %w", err)
		}
		st.uploads[opaqueID{binary.BigEndian.Uint64(k[1:]), binary.BigEndian.Uint64(k[9:])}] = u
		return nil
	})
}

// dropBodiesAhead deletes the bodies of a generation that was not written completely. When the log
// is replayed, generations may end at different entries, so some of these bodies would otherwise
// never be rewritten or deleted.
func (ix *index) dropBodiesAhead(st *state) error {
	v, err := ix.get([]byte{keyAhead})
	if errors.Is(err, pebble.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	queues, err := decodeAhead(v)
	if err != nil {
		return fmt.Errorf("bodies ahead: %w", err)
	}
	homes := st.homes()
	b := ix.db.NewBatch()
	cut := func(lo, hi []byte) { err = errors.Join(err, b.DeleteRange(lo, hi, nil)) }
	for _, id := range queues {
		if q := homes[id]; q != nil && err == nil {
			if err = ix.bodiesFrom(q, cut); isDamage(err) {
				err = nil
				for lane := range Lane(Lanes) {
					cut(appendPosKey(nil, id, inBodies, Pos{lane, q.next}), appendPosKey(nil, id, inBodies, Pos{lane + 1, 0}))
				}
			}
		}
	}
	lo, _ := partRange(st.lastQueue+1, inBodies)
	cut(lo, []byte{inBodies + 1})
	cut(appendChunkKey(nil, bodyID{index: st.applied + 1}, 0), []byte{keyChunk + 1})
	for _, u := range st.uploads {
		cut(appendChunkKey(nil, u.body, u.parts), after(appendBodyID([]byte{keyChunk}, u.body)))
	}
	err = errors.Join(err, b.Delete([]byte{keyAhead}, nil))
	if err != nil {
		return err
	}
	return ix.db.Apply(b, noSync)
}

// bodiesFrom calls f for each range of q's bodies at or after q's next sequence number. Most queues
// have no such range.
func (ix *index) bodiesFrom(q *queue, f func(lo, hi []byte)) error {
	_, end := partRange(q.home, inBodies)
	it, err := ix.db.NewIter(&pebble.IterOptions{UpperBound: end})
	if err != nil {
		return err
	}
	for lane := Lane(0); lane < Lanes && it.SeekGE(appendPosKey(nil, q.home, inBodies, Pos{lane, q.next})); {
		_, p, ok := posOfKey(it.Key())
		if !ok {
			return errors.Join(fmt.Errorf("%w: body key %x", ErrCorrupt, it.Key()), it.Close())
		}
		if lane = p.Lane; p.Seq >= q.next {
			f(appendPosKey(nil, q.home, inBodies, Pos{lane, q.next}), appendPosKey(nil, q.home, inBodies, Pos{lane + 1, 0}))
			lane++
		}
	}
	return errors.Join(it.Error(), it.Close())
}
