package store

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/scrub"
)

// Scrub reads the files of the store, and reports the damaged and missing ones to p. It bypasses all
// caches. Files that are created in the meantime are left to the next pass.
func (s *Store) Scrub(ctx context.Context, p *scrub.Pass) error {
	s.mu.RLock()
	c := scrubber{ctx: ctx, s: s, ix: s.mu.ix, pass: p}
	s.mu.RUnlock()
	for _, step := range []func() error{c.catalog, c.tables, c.retained} {
		if err := step(); err != nil {
			return err
		}
	}
	return c.withIndex(func() error { return nil }) // the pass says nothing about another index
}

// ScrubCatalog is like Scrub for only the files that list the others. No store opens without them.
// It returns an error if the state in the tables, such as the list of queues, is unreadable, or if GiveUpMissing would fail.
func (s *Store) ScrubCatalog(ctx context.Context, p *scrub.Pass) error {
	c := scrubber{ctx: ctx, s: s, ix: s.currentIndex(), pass: p, afterDamage: true}
	for {
		before, err := c.tableNames()
		if err = errors.Join(err, c.catalog()); err != nil {
			return err
		}
		ix, err := openIncomplete(completedFS{noLockFS{s.fs}, before}, c.ix.dir) // the cache of c.ix would hide the damage
		if err == nil {
			_, holesErr := countMissing(ix.db) // a start reads these records too
			if _, err = ix.get([]byte{keyAhead}); errors.Is(err, pebble.ErrNotFound) {
				err = nil
			}
			err = errors.Join(err, holesErr, checkIrreplaceable(s.fs, ix), ix.close())
		}
		if now, _ := c.tableNames(); err == nil || slices.Equal(before, now) { // otherwise a compaction may have removed a table
			return err
		}
	}
}

// checkIrreplaceable returns ErrCorrupt if a missing or short table has keys that only a peer could supply.
func checkIrreplaceable(fs vfs.FS, ix *index) error {
	levels, err := ix.db.SSTables()
	for _, t := range slices.Concat(levels...) {
		span, path := tableRange(&t), fs.PathJoin(ix.dir, tableName(&t))
		if kind := span.Start[0]; (kind == inEntries || kind == inBodies || kind == keyChunk) && bytes.Compare(span.End, []byte{kind + 1}) <= 0 {
			continue
		}
		if info, absent := fs.Stat(path); isNotExist(absent) || absent == nil && uint64(info.Size()) < t.Size {
			return fmt.Errorf("%w: %s is missing or short: %w", ErrCorrupt, path, errNotRepairable)
		}
	}
	return err
}

// LacksIndex reports whether dir is missing or has no index. Open then creates an empty store.
func LacksIndex(fs vfs.FS, dir string) bool {
	names, err := fs.List(dir)
	return (err == nil || isNotExist(err)) && !slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, indexPrefix) })
}

type scrubber struct {
	ctx  context.Context
	s    *Store
	ix   *index
	pass *scrub.Pass

	afterDamage bool // accepts a store that a damaged file has failed
}

// withIndex calls f if c.ix is still the store's index, and keeps the index open during the call.
func (c *scrubber) withIndex(f func() error) error {
	c.s.mu.RLock()
	err := c.s.Failed()
	if c.afterDamage && isDamage(err) && !c.ix.isAborted() {
		err = nil
	}
	switch {
	case c.s.mu.closed:
		err = ErrClosed
	case c.s.mu.ix != c.ix:
		err = errReplaced
	case err == nil:
		c.ix.users.Add(1)
		defer c.ix.users.Done()
	}
	c.s.mu.RUnlock()
	if err != nil {
		return err
	}
	return f()
}

// check checks a file in the directory of the index.
func (c *scrubber) check(name string, needed func() bool, check func(*scrub.File) error) error {
	return c.pass.Check(c.s.fs, c.s.fs.PathJoin(c.ix.dir, name), func() bool { return needed() && c.inUse() }, check)
}

func (c *scrubber) inUse() bool { return c.withIndex(func() error { return nil }) == nil }

