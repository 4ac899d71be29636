// Package amqstore finds and reads the stores of a stopped ActiveMQ. It opens their files only for
// reading. DESIGN.md describes the design.
package amqstore

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/migrate/amqstore/kahadb"
	"github.com/quorate/quorate/internal/migrate/amqstore/leveldb"
)

// A Format is a kind of ActiveMQ store.
type Format int

// The store formats.
const (
	None Format = iota
	LevelDB
	KahaDB
	MultiKahaDB
	Scheduler
)

// A Location is a directory with a store.
type Location struct {
	Format Format
	Dir    string
}

// Recognize returns the format of a directory with the given entries.
func Recognize(names []string) Format {
	has := func(name string) bool { return slices.Contains(names, name) }
	switch {
	case has(leveldb.VersionFile):
		return LevelDB
	case has(kahadb.SchedulerIndexFile):
		return Scheduler
	case has(kahadb.TransactionDirectory):
		return MultiKahaDB
	case has("tmpDB.data"): // the store for non-persistent messages, which ActiveMQ deletes at startup
		return None
	case has(kahadb.IndexFile) || slices.ContainsFunc(names, isJournal):
		return KahaDB
	}
	return None
}

func isJournal(name string) bool {
	_, ok := kahadb.JournalNumber(name)
	return ok
}

// searchDepth is the number of directory levels that are searched for stores. It is enough to reach
// data/BROKER/scheduler from an ActiveMQ installation directory.
const searchDepth = 3

// Find returns the stores in a directory and below it.
func Find(dir string) ([]Location, error) { return new(search).find(filepath.Clean(dir), searchDepth) }

// A search walks the directories that may hold stores.
type search struct {
	broken []string // broken symbolic links in directories that may contain a store or a part of one
}

func (s *search) find(dir string, depth int) (all []Location, err error) {
	names, subdirectories, err := list(dir)
	if err != nil {
		return nil, err
	}
	format := Recognize(names)
	if format != None {
		all = append(all, Location{format, dir})
	}
	if format == None || format == MultiKahaDB {
		s.noteBrokenLinks(dir, names)
	}
	if format != None && format != KahaDB && slices.Contains(names, kahadb.IndexFile) {
		all = append(all, Location{KahaDB, dir})
	}
	for _, sub := range subdirectories {
		name := filepath.Base(sub)
		if depth == 0 || name == "tmp_storage" || name == "lost+found" || format != None && slices.Contains([]string{"stash", "stash.tmp", "legacySchedulerStore", kahadb.TransactionDirectory}, name) {
			continue
		}
		below, err := s.find(sub, depth-1)
		if err != nil {
			return nil, err
		}
		// A KahaDB directory inside an mKahaDB, or in data-archive, is not a separate store. It is
		// a part of the mKahaDB or holds archived journal files.
		all = append(all, slices.DeleteFunc(below, func(l Location) bool { return l.Format == KahaDB && (format == MultiKahaDB || name == "data-archive") })...)
	}
	return all, nil
}

func (s *search) noteBrokenLinks(dir string, names []string) {
	for _, name := range names {
		path := filepath.Join(dir, name)
		if target, err := os.Readlink(path); err == nil {
			if _, err := os.Stat(path); err != nil {
				s.broken = append(s.broken, path+" -> "+target)
			}
		}
	}
}

// findAll is like Find, but returns an error if the search may have missed a store.
func findAll(dir string) ([]Location, error) {
	var s search
	all, err := s.find(filepath.Clean(dir), searchDepth)
	switch {
	case err != nil:
		return nil, err
	case len(s.broken) > 0:
		return nil, fmt.Errorf("a store may be behind a symbolic link that cannot be followed: %s. Repair or remove the link, or name each store directly", strings.Join(s.broken, ", "))
	case len(all) == 0:
		return nil, fmt.Errorf("%s has no ActiveMQ store: expected a directory that contains %s (LevelDB), %s (KahaDB) or %s (scheduler), or the data directory above it",
			dir, leveldb.VersionFile, kahadb.IndexFile, kahadb.SchedulerIndexFile)
	case all[0].Dir != filepath.Clean(dir) && !slices.ContainsFunc(all, func(l Location) bool { return l.Format != Scheduler }):
		return nil, fmt.Errorf("%s has scheduled messages, but no store of queues and subscriptions (%s for LevelDB, %s for KahaDB). "+
			"Name the directory of the persistenceAdapter in activemq.xml, and %s for the scheduled messages", dir, leveldb.VersionFile, kahadb.IndexFile, all[0].Dir)
	}
	return all, nil
}

// list returns the names in a directory, and the paths of its subdirectories. It follows links.
func list(dir string) (names, subdirectories []string, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, nil, fmt.Errorf("search for ActiveMQ stores: %w", err)
	}
	for _, e := range entries {
		names = append(names, e.Name())
		path, isDir := filepath.Join(dir, e.Name()), e.IsDir()
		if e.Type()&os.ModeSymlink != 0 {
			info, err := os.Stat(path)
			isDir = err == nil && info.IsDir()
		}
		if isDir {
			subdirectories = append(subdirectories, path)
		}
	}
	return names, subdirectories, nil
}

// isPart reports whether a directory has a name that mKahaDB derives from a destination filter.
func isPart(dir string) bool {
	name := filepath.Base(canonical(dir))
	return strings.HasPrefix(name, "queue#3a") || strings.HasPrefix(name, "topic#3a") || name == "#210" || name == "0"
}

// partsOf appends the KahaDB directories of an mKahaDB to parts. A part is nested if its kahaDB element has a directory.
func partsOf(dir string, depth int, parts []string) ([]string, error) {
	_, subdirectories, err := list(dir)
	for _, sub := range subdirectories {
		if slices.Contains([]string{kahadb.TransactionDirectory, "data-archive", "tmp_storage", "lost+found"}, filepath.Base(sub)) {
			continue
		}
		names, _, err := list(sub)
		i := slices.IndexFunc(parts, func(p string) bool { return filepath.Base(p) == filepath.Base(sub) })
		format := Recognize(names)
		switch part := format == KahaDB || len(names) == 0 && isPart(sub); { // a part that has lost its files is reported when it is read
		case err != nil:
		case part && i < 0:
			parts = append(parts, sub)
		case part && canonical(parts[i]) != canonical(sub):
			err = fmt.Errorf("%s and %s may be two copies of one store: move the unused copy away, or move an index to its journal", parts[i], sub)
		case !part && format == None && depth > 1:
			parts, err = partsOf(sub, depth-1, parts)
		}
		if err != nil {
			return nil, err
		}
	}
	return parts, err
}

// Schedulers returns the scheduler stores in a data directory: ActiveMQ keeps one in BROKERNAME/scheduler.
func Schedulers(data string) (dirs []string) {
	_, subdirectories, _ := list(data) // the error is ignored, because nothing could be imported from an unreadable directory
	for _, sub := range subdirectories {
		dir := filepath.Join(sub, "scheduler")
		if _, err := os.Stat(filepath.Join(dir, kahadb.SchedulerIndexFile)); err == nil {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}
