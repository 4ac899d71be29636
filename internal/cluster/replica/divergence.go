package replica

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quorate/quorate/internal/base/varint"
	"github.com/quorate/quorate/internal/cluster/replica/link"
	"github.com/quorate/quorate/internal/storage/wal"
)

// ErrDiverged means that a node has left raft because it has committed entries that the leader lacks.
var ErrDiverged = errors.New("this node's store has diverged from the master's")

// If a node loses data undetectably, it can help to elect a leader without some committed entries. Raft
// never compares committed entries: a follower that has them would acknowledge the leader's entries
// without storing them, or lose its own to a snapshot. A follower therefore ignores a leader until it has
// compared their histories.
//
// agreement holds the results of these comparisons.
type agreement struct {
	leader  ID // with term: the leader that this node agrees with
	term    uint64
	history history     // of that leader
	differs map[ID]bool // connected nodes whose committed entries conflict with this node's

	termStart wal.Index // leader only: the first entry of this term
}

// A claim is a node's description of its log.
type claim struct {
	term      uint64
	leader    ID
	committed history
	log       history // only from the leader: also the uncommitted entries
}

func (c claim) encode() []byte {
	b := binary.AppendUvarint(binary.AppendUvarint([]byte{kindClaim}, c.term), uint64(c.leader))
	return c.log.append(c.committed.append(b))
}

func decodeClaim(b []byte) (claim, bool) {
	d := varint.Reader{B: b}
	c := claim{d.Uvarint(), ID(d.Uvarint()), readHistory(&d), readHistory(&d)}
	return c, !d.Bad
}

// sendClaim describes this node's log to a peer. The claim arrives before any later raft message.
func (l *loop) sendClaim(to ID) {
	if l.rn == nil {
		return
	}
	c := claim{term: l.term, leader: l.leader, committed: l.n.history.get()}
	if start := l.agreement.termStart; l.leaderTerm != nil {
		c.log = historyOf(l.n.wal, start-1)
		c.log.add(span{l.term, l.leaderTerm.nonce, start, start})
	}
	l.n.mesh.Send(to, link.Urgent, c.encode())
}

// sendClaims describes this node's log to the peers that do not follow its leader yet. Slaves do so too,
// because a diverged node may have no connection to the leader.
func (l *loop) sendClaims() {
	for _, p := range l.n.Status().Peers {
		if l.leader != 0 && p.Up && !p.Diverged && (p.Leader != l.leader || p.Term != l.term) {
			l.sendClaim(p.ID)
		}
	}
}

// handleClaim compares a peer's history with this node's. In a conflict, the side with a leader continues.
func (l *loop) handleClaim(from ID, c claim) {
	if l.rn == nil {
		return
	}
	theirs := c.committed
	leads := c.leader == from && c.term >= max(l.term, l.n.history.last().Term) // an earlier leader may lack committed entries
	if leads {
		for _, s := range c.log {
			theirs.add(s)
		}
	}
	common, conflict := l.n.history.get().compare(theirs)
	l.agreement.differs[from] = conflict
	switch {
	case conflict && (leads || c.leader != 0 && l.leader == 0):
		l.diverge(common)
	case conflict:
		l.warnOnce(fmt.Sprintf("The stores of this node and of %s have diverged: they have different committed entries after entry %d", l.n.peerName(from), common))
	case leads:
		l.agreement.leader, l.agreement.term, l.agreement.history = from, c.term, theirs
	}
}

// agrees reports whether raft may process an append or a heartbeat.
func (l *loop) agrees(m *pb.Message) bool {
	claimed := l.agreement.leader == ID(m.GetFrom()) && l.agreement.term == m.GetTerm()
	return claimed || m.GetTerm() < l.term // otherwise the claim will follow
}

// inheritHistory adopts the leader's history up to an installed snapshot.
func (l *loop) inheritHistory(snapshot Position) {
	l.n.history.add(spanAt(snapshot))
	if l.agreement.term < snapshot.Term || l.agreement.term != l.term {
		return // the history is from another leader
	}
	for _, s := range l.agreement.history {
		s.last = min(s.last, snapshot.Index)
		l.n.history.add(s)
	}
}

// diverge removes the node from raft, now and at every later start. Its data stays as it is, because it
// may be the only copy of confirmed messages.
func (l *loop) diverge(common wal.Index) {
	n := l.n
	n.fail(n.errDiverged())
	l.leave()
	n.writer.push(writeTask{call: n.savePeers})
	n.snapshotTasks.Go(func() {
		if err := n.writeMeta(fileDiverged, binary.AppendUvarint(nil, uint64(common))); err != nil {
			n.log.Error("Cannot record the divergence", "error", err)
		}
	})
}

func (n *Node) errDiverged() error {
	return fmt.Errorf("%w: it may have confirmed messages that the cluster lacks. Stop this node, and run quorate store salvage %s", ErrDiverged, n.cfg.Dir)
}

// Diverged reports whether the node of the store in dir has failed with ErrDiverged. common is the last
// entry that the cluster is known to have too.
func Diverged(fs vfs.FS, dir string) (common wal.Index, diverged bool, err error) {
	n := &Node{cfg: Config{Dir: dir}, fs: fs}
	if found, err := n.hasMarker(fileDiverged); !found {
		return 0, false, err
	}
	b, err := n.readMeta(fileDiverged)
	if errors.Is(err, errDamaged) {
		return 0, true, nil
	}
	return wal.Index((&varint.Reader{B: b}).Uvarint()), b != nil, err
}

// CompareLogs reports whether two stopped stores have conflicting committed entries, and the last entry
// that they are known to share. logs are the stores' logs, or copies of them.
func CompareLogs(fs vfs.FS, dirs [2]string, logs [2]*wal.Log) (common wal.Index, conflict bool) {
	var h [2]history
	for i, dir := range dirs {
		n := &Node{cfg: Config{Dir: dir}, fs: fs}
		m, _ := n.readWatermark() // without it, only the log counts
		h[i] = n.readHistory(logs[i], m)
	}
	return h[0].compare(h[1])
}
