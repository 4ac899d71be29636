package store

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// checkMarker returns ErrCorrupt if dir has tables but no marker that names a manifest. Pebble would
// create a new database there, and delete the tables.
func checkMarker(fs vfs.FS, dir string) error {
	names, err := fs.List(dir)
	if isNotExist(err) {
		return nil
	}
	isMarker := func(name string) bool { return strings.HasPrefix(name, "marker.manifest.") }
	if err == nil && slices.ContainsFunc(names, isTable) && !slices.ContainsFunc(names, isMarker) {
		err = fmt.Errorf("%w: the file marker.manifest is missing in %s", ErrCorrupt, dir)
	}
	return err
}

// checkSequence returns ErrCorrupt if a table is newer than the sequence number in the manifest. The
// first record of a manifest lists the tables without that number. If the later records are lost,
// the index looks empty, and its old keys reappear as new writes raise the number.
func checkSequence(db *pebble.DB) error {
	snapshot := db.NewSnapshot() // Pebble reveals the number in no other way
	next := db.Metrics().Snapshots.EarliestSeqNum
	levels, err := db.SSTables()
	if slices.ContainsFunc(slices.Concat(levels...), func(t pebble.SSTableInfo) bool { return t.LargestSeqNum >= next }) {
		err = fmt.Errorf("%w: the manifest has lost its end", ErrCorrupt)
	}
	return errors.Join(err, snapshot.Close())
}

// openDamaged examines a store that has failed to open with the error cause. It opens the store if
// only tables or segments are missing or short. Its error wraps ErrCorrupt if the failure recurs
// without any write.
func (s *Store) openDamaged(cause error) error {
	if s.Failed() != nil || isEnvironmental(cause) || errors.Is(cause, ErrVersion) || errors.Is(cause, ErrOutdated) {
		return cause
	}
	if _, locked := errors.AsType[lockError](cause); locked {
		return cause
	}
	short, err := s.shortFiles(cause)
	switch {
	case err != nil && !isEnvironmental(err) && !errors.Is(cause, ErrCorrupt):
		return fmt.Errorf("%w: %w", ErrCorrupt, cause)
	case err != nil || len(short) == 0:
		return cause
	case len(s.o.Peers()) == 0 && !s.o.Expendable:
		return fmt.Errorf("%w: %w", short[0], errOnlyCopy)
	}
	for _, e := range short {
		if isNotExist(e.cause) {
			f, err := s.fs.Create(e.path, vfs.WriteCategoryUnspecified) // see completedFS
			if err == nil {
				err = f.Close()
			}
			if err != nil {
				return err
			}
		}
	}
	o := s.o
	o.incomplete = true
	if err := s.openCurrent(o); err != nil {
		return err
	}
	l := &s.mu.ix.damage
	for _, e := range short {
		if _ = l.report(e); !o.Expendable {
			l.awaited = append(l.awaited, e.path)
		}
	}
	return nil
}

// GiveUpMissing prepares the closed store in dir for a start without peers. It replaces the missing and short files,
// and those at the given paths, and leaves holes and placeholders for their unreadable messages. After an error, the
// store may not open without peers.
func GiveUpMissing(dir string, o Options, damaged ...string) error {
	o.Peers, o.noRefill = func() []Peer { return nil }, true
	s, err := Open(dir, o)
	if o.Expendable = errors.Is(err, errOnlyCopy); o.Expendable {
		s, err = Open(dir, o)
	}
	if err != nil {
		return err
	}
	for _, path := range damaged {
		s.Damaged(path, errors.New("the checksum does not match"))
	}
	err = s.untilRepaired(true, func() error {
		if d := s.Damage(); (o.Expendable || len(damaged) > 0) && d.Files > 0 {
			return &fileError{path: dir, cause: errors.New(d.Problem)}
		}
		return nil
	})
	return errors.Join(err, s.Close())
}

// missingTable matches the only place in which Pebble names the tables that it misses at open.
var missingTable = regexp.MustCompile(`file (\d+) \(type sstable\) unknown`)

// completedFS lists missing files too. Pebble describes its tables only if all were listed at open.
type completedFS struct {
	vfs.FS
	missing []string
}

func (fs completedFS) List(dir string) ([]string, error) {
	names, err := fs.FS.List(dir)
	names = slices.DeleteFunc(names, func(name string) bool { return strings.HasSuffix(name, ".log") }) // empty, and an open index may delete it
	return append(names, fs.missing...), err
}

// openIncomplete opens an index for reading. Its state must be readable, but other tables may be missing or short.
func openIncomplete(fs vfs.FS, dir string) (*index, error) {
	ix, po := newIndex(fs, dir, Options{incomplete: true}.withDefaults(), func(error) {})
	po.ReadOnly = true
	if err := ix.open(dir, po); err != nil {
		return nil, err
	}
	if _, err := readState(ix.db); err != nil {
		return nil, errors.Join(err, ix.close())
	}
	return ix, nil
}

// shortFiles reads the state of the closed store, and returns the tables and retained segments that
// are missing or have the wrong size.
func (s *Store) shortFiles(cause error) (short []*fileError, err error) {
	name, err := readCurrent(s.fs, s.dir)
	if err != nil {
		return nil, err
	}
	dir := s.fs.PathJoin(s.dir, name)
	fs := completedFS{FS: noLockFS{s.fs}}
	for _, match := range missingTable.FindAllStringSubmatch(cause.Error(), -1) {
		fs.missing = append(fs.missing, match[1]+".sst")
	}
	ix, err := openIncomplete(fs, dir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, ix.close()) }()
	check := func(name string, fits func(size int64) bool) {
		path := s.fs.PathJoin(dir, name)
		if info, err := s.fs.Stat(path); err != nil {
			short = append(short, &fileError{path: path, cause: err})
		} else if !fits(info.Size()) {
			short = append(short, &fileError{path: path, cause: fmt.Errorf("wrong size of %d bytes", info.Size())})
		}
	}
	levels, err := ix.db.SSTables()
	if err != nil {
		return nil, err
	}
	known := make(map[string]bool)
	for _, t := range slices.Concat(levels...) {
		known[tableName(&t)] = true
		check(tableName(&t), func(size int64) bool {
			if t.Virtual { // t is a part of the file, whose size only Pebble knows
				return !strings.Contains(cause.Error(), " "+t.BackingSSTNum.String()+": object size mismatch")
			}
			return uint64(size) == t.Size
		})
	}
	names, err := s.fs.List(dir)
	missing := slices.ContainsFunc(short, func(e *fileError) bool { return isNotExist(e.cause) }) // a compaction deletes tables, but shortens none
	if missing && slices.ContainsFunc(names, func(name string) bool { return strings.HasSuffix(name, ".sst") && !known[name] }) {
		return nil, errors.New("the manifest may have lost its end") // Pebble would delete the newer tables
	}
	for _, g := range ix.retained.generations {
		for _, f := range g.files {
			check(f.name, func(size int64) bool { return size >= f.size })
		}
	}
	return short, err
}

// A lockError means that another process may have the index open.
type lockError struct{ error }

func (e lockError) Unwrap() error { return e.error }

func (fs watchedFS) Lock(name string) (io.Closer, error) {
	lock, err := fs.FS.Lock(name)
	if err != nil {
		return nil, lockError{err}
	}
	return lock, nil
}