func (c *scrubber) catalog() error {
	for kind, e := range c.ix.catalog.entries() {
		needed := func() bool { return c.ix.catalog.entries()[kind].name == e.name }
		err := c.check(e.name, needed, func(f *scrub.File) error { return checkRange(f, 0, e.size, e.checksum, nil) })
		if err != nil {
			return err
		}
	}
	return c.pass.Check(c.s.fs, c.s.fs.PathJoin(c.s.dir, currentFile), c.inUse, func(f *scrub.File) error {
		_, err := readCurrent(f.FS(), c.s.dir)
		return err
	})
}

// checkRange compares a part of a file with its checksum. buf may be nil.
func checkRange(f *scrub.File, offset, size int64, checksum uint32, buf []byte) error {
	h := crc32.New(castagnoli)
	n, err := io.CopyBuffer(h, io.NewSectionReader(f, offset, size), buf)
	if err == nil && (n != size || h.Sum32() != checksum) {
		err = fmt.Errorf("the checksum of %d bytes at offset %d does not match", size, offset)
	}
	return err
}

func (c *scrubber) tableNames() (names []string, err error) {
	err = c.withIndex(func() error {
		names, err = c.ix.tableNames()
		return err
	})
	return names, err
}

// tableNames lists the files of the tables that the index consists of.
func (ix *index) tableNames() (names []string, err error) {
	levels, err := ix.db.SSTables()
	for _, level := range levels {
		for i := range level {
			names = append(names, tableName(&level[i]))
		}
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

// tables checks the tables in random order, so that frequent restarts leave none out.
func (c *scrubber) tables() error {
	names, err := c.tableNames()
	if err != nil {
		return err
	}
	for _, i := range rand.Perm(len(names)) {
		needed := func() bool {
			now, _ := c.tableNames() // Scrub returns the error at its end
			return slices.Contains(now, names[i])
		}
		if err := c.check(names[i], needed, c.table); err != nil {
			return err
		}
	}
	return nil
}

func (c *scrubber) table(f *scrub.File) error { return checkBlocks(c.ctx, f) }

// checkBlocks checks every block of a table. The caller closes f.
func checkBlocks(ctx context.Context, f sstable.ReadableFile) error {
	readable, err := sstable.NewSimpleReadable(keptOpen{f})
	if err != nil {
		return err
	}
	r, err := sstable.NewReader(ctx, readable, sstable.ReaderOptions{})
	if err != nil {
		return err
	}
	return errors.Join(r.ValidateBlockChecksums(), r.Close())
}

type keptOpen struct{ sstable.ReadableFile }

func (keptOpen) Close() error { return nil }

func (c *scrubber) generations() []*retainedGeneration {
	c.ix.retained.mu.RLock()
	defer c.ix.retained.mu.RUnlock()
	return slices.Clone(c.ix.retained.generations)
}

// retained checks the pending bodies in the retained segments. Their other bytes need only be readable, because
// snapshots and backups copy whole files.
func (c *scrubber) retained() error {
	for _, g := range c.generations() {
		needed := func() bool { return slices.Contains(c.generations(), g) }
		bodies := make([][]location, len(g.files))
		err := c.withIndex(func() error {
			return c.ix.eachLive(c.ctx, g, func(_ []byte, l location) error {
				bodies[l.file] = append(bodies[l.file], l)
				return nil
			})
		})
		for i := 0; i < len(g.files) && err == nil; i++ {
			err = c.check(g.files[i].name, needed, func(f *scrub.File) error { return checkBodies(f, g.files[i].size, bodies[i]) })
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func checkBodies(f *scrub.File, size int64, bodies []location) error {
	if f.Size() < size {
		return fmt.Errorf("the file has %d bytes, not %d", f.Size(), size)
	}
	slices.SortFunc(bodies, func(a, b location) int { return cmp.Compare(a.offset, b.offset) })
	buf := make([]byte, 32<<10)
	var read int64
	skipTo := func(end int64) error {
		_, err := io.Copy(io.Discard, io.NewSectionReader(f, read, max(end-read, 0)))
		return err
	}
	for _, l := range bodies {
		if err := cmp.Or(skipTo(int64(l.offset)), checkRange(f, int64(l.offset), int64(l.size), l.checksum, buf)); err != nil {
			return err
		}
		read = max(read, int64(l.offset)+int64(l.size))
	}
	return skipTo(f.Size())
}
