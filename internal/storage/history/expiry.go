package history

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

// An index file is removed when its last message has been gone for the retention, or when the history is too large. A
// segment is removed when no index file covers any of its entries.

func (h *History) expireRegularly(ctx context.Context) {
	tick := time.NewTicker(h.step())
	defer tick.Stop()
	for h.load(); ; h.pruneIfNeeded(ctx) {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			h.expire(ctx)
		case <-h.prunable:
		}
	}
}

func (h *History) expire(ctx context.Context) {
	for _, f := range h.closedFiles() {
		switch {
		case ctx.Err() != nil:
			return
		case f.done == 0 && !h.hasPending(f):
			h.warn(h.markDone(f))
		case f.done != 0 && f.done < h.expiredBefore():
			h.addWaste(h.earlierBodies(f))
			h.removing.Lock()
			h.remove(f)
			h.removing.Unlock()
		}
	}
}

// hasPending reports whether the store may still have a message or a job that has arrived in a file.
func (h *History) hasPending(f *file) bool {
	type lane struct {
		queue store.QueueID
		lane  store.Lane
	}
	arrivals := map[lane][2]store.Seq{} // the first and the last
	for _, b := range f.blocks {
		records, _ := h.recordsOf(b) // an unreadable block needs no segment
		for s := newScanner(b, records); s.next(); {
			if s.kind == store.Scheduled {
				if _, err := h.store.Job(s.job); !errors.Is(err, store.ErrNoJob) {
					return true
				}
			} else if s.isArrival() && !s.place.InBin && !s.place.Subscription.IsInternal() {
				l := lane{s.place.ID, s.pos.Lane}
				seqs, seen := arrivals[l]
				if seqs[1] = s.pos.Seq; !seen {
					seqs[0] = s.pos.Seq
				}
				arrivals[l] = seqs
			}
		}
	}
	for l, seqs := range arrivals {
		next, err := h.store.Load(l.queue, store.Pos{Lane: l.lane, Seq: seqs[0] - 1}, 1, 1)
		if err != nil || len(next) > 0 && next[0].Lane == l.lane && next[0].Seq <= seqs[1] {
			return true
		}
	}
	return false
}

// earlierBodies returns the entries before a file with the bodies of its messages, which nothing may locate without the file.
func (h *History) earlierBodies(f *file) (entries Range) {
	for _, b := range f.blocks {
		records, _ := h.recordsOf(b) // an unreadable block locates nothing
		for s := newScanner(b, records); s.next(); {
			staged := s.kind == store.Enqueued && s.header.Data != nil // the earlier station or the job accounts for any other
			if staged && s.body.Entry != 0 && s.body.Entry < f.first {
				entries.include(s.body.Entry)
			}
		}
	}
	return entries
}

func (h *History) markDone(f *file) error {
	h.removing.Lock()
	defer h.removing.Unlock()
	h.mu.Lock()
	f.done = h.now()
	present := slices.Contains(h.mu.files, f)
	h.mu.Unlock()
	if !present {
		return nil
	}
	mark, err := h.o.FS.Create(h.path(doneName, f.first, f.done), category)
	if err != nil {
		return err
	}
	return mark.Close()
}

// remove removes an index file. History.removing is held.
func (h *History) remove(f *file) {
	h.mu.Lock()
	h.mu.files = slices.DeleteFunc(h.mu.files, func(other *file) bool { return other == f })
	done := f.done
	h.mu.Unlock()
	h.warn(unlessMissing(h.o.FS.Remove(h.path(doneName, f.first, done))))
	h.warn(unlessMissing(h.o.FS.Remove(h.path(indexName, f.first))))
}

func unlessMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// Trim removes the oldest files until the history has at most limit bytes, and has grown by at most room, which may be
// negative. It returns the bytes that it has freed. It must be called regularly, and never waits for the store.
func (h *History) Trim(limit, room int64) (freed int64) {
	h.removing.Lock()
	defer h.removing.Unlock()
	h.measureDropped()
	if h.needsPruning() {
		signal(h.prunable)
	}
	h.mu.Lock()
	before := h.sizeLocked()
	h.mu.Unlock()
	for held := h.held(); ; {
		h.returnSegments(room > 0)
		h.mu.Lock()
		size := h.sizeLocked()
		oldest := h.surplusLocked(held, size, limit, size-before > room)
		h.mu.room = min(room, maxRoom) + before - size
		first, _ := h.reachLocked()
		h.horizon.Store(uint64(first))
		h.mu.starved = oldest == nil && size-before > room
		h.noteCutLocked(oldest, limit == 0 || size-before > room)
		h.mu.Unlock()
		if oldest == nil {
			return max(before-size, 0)
		}
		h.remove(oldest)
	}
}

func (h *History) sizeLocked() (bytes int64) {
	for _, f := range h.mu.files {
		bytes += f.size
	}
	for _, s := range h.mu.segments {
		bytes += s.size
	}
	return bytes
}

// measureDropped sets the sizes of the segments that only the history still has.
func (h *History) measureDropped() {
	lender, lends := h.lender()
	if !lends {
		return
	}
	inLog := lender.FirstIndex()
	for _, s := range h.segmentsWhere(func(i int) bool { return h.mu.segments[i].size == 0 && h.mu.segments[i].first < inLog }) {
		size := max(lender.Retire(s.first, h.dir), 1) // a missing file is dropped too
		h.mu.Lock()
		s.size = size
		h.mu.Unlock()
	}
}

// segmentsWhere returns the segments whose positions satisfy a condition, which runs with History.mu held.
func (h *History) segmentsWhere(condition func(i int) bool) (found []*segment) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i, s := range h.mu.segments {
		if condition(i) {
			found = append(found, s)
		}
	}
	return found
}

// returnSegments removes the dropped segments that no index file needs.
func (h *History) returnSegments(recycle bool) {
	lender, lends := h.lender()
	if !lends {
		return
	}
	inLog, next := lender.FirstIndex(), 0
	unneeded := h.segmentsWhere(func(i int) bool {
		s, files, end := h.mu.segments[i], h.mu.files, inLog
		if i+1 < len(h.mu.segments) {
			end = h.mu.segments[i+1].first
		}
		for next < len(files) && files[next].endsBefore(s.first) {
			next++
		}
		return s.size > 0 && (next == len(files) || files[next].first >= end)
	})
	for _, s := range unneeded {
		h.mu.Lock()
		h.mu.segments = slices.DeleteFunc(h.mu.segments, func(other *segment) bool { return other == s })
		original := !s.replaced
		h.mu.Unlock()
		h.warn(unlessMissing(lender.Return(s.first, h.dir, recycle && original)))
	}
}

func (f *file) endsBefore(i wal.Index) bool {
	return f.loaded && (len(f.blocks) == 0 || f.blocks[len(f.blocks)-1].last < i)
}
