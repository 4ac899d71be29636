package store

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// aheadBatch is the number of body bytes written to the index in one Pebble batch.
const aheadBatch = 1 << 20

// A flush writes one generation to the index.
type flush struct {
	s       *Store
	ctx     context.Context
	ix      *index
	sl      *sealed
	live    map[bodyID]bool // for each shared body that the generation touched, whether it is still referenced
	b       *pebble.Batch
	k, v    []byte           // scratch buffers
	written map[QueueID]bool // queues whose bodies are retained or were written as separate tables
	err     error

	records, entries, bodies emptiedQueues

	log       logBodies
	chunks    []keyedChunk // the new chunks of shared bodies that remain to be written
	retention *retention   // nil if all bodies are copied
}

// writeGeneration advances the index to the state at the end of the generation. It writes the
// bodies first, then everything else in one batch together with the log index, and then flushes the
// index. The log is not truncated until writeGeneration has returned nil. A failed attempt leaves sl
// unchanged, so that the next one writes the same deletions.
func (s *Store) writeGeneration(ctx context.Context, ix *index, sl *sealed) (err error) {
	queues := slices.Clone(sl.queues)
	for i := range queues {
		queues[i].heads = slices.Clone(queues[i].heads)
	}
	defer func() {
		if err != nil {
			sl.queues, sl.overcount = queues, 0
		}
	}()
	f := &flush{s: s, ctx: ctx, ix: ix, sl: sl, live: make(map[bodyID]bool), log: logBodies{read: s.entry, limit: s.o.maxHeldLog()}}
	ix.splits.Store(new(f.splitKeys()))
	if err := f.findLiveShared(); err != nil {
		return err
	}
	if err := f.writeBodies(); err != nil {
		return fmt.Errorf("bodies: %w", err)
	}
	f.b = ix.db.NewBatchWithSize(int(sl.gen.memory - sl.gen.bodies)) // about the size of the new entries
	f.records.part, f.entries.part, f.bodies.part = keyQueue, inEntries, inBodies
	for i := range sl.gen.deltas {
		if err := f.queue(i); err != nil {
			return errors.Join(fmt.Errorf("queue %d: %w", sl.queues[i].id, err), f.b.Close())
		}
	}
	for _, part := range []*emptiedQueues{&f.records, &f.entries, &f.bodies} {
		part.ranges(f.delRange)
	}
	f.sharedRefs()
	f.producers()
	f.sentIDs()
	f.stages()
	f.branchOutcomes()
	f.uploads()
	if err := f.jobs(); err != nil {
		return errors.Join(err, f.b.Close())
	}
	f.del([]byte{keyAhead})
	if r := f.retention; r != nil {
		f.set(appendRetainedKey(nil, keyRetained, r.gen.index), r.gen.append(nil))
	}
	sl.meta.retained = f.retention != nil || len(ix.retained.generations) > 0
	sl.meta.holes = ix.hasHoles
	f.v = sl.meta.append(f.v[:0])
	f.set([]byte{keyMeta}, f.v)
	// Pebble sorts the batch. That is fast if the bulk of the keys comes last and in order.
	for _, d := range f.deltasInKeyOrder() {
		for j := 0; j < len(d.lanes) && !d.deleted; j++ {
			f.added(d.queue.home, &d.lanes[j])
		}
	}
	f.retainedLocations()
	if f.err != nil {
		return errors.Join(f.err, f.b.Close())
	}
	if err := ix.applyDeletions(f.b); err != nil {
		return err
	}
	if f.retention != nil {
		g := f.retention.gen // a copy, which does not keep the plan in memory
		ix.retained.add(&g)
	}
	return s.flushIndex(ctx, ix)
}

// flushIndex waits until everything written is durable.
func (s *Store) flushIndex(ctx context.Context, ix *index) error {
	flushed, err := ix.db.AsyncFlush()
	if err != nil {
		return err
	}
	for full := 0; ; {
		select {
		case <-flushed:
			return s.Failed()
		case <-s.failing:
			return s.Failed()
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(noSpaceRetryInterval):
		}
		if !ix.full.Load() {
			full = 0
		} else if full++; full > int(noSpaceTimeout/noSpaceRetryInterval) {
			s.fail(fmt.Errorf("flush the index: %w", syscall.ENOSPC))
		}
	}
}

func (f *flush) set(k, v []byte) {
	if f.err == nil {
		f.err = f.b.Set(k, v, nil)
	}
}

func (f *flush) del(k []byte) {
	if f.err == nil {
		f.err = f.b.Delete(k, nil)
	}
}

func (f *flush) delRange(lo, hi []byte) {
	if f.err == nil {
		f.err = f.b.DeleteRange(lo, hi, nil)
	}
}

