package replica

import (
	"cmp"
	"math"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quorate/quorate/replica/link"
	"github.com/quorate/quorate/replica/seat"
	"github.com/quorate/quorate/wal"
)

// caughtUp is how many entries a learner may be behind when it is made a voter.
const caughtUp = 256

// decide asks, while leading, what the seats need next, and proposes it: one
// change at a time, the table in the context of raft's own [M6].
func (l *loop) decide() {
	if l.reign == nil || l.rn == nil || l.reign.paused || l.table == nil {
		return
	}
	if l.rescued {
		l.keepRescue()
		return
	}
	l.serveAlone()
	me := l.n.self.get()
	view := seat.View{
		Self:     seat.Peer{ID: me.ID, Seat: l.n.cfg.Seat, Address: l.n.address, Replicas: l.n.cfg.Replicas},
		Peers:    l.seatPeers(),
		Replicas: l.n.cfg.Replicas,
		Names:    l.n.cfg.Names,
		Learners: l.conf.GetLearners(),
		Hold:     l.hold,
		Chosen:   l.chosen && l.served,
		Ordered:  l.stillGone(),
		Gone:     l.gone,
		Surplus:  l.n.cfg.Limits.Surplus,
		Changing: len(l.conf.GetVotersOutgoing()) > 0 || l.confProposed > l.commit,
	}
	if view.Changing {
		return
	}
	l.tellRefused(seat.Refusals(l.table, view))
	a := seat.Decide(l.table, view)
	l.resizes(a)
	if a.Kind == seat.None || a.Kind == seat.Wait || a.Kind == seat.Refuse {
		return
	}
	t, changes := follow(l.table, a)
	if err := t.Check(); err != nil {
		l.n.log.Warn("The seats cannot be changed", "change", a.Kind.String(), "error", err)
		return
	}
	l.n.log.Info("Membership changes", "change", a.Kind.String(), "seat", a.Seat, "peer", idText(ID(cmp.Or(a.Peer.ID, a.Old))), "reason", a.Why)
	l.reconfigure(t, changes...)
}

// Order gives up a seat whose holder has gone: the next node that comes takes it. That holds
// until the holder is back, or this node leads no more.
func (n *Node) Order(seat string) error {
	return n.do(func(l *loop) error {
		if l.reign == nil {
			return ErrNotLeader
		}
		l.ordered = append(l.ordered, seat)
		return nil
	})
}

// stillGone returns the seats that a person gave up, without those whose holders are back.
func (l *loop) stillGone() []string {
	l.ordered = slices.DeleteFunc(l.ordered, func(name string) bool {
		s := l.table.Named(name)
		return s == nil || l.gone(s.ID) == 0
	})
	return l.ordered
}

// resizes tells why the seats are not as many as configured, when that changes.
func (l *loop) resizes(a seat.Action) {
	why := ""
	switch {
	case a.Kind == seat.Wait, a.Kind == seat.AddNewcomer, a.Kind == seat.Refuse && l.table.Replicas != l.n.cfg.Replicas:
		why = a.Why
	case a.Kind != seat.None && a.Kind != seat.Refuse:
		return // the next look tells
	}
	if why != "" && why != l.waiting {
		l.n.log.Info("The cluster does not have as many seats as configured", "seats", l.table.Replicas, "replicas", l.n.cfg.Replicas, "reason", why)
	}
	l.waiting, l.held = why, a.Held
}

// follow returns the table after an action, and the changes of raft's
// configuration that go with it.
func follow(old *seat.Table, a seat.Action) (*seat.Table, []*pb.ConfChangeSingle) {
	t := nextTable(old)
	s := t.Named(a.Seat)
	switch a.Kind {
	case seat.AddLearner:
		s.Learner = a.Peer.ID
		return t, []*pb.ConfChangeSingle{change(pb.ConfChangeAddLearnerNode, a.Peer.ID)}
	case seat.Swap:
		*s = seat.Seat{Name: seatName(s, a.Peer), ID: a.Peer.ID, Address: a.Peer.Address, Incarnation: a.Peer.Incarnation}
		return t, []*pb.ConfChangeSingle{change(pb.ConfChangeAddNode, a.Peer.ID), change(pb.ConfChangeRemoveNode, a.Old)}
	case seat.DropLearner:
		s.Learner = 0
		return t, []*pb.ConfChangeSingle{change(pb.ConfChangeRemoveNode, a.Old)}
	case seat.AddNewcomer:
		return t, []*pb.ConfChangeSingle{change(pb.ConfChangeAddLearnerNode, a.Peer.ID)}
	case seat.DropNewcomer:
		return t, []*pb.ConfChangeSingle{change(pb.ConfChangeRemoveNode, a.Old)}
	case seat.Rename:
		t.Seats = a.Seats
		return t, []*pb.ConfChangeSingle{change(pb.ConfChangeAddNode, a.Old)} // it is one: a change needs an entry
	}
	t.Seats, t.Replicas = a.Seats, len(a.Seats)
	var changes []*pb.ConfChangeSingle
	for _, s := range t.Seats {
		if old.Seat(s.ID) == nil {
			changes = append(changes, change(pb.ConfChangeAddNode, s.ID))
		}
	}
	for _, s := range old.Seats {
		if t.Seat(s.ID) == nil {
			changes = append(changes, change(pb.ConfChangeRemoveNode, s.ID))
		}
	}
	return t, changes
}

// seatName is the name of a seat under its new holder: the holder's own place.
func seatName(s *seat.Seat, p seat.Peer) string {
	if p.Seat == "" {
		return s.Name
	}
	return p.Seat
}

// seatPeers lists the nodes with a link and how far they are.
func (l *loop) seatPeers() []seat.Peer {
	near := make(map[ID]bool)
	last := l.n.wal.LastIndex()
	l.rn.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		near[ID(id)] = pr.State == tracker.StateReplicate && wal.Index(pr.Match)+caughtUp >= last
	})
	l.n.mu.Lock()
	defer l.n.mu.Unlock()
	var out []seat.Peer
	for id, q := range l.n.mu.peers {
		if !q.up || q.reportedAt < q.since {
			continue // it has not said yet what it is
		}
		out = append(out, seat.Peer{
			ID:          uint64(id),
			Seat:        q.hello.Seat,
			Address:     q.hello.Address,
			Incarnation: q.hello.Incarnation,
			Member:      q.report.Founded,
			Empty:       q.hello.Empty,
			Replicas:    q.hello.Replicas,
			CaughtUp:    near[id],
		})
	}
	return out
}

// gone returns how long an identity has had no link to this node; 0 when it has
// one. One that neither this node nor another ever saw is gone since this reign
// began, as far as this node knows.
func (l *loop) gone(id uint64) time.Duration {
	if ID(id) == l.id {
		return 0
	}
	l.n.mu.Lock()
	defer l.n.mu.Unlock()
	if l.vacant(id) {
		return math.MaxInt64
	}
	if gone, known := l.n.absentLocked(ID(id)); known {
		return gone
	}
	return max(link.Now()-l.crowned, 1)
}

func (l *loop) vacant(id uint64) bool {
	s := l.table.Seat(id)
	return s != nil && s.Vacant && s.ID == id
}
