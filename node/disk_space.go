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
	diskPollInterval = 100 * time.Millisecond
	usagePolls       = 10
)

// room is what a node knows of its own disk.
type diskSpace struct {
	available      atomic.Int64 // bytes that clients may add; math.MaxInt64 where that is not known
	total          atomic.Int64 // bytes that the disk has
	log            atomic.Int64 // bytes that the log takes of it
	used           atomic.Int64 // bytes that pending messages and the bin take, as asked once in usedEvery looks
	polls          int
	storeSeen      bool // its identity was there at the last look
	reserveRetryAt int  // the look at which it is tried again to hold room, see balance
}

// watchRoom looks at the disk until ctx ends. A disk that hangs keeps one look waiting,
// for which nobody waits.
func (n *Node) watchDiskSpace(ctx context.Context) error {
	tick := time.NewTicker(diskPollInterval)
	defer tick.Stop()
	polled := make(chan struct{}, 1)
	polling := false
	short := shortage{n: n}
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-polled:
			polling = false
			short.check()
		case <-tick.C:
			if !polling {
				polling = true
				go func() { n.pollDiskSpace(); polled <- struct{}{} }()
			}
		}
	}
}

// lookAtRoom finds out how much clients may add to this node's disk.
func (n *Node) pollDiskSpace() {
	left := int64(math.MaxInt64)
	n.space.log.Store(n.replica.LogSize())
	if n.space.polls++; n.space.polls%usagePolls == 1 {
		u := n.store.Usage()
		n.space.used.Store(u.Used + u.Bin)
		n.checkStoreExists()
	}
	if usage, err := n.env.FS.GetDiskUsage(n.cfg.Store.Dir); err == nil && usage.TotalBytes > 0 {
		total := int64(min(usage.TotalBytes, math.MaxInt64))
		n.space.total.Store(total)
		free := int64(min(usage.AvailBytes, math.MaxInt64))
		left = free + n.updateReserveFile(free, total) - n.reservedSpace(total)
	}
	n.space.available.Store(left)
	n.replica.SetDisk(replica.Disk{Room: left, Used: n.space.used.Load()})
}

// errDeleted is why a node ends its part whose store was deleted or moved away: what it goes on writing is
// in files that nobody will find.
var errDeleted = errors.New("the store was deleted while the node ran")

// lookForStore has the node fail if its store is gone. A master hands over first.
func (n *Node) checkStoreExists() {
	_, err := seat.LoadIdentity(n.env.FS, n.cfg.Store.Dir)
	deleted := n.space.storeSeen && errors.Is(err, fs.ErrNotExist)
	switch st := n.replica.Status(); {
	case err == nil:
		n.space.storeSeen = true
	case !deleted || st.Failed != nil:
	case st.Role == replica.Leader && n.failure() == nil:
		n.fail(errDeleted)
	case st.Role != replica.Leader:
		n.replica.Leave(errDeleted)
	}
}

// spared returns how many free bytes are for the log and the index alone: what the log
// may still grow by, and two generations that are not written yet.
func (n *Node) logHeadroom() int64 {
	s := &n.cfg.Store
	spared := max(s.LogLimit-n.space.log.Load(), 0) + s.SegmentSize + 2*s.GenerationSize
	if total := n.space.total.Load(); total > 0 {
		spared = min(spared, total/4)
	}
	return spared
}

// reserve returns how many free bytes clients may not take, of a disk that has total:
// what is spared, and as much as compactions write before they give anything back.
func (n *Node) reservedSpace(total int64) int64 {
	return min(n.logHeadroom()+min(total/16, 64<<20), total/3)
}

// roomForClients returns how much senders may add to the disks of the cluster.
func (n *Node) spaceForClients() broker.Room {
	own, total := nodeDisk{"this node", n.space.available.Load()}, n.space.total.Load()
	least := own
	if st := n.replica.Status(); st.Table != nil {
		least = limitingDisk(own, peerDisks(st), st.Table.Replicas/2+1, total/8)
	}
	r := broker.Room{Store: least.available, Where: least.node, Temp: own.available}
	if own.available != math.MaxInt64 {
		r.Temp -= total / 16 // a backlog that is not persistent leaves some for one that is
	}
	return r
}

// A disk is what is left for clients of a node's disk.
type nodeDisk struct {
	node      string
	available int64
}

// others returns the disks of the other voters that take part.
func peerDisks(st replica.Status) (all []nodeDisk) {
	for _, p := range st.Peers {
		i := slices.IndexFunc(st.Table.Seats, func(s seat.Seat) bool { return s.ID == uint64(p.ID) })
		if i >= 0 && p.Up && p.Disk.Room >= 0 {
			all = append(all, nodeDisk{st.Table.Seats[i].Name, p.Disk.Room})
		}
	}
	return all
}

// bounding returns the disk that bounds what senders may add: the one with least room,
// so that all nodes stay. But where this node and others that make a quorum have ample
// bytes left, the rest does not stop them: their disks are smaller, or filled by
// somebody else.
func limitingDisk(own nodeDisk, others []nodeDisk, quorum int, ample int64) nodeDisk {
	bySpace := func(a, b nodeDisk) int { return cmp.Compare(b.available, a.available) }
	slices.SortFunc(others, bySpace)
	least := own
	for i, d := range others {
		if i == quorum-1 && least.available > ample {
			break
		}
		if d.available < least.available {
			least = d
		}
	}
	return least
}

// tellRoom says so, as ActiveMQ does, when there is less room than was configured.
func (n *Node) warnLimitsExceedDisk() {
	n.pollDiskSpace()
	left := n.space.available.Load()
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
