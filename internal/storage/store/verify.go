package store

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/base/platform"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/wal"
)

// Verify checks the store in dir and writes one line per problem to w, followed by a summary. It
// reads every block of the index, verifies the checksums, and cross-checks depths, sizes, bodies
// and references. The store must not be open and is not modified. If there is any problem, Verify
// returns ErrCorrupt.
func Verify(fs vfs.FS, dir string, w io.Writer) error {
	ix, err := openReadOnly(fs, dir)
	if err != nil {
		return fmt.Errorf("verify: %w", err)
	}
	ctx := context.Background()
	if err = verifyIndex(ctx, ix, w); err == nil {
		err = ix.checkTables(ctx, fs)
	}
	return errors.Join(err, ix.close())
}

// AppliedIndex returns the last log entry that the store in dir contains. The store must not be open.
func AppliedIndex(fs vfs.FS, dir string) (wal.Index, error) {
	ix, err := openReadOnly(fs, dir)
	if err != nil {
		return 0, err
	}
	st, err := readState(ix.db)
	return st.applied, errors.Join(err, ix.close())
}

func openReadOnly(fs vfs.FS, dir string) (*index, error) {
	name, err := readCurrent(fs, dir)
	if isNotExist(err) {
		return nil, fmt.Errorf("%s is not a store: %w", dir, err)
	}
	if err != nil {
		return nil, err
	}
	fs = snapshotFS{fs}
	o := Options{FS: fs, Cache: 4 << 20}.withDefaults()
	ix, po := newIndex(fs, dir, o, func(error) {})
	po.ReadOnly = true
	if err := ix.open(fs.PathJoin(dir, name), po); err != nil {
		return nil, err
	}
	return ix, nil
}

// snapshotFS skips locking on a read-only file system.
type snapshotFS struct{ vfs.FS }

func (f snapshotFS) Lock(name string) (io.Closer, error) {
	lock, err := disk.Lock(f.FS, name)
	if platform.Is(err, syscall.EROFS) {
		return io.NopCloser(nil), nil
	}
	return lock, err
}

// verify checks the whole index and returns an error if it is inconsistent. It accepts holes.
func (ix *index) verify(ctx context.Context) error { return checkRecords(ctx, ix, io.Discard) }

// verifyIndex also treats each message with a hole as a problem.
func verifyIndex(ctx context.Context, ix *index, w io.Writer) error {
	if err := checkRecords(ctx, ix, w); err != nil {
		return err
	}
	damaged, first := 0, ""
	err := ix.eachHole(func(_ []byte, lost bool, owners []bodyOwner) {
		for _, o := range owners {
			problem := "awaits a good copy from another node: start all nodes"
			if lost {
				problem = "has no good copy: delete it with quorate " + o.remove
			}
			problem = fmt.Sprintf("the message %s in %s %s", messageID(o.header), o.place, problem)
			damaged, first = damaged+1, cmp.Or(first, problem)
			fmt.Fprintln(w, problem)
		}
	})
	if err == nil && damaged > 0 {
		err = fmt.Errorf("%w: %d messages are damaged; %s", ErrCorrupt, damaged, first)
	}
	return err
}

// checkTables also finds damage in the blocks that no live record needs. A compaction reads them too.
func (ix *index) checkTables(ctx context.Context, fs vfs.FS) error {
	names, err := ix.tableNames()
	if err != nil {
		return err
	}
	for _, name := range names {
		f, err := fs.Open(fs.PathJoin(ix.retained.dir, name))
		if err == nil {
			err = errors.Join(checkBlocks(ctx, f), f.Close(), ctx.Err())
		} else if now, listErr := ix.tableNames(); listErr == nil && !slices.Contains(now, name) {
			continue // Pebble drops a table without live records even while compactions are off
		}
		if pebble.IsCorruptionError(err) {
			err = fmt.Errorf("%w: %v", ErrCorrupt, err)
		}
		if err != nil {
			return fmt.Errorf("verify %s: %w", name, err)
		}
	}
	return nil
}

