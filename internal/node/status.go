package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/base/logging"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/migrate/amqstore"
	"github.com/quorate/quorate/internal/storage/wal"
)

// logStartup logs the store configuration, and warns about an ActiveMQ store in the node's
// directories.
func (n *Node) logStartup() {
	s := n.cfg.Store
	switch {
	case s.Replicas == 1:
		n.logLine(logging.UsingLocal, "LevelDB", s.Dir)
	default:
		n.logLine(logging.UsingReplicated, s.Dir, strings.Join(s.ZK.Addresses, ","), s.ZK.Path)
	}
	n.warnActiveMQStore()
}

// Status returns the status of this node for the management interfaces.
func (n *Node) Status() console.Status {
	st := n.replica.Status()
	store := n.effectiveStoreConfig(st.Table)
	s := console.Status{
		Broker: n.cfg.BrokerName, Version: n.version, PID: os.Getpid(), Started: n.started,
		Node: st.MemberName, Election: string(n.cfg.Store.Election), Replicas: store.Replicas,
		ConfiguredReplicas: n.cfg.Store.Replicas, Quorum: store.Quorum(), Guarantee: store.Guarantee(),
		Term: st.Term, Position: uint64(st.LastIndex), Committed: uint64(st.Commit), Applied: uint64(st.Applied),
	}
	n.mu.Lock()
	serving, connectors, networks, stopping, failure := n.mu.broker != nil, n.mu.connectors, n.mu.networks, n.mu.stopping, n.mu.failure
	s.Console = n.mu.console
	if serving {
		s.Inherited = new(int64)
		*s.Inherited, s.ResumedEdges = n.mu.broker.Inherited()
	}
	n.mu.Unlock()
	s.Role, s.Ready, s.Reason = n.state(st, serving, stopping, failure)
	n.addFaults(&s, &st, serving)
	s.Members, s.LastTransfer = members(st), n.lastTransfer.Load()
	for _, m := range s.Members {
		if m.Role == console.Master {
			s.Master = m.MemberName
		}
		if m.Diverged {
			s.AddNote(console.NoteDiverged, "the store of "+m.MemberName+" has diverged and may have confirmed messages that the cluster lacks: keep it, and see quorate store salvage --help")
		}
	}
	for _, t := range n.cfg.Transports {
		shown := console.Connector{Name: t.Name, Address: t.Bind, TLS: t.TLS != nil, Speaks: t.Speaks}
		for _, c := range connectors {
			if c.cfg.Name == t.Name {
				open, _ := c.server.Connections()
				shown.Address, shown.Open, shown.Connections = c.server.Addr().String(), true, open
				shown.Refused, shown.Faults = c.server.Refusals()
			}
		}
		s.Connectors = append(s.Connectors, shown)
	}
	s.Bridges = networks.status()
	s.Clients = n.clientsConnectTo(&st, serving)
	n.addEdges(&s, &st)
	n.addProtections(&s)
	n.addReports(&s, &st)
	s.Store = n.storeStatus()
	s.Failovers = n.failovers()
	addIneligibility(&s, &st)
	n.addMemberNotes(&s, &st)
	n.addKeys(&s, &st)
	n.addTLSNotes(&s)
	n.addExposedQueues(&s)
	n.addIntegrity(&s, &st)
	n.addPreference(&s, &st)
	n.addSlowDisks(&s, &st)
	n.addConfigMismatches(&s, &st)
	if note := n.otherSiteNote.Load(); note != nil && note.text != "" {
		s.AddNote(note.code, note.text)
	}
	addLostQuorum(&s, &st)
	return s
}

func addIneligibility(s *console.Status, st *replica.Status) {
	if st.Unfit != "" && st.Unfit != s.Reason {
		s.AddNote(console.NoteIneligible, "this node is not eligible for election: "+st.Unfit)
	}
}

func addLostQuorum(s *console.Status, st *replica.Status) {
	if st.Founded && quorumLost(*st) {
		s.AddNote(console.NoteNoQuorum, fmt.Sprintf("no quorum: %d of %d nodes are needed, missing: %s", s.Quorum, s.Replicas, missingMembers(*st)))
	}
}

func (n *Node) storeStatus() console.Store {
	u := n.store.Usage()
	return console.Store{Directory: n.cfg.Store.Dir, LogBytes: n.replica.LogSize(), IndexBytes: int64(u.Disk), RetainedLogBytes: u.Retained,
		Queues: u.Queues, Messages: int64(u.Messages), History: n.historyStatus()}
}

// state returns the role of this node, whether it is ready, and the reason if it is not.
func (n *Node) state(st replica.Status, serving, stopping bool, failure error) (console.Role, bool, string) {
	r, ready, why := role(st, serving, stopping, failure)
	switch {
	case r == console.Master && n.replica.LeaseLapsed(): // a process that was paused may have been replaced
		ready, why = false, "a quorum has not answered this master in time"
	case r == console.Master && st.Hung:
		ready, why = false, replica.ErrStalled.Error()+", and no other node can take over"
	case r == console.Founding && st.Alone:
		why = n.whyAlone(&st)
	case !ready && why == "":
		why = n.whyNoMaster(&st)
	}
	return r, ready, why
}

