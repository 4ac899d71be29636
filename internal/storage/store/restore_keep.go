package store

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/disk"
)

// keptDir holds the data that snapshots with holes have replaced, as numbered store directories.
func (s *Store) keptDir() string { return s.dir + disk.ReplacedSuffix }

const (
	maxKept  = 4     // former stores of a node; each can be as large as the store, and one lost message keeps them all
	keptTemp = "tmp" // the directory in keptDir that is being built
)

// NextKept returns the directory for one more former store: prefix and the lowest free number. A directory is free
// unless it has the file or subdirectory marker. NextKept fails if the limit is reached, because removing a former
// store could destroy a last good copy.
func NextKept(fs vfs.FS, prefix, marker string) (string, error) {
	for n := 1; n <= maxKept; n++ {
		dir := prefix + strconv.Itoa(n)
		if _, err := fs.Stat(fs.PathJoin(dir, marker)); isNotExist(err) {
			return dir, nil
		} else if err != nil {
			return "", err
		}
	}
	return "", fmt.Errorf("%[1]s1 to %[1]s%[2]d already hold former stores: search them with quorate store salvage, and then move them away", prefix, maxKept)
}

// nextKept returns the directory for the data that a snapshot with holes replaces.
func (s *Store) nextKept() (string, error) {
	dir, err := NextKept(s.fs, s.keptDir()+string(filepath.Separator), "")
	if err != nil {
		err = fmt.Errorf("the snapshot has damaged messages: %w, or delete those messages", err)
	}
	return dir, err
}

// keepReplaced links all messages of the node into keptDir, because no search can prove that they lack the body of
// a hole. The writer must be stopped.
func (s *Store) keepReplaced() error {
	fs, ix, node := s.fs, s.currentIndex(), s.fs.PathDir(s.dir)
	tmp := fs.PathJoin(s.keptDir(), keptTemp)
	if err := fs.RemoveAll(tmp); err != nil {
		return err
	}
	state := fs.PathJoin(tmp, disk.StateDir)
	err := errors.Join(fs.MkdirAll(state, 0o750), linkTree(fs, ix.dir, fs.PathJoin(state, ix.name)), writeCurrent(fs, state, ix.name))
	for _, name := range []string{disk.LogDir, disk.LogDir + disk.DamagedSuffix, disk.StateDir + disk.DamagedSuffix} {
		err = errors.Join(err, linkTree(fs, fs.PathJoin(node, name), fs.PathJoin(tmp, name)))
	}
	dir, full := s.nextKept()
	if err = errors.Join(err, full, disk.SyncDir(fs, tmp)); err != nil {
		return err
	}
	s.log.Warn("The snapshot has damaged messages: this node keeps its former data until they are repaired or deleted", "directory", dir)
	return errors.Join(fs.Rename(tmp, dir), disk.SyncDir(fs, s.keptDir()), disk.SyncDir(fs, node))
}

// linkTree durably links a file or directory, if it exists. A link also preserves a file that cannot be read.
func linkTree(fs vfs.FS, from, to string) error {
	info, err := fs.Stat(from)
	switch name := fs.PathBase(from); {
	case err != nil, name == "LOCK", name == "lost+found", strings.HasSuffix(name, ".tmp"):
	case info.IsDir():
		return linkDir(fs, from, to)
	case !strings.HasPrefix(name, catalogManifest) || vfs.Copy(fs, from, to) != nil: // Pebble still appends to the manifest
		_ = fs.Remove(to) // the link fails if an incomplete copy remains
		err = vfs.LinkOrCopy(fs, from, to)
	}
	if isNotExist(err) {
		return nil
	}
	return err
}

// linkDir repeats its work until no compaction has changed the directory, so that the manifest matches the tables.
func linkDir(fs vfs.FS, from, to string) error {
	for linked := []string(nil); ; {
		names, err := fs.List(from)
		if err = errors.Join(err, fs.MkdirAll(to, 0o750)); err != nil {
			return err
		}
		if slices.Sort(names); slices.Equal(names, linked) {
			return disk.SyncDir(fs, to)
		}
		for _, name := range names {
			if _, done := slices.BinarySearch(linked, name); done && !strings.HasPrefix(name, catalogManifest) {
				continue
			}
			if err := linkTree(fs, fs.PathJoin(from, name), fs.PathJoin(to, name)); err != nil {
				return err
			}
		}
		linked = names
	}
}

// releaseKept removes the kept data once the state has no hole, not even in the bin.
func (p *holePass) releaseKept() {
	s := p.s
	_, absent := s.fs.Stat(s.keptDir())
	if absent != nil || p.remain || p.ix.name == firstIndex { // the first index follows SetAside, and does not know the holes yet
		return
	}
	_, err := s.atState(func(ix *index, _ metaRecord) error {
		if ix.hasHoles { // from a Restore or a move
			return nil
		}
		return s.fs.RemoveAll(s.keptDir())
	})
	if err != nil {
		s.log.Warn("Cannot remove the data that a snapshot has replaced", "error", err)
	}
}