// messageID is the default of Options.MessageID.
func messageID(header []byte) string {
	if m, err := message.DecodeHeader(header); err == nil && m.JMSMessageID() != "" {
		return m.JMSMessageID()
	}
	return "(no id)"
}

func checkRecords(ctx context.Context, ix *index, w io.Writer) error {
	st, err := readState(ix.db)
	if err != nil {
		return fmt.Errorf("verify: %w", err)
	}
	v := verifier{ctx: ctx, ix: ix, db: ix.db, w: w, st: &st, tombstones: make(map[QueueID]Seq), homes: st.homes()}
	for _, f := range []func() error{ix.retained.checkFiles, v.readTombstones, v.queues, v.strays, v.jobs, v.refs, v.chunks} {
		if err := f(); err != nil {
			return fmt.Errorf("verify: %w", err)
		}
	}
	fmt.Fprintf(w, "applied %d, term %d: %d queues, %d messages, %d bytes, %d jobs, %d producers, %d staged (%d prepared), %d uploads, including internal records\n",
		st.applied, st.term, len(st.queues), v.messages, v.bytes, st.jobs, len(st.producers.byName), len(st.stages), len(st.branches), len(st.uploads))
	if v.findings > 0 {
		return fmt.Errorf("%w: %d problems found", ErrCorrupt, v.findings)
	}
	return nil
}

type verifier struct {
	ctx        context.Context // cancels the verification
	ix         *index
	db         indexReader
	w          io.Writer
	st         *state
	tombstones map[QueueID]Seq // keyed by the queue's home
	homes      map[QueueID]*queue
	findings   int
	messages   uint64
	bytes      uint64
	measured   struct { // the shared body that sharedSize has read last
		id   bodyID
		size uint64
	}
}

// scan is like the scan function but stops when v.ctx is canceled.
func (v *verifier) scan(lo, hi []byte, f func(k, val []byte) error) error {
	return scan(v.db, lo, hi, func(k, val []byte) error {
		if err := v.ctx.Err(); err != nil {
			return err
		}
		return f(k, val)
	})
}

func (v *verifier) report(format string, args ...any) {
	v.findings++
	fmt.Fprintf(v.w, format+"\n", args...)
}

func (v *verifier) readTombstones() error {
	return v.scan([]byte{keyTombstone}, []byte{keyTombstone + 1}, func(k, val []byte) error {
		r := newReader(val)
		r.version()
		upTo := Seq(r.Uvarint())
		if len(k) != 9 || r.end() != nil {
			v.report("tombstone %x: malformed", k)
			return nil
		}
		v.tombstones[QueueID(binary.BigEndian.Uint64(k[1:]))] = upTo
		return nil
	})
}

// queues compares each queue's record with its messages. It follows the order of the keys, so that
// the queues of one block find that block in the cache.
func (v *verifier) queues() error {
	byHome := func(a, b *queue) int { return cmp.Compare(a.home, b.home) }
	for _, q := range slices.SortedFunc(maps.Values(v.st.queues), byHome) {
		if q.id > v.st.lastQueue {
			v.report("queue %d %q: ID exceeds the last assigned ID %d", q.id, q.name, v.st.lastQueue)
		}
		depth, bytes, err := v.entries(q)
		if err != nil {
			return err
		}
		if depth != q.depth || bytes != q.bytes {
			v.report("queue %d %q: found %d messages and %d bytes, but the queue record has %d and %d", q.id, q.name, depth, bytes, q.depth, q.bytes)
		}
		v.messages += depth
		v.bytes += bytes
	}
	return nil
}

