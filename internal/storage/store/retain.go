package store

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/wal"
)

// A SegmentLog is a Log whose files the store can retain. During a burst, the store then leaves the
// bodies in those files instead of copying them to the index.
type SegmentLog interface {
	// LinkSegments creates hard links in dir to the files that contain the entries lo to hi.
	LinkSegments(lo, hi wal.Index, dir string) ([]wal.LinkedSegment, error)
	// LocateEntry returns the data of an entry and the offset of the data in its file.
	LocateEntry(i wal.Index) (data []byte, offset int64, err error)
}

// A retainedGeneration is a generation that was written to the index without its bodies. The bodies
// are in log segments that are linked into the directory of the index.
type retainedGeneration struct {
	index wal.Index // last entry of the generation
	bytes int64     // size of the bodies when the generation was written
	files []retainedFile
	spans []keySpan

	// Only the writer uses the following fields.
	live  int64 // size of the bodies that were still needed at the last count
	brief bool  // the segments are mostly garbage, and are kept only until the next generation is written
	stale bool  // bodies may have been deleted since the last count
}

type retainedFile struct {
	name string
	size int64
}

// A keySpan is a range of body keys of one group. Both ends are included.
type keySpan struct{ lo, hi []byte }

func (s keySpan) contains(key []byte) bool {
	return bytes.Compare(s.lo, key) <= 0 && bytes.Compare(key, s.hi) <= 0
}

// keyGroup returns the prefix that the key of an unshared body has in common with the other keys of its lane, and
// any other key with the keys of its kind.
func keyGroup(key []byte) []byte {
	if key[0] == inBodies {
		return key[:min(len(key), posKeyLen-8)]
	}
	return key[:1]
}

// A retainedSpan is a span together with its generation.
type retainedSpan struct {
	keySpan
	gen *retainedGeneration
}

// retainedLog holds the retained generations of an index. Only the writer changes it, so the writer
// reads it without the lock.
type retainedLog struct {
	fs     vfs.FS
	dir    string
	damage *damageList

	mu          sync.RWMutex              // readers hold it until they have read the body
	generations []*retainedGeneration     // oldest first
	groups      map[string][]retainedSpan // by keyGroup, oldest first
	users       map[string]int            // for each file, the number of generations that use it; only the writer accesses it

	size atomic.Int64 // total size of the files
	live atomic.Int64 // sum of retainedGeneration.live
	pins atomic.Int32 // readers of a Pebble snapshot; no generation is released while there are any

	blocks blockCache
	open   fileCache
}

// load reads the records of the retained generations.
func (r *retainedLog) load(db indexReader) error {
	r.groups, r.users = make(map[string][]retainedSpan), make(map[string]int)
	return scan(db, []byte{keyRetained}, []byte{keyRetained + 1}, func(k, v []byte) error {
		g, err := decodeRetained(k, v)
		if err != nil {
			return fmt.Errorf("retained generation %x: %w", k[1:], err)
		}
		g.stale = true
		r.add(g)
		return nil
	})
}

func (r *retainedLog) add(g *retainedGeneration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.generations = append(r.generations, g)
	for _, s := range g.spans {
		group := string(keyGroup(s.lo))
		r.groups[group] = append(r.groups[group], retainedSpan{s, g})
	}
	for _, f := range g.files {
		if r.users[f.name]++; r.users[f.name] == 1 {
			r.size.Add(f.size)
		}
	}
	r.setLive(g, g.bytes)
}

// remove makes a generation invisible to readers. Its files stay in use until releaseFiles.
func (r *retainedLog) remove(g *retainedGeneration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.generations = slices.DeleteFunc(r.generations, func(o *retainedGeneration) bool { return o == g })
	for _, s := range g.spans {
		group := string(keyGroup(s.lo))
		r.groups[group] = slices.DeleteFunc(r.groups[group], func(o retainedSpan) bool { return o.gen == g })
		if len(r.groups[group]) == 0 {
			delete(r.groups, group)
		}
	}
	r.setLive(g, 0)
	r.blocks.clear()
	r.open.closeAll()
}

