package replica

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/quorate/quorate/internal/storage/wal"
)

// slaves writes ActiveMQ's log lines about the leader's slaves: when a slave connects, when it has
// caught up, and when it disconnects. A slave has caught up when it reaches the index that the
// leader's log had when the slave connected.
type slaves struct {
	seen map[ID]*slaveProgress
}

type slaveProgress struct {
	barrier   wal.Index // the last index when the slave connected
	announced bool
	caughtUp  bool
}

func (s *slaves) init() { s.seen = make(map[ID]*slaveProgress) }

// begin starts a term as leader and registers the connected slaves. They are logged at the next
// tick, after the node has logged that it is the master, to match the order in ActiveMQ's log.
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
		l.n.master.Info("Slave has disconnected: "+idText(id), "node", l.n.peerName(id))
	}
	delete(s.seen, id)
}

func (s *slaves) announce(l *loop, id ID, line *slaveProgress) {
	if !line.announced {
		line.announced = true
		l.n.master.Info("Slave has connected: "+idText(id), "node", l.n.peerName(id))
	}
}

// logChanges logs the slaves that have connected or caught up.
func (s *slaves) logChanges(l *loop) {
	for id, match := range s.note(l) {
		line := s.seen[id]
		s.announce(l, id, line)
		if !line.caughtUp && match >= line.barrier {
			line.caughtUp = true
			l.n.master.Info("Slave has now caught up: "+idText(id), "node", l.n.peerName(id))
		}
	}
}

// note registers the connected slaves and returns the match index of each.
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
