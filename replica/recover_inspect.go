package replica

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/protobuf/proto"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quorate/quorate/replica/link"
	"github.com/quorate/quorate/replica/seat"
	"github.com/quorate/quorate/wal"
)

// A Position is a place in a cluster's log. Of two stores of a cluster the one with the
// later term, then the higher index, has more.
type Position struct {
	Term  uint64
	Index wal.Index
}

// Less reports whether a store that ends at p has less than one that ends at q.
func (p Position) Less(q Position) bool {
	return p.Term < q.Term || p.Term == q.Term && p.Index < q.Index
}

// A Loss is how a node lost its last master: when that was, and how far the master's
// log had got as far as the node was told.
type Loss struct {
	At     time.Time
	Master Position
}

// A Survivor is a store that no node uses, as it tells of itself.
type Survivor struct {
	Identity seat.Identity // of no cluster where the node has put a damaged log aside
	Loss     *Loss         // nil: not known
	GivenUp  bool          // its node has seen another cluster that was made out of this one
	Chosen   bool          // a person made it the store of a new cluster, which has not served yet
}

// Survey reads what the store in dir tells of itself, and changes nothing.
func Survey(fs vfs.FS, dir string) (*Survivor, error) {
	n := &Node{cfg: Config{Dir: dir}, fs: fs}
	ident, err := seat.LoadIdentity(fs, dir)
	if err != nil {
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

// SeatsOf returns the seats of the cluster whose store is in dir, as its log has them
// last. membership is that of the Machine's state.
func SeatsOf(fs vfs.FS, dir string, log *wal.Log, from wal.Index, membership []byte) (*seat.Table, error) {
	n := &Node{cfg: Config{Dir: dir}, fs: fs}
	var t *seat.Table
	if b, err := n.readMeta(fileBootstrap); err == nil && len(b) > 1 {
		t, _ = seat.Decode(b[1:])
	}
	if len(membership) > 0 {
		_, held, err := decodeMembership(membership)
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
				if next, err := seat.Decode(cc.GetContext()); err == nil {
					t = next
				}
			}
		}
		i += wal.Index(len(entries))
	}
	if t == nil {
		return nil, fmt.Errorf("%s: the members of its cluster are not known", dir)
	}
	return t, nil
}

// noteLoss keeps how far a master was that this node has lost, or leaves: if it never comes
// back, a person wants to know what went with it.
func (n *Node) noteLoss(master ID) error {
	n.mu.Lock()
	q := n.mu.peers[master]
	known := q != nil && q.reportedAt != 0
	var r report
	var at time.Time // when it was that far: it may have confirmed more before it was lost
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
		n.log.Warn("It is not kept how far the lost master was", "error", err)
	}
	return nil
}

func decodeLoss(b []byte) *Loss {
	d := decoder{b: b}
	at, term, index := d.uvarint(), d.uvarint(), d.uvarint()
	if d.bad {
		return nil
	}
	return &Loss{At: time.UnixMilli(int64(at)), Master: Position{Term: term, Index: wal.Index(index)}}
}
