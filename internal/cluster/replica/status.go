package replica

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/quorate/quorate/internal/cluster/replica/link"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/security/nodekey"
	"github.com/quorate/quorate/internal/storage/wal"
)

// Role is a node's raft role in the current term.
type Role uint8

// The roles. A Learner has no vote: it is catching up, or it is not a member.
const (
	Follower Role = iota
	Candidate
	Leader
	Learner
)

func (r Role) String() string {
	return [...]string{"follower", "candidate", "leader", "learner"}[r]
}

// Status is a point-in-time copy of a node's state.
type Status struct {
	ID         ID
	MemberName string
	Role       Role
	Term       uint64
	Leader     ID // 0 if unknown
	LastIndex  wal.Index
	LastTerm   uint64
	Commit     wal.Index
	Applied    wal.Index
	Table      *membership.Table // nil until the node belongs to a cluster; must not be modified
	Peers      []PeerStatus
	Failed     error  // why the node left raft
	Behind     string // why this node has not yet caught up with the leader; empty if it has
	Unfit      string // why the node is not eligible for election; empty if it is
	WrongClock string // how the node's clock differs from the majority's, which makes it Unfit; empty if it does not
	Damage     string // the node has lost data and has not caught up since; empty otherwise
	Stuck      bool   // the current disk write has taken longer than Limits.AppendSlow
	Hung       bool   // it has taken longer than Limits.AppendDead
	Voting     bool   // this node's vote, for itself or another node, is being flushed
	Joining    ID     // voter that an unfinished joint change adds; the cluster tolerates no further disk loss until then
	Founded    bool   // the node belongs to a cluster
	Empty      bool   // the node has no store: it may bootstrap, or wait to be added
	Remains    bool   // the node belongs to no cluster but has orphaned data
	Alone      bool   // the node is the only voter, is configured for more replicas, and must not serve yet
	Chosen     bool   // with Alone: an operator chose this node for a recovery, and it is looking for former members
	Succeeded  bool   // a recovery replaced this node's cluster, so it must not start an election
	Held       bool   // with Alone: only Hold prevents the cluster from growing
	Resizing   string // leader only: why the number of voters differs from the configuration
	Learners   []ID   // nodes that receive the log but do not vote yet
	Refused    string // why the master does not add this node to the cluster
	Yielded    bool   // with Chosen: a related cluster may have served instead, so this node waits for Choose
	Strangers  []Stranger
	NoLinks    map[string]string // connection errors that an operator must fix, by address

	Key        nodekey.Public
	Keys       []nodekey.Public // the keys that this node admits; empty if it admits all
	Applicants []Applicant
	Unapproved bool // this node has no leader, and a peer refuses its key

	Preference Preference // see SetPreference

	Obstacle string  // why the node could not receive the snapshot that it needs; empty while it tries again
	Refusal  Refusal // with Obstacle

	Flush     time.Duration // usual duration of the last log writes; 0 if unknown
	Slow      bool          // Flush is much longer than on the other nodes
	Hindered  string        // leader only: its disk has delayed the confirmations for several seconds; otherwise empty
	RoundTrip time.Duration // between the current or last leader and its voters
}

// PeerStatus is a node's view of another node.
type PeerStatus struct {
	ID         ID
	MemberName string
	Address    string
	Key        nodekey.Public
	Up         bool          // connected in both directions
	Heard      time.Duration // running time since the last valid frame; without Up, 0 if a cluster member has connected to this empty node
	Reported   bool          // the peer has sent a report, so the fields below are valid
	LastTerm   uint64
	LastIndex  wal.Index
	Match      wal.Index     // leader only: highest index known to be replicated to the peer
	Behind     bool          // leader only: the peer has not come near the end of the log since it connected
	Late       time.Duration // leader only: time since the peer last had the whole log; 0 if it has the whole log now
	Weight     int
	Unfit      bool
	WhyUnfit   string
	Damaged    bool   // see Status.Damage
	Diverged   bool   // the peer has failed with ErrDiverged
	Disk       Disk   // Room is -1 if the peer has failed
	Reads      uint64 // the peer's Config.Reads; 0 until its first report on this connection
	Role       Role
	Term       uint64
	Leader     ID
	Founded    bool
	Empty      bool   // the peer had no store when it connected
	Serving    string // see SetServing
	Settings   string // see Config.Settings; empty until the first report on this connection
	Edge       Edge   // see SetEdge; zero until the first report on this connection

	// Outdated is true if the peer has not yet completed a membership change that this node has
	// completed. After a replacement, an outdated peer still needs the old voters for an election.
	Outdated bool

	Obstacle   string     // see Status; empty until the first report on this connection
	Unrepaired bool       // see SetUnrepaired
	Preference Preference // see SetPreference; NotPreferred until the first report on this connection

	Flush time.Duration // see Status; 0 while the peer is not connected
	Slow  bool
}

// view is the part of Status that the loop publishes.
type view struct {
	role            Role
	term            uint64
	leader          ID
	last            wal.Index
	lastTerm        uint64
	commit, applied wal.Index
	table           *membership.Table
	joining         ID
	awaited         uint64 // see awaitedVersion
	founded         bool
	alone, held     bool
	chosen, yielded bool
	resizing        string
	learners        []ID
	behind          string
	hindered        string
	wrongClock      string
}

