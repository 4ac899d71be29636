package node

import (
	"context"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cluster/backup"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/wal"
)

// checkpointDir is the subdirectory of the store directory that holds the checkpoints of running
// backups.
const checkpointDir = "copies"

// newBackupKeeper returns the backup.Keeper through which the running node is backed up.
func (n *Node) newBackupKeeper() *backup.Keeper {
	return backup.NewKeeper(backup.KeeperConfig{
		FS: n.env.FS, Dir: filepath.Join(n.cfg.Store.Dir, checkpointDir), State: backupState{n}, Log: n.replica,
		About: n.backupInfo, Near: n.caughtUp, Now: n.env.Now, Logger: n.log,
	})
}

// backupState refuses the checkpoint of a node that has lost data, has diverged or is being restored. Its records would pass
// the verification of a backup, which would then replace the more recent backups.
type backupState struct{ n *Node }

func (b backupState) CheckpointBeside(ctx context.Context, dir string) (wal.Index, uint64, []byte, error) {
	st := b.n.replica.Status()
	wait, cancel := context.WithTimeout(ctx, timing.Timeout(3*time.Second))
	defer cancel()
	// A restored standalone node serves for up to a second before its state names the new cluster.
	for st.Role == replica.Leader && !st.Alone && b.n.restoring(&st) && timing.Sleep(wait, 50*time.Millisecond) == nil {
		st = b.n.replica.Status()
	}
	problem := st.Damage
	switch {
	case errors.Is(st.Failed, replica.ErrDiverged):
		problem = st.Failed.Error()
	case b.n.repair.aside.Load():
		problem = b.n.damage().Problem
	case b.n.restoring(&st):
		problem = "it is joining, or was restored or recovered and does not serve yet"
	}
	if problem != "" {
		return 0, 0, nil, fmt.Errorf("use another node, because this one lacks data of the cluster: %s", problem)
	}
	at, term, membership, err := b.n.store.CheckpointBeside(ctx, dir)
	if separators := b.n.cfg.Messaging.Virtual.PathSeparators; err == nil && separators != "" {
		err = disk.ReplaceFile(b.n.env.FS, dir, disk.SeparatorsFile, []byte(separators), "backup")
	}
	return at, term, membership, err
}

// backupInfo returns the broker, node, version and cluster that identify a backup of this node.
func (n *Node) backupInfo() backup.Shot {
	st := n.replica.Status()
	s := backup.Shot{Broker: n.cfg.BrokerName, Node: st.MemberName, Version: n.version}
	if st.Table != nil {
		s.Cluster = hex.EncodeToString(st.Table.Cluster[:])
	}
	return s
}

// caughtUp reports whether this node receives committed entries without delay. A standby site replaces its
// data once a restored node does.
func (n *Node) caughtUp() bool {
	st := n.replica.Status()
	_, term, _ := n.store.Applied() // a new master may still be applying the entries of earlier terms
	return st.Leader != 0 && term == st.Term && st.Behind == "" && n.replica.Current() && st.Failed == nil && !n.restoring(&st)
}

// restoring reports whether this node names a cluster that has not served yet, or whose state it lacks.
func (n *Node) restoring(st *replica.Status) bool {
	_, _, membership := n.store.Applied()
	cluster, _ := replica.ClusterOf(membership) // an empty state matches no cluster
	return st.Alone && st.Chosen || st.Table != nil && cluster != st.Table.Cluster
}

// Copies implements model.Copied.
func (n *Node) Copies() backup.Source { return n.backups }

// reportedBackup returns the receipt of the latest backup for this node's reports, or "".
func (n *Node) reportedBackup() string {
	if n.backups == nil || n.backups.Latest() == nil { // the replica is opened before the keeper
		return ""
	}
	text, _ := json.Marshal(n.backups.Latest())       // the keeper has stored it as JSON
	return base64.RawStdEncoding.EncodeToString(text) // a comma would end the part
}

// adoptBackups keeps the latest receipt that any node reports, until ctx is done.
func (n *Node) adoptBackups(ctx context.Context) error {
	const period = 250 * time.Millisecond
	for timing.Sleep(ctx, period) == nil {
		for _, p := range n.replica.Status().Peers {
			var r backup.Receipt
			text, err := base64.RawStdEncoding.DecodeString(reported(p.Settings, partBackup))
			if err != nil || json.Unmarshal(text, &r) != nil { // the peer knows no backup
				continue
			}
			if err := n.backups.Adopt(&r); err != nil {
				n.log.Warn("Cannot store the record of the latest backup", "error", err)
			}
		}
	}
	return nil
}
