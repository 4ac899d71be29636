package site

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/atomicfile"
	"github.com/quorate/quorate/replica"
	"github.com/quorate/quorate/replica/seat"
	"github.com/quorate/quorate/wal"
)

// A Succession says where one cluster took the place of another one.
type Succession struct {
	Cluster  [16]byte  `json:"cluster"`  // the former one
	Position wal.Index `json:"position"` // its last entry that had arrived
	Term     uint64    `json:"term"`
	Time     time.Time `json:"time"`
}

const succeededFile = "FOLLOWED"

// Member reports whether a directory is that of a node of a cluster, also while its store is being put
// aside. Such a one does not follow.
func Member(disk vfs.FS, dir string) (bool, error) {
	if _, err := disk.Stat(disk.PathJoin(dir, replica.Leaving)); err == nil {
		return true, nil
	}
	_, err := seat.LoadIdentity(disk, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return true, err
}

// Promote makes what has come the store of a new cluster, which this node founds when it starts
// next. Run must have returned. The follower is closed.
func (f *Follower) Promote() (s Succession, err error) {
	if f.store == nil {
		return s, errors.New("nothing has come from the other cluster yet: there is nothing to go on with")
	}
	at, term, membership := f.store.Applied()
	s = Succession{Position: at, Term: term, Time: f.cfg.Now()}
	if s.Cluster, err = replica.ClusterOf(membership); err != nil {
		return s, err
	}
	if err := f.closeStore(); err != nil {
		return s, err
	}
	// Before something is written: it may be what fills the disk.
	if err := f.cfg.FS.RemoveAll(f.path(arrivingDir)); err != nil {
		f.cfg.Logger.Warn("What had come of a checkpoint is still there", "directory", f.path(arrivingDir), "error", err)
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

// Succeeded returns where the cluster of a node took the place of another one; nil if it did not.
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