func (v *verifier) entries(q *queue) (depth, bytes uint64, err error) {
	lo, hi := partRange(q.home, inBodies)
	bodies, err := v.db.NewIter(&pebble.IterOptions{LowerBound: lo, UpperBound: hi})
	if err != nil {
		return 0, 0, err
	}
	bodies.First()
	lo, hi = partRange(q.home, inEntries)
	err = v.scan(lo, hi, func(k, val []byte) error {
		_, p, ok := posOfKey(k)
		e, derr := decodeEntry(val)
		switch {
		case !ok || derr != nil:
			v.report("queue %d: entry %x: %v", q.id, k, derr)
			return nil
		case p.Seq <= q.purged:
			if p.Seq > v.tombstones[q.home] {
				v.report("queue %d: message %s was purged, but no tombstone covers it", q.id, p)
			}
			return nil
		case p.Seq >= q.next:
			v.report("queue %d: message %s is not below the next sequence number %d", q.id, p, q.next)
		case p.Seq < q.head(p.Lane):
			v.report("queue %d: message %s is before the head %d", q.id, p, q.head(p.Lane))
		}
		depth++
		bytes += uint64(len(e.header)) + uint64(e.size)
		if v.hasNoBody(k, &e) {
			return nil
		}
		if e.shared {
			return v.sharedEntry(q.home, p, &e)
		}
		return v.ownBody(q.home, p, &e, bodies)
	})
	return depth, bytes, errors.Join(err, bodies.Close())
}

// hasNoBody reports whether the entry at key has an empty body, or stands for a lost entry whose body is unknown.
func (v *verifier) hasNoBody(key []byte, e *entryRecord) bool {
	return e.size == 0 || e.lost() && listsHole(v.db, key)
}

// ownBody checks that the body of an entry exists. The bodies iterator advances along with the
// entries. Bodies without an entry are skipped, because they await a range deletion.
func (v *verifier) ownBody(id QueueID, p Pos, e *entryRecord, bodies iterator) error {
	k := appendPosKey(nil, id, inBodies, p)
	for bodies.Valid() && string(bodies.Key()) < string(k) {
		bodies.Next()
	}
	b, err := v.ix.retainedBody(k)
	switch {
	case errors.Is(err, ErrCorrupt):
		v.report("queue %d: message %s: %v", id, p, err)
		return nil
	case b != nil || err != nil:
	case bodies.Valid() && string(bodies.Key()) == string(k):
		b, err = bodies.ValueAndErr()
	default:
		v.report("queue %d: message %s is missing its body of %d bytes", id, p, e.size)
		return bodies.Error()
	}
	if err == nil && len(b) != int(e.size) && !listsHole(v.db, k) {
		v.report("queue %d: message %s has a body of %d bytes, not %d", id, p, len(b), e.size)
	}
	return err
}

// sharedEntry checks that an entry has a reference to its body. queueRef checks the body itself.
func (v *verifier) sharedEntry(id QueueID, p Pos, e *entryRecord) error {
	if !v.homes[id].shared {
		v.report("queue %d: message %s has a shared body, but the queue's shared flag is not set", id, p)
	}
	_, c, err := v.db.Get(appendRefKey(nil, e.body, queueRef(id, p)))
	if errors.Is(err, pebble.ErrNotFound) {
		v.report("queue %d: message %s has no reference to its body %d/%d", id, p, e.body.index, e.body.offset)
		return nil
	}
	if err != nil {
		return err
	}
	return c.Close()
}

// sharedSize checks the size of a shared body. The references to a body are adjacent keys, so refs
// reads the body once, however many queues have it.
func (v *verifier) sharedSize(id bodyID, size uint64) error {
	if id != v.measured.id {
		n, err := v.ix.visitChunks(v.db, id, math.MaxUint32, func([]byte) {})
		if err != nil {
			return err
		}
		v.measured.id, v.measured.size = id, n
	}
	if n := v.measured.size; n != size && !listsHole(v.db, appendBodyID([]byte{keyChunk}, id)) {
		v.report("body %d/%d has %d bytes, not %d", id.index, id.offset, n, size)
	}
	return nil
}

// uploadSize checks the size of an upload. It ignores parts beyond the recorded count, because they
// belong to a generation that was not written completely.
func (v *verifier) uploadSize(u uploadState) error {
	n, err := v.ix.visitChunks(v.db, u.body, u.parts, func([]byte) {})
	if err == nil && n != u.size && !listsHole(v.db, appendBodyID([]byte{keyChunk}, u.body)) {
		v.report("upload at %d/%d has %d bytes, not %d", u.body.index, u.body.offset, n, u.size)
	}
	return err
}

