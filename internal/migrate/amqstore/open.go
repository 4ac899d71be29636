package amqstore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/migrate/amqstore/content"
	"github.com/quorate/quorate/internal/migrate/amqstore/kahadb"
	"github.com/quorate/quorate/internal/migrate/amqstore/leveldb"
)

// Options are the optional arguments of Open.
type Options struct {
	LogDirectory string           // ActiveMQ's logDirectory, for a single LevelDB store
	Skipped      bool             // include the messages of content.Backlog.Skipped that are certainly unacknowledged
	Doubtful     bool             // with Skipped, also include those whose acknowledgements may have been deleted; KahaDB needs no Skipped
	Reading      func(dir string) // is called before each store is read
}

// A Source holds the stores to import.
type Source struct {
	Stores   []*content.Store
	Replicas []Replica // all replicas, if several were given
	Warnings []string
}

// Close closes the files of all stores.
func (s *Source) Close() {
	for _, store := range s.Stores {
		store.Close()
	}
}

func (s *Source) warn(format string, args ...any) {
	s.Warnings = append(s.Warnings, fmt.Sprintf(format, args...))
}

// Open reads the stores in the given directories and verifies their messages. If several stores are
// replicas of one cluster, Open keeps only the newest. Damaged files do not cause an error; they
// are listed in the Damage field of their store.
func Open(ctx context.Context, dirs []string, o Options) (*Source, error) {
	s := &Source{}
	if err := s.open(ctx, dirs, o); err != nil {
		s.Close()
		return nil, err
	}
	for _, store := range s.Stores {
		for _, text := range store.Warnings {
			s.warn("%s: %s", store.Dir, text)
		}
	}
	return s, nil
}

func (s *Source) open(ctx context.Context, dirs []string, o Options) error {
	found, err := locate(dirs)
	if err != nil {
		return err
	}
	all := slices.Concat(found...)
	if n := len(slices.DeleteFunc(slices.Clone(all), func(l Location) bool { return l.Format != LevelDB })); o.LogDirectory != "" && n != 1 {
		return fmt.Errorf("--log-directory needs exactly one LevelDB store, and %d were found", n)
	}
	outside := takeOutsideParts(found)
	var unreadable []error // errors from reading replicas
	for i, group := range found {
		first := len(s.Stores)
		for _, l := range group {
			if o.Reading != nil {
				o.Reading(l.Dir)
			}
			store, err := read(ctx, l, outside, o)
			switch {
			case err == nil:
				s.Stores = append(s.Stores, store)
			case l.Format == LevelDB && isReplica(l.Dir) && !errors.Is(err, errRunning) && ctx.Err() == nil:
				unreadable = append(unreadable, err)
			default:
				return err
			}
		}
		if err := checkUnambiguous(dirs[i], s.Stores[first:]); err != nil {
			return err
		}
	}
	if len(unreadable) > 0 {
		return fmt.Errorf("%w\nAn unreadable replica may be the newest one. To import without it, leave it out", errors.Join(unreadable...))
	}
	s.warnSchedulers(all)
	return s.chooseReplicas(ctx, o)
}

// locate returns the stores of each directory, without duplicates.
func locate(dirs []string) (found [][]Location, err error) {
	seen := map[Location]bool{}
	for _, dir := range dirs {
		group, err := findAll(dir)
		if err != nil {
			return nil, err
		}
		found = append(found, slices.DeleteFunc(group, func(l Location) bool {
			l.Dir = canonical(l.Dir)
			repeated := seen[l]
			seen[l] = true
			return repeated
		}))
	}
	return found, nil
}

// canonical returns the absolute path with symbolic links resolved, for comparing paths.
func canonical(path string) string {
	if absolute, err := filepath.Abs(path); err == nil {
		path = absolute
	}
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		path = resolved
	}
	return path
}

var errRunning = errors.New("is in use by a running ActiveMQ: stop that broker, or use quorate migrate")

