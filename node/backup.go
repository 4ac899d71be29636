package node

import (
	"encoding/hex"
	"path/filepath"

	"github.com/quorate/quorate/backup"
)

// copiesDir has checkpoints that are being copied, in the store's directory.
const checkpointDir = "copies"

// newCopies returns what lets this node be copied while it runs.
func (n *Node) newBackupKeeper() *backup.Keeper {
	return backup.NewKeeper(backup.KeeperConfig{
		FS: n.env.FS, Dir: filepath.Join(n.cfg.Store.Dir, checkpointDir), State: n.store, Log: n.replica,
		About: n.backupInfo, Near: n.caughtUp, Short: func() bool { return n.space.available.Load() <= 0 }, Now: n.env.Now, Logger: n.log,
	})
}

// aboutCopy says what a copy of this node is one of.
func (n *Node) backupInfo() backup.Shot {
	st := n.replica.Status()
	s := backup.Shot{Broker: n.cfg.BrokerName, Node: st.Seat, Version: n.version}
	if st.Table != nil {
		s.Cluster = hex.EncodeToString(st.Table.Cluster[:])
	}
	return s
}

// near reports whether this node hears at once of what is committed.
func (n *Node) caughtUp() bool {
	st := n.replica.Status()
	return st.Leader != 0 && st.Behind == "" && st.Failed == nil
}

// Copies implements model.Copied.
func (n *Node) Copies() backup.Source { return n.backups }
