package store

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io/fs"
	"maps"
	"math"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/quorate/quorate/internal/storage/scrub"
	"github.com/quorate/quorate/internal/storage/wal"
)

// Digest returns a hash of the logical state and the log index that the hash is for. The hash
// covers queues, messages (with counts, headers and bodies), jobs, producers, staged transactions,
// uploads and the term record, but not the membership. It is equal on all nodes that have applied
// the same entries, wherever their generations ended. Digest closes the active generation and reads
// all pending messages.
func (s *Store) Digest() (at wal.Index, sum [sha256.Size]byte, err error) {
	var snap *pebble.Snapshot
	var ix *index
	meta, err := s.atState(func(i *index, _ metaRecord) error {
		i.users.Add(1)
		i.retained.pins.Add(1)
		ix, snap = i, i.db.NewSnapshot()
		return nil
	})
	if err != nil {
		return 0, sum, fmt.Errorf("digest: %w", err)
	}
	defer ix.users.Done()
	defer ix.retained.pins.Add(-1)
	d := digester{ix: ix, r: plainReader{snap}, h: sha256.New()}
	err = errors.Join(d.run(), snap.Close())
	if err != nil {
		return 0, sum, fmt.Errorf("digest: %w", err)
	}
	return meta.applied, [sha256.Size]byte(d.h.Sum(nil)), nil
}

// DigestVersion changes whenever the same state gets another digest.
const DigestVersion = 1

// DigestCheckpoint returns the Digest of the state in a checkpoint of this store. It reads at the rate
// of p, with a small cache of its own. If a file is damaged, the error is an *fs.PathError whose Err
// wraps ErrCorrupt.
func (s *Store) DigestCheckpoint(dir string, p *scrub.Pass) (sum [sha256.Size]byte, err error) {
	defer func() {
		if isDamage(err) {
			err = &fs.PathError{Op: "read", Path: dir, Err: fmt.Errorf("%w: %w", ErrCorrupt, err)}
		}
	}()
	ix, po := newIndex(s.fs, dir, Options{FS: s.fs, Cache: 4 << 20, OpenTables: 16}.withDefaults(), func(error) {})
	po.ReadOnly = true
	if err := ix.open(dir, po); err != nil {
		return sum, fmt.Errorf("digest: %w", err)
	}
	d := digester{ix: ix, r: ix.db, h: sha256.New(), pass: p}
	if err := errors.Join(d.run(), ix.close()); err != nil {
		return sum, fmt.Errorf("digest: %w", err)
	}
	return [sha256.Size]byte(d.h.Sum(nil)), nil
}

type digester struct {
	ix *index
	r  indexReader
	h  hash.Hash
	b  []byte

	pass *scrub.Pass // limits the rate; may be nil
}

// lookupCost is the work of finding a message, expressed in hashed bytes.
const lookupCost = 2 << 10

// pace accounts for one message of the given size.
func (d *digester) pace(size int) error {
	if d.pass == nil {
		return nil
	}
	return d.pass.Pace(lookupCost + size)
}

func (d *digester) numbers(v ...uint64) {
	d.b = d.b[:0]
	for _, n := range v {
		d.b = binary.BigEndian.AppendUint64(d.b, n)
	}
	d.h.Write(d.b)
}

func (d *digester) bytes(b []byte) {
	d.numbers(uint64(len(b)))
	d.h.Write(b)
}

func (d *digester) run() error {
	st, err := readState(d.r)
	if err != nil {
		return err
	}
	if n, err := countMissing(d.r); err != nil || n > 0 {
		return errors.Join(err, errors.New("a repair is in progress"))
	}
	d.numbers(uint64(st.applied), st.term, uint64(st.leaderTerm.index), st.leaderTerm.term, st.leaderTerm.node, uint64(st.leaderTerm.wall),
		uint64(st.lastQueue), st.producers.clock, st.producers.limit,
		uint64(st.lastJob), st.jobs, st.jobBytes, st.sentIDs.first, st.sentIDs.next, st.sentIDs.limit)
	if st.level != 0 || st.branchOutcomes.next != 0 { // omitted when zero, to match recorded digests
		d.numbers(st.level, st.branchOutcomes.next)
		for _, list := range [][]*branchOutcome{st.branchOutcomes.recent, st.branchOutcomes.forced} {
			for _, e := range list {
				d.numbers(e.n)
				d.bytes(e.append(nil))
			}
		}
	}
	if st.level >= recordsVersion {
		d.bytes(st.records.append(nil))
	}
	for _, id := range slices.Sorted(maps.Keys(st.queues)) {
		if err := d.queue(st.queues[id]); err != nil {
			return fmt.Errorf("queue %d: %w", id, err)
		}
	}
	for w := st.producers.newest; w != nil; w = w.older {
		d.bytes([]byte(w.name))
		d.bytes(w.append(nil))
	}
	for _, id := range st.sentIDs.order {
		d.bytes([]byte(id))
	}
	if err := d.stages(st.stages); err != nil {
		return err
	}
	if err := d.uploads(st.uploads); err != nil {
		return err
	}
	return d.jobs()
}

