package replica

import (
	"cmp"
	"math"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/quorate/quorate/internal/cluster/replica/link"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/security/nodekey"
	"github.com/quorate/quorate/internal/storage/wal"
)

// maxPromotionLag is how many entries a learner may be behind when it is promoted to voter.
const maxPromotionLag = 256

// decide asks package membership for the next membership change and proposes it. Only the leader does so,
// one change at a time. The new member table travels in the context of raft's configuration change
// [M6].
func (l *loop) decide() {
	if l.leaderTerm == nil || l.rn == nil || l.leaderTerm.paused || l.table == nil {
		return
	}
	if l.recoveryPending {
		l.commitRecovery()
		return
	}
	l.serveAlone()
	self := l.n.self.get()
	view := membership.View{
		Self:     membership.Peer{ID: self.ID, MemberName: l.n.cfg.MemberName, Address: l.n.address, Key: l.n.key.Public(), Replicas: l.n.cfg.Replicas},
		Peers:    l.connectedPeers(),
		Replicas: l.n.cfg.Replicas,
		Names:    l.n.cfg.Names,
		Learners: l.conf.GetLearners(),
		Hold:     l.hold,
		Chosen:   l.chosen && l.served,
		Ordered:  l.releasedMembers(),
		Gone:     l.downtime,
		Surplus:  l.n.cfg.Limits.Surplus,
		Changing: len(l.conf.GetVotersOutgoing()) > 0 || l.confProposed > l.commit,

		Applicants: l.n.applicantPeers(),
		Approvals:  l.pendingApprovals(),
		Secret:     membership.NewSecret(),
		Now:        time.Now(),
	}
	if view.Changing {
		return
	}
	l.sendRefusals(membership.Refusals(l.table, view))
	a := membership.Decide(l.table, view)
	l.noteResize(a)
	if a.Kind == membership.None || a.Kind == membership.Wait || a.Kind == membership.Refuse {
		return
	}
	t, changes := applyAction(l.table, a, l.n.key)
	if err := t.Check(); err != nil {
		l.n.log.Warn("Cannot change the cluster membership", "change", a.Kind.String(), "error", err)
		return
	}
	l.n.log.Info("Changing the cluster membership", "change", a.Kind.String(), "seat", a.MemberName, "peer", idText(ID(cmp.Or(a.Peer.ID, a.Old))), "reason", a.Why)
	l.reconfigure(t, changes...)
}

// Order marks the named member, which is down, for replacement by the next spare node. The mark
// lasts until the member reconnects or this node loses leadership.
func (n *Node) Order(member string) error {
	return n.do(func(l *loop) error {
		if l.leaderTerm == nil {
			return ErrNotLeader
		}
		l.released = append(l.released, member)
		return nil
	})
}

// releasedMembers returns the names of the members that Order has marked. It first removes the marks of
// members that have reconnected.
func (l *loop) releasedMembers() []string {
	l.released = slices.DeleteFunc(l.released, func(name string) bool {
		s := l.table.Named(name)
		return s == nil || l.downtime(s.ID) == 0
	})
	return l.released
}

// noteResize records why the number of voters differs from the configuration, and logs the reason
// when it changes.
func (l *loop) noteResize(a membership.Action) {
	reason := ""
	switch {
	case a.Kind == membership.Wait, a.Kind == membership.AddNewcomer, a.Kind == membership.Refuse && l.table.Replicas != l.n.cfg.Replicas:
		reason = a.Why
	case a.Kind != membership.None && a.Kind != membership.Refuse:
		return // the next call records the reason
	}
	if reason != "" && reason != l.resizeReason {
		l.n.log.Info("The number of members differs from the configured replicas", "seats", l.table.Replicas, "replicas", l.n.cfg.Replicas, "reason", reason)
	}
	l.resizeReason, l.held = reason, a.Held
}

