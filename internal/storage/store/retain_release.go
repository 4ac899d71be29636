package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

const (
	// releasePause is the pause after a step that is not urgent, as a multiple of the step's duration.
	releasePause = 3
	// countTime is the time after which a step stops counting the bodies of further generations.
	countTime = 50 * time.Millisecond
)

// releaseStep performs one step toward releasing retained generations. It reports whether another
// step should follow, and after which delay. quiet means that no entries are being applied.
//
// The index must have no tombstones, because their entries would count as pending messages.
func (w *writer) releaseStep(ctx context.Context, quiet bool) (more bool, delay time.Duration) {
	s := w.s
	s.mu.RLock()
	ix := s.mu.ix
	s.mu.RUnlock()
	r := &ix.retained
	if len(r.generations) == 0 || r.pins.Load() > 0 || s.failed.Load() != nil {
		return false, 0
	}
	begin := time.Now()
	overLimit := r.size.Load() > s.o.RetainedLog()
	more, err := ix.countLive(ctx)
	if err == nil {
		chosen := w.chooseRelease(r, quiet, overLimit)
		more, err = more || len(chosen) > 0, s.releaseGenerations(ctx, ix, chosen, func(_ []byte, err error) ([]byte, error) { return nil, err })
	}
	switch {
	case errors.Is(err, context.Canceled), isNoSpace(err), isDamage(err): // a later poll tries again
		return false, 0
	case err != nil:
		s.fail(fmt.Errorf("release retained log segments: %w", err))
		return false, 0
	case overLimit:
		return more, 0
	}
	return more, releasePause * time.Since(begin)
}

// chooseRelease returns the generations to release next. These are all generations without pending
// bodies, or else at most one whose bodies must be copied.
func (w *writer) chooseRelease(r *retainedLog, quiet, overLimit bool) []*retainedGeneration {
	var empty, overdue []*retainedGeneration
	sparsest, garbage := r.generations[0], int64(0)
	for _, g := range r.generations {
		if g.live == 0 {
			empty = append(empty, g)
		} else if g.brief && g.index < w.s.Low() {
			overdue = append(overdue, g)
		}
		if garbage += g.bytes - g.live; g.bytes-2*g.live > sparsest.bytes-2*sparsest.live {
			sparsest = g
		}
	}
	switch {
	case len(empty) > 0:
		return empty
	case len(overdue) > 0:
		return overdue[:1]

	case r.generations[0].index <= w.sweptLow: // any segment may have messages that have left, also of other queues
		return []*retainedGeneration{r.generations[0]}
	case sparsest.bytes > 2*sparsest.live && (quiet || garbage > busyGarbage):
		return []*retainedGeneration{sparsest}
	case overLimit || time.Since(w.lastBurst) >= w.s.o.RetainTime:
		// Consumers start with the oldest messages, so those are the most likely to need no copy.
		return []*retainedGeneration{r.generations[len(r.generations)-1]}
	}
	return nil
}

// countLive updates the live bytes of stale generations. It reports whether any remain stale.
func (ix *index) countLive(ctx context.Context) (more bool, err error) {
	begin := time.Now()
	for _, g := range ix.retained.generations {
		if !g.stale {
			continue
		}
		if time.Since(begin) > countTime {
			return true, nil
		}
		live := int64(0)
		if err := ix.eachLive(ctx, g, func(_ []byte, l location) error { live += int64(l.size); return nil }); err != nil {
			return false, err
		}
		g.stale = false
		ix.retained.setLive(g, live)
	}
	return false, nil
}

// appendOwnerKey appends the prefix of the keys that keep a body alive: the entry of an unshared
// body, or the references to a shared one.
func appendOwnerKey(b, bodyKey []byte) []byte {
	if bodyKey[0] == inBodies {
		return append(append(b, inEntries), bodyKey[1:]...)
	}
	return appendRefPrefix(b, bodyIDOf(bodyKey[1:]))
}

// eachLive calls f for each body of g that the index still needs, span by span in key order.
func (ix *index) eachLive(ctx context.Context, g *retainedGeneration, f func(key []byte, l location) error) error {
	for _, s := range g.spans {
		owners, err := ix.db.NewIter(&pebble.IterOptions{LowerBound: appendOwnerKey(nil, s.lo), UpperBound: after(appendOwnerKey(nil, s.hi))})
		if err != nil {
			return err
		}
		if owners.First() {
			var key, owner []byte
			err = ix.eachBlock(retainedSpan{s, g}, s.lo, func(b *locationBlock) error {
				for i := 0; i < b.len() && owners.Valid(); i++ {
					key = append(append(key[:0], b.group...), b.key(i)...)
					if owner = appendOwnerKey(owner[:0], key); !advanceTo(owners, owner) {
						continue
					}
					if err := f(key, b.location(i)); err != nil {
						return err
					}
				}
				return ctx.Err()
			})
		}
		if err = errors.Join(err, owners.Close()); err != nil {
			return err
		}
	}
	return nil
}