// strays finds entries and bodies of queues that do not exist.
func (v *verifier) strays() error {
	return errors.Join(v.straysIn(inEntries), v.straysIn(inBodies))
}

func (v *verifier) straysIn(part byte) error {
	it, err := v.db.NewIter(&pebble.IterOptions{LowerBound: []byte{part}, UpperBound: []byte{part + 1}})
	if err != nil {
		return err
	}
	for ok := it.First(); ok; {
		k := it.Key()
		if len(k) != posKeyLen {
			v.report("key %x: malformed", k)
			ok = it.Next()
			continue
		}
		id := QueueID(binary.BigEndian.Uint64(k[1:]))
		_, hasTombstone := v.tombstones[id]
		if v.homes[id] == nil && !hasTombstone && id <= v.st.lastQueue {
			v.report("queue %d has messages but does not exist", id)
		}
		_, hi := partRange(id, part)
		ok = it.SeekGE(hi)
	}
	return errors.Join(it.Error(), it.Close())
}

// refs checks that the owner of every reference exists.
func (v *verifier) refs() error {
	return v.scan([]byte{keyRef}, []byte{keyRef + 1}, func(k, _ []byte) error {
		id, r, ok := refOfKey(k)
		if !ok {
			v.report("reference %x: malformed", k)
			return nil
		}
		switch r.kind {
		case refQueue:
			return v.queueRef(id, r)
		case refUpload:
			if u, ok := v.st.uploads[opaqueID{r.a, r.b}]; !ok || u.body != id {
				v.report("body %d/%d is referenced by upload %d.%d, which does not exist", id.index, id.offset, r.a, r.b)
			} else {
				return v.uploadSize(u)
			}
		case refStage:
			st := v.st.stages[opaqueID{r.a, r.b}]
			if st == nil || int(r.n) >= len(st.ops) || st.ops[r.n].src != id {
				v.report("body %d/%d is referenced by transaction %d.%d, which does not exist", id.index, id.offset, r.a, r.b)
			} else {
				return v.sharedSize(id, st.ops[r.n].size)
			}
		case refJob:
			return v.jobRef(id, r)
		default:
			v.report("reference %x: unknown kind", k)
		}
		return nil
	})
}

func (v *verifier) queueRef(id bodyID, r ref) error {
	q, p := QueueID(r.a), Pos{r.lane, Seq(r.b)}
	key := appendPosKey(nil, q, inEntries, p)
	b, c, err := v.db.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		v.report("body %d/%d is referenced by message %s of queue %d, which does not exist", id.index, id.offset, p, q)
		return nil
	}
	if err != nil {
		return err
	}
	e, malformed := decodeEntry(b)
	if err := c.Close(); err != nil {
		return err
	}
	if malformed != nil || !e.shared || e.body != id {
		v.report("body %d/%d is referenced by message %s of queue %d, which has a different body", id.index, id.offset, p, q)
		return nil
	}
	if owner := v.homes[q]; owner == nil || p.Seq <= owner.purged {
		return nil // the entry only awaits the cleanup of its tombstone
	}
	if v.hasNoBody(key, &e) {
		return nil
	}
	return v.sharedSize(id, uint64(e.size))
}

// chunks finds shared bodies without references.
func (v *verifier) chunks() error {
	var last bodyID
	return v.scan([]byte{keyChunk}, []byte{keyChunk + 1}, func(k, _ []byte) error {
		if len(k) != 17 {
			v.report("chunk %x: malformed", k)
			return nil
		}
		id := bodyIDOf(k[1:])
		if id == last || id.index > v.st.applied {
			return nil
		}
		last = id
		held := false
		lo := appendRefPrefix(nil, id)
		err := v.scan(lo, after(lo), func(_, _ []byte) error { held = true; return errStopScan })
		if err != nil && !errors.Is(err, errStopScan) {
			return err
		}
		if !held {
			v.report("body %d/%d has no references", id.index, id.offset)
		}
		return nil
	})
}
