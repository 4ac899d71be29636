package standby

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/scrub"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

// A Succession records the point at which a promoted standby site replaced the former cluster.
type Succession struct {
	Cluster   [16]byte  `json:"cluster"`  // ID of the former cluster
	Position  wal.Index `json:"position"` // last entry replicated from the former cluster
	Term      uint64    `json:"term"`
	Time      time.Time `json:"time"`
	Unchecked bool      `json:"unchecked,omitempty"` // CheckMessages had not succeeded, so earlier messages may be missing
	Landmark  string    `json:"landmark,omitempty"`  // of Position, as a replica.Landmark; a stored record may lack it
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

// CanPromote returns an error if the node has no data to promote, or could not start with the files on
// its disk. It starts the repair of the damage that it finds. It may be called during Run.
func (f *Follower) CanPromote() error {
	f.mu.Lock()
	s, log, synced := f.store, f.log, f.synced
	f.mu.Unlock()
	var err error
	if s != nil {
		if err = f.checkRestart(s, log, synced); err == nil {
			return nil
		}
	}
	f.mu.Lock()
	checked, st := s != nil && s == f.store, f.st // a checkpoint may have replaced the files during the check
	f.mu.Unlock()
	if checked && (errors.Is(err, store.ErrCorrupt) || errors.Is(err, wal.ErrCorrupt)) {
		f.Damaged(err)
	}
	switch damage := f.damage(); {
	case damage != "":
		return fmt.Errorf("its data is damaged (%s): wait for the repair, promote another standby node, or restore a backup", damage)
	case checked:
		return fmt.Errorf("its files cannot be read: %w", err)
	case st.Position > 0:
		return errors.New("it is installing a checkpoint: try again")
	}
	return errors.New("it has not received any data from the primary site yet")
}

// CheckMessages reads the store at full speed, and returns an error if a message may be damaged. It starts the repair.
// The log does not count: CanPromote reads the entries that the store still needs.
func (f *Follower) CheckMessages(ctx context.Context) error {
	f.mu.Lock()
	s := f.store
	f.mu.Unlock()
	if s == nil {
		return errNoStore
	}
	var damage error
	err := s.Scrub(ctx, scrub.NewPass(ctx, math.MaxInt64, func(path string, err error) {
		damage = cmp.Or(damage, fmt.Errorf("%s is damaged", path))
		f.Damaged(fmt.Errorf("%s: %w", path, err))
	}))
	if known := s.Damage().Problem; known != "" { // the store may have replaced the file, and left holes for its bodies
		err = errors.New(known)
	}
	f.intact.Store(damage == nil && err == nil)
	return cmp.Or(damage, err)
}

// checkRestart reads the catalog and the metadata of the store, and the entries up to last that are not in its tables yet.
// Damaged messages do not count, because the promoted node serves the others.
func (f *Follower) checkRestart(s *store.Store, log *wal.Log, last wal.Index) error {
	ctx := context.Background()
	var damage error
	pass := scrub.NewPass(ctx, checkpointRate, func(path string, err error) { damage = fmt.Errorf("%w: %s: %w", store.ErrCorrupt, path, err) })
	if err := s.ScrubCatalog(ctx, pass); err != nil || damage != nil {
		return cmp.Or(damage, err)
	}
	for at := s.Low(); at < last; at = max(at, s.Low()) {
		term, _ := log.Term(at) // after an error, no entry follows
		entries, err := wal.ReadAfter(f.cfg.FS, f.path(disk.LogDir), at, term, 16<<20)
		if len(entries) == 0 && s.Low() <= at { // otherwise Run may have truncated the log
			return cmp.Or(err, fmt.Errorf("%w: entry %d is unreadable", wal.ErrCorrupt, at+1))
		}
		at += wal.Index(len(entries))
	}
	return nil
}

// Promote turns the replicated data into the store of a new cluster, which this node bootstraps at
// its next start. Run must have returned. Promote gives up the messages in missing files, and closes the follower's store and log.
func (f *Follower) Promote() (s Succession, err error) {
	if err := f.CanPromote(); err != nil {
		return s, fmt.Errorf("this node cannot be promoted: %w", err)
	}
	s = Succession{Position: f.log.LastIndex(), Time: f.cfg.Now(), Unchecked: !f.intact.Load()} // a damaged store may not have applied all entries
	if s.Term, err = f.log.Term(s.Position); err != nil {
		return s, err
	}
	history, _ := f.checkpointHistory() // without it, the landmark may be earlier
	s.Landmark = replica.LandmarkAt(f.log, history, s.Position).String()
	applied, _, membership := f.store.Applied()
	if s.Cluster, err = replica.ClusterOf(membership); err != nil {
		return s, err
	}
	var fatal []string // files that would fail the promoted store too
	if f.store.Failed() != nil {
		fatal = f.store.DamagedFiles()
	}
	if err := f.closeStore(); err != nil {
		return s, err
	}
	// Remove any partial checkpoint before writing, because it may have filled the disk.
	if err := f.removeCheckpoint(); err != nil {
		f.cfg.Logger.Warn("Cannot remove a partially transferred checkpoint", "directory", f.path(arrivingDir), "error", err)
	}
	if err = store.GiveUpMissing(f.path(disk.StateDir), f.cfg.Store, fatal...); err == nil && (applied < s.Position || fatal != nil) {
		err = f.replayAlone()
	}
	if err != nil {
		return s, fmt.Errorf("this node remains a standby, because it could not start as a member (%w): start it and wait for the repair, promote another standby node, or restore a backup", err)
	}
	if err := errors.Join(f.cfg.FS.RemoveAll(f.path(primaryFile)), f.cfg.FS.RemoveAll(f.path(historyFile))); err != nil {
		return s, err
	}
	text, err := json.Marshal(s)
	if err != nil {
		return s, err
	}
	if err := disk.ReplaceFile(f.cfg.FS, f.cfg.Dir, succeededFile, text, vfs.DiskWriteCategory("site")); err != nil {
		return s, err
	}
	if err := replica.Refound(f.cfg.FS, f.cfg.Dir, s.Cluster); err != nil {
		return s, err
	}
	return s, nil
}

// replayAlone applies the log to the closed store as a member without peers would, while the promotion can still fail.
func (f *Follower) replayAlone() error {
	err := f.openFiles(func() []store.Peer { return nil })
	if err == nil {
		err = cmp.Or(replica.Replay(f.log, f.store, f.log.LastIndex()), f.store.Failed())
	}
	return errors.Join(err, f.closeStore())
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
