package store

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/platform"
)

// formatVersion pins what Pebble writes; raising it is a decision, not an
// accident of an update.
const formatVersion = pebble.FormatValueSeparation

// index is the only door to Pebble.
type index struct {
	name        string // of its directory
	fs          vfs.FS
	dir         string
	table       sstable.WriterOptions // of tables that are made beside it
	tableSize   uint64                // about what one of them holds at most
	db          *pebble.DB
	compactions *compactionScheduler
	users       sync.WaitGroup // readers; added to under Store.mu while it is the current one
	once        sync.Once
	aborted     chan struct{} // closed when Pebble gave up: nothing is written any more, closing would wait forever
	full        atomic.Bool   // a flush found no room, and is tried again
}

func openIndex(fs vfs.FS, dir string, o Options, fail func(error)) (*index, error) {
	ix, err := openIndexNoCompaction(fs, dir, o, fail)
	if err == nil {
		ix.compactions.allow()
	}
	return ix, err
}

// newIndex returns an index that is not open, and the options to open it with.
func newIndex(fs vfs.FS, dir string, o Options, fail func(error)) (*index, *pebble.Options) {
	ix := &index{dir: dir, aborted: make(chan struct{}), compactions: newCompactionScheduler()}
	return ix, indexOptions(fs, o, &pebbleLogger{log: o.Logger, fail: fail, aborted: ix.aborted, full: &ix.full, compactions: ix.compactions})
}

// openQuietIndex opens an index that does not compact yet.
func openIndexNoCompaction(fs vfs.FS, dir string, o Options, fail func(error)) (*index, error) {
	ix, po := newIndex(fs, dir, o, fail)
	ix.tableSize = fitDisk(po, fs, dir)
	if err := ix.open(dir, po); err != nil {
		return nil, fmt.Errorf("open index %s: %w", fs.PathBase(dir), err)
	}
	ix.fs, ix.table = po.FS, po.MakeWriterOptions(0, ix.db.TableFormat())
	if err := ix.sweep(); err != nil {
		return nil, errors.Join(fmt.Errorf("open index %s: %w", fs.PathBase(dir), err), ix.close())
	}
	return ix, nil
}

// open opens the database, unless that ends in a Fatalf.
func (ix *index) open(dir string, po *pebble.Options) error {
	c := ix.compactions
	po.Experimental.CompactionScheduler = c
	return ix.unlessAborted(func() (err error) {
		// Pebble's own cache would take 64 files at least.
		po.FileCache = pebble.NewFileCache(1, po.MaxOpenFiles)
		defer po.FileCache.Unref() // the database has a hold of its own
		if ix.db, err = pebble.Open(dir, po); err == nil {
			c.start()
		}
		return err
	})
}

var errIndexFailed = errors.New("the index gave up")

// unlessDead waits for f, or for a Fatalf, whose goroutine may be the one that
// f runs on, or hold the lock that f waits for.
func (ix *index) unlessAborted(f func() error) error {
	done := make(chan error, 1)
	go func() { done <- f() }()
	select {
	case err := <-done:
		return err
	case <-ix.aborted:
		return errIndexFailed
	}
}

func indexOptions(fs vfs.FS, o Options, l *pebbleLogger) *pebble.Options {
	po := &pebble.Options{
		CacheSize:                   o.Cache,
		FS:                          &indexFS{fs, l.Fatalf, l.aborted, l.full, o.Spare, o.reserveAlways},
		DisableWAL:                  true,
		FormatMajorVersion:          formatVersion,
		MemTableSize:                uint64(o.MemTable),
		MemTableStopWritesThreshold: o.memTables,
		MaxOpenFiles:                o.OpenTables,
		L0CompactionThreshold:       4,
		L0StopWritesThreshold:       24,
		LBaseMaxBytes:               64 << 20,
		CompactionConcurrencyRange:  func() (int, int) { return 1, 2 },
		Logger:                      l,
		EventListener:               l.events(o.tableDeleted),
	}
	po.FlushSplitBytes = 8 << 20
	// A table taken in above a memtable would be counted on before it is durable.
	po.Experimental.DisableIngestAsFlushable = func() bool { return true }
	po.ApplyCompressionSettings(func() pebble.DBCompressionSettings { return pebble.DBCompressionFastest })
	return po
}

// fitDisk makes tables and levels smaller on a small disk, so that a compaction, which
// writes a part of a level anew, takes a small part of it. It returns the size of tables
// that are made beside the database.
func fitDisk(po *pebble.Options, fs vfs.FS, dir string) uint64 {
	u, err := fs.GetDiskUsage(fs.PathDir(dir)) // a new index has no directory yet
	if err != nil || u.TotalBytes == 0 {
		return tableSize
	}
	base := min(max(int64(u.TotalBytes/64), 2<<20), po.LBaseMaxBytes)
	po.LBaseMaxBytes, po.FlushSplitBytes = base, min(base, po.FlushSplitBytes)
	po.TargetFileSizes[0] = max(base/32, 128<<10)
	return uint64(max(base/8, 512<<10))
}

// close gives the database up, when the last reader has gone. After a Fatalf it
// is left alone.
func (ix *index) close() error {
	var err error
	ix.once.Do(func() {
		select {
		case <-ix.aborted:
		default:
			err = ix.unlessAborted(func() error {
				ix.users.Wait()
				return ix.db.Close()
			})
		}
	})
	return err
}