// releaseFiles ends a removed generation's use of its files. The deletion of the generation's record
// must be durable, because removeUnusedFiles may remove the files from now on.
func (r *retainedLog) releaseFiles(g *retainedGeneration) {
	for _, f := range g.files {
		if r.users[f.name]--; r.users[f.name] == 0 {
			delete(r.users, f.name)
			r.size.Add(-f.size)
		}
	}
}

func (r *retainedLog) setLive(g *retainedGeneration, live int64) {
	r.live.Add(live - g.live)
	g.live = live
}

// checkFiles returns ErrCorrupt if a retained segment is missing or has the wrong size.
func (r *retainedLog) checkFiles() error {
	for _, g := range r.generations {
		for _, f := range g.files {
			switch info, err := r.fs.Stat(r.fs.PathJoin(r.dir, f.name)); {
			case isNotExist(err):
				return fmt.Errorf("%w: the retained segment %s is missing", ErrCorrupt, f.name)
			case err != nil:
				return err
			case info.Size() < f.size:
				return fmt.Errorf("%w: the retained segment %s has %d bytes, not %d", ErrCorrupt, f.name, info.Size(), f.size)
			}
		}
	}
	return nil
}

// removeUnusedFiles removes the linked segments that no generation uses.
func (r *retainedLog) removeUnusedFiles() error {
	names, err := r.fs.List(r.dir)
	for _, name := range names {
		if strings.HasSuffix(name, wal.LinkExt) && r.users[name] == 0 {
			err = errors.Join(err, r.fs.Remove(r.fs.PathJoin(r.dir, name)))
		}
	}
	return err
}

// linkFiles links or copies the retained segments into the directory of a checkpoint.
func (r *retainedLog) linkFiles(dir string) error {
	for name := range r.users {
		if err := vfs.LinkOrCopy(r.fs, r.fs.PathJoin(r.dir, name), r.fs.PathJoin(dir, name)); err != nil {
			return fmt.Errorf("link or copy %s: %w", name, err)
		}
	}
	return nil
}

// noteDeletions marks the generations as stale whose bodies a batch may delete.
func (r *retainedLog) noteDeletions(b *pebble.Batch) error {
	if len(r.generations) == 0 {
		return nil
	}
	var deleted keySpan // covers consecutive deletions in one group
	for ops := b.Reader(); ; {
		kind, lo, hi, ok, err := ops.Next()
		if !ok {
			r.markStale(deleted)
			return err
		}
		if kind == pebble.InternalKeyKindSet || lo[0] != inBodies && lo[0] != keyChunk {
			continue
		}
		if kind != pebble.InternalKeyKindRangeDelete {
			hi = lo
		}
		if deleted.lo == nil || !bytes.Equal(keyGroup(deleted.lo), keyGroup(lo)) {
			r.markStale(deleted)
			deleted = keySpan{lo, hi}
		}
		if bytes.Compare(lo, deleted.lo) < 0 {
			deleted.lo = lo
		}
		if bytes.Compare(hi, deleted.hi) > 0 {
			deleted.hi = hi
		}
	}
}

// markStale marks the generations that have a key in the given range, which may cover several groups.
func (r *retainedLog) markStale(deleted keySpan) {
	if deleted.lo == nil {
		return
	}
	first, last := string(keyGroup(deleted.lo)), string(deleted.hi)
	for group, spans := range r.groups {
		if group < first || group > last {
			continue
		}
		for _, s := range spans {
			if bytes.Compare(s.lo, deleted.hi) <= 0 && bytes.Compare(deleted.lo, s.hi) <= 0 {
				s.gen.stale = true
			}
		}
	}
}

// applyDeletions applies a batch that may delete bodies.
func (ix *index) applyDeletions(b *pebble.Batch) error {
	if err := ix.retained.noteDeletions(b); err != nil {
		return errors.Join(err, b.Close())
	}
	return ix.db.Apply(b, noSync)
}

func appendRetainedKey(b []byte, kind byte, generation wal.Index) []byte {
	return binary.BigEndian.AppendUint64(append(b, kind), uint64(generation))
}
