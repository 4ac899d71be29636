package replica

import (
	"encoding/binary"
	"errors"
	"math"
	"time"

	"github.com/quorate/quorate/internal/base/varint"
	"github.com/quorate/quorate/internal/cluster/replica/link"
	"github.com/quorate/quorate/internal/storage/wal"
)

// report is the status that a node sends to its peers every 200 ms, and immediately when its role
// or leader changes [M2].
type report struct {
	MemberName, Address string
	Role                Role
	Term                uint64
	Leader              ID
	LastTerm            uint64
	LastIndex           wal.Index
	Weight              int
	Unfit               string
	Founded             bool
	Keep                wal.Index // leader only: slaves still need the entries after this index
	LogBytes            uint64    // size of the log; LogEntries is its number of entries
	LogEntries          uint64
	Coming              wal.Index  // leader only: slaves that are catching up need the entries after this index
	Disk                Disk       // Room is -1 if the node has failed
	Reads               uint64     // see Config.Reads
	Serving             string     // see SetServing
	Edge                Edge       // see SetEdge
	Settings            string     // see Config.Settings
	Preference          Preference // see SetPreference
	Awaited             uint64     // see durableAwaitedVersion
	Condition           condition
	Commit              wal.Index
	Unrepaired          bool     // see SetUnrepaired
	Lost                Position // see watermark.Lost
	Obstacle            string   // see Status

	Flush, RoundTrip time.Duration // see Status

	Sent time.Duration // the sender's link.Now()
	Echo time.Duration // the Sent of the receiver's latest report; 0 unless the sender has the lease

	Clock clockReport
}

// A condition is the state of a node's store.
type condition uint64

const (
	conditionUnknown condition = iota // the node has not reported yet
	conditionIntact
	conditionDamaged
	conditionDiverged
	conditionSucceeded
)

func conditionOf(s *Status) condition {
	switch {
	case s.Succeeded:
		return conditionSucceeded
	case errors.Is(s.Failed, ErrDiverged):
		return conditionDiverged
	case s.Damage != "":
		return conditionDamaged
	}
	return conditionIntact
}

// spaceUnknown is the Disk.Room of a node whose free space is not known yet.
const spaceUnknown = math.MaxInt64

const reportFormat = 1

var errReport = errors.New("malformed report")

func (r *report) encode() []byte {
	b := []byte{kindReport, reportFormat, byte(r.Role)}
	for _, v := range [...]uint64{
		r.Term, uint64(r.Leader), r.LastTerm, uint64(r.LastIndex), uint64(r.Keep), r.LogBytes, r.LogEntries,
	} {
		b = binary.AppendUvarint(b, v)
	}
	b = binary.AppendVarint(b, int64(r.Weight))
	b = appendBool(b, r.Founded)
	for _, s := range [...]string{r.MemberName, r.Address, r.Unfit} {
		b = appendText(b, s)
	}
	for _, v := range [...]uint64{uint64(r.Coming), uint64(max(r.Disk.Room, -1)) + 1, uint64(r.Disk.Used), r.Reads} {
		b = binary.AppendUvarint(b, v)
	}
	b = appendText(append(b, 0), r.Serving) // the zero is an unused field
	b = appendText(appendEdge(b, r.Edge), r.Settings)
	for _, v := range [...]uint64{uint64(r.Preference), r.Awaited, uint64(r.Condition), uint64(r.Commit)} {
		b = binary.AppendUvarint(b, v)
	}
	b = appendBool(b, r.Unrepaired)
	for _, v := range [...]uint64{r.Lost.Term, uint64(r.Lost.Index), uint64(r.Flush), uint64(r.RoundTrip), uint64(r.Sent), uint64(r.Echo), r.Edge.Discarded} {
		b = binary.AppendUvarint(b, v)
	}
	b = appendBool(binary.AppendVarint(appendText(b, r.Obstacle), r.Clock.Millis), r.Clock.Agreed)
	return binary.AppendUvarint(b, uint64(r.Clock.After))
}

// decodeReport ignores the fields that a later version appends.
func decodeReport(p []byte) (report, error) {
	if len(p) < 3 || p[0] != kindReport || p[1] != reportFormat || Role(p[2]) > Learner {
		return report{}, errReport
	}
	r := report{Role: Role(p[2])}
	d := varint.Reader{B: p[3:]}
	r.Term, r.Leader, r.LastTerm = d.Uvarint(), ID(d.Uvarint()), d.Uvarint()
	r.LastIndex, r.Keep = wal.Index(d.Uvarint()), wal.Index(d.Uvarint())
	r.LogBytes, r.LogEntries = d.Uvarint(), d.Uvarint()
	r.Weight = int(d.Varint())
	r.Founded = d.Uvarint() == 1
	r.MemberName, r.Address, r.Unfit = d.Text(), d.Text(), d.Text()
	r.Coming = wal.Index(d.Uvarint())
	r.Disk.Room = int64(min(d.Uvarint(), spaceUnknown+1) - 1) // the encoding adds 1
	r.Disk.Used = int64(min(d.Uvarint(), math.MaxInt64))
	r.Reads = d.Uvarint()
	d.Uvarint() // unused
	r.Serving, r.Edge, r.Settings = d.Text(), readEdge(&d), d.Text()
	r.Preference, r.Awaited = readPreference(&d), d.Uvarint()
	r.Condition, r.Commit = condition(d.Uvarint()), wal.Index(d.Uvarint())
	r.Unrepaired = d.Uvarint() == 1
	r.Lost = Position{d.Uvarint(), wal.Index(d.Uvarint())}
	r.Flush, r.RoundTrip = time.Duration(min(d.Uvarint(), uint64(time.Hour))), time.Duration(min(d.Uvarint(), uint64(leaseDuration)))
	r.Sent, r.Echo = time.Duration(d.Uvarint()), time.Duration(d.Uvarint())
	r.Edge.Discarded, r.Obstacle = d.Uvarint(), d.Text()
	if !lacksClock(&d) {
		r.Clock.Millis, r.Clock.Agreed, r.Clock.After = d.Varint(), d.Uvarint() == 1, time.Duration(d.Uvarint())
	}
	if d.Bad {
		return report{}, errReport
	}
	return r, nil
}

