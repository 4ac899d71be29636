package replica

import (
	"encoding/binary"
	"errors"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/quorate/quorate/internal/base/varint"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/storage/wal"
)

// membershipFormat is the version of the membership that the Machine stores with its state. The
// encoding is: format | length | raft's ConfState | member table. One entry changes both the
// ConfState and the table.
const membershipFormat = 1

var errMembership = errors.New("malformed membership")

func encodeMembership(conf *pb.ConfState, t *membership.Table) []byte {
	c, err := proto.Marshal(conf)
	if err != nil {
		panic(err) // cannot fail: the message contains only numbers
	}
	b := binary.AppendUvarint([]byte{membershipFormat}, uint64(len(c)))
	return t.Append(append(b, c...))
}

func decodeMembership(b []byte) (*pb.ConfState, *membership.Table, error) {
	if len(b) == 0 || b[0] != membershipFormat {
		return nil, nil, errMembership
	}
	d := varint.Reader{B: b[1:]}
	conf := &pb.ConfState{}
	if err := proto.Unmarshal(d.Bytes(), conf); err != nil || d.Bad {
		return nil, nil, errMembership
	}
	t, err := membership.Decode(d.B)
	return conf, t, err
}

// configure applies the configuration changes among the entries that go to the applier, and returns
// the membership after each change. Every node ignores a change whose table is not the next version
// of the current table.
func (l *loop) configure(entries []*pb.Entry) map[uint64][]byte {
	var members map[uint64][]byte
	for _, e := range entries {
		if e.GetType() == pb.EntryNormal {
			continue
		}
		cc := &pb.ConfChangeV2{}
		if e.GetType() != pb.EntryConfChangeV2 || proto.Unmarshal(e.GetData(), cc) != nil {
			continue
		}
		table, ok := l.tableAfter(cc)
		if !ok {
			l.n.log.Warn("Ignoring a membership change that does not match the current membership", "index", e.GetIndex())
			continue
		}
		l.confIndex, l.confChanged, l.recoveryPending = wal.Index(e.GetIndex()), true, false
		l.conf = l.rn.ApplyConfChange(cc)
		l.table = table
		if cc.LeaveJoint() {
			l.n.log.Info("Membership change is complete", "version", table.Version)
		}
		if members == nil {
			members = make(map[uint64][]byte)
		}
		members[e.GetIndex()] = encodeMembership(l.conf, table)
		if l.leaderTerm != nil {
			l.n.lease.voters(l.conf)
		}
		l.role = l.roleOf(l.rn.BasicStatus().RaftState)
		l.reportDue = true
		l.flushChange(l.confIndex)
	}
	return members
}

// flushChange makes the commit of the configuration change at index durable. Otherwise a power
// failure could return this node to its previous configuration.
func (l *loop) flushChange(index wal.Index) {
	l.confUnflushed++
	l.n.writer.push(writeTask{call: func() error {
		if err := l.n.writer.flushCommit(index); err != nil {
			return err
		}
		l.n.inbox.call(func(l *loop) { l.confUnflushed, l.reportDue = l.confUnflushed-1, true })
		return nil
	}})
}

// tableAfter returns the member table after cc, and whether cc applies.
func (l *loop) tableAfter(cc *pb.ConfChangeV2) (*membership.Table, bool) {
	joint := len(l.conf.GetVotersOutgoing()) > 0
	if cc.LeaveJoint() {
		return l.table, joint
	}
	t, err := membership.Decode(cc.GetContext())
	if err != nil || joint || l.table == nil || t.Cluster != l.table.Cluster {
		return nil, false
	}
	// The version of a recovered table depends on the state from which the node starts. That state
	// is older if the node has lost it and replays the log.
	return t, t.Version == l.table.Version+1 || l.recoveryPending
}

// reconfigure proposes a configuration change.
func (l *loop) reconfigure(t *membership.Table, changes ...*pb.ConfChangeSingle) {
	cc := &pb.ConfChangeV2{
		Transition: pb.ConfChangeTransitionAuto.Enum(),
		Changes:    changes,
		Context:    t.Append(nil),
	}
	if len(changes) > 1 {
		cc.Transition = pb.ConfChangeTransitionJointImplicit.Enum()
	}
	if err := l.rn.ProposeConfChange(cc); err != nil {
		l.n.log.Debug("Raft rejected a membership change", "error", err)
		return
	}
	l.confProposed = l.commit + 1 // no further change until the commit index advances
}

func change(kind pb.ConfChangeType, id uint64) *pb.ConfChangeSingle {
	return &pb.ConfChangeSingle{Type: kind.Enum(), NodeId: &id}
}

// nextTable returns a copy of t with the next version number.
func nextTable(t *membership.Table) *membership.Table {
	c := *t
	c.Members = slices.Clone(t.Members)
	c.Version++
	return &c
}

// joining returns the voter that a joint configuration adds, or 0 if there is none. Until the
// change completes, a commit also needs a majority of the old voters, and the member that is being
// replaced is one of those.
func joining(conf *pb.ConfState) ID {
	before := conf.GetVotersOutgoing()
	for _, id := range conf.GetVoters() {
		if len(before) > 0 && !slices.Contains(before, id) {
			return ID(id)
		}
	}
	return 0
}

// awaitedVersion returns the version of the first membership change that this node has not
// completed. A node completes a joint change when it leaves the joint configuration.
func (l *loop) awaitedVersion() uint64 {
	switch {
	case l.table == nil:
		return 1
	case len(l.conf.GetVotersOutgoing()) > 0:
		return l.table.Version
	}
	return l.table.Version + 1
}

// durableAwaitedVersion is like awaitedVersion, but a change is complete only when its commit is
// durable.
func (l *loop) durableAwaitedVersion() uint64 {
	if l.confUnflushed > 0 && l.table != nil {
		return l.table.Version
	}
	return l.awaitedVersion()
}
