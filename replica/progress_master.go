package replica

import (
	"github.com/quorate/quorate/wal"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// slaves are the members that a leader serves, as operators read of them: each
// is announced when its link comes up, when it has what the log had then, and
// when it goes.
type slaves struct {
	seen map[ID]*slaveProgress
}

type slaveProgress struct {
	barrier   wal.Index // the log's end when it connected
	announced bool
	caughtUp  bool
}

func (s *slaves) init() { s.seen = make(map[ID]*slaveProgress) }

// begin starts a reign: whoever has a link has connected. It is announced with the next
// beat, when the node has told that it is the master, as ActiveMQ's log has it.
func (s *slaves) begin(l *loop) {
	clear(s.seen)
	s.note(l)
}

func (s *slaves) end() { clear(s.seen) }

func (s *slaves) up(l *loop, id ID) {
	if l.leaderTerm != nil {
		s.logChanges(l)
	}
}

func (s *slaves) down(l *loop, id ID) {
	if line := s.seen[id]; line != nil && l.leaderTerm != nil {
		s.announce(l, id, line)
		l.n.master.Info("Slave has disconnected: "+idText(id), "node", l.n.seatOf(id))
	}
	delete(s.seen, id)
}

func (s *slaves) announce(l *loop, id ID, line *slaveProgress) {
	if !line.announced {
		line.announced = true
		l.n.master.Info("Slave has connected: "+idText(id), "node", l.n.seatOf(id))
	}
}

// look announces what changed.
func (s *slaves) logChanges(l *loop) {
	for id, match := range s.note(l) {
		line := s.seen[id]
		s.announce(l, id, line)
		if !line.caughtUp && match >= line.barrier {
			line.caughtUp = true
			l.n.master.Info("Slave has now caught up: "+idText(id), "node", l.n.seatOf(id))
		}
	}
}

// note takes in who is there, and returns how far each is.
func (s *slaves) note(l *loop) map[ID]wal.Index {
	if l.rn == nil {
		return nil
	}
	up, last, matches := l.n.up(), l.n.wal.LastIndex(), map[ID]wal.Index{}
	l.rn.WithProgress(func(v uint64, _ raft.ProgressType, pr tracker.Progress) {
		id := ID(v)
		if id == l.id || !up[id] {
			return
		}
		if s.seen[id] == nil {
			s.seen[id] = &slaveProgress{barrier: last}
		}
		matches[id] = wal.Index(pr.Match)
	})
	return matches
}