// report sends this node's state to all peers.
func (l *loop) report() {
	v, lost := l.n.Status(), l.n.mark.get().Lost
	r := report{
		MemberName: v.MemberName, Address: l.n.address, Role: v.Role, Term: v.Term, Leader: v.Leader,
		LastTerm: v.LastTerm, LastIndex: v.LastIndex, Weight: l.n.cfg.Weight, Unfit: v.Unfit, Founded: v.Founded,
		Reads: l.n.cfg.Reads, Serving: *l.n.serving.Load(), Edge: *l.n.edge.Load(), Preference: v.Preference,
		Awaited: l.durableAwaitedVersion(), Condition: conditionOf(&v), Commit: v.Commit, Unrepaired: l.n.unrepaired.Load(), Lost: lost,
		Flush: v.Flush, RoundTrip: v.RoundTrip, Sent: link.Now(), Obstacle: v.Obstacle, Clock: clockReport{Reading: l.n.cfg.Clock.Read()},
	}
	if settings := l.n.cfg.Settings; settings != nil {
		r.Settings = settings()
	}
	r.Coming, r.Disk = noIndex, *l.n.disk.Load()
	r.Disk.Room = max(r.Disk.Room, 0)
	if v.Failed != nil {
		r.Unfit, r.Disk.Room = v.Failed.Error(), -1
	}
	if l.leaderTerm != nil {
		r.Keep, r.Coming = l.slowest(), l.catchUp.slowest(l)
		r.LogBytes, r.LogEntries = uint64(l.n.wal.Size()), uint64(v.LastIndex+1-l.n.wal.FirstIndex())
	}
	for _, p := range l.n.mesh.Peers() {
		if r.Clock.After, r.Echo = l.n.lastSent(p.ID), 0; l.n.Leased() {
			r.Echo = r.Clock.After
		}
		l.n.mesh.Send(p.ID, link.Urgent, r.encode())
	}
}

// handleReport records a peer's report.
func (n *Node) handleReport(id ID, r report) {
	n.mu.Lock()
	q := n.peerLocked(id)
	old := q.report
	first := q.reportedAt < q.since // Status omits some fields until the first report on a new connection
	q.report, q.reportedAt = r, link.Now()
	if first || old.Role != r.Role || old.Leader != r.Leader || old.Unfit != r.Unfit || old.Founded != r.Founded || old.Term != r.Term || old.Serving != r.Serving || old.Edge.flags() != r.Edge.flags() {
		n.notifyLocked()
	}
	table := n.mu.view.table
	member := r.Founded || q.hello.Cluster != [16]byte{} // the fence of any other node is left over from another cluster
	n.mu.Unlock()
	if r.Condition == conditionSucceeded && member && table != nil && table.Member(uint64(id)) != nil {
		n.retire()
	}
	n.observeClock(id, r.Clock)
	n.inbox.call(func(l *loop) {
		l.reportDue = l.reportDue || first // the peer then has this node's time before it has its vote
		l.compareClocks()
		l.handleLeaderReport(id, r)
	})
}

// handleLeaderReport processes a report from this node's leader. If the leader reports that it has
// stepped down, the follower forgets the leader at once instead of waiting for a timeout. This is
// safe because a node never leads twice in one term.
func (l *loop) handleLeaderReport(id ID, r report) {
	if id != l.leader || l.rn == nil || l.leaderTerm != nil {
		return
	}
	l.keep, l.catchUp.inherited = r.Keep, r.Coming
	l.n.lease.roundTrips.add(r.RoundTrip)
	l.attach.handleReport(l, r)
	if r.Role == Leader && r.Term == l.term && l.damage.target.Term != l.term {
		l.damage.target = Position{r.Term, max(r.LastIndex, r.Commit)}
	}
	if r.Term >= l.term && r.Role != Leader {
		l.promise.leader = 0
		l.forget()
	}
}

// peer is this node's record of another node.
type peer struct {
	hello      link.Hello
	up         bool
	since      time.Duration // link.Now() when up changed
	report     report
	reportedAt time.Duration
	outdated   outdatedPeer // see refuseOutdated
	match      wal.Index    // valid only while this node leads
	behind     bool         // valid only while this node leads
	lag        lagTracker   // valid only while this node leads
}

func (n *Node) peerLocked(id ID) *peer {
	q := n.mu.peers[id]
	if q == nil {
		q = &peer{}
		n.mu.peers[id] = q
	}
	return q
}

// up returns the peers that are connected in both directions.
func (n *Node) up() map[ID]bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	up := make(map[ID]bool, len(n.mu.peers))
	for id, q := range n.mu.peers {
		if q.up {
			up[id] = true
		}
	}
	return up
}
