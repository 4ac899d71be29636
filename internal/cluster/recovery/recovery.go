// Package recovery creates a new cluster from the most up-to-date surviving store, after a majority
// of the nodes has been lost. It also inspects and compares the stores of stopped nodes.
//
// A recovery has three steps:
//
//  1. Resume completes or undoes an earlier recovery that was interrupted.
//  2. Prepare chooses the best store, copies it, and reports which data may be lost.
//  3. Plan.Commit gives the copy a new cluster identity and swaps it with the old store.
//
// The process may crash or lose power at any point. After the next Resume, the directory holds either
// the complete old store or the complete new store, and until then no node opens an incomplete store.
// swap.go describes the protocol. The package prints nothing.
package recovery

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"runtime"
	"slices"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/storage/disk"
)

// Resume cleans up after an interrupted recovery of one of the store directories. If that recovery had
// started its swap, Resume completes the swap and returns the directory. Otherwise it removes leftover
// copies and returns "".
func Resume(disk FS, dirs []string) (completed string, err error) {
	for _, dir := range dirs {
		if isLeftover(disk, dir) {
			return "", fmt.Errorf("%s was left by an interrupted command: run that command again with the node's own store directory", dir)
		}
	}
	for _, dir := range dirs {
		if err := checkUnused(disk, dir); err != nil {
			return "", err
		}
		done, err := resume(disk, dir)
		if err != nil {
			return "", err
		}
		if done {
			return dir, nil
		}
	}
	return "", nil
}

// checkUnused returns an error if the store is locked. The lock may belong to another recovery that
// is waiting for the operator's confirmation, and the copy made by that recovery must not be
// removed as a leftover.
func checkUnused(fsys FS, dir string) error {
	if !exists(fsys, filepath.Join(dir, disk.LogDir)) {
		return nil // an interrupted swap has moved the store
	}
	release, err := Lock(fsys, dir)
	if err != nil {
		return err
	}
	return release()
}

// A DoneError reports that an earlier recovery has already created the store in Dir from one of the other stores.
type DoneError struct{ Dir string }

// Error implements error.
func (e *DoneError) Error() string {
	return fmt.Sprintf("%s already holds the store of the new cluster: start its node", e.Dir)
}

// A Plan is a recovery that is prepared but not yet carried out. It holds the locks of all its stores.
// The caller calls either Commit or Discard, and then Close.
type Plan struct {
	Report *Report

	disk     FS
	best     *Store
	releases []func() error
}

// Prepare locks the stores in dirs, which must not be empty, and copies the most up-to-date store.
// It returns a *DoneError if there is nothing left to do, and a *LockError if a store cannot be locked.
func Prepare(disk FS, dirs []string) (*Plan, error) {
	p := &Plan{disk: disk}
	if err := p.prepare(dirs); err != nil {
		p.Close()
		return nil, err
	}
	return p, nil
}

func (p *Plan) prepare(dirs []string) error {
	all := make([]*Store, 0, len(dirs))
	for _, dir := range dirs {
		release, err := Lock(p.disk, dir)
		if err != nil {
			return err
		}
		p.releases = append(p.releases, release)
		all = append(all, inspect(p.disk, dir))
	}
	if err := measure(p.disk, all); err != nil {
		return err
	}
	if i := slices.IndexFunc(all, func(s *Store) bool { return s.recoveredFrom(all) }); i >= 0 {
		return &DoneError{all[i].Directory}
	}
	if err := checkSameCluster(all); err != nil {
		return err
	}
	p.best = slices.MaxFunc(all, func(a, b *Store) int {
		return cmp.Or(cmp.Compare(b.Trouble, a.Trouble), cmp.Compare(a.Term, b.Term), cmp.Compare(a.Entry, b.Entry),
			cmp.Compare(b.IndexDamage, a.IndexDamage), cmp.Compare(b.Damage, a.Damage))
	})
	if p.best.Trouble != "" {
		return fmt.Errorf("%s cannot be used: %s", p.best.Directory, p.best.Trouble)
	}
	fresh, err := copyStore(p.disk, p.best.Directory)
	if err == nil {
		p.Report, err = newReport(p.disk, p.best, fresh, all)
	}
	if err != nil {
		return errors.Join(err, p.Discard())
	}
	if lost := p.Report.lost; lost > 0 {
		p.best.IndexDamage = fmt.Sprintf("%d messages are unreadable, and are lost unless they were consumed: %s", lost, p.best.IndexDamage)
	}
	return nil
}

// Commit replaces the best store with the store of a new cluster. It returns the new path of the old store.
func (p *Plan) Commit() (old string, err error) {
	if err := replica.Refound(p.disk, newDir(p.disk, p.best.Directory), p.best.survivor.Identity.Cluster); err != nil {
		return "", err
	}
	if runtime.GOOS == "windows" {
		// Windows cannot rename a directory with an open file, such as the lock. For the same reason,
		// the swap fails if a node opens the store now.
		p.Close()
	}
	return swap(p.disk, p.best.Directory)
}

// Discard removes the copy that Prepare made.
func (p *Plan) Discard() error { return discardCopy(p.disk, p.best.Directory) }

// Close unlocks the stores.
func (p *Plan) Close() {
	for _, release := range p.releases {
		_ = release() // the lock file holds no data
	}
	p.releases = nil
}
