package store

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// If a queue has at least Options.Table bytes of bodies in a generation, the bodies are written as
// tables that Pebble ingests. They bypass the memtable. Because they sort after the queue's
// existing bodies, they go straight to the lowest level and no compaction rewrites them. A lower
// threshold would create too many tables.
//
// tableSize is the approximate maximum size of such a table. The size is limited because a table
// that a range deletion covers only partly must be rewritten.
const (
	tableSize   = 8 << 20
	tableSync   = 512 << 10 // bytes between syncs, so that log syncs do not wait behind much data
	tableBuffer = 256 << 10 // bytes per write
	tableBlock  = 32 << 10  // bytes that are compressed together; bodies are mostly read in sequence
)

const tablePrefix = "ahead-"

// tables builds table files in the database's directory for ingestion.
type tables struct {
	ix       *index
	category vfs.DiskWriteCategory // compactionCategory if the tables must leave the reserved space free
	paths    []string
	w        *sstable.Writer
	buffer   *bufio.Writer
}

// set adds a value. Keys must be in ascending order within a table.
func (t *tables) set(k, v []byte) error {
	if t.w == nil {
		if err := t.begin(); err != nil {
			return err
		}
	}
	if err := t.w.Set(k, v); err != nil {
		return err
	}
	if t.w.Raw().EstimatedSize() < t.ix.tableSize {
		return nil
	}
	return t.cut()
}

func (t *tables) begin() error {
	path := t.ix.fs.PathJoin(t.ix.dir, fmt.Sprintf("%s%d", tablePrefix, len(t.paths)))
	file, err := t.ix.fs.Create(path, t.category)
	if err != nil {
		return err
	}
	file = vfs.NewSyncingFile(file, vfs.SyncingFileOptions{BytesPerSync: tableSync})
	t.paths = append(t.paths, path)
	if t.buffer == nil {
		t.buffer = bufio.NewWriterSize(nil, tableBuffer)
	}
	t.buffer.Reset(file)
	t.w = sstable.NewWriter(tableFile{file, t.buffer}, t.ix.table)
	return nil
}

// A tableFile is the destination of a table. It replaces Pebble's own, which makes a system call for
// every 4 KiB.
type tableFile struct {
	file   vfs.File
	buffer *bufio.Writer
}

// Write implements objstorage.Writable.
func (t tableFile) Write(p []byte) error {
	_, err := t.buffer.Write(p)
	return err
}

// Finish makes the file durable and closes it.
func (t tableFile) Finish() error {
	err := t.buffer.Flush()
	if err == nil {
		err = t.file.Sync()
	}
	return errors.Join(err, t.file.Close())
}

// Abort closes the file after an error that the caller already has.
func (t tableFile) Abort() { _ = t.file.Close() }

// cut finishes the current table and makes it durable.
func (t *tables) cut() error {
	if t.w == nil {
		return nil
	}
	w := t.w
	t.w = nil
	return w.Close()
}

// ingest adds all tables to the database atomically.
func (t *tables) ingest(ctx context.Context) error {
	if err := t.cut(); err != nil {
		return t.abandon(err)
	}
	err := plainError(t.ix.db.Ingest(ctx, t.paths))
	if e, ok := errors.AsType[*fs.PathError](err); isDamage(err) || isNotExist(err) || ok && e.Op == "read" && !isEnvironmental(err) {
		return fmt.Errorf("%w: %w", ErrCorrupt, err) // a table was damaged after it was written
	}
	return err
}

// abandon closes the unfinished table and removes all tables. The next open removes any that
// remain.
func (t *tables) abandon(err error) error {
	err = errors.Join(err, t.cut())
	for _, path := range t.paths {
		_ = t.ix.fs.Remove(path)
	}
	return err
}

// removeLeftovers removes tables and linked segments that a crash left behind.
func (ix *index) removeLeftovers() error {
	if err := ix.retained.removeUnusedFiles(); err != nil {
		return err
	}
	names, err := ix.fs.List(ix.dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if strings.HasPrefix(name, tablePrefix) {
			if err := ix.fs.Remove(ix.fs.PathJoin(ix.dir, name)); err != nil {
				return err
			}
		}
	}
	return nil
}

// writeBodyTables ingests the bodies of the queues that reach Options.Table, and the shared bodies
// if they reach it together. The same ingestion writes the marker that lets recovery delete these
// bodies after a crash.
func (f *flush) writeBodyTables() error {
	t := &tables{ix: f.ix, category: vfs.WriteCategoryUnspecified}
	for _, d := range f.sl.gen.deltas {
		if d.deleted || f.written[d.queue.home] || d.bodies() < f.s.o.Table {
			continue
		}
		f.written[d.queue.home] = true
		for i := range d.lanes {
			if err := f.ownBodies(d.queue.home, &d.lanes[i], t.set); err != nil {
				return t.abandon(err)
			}
		}
		if err := t.cut(); err != nil { // the next queue's keys may sort before this queue's
			return t.abandon(err)
		}
	}
	if f.chunkBytes() >= f.s.o.Table {
		if err := errors.Join(f.sharedBodies(t.set), t.cut()); err != nil {
			return t.abandon(err)
		}
		f.chunks = nil
	}
	if len(t.paths) == 0 {
		return nil
	}
	if err := t.set([]byte{keyAhead}, f.aheadMarker()); err != nil {
		return t.abandon(err)
	}
	return t.ingest(f.ctx)
}

// bodies returns the total size of the unshared bodies that the generation leaves in the queue.
func (d *delta) bodies() (n int64) {
	for i := range d.lanes {
		d.lanes[i].added.from(0, func(e *entry) bool {
			if e.state&entryShared == 0 {
				n += int64(e.size)
			}
			return true
		})
	}
	return n
}
