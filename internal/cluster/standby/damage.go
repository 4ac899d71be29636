package standby

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/cluster/backup"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/scrub"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

// ErrRepaired is returned by Run after it has replaced damaged data with a checkpoint. The process must
// restart, because a failed store does not release its resources.
var ErrRepaired = errors.New("the damaged data was replaced")

var errNoStore = errors.New("this node has no open store")

// primaryFile holds the ID of the replicated cluster, for the case that the store cannot be opened.
const primaryFile = "PRIMARY"

// Scrub reads the store and the log, and reports the damaged files to p.
func (f *Follower) Scrub(ctx context.Context, p *scrub.Pass) error {
	f.mu.Lock()
	s, log := f.store, f.log
	f.mu.Unlock()
	if s == nil {
		return errNoStore
	}
	if err := s.Scrub(ctx, p); err != nil {
		return err
	}
	return log.Scrub(p)
}

// Damaged makes Run replace the data with a checkpoint. The data is kept until the checkpoint has
// arrived, because the primary site may be lost in the meantime.
func (f *Follower) Damaged(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.st.Damage == "" {
		f.st.Damage = err.Error()
		f.cfg.Logger.Error("The data of this standby node is damaged: replacing it from the primary site", "error", err)
	}
}

// unreachablePeers makes the store record damage instead of failing, and declare no message lost.
func unreachablePeers() []store.Peer {
	return []store.Peer{func(context.Context, []byte) ([]byte, error) { return nil, store.ErrClosed }}
}

func (f *Follower) damage() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.st.Damage
}

// unlessDamage returns err, unless it means that the data is damaged. It then starts the repair.
func (f *Follower) unlessDamage(err error) error {
	if !errors.Is(err, store.ErrCorrupt) && !errors.Is(err, wal.ErrCorrupt) {
		return err
	}
	f.Damaged(err)
	if f.store == nil || !errors.Is(err, f.store.Failed()) || f.store.Damage().Files == 0 { // otherwise a promotion can give up the files
		_ = f.closeStore() // its error repeats the damage
	}
	return nil
}

// recordPrimary writes primaryFile from the open store.
func (f *Follower) recordPrimary() error {
	_, _, membership := f.store.Applied()
	cluster, err := replica.ClusterOf(membership)
	if id := hex.EncodeToString(cluster[:]); err == nil && id != f.primary {
		f.primary = id
		err = disk.ReplaceFile(f.cfg.FS, f.cfg.Dir, primaryFile, []byte(id), vfs.DiskWriteCategory("site"))
	}
	return err
}

// recordedPrimary returns the contents of primaryFile, or "" if it is unreadable.
func (f *Follower) recordedPrimary() string {
	file, err := f.cfg.FS.Open(f.path(primaryFile))
	if err != nil {
		return ""
	}
	defer file.Close()
	id, _ := io.ReadAll(io.LimitReader(file, 64)) // a partial ID matches no cluster
	return string(id)
}

// repair replaces the damaged data, if l has the current data of the same cluster.
func (f *Follower) repair(ctx context.Context, l *Leader) error {
	if f.log != nil { // the node may have diverged
		if _, err := f.read(ctx, l); err != nil && !needsCheckpoint(err) {
			return err
		}
	}
	switch part, err := l.Log(ctx, unreachableIndex, ""); {
	case err != nil:
		return err
	case part.Stale:
		return errStale
	case f.primary == "" || !backup.DescendsFrom(part.Cluster, f.primary):
		return fmt.Errorf("the damaged data may belong to another cluster, and may be its only copy: stop this node, move the contents of %s away, and start the node", f.cfg.Dir)
	}
	return f.fetchCheckpoint(ctx, l, "the data is damaged")
}
