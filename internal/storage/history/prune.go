package history

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

const (
	// prunePeriod is the time between two regular prunings.
	prunePeriod = 6 * time.Hour
	// A pruning that fails is repeated after pruneRetry. After maxPruneFailures, the history gives up its files.
	pruneRetry       = time.Minute
	maxPruneFailures = 10

	tempName = "pruned.tmp"
)

// A pruner removes the bytes that must not stay from the files that only the history has. It reads the index once,
// backwards. It thus meets the exit of a copy before its arrival, and all references to a segment before it leaves that
// segment. It rewrites only the files that have something to remove.
type pruner struct {
	*reader
	fates
	limit    wal.Index // the entries from this one on are still in the log or in an open file, and do not change
	segments []prunedSegment
	uploads  map[piece]bool     // the large bodies that are wanted, without their sizes
	touched  map[wal.Index]bool // the index files to rewrite
	events   []record           // a buffer for one block
}

// A prunedSegment is a segment that the log has dropped.
type prunedSegment struct {
	*segment
	end    wal.Index // the first entry after it
	wanted []piece
	dirty  bool // the log has written bytes to it that are not wanted
}

// pruneLimit returns pruner.limit, and the first entry of the log.
func (h *History) pruneLimit() (limit, inLog wal.Index) {
	if lender, lends := h.lender(); lends {
		inLog = lender.FirstIndex()
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	limit = h.mu.open.first
	if len(h.mu.unwritten) > 0 {
		limit = h.mu.unwritten[0].first
	}
	if n := len(h.mu.files); n > 0 && !h.mu.files[n-1].closed {
		limit = h.mu.files[n-1].first
	}
	if inLog != 0 {
		limit = min(limit, inLog)
	}
	return limit, inLog
}

// isRegular reports whether the regular pruning is due. A clock that was set back does not delay it.
func (a *agenda) isRegular(now int64) bool {
	return max(now-a.Pruned, a.Pruned-now) >= prunePeriod.Milliseconds()
}

// needsPruning is false on an isolated node. With a wrong clock, it would take messages for expired that the other nodes
// still show, and an erasure on this node would then not ask them.
func (h *History) needsPruning() bool {
	if h.o.Isolated != nil && h.o.Isolated() {
		return false
	}
	a, now := h.currentAgenda(), h.now()
	limit, _ := h.pruneLimit()
	urgent := a.Due != 0 && a.Due < limit
	sinceFailure := now - h.pruneFailed.Load()
	return (urgent || a.isRegular(now)) && max(sinceFailure, -sinceFailure) >= pruneRetry.Milliseconds()
}

// pruneIfNeeded runs on the goroutine of expire.
func (h *History) pruneIfNeeded(ctx context.Context) {
	if !h.needsPruning() || !h.mayPrune() {
		return
	}
	a := h.currentAgenda()
	if now := h.now(); a.isRegular(now) { // an erasure does not advance the expiry, which could make it rewrite many files
		a.Pruned = now
	}
	limit, inLog := h.pruneLimit()
	err := h.prune(ctx, &a, limit, inLog)
	if err != nil && ctx.Err() != nil {
		return
	}
	if err != nil {
		h.warn(fmt.Errorf("remove erased and expired messages: %w", err))
		h.pruneFailed.Store(h.now())
		if h.pruneFailures++; h.pruneFailures >= maxPruneFailures {
			h.changeAgenda(func(a *agenda) { a.Floor = max(a.Floor, limit-1) })
		}
		return
	}
	h.pruneFailures = 0
	h.changeAgenda(func(now *agenda) {
		now.Pruned = a.Pruned
		now.finish(limit)
	})
	h.warn(h.saveAgenda())
}

// prune replaces the segments first, and then the index files from the oldest on. After a crash at any step, the
// remaining records therefore lead the next pruning to the same result.
func (h *History) prune(ctx context.Context, a *agenda, limit, inLog wal.Index) error {
	for _, f := range h.closedFiles() {
		if f.first <= a.Floor {
			h.removing.Lock()
			h.remove(f)
			h.removing.Unlock()
		}
	}
	open, err := h.store.OpenBodies()
	if err = errors.Join(err, h.awaitRecorder(ctx)); err != nil { // a body that is no longer open has an arrival now
		return err
	}
	p := &pruner{reader: h.newReader(), limit: limit, uploads: map[piece]bool{}, touched: map[wal.Index]bool{}}
	defer p.close()
	p.fates = newFates(p.reader, min(a.Pruned-(h.o.Retention+h.step()).Milliseconds(), p.expiredBefore))
	p.missed = a.Missed != 0
	p.listSegments(inLog)
	for _, s := range a.Waste {
		p.soil(s)
	}
	for _, s := range open {
		p.want(s)
	}
	if err := p.walk(ctx); err != nil {
		return err
	}
	if err := unlessMissing(disk.SyncDir(h.o.FS, h.dir)); err != nil {
		return err
	}
	return p.pruneIndex(ctx)
}

func (p *pruner) listSegments(inLog wal.Index) {
	p.h.mu.Lock()
	defer p.h.mu.Unlock()
	for i, s := range p.h.mu.segments {
		end := inLog
		if i+1 < len(p.h.mu.segments) {
			end = min(end, p.h.mu.segments[i+1].first)
		}
		if s.first < inLog {
			p.segments = append(p.segments, prunedSegment{segment: s, end: end})
		}
	}
}

// segmentsFrom returns the unfinished segments that end after an entry.
func (p *pruner) segmentsFrom(i wal.Index) []prunedSegment {
	return p.segments[sort.Search(len(p.segments), func(k int) bool { return p.segments[k].end > i }):]
}

// soil marks the segments of some entries as dirty.
func (p *pruner) soil(s Range) {
	for later := p.segmentsFrom(s.First); s.First <= s.Last && len(later) > 0 && later[0].first <= s.Last; later = later[1:] {
		later[0].dirty = true
	}
}

func (p *pruner) soilEntry(i wal.Index) { p.soil(Range{i, i}) }

// want keeps the bytes of a span.
func (p *pruner) want(s store.Span) {
	if s.Entry == 0 || s.Size == 0 {
		return
	}
	if s.Size > store.PartSize {
		p.uploads[piece{entry: s.Entry, offset: s.Offset}] = true
	} else if later := p.segmentsFrom(s.Entry); len(later) > 0 && later[0].first <= s.Entry {
		later[0].wanted = append(later[0].wanted, piece{s.Entry, s.Offset, s.Size})
	}
}

// walk visits the blocks from the newest on, and finishes each segment that it has left.
func (p *pruner) walk(ctx context.Context) error {
	for k, b := range slices.Backward(p.blocks) {
		s, err := p.scan(b)
		switch {
		case err == nil:
			p.events = p.visitExits(s, b, p.events[:0])
			err = p.visitArrivals(ctx, p.events, b)
		case isLoss(err):
			p.lack(Range{b.first, b.last})
			p.touched[b.file], err = p.touched[b.file] || b.size > 0, nil
		}
		before := Range{firstEntry, b.first - 1}
		if k > 0 {
			before.First = p.blocks[k-1].last + 1
		}
		if before.First <= before.Last {
			p.lack(before)
		}
		if err = errors.Join(err, ctx.Err()); err != nil {
			return err
		}
		if err := p.finishSegments(before.First); err != nil {
			return err
		}
	}
	return p.finishSegments(0)
}

// lack notes entries without a readable block. Nothing can locate their messages, and any earlier copy may have left in them.
func (p *pruner) lack(s Range) {
	p.incomplete = true
	p.soil(s)
}

// visitExits notes the exits of single copies, and appends the other events of a block to rest.
func (p *pruner) visitExits(s *scanner, b *block, rest []record) []record {
	for s.next() {
		if s.kind != store.Left {
			rest = append(rest, s.record)
		} else if p.noteExit(&s.record); p.changes(&s.record) {
			p.touched[b.file] = true
			if len(s.cause) > 0 { // it may quote the message
				p.soilEntry(s.entry)
			}
		}
	}
	return rest
}

func (p *pruner) visitArrivals(ctx context.Context, events []record, b *block) error {
	shared := false // a later copy of the same message stays
	for i := range slices.Backward(events) {
		e := &events[i]
		switch e.kind {
		case store.Uploaded:
			if p.uploads[piece{entry: e.whole.Entry, offset: e.whole.Offset}] {
				p.want(e.body)
			} else {
				p.soilEntry(e.entry)
			}
			continue
		case store.Emptied:
			p.noteEmptied(e)
		default:
			stays, err := p.stays(ctx, e)
			if err != nil {
				return err
			}
			if shared = shared || stays || e.entry >= p.limit; e.kind != store.Copied {
				p.settle(e, shared)
				shared = false
			}
		}
		if p.changes(e) {
			p.touched[b.file] = true
		}
	}
	return nil
}

// settle keeps or gives up the bytes of a message or a job.
func (p *pruner) settle(e *record, stays bool) {
	spans := [...]store.Span{e.header, {}}
	if e.kind == store.Enqueued {
		spans[1] = e.body
	}
	for _, s := range spans {
		if stays {
			p.want(s)
		} else if s.Size > 0 {
			p.soilEntry(s.Entry)
		}
	}
}

// finishSegments replaces the segments that begin at or after an entry, if they have bytes that are not wanted.
func (p *pruner) finishSegments(from wal.Index) error {
	for n := len(p.segments); n > 0 && p.segments[n-1].first >= from; n-- {
		s := p.segments[n-1]
		p.segments = slices.Delete(p.segments, n-1, n)
		if err := unlessMissing(p.finishSegment(&s)); err != nil { // Trim has removed a missing one
			return fmt.Errorf("segment %d: %w", s.first, err)
		}
	}
	return nil
}

func (p *pruner) finishSegment(s *prunedSegment) error {
	h, name := p.h, wal.LentName(s.first)
	f, err := h.o.FS.Open(h.path("%s", name))
	if err != nil {
		return err
	}
	head, err := extractHead(f)
	if err = errors.Join(err, f.Close()); err != nil || head == nil && !s.dirty {
		return err
	}
	slices.SortFunc(s.wanted, comparePieces)
	if s.wanted = slices.Compact(s.wanted); head != nil && head.until == fingerprintOf(s.wanted) {
		return nil
	}
	defer p.close() // an open file would keep the old bytes on the disk
	return h.replace(name, func(out *bufio.Writer) error { return p.writeExtract(out, s.first, s.wanted) },
		func() bool { return slices.Contains(h.mu.segments, s.segment) },
		func(size int64) { s.size, s.replaced = size, true })
}

// replace replaces a file, unless Trim has removed it meanwhile. It never writes to the old file, which the store or a
// checkpoint may share. exists and replaced run with History.mu held.
func (h *History) replace(name string, write func(*bufio.Writer) error, exists func() bool, replaced func(size int64)) error {
	size, err := h.writeTemp(write)
	h.removing.Lock()
	defer h.removing.Unlock()
	h.mu.Lock()
	wanted := exists()
	h.mu.Unlock()
	if err == nil && wanted {
		err = h.o.FS.Rename(h.path(tempName), h.path("%s", name))
	}
	if err != nil || !wanted {
		return errors.Join(err, unlessMissing(h.o.FS.Remove(h.path(tempName))))
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	replaced(size)
	return nil
}

func (h *History) writeTemp(write func(*bufio.Writer) error) (size int64, err error) {
	f, err := h.o.FS.Create(h.path(tempName), category)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	out := bufio.NewWriterSize(f, 1<<20)
	if err := errors.Join(write(out), out.Flush(), f.Sync()); err != nil {
		return 0, err
	}
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}
