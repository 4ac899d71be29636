package replica

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/quorate/quorate/histogram"
	"github.com/quorate/quorate/replica/link"
	"github.com/quorate/quorate/replica/seat"
	"github.com/quorate/quorate/wal"
)

// Role of a node in the log's term.
type Role uint8

// A Learner has no vote: it is being caught up, or no member of the cluster.
const (
	Follower Role = iota
	Candidate
	Leader
	Learner
)

func (r Role) String() string {
	return [...]string{"follower", "candidate", "leader", "learner"}[r]
}

// Status is a copy of a node's state.
type Status struct {
	ID        ID
	Seat      string
	Role      Role
	Term      uint64
	Leader    ID // 0: none known
	LastIndex wal.Index
	LastTerm  uint64
	Commit    wal.Index
	Applied   wal.Index
	Table     *seat.Table // nil before the cluster is known; not to be changed
	Peers     []PeerStatus
	Failed    error  // why the node left raft
	Behind    string // why this node has not been near the end of its leader's log yet; empty: it has
	Unfit     string // why the node should not stand; empty: it may
	Stuck     bool   // its disk has not answered for so long that a master would resign
	Voting    bool   // a vote of its own, for itself or another, is on its way to the disk
	Joining   ID     // has a seat, but the one before it still counts as well: until that is over no other disk may be lost
	Founded   bool   // belongs to a cluster
	Empty     bool   // has no store: it may found, or wait to be added
	Remains   bool   // belongs to no cluster, and has what is left of a store
	Alone     bool   // has the only seat of what is to be a cluster: it must not serve before the others are there
	Chosen    bool   // with Alone: a person decided that this node goes on, and it looks for nodes of the former cluster
	Succeeded bool   // another cluster was made out of this one, and this node must not stand
	Held      bool   // with Alone: only what was said to Hold keeps it from growing
	Resizing  string // while leading: why the seats are not as many as configured
	Learners  []ID   // fed by the leader, and no voters yet
	Refused   string // why the master gives this node no seat
	Yielded   bool   // with Chosen: it has seen another node serve that was made from the same cluster, and waits for Choose
	Strangers []Stranger
	NoLinks   map[string]string // by address, why there is no link, where a person has to set something right
}

// PeerStatus is what a node knows of another one.
type PeerStatus struct {
	ID        ID
	Seat      string
	Address   string
	Up        bool          // links in both directions
	Encrypted bool          // … which are over TLS
	Heard     time.Duration // since its last valid byte
	Reported  bool          // the fields below are known
	LastTerm  uint64
	LastIndex wal.Index
	Match     wal.Index     // how far it is known to agree; only a leader knows
	Behind    bool          // has not got near the end of the log since its link came up; only a leader knows
	Late      time.Duration // since it last had all that the leader had; 0 when it has; only a leader knows
	Weight    int
	Unfit     bool
	WhyUnfit  string
	Disk      Disk   // its Room is -1 when the node has failed
	Reads     uint64 // the peer's Config.Reads; 0 of an earlier version, and until it has told since its links came up
	Role      Role
	Term      uint64
	Leader    ID
	Founded   bool
	Empty     bool   // has no store, as it said when the link was made
	Serving   string // see SetServing; empty of an earlier version
}

// view is the part of Status that the loop publishes.
type view struct {
	role            Role
	term            uint64
	leader          ID
	last            wal.Index
	lastTerm        uint64
	commit, applied wal.Index
	table           *seat.Table
	joining         ID
	founded         bool
	alone, held     bool
	chosen, yielded bool
	succeeded       bool
	resizing        string
	learners        []ID
	behind          string
}

// Status returns a copy of the node's state.
func (n *Node) Status() Status {
	ident, remains := n.self.get(), n.hasOrphanedState()
	n.mu.Lock()
	defer n.mu.Unlock()
	v := n.mu.view
	s := Status{
		ID: ID(ident.ID), Seat: n.cfg.Seat, Role: v.role, Term: v.term, Leader: v.leader,
		LastIndex: v.last, LastTerm: v.lastTerm, Commit: v.commit, Applied: v.applied,
		Alone: v.alone, Held: v.held, Chosen: v.chosen, Yielded: v.yielded, Succeeded: v.succeeded, Resizing: v.resizing, Learners: v.learners, Strangers: n.mu.refusals.list(ident.Cluster),
		Table: v.table, Behind: v.behind, Joining: v.joining, Failed: n.mu.failed, Founded: v.founded, Empty: !v.founded && !remains, Remains: !v.founded && remains,
	}
	if n.mu.refusals.own.current() {
		s.Refused = n.mu.refusals.own.reason
	}
	if link.Now() < n.mu.unfitUntil {
		s.Unfit = n.mu.unfit
	}
	if since := n.writer.since.Load(); since != 0 {
		s.Stuck = link.Now()-time.Duration(since) >= n.cfg.Limits.AppendSlow
	}
	s.Voting = n.writer.votes.Load() > 0
	if s.Failed != nil {
		s.Role, s.Leader, s.Unfit = Follower, 0, s.Failed.Error()
	}
	for pid, q := range n.mu.peers {
		s.Peers = append(s.Peers, q.status(pid))
	}
	slices.SortFunc(s.Peers, func(a, b PeerStatus) int { return cmp.Compare(a.ID, b.ID) })
	if n.mesh != nil {
		s.NoLinks = n.mesh.Refusals()
	}
	for i := range s.Peers {
		p := &s.Peers[i]
		p.Heard, p.Encrypted = n.mesh.Heard(p.ID), n.mesh.Encrypted(p.ID)
	}
	return s
}

