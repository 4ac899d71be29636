package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/replica"
	"github.com/quorate/quorate/replica/seat"
)

// A node keeps a part of its disk for itself: for the log, for what is on its way to the
// index, and for compactions, without which nothing that is consumed gives room back.
// Clients may fill the rest. Every node looks at its own disk and tells the others what
// is left; the master holds senders back when a disk comes to its end.

// roomEvery is how often a node looks at its disk: a fast sender brings some ten
// megabytes meanwhile.
const (
	roomEvery = 100 * time.Millisecond
	usedEvery = 10
)

// room is what a node knows of its own disk.
type room struct {
	left  atomic.Int64 // bytes that clients may add; math.MaxInt64 where that is not known
	total atomic.Int64 // bytes that the disk has
	log   atomic.Int64 // bytes that the log takes of it
	used  atomic.Int64 // bytes that pending messages and the bin take, as asked once in usedEvery looks
	looks int
	store bool // its identity was there at the last look
	again int  // the look at which it is tried again to hold room, see balance
}

// watchRoom looks at the disk until ctx ends. A disk that hangs keeps one look waiting,
// for which nobody waits.
func (n *Node) watchRoom(ctx context.Context) error {
	tick := time.NewTicker(roomEvery)
	defer tick.Stop()
	looked := make(chan struct{}, 1)
	looking := false
	short := shortage{n: n}
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-looked:
			looking = false
			short.look()
		case <-tick.C:
			if !looking {
				looking = true
				go func() { n.lookAtRoom(); looked <- struct{}{} }()
			}
		}
	}
}

// lookAtRoom finds out how much clients may add to this node's disk.
func (n *Node) lookAtRoom() {
	left := int64(math.MaxInt64)
	n.room.log.Store(n.replica.LogSize())
	if n.room.looks++; n.room.looks%usedEvery == 1 {
		u := n.store.Usage()
		n.room.used.Store(u.Used + u.Bin)
		n.lookForStore()
	}
	if usage, err := n.world.FS.GetDiskUsage(n.cfg.Store.Dir); err == nil && usage.TotalBytes > 0 {
		total := int64(min(usage.TotalBytes, math.MaxInt64))
		n.room.total.Store(total)
		free := int64(min(usage.AvailBytes, math.MaxInt64))
		left = free + n.balance(free, total) - n.reserve(total)
	}
	n.room.left.Store(left)
	n.replica.SetDisk(replica.Disk{Room: left, Used: n.room.used.Load()})
}

// errDeleted is why a node ends its part whose store was deleted or moved away: what it goes on writing is
// in files that nobody will find.
var errDeleted = errors.New("the store was deleted while the node ran")

// lookForStore has the node fail if its store is gone. A master hands over first.
func (n *Node) lookForStore() {
	_, err := seat.LoadIdentity(n.world.FS, n.cfg.Store.Dir)
	gone := n.room.store && errors.Is(err, fs.ErrNotExist)
	switch st := n.replica.Status(); {
	case err == nil:
		n.room.store = true
	case !gone || st.Failed != nil:
	case st.Role == replica.Leader && n.failure() == nil:
		n.fail(errDeleted)
	case st.Role != replica.Leader:
		n.replica.Leave(errDeleted)
	}
}

// spared returns how many free bytes are for the log and the index alone: what the log
// may still grow by, and two generations that are not written yet.
func (n *Node) spared() int64 {
	s := &n.cfg.Store
	spared := max(s.LogLimit-n.room.log.Load(), 0) + s.SegmentSize + 2*s.GenerationSize
	if total := n.room.total.Load(); total > 0 {
		spared = min(spared, total/4)
	}
	return spared
}

// reserve returns how many free bytes clients may not take, of a disk that has total:
// what is spared, and as much as compactions write before they give anything back.
func (n *Node) reserve(total int64) int64 {
	return min(n.spared()+min(total/16, 64<<20), total/3)
}

// roomForClients returns how much senders may add to the disks of the cluster.
func (n *Node) roomForClients() broker.Room {
	own, total := disk{"this node", n.room.left.Load()}, n.room.total.Load()
	least := own
	if st := n.replica.Status(); st.Table != nil {
		least = bounding(own, others(st), st.Table.Replicas/2+1, total/8)
	}
	r := broker.Room{Store: least.left, Where: least.of, Temp: own.left}
	if own.left != math.MaxInt64 {
		r.Temp -= total / 16 // a backlog that is not persistent leaves some for one that is
	}
	return r
}

// A disk is what is left for clients of a node's disk.
type disk struct {
	of   string
	left int64
}

// others returns the disks of the other voters that take part.
func others(st replica.Status) (all []disk) {
	for _, p := range st.Peers {
		i := slices.IndexFunc(st.Table.Seats, func(s seat.Seat) bool { return s.ID == uint64(p.ID) })
		if i >= 0 && p.Up && p.Disk.Room >= 0 {
			all = append(all, disk{st.Table.Seats[i].Name, p.Disk.Room})
		}
	}
	return all
}

// bounding returns the disk that bounds what senders may add: the one with least room,
// so that all nodes stay. But where this node and others that make a quorum have ample
// bytes left, the rest does not stop them: their disks are smaller, or filled by
// somebody else.
func bounding(own disk, others []disk, quorum int, ample int64) disk {
	byRoom := func(a, b disk) int { return cmp.Compare(b.left, a.left) }
	slices.SortFunc(others, byRoom)
	least := own
	for i, d := range others {
		if i == quorum-1 && least.left > ample {
			break
		}
		if d.left < least.left {
			least = d
		}
	}
	return least
}

// tellRoom says so, as ActiveMQ does, when there is less room than was configured.
func (n *Node) tellRoom() {
	n.lookAtRoom()
	left := n.room.left.Load()
	if left == math.MaxInt64 {
		return
	}
	const mb = 1 << 20
	for _, l := range []struct {
		name        string
		limit, used int64
	}{
		{"Store", n.cfg.Usage.Store, n.store.Usage().Disk},
		{"Temporary Store", n.cfg.Usage.Temp, 0},
	} {
		if usable := max(left, 0) + l.used; l.limit > usable {
			n.log.Warn(fmt.Sprintf("%s limit is %d mb (current store usage is %d mb). The data directory: %s only has %d mb of usable space. - resetting to maximum available disk space: %d mb",
				l.name, l.limit/mb, l.used/mb, n.cfg.Store.Dir, usable/mb, usable/mb))
		}
	}
}