// posKey builds a key in the scratch buffer.
func (f *flush) posKey(q QueueID, part byte, p Pos) []byte {
	f.k = appendPosKey(f.k[:0], q, part, p)
	return f.k
}

// queue writes the generation's changes to one queue, except for the new entries.
func (f *flush) queue(i int) error {
	d, rec := f.sl.gen.deltas[i], &f.sl.queues[i]
	home := d.queue.home
	switch {
	case d.deleted:
		f.records.add(rec.id, !d.created)
		f.empty(d, rec, ^Seq(0)>>1)
		return f.err
	case d.purged && rec.depth == 0:
		f.empty(d, rec, d.first-1)
	case d.purged:
		f.purge(d, rec)
	case rec.depth == 0 && !rec.shared && d.consumed():
		f.empty(d, rec, 0)
		for j := range d.lanes {
			rec.setHead(d.lanes[j].lane, d.first)
		}
	default:
		for j := range d.lanes {
			if l := &d.lanes[j]; l.removed.n > 0 {
				if err := f.removed(home, l, d.first, rec); err != nil {
					return err
				}
			}
		}
	}
	if err := f.counts(d); err != nil {
		return err
	}
	for j := range d.lanes {
		f.noteBodies(home, &d.lanes[j], rec)
	}
	f.v = rec.append(f.v[:0])
	f.set(appendQueueKey(nil, rec.id), f.v)
	return f.err
}

// consumed reports whether the generation removed messages of earlier generations.
func (d *delta) consumed() bool {
	return slices.ContainsFunc(d.lanes, func(l laneDelta) bool { return l.removed.n > 0 })
}

// empty deletes from the index all messages of a queue that the generation has emptied. If the
// entries may refer to shared bodies, empty writes a tombstone for them, which covers the sequence
// numbers up to upTo.
func (f *flush) empty(d *delta, rec *sealedQueue, upTo Seq) {
	hasKeys := d.first > 1
	if rec.shared && hasKeys {
		f.writeTombstone(d.queue.home, upTo)
	} else {
		f.entries.add(d.queue.home, hasKeys)
	}
	f.bodies.add(d.queue.home, hasKeys)
}

// writeTombstone marks a queue's entries up to sequence number upTo for later cleanup. The entries
// cannot be deleted as a range, because they may refer to shared bodies and must be read to release
// those references.
func (f *flush) writeTombstone(id QueueID, upTo Seq) {
	f.v = binary.AppendUvarint(append(f.v[:0], recordVersion), uint64(upTo))
	f.set(appendTombstoneKey(nil, id), f.v)
}

// purge deletes the messages of earlier generations from a queue that also has new messages. The
// new entries are written later in the same batch. The new bodies are already in the index, after
// the old bodies of their lanes, and must be kept.
func (f *flush) purge(d *delta, rec *sealedQueue) {
	id := d.queue.home
	if d.first == 1 {
		return
	}
	if rec.shared {
		f.writeTombstone(id, d.first-1)
	} else {
		f.delRange(partRange(id, inEntries))
	}
	lo, hi := partRange(id, inBodies)
	for i := range d.lanes {
		if l := &d.lanes[i]; l.added.live > 0 {
			f.delRange(lo, appendPosKey(nil, id, inBodies, Pos{l.lane, d.first}))
			lo = appendPosKey(nil, id, inBodies, Pos{l.lane + 1, 0})
		}
	}
	f.delRange(lo, hi)
}

// shortRun is the longest run of consumed messages that is deleted one by one.
const shortRun = 8

// removed deletes the consumed messages of a lane from the index. All messages before the lane's
// new head (its first live message) are deleted as one range. After the head, long runs of consumed
// messages are deleted as ranges, and short runs key by key.
func (f *flush) removed(id QueueID, l *laneDelta, first Seq, rec *sealedQueue) error {
	old := rec.purged + 1
	if int(l.lane) < len(rec.heads) {
		old = max(rec.heads[l.lane], old)
	}
	head, err := f.newHead(id, l, old, first)
	if err != nil {
		return err
	}
	rec.setHead(l.lane, head)
	if head > old {
		f.deleteRun(id, l.lane, old, head-1)
	}
	return l.removed.runs(func(lo, hi Seq) error {
		lo = max(lo, head)
		if lo <= hi {
			f.deleteRun(id, l.lane, lo, hi)
		}
		return f.err
	})
}

func (q *queueRecord) setHead(l Lane, head Seq) {
	for int(l) >= len(q.heads) {
		q.heads = append(q.heads, 0)
	}
	q.heads[l] = head
}

