package node

import (
	"encoding/hex"
	"path/filepath"

	"github.com/quorate/quorate/backup"
)

// copiesDir has checkpoints that are being copied, in the store's directory.
const copiesDir = "copies"

// newCopies returns what lets this node be copied while it runs.
func (n *Node) newCopies() *backup.Keeper {
	return backup.NewKeeper(backup.KeeperConfig{
		FS: n.world.FS, Dir: filepath.Join(n.cfg.Store.Dir, copiesDir), State: n.store, Log: n.replica,
		About: n.aboutCopy, Near: n.near, Short: func() bool { return n.room.left.Load() <= 0 }, Now: n.world.Now, Logger: n.log,
	})
}

// aboutCopy says what a copy of this node is one of.
func (n *Node) aboutCopy() backup.Shot {
	st := n.replica.Status()
	s := backup.Shot{Broker: n.cfg.BrokerName, Node: st.Seat, Version: n.version}
	if st.Table != nil {
		s.Cluster = hex.EncodeToString(st.Table.Cluster[:])
	}
	return s
}

// near reports whether this node hears at once of what is committed.
func (n *Node) near() bool {
	st := n.replica.Status()
	return st.Leader != 0 && st.Behind == "" && st.Failed == nil
}

// Copies implements model.Copied.
func (n *Node) Copies() backup.Source { return n.copies }
