package node

import (
	"context"
	"math"
)

// recordHistory samples the node for the console's charts until ctx is done.
func (n *Node) recordHistory(ctx context.Context) error {
	n.model.RecordHistory(ctx, n.replica.Broadcast)
	return nil
}

// PeerDiskRoom implements model.DiskReporter.
func (n *Node) PeerDiskRoom() map[string]int64 {
	room := map[string]int64{}
	for _, p := range n.replica.Status().Peers {
		if p.Up && p.Reported && p.Disk.Room != -1 && p.Disk.Room != math.MaxInt64 { // neither failed nor unknown
			room[p.MemberName] = max(p.Disk.Room, 0)
		}
	}
	return room
}