// deleteRun deletes the messages from lo to hi.
func (f *flush) deleteRun(id QueueID, l Lane, lo, hi Seq) {
	if hi-lo < shortRun {
		for seq := lo; seq <= hi; seq++ {
			f.del(f.posKey(id, inEntries, Pos{l, seq}))
			f.del(f.posKey(id, inBodies, Pos{l, seq}))
		}
		return
	}
	for _, part := range []byte{inEntries, inBodies} {
		f.delRange(appendPosKey(nil, id, part, Pos{l, lo}), appendPosKey(nil, id, part, Pos{l, hi + 1}))
	}
}

// newHead returns the first live message of a lane in [old, first), or first if there is none.
func (f *flush) newHead(id QueueID, l *laneDelta, old, first Seq) (Seq, error) {
	it, err := f.ix.db.NewIter(&pebble.IterOptions{
		LowerBound: appendPosKey(nil, id, inEntries, Pos{l.lane, old}),
		UpperBound: appendPosKey(nil, id, inEntries, Pos{l.lane, first}),
	})
	if err != nil {
		return 0, err
	}
	head := first
	for ok := it.First(); ok; {
		_, p, good := posOfKey(it.Key())
		if !good {
			return 0, errors.Join(fmt.Errorf("%w: entry key %x", ErrCorrupt, it.Key()), it.Close())
		}
		if !l.removed.has(p.Seq) {
			head = p.Seq
			break
		}
		if next := l.removed.next(p.Seq); next > p.Seq+shortRun {
			ok = it.SeekGE(appendPosKey(nil, id, inEntries, Pos{l.lane, next}))
		} else {
			ok = it.Next()
		}
	}
	return head, errors.Join(it.Error(), it.Close())
}

// counts rewrites the entries whose count changed.
func (f *flush) counts(d *delta) error {
	for p, n := range d.counts {
		e, err := f.ix.entry(d.queue.home, p)
		if err != nil {
			return fmt.Errorf("count of message %s: %w", p, err)
		}
		e.count = n
		f.v = e.append(f.v[:0])
		f.set(f.posKey(d.queue.home, inEntries, p), f.v)
	}
	return f.err
}

func (f *flush) deltasInKeyOrder() []*delta {
	return slices.SortedFunc(slices.Values(f.sl.gen.deltas), func(a, b *delta) int { return cmp.Compare(a.queue.home, b.queue.home) })
}

// noteBodies records the shared and the missing bodies of a lane's new entries.
func (f *flush) noteBodies(id QueueID, l *laneDelta, rec *sealedQueue) {
	l.added.from(0, func(e *entry) bool {
		if e.state&entryShared != 0 {
			rec.shared = true
		}
		if e.isHole() {
			f.ix.hasHoles = true
			f.set(holeKey(f.posKey(id, inBodies, Pos{l.lane, e.seq})), append([]byte{holeMissing}, e.data[e.hlen:]...))
		}
		return f.err == nil
	})
}

// added writes the new entries of a lane.
func (f *flush) added(id QueueID, l *laneDelta) {
	l.added.from(0, func(e *entry) bool {
		r := entryRecord{index: e.index, count: e.count, size: e.size, header: e.header()}
		if e.state&entryShared != 0 {
			r.shared, r.body = true, e.body
		}
		f.v = r.append(f.v[:0])
		f.set(f.posKey(id, inEntries, Pos{l.lane, e.seq}), f.v)
		return f.err == nil
	})
}

func (f *flush) producers() {
	for i := range f.sl.windows {
		w := &f.sl.windows[i]
		f.v = w.append(f.v[:0])
		f.set(append([]byte{keyWindow}, w.name...), f.v)
	}
	for _, name := range f.sl.evicted {
		f.del(append([]byte{keyWindow}, name...))
	}
}

func (f *flush) stages() {
	for i := range f.sl.stages {
		st := &f.sl.stages[i]
		if st.wipe {
			k := appendOpaqueKey(nil, keyStage, st.id)
			f.delRange(k, after(k))
		}
		if !st.alive {
			continue
		}
		f.v = st.head.append(f.v[:0])
		f.set(appendOpaqueKey(nil, keyStage, st.id), f.v)
		for n := st.from; n < len(st.ops); n++ {
			f.v = st.ops[n].append(f.v[:0])
			f.set(appendStageOpKey(nil, st.id, n), f.v)
		}
	}
}

func (f *flush) uploads() {
	for id, u := range f.sl.uploads {
		k := appendOpaqueKey(nil, keyUpload, id)
		if u.parts == 0 {
			f.del(k)
			continue
		}
		f.v = u.append(f.v[:0])
		f.set(k, f.v)
	}
}