func role(st replica.Status, serving, stopping bool, failure error) (console.Role, bool, string) {
	switch {
	case failure != nil:
		return console.Failed, false, failure.Error()
	case st.Failed != nil:
		return console.Failed, false, st.Failed.Error()
	case stopping:
		return console.Stopping, false, "the node is stopping"
	case st.Alone:
		return console.Founding, false, "has the only copy"
	case st.Role == replica.Leader && serving:
		return console.Master, true, ""
	case st.Role == replica.Leader:
		return console.Electing, false, "elected, not serving yet"
	case !st.Founded:
		return console.Founding, false, ""
	case st.Leader != 0:
		return console.Slave, st.Behind == "" && st.Damage == "", cmp.Or(st.Behind, st.Damage)
	}
	return console.Electing, false, ""
}

// members returns the cluster members, including this node, sorted by name.
func members(st replica.Status) []console.Member {
	if st.Table == nil {
		return nil
	}
	last := st.LastIndex
	var ms []console.Member
	for _, s := range st.Table.Members {
		m := console.Member{MemberName: s.Name, Address: s.Address, Vacant: s.Vacant, Learning: s.Learner != 0 || st.Joining != 0 && replica.ID(s.ID) == st.Joining}
		id := replica.ID(s.ID)
		if id == st.ID {
			m.Up, m.Position, m.Unfit, m.Obstacle = true, uint64(last), st.Unfit, st.Obstacle
			m.Flush, m.Slow = st.Flush.Microseconds(), st.Slow
			m.Diverged = errors.Is(st.Failed, replica.ErrDiverged)
			m.Role = memberRole(st.Role, id, st)
			if st.Alone {
				m.Role = console.Founding
			}
		}
		for _, p := range st.Peers {
			if p.ID != id {
				continue
			}
			m.Up, m.Encrypted, m.Weight, m.Late = p.Up, p.Up, p.Weight, p.Late.Milliseconds()
			m.Position, m.Diverged = uint64(max(p.LastIndex, p.Match)), p.Diverged
			m.Flush, m.Slow = p.Flush.Microseconds(), p.Slow
			m.Learning = m.Learning || p.Up && (p.Outdated || st.Role == replica.Leader && p.Behind)
			if p.Up {
				m.Role, m.Obstacle = memberRole(p.Role, id, st), p.Obstacle
				if p.Disk.Room == -1 && !p.Diverged {
					m.Role = console.Failed
				}
			} else {
				m.SilentFor = p.Heard.Milliseconds()
			}
			if p.Unfit {
				m.Unfit = p.WhyUnfit
			}
		}
		if st.Role == replica.Leader {
			m.Lag = uint64(last - min(wal.Index(m.Position), last))
		}
		ms = append(ms, m)
	}
	ms = append(ms, joiningMembers(&st)...)
	slices.SortFunc(ms, func(a, b console.Member) int { return strings.Compare(a.MemberName, b.MemberName) })
	return ms
}

func memberRole(r replica.Role, id replica.ID, st replica.Status) console.Role {
	switch {
	case r == replica.Leader && (st.Leader == id || st.Leader == 0):
		return console.Master
	case r == replica.Follower && st.Leader != 0, r == replica.Learner:
		return console.Slave
	}
	return console.Electing
}

// quorumLost reports whether this node and its connected voters are fewer than a quorum.
func quorumLost(st replica.Status) bool {
	if st.Table == nil {
		return false
	}
	up, _ := connectedMembers(st)
	return up < st.Table.Replicas/2+1
}

// missingMembers returns the names of the members that are not connected, or "none".
func missingMembers(st replica.Status) string {
	_, missing := connectedMembers(st)
	if len(missing) == 0 {
		return "none"
	}
	return strings.Join(missing, ", ")
}

func connectedMembers(st replica.Status) (up int, missing []string) {
	if st.Table == nil {
		return 0, nil
	}
	linked := map[uint64]bool{uint64(st.ID): true}
	for _, p := range st.Peers {
		if p.Up && !p.Diverged {
			linked[uint64(p.ID)] = true
		}
	}
	for _, s := range st.Table.Members {
		if linked[s.ID] {
			up++
		} else {
			missing = append(missing, s.Name)
		}
	}
	return up, missing
}

// awaitSuccessor waits until another node is master.
func (n *Node) awaitSuccessor(ctx context.Context) error {
	for {
		changed := n.replica.Changed()
		st := n.replica.Status()
		switch {
		case st.Leader != 0 && st.Leader != st.ID:
			return nil
		case st.Role == replica.Leader:
			return fmt.Errorf("%w: this node was elected again", replica.ErrNobody)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("this node has stepped down, but no new master is known yet: %w", ctx.Err())
		}
	}
}

func masterName(st replica.Status) string { return cmp.Or(masterOf(&st), "unknown") }

// warnActiveMQStore logs import instructions if the node's directories contain an ActiveMQ store.
func (n *Node) warnActiveMQStore() {
	if dir, command := amqstore.Leftover(n.cfg.Store.Dir, n.cfg.DataDir); command != "" {
		n.log.Warn("Found an ActiveMQ store. Its messages are not delivered until you import them; see docs/importing.md. "+
			"Do not delete the directory: it also holds this node's store", "directory", dir, "command", command)
	}
}
