package recovery

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

// A Store describes one surviving store.
type Store struct {
	Directory string `json:"directory"`
	Node      string `json:"node,omitempty"`
	Term      uint64 `json:"term,omitempty"`    // term of the last log entry
	Entry     uint64 `json:"entry,omitempty"`   // index of the last log entry
	Trouble   string `json:"trouble,omitempty"` // why the store cannot be used at all
	Damage    string `json:"damage,omitempty"`  // why only a part of the log can be read

	IndexDamage string `json:"indexDamage,omitempty"` // why stored messages may be unreadable

	survivor   *replica.Survivor
	damagedLog string // directory of the damaged log
	diverged   bool
}

// inspect reads the identity, the log and the index of a locked store. It records problems in the result.
func inspect(fsys FS, dir string) *Store {
	s := &Store{Directory: dir}
	var err error
	if s.survivor, err = replica.Survey(fsys, dir); err != nil {
		s.Trouble = err.Error()
		return s
	}
	s.Node = s.survivor.Identity.MemberName
	if _, s.diverged, err = replica.Diverged(fsys, dir); err != nil {
		s.Trouble = err.Error()
		return s
	}
	log, err := replica.VerifyLog(fsys, dir)
	if errors.Is(err, wal.ErrCorrupt) {
		s.Damage, s.damagedLog = err.Error(), filepath.Join(dir, disk.LogDir)
		if s.survivor.Identity.Cluster == [16]byte{} {
			s.damagedLog = cmp.Or(replica.LostLog(fsys, dir), s.damagedLog)
		}
	} else if err != nil {
		s.Trouble = err.Error()
	}
	s.Entry, s.Term = uint64(log.Last), log.Term
	var applied wal.Index
	if index := filepath.Join(dir, disk.StateDir); !store.LacksIndex(fsys, index) {
		if err := store.Verify(fsys, index, io.Discard); err != nil {
			s.IndexDamage, _, _ = strings.Cut(err.Error(), "\n")
		}
		if applied, err = store.AppliedIndex(fsys, index); err != nil {
			return s // Verify has reported the unreadable index
		}
	}
	switch {
	case s.Damage != "" || s.Trouble != "" || log.Last == 0:
	case log.First > max(applied, 1)+1: // the bootstrap has no log entry
		s.Damage = fmt.Sprintf("the index ends at entry %d, but the log starts at entry %d", applied, log.First)
		if s.damagedLog = filepath.Join(dir, disk.LogDir); applied == 0 {
			s.Trouble, s.Damage = s.Damage, ""
		}
	case applied > log.Last && !exists(fsys, filepath.Join(dir, installFile)): // a store may have no watermark that shows a shortened log
		s.Damage = fmt.Sprintf("the log ends at entry %d, but the index has entry %d", log.Last, applied)
	}
	return s
}

// recoveredFrom reports whether an earlier recovery created s from one of the stores in all. An operator
// may repeat a recovery without knowing that the first run completed.
func (s *Store) recoveredFrom(all []*Store) bool {
	return s.survivor != nil && s.survivor.Chosen && slices.ContainsFunc(all, func(o *Store) bool {
		return o.survivor != nil && membership.Succeeds(s.survivor.Identity.Cluster, o.survivor.Identity.Cluster)
	})
}

// openLog opens the copy of the store's log in dir. If the log is damaged, openLog first replaces
// the copy with the entries that are still readable. The arguments after and term identify the last
// entry that the store's index already contains, and only later entries are salvaged.
func (s *Store) openLog(disk FS, dir string, after wal.Index, term uint64) (*wal.Log, error) {
	if s.damagedLog != "" {
		if err := disk.RemoveAll(dir); err != nil {
			return nil, err
		}
		if _, err := wal.Salvage(disk, s.damagedLog, dir, after, term); err != nil {
			return nil, err
		}
	}
	return wal.Open(dir, wal.Options{FS: disk})
}

// measure sets Term and Entry of each store whose log does not show its last entry. Such a log is damaged,
// empty, or being replaced by a snapshot. The store may still be more up to date than all the others.
// A single store needs no comparison and is skipped.
func measure(disk FS, all []*Store) error {
	for _, s := range all {
		empty := s.Damage == "" && s.Entry == 0
		uncertain := s.Damage != "" || empty || exists(disk, filepath.Join(s.Directory, installFile))
		if !uncertain || s.Trouble != "" || len(all) == 1 {
			continue
		}
		fresh, err := copyStore(disk, s.Directory)
		if err == nil {
			_, err = newReport(disk, s, fresh, all)
		}
		if err != nil && empty { // the node may never have joined
			s.Trouble, err = "no usable data: "+err.Error(), nil
		}
		if err = errors.Join(err, discardCopy(disk, s.Directory)); err != nil {
			return fmt.Errorf("%s cannot be read; omit it to continue with the other stores: %w", s.Directory, err)
		}
	}
	return nil
}

// checkSameCluster rejects stores of different clusters and diverged stores, because their log positions
// cannot be compared.
func checkSameCluster(all []*Store) error {
	var first *Store
	for _, s := range all {
		if s.Trouble != "" || s.survivor.Identity.Cluster == [16]byte{} {
			continue
		}
		if first == nil {
			first = s
		}
		a, b := first.survivor.Identity.Cluster, s.survivor.Identity.Cluster
		switch {
		case membership.Succeeds(a, b):
			return replacedError(s, first)
		case membership.Succeeds(b, a):
			return replacedError(first, s)
		case a != b:
			return fmt.Errorf("%s and %s belong to different clusters: specify only stores of the same cluster", first.Directory, s.Directory)
		case s.diverged && len(all) > 1:
			return fmt.Errorf("%s has diverged from its cluster: omit it, and run quorate store salvage on it after the recovery", s.Directory)
		}
	}
	return nil
}

func replacedError(old, successor *Store) error {
	return fmt.Errorf("%s belongs to a cluster that an earlier recovery replaced, and %s belongs to the new cluster: omit the first store", old.Directory, successor.Directory)
}