// Status returns a copy of the node's state.
func (n *Node) Status() Status {
	ident, remains := n.self.get(), n.hasOrphanedState()
	n.mu.Lock()
	defer n.mu.Unlock()
	v := n.mu.view
	s := Status{
		ID: ID(ident.ID), MemberName: n.cfg.MemberName, Role: v.role, Term: v.term, Leader: v.leader,
		LastIndex: v.last, LastTerm: v.lastTerm, Commit: v.commit, Applied: v.applied,
		Alone: v.alone, Held: v.held, Chosen: v.chosen, Yielded: v.yielded, Succeeded: n.fenced.Load(), Resizing: v.resizing, Learners: v.learners, Strangers: n.mu.refusals.list(ident.Cluster),
		Table: v.table, Behind: v.behind, Joining: v.joining, Failed: n.mu.failed, Founded: v.founded, Empty: !v.founded && !remains, Remains: !v.founded && remains,
	}
	s.Preference = n.mu.preference
	s.Obstacle, s.Refusal = n.mu.incoming.obstacle()
	s.Flush, s.Hindered, s.RoundTrip = n.writer.recent.usual(), v.hindered, min(n.lease.roundTrips.usual(), leaseDuration)
	if n.mu.refusals.own.current() {
		s.Refused = n.mu.refusals.own.reason
	}
	if link.Now() < n.mu.unfitUntil {
		s.Unfit = n.mu.unfit
	}
	if s.WrongClock = v.wrongClock; s.WrongClock != "" {
		s.Unfit = s.WrongClock
	}
	if s.Damage = n.mark.damage(); s.Damage != "" && v.role != Leader {
		s.Unfit = s.Damage
	}
	if since := n.writer.since.Load(); since != 0 {
		age := link.Now() - time.Duration(since)
		s.Stuck, s.Hung = age >= n.cfg.Limits.AppendSlow, age >= n.cfg.Limits.AppendDead
	}
	s.Voting = n.writer.votes.Load() > 0
	if s.Failed != nil {
		s.Role, s.Leader, s.Unfit = Follower, 0, s.Failed.Error()
	}
	for pid, q := range n.mu.peers {
		p := q.status(pid)
		p.Outdated = q.report.Awaited != 0 && q.report.Awaited < v.awaited
		if s.Role == Leader { // a former leader has outdated values
			p.Match, p.Behind, p.Late = q.match, q.behind, q.lag.lag
		}
		s.Peers = append(s.Peers, p)
	}
	if n.mesh != nil {
		s.NoLinks = n.mesh.Refusals()
	}
	n.addAdmissionLocked(&s)
	for i := range s.Peers {
		p := &s.Peers[i]
		p.Heard = n.mesh.Heard(p.ID)
	}
	if s.Empty && n.mesh != nil {
		s.Peers = n.withInboundMembers(s.Peers)
	}
	slices.SortFunc(s.Peers, func(a, b PeerStatus) int { return cmp.Compare(a.ID, b.ID) })
	s.markSlowDisks()
	return s
}

func (q *peer) status(id ID) PeerStatus {
	r := &q.report
	s := PeerStatus{
		ID: id, MemberName: q.hello.MemberName, Address: q.hello.Address, Key: q.hello.Proof.Key, Up: q.up, Reported: q.reportedAt != 0,
		LastTerm: r.LastTerm, LastIndex: r.LastIndex, Weight: r.Weight,
		Unfit: r.Unfit != "", WhyUnfit: r.Unfit, Disk: r.Disk, Role: r.Role, Term: r.Term, Leader: r.Leader, Founded: r.Founded || q.hello.Cluster != [16]byte{}, Serving: r.Serving,
	}
	if q.reportedAt >= q.since {
		s.Reads, s.Edge, s.Settings, s.Preference, s.Flush = r.Reads, r.Edge, r.Settings, r.Preference, r.Flush
		s.Obstacle = r.Obstacle
	}
	s.Unrepaired = r.Unrepaired
	s.Damaged, s.Diverged = r.Condition == conditionDamaged, r.Condition == conditionDiverged
	s.Empty = q.hello.Empty && !s.Founded
	if !s.Reported {
		s.Disk.Room = spaceUnknown
	}
	return s
}

// Latencies returns two histograms. flushes is the duration of this node's log flushes. commits is
// the time from appending an entry as leader until a majority has flushed it and this node has
// applied it.
func (n *Node) Latencies() (flushes, commits HistogramCounts) {
	return n.flushes.Look(), n.commits.Look()
}

// Changed returns a channel that is closed at the next change of role, leader, term, connections,
// peer roles, membership, eligibility, failure or catch-up state. It is also closed when a vote has
// been flushed.
func (n *Node) Changed() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.changed
}

func (n *Node) notify() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.notifyLocked()
}

func (n *Node) notifyLocked() {
	close(n.mu.changed)
	n.mu.changed = make(chan struct{})
}

