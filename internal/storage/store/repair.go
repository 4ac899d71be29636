package store

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/storage/wal"
)

const (
	repairInterval = time.Second      // between two attempts
	repairPatience = 10 * time.Second // after this time without success, the store asks to be replaced

	// A read error may pass. The store gives up the data only if the error lasts this long. A store without
	// peers never does, but then reports that it cannot repair itself.
	deviceGrace      = 2 * time.Second
	deviceGraceAlone = 20 * time.Second
)

var (
	errNotRepairable = errors.New("the damage is not limited to messages")
	errOnlyCopy      = errors.New("put the complete file back, or make it readable")
	errRetryRead     = errors.New("retrying the read")
)

// untilRepaired calls read until it meets no damage, or the writer has failed to repair the damage.
// A patient caller waits for further attempts, as long as there is hope.
func (s *Store) untilRepaired(patient bool, read func() error) error {
	for unexplained := 0; ; {
		err := read()
		if s.o.Peers == nil || !isDamage(err) {
			return err
		}
		s.mu.RLock()
		l, replaced := &s.mu.ix.damage, s.replaced
		s.mu.RUnlock()
		l.mu.Lock()
		repaired, failed, attempted := len(l.files) == 0, l.hopeless || l.failure != nil && !patient, l.attempted
		l.mu.Unlock()
		if repaired { // since the read began
			if unexplained++; unexplained < 3 {
				continue
			}
		}
		if repaired || failed {
			return err
		}
		select {
		case <-attempted:
		case <-replaced:
		case <-s.failing:
			return err
		case <-s.closing:
			return err
		}
	}
}

// repaired reports whether the writer may repeat a step that has failed with err, because it has
// repaired the damage behind err.
func (w *writer) repaired(ctx context.Context, err error) bool {
	if paths, _ := w.s.currentIndex().damage.paths(); !isDamage(err) || len(paths) == 0 {
		return false
	}
	for {
		if retry := w.repair(ctx); retry != repairInterval || timing.Sleep(ctx, retry) != nil {
			return retry == 0
		}
	}
}