func read(ctx context.Context, l Location, outside []string, o Options) (s *content.Store, err error) {
	names, _, err := list(l.Dir)
	if err != nil {
		return nil, err
	}
	// The name "lock" is compared case-sensitively, because a Quorate node's own lock file is named
	// LOCK. An ActiveMQ replica locks only its index, so that lock is checked too.
	if slices.Contains(names, "lock") && locked(filepath.Join(l.Dir, "lock")) || locked(filepath.Join(l.Dir, "dirty.index", "LOCK")) {
		return nil, fmt.Errorf("%s %w", l.Dir, errRunning)
	}
	switch l.Format {
	case LevelDB:
		s, err = leveldb.Open(ctx, l.Dir, o.LogDirectory)
	case KahaDB:
		s, err = kahadb.Open(ctx, l.Dir, o.Doubtful)
	case Scheduler:
		s, err = kahadb.OpenScheduler(ctx, l.Dir)
	default:
		var parts []string
		if parts, err = partsOf(l.Dir, searchDepth, outside); err == nil {
			s, err = kahadb.OpenMulti(ctx, l.Dir, parts, o.Doubtful)
		}
	}
	if err != nil {
		return nil, err
	}
	if err := s.Verify(ctx, o.Skipped, o.Doubtful); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// takeOutsideParts removes from found, and returns, the parts of its mKahaDB that were named separately. A part cannot be
// read alone, because the mKahaDB has the outcomes of its transactions.
func takeOutsideParts(found [][]Location) (parts []string) {
	isMulti := func(l Location) bool { return l.Format == MultiKahaDB }
	owners := slices.DeleteFunc(slices.Concat(found...), func(l Location) bool { return !isMulti(l) })
	for i, group := range found {
		for _, l := range slices.Clone(group) {
			if l.Format == KahaDB && isPart(l.Dir) && len(owners) == 1 && !slices.ContainsFunc(group, isMulti) {
				parts, found[i] = append(parts, l.Dir), slices.DeleteFunc(found[i], func(other Location) bool { return other == l })
			}
		}
	}
	return parts
}

// isReplica reports whether a LevelDB store was replicated.
func isReplica(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "nodeid.txt"))
	return err == nil
}

// checkUnambiguous returns an error if dir has several unrelated stores, and any of them has messages. A broker uses
// only one store, which a migration may have emptied. The others are backups or leftovers of an earlier
// configuration, and their messages may already have been consumed.
func checkUnambiguous(dir string, stores []*content.Store) error {
	var names []string
	replicas, messages := 0, 0
	for _, s := range stores {
		sharesDir := slices.ContainsFunc(stores, func(other *content.Store) bool { return other != s && other.Dir == s.Dir })
		if s.Format == "scheduler" || sharesDir && len(s.Backlogs)+len(s.Branches) == 0 { // such as the txStore of a former mKahaDB
			continue
		}
		names, messages = append(names, fmt.Sprintf("%s (%s, %d messages)", s.Dir, s.Format, s.Messages())), messages+s.Messages()
		if s.Lineage != nil && isReplica(s.Dir) {
			replicas++
		}
	}
	if len(names) < 2 || messages == 0 || replicas == len(names) {
		return nil
	}
	return fmt.Errorf("%s has several stores: %s. Name the store that activemq.xml configures, and the scheduler directory if there is one. "+
		"If two stores share a directory, move the files of the unused store away", dir, strings.Join(names, ", "))
}

// warnSchedulers warns about scheduler stores that are next to the given stores but are not
// included.
func (s *Source) warnSchedulers(all []Location) {
	known := map[string]bool{}
	for _, l := range all {
		known[canonical(l.Dir)] = true
	}
	for _, l := range all {
		for _, dir := range Schedulers(filepath.Dir(canonical(l.Dir))) {
			if !known[dir] {
				known[dir] = true
				s.warn("the scheduled messages in %s are not included. Add that directory to import them", dir)
			}
		}
	}
}