func (d *digester) jobs() error {
	return scan(d.r, []byte{keyJobPos}, []byte{keyJobPos + 1}, func(k, v []byte) error {
		p, ok := jobPosOfKey(k)
		if !ok {
			return fmt.Errorf("%w: job key %x", ErrCorrupt, k)
		}
		j, err := decodeJob(p, v)
		if err == nil {
			err = d.pace(len(v) + int(j.BodySize))
		}
		if err != nil {
			return err
		}
		d.numbers(uint64(j.Due), uint64(j.ID), uint64(j.Index), uint64(j.BodySize))
		d.bytes(j.Spec)
		d.bytes(j.Header)
		return d.shared(j.body, uint64(j.BodySize))
	})
}

func (d *digester) queue(q *queue) error {
	rec := queueRecord{kind: q.kind, name: q.name, sub: q.sub, next: q.next, depth: q.depth, bytes: q.bytes, paused: q.paused, binned: q.binned, marks: q.marks}
	d.numbers(uint64(q.id))
	d.bytes(rec.append(nil))
	lo, hi := partRange(q.home, inEntries)
	return scan(d.r, lo, hi, func(k, v []byte) error {
		_, p, ok := posOfKey(k)
		if !ok {
			return fmt.Errorf("%w: entry key %x", ErrCorrupt, k)
		}
		if p.Seq <= q.purged {
			return nil
		}
		e, err := decodeEntry(v)
		if err == nil {
			err = d.pace(len(v) + int(e.size))
		}
		if err != nil {
			return err
		}
		d.numbers(uint64(p.Lane), uint64(p.Seq), uint64(e.index), uint64(e.count), uint64(e.size))
		d.bytes(e.header)
		if e.size == 0 || e.lost() {
			return nil
		}
		if e.shared {
			return d.shared(e.body, uint64(e.size))
		}
		return d.body(appendPosKey(nil, q.home, inBodies, p))
	})
}

func (d *digester) write(b []byte) { d.h.Write(b) }

// body hashes the unshared body with key k. A missing body is an error.
func (d *digester) body(k []byte) error {
	if err := d.ix.visitBody(d.r, k, d.write); err != nil {
		return fmt.Errorf("%w: key %x: %w", ErrCorrupt, k, err)
	}
	return nil
}

// shared hashes the chunks of a shared body in order.
func (d *digester) shared(id bodyID, size uint64) error { return d.chunks(id, math.MaxUint32, size) }

// chunks hashes the first limit chunks of a shared body. Retained segments are not part of the
// snapshot, so they may have parts that an upload has received since.
func (d *digester) chunks(id bodyID, limit uint32, size uint64) error {
	if size == 0 {
		return nil
	}
	n, err := d.ix.visitChunks(d.r, id, limit, d.write)
	if err == nil && n != size && !listsHole(d.r, appendBodyID([]byte{keyChunk}, id)) {
		err = fmt.Errorf("%w: shared body %d/%d has %d of %d bytes", ErrCorrupt, id.index, id.offset, n, size)
	}
	return err
}

func (d *digester) stages(all map[opaqueID]*stage) error {
	for _, id := range slices.SortedFunc(maps.Keys(all), opaqueID.compare) {
		st := all[id]
		d.numbers(id.term, id.counter, st.pieces, uint64(len(st.ops)), uint64(bit(st.prepared)))
		if st.prepared {
			d.numbers(uint64(st.wall))
			d.bytes(st.xid.append(nil))
		}
		for i := range st.ops {
			so := &st.ops[i]
			d.bytes(so.append(nil))
			if so.hasBody() && !so.bodyMissing {
				if err := d.shared(so.src, so.size); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func (d *digester) uploads(all map[opaqueID]uploadState) error {
	for _, id := range slices.SortedFunc(maps.Keys(all), opaqueID.compare) {
		u := all[id]
		d.numbers(id.term, id.counter, uint64(u.parts))
		if err := d.chunks(u.body, u.parts, u.size); err != nil {
			return err
		}
	}
	return nil
}

func (id opaqueID) compare(o opaqueID) int {
	return cmp.Or(cmp.Compare(id.term, o.term), cmp.Compare(id.counter, o.counter))
}