// get reads a value. Whoever applies the log reads here, and must not stand
// still with an index that gave up: so the read is another goroutine's, which a
// dead index may keep. key is not to be reused.
func (ix *index) get(key []byte) ([]byte, error) {
	type result struct {
		b   []byte
		err error
	}
	done := make(chan result, 1)
	go func() {
		v, c, err := ix.db.Get(key)
		if err != nil {
			done <- result{nil, err}
			return
		}
		b := slices.Clone(v)
		done <- result{b, c.Close()}
	}()
	select {
	case r := <-done:
		return r.b, r.err
	case <-ix.aborted:
		return nil, errIndexFailed
	}
}

// entry reads an entry; pebble.ErrNotFound if there is none.
func (ix *index) entry(q QueueID, p Pos) (entryRecord, error) {
	var k [posKeyLen]byte
	b, err := ix.get(appendPosKey(k[:0], q, inEntries, p))
	if err != nil {
		return entryRecord{}, err
	}
	return decodeEntry(b)
}

// ownBody reads a body in a queue's range; pebble.ErrNotFound if there is none.
func (ix *index) ownBody(q QueueID, p Pos) ([]byte, error) {
	var k [posKeyLen]byte
	return ix.get(appendPosKey(k[:0], q, inBodies, p))
}

func (ix *index) chunk(id bodyID, n uint32) ([]byte, error) {
	return ix.get(appendChunkKey(nil, id, n))
}

// scan calls f for each key from lo to below hi. Its slices are not to be kept.
func scan(r pebble.Reader, lo, hi []byte, f func(k, v []byte) error) error {
	it, err := r.NewIter(&pebble.IterOptions{LowerBound: lo, UpperBound: hi})
	if err != nil {
		return err
	}
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		var v []byte
		if v, err = it.ValueAndErr(); err == nil {
			err = f(it.Key(), v)
		}
	}
	if cerr := it.Close(); err == nil {
		err = cerr
	}
	return err
}

// pebbleLogger takes Pebble's words: news to debug, what ends it to fail.
type pebbleLogger struct {
	log       *slog.Logger
	fail      func(error)
	aborted   chan struct{}
	abortOnce sync.Once
	full      *atomic.Bool // see index

	compactions   *compactionScheduler
	compactionErr error     // of the last compaction; Pebble's lock guards what follows
	lastWarned    time.Time // when it was logged that one finds no room
}

func (l *pebbleLogger) Infof(format string, args ...any) {
	l.log.Debug("index: " + fmt.Sprintf(format, args...))
}

func (l *pebbleLogger) Errorf(format string, args ...any) {
	l.log.Warn("index: " + fmt.Sprintf(format, args...))
}

// Fatalf must not return: what follows in Pebble counts on that. The goroutine
// stands still from then on, with the locks it holds.
func (l *pebbleLogger) Fatalf(format string, args ...any) {
	err := fmt.Errorf("index: "+format, args...)
	for _, a := range args {
		if cause, ok := a.(error); ok && !errors.Is(err, cause) {
			err = causeError{err.Error(), cause} // Pebble's %v has lost it
		}
	}
	l.abort(err)
	select {}
}

// because is an error whose text has that of its cause already.
type causeError struct {
	text  string
	cause error
}

// Error and Unwrap implement error.
func (b causeError) Error() string { return b.text }
func (b causeError) Unwrap() error { return b.cause }

// noRoomTold is how long it is not logged again that compactions find no room.
const noSpaceLogInterval = 30 * time.Second

// waits reports whether Pebble may try again what it could not do, because it found no
// room: a compaction, which it does not repeat for a while, or a flush.
func (l *pebbleLogger) mayRetry(err error) bool {
	if !isNoSpace(err) {
		return false
	}
	notify := false
	if err == l.compactionErr {
		l.compactions.pause()
		if notify = time.Since(l.lastWarned) > noSpaceLogInterval; notify {
			l.lastWarned = time.Now()
		}
	} else {
		notify = !l.full.Swap(true)
	}
	if notify {
		l.log.Warn("index: there is no room on the disk", "error", err)
	}
	return true
}

// giveUp says that the index writes nothing any more.
func (l *pebbleLogger) abort(err error) {
	l.fail(err)
	l.abortOnce.Do(func() { close(l.aborted) })
}

func (l *pebbleLogger) events(tableDeleted func()) *pebble.EventListener {
	ev := &pebble.EventListener{
		// Pebble tries a flush that failed again and again, at full speed; dirFS
		// lets it stand still at its next file. It holds a lock here, so this
		// returns: what is there can still be read.
		BackgroundError: func(err error) {
			if !l.mayRetry(err) {
				l.abort(fmt.Errorf("index: %w", err))
			}
		},
		CompactionEnd: func(i pebble.CompactionInfo) { l.compactionErr = i.Err },
		FlushEnd: func(i pebble.FlushInfo) {
			if i.Err == nil {
				l.full.Store(false)
			}
		},
		DataCorruption: func(i pebble.DataCorruptionInfo) {
			l.fail(fmt.Errorf("%w: index: %s: %w", ErrCorrupt, i.Path, i.Details))
		},
		DiskSlow:        func(i pebble.DiskSlowInfo) { l.log.Warn("index: " + i.String()) },
		WriteStallBegin: func(i pebble.WriteStallBeginInfo) { l.log.Debug("index: writes wait: " + i.String()) },
		WriteStallEnd:   func() { l.log.Debug("index: writes go on") },
	}
	if tableDeleted != nil {
		ev.TableDeleted = func(pebble.TableDeleteInfo) { tableDeleted() }
	}
	return ev
}

// noRoom reports whether an error says that a disk, or a user's part of it, is full.
func isNoSpace(err error) bool {
	return platform.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}
