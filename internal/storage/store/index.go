package store

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/base/platform"
)

// formatVersion pins Pebble's on-disk format, so that updating the library does not change the
// format by accident.
const formatVersion = pebble.FormatValueSeparation

// maxSublevels is the number of sublevels in level 0 at which writes wait for compactions.
const maxSublevels = 24

// An index wraps the Pebble database. All access to Pebble goes through it.
type index struct {
	spilled spilledBodies // only in the index of a Spill

	name        string // base name of the directory
	fs          vfs.FS
	dir         string
	table       sstable.WriterOptions // options for tables that are built outside Pebble and ingested
	tableSize   uint64                // approximate maximum size of such a table
	db          *database
	retained    retainedLog
	bodies      readAhead // never stale, because an index never reuses the key of a body
	catalog     catalog
	damage      damageList
	sweep       tableSweep
	hasHoles    bool // see markHoles; only the writer uses it
	compactions *compactionScheduler
	users       sync.WaitGroup // active readers; incremented under Store.mu while this is the current index
	once        sync.Once
	aborted     chan struct{}            // closed after a fatal Pebble error; writes have stopped, and closing the database would block forever
	splits      atomic.Pointer[[][]byte] // sorted keys at which a table must end; see spanPolicy
	full        atomic.Bool              // a flush ran out of disk space and is being retried
	cleaned     atomic.Bool              // the memtable may contain deletions from the cleanup of a tombstone
}

func openIndex(fs vfs.FS, dir string, o Options, fail func(error)) (*index, error) {
	ix, err := openIndexNoCompaction(fs, dir, o, fail)
	if err == nil {
		ix.compactions.allow()
	}
	return ix, err
}

// newIndex returns an unopened index and the options for opening it.
func newIndex(fs vfs.FS, dir string, o Options, fail func(error)) (*index, *pebble.Options) {
	ix := &index{dir: dir, aborted: make(chan struct{}), compactions: newCompactionScheduler()}
	if ix.damage.init(o, fail); o.Peers != nil || o.spill {
		fs = watchedFS{fs, &ix.damage}
	}
	if o.Peers != nil {
		ix.splits.Store(new(kindSplits()))
	}
	ix.retained.fs, ix.retained.damage = fs, &ix.damage
	ix.catalog.dir = dir
	return ix, indexOptions(fs, o, &ix.catalog, &pebbleLogger{log: o.Logger, fail: fail, aborted: ix.aborted, full: &ix.full, compactions: ix.compactions, damage: &ix.damage, patient: o.spill})
}

// openIndexNoCompaction opens an index with compactions still disabled.
func openIndexNoCompaction(fs vfs.FS, dir string, o Options, fail func(error)) (*index, error) {
	ix, po := newIndex(fs, dir, o, fail)
	ix.tableSize = fitDisk(po, fs, dir)
	if err := ix.open(dir, po); err != nil {
		return nil, fmt.Errorf("open index %s: %w", fs.PathBase(dir), err)
	}
	ix.fs, ix.table = po.FS, po.MakeWriterOptions(0, ix.db.TableFormat())
	ix.table.BlockSize = tableBlock
	err := ix.catalog.load(fs)
	if err == nil && !o.incomplete {
		err = ix.retained.checkFiles()
	}
	if err == nil {
		err = ix.removeLeftovers()
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open index %s: %w", fs.PathBase(dir), err), ix.close())
	}
	return ix, nil
}

// open opens the database. It returns errIndexFailed if Pebble calls Fatalf.
func (ix *index) open(dir string, po *pebble.Options) error {
	c := ix.compactions
	po.Experimental.CompactionScheduler, po.Experimental.SpanPolicyFunc = c, ix.spanPolicy
	return ix.unlessAborted(func() (err error) {
		// Pebble's default file cache would keep at least 64 files open.
		po.FileCache = pebble.NewFileCache(1, po.MaxOpenFiles)
		defer po.FileCache.Unref() // the database holds its own reference
		ix.db = &database{aborted: ix.aborted}
		if ix.db.DB, err = pebble.Open(dir, po); err != nil {
			return err
		}
		c.start()
		ix.retained.dir = dir
		if err = checkSequence(ix.db.DB); err == nil {
			err = ix.retained.load(ix.db)
		}
		if err != nil {
			return errors.Join(err, ix.db.Close())
		}
		return nil
	})
}

