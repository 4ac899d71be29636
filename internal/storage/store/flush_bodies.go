package store

import (
	"bytes"
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"
)

// findLiveShared determines which of the shared bodies that the generation touched are still
// referenced at the end of the generation. It also adjusts the overcount (see Store.mu.overcount)
// for the bodies whose number of references has changed.
func (f *flush) findLiveShared() error {
	return f.ix.refsOf(maps.Keys(f.sl.gen.shared), func(id bodyID, stored iter.Seq[ref]) error {
		b := f.sl.gen.shared[id]
		refs := make(map[ref]struct{})
		if !b.isNew {
			// A wide fan-out has many references. If more of them exist than the generation has changed,
			// the body stays, and the rest need not be read.
			for r := range stored {
				if refs[r] = struct{}{}; len(refs) > len(b.refs) {
					f.live[id] = true
					f.sl.overcount += int64(b.size) * int64(b.live)
					return nil
				}
			}
		}
		before := len(refs)
		for _, c := range b.refs {
			if c.add {
				refs[c.ref] = struct{}{}
			} else {
				delete(refs, c.ref)
			}
		}
		f.live[id] = len(refs) > 0
		if !b.isNew {
			f.sl.overcount += int64(b.size) * int64(max(len(refs), 1)-max(before, 1))
		}
		return nil
	})
}

// refsOf calls visit with the references to each of some shared bodies. It goes through the bodies in the order of their
// keys, so that it reads each block once. If it returns an error, the references of the last body may have been incomplete.
func (ix *index) refsOf(bodies iter.Seq[bodyID], visit func(bodyID, iter.Seq[ref]) error) error {
	it, err := ix.db.NewIter(nil)
	if err != nil {
		return err
	}
	for _, id := range slices.SortedFunc(bodies, bodyID.compare) {
		var unreadable error
		err = visit(id, func(yield func(ref) bool) {
			lo := appendRefPrefix(nil, id)
			it.SetBounds(lo, after(lo))
			for more := it.SeekGE(lo); more; more = it.Next() {
				_, r, ok := refOfKey(it.Key())
				if !ok {
					unreadable = fmt.Errorf("%w: reference key %x", ErrCorrupt, it.Key())
				}
				if !ok || !yield(r) {
					return
				}
			}
			unreadable = it.Error()
		})
		if err = cmp.Or(unreadable, err); err != nil {
			break
		}
	}
	return cmp.Or(err, it.Close())
}

// sharedRefs writes the changes to references and deletes the bodies that lost their last
// reference.
func (f *flush) sharedRefs() {
	for id, b := range f.sl.gen.shared {
		for _, c := range b.refs {
			f.k = appendRefKey(f.k[:0], id, c.ref)
			if c.add {
				f.set(f.k, nil)
			} else {
				f.del(f.k)
			}
		}
		if !f.live[id] && !b.isNew {
			f.k = appendBodyID(append(f.k[:0], keyChunk), id)
			f.delRange(f.k, after(f.k))
		}
	}
}

// writeBodies writes the bodies of the messages that are still pending at the end of the
// generation. The bodies reach the index before the generation's other changes.
func (f *flush) writeBodies() error {
	f.chunks, f.written = f.newChunks(), make(map[QueueID]bool)
	if err := f.retainBodies(); err != nil {
		return err
	}
	defer f.log.release()
	if err := f.log.hold(f.bodiesInLog()); err != nil {
		return err
	}
	if err := f.writeBodyTables(); err != nil {
		return err
	}
	f.b = f.ix.db.NewBatch()
	f.set([]byte{keyAhead}, f.aheadMarker())
	set := func(k, v []byte) error {
		f.set(k, v)
		return f.push(aheadBatch)
	}
	for _, d := range f.sl.gen.deltas {
		if d.deleted || f.written[d.queue.home] {
			continue
		}
		for i := range d.lanes {
			if err := f.ownBodies(d.queue.home, &d.lanes[i], set); err != nil {
				return err
			}
		}
	}
	if err := f.sharedBodies(set); err != nil {
		return err
	}
	return f.push(0)
}