// applyAction returns the member table after an action, and the matching changes to raft's
// configuration. key is the leader's.
func applyAction(old *membership.Table, a membership.Action, key *nodekey.Key) (*membership.Table, []*pb.ConfChangeSingle) {
	t := nextTable(old)
	s := t.Named(a.MemberName)
	switch a.Kind {
	case membership.AddLearner:
		s.Learner = a.Peer.ID
		return t, []*pb.ConfChangeSingle{change(pb.ConfChangeAddLearnerNode, a.Peer.ID)}
	case membership.Swap:
		*s = membership.Member{Name: nameAfterSwap(s, a.Peer), ID: a.Peer.ID, Address: a.Peer.Address, Incarnation: a.Peer.Incarnation}
		return t, []*pb.ConfChangeSingle{change(pb.ConfChangeAddNode, a.Peer.ID), change(pb.ConfChangeRemoveNode, a.Old)}
	case membership.DropLearner:
		s.Learner = 0
		return t, []*pb.ConfChangeSingle{change(pb.ConfChangeRemoveNode, a.Old)}
	case membership.AddNewcomer:
		return t, []*pb.ConfChangeSingle{change(pb.ConfChangeAddLearnerNode, a.Peer.ID)}
	case membership.DropNewcomer:
		return t, []*pb.ConfChangeSingle{change(pb.ConfChangeRemoveNode, a.Old)}
	case membership.Rename:
		t.Members = a.Members
		return t, []*pb.ConfChangeSingle{change(pb.ConfChangeAddNode, a.Old)} // already a voter, but the new table needs a log entry
	case membership.Repin:
		t.WithTrust(a.Trust, key)
		return t, []*pb.ConfChangeSingle{change(pb.ConfChangeAddNode, a.Old)} // as above
	}
	t.Members, t.Replicas = a.Members, len(a.Members)
	var changes []*pb.ConfChangeSingle
	for _, s := range t.Members {
		if old.Member(s.ID) == nil {
			changes = append(changes, change(pb.ConfChangeAddNode, s.ID))
		}
	}
	for _, s := range old.Members {
		if t.Member(s.ID) == nil {
			changes = append(changes, change(pb.ConfChangeRemoveNode, s.ID))
		}
	}
	return t, changes
}

// nameAfterSwap returns the name that member s has after p has replaced its voter: p's own name, if p has one.
func nameAfterSwap(s *membership.Member, p membership.Peer) string {
	if p.MemberName == "" {
		return s.Name
	}
	return p.MemberName
}

// connectedPeers lists the connected nodes and whether each has caught up.
func (l *loop) connectedPeers() []membership.Peer {
	near := make(map[ID]bool)
	last := l.n.wal.LastIndex()
	l.rn.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		near[ID(id)] = pr.State == tracker.StateReplicate && wal.Index(pr.Match)+maxPromotionLag >= last
	})
	l.n.mu.Lock()
	defer l.n.mu.Unlock()
	var out []membership.Peer
	for id, q := range l.n.mu.peers {
		if !q.up || q.reportedAt < q.since {
			continue // no report since it connected
		}
		out = append(out, membership.Peer{
			ID:          uint64(id),
			MemberName:  q.hello.MemberName,
			Address:     q.hello.Address,
			Incarnation: q.hello.Incarnation,
			Key:         q.hello.Proof.Key,
			Member:      q.report.Founded,
			Empty:       q.hello.Empty,
			Replicas:    q.hello.Replicas,
			CaughtUp:    near[id],
		})
	}
	return out
}

// downtime returns how long a node has been disconnected from this node, or 0 if it is connected.
// If neither this node nor a peer has ever seen the node, the downtime counts from this node's
// election.
func (l *loop) downtime(id uint64) time.Duration {
	if ID(id) == l.id {
		return 0
	}
	l.n.mu.Lock()
	defer l.n.mu.Unlock()
	if l.vacant(id) {
		return math.MaxInt64
	}
	if downtime, known := l.n.downtimeLocked(ID(id)); known {
		return downtime
	}
	return max(link.Now()-l.electedAt, 1)
}

func (l *loop) vacant(id uint64) bool {
	s := l.table.Member(id)
	return s != nil && s.Vacant && s.ID == id
}