var errIndexFailed = errors.New("the index has failed")

// isAborted reports whether Pebble has failed permanently.
func (ix *index) isAborted() bool {
	select {
	case <-ix.aborted:
		return true
	default:
		return false
	}
}

// unlessAborted runs f and waits until f returns or Pebble calls Fatalf. After Fatalf, f may never
// return: Fatalf blocks forever, and the blocked goroutine may be the one that runs f or may hold a
// lock that f needs.
func (ix *index) unlessAborted(f func() error) error {
	done := make(chan error, 1)
	go func() { done <- plainError(f()) }()
	select {
	case err := <-done:
		return err
	case <-ix.aborted:
		return errIndexFailed
	}
}

func indexOptions(fs vfs.FS, o Options, c *catalog, l *pebbleLogger) *pebble.Options {
	po := &pebble.Options{
		CacheSize:                   o.Cache,
		FS:                          &indexFS{fs, l.Fatalf, l.aborted, l.full, o.Spare, o.spill, c},
		DisableConsistencyCheck:     o.incomplete,
		DisableWAL:                  true,
		FormatMajorVersion:          formatVersion,
		MemTableSize:                uint64(o.MemTable),
		MemTableStopWritesThreshold: 2,
		MaxOpenFiles:                o.OpenTables,
		L0CompactionThreshold:       4,
		L0StopWritesThreshold:       maxSublevels,
		LBaseMaxBytes:               64 << 20,
		CompactionConcurrencyRange:  func() (int, int) { return 1, 2 },
		Logger:                      l,
		EventListener:               l.events(),
	}
	if o.spill {
		po.MemTableStopWritesThreshold, po.L0StopWritesThreshold = math.MaxInt16, math.MaxInt16
	}
	po.FlushSplitBytes = 8 << 20
	// Disable ingestion as a flushable, because the store would then rely on an ingested table
	// before the table is durable.
	po.Experimental.DisableIngestAsFlushable = func() bool { return true }
	po.ApplyCompressionSettings(func() pebble.DBCompressionSettings { return pebble.DBCompressionFastest })
	return po
}

// fitDisk reduces the sizes of tables and levels on a small disk, so that a compaction needs only a
// small fraction of the disk. It returns the target size of ingested tables.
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

// close closes the database after the last reader has finished. It does nothing after a Fatalf.
func (ix *index) close() error {
	var err error
	ix.once.Do(func() {
		if !ix.isAborted() {
			err = ix.unlessAborted(func() error {
				ix.users.Wait()
				ix.retained.open.closeAll()
				return ix.db.Close()
			})
		}
	})
	return err
}

// get reads the value of key. The goroutine that applies the log calls get and must not block
// forever on a failed index, so the read runs on a separate goroutine that can be abandoned. The
// caller must not reuse key.
func (ix *index) get(key []byte) ([]byte, error) {
	return await(ix, func() ([]byte, error) {
		v, c, err := ix.db.Get(key)
		if err != nil {
			return nil, err
		}
		b := slices.Clone(v)
		return b, c.Close()
	})
}

// entry reads an entry. It returns pebble.ErrNotFound if there is none.
func (ix *index) entry(q QueueID, p Pos) (entryRecord, error) {
	var k [posKeyLen]byte
	b, err := ix.get(appendPosKey(k[:0], q, inEntries, p))
	if err != nil {
		return entryRecord{}, err
	}
	return decodeEntry(b)
}