// Disk is the disk usage that nodes report to each other.
type Disk struct {
	Room int64 // free space for clients in bytes; math.MaxInt64 if unknown
	Used int64 // bytes used by pending messages
}

// SetDisk sets this node's disk usage, which other nodes see in PeerStatus.
func (n *Node) SetDisk(d Disk) {
	if old := n.disk.Swap(&d); old.Room > 0 != (d.Room > 0) {
		n.inbox.call(func(l *loop) { l.reportDue = true })
	}
}

// SetServing sets the addresses at which this node serves clients. The text is opaque to this
// package. It is sent to the other nodes at once and appears in their PeerStatus.
func (n *Node) SetServing(where string) {
	if old := n.serving.Swap(&where); *old != where {
		n.inbox.call(func(l *loop) { l.reportDue = true })
	}
}

// Leave removes the node from raft with the given error, as a disk failure does.
func (n *Node) Leave(err error) { n.fail(err) }

// SetUnfit marks the node as not eligible for election for the duration d, with a reason. An empty
// reason makes it eligible again. Slowness does not replace another reason, because a slow node may
// still take over.
func (n *Node) SetUnfit(reason string, d time.Duration) {
	n.mu.Lock()
	if isSlowness(reason) && link.Now() < n.mu.unfitUntil && !isSlowness(n.mu.unfit) {
		n.mu.Unlock()
		return
	}
	n.mu.unfit, n.mu.unfitUntil = reason, 0
	if reason != "" {
		n.mu.unfitUntil = link.Now() + d
	}
	n.notifyLocked()
	n.mu.Unlock()
	n.inbox.call(func(l *loop) { l.reportDue = true })
}

// expireUnfit clears the reason and signals Changed when the duration of SetUnfit has passed.
func (n *Node) expireUnfit() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.mu.unfit != "" && link.Now() >= n.mu.unfitUntil {
		n.mu.unfit = ""
		n.notifyLocked()
	}
}

// fail permanently removes the node from raft and records the reason [S11]. Nothing is retried,
// because only a new Open can determine the contents of the disk. fail is safe for concurrent use
// and does not wait for other goroutines.
func (n *Node) fail(err error) {
	n.mu.Lock()
	if n.mu.failed != nil {
		n.mu.Unlock()
		return
	}
	n.mu.failed = err
	n.notifyLocked()
	n.mu.Unlock()
	n.lease.end()
	n.props.abort()
	n.log.Error("This node has failed and will not take part in the cluster until it is restarted", "error", err)
	n.inbox.call(func(l *loop) { l.leave() })
}

func (n *Node) failure() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.failed
}

// publish makes the loop's state visible at the end of a turn.
func (l *loop) publish() {
	n := l.n
	l.trustTable()
	v := view{role: l.role, term: l.term, leader: l.leader, commit: wal.Index(l.commit), table: l.table, joining: joining(l.conf), founded: l.table != nil, alone: l.waitingToGrow(), held: l.held, chosen: l.chosen, yielded: l.yielded, resizing: l.resizeReason, behind: l.behindReason()}
	v.awaited, v.hindered, v.wrongClock = l.awaitedVersion(), l.race.hindered(l.lastTurn), l.wrongClock
	for _, id := range l.conf.GetLearners() {
		v.learners = append(v.learners, ID(id))
	}
	v.last = n.wal.LastIndex()
	v.lastTerm, _ = n.wal.Term(v.last)
	if l.rn != nil {
		v.applied = wal.Index(l.rn.BasicStatus().Applied)
	}
	n.mu.Lock()
	old := n.mu.view
	if l.rn == nil {
		v.applied = old.applied
	}
	n.mu.view = v
	if old.role != v.role || old.term != v.term || old.leader != v.leader || old.table != v.table || old.joining != v.joining || old.founded != v.founded || old.alone != v.alone || old.held != v.held || old.resizing != v.resizing || old.behind != v.behind || old.hindered != v.hindered || old.wrongClock != v.wrongClock {
		n.notifyLocked()
	}
	n.mu.Unlock()
	for _, reply := range l.replies {
		reply()
	}
	l.replies = nil
	if l.reportDue && n.mesh != nil {
		l.reportDue = false
		l.report()
	}
}

// noteMatches copies the replication progress of each slave into its peer status.
func (l *loop) noteMatches() {
	last, now := l.n.wal.LastIndex(), link.Now()
	l.n.mu.Lock()
	defer l.n.mu.Unlock()
	l.rn.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if q := l.n.mu.peers[ID(id)]; q != nil {
			q.match, q.behind = wal.Index(pr.Match), !l.catchUp.near[ID(id)]
			q.lag.update(q.match, last, now)
		}
	})
}

func (l *loop) roleOf(s raft.StateType) Role {
	switch s {
	case raft.StateLeader:
		return Leader
	case raft.StateCandidate, raft.StatePreCandidate:
		return Candidate
	}
	if _, voter := l.voters()[uint64(l.id)]; !voter {
		return Learner
	}
	return Follower
}

func idText(id ID) string { return fmt.Sprintf("%016x", uint64(id)) }