func (q *peer) status(id ID) PeerStatus {
	r := &q.report
	s := PeerStatus{
		ID: id, Seat: q.hello.Seat, Address: q.hello.Address, Up: q.up, Reported: q.reportedAt != 0,
		LastTerm: r.LastTerm, LastIndex: r.LastIndex, Match: q.match, Behind: q.behind, Late: q.lag.lag, Weight: r.Weight,
		Unfit: r.Unfit != "", WhyUnfit: r.Unfit, Disk: r.Disk, Role: r.Role, Term: r.Term, Leader: r.Leader, Founded: r.Founded || q.hello.Cluster != [16]byte{}, Serving: r.Serving,
	}
	if q.reportedAt >= q.since {
		s.Reads = r.Reads
	}
	s.Empty = q.hello.Empty && !s.Founded
	if !s.Reported {
		s.Disk.Room = spaceUnknown
	}
	return s
}

// Latencies returns how long the flushes of this node's log took, and how long the entries of this node as a leader
// took from their way into the log until a majority had flushed them and they were applied here.
func (n *Node) Latencies() (flushes, commits histogram.Counts) {
	return n.flushes.Look(), n.commits.Look()
}

// Changed returns a channel that is closed at the next change of role, leader,
// term, links, peers' roles, membership, fitness, failure or what this node lacks,
// and when a vote has reached the disk.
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

// A Disk is what the nodes tell each other of their disks.
type Disk struct {
	Room int64 // bytes that clients may add; math.MaxInt64 where that is not known
	Used int64 // bytes that pending messages take
}

// SetDisk says how this node's disk stands. The others are told, and find it in their
// PeerStatus. Where there is less than no room, the log is kept shorter.
func (n *Node) SetDisk(d Disk) {
	if old := n.disk.Swap(&d); old.Room > 0 != (d.Room > 0) {
		n.inbox.call(func(l *loop) { l.reportDue = true })
	}
}

// SetServing says where this node serves clients, in words that only its caller and the callers on the other nodes know. The others are told at once, and
// find them in their PeerStatus.
func (n *Node) SetServing(where string) {
	if old := n.serving.Swap(&where); *old != where {
		n.inbox.call(func(l *loop) { l.reportDue = true })
	}
}

// Leave takes the node out of raft for err, as a broken disk does.
func (n *Node) Leave(err error) { n.fail(err) }

// SetUnfit makes the node say for d that it should not stand, and why. An empty
// reason ends it.
func (n *Node) SetUnfit(reason string, d time.Duration) {
	n.mu.Lock()
	n.mu.unfit, n.mu.unfitUntil = reason, 0
	if reason != "" {
		n.mu.unfitUntil = link.Now() + d
	}
	n.notifyLocked()
	n.mu.Unlock()
	n.inbox.call(func(l *loop) { l.reportDue = true })
}

// lapseUnfit tells when the time of SetUnfit is over.
func (n *Node) expireUnfit() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.mu.unfit != "" && link.Now() >= n.mu.unfitUntil {
		n.mu.unfit = ""
		n.notifyLocked()
	}
}

// fail takes the node out of raft for good, with its reason [S11]. Nothing is
// tried again: only a new Open finds out what the disk holds. Safe from every
// goroutine; it waits for none.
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
	n.log.Error("This node has failed and takes no part until it is restarted", "error", err)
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
	v := view{role: l.role, term: l.term, leader: l.leader, commit: wal.Index(l.commit), table: l.table, joining: joining(l.conf), founded: l.table != nil, alone: l.waitingToGrow(), held: l.held, chosen: l.chosen, yielded: l.yielded, succeeded: l.fenced(), resizing: l.resizeReason, behind: l.behindReason()}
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
	if old.role != v.role || old.term != v.term || old.leader != v.leader || old.table != v.table || old.joining != v.joining || old.founded != v.founded || old.alone != v.alone || old.succeeded != v.succeeded || old.held != v.held || old.resizing != v.resizing || old.behind != v.behind {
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

// noteMatches copies how far the slaves agree into their status.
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
