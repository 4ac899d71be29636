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

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/storage/disk"
)

// A node reserves part of its disk for the log, for data that is not yet flushed to the index, and
// for compactions. Compactions need the space because consumed messages are freed only by a
// compaction. Clients may fill the rest of the disk. Each node polls its own disk and reports the
// available space to the others. The master blocks producers when a disk runs out of space.

// diskPollInterval is the interval between polls of the free space. A fast producer adds a few tens
// of megabytes in this time. The store usage is read once every usagePolls polls, unless the disk is full.
const (
	diskPollInterval = 100 * time.Millisecond
	usagePolls       = 10
)

// diskSpace holds the latest measurements of this node's disk.
type diskSpace struct {
	available      atomic.Int64 // bytes that clients may add; math.MaxInt64 if unknown
	total          atomic.Int64 // size of the disk in bytes
	log            atomic.Int64 // size of the log in bytes
	used           atomic.Int64 // bytes of pending messages and the bin
	garbage        atomic.Int64 // bytes that compactions can free
	history        atomic.Int64 // bytes of the message history
	tight          atomic.Bool  // see giveWay
	polls          int
	reserved       bool // this run has allocated the reserve file
	storeSeen      bool // the store's identity file has been seen
	reserveRetryAt int  // poll count at which updateReserveFile retries the preallocation
}

// watchDiskSpace polls the disk until ctx is done. Each poll runs in its own goroutine, so a
// hanging disk blocks at most one poll and does not delay a stop.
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

// pollDiskSpace measures how many bytes clients may add to this node's disk.
func (n *Node) pollDiskSpace() {
	n.space.log.Store(n.replica.LogSize())
	if n.space.polls++; n.space.polls%usagePolls == 1 || n.space.available.Load() <= 0 {
		u := n.store.Usage()
		n.space.used.Store(u.Used + u.Bin)
		n.space.garbage.Store(u.Disk - u.Used - u.Bin)
		n.checkStoreExists()
	}
	left, total := n.measureDisk()
	if n.trimHistory(left, total) { // a segment frees nothing while the store links it for pending messages
		left, total = n.measureDisk()
	}
	if total > 0 {
		n.giveWay(left, total)
	}
	n.space.available.Store(left)
	n.replica.SetDisk(replica.Disk{Room: left, Used: n.space.used.Load()})
}

// measureDisk returns the space for clients and the size of the disk, or math.MaxInt64 and 0 if they are unknown.
func (n *Node) measureDisk() (left, total int64) {
	usage, err := n.env.FS.GetDiskUsage(n.cfg.Store.Dir)
	if err != nil || usage.TotalBytes == 0 {
		return math.MaxInt64, 0
	}
	total = int64(min(usage.TotalBytes, math.MaxInt64))
	n.space.total.Store(total)
	free := int64(min(usage.AvailBytes, math.MaxInt64))
	return free + n.updateReserveFile(free, total) - n.reservedSpace(total), total
}

// errDeleted is the failure of a node whose store was deleted or moved. Further writes would go to
// files that a restart cannot find.
var errDeleted = errors.New("the store was deleted while the node was running")

// checkStoreExists fails the node if its store has disappeared. A master transfers leadership
// first.
func (n *Node) checkStoreExists() {
	_, err := membership.LoadIdentity(n.env.FS, n.cfg.Store.Dir)
	_, logErr := n.env.FS.Stat(n.env.FS.PathJoin(n.cfg.Store.Dir, disk.LogDir)) // the loss of only one of the two is repaired
	deleted := n.space.storeSeen && errors.Is(err, fs.ErrNotExist) && errors.Is(logErr, fs.ErrNotExist)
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

// logHeadroom returns the number of free bytes reserved for the log and the index: the amount by
// which the log may still grow, plus two generations of the store's in-memory changes that are not
// yet flushed.
func (n *Node) logHeadroom() int64 {
	s := &n.cfg.Store
	spared := max(s.LogLimit-n.space.log.Load(), 0) + s.SegmentSize + 2*s.GenerationSize
	if total := n.space.total.Load(); total > 0 {
		spared = min(spared, total/4)
	}
	return spared
}

// reservedSpace returns the number of free bytes that clients may not use on a disk of size total.
// This is logHeadroom plus the amount that compactions write before they free any space.
func (n *Node) reservedSpace(total int64) int64 {
	return min(n.logHeadroom()+min(total/16, 64<<20), total/3)
}

// spaceForClients returns how many bytes producers may add to the disks of the cluster.
func (n *Node) spaceForClients() master.FreeSpace {
	own, total := nodeDisk{"this node", n.space.available.Load()}, n.space.total.Load()
	least, st, ample := own, n.replica.Status(), ampleSpace(total, n.space.used.Load())
	if st.Table != nil {
		least = limitingDisk(own, peerDisks(st), st.Table.Replicas/2+1, ample)
	}
	r := master.FreeSpace{Store: least.available, Where: least.node, Temp: own.available, Elsewhere: least == own && quorumHasSpace(st, ample)}
	if own.available != math.MaxInt64 {
		// A non-persistent backlog must leave space for persistent messages. The history counts as such space, because it gives way.
		r.Temp -= max(total/16-n.space.history.Load(), 0)
	}
	return r
}

// UsableLimits implements model.Limiter.
func (n *Node) UsableLimits() (store, temp int64) {
	store, temp = n.cfg.Usage.Store, n.cfg.Usage.Temp
	if b, err := n.masterBroker(); err == nil {
		u := b.Usage()
		return u.StoreLimit, u.TempLimit
	}
	if n.space.total.Load() > 0 { // not on a standby site
		free, used := n.spaceForClients(), n.space.used.Load()
		store, temp = used+min(store-used, max(free.Store, 0)), min(temp, max(free.Temp, 0))
	}
	return store, temp
}

// ampleSpace returns the available bytes above which a disk of size total is not about to be filled
// by the same messages as a full disk of another node. used is the size of those messages. Replicas
// of one store differ by a fraction of its size, whatever the size of their disks.
func ampleSpace(total, used int64) int64 { return min(total/8, 1<<30+used/2) }

// A nodeDisk is the space that is available to clients on one node's disk.
type nodeDisk struct {
	node      string
	available int64
}

// peerDisks returns the disks of the other voters that are connected and participating. A voter that is behind
// is left out: it confirms nothing, and its disk may be full of an outdated state and a snapshot.
func peerDisks(st replica.Status) (all []nodeDisk) {
	for _, p := range st.Peers {
		i := slices.IndexFunc(st.Table.Members, func(s membership.Member) bool { return s.ID == uint64(p.ID) })
		confirms := p.Up && !p.Behind && p.Disk.Room >= 0
		if i >= 0 && confirms {
			all = append(all, nodeDisk{st.Table.Members[i].Name, p.Disk.Room})
		}
	}
	return all
}

// limitingDisk returns the disk whose available space limits producers. Normally this is the disk
// with the least available space, so that no node has to leave the cluster. There is one exception.
// If a quorum has more than ample bytes available on each disk, the remaining disks of other nodes
// are ignored, because they must be smaller or filled by another program.
func limitingDisk(own nodeDisk, others []nodeDisk, quorum int, ample int64) nodeDisk {
	bySpace := func(a, b nodeDisk) int { return cmp.Compare(b.available, a.available) }
	slices.SortFunc(others, bySpace)
	least := own
	for i, d := range others {
		if i == quorum-1 && max(least.available, d.available) > ample {
			break
		}
		if d.available < least.available {
			least = d
		}
	}
	return least
}

// warnLimitsExceedDisk logs ActiveMQ's warning if a configured usage limit exceeds the usable disk
// space.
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