// A keyedChunk is a chunk of a shared body with its key in the index.
type keyedChunk struct {
	key []byte
	chunk
}

// newChunks returns the chunks that the generation added and that are still referenced, in key order.
func (f *flush) newChunks() []keyedChunk {
	var chunks []keyedChunk
	for id, b := range f.sl.gen.shared {
		if f.live[id] {
			for n, c := range b.chunks {
				chunks = append(chunks, keyedChunk{appendChunkKey(nil, id, n), c})
			}
		}
	}
	slices.SortFunc(chunks, func(a, b keyedChunk) int { return bytes.Compare(a.key, b.key) })
	return chunks
}

// chunkBytes returns the total size of the chunks that remain to be written.
func (f *flush) chunkBytes() (n int64) {
	for _, c := range f.chunks {
		n += int64(c.size)
	}
	return n
}

// sharedBodies calls set for each new chunk of a shared body, in key order.
func (f *flush) sharedBodies(set func(k, v []byte) error) error {
	for _, c := range f.chunks {
		data, err := f.log.bytes(c.data, c.at, c.size)
		if err != nil {
			return err
		}
		if err := set(c.key, data); err != nil {
			return err
		}
	}
	return nil
}

// bodiesInLog returns the bodies to write that are only in the log.
func (f *flush) bodiesInLog() (bodies []logRange) {
	for _, d := range f.sl.gen.deltas {
		if f.written[d.queue.home] {
			continue
		}
		for i := range d.lanes {
			d.lanes[i].added.from(0, func(e *entry) bool {
				if e.size > 0 && e.state&(entryShared|entryMemory) == 0 {
					bodies = append(bodies, logRange{e.body, e.size})
				}
				return true
			})
		}
	}
	for _, c := range f.chunks {
		if c.data == nil {
			bodies = append(bodies, logRange{c.at, c.size})
		}
	}
	return bodies
}

// aheadMarker encodes the list of queues for which bodies are written. Recovery uses the list to
// delete these bodies if the generation was not written completely.
func (f *flush) aheadMarker() []byte {
	var queues []QueueID
	for _, d := range f.sl.gen.deltas {
		if !d.deleted && !d.created && d.bodies() > 0 {
			queues = append(queues, d.queue.home)
		}
	}
	return appendAhead(nil, queues)
}

// ownBodies calls set for each unshared body of a lane, in key order.
func (f *flush) ownBodies(id QueueID, l *laneDelta, set func(k, v []byte) error) error {
	var err error
	l.added.from(0, func(e *entry) bool {
		if e.size == 0 || e.state&entryShared != 0 {
			return true
		}
		var data []byte
		if e.state&entryMemory != 0 {
			data = e.memoryBody()
		}
		if data, err = f.log.bytes(data, e.body, e.size); err != nil {
			return false
		}
		err = set(f.posKey(id, inBodies, Pos{l.lane, e.seq}), data)
		return err == nil
	})
	return err
}

// push applies the batch to the index if the batch has at least min bytes.
func (f *flush) push(min int) error {
	if f.err != nil {
		return f.err
	}
	if f.b.Len() < min {
		return nil
	}
	if err := f.ctx.Err(); err != nil {
		return err
	}
	if err := f.ix.db.Apply(f.b, noSync); err != nil {
		return err
	}
	f.b = f.ix.db.NewBatch()
	return nil
}

// slice returns the bytes of a body within the data of its log entry.
func slice(entry []byte, at bodyID, size uint32) ([]byte, error) {
	lo, hi := uint64(at.offset), uint64(at.offset)+uint64(size)
	if hi > uint64(len(entry)) {
		return nil, fmt.Errorf("%w: body at %d+%d of entry %d, which has %d bytes", ErrCorrupt, lo, size, at.index, len(entry))
	}
	return entry[lo:hi:hi], nil
}
