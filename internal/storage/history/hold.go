package history

import (
	"slices"

	"github.com/quorate/quorate/internal/storage/wal"
)

// A replay writes its copies to the log, so they would displace the oldest files while it still has to read them. Trim
// therefore skips the files that Options.Held names, and lets the history grow to twice its limit for them. Held files
// expire like any other, and are the last to give way to a full disk.

// maxRoom stands for a disk of unknown size, and cannot overflow in a sum.
const maxRoom = 1 << 60

// A Range includes the entries from First to Last.
type Range struct{ First, Last wal.Index }

// include extends r to an entry. The zero Range has none.
func (r *Range) include(i wal.Index) {
	if r.First == 0 || i < r.First {
		r.First = i
	}
	r.Last = max(r.Last, i)
}

func (r Range) overlaps(first, last wal.Index) bool { return first <= r.Last && r.First <= last }

func (f *file) isIn(r Range) bool { return f.first <= r.Last && !f.endsBefore(r.First) }

func (h *History) held() []Range {
	if h.o.Held == nil {
		return nil
	}
	return h.o.Held()
}

// surplusLocked returns the next file to remove from a history of the given size, or nil. urgent says that the disk needs the space.
func (h *History) surplusLocked(held []Range, size, limit int64, urgent bool) *file {
	files := h.mu.files
	if len(files) == 0 || !files[0].closed || size <= limit && !urgent {
		return nil
	}
	i := slices.IndexFunc(files, func(f *file) bool { return f.closed && !slices.ContainsFunc(held, f.isIn) })
	switch {
	case i == 0, i > 0 && (urgent || size-limit > limit):
		return files[i]
	case urgent || limit == 0:
		return files[0]
	}
	return nil
}

// Spare returns the bytes that other data can add to the disk before the files of a range must give way.
func (h *History) Spare(r Range) int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	var others int64
	for _, f := range h.mu.files {
		if !f.isIn(r) {
			others += f.size
		}
	}
	for i, s := range h.mu.segments {
		if i+1 < len(h.mu.segments) && !r.overlaps(s.first, h.mu.segments[i+1].first-1) {
			others += s.size
		}
	}
	return h.mu.room + others
}