// advanceTo moves a valid iterator forward to the first key at or after prefix. It reports whether
// that key has the prefix.
func advanceTo(it iterator, prefix []byte) bool {
	if bytes.Compare(it.Key(), prefix) < 0 && it.Next() && bytes.Compare(it.Key(), prefix) < 0 {
		it.SeekGE(prefix)
	}
	return it.Valid() && bytes.HasPrefix(it.Key(), prefix)
}

// A substitute returns the value for a retained body whose read has failed with err.
type substitute func(key []byte, err error) ([]byte, error)

// releaseGenerations copies the pending bodies of the given generations to the index, durably deletes their
// records, and then removes the segments that no other generation uses.
func (s *Store) releaseGenerations(ctx context.Context, ix *index, generations []*retainedGeneration, unreadable substitute) error {
	if len(generations) == 0 {
		return nil
	}
	for _, g := range generations {
		if err := s.copyLive(ctx, ix, g, unreadable); err != nil {
			return err
		}
	}
	if err := s.deleteRetained(ctx, ix, generations); err != nil {
		if ctx.Err() == nil { // memory and disk now differ, so the step cannot be repeated
			s.fail(fmt.Errorf("release retained log segments: %w", err))
		}
		return err
	}
	for _, g := range generations {
		ix.retained.releaseFiles(g)
	}
	s.removeUnusedSegments(ix)
	return nil
}

// copyLive writes the pending bodies of g under their ordinary keys. If none was consumed, the
// tables equal those of a node that did not retain the generation.
func (s *Store) copyLive(ctx context.Context, ix *index, g *retainedGeneration, unreadable substitute) error {
	var buf []byte
	copyTo := func(set func(k, v []byte) error) error {
		return ix.eachLive(ctx, g, func(key []byte, l location) error {
			buf = slices.Grow(buf[:0], int(l.size))[:l.size]
			body, err := ix.retained.read(g, l, buf)
			if err != nil {
				body, err = unreadable(key, err)
			}
			if err != nil {
				return err
			}
			return set(key, body)
		})
	}
	if g.live < s.o.Table {
		b := ix.db.NewBatch()
		if err := copyTo(func(k, v []byte) error { return b.Set(k, v, nil) }); err != nil {
			return errors.Join(err, b.Close())
		}
		return ix.db.Apply(b, noSync)
	}
	t := &tables{ix: ix, category: compactionCategory}
	var prefix []byte // of the keys in the current table
	err := copyTo(func(k, v []byte) error {
		if prefix == nil || !bytes.HasPrefix(k, prefix) { // the next queue's keys may sort before this queue's
			if err := t.cut(); err != nil {
				return err
			}
			group := keyGroup(k)
			prefix = bytes.Clone(group[:max(len(group)-1, 1)]) // the lanes of a queue share their tables
		}
		return t.set(k, v)
	})
	if err == nil && len(t.paths) > 0 {
		err = t.ingest(ctx)
	}
	if err != nil {
		return t.abandon(err)
	}
	return nil
}

// deleteRetained removes generations from memory and deletes their records. When the last one is
// gone, it lowers the version of the meta record.
func (s *Store) deleteRetained(ctx context.Context, ix *index, generations []*retainedGeneration) error {
	value, err := ix.get([]byte{keyMeta})
	if err != nil {
		return err
	}
	meta, err := decodeMeta(value)
	if err != nil {
		return err
	}
	b := ix.db.NewBatch()
	for _, g := range generations {
		ix.retained.remove(g)
		blocks := appendRetainedKey(nil, keyLocations, g.index)
		err = errors.Join(err, b.Delete(appendRetainedKey(nil, keyRetained, g.index), nil), b.DeleteRange(blocks, after(blocks), nil))
	}
	meta.retained = len(ix.retained.generations) > 0
	if err = errors.Join(err, b.Set([]byte{keyMeta}, meta.append(nil), nil)); err != nil {
		return errors.Join(err, b.Close())
	}
	if err := ix.db.Apply(b, noSync); err != nil {
		return err
	}
	return s.flushIndex(ctx, ix)
}

// removeUnusedSegments removes the links that no generation uses. The next release or the next open
// repeats a removal that fails.
func (s *Store) removeUnusedSegments(ix *index) {
	if err := ix.retained.removeUnusedFiles(); err != nil {
		s.log.Warn("cannot remove a released log segment", "error", err)
	}
}
