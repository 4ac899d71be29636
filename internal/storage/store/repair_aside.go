package store

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/disk"
)

// latestAside is the subdirectory of a store that was set aside, which holds its latest damaged successor.
const latestAside = "latest"

// SetAside moves the closed, damaged store in dir away, so that Open creates an empty one. Lasting
// offers the old tables to the next snapshot. Repeated calls keep the first store and the latest one
// with data, because either may have the last copy of a message.
func SetAside(fs vfs.FS, dir string) error {
	if err := setAside(fs, dir); err != nil && !isNotExist(err) {
		return fmt.Errorf("move the damaged store aside: %w", err)
	}
	return disk.SyncDir(fs, fs.PathDir(dir))
}

func setAside(fs vfs.FS, dir string) error {
	first := dir + disk.DamagedSuffix
	if _, err := fs.Stat(first); isNotExist(err) {
		return fs.Rename(dir, first)
	} else if err != nil {
		return err
	}
	if tables, err := listTables(fs, dir); len(tables) == 0 && (err == nil || isNotExist(err)) {
		return fs.RemoveAll(dir)
	}
	latest := fs.PathJoin(first, latestAside)
	if err := fs.RemoveAll(latest); err != nil {
		return err
	}
	return errors.Join(fs.Rename(dir, latest), disk.SyncDir(fs, first))
}

// listTables returns the paths of the immutable files of an index or a store, also after an error.
func listTables(fs vfs.FS, dir string) (paths []string, err error) {
	names, err := fs.List(dir)
	for _, name := range names {
		if path := fs.PathJoin(dir, name); isTable(name) {
			paths = append(paths, path)
		} else if name == latestAside || strings.HasPrefix(name, indexPrefix) {
			more, failure := listTables(fs, path)
			paths, err = append(paths, more...), errors.Join(err, failure)
		}
	}
	return paths, err
}

func (s *Store) asideTables() ([]string, error) { return listTables(s.fs, s.dir+disk.DamagedSuffix) }

// fillFromAside fills the holes of a received snapshot from the tables that were set aside.
func (s *Store) fillFromAside(ctx context.Context, next *index) error {
	old := salvager{fileRepair: &fileRepair{ctx: ctx, s: s, ix: new(index)}}
	old.ix.damage.init(Options{}, func(error) {}) // these files need no repair
	defer old.close()
	paths, err := s.asideTables()
	for _, path := range paths {
		if strings.HasSuffix(path, ".sst") && !isEnvironmental(err) {
			err = old.add(path)
		}
	}
	if isEnvironmental(err) {
		return err
	}
	return next.fetchHoles(next.alongTrails(func(keys [][]byte) (copies []bodyCopy) {
		for size := 0; len(copies) < len(keys) && size < answerBodies; {
			key := keys[len(copies)]
			body, err := old.get(key)
			copies, size = append(copies, bodyCopy{key: key, body: body, err: err}), size+len(body)
		}
		return copies
	}), func(copies []bodyCopy) error {
		_, err := s.fillHoles(ctx, next, copies)
		return err
	})
}

// add adds a table that no manifest describes.
func (s *salvager) add(path string) error {
	t := &salvagedTable{End: []byte{inBodies + 1}, name: path}
	defer t.close()
	if err := s.load(t); err != nil {
		return err
	}
	if kv := t.keys.First(); kv != nil {
		t.Start = append(t.Start, kv.K.UserKey...)
	}
	if kv := t.keys.Last(); kv != nil {
		t.End = successor(kv.K.UserKey)
	}
	s.tables = append(s.tables, t)
	return nil
}
