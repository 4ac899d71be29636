package replica

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/quorate/quorate/internal/base/varint"
	"github.com/quorate/quorate/internal/cluster/replica/link"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/storage/wal"
)

// A Position is a position in a cluster's log. Of two stores of one cluster, the one with the later
// term, and then the higher index, is more up to date.
type Position struct {
	Term  uint64
	Index wal.Index
}

// Less reports whether a store that ends at p is less up to date than a store that ends at q.
func (p Position) Less(q Position) bool {
	return p.Term < q.Term || p.Term == q.Term && p.Index < q.Index
}

// A Loss records when a node lost its last master, and the last log position that the master had
// reported.
type Loss struct {
	At     time.Time
	Master Position
}

// A Survivor describes a store that no node has open.
type Survivor struct {
	Identity membership.Identity // has no cluster if the node moved a damaged log aside
	Loss     *Loss               // nil if unknown
	GivenUp  bool                // the node has seen a successor: a cluster that was recovered from the node's own cluster
	Chosen   bool                // an operator recovered a new cluster from this store, and it has not served yet
}

// Survey reads the metadata of the store in dir without modifying it.
func Survey(fs vfs.FS, dir string) (*Survivor, error) {
	n := &Node{cfg: Config{Dir: dir}, fs: fs}
	m, _ := n.readWatermark() // only needed for its copy of the identity
	ident, err := n.loadIdentity(m)
	if ident.ID == 0 {
		return nil, err
	}
	s := &Survivor{Identity: ident}
	if b, err := n.readMeta(fileLoss); err == nil && b != nil {
		s.Loss = decodeLoss(b)
	}
	if r, err := n.readRecovery(); err == nil && r != nil {
		s.Chosen = !r.served && r.next == ident.Cluster
	}
	b, err := n.readMeta(fileSucceeded)
	s.GivenUp = b != nil || err != nil
	return s, nil
}

// MemberTable returns the latest member table of the store in dir, including changes that are only in its
// log. stored is the membership in the Machine's state.
func MemberTable(fs vfs.FS, dir string, log *wal.Log, from wal.Index, stored []byte) (*membership.Table, error) {
	n := &Node{cfg: Config{Dir: dir}, fs: fs}
	var t *membership.Table
	if b, err := n.readMeta(fileBootstrap); err == nil && len(b) > 1 {
		t, _ = membership.Decode(b[1:])
	}
	if len(stored) > 0 {
		_, held, err := decodeMembership(stored)
		if err != nil {
			return nil, err
		}
		t = held
	}
	for i := max(from+1, log.FirstIndex()); i <= log.LastIndex(); {
		entries, err := log.Entries(i, log.LastIndex()+1, maxRead)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			cc := &pb.ConfChangeV2{}
			if e.Kind != 0 && proto.Unmarshal(e.Data, cc) == nil && !cc.LeaveJoint() {
				if next, err := membership.Decode(cc.GetContext()); err == nil {
					t = next
				}
			}
		}
		i += wal.Index(len(entries))
	}
	if t == nil {
		return nil, fmt.Errorf("%s: cannot determine the members of its cluster, because the state is missing: use another node's store, or restore a backup", dir)
	}
	return t, nil
}

// noteLoss saves the log position of a master that this node has lost or is disconnecting from. If
// the master never returns, the position shows an operator how much data is missing.
func (n *Node) noteLoss(master ID) error {
	n.mu.Lock()
	q := n.mu.peers[master]
	known := q != nil && q.reportedAt != 0
	var r report
	var at time.Time // time of the report; the master may have confirmed more afterwards
	if known {
		r, at = q.report, time.Now().Add(q.reportedAt-link.Now())
	}
	n.mu.Unlock()
	if !known {
		return nil
	}
	b := binary.AppendUvarint(nil, uint64(at.UnixMilli()))
	b = binary.AppendUvarint(binary.AppendUvarint(b, r.LastTerm), uint64(r.LastIndex))
	if err := n.writeMeta(fileLoss, b); err != nil {
		n.log.Warn("Cannot save the last log position of the lost master", "error", err)
	}
	return nil
}

func decodeLoss(b []byte) *Loss {
	d := varint.Reader{B: b}
	at, term, index := d.Uvarint(), d.Uvarint(), d.Uvarint()
	if d.Bad {
		return nil
	}
	return &Loss{At: time.UnixMilli(int64(at)), Master: Position{Term: term, Index: wal.Index(index)}}
}
