package node

import (
	"encoding/hex"
	"path/filepath"

	"github.com/quorate/quorate/backup"
)

// checkpointDir is the subdirectory of the store directory that holds the checkpoints of running
// backups.
const checkpointDir = "copies"

// newBackupKeeper returns the backup.Keeper through which the running node is backed up.
func (n *Node) newBackupKeeper() *backup.Keeper {
	return backup.NewKeeper(backup.KeeperConfig{
		FS: n.env.FS, Dir: filepath.Join(n.cfg.Store.Dir, checkpointDir), State: n.store, Log: n.replica,
		About: n.backupInfo, Near: n.caughtUp, Short: func() bool { return n.space.available.Load() <= 0 }, Now: n.env.Now, Logger: n.log,
	})
}

// backupInfo returns the broker, node, version and cluster that identify a backup of this node.
func (n *Node) backupInfo() backup.Shot {
	st := n.replica.Status()
	s := backup.Shot{Broker: n.cfg.BrokerName, Node: st.Seat, Version: n.version}
	if st.Table != nil {
		s.Cluster = hex.EncodeToString(st.Table.Cluster[:])
	}
	return s
}

// caughtUp reports whether this node receives committed entries without delay.
func (n *Node) caughtUp() bool {
	st := n.replica.Status()
	return st.Leader != 0 && st.Behind == "" && st.Failed == nil
}

// Copies implements model.Copied.
func (n *Node) Copies() backup.Source { return n.backups }