// repair makes one attempt to replace the damaged files. It returns the delay before the next
// attempt, or 0 after a success.
func (w *writer) repair(ctx context.Context) (retry time.Duration) {
	s, ix := w.s, w.s.currentIndex()
	l := &ix.damage
	paths, _ := l.paths()
	failure := s.Failed()
	for _, path := range paths {
		if s.Failed() != nil {
			break
		}
		r, fetched := fileRepair{ctx: ctx, s: s, ix: ix, path: path, readErrors: l.readErrors.Load()}, s.fetched.Load()
		r.incomplete = slices.ContainsFunc(l.awaited, l.has)
		if err := r.run(); err != nil {
			failure = err
			continue
		}
		s.repairs.Add(1)
		s.log.Warn("Replaced a damaged file of the store", "file", path, "unreadable", len(r.holes), "fetchedBytes", s.fetched.Load()-fetched)
		listed := 0
		if len(r.holes) > 0 { // a concurrent pass may have counted them
			listed, _ = countMissing(ix.db) // after an error, the next pass corrects the count
		}
		l.mu.Lock()
		delete(l.files, path)
		l.holes.missing = max(l.holes.missing, listed, len(r.holes))
		l.holes.added += len(r.holes)
		l.mu.Unlock()
		if ix.hasHoles { // a failed attempt may have listed them
			signal(s.refill)
		}
	}
	now, _ := l.paths()
	if failure != nil && len(now) > 0 && !slices.Equal(now, paths) {
		return w.repair(ctx) // the repair of one file may need another
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if errors.Is(failure, ErrNoMaster) {
		l.since = time.Now()
	}
	l.failure = failure
	overdue := failure != nil && !errors.Is(failure, errRetryRead) && time.Since(l.since) > repairPatience
	l.hopeless = errors.Is(failure, errNotRepairable) || errors.Is(failure, ErrClosed) || overdue
	close(l.attempted)
	l.attempted = make(chan struct{})
	switch {
	case l.hopeless:
		return repairPatience
	case failure != nil:
		return repairInterval
	}
	return 0
}

// A fileRepair takes one damaged file out of use. It runs on the writer.
type fileRepair struct {
	ctx   context.Context
	s     *Store
	ix    *index
	path  string
	holes [][]byte // keys whose values were given up

	readErrors uint64 // damageList.readErrors at the start
	incomplete bool   // a file of damageList.awaited is still in use

	group        []byte // the last prefix of owners that checkRemoved has asked about
	groupRemoved bool
}

// unreadable reports whether the data that a read with the error err has missed may still exist. The
// error names one file, but the data may be in another one that this attempt could not read.
func (r *fileRepair) unreadable(err error) bool {
	e, ok := errors.AsType[*fileError](err)
	return ok && e.device || r.incomplete || r.ix.damage.readErrors.Load() != r.readErrors
}

func (r *fileRepair) run() error {
	switch name := r.s.fs.PathBase(r.path); {
	case r.ix.retained.pins.Load() > 0:
		return errors.New("a digest is reading the index")
	case name == currentFile:
		return writeCurrent(r.s.fs, r.s.dir, r.ix.name)
	case strings.HasSuffix(name, wal.LinkExt):
		return r.segment(name)
	case isTable(name):
		return r.table(name)
	}
	return errNotRepairable
}

// giveUp makes a hole of key, whose read has failed with err. It returns err if the read may
// succeed later.
func (r *fileRepair) giveUp(key []byte, err error) error {
	if !isDamage(err) {
		return err
	}
	device := r.unreadable(err)
	_, age := r.ix.damage.paths()
	if peers := r.s.o.Peers(); len(peers) == 0 {
		if info, absent := r.s.fs.Stat(r.path); device && age < deviceGraceAlone {
			return errRetryRead
		} else if device || !r.s.o.Expendable && (absent != nil || info.Size() == 0) { // openDamaged creates empty files
			return errOnlyCopy
		}
	} else if device {
		if age < deviceGrace {
			return errRetryRead
		}
		if err := r.checkRemoved(peers, key); err != nil {
			return err
		}
	}
	if len(r.holes) == 0 {
		if err := r.ix.markHoles(true); err != nil {
			return err
		}
	}
	r.holes = append(r.holes, bytes.Clone(key))
	return r.ix.db.Set(holeKey(key), append([]byte{holeMissing}, r.ix.trailOf(key)...), noSync)
}

// checkRemoved returns an error unless a peer has consumed or moved the body with the given key, and has no
// hole that the move may have brought along. Otherwise the unreadable file may have the last copy.
func (r *fileRepair) checkRemoved(peers []Peer, key []byte) error {
	// Neighbors are usually consumed together, so one answer covers 256 positions or log entries.
	owner := appendOwnerKey(nil, key)
	group := owner[:len(owner)-1]
	if key[0] == keyChunk {
		group = owner[:8]
	}
	if !bytes.Equal(group, r.group) {
		r.group, r.groupRemoved = group, r.checkOwnersRemoved(peers, group) == nil
	}
	if r.groupRemoved {
		return nil
	}
	return r.checkOwnersRemoved(peers, owner)
}

// checkOwnersRemoved is checkRemoved for all bodies whose owners have the given prefix.
func (r *fileRepair) checkOwnersRemoved(peers []Peer, owners []byte) error {
	var st state
	err := readMeta(r.ix.db, &st)
	if err != nil {
		return err
	}
	lacks := func(peer Peer, prefix []byte) bool {
		var found map[string][]byte
		found, _, err = r.s.askEntries(r.ctx, peer, st.applied, pebble.KeyRange{Start: prefix, End: after(prefix)})
		return err == nil && len(found) == 0
	}
	for _, peer := range peers {
		if lacks(peer, owners) && lacks(peer, []byte{keyHole}) {
			return nil
		}
	}
	return fmt.Errorf("no other node has supplied a copy: %w", cmp.Or(err, errOnlyCopy))
}

// replaceUnreadable calls set for keys whose reads have failed with cause, in order. It takes the bodies from the
// peers at once, because a hole would rely on copies that may be unreadable too.
func (r *fileRepair) replaceUnreadable(keys [][]byte, cause error, set func(k, v []byte) error) (err error) {
	for len(keys) > 0 {
		for _, c := range r.s.fetchBodies(r.ctx, r.s.o.Peers(), keys) {
			if keys = keys[1:]; c.body == nil {
				err = r.giveUp(c.key, cause)
			}
			if err != nil {
				return err
			}
			if err := set(c.key, c.body); err != nil {
				return err
			}
		}
	}
	return nil
}

// segment releases the generations that use a retained segment.
func (r *fileRepair) segment(name string) error {
	for more := true; more; { // see releaseStep
		var err error
		if more, err = r.s.cleanStep(r.ix); err != nil {
			return err
		}
	}
	users := slices.DeleteFunc(slices.Clone(r.ix.retained.generations), func(g *retainedGeneration) bool {
		return !slices.ContainsFunc(g.files, func(f retainedFile) bool { return f.name == name })
	})
	var keys [][]byte // in the order of the release, so that one request serves many
	for _, g := range users {
		if err := r.ix.eachLive(r.ctx, g, func(key []byte, _ location) error { keys = append(keys, bytes.Clone(key)); return nil }); err != nil {
			return err
		}
	}
	var fetched []bodyCopy // of the first keys
	return r.s.releaseGenerations(r.ctx, r.ix, users, func(key []byte, cause error) ([]byte, error) {
		if body, err := r.ix.get(key); err == nil && len(body) > 0 { // from an interrupted release
			return body, nil
		}
		if !r.unreadable(cause) {
			return nil, r.giveUp(key, cause)
		}
		if i := slices.IndexFunc(keys, func(k []byte) bool { return bytes.Equal(k, key) }); i >= 0 {
			if keys, fetched = keys[i:], fetched[min(i, len(fetched)):]; len(fetched) == 0 {
				fetched = r.s.fetchBodies(r.ctx, r.s.o.Peers(), keys[:min(len(keys), maxRequestKeys)])
			}
			if fetched[0].body != nil {
				return fetched[0].body, nil
			}
		}
		return nil, r.giveUp(key, cause)
	})
}

func tableName(t *pebble.SSTableInfo) string { return t.BackingSSTNum.String() + ".sst" }

func tableRange(t *pebble.SSTableInfo) pebble.KeyRange {
	if t.Largest.IsExclusiveSentinel() {
		return pebble.KeyRange{Start: t.Smallest.UserKey, End: t.Largest.UserKey}
	}
	return pebble.KeyRange{Start: t.Smallest.UserKey, End: successor(t.Largest.UserKey)}
}

// successor returns the smallest key after key.
func successor(key []byte) []byte { return append(slices.Clip(key), 0) }

// table rewrites the key range of a table. An earlier repair may have split the table into several.
func (r *fileRepair) table(name string) error {
	for {
		levels, err := r.ix.db.SSTables()
		paths, _ := r.ix.damage.paths()
		damaged := slices.DeleteFunc(slices.Concat(levels...), func(t pebble.SSTableInfo) bool {
			return !slices.Contains(paths, r.s.fs.PathJoin(r.ix.dir, tableName(&t)))
		})
		rank := func(t pebble.SSTableInfo) int { return int(bit(t.Smallest.UserKey[0] == keyChunk)) }
		slices.SortStableFunc(damaged, func(a, b pebble.SSTableInfo) int { return rank(a) - rank(b) }) // owners before their bodies
		i := slices.IndexFunc(damaged, func(t pebble.SSTableInfo) bool { return tableName(&t) == name })
		if err != nil || i < 0 {
			return err
		}
		span := widen(tableRange(&damaged[i]), damaged)
		if err = r.rewrite(span); isDamage(err) && span.Start[0] == inEntries { // the totals of a queue allow one gap
			for i := range damaged {
				if t := tableRange(&damaged[i]); t.Start[0] == inEntries {
					span = hull(span, t)
				}
			}
			err = r.rewrite(span)
		}
		if err != nil {
			return err
		}
	}
}

func hull(a, b pebble.KeyRange) pebble.KeyRange {
	return pebble.KeyRange{Start: []byte(min(string(a.Start), string(b.Start))), End: []byte(max(string(a.End), string(b.End)))}
}

// widen extends span until it cuts none of the tables, because Pebble reads a table to cut it.
func widen(span pebble.KeyRange, tables []pebble.SSTableInfo) pebble.KeyRange {
	for range tables {
		for i := range tables {
			if t := tableRange(&tables[i]); span.OverlapsKeyRange(bytes.Compare, t) {
				span = hull(span, t)
			}
		}
	}
	return span
}

// rewrite copies a key range to new tables, which atomically replace it on all levels. A mere
// overwrite would leave the damaged block for a compaction to fail on.
func (r *fileRepair) rewrite(span pebble.KeyRange) error {
	t := &tables{ix: r.ix, category: compactionCategory}
	var last []byte
	set := func(k, v []byte) error {
		if last != nil && last[0] != k[0] { // see kindSplits
			if err := t.cut(); err != nil {
				return err
			}
		}
		last = append(last[:0], k...)
		return errors.Join(t.set(k, v), r.ctx.Err())
	}
	err := r.ix.scanTo(span.Start, span.End, set)
	if cause := err; isDamage(cause) {
		gap := span
		if last != nil {
			gap.Start = successor(last)
		}
		if gap.End, err = r.readableEnd(gap); err == nil && !bytes.Equal(gap.Start, gap.End) {
			err = r.fill(gap, cause, set)
		}
		if err == nil && !bytes.Equal(gap.End, span.End) {
			err = r.ix.scanTo(gap.End, span.End, set)
		}
	}
	if err == nil { // the ingestion must not survive a crash without the list of holes
		err = errors.Join(t.cut(), r.s.flushIndex(r.ctx, r.ix))
	}
	if err != nil {
		return t.abandon(err)
	}
	if len(t.paths) == 0 {
		return plainError(r.ix.db.Excise(r.ctx, span))
	}
	err = r.ix.db.excise(func() error {
		_, err := r.ix.db.IngestAndExcise(r.ctx, t.paths, nil, nil, span)
		return err
	})
	if err != nil {
		return t.abandon(err)
	}
	return nil
}

// readableEnd returns the first key from which the rest of span can be read.
func (r *fileRepair) readableEnd(span pebble.KeyRange) ([]byte, error) {
	it, err := r.ix.db.NewIter(&pebble.IterOptions{LowerBound: span.Start, UpperBound: span.End})
	if err != nil {
		return nil, err
	}
	from := bytes.Clone(span.End)
	for ok := it.Last(); ok; ok = it.Prev() {
		if _, err := it.ValueAndErr(); err != nil {
			break
		}
		from = append(from[:0], it.Key()...)
	}
	if err := it.Close(); !isDamage(err) {
		return from, err
	}
	if err := scan(r.ix.db, from, span.End, func(_, _ []byte) error { return errStopScan }); isDamage(err) {
		return span.End, nil // a seek meets a damaged block on another level
	}
	return from, nil
}

// fill calls set for the keys of a range that cannot be scanned, in order.
func (r *fileRepair) fill(gap pebble.KeyRange, cause error, set func(k, v []byte) error) error {
	kind := gap.Start[0]
	switch {
	case bytes.Compare(gap.End, []byte{kind + 1}) > 0:
		return errNotRepairable
	case kind == keyJobPos || kind == keyJob || kind == keyRef:
		return r.records(gap, set)
	case kind != inEntries && kind != inBodies && kind != keyChunk:
		return errNotRepairable
	}
	st, err := readState(r.ix.db)
	if err != nil {
		return err
	}
	if kind == inEntries {
		return r.entries(&st, gap, cause, set)
	}
	others, err := r.salvage(gap)
	if err != nil {
		return err
	}
	defer others.close()
	var unread [][]byte // consecutive keys, which share a request
	flush := func() error {
		defer func() { unread = nil }()
		return r.replaceUnreadable(unread, cause, set)
	}
	err = r.ix.eachBodyKey(&st, gap, func(key []byte) error {
		if body, err := r.ix.retainedBody(key); body != nil || isEnvironmental(err) { // after damage, the key becomes a hole
			return err
		}
		body, err := r.ix.get(key)
		if errors.Is(err, pebble.ErrNotFound) {
			return nil
		}
		if isDamage(err) {
			cause = err
			if body, err = others.get(key); body == nil && err == nil {
				if r.unreadable(cause) {
					if unread = append(unread, key); len(unread) < maxRequestKeys {
						return nil
					}
					return flush()
				}
				err = r.giveUp(key, cause)
			}
		}
		if err == nil {
			err = flush()
		}
		if err != nil {
			return err
		}
		return set(key, body)
	})
	if err != nil {
		return err
	}
	return flush()
}

// eachBodyKey derives the needed keys in a range of bodies or chunks from their owners.
func (ix *index) eachBodyKey(st *state, span pebble.KeyRange, f func(key []byte) error) error {
	kind, ownerKind, common := span.Start[0], byte(inEntries), posKeyLen
	if kind == keyChunk {
		ownerKind, common = keyRef, chunkKeyLen-4
	}
	owner := func(key []byte) []byte { return append([]byte{ownerKind}, key[1:min(len(key), common)]...) }
	hi := []byte{ownerKind + 1}
	if span.End[0] == kind {
		hi = after(owner(span.End))
	}
	var last []byte
	visit := func(key []byte) error {
		if !inRange(span, key) || bytes.Compare(key, last) <= 0 {
			return nil
		}
		last = key
		return f(key)
	}
	homes := st.homes()
	return scan(ix.db, owner(span.Start), hi, func(k, v []byte) error {
		if id, r, ok := refOfKey(k); ok {
			o, err := ix.owner(st, homes, r)
			for n := uint32(0); n < o.chunks && err == nil; n++ {
				err = visit(appendChunkKey(nil, id, n))
			}
			return err
		}
		home, p, _ := posOfKey(k)
		e, err := decodeEntry(v)
		if q := homes[home]; err != nil || q == nil || p.Seq <= q.purged || e.shared || e.size == 0 || e.lost() {
			return err
		}
		return visit(appendPosKey(nil, home, inBodies, p))
	})
}

func inRange(span pebble.KeyRange, key []byte) bool {
	return bytes.Compare(span.Start, key) <= 0 && bytes.Compare(key, span.End) < 0
}

// A bodyOwner is a message, job, upload or staged operation that needs a body.
type bodyOwner struct {
	chunks uint32
	header []byte
	place  string // for the operator; empty if no client can ask for the body
	remove string // the command that deletes it
}

// owner resolves a reference.
func (ix *index) owner(st *state, homes map[QueueID]*queue, r ref) (o bodyOwner, err error) {
	chunks := func(size uint64) uint32 { return uint32((size + PartSize - 1) / PartSize) }
	switch id := (opaqueID{r.a, r.b}); r.kind {
	case refUpload:
		o.chunks = st.uploads[id].parts
	case refStage:
		if t := st.stages[id]; t != nil && int(r.n) < len(t.ops) {
			o = bodyOwner{chunks(t.ops[r.n].size), t.ops[r.n].header, "transaction " + id.String(), "transaction rollback"}
		}
	case refJob:
		var j *Job
		if j, err = ix.job(JobID(r.a)); err == nil {
			o = bodyOwner{chunks(uint64(j.BodySize)), j.Header, fmt.Sprintf("scheduled job %d", j.ID), "job remove"}
		}
	case refQueue:
		q, p := homes[QueueID(r.a)], Pos{r.lane, Seq(r.b)}
		if q == nil || p.Seq <= q.purged {
			return o, nil
		}
		var e entryRecord
		e, err = ix.entry(q.home, p)
		o.header = e.header
		if !e.lost() {
			o.chunks = chunks(uint64(e.size))
		}
		if q.binned == nil {
			o.place = fmt.Sprintf("%s %q at position %s", q.kind, q.name, p)
			switch {
			case q.sub != nil:
				o.remove = "subscription delete once the other messages are consumed"
			case e.lost():
				o.remove = "queue purge once the other messages are consumed"
			default:
				o.remove = "message remove"
			}
		}
	}
	return o, err
}
