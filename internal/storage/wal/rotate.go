package wal

import (
	"fmt"
	"sort"
)

// rotateFull starts a new segment after the last entry.
func (l *Log) rotateFull(st State) error {
	return l.rotate(l.mu.last+1, l.mu.terms.at(l.mu.last), st)
}

// Abandon starts a new segment, because an existing one is damaged. TruncateFront can then drop all
// existing segments, and none of them is recycled.
func (l *Log) Abandon() error {
	l.w.Lock()
	defer l.w.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	l.stopRecycling()
	return l.rotateFull(l.mu.state)
}

// Cut returns the last entry, and separates the entries up to it from all later ones. Once TruncateFront
// has dropped them, no file of the log has their bytes.
func (l *Log) Cut() (Index, error) {
	l.w.Lock()
	defer l.w.Unlock()
	if err := l.usable(); err != nil {
		return 0, err
	}
	l.stopRecycling()
	if err := l.removeSpare(); err != nil {
		return 0, l.fail("remove the spare segment", err)
	}
	if s := l.w.active.seg; s.first > l.mu.last && !s.reused() {
		l.disposeObsolete() // a failed removal is retried later
		return l.mu.last, nil
	}
	return l.mu.last, l.rotateFull(l.mu.state)
}

// rotate starts a new segment at entry first. prevTerm is the term of the preceding entry. Existing
// entries from first on are superseded as soon as the new segment has its final name.
func (l *Log) rotate(first Index, prevTerm uint64, st State) error {
	// The new header declares the previous segment durable, so sync that segment first.
	if err := l.sync(); err != nil {
		return err
	}
	kept := sort.Search(len(l.mu.segments), func(k int) bool { return l.mu.segments[k].first >= first })
	st.Commit = min(st.Commit, first-1)
	return l.replace(kept, first, prevTerm, st)
}

// replace keeps the given number of oldest segments, drops the others, and appends a new segment.
func (l *Log) replace(kept int, first Index, prevTerm uint64, st State) error {
	if err := l.removeOldData(); err != nil {
		return l.fail("segment "+l.w.active.seg.name, err)
	}
	h := header{seq: l.w.active.seg.seq + 1, salt: l.w.spare.salt(), first: first, prevTerm: prevTerm, state: st}
	h.oldestSeq = h.seq
	if kept > 0 {
		before := l.mu.segments[kept-1]
		h.prevSeq, h.prevEnd, h.oldestSeq = before.seq, before.end, l.mu.segments[0].seq
	}
	w, err := l.create(h, nil)
	if err != nil {
		return l.fail("rotate", err)
	}
	// The new writer reuses the buffers. The old file is either synced or superseded.
	w.buf, w.zeros, w.typical = l.w.active.buf[:0], l.w.active.zeros, l.w.active.typical
	l.w.active.close()
	l.w.active = w

	l.mu.Lock()
	l.markObsoleteLocked(l.mu.segments[kept:])
	l.mu.segments = append(l.mu.segments[:kept:kept], w.seg)
	l.mu.state = st
	switch {
	case kept == 0:
		l.mu.recent.cut(0)
		l.mu.terms.reset(first-1, prevTerm)
		l.mu.cuts++
	case first <= l.mu.last:
		l.mu.recent.cut(first)
		l.mu.terms.cut(first)
		l.mu.cuts++
	}
	l.mu.last = first - 1
	l.mu.Unlock()
	l.disposeObsolete() // a failed removal is retried later
	return nil
}

// TruncateFront allows the log to drop the entries below i. It removes only whole segments, and
// never removes the newest segment or entries above the commit index. A segment that is being read
// is removed when its last reader finishes. A failed removal does not fail the log and is retried
// later.
func (l *Log) TruncateFront(i Index) error {
	l.w.Lock()
	defer l.w.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	// raft cannot start from a log that begins after the commit index.
	i = min(i, l.mu.state.Commit+1)
	n := 0
	for n+1 < len(l.mu.segments) && l.mu.segments[n+1].first <= i {
		n++
	}
	if n > 0 {
		if err := l.dropFront(n); err != nil {
			return err
		}
	}
	return l.disposeObsolete()
}

// dropFront makes segment n the first segment. It syncs that change before any file is removed,
// because Open would otherwise report the missing file as corruption.
func (l *Log) dropFront(n int) error {
	w := &l.w.active
	m := mark{salt: w.seg.salt, offset: w.next(), durableEnd: w.synced, oldestSeq: l.mu.segments[n].seq}
	w.buf, w.markedEnd = appendMark(w.buf, w.seed, m), w.synced
	if err := l.flush(); err != nil {
		return err
	}
	if err := l.sync(); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.markObsoleteLocked(l.mu.segments[:n])
	l.mu.segments = append([]*segment(nil), l.mu.segments[n:]...)
	first := l.firstLocked()
	l.mu.terms.prune(first - 1)
	l.mu.recent.dropBefore(first)
	return nil
}

// Reset empties the log after a snapshot has replaced its contents. The arguments are the index and
// the term of the last entry of the snapshot. That index becomes the commit index. If term is
// higher than the current term, Reset adopts it and clears the vote.
//
// The change is atomic and is durable on return. If the index is below the commit index, Reset
// returns ErrInvalid and changes nothing.
func (l *Log) Reset(after Index, term uint64) error {
	l.w.Lock()
	defer l.w.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	st := l.mu.state
	if after < st.Commit {
		return fmt.Errorf("%w: reset to entry %d below the commit index %d", ErrInvalid, after, st.Commit)
	}
	if st.Commit = after; term > st.Term {
		st.Term, st.Vote = term, 0
	}
	l.stopRecycling() // the store may have kept the log that a snapshot replaces
	return l.replace(0, after+1, term, st)
}

// markObsoleteLocked queues segments for removal by disposeObsolete.
func (l *Log) markObsoleteLocked(segments []*segment) {
	l.mu.obsolete = append(l.mu.obsolete, segments...)
}