// scan calls f for each key in [lo, hi). f must not retain its arguments.
func scan(r indexReader, lo, hi []byte, f func(k, v []byte) error) error {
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

// pebbleLogger receives Pebble's log output and events. Informational messages are logged at debug
// level, and fatal errors are passed to fail.
type pebbleLogger struct {
	log       *slog.Logger
	fail      func(error)
	aborted   chan struct{}
	abortOnce sync.Once
	full      *atomic.Bool // see index.full

	damage     *damageList
	patient    bool     // no write waits for a flush, so Pebble may retry after a shortage
	failedJobs sync.Map // errors between CompactionEnd or FlushEnd and BackgroundError

	compactions   *compactionScheduler
	compactionErr error     // error of the last compaction; Pebble's lock guards this field and the next
	lastWarned    time.Time // time of the last warning that a compaction ran out of space
}

func (l *pebbleLogger) Infof(format string, args ...any) {
	l.log.Debug("index: " + plainText(fmt.Sprintf(format, args...)))
}

func (l *pebbleLogger) Errorf(format string, args ...any) {
	l.log.Warn("index: " + plainText(fmt.Sprintf(format, args...)))
}

// Fatalf aborts the index and blocks forever, with any locks that the goroutine holds. Pebble
// requires that Fatalf does not return.
func (l *pebbleLogger) Fatalf(format string, args ...any) {
	err := fmt.Errorf("index: "+format, args...)
	for _, a := range args {
		if cause, ok := a.(error); ok && !errors.Is(err, cause) {
			err = causeError{err.Error(), cause} // Pebble formats the cause with %v, which does not wrap it
		}
	}
	l.abort(err)
	select {}
}

// A causeError wraps a cause whose message is already part of text.
type causeError struct {
	text  string
	cause error
}

// Error and Unwrap implement error.
func (b causeError) Error() string { return b.text }
func (b causeError) Unwrap() error { return b.cause }

// noSpaceLogInterval is the minimum time between warnings that compactions are running out of disk
// space.
const noSpaceLogInterval = 30 * time.Second

// mayRetry reports whether err is a full-disk error, after which Pebble may retry the flush or
// compaction. It pauses compactions if one of them failed.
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
		l.log.Warn("index: the disk is full", "error", err)
	}
	return true
}

// passes reports whether err ends with a repair, or by itself.
func (l *pebbleLogger) passes(err error) bool {
	return isDamage(err) && l.damage.fail == nil || l.patient && isShortage(err)
}

// delayRetry keeps Pebble from retrying in a tight loop until err passes. It comes from a compaction, a
// flush, or else the collector of table statistics, which holds no lock.
func (l *pebbleLogger) delayRetry(err error) {
	if _, ok := l.failedJobs.LoadAndDelete(err); ok {
		l.compactions.pause()
	} else {
		time.Sleep(compactionsTick)
	}
}

// abort reports err and marks the index as permanently failed.
func (l *pebbleLogger) abort(err error) {
	l.fail(plainError(err))
	l.abortOnce.Do(func() { close(l.aborted) })
}

func (l *pebbleLogger) events() *pebble.EventListener {
	return &pebble.EventListener{
		// Pebble retries a failed flush in a tight loop. This callback cannot stop the loop by
		// blocking, because Pebble holds a lock here and existing data must stay readable. Instead,
		// indexFS blocks the flush when the flush next creates a file.
		BackgroundError: func(err error) {
			if l.passes(err) {
				l.delayRetry(err)
			} else if !l.mayRetry(err) {
				l.compactions.pause() // the index can stay open for a while
				l.abort(fmt.Errorf("index: %w", err))
			}
		},
		CompactionEnd: func(i pebble.CompactionInfo) {
			if l.compactionErr = i.Err; l.passes(i.Err) {
				l.failedJobs.Store(i.Err, nil)
			}
		},
		FlushEnd: func(i pebble.FlushInfo) {
			if i.Err == nil {
				l.full.Store(false)
			} else if l.patient && isShortage(i.Err) {
				l.full.Store(true)
				l.failedJobs.Store(i.Err, nil)
			}
		},
		DataCorruption: func(i pebble.DataCorruptionInfo) {
			_ = l.damage.report(&fileError{path: i.Path, cause: i.Details})
		},
		DiskSlow: func(i pebble.DiskSlowInfo) { l.log.Warn("index: " + i.String()) },
		WriteStallBegin: func(i pebble.WriteStallBeginInfo) {
			l.log.Debug("index: write stall began: " + i.String())
			if paths, _ := l.damage.paths(); len(paths) > 0 && strings.HasPrefix(i.Reason, "L0") { // a stalled writer repairs nothing
				l.abort(&fileError{path: paths[0], cause: errors.New("the damaged file prevents compactions")})
			}
		},
		WriteStallEnd: func() { l.log.Debug("index: write stall ended") },
	}
}

// isNoSpace reports whether err indicates a full disk or an exceeded quota.
func isNoSpace(err error) bool {
	return platform.Is(err, syscall.ENOSPC) || platform.Is(err, syscall.EDQUOT)
}
