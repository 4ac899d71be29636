package site

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/atomicfile"
	"github.com/quorate/quorate/internal/scrub"
	"github.com/quorate/quorate/internal/storedir"
	"github.com/quorate/quorate/replica"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/wal"
)

// A Succession records the point at which a promoted standby site replaced the former cluster.
type Succession struct {
	Cluster  [16]byte  `json:"cluster"`  // ID of the former cluster
	Position wal.Index `json:"position"` // last entry replicated from the former cluster
	Term     uint64    `json:"term"`
	Time     time.Time `json:"time"`
}

const succeededFile = "FOLLOWED"

// Member reports whether dir belongs to a member of a cluster, even while its store is being moved
// aside. A member does not act as a standby site.
func Member(disk vfs.FS, dir string) (bool, error) {
	if _, err := disk.Stat(disk.PathJoin(dir, replica.Leaving)); err == nil {
		return true, nil
	}
	_, err := replica.Survey(disk, dir)
	return !errors.Is(err, fs.ErrNotExist), nil // opening the member reports or repairs any other error
}

// CanPromote returns an error if the node has no data to promote, or knows of damage with which it
// could not start. It may be called during Run.
func (f *Follower) CanPromote() error {
	f.mu.Lock()
	s, log, st := f.store, f.log, f.st
	f.mu.Unlock()
	switch {
	case s != nil && (st.Damage == "" || f.canRestart(s, log)):
		return nil
	case st.Damage != "":
		return fmt.Errorf("its data is damaged (%s): wait for the repair, promote another standby node, or restore a backup", st.Damage)
	case st.Position > 0:
		return errors.New("it is installing a checkpoint: try again")
	}
	return errors.New("it has not received any data from the primary site yet")
}

// canRestart reports whether the disk has the catalog and the metadata of the store, and the entries that are not in its tables yet.
// Damaged messages do not count, because the promoted node serves the others.
func (f *Follower) canRestart(s *store.Store, log *wal.Log) bool {
	ctx, intact := context.Background(), true
	if s.ScrubCatalog(ctx, scrub.NewPass(ctx, checkpointRate, func(string, error) { intact = false })) != nil {
		return false
	}
	for at := s.Low(); intact && at < log.LastIndex(); {
		term, _ := log.Term(at) // after an error, no entry follows
		entries, err := wal.ReadAfter(f.cfg.FS, f.path(storedir.Log), at, term, 16<<20)
		at, intact = at+wal.Index(len(entries)), err == nil && len(entries) > 0
	}
	return intact
}

// Promote turns the replicated data into the store of a new cluster, which this node bootstraps at
// its next start. Run must have returned. Promote closes the follower's store and log.
func (f *Follower) Promote() (s Succession, err error) {
	if err := f.CanPromote(); err != nil {
		return s, fmt.Errorf("this node cannot be promoted: %w", err)
	}
	at, term, membership := f.store.Applied()
	s = Succession{Position: at, Term: term, Time: f.cfg.Now()}
	if s.Cluster, err = replica.ClusterOf(membership); err != nil {
		return s, err
	}
	if err := f.closeStore(); err != nil {
		return s, err
	}
	// Remove any partial checkpoint before writing, because it may have filled the disk.
	if err := f.removeCheckpoint(); err != nil {
		f.cfg.Logger.Warn("Cannot remove a partially transferred checkpoint", "directory", f.path(arrivingDir), "error", err)
	}
	if err := f.cfg.FS.RemoveAll(f.path(primaryFile)); err != nil {
		return s, err
	}
	text, err := json.Marshal(s)
	if err != nil {
		return s, err
	}
	if err := atomicfile.Replace(f.cfg.FS, f.cfg.Dir, succeededFile, text, vfs.DiskWriteCategory("site")); err != nil {
		return s, err
	}
	if err := replica.Refound(f.cfg.FS, f.cfg.Dir, s.Cluster); err != nil {
		return s, err
	}
	return s, nil
}

// Succeeded returns the Succession recorded in dir, or nil if the node was never promoted.
func Succeeded(disk vfs.FS, dir string) (*Succession, error) {
	f, err := disk.Open(disk.PathJoin(dir, succeededFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(f)
	if err = errors.Join(err, f.Close()); err != nil {
		return nil, err
	}
	s := &Succession{}
	if err := json.Unmarshal(text, s); err != nil {
		return nil, fmt.Errorf("%s: %w", succeededFile, err)
	}
	return s, nil
}
