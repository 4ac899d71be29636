package node

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/cluster/election"
	"github.com/quorate/quorate/internal/cluster/election/zookeeper"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
)

// The effective cluster size is stored in the member table. The configuration gives the desired
// size, and package replica resizes the cluster to match. This file explains differences between
// the two to operators.

// replicaLimits translates the log settings of the configuration. In replica.Limits, zero selects a
// default, so "never" becomes a negative value.
func replicaLimits(cfg *config.Config) replica.Limits {
	s := cfg.Store
	l := replica.Limits{SegmentBytes: s.SegmentSize, LogBytes: s.LogLimit, Surplus: s.ReplaceAfter}
	l.InFlightBytes, l.CacheBytes = limits.InFlightMemory.Of(cfg.MemoryLimit), limits.LogMemory.Of(cfg.MemoryLimit)
	l.UnsentBytes = limits.AppendMemory.Of(cfg.MemoryLimit)
	if l.Surplus == 0 {
		l.Surplus = -1
	}
	return l
}

// effectiveStoreConfig returns the store configuration with the actual cluster size from t.
func (n *Node) effectiveStoreConfig(t *membership.Table) config.Store {
	s := n.cfg.Store
	if t != nil {
		s.Replicas = t.Replicas
	}
	return s
}

// errNoPeers is returned if the store of a cluster member is started as a standalone node. The node
// could neither reach a quorum nor find its peers.
var errNoPeers = errors.New("the configuration names no other nodes")

// checkStandalone returns an error if a standalone node has opened the store of a cluster member.
func (n *Node) checkStandalone() error {
	t := n.replica.Table()
	if t == nil || t.Replicas == 1 || n.cfg.Store.Election != config.Alone {
		return nil
	}
	var names []string
	for _, s := range t.Members {
		names = append(names, s.Name)
	}
	return fmt.Errorf("the store in %s belongs to a cluster of %d nodes (%s), and %w: start it with the same peers or zkAddress as before. "+
		"To continue with only this node's messages, stop the other nodes permanently and run: quorate cluster recover %s",
		n.cfg.Store.Dir, t.Replicas, strings.Join(names, ", "), errNoPeers, shellQuote(n.cfg.Store.Dir))
}

// whyAlone explains why a node that has the only copy of its messages does not accept clients, and
// what the operator can do.
func (n *Node) whyAlone(st *replica.Status) string {
	if st.Chosen {
		return whyChosen(st)
	}
	if len(st.Strangers) == 0 {
		why := "this node has the only copy of its messages and accepts clients once all other nodes are running with empty stores"
		if st.Resizing != "" {
			why += ": " + st.Resizing
		}
		if len(st.Applicants) > 0 {
			why += ". New nodes are waiting for an approval of their keys: see quorate cluster status"
		}
		return why
	}
	var names []string
	for _, s := range st.Strangers {
		names = append(names, s.MemberName)
	}
	dir := n.cfg.Store.Dir
	return fmt.Sprintf("this node and %s each have their own messages, but a cluster can start from only one store. "+
		"This node has %d messages, in %s. If the other nodes are serving clients, or you want to keep one of their stores, set this store aside by running: "+
		"quorate stop --data %s && mv %s %s; then start it as before. To keep this store, do the same on the other nodes instead. "+
		"To add the messages of a store that was set aside to the cluster, run: quorate store salvage DIR --after 0 --to URL",
		strings.Join(names, " and "), n.store.Usage().Messages, dir, shellQuote(n.cfg.DataDir), shellQuote(dir), shellQuote(dir+".old"))
}

// whyChosen explains what a node is waiting for after an operator restored or recovered a new
// cluster from it.
func whyChosen(st *replica.Status) string {
	if st.Yielded {
		return "the original cluster has returned, or another node was restored or recovered from the same cluster and has served clients, " +
			"or this node has lost the file RESCUE and cannot rule that out. " +
			"Those nodes may have messages that this node lacks: stop this node, move its store directory away, and start it, so that it joins them. " +
			"If this node has served clients, quorate store salvage reads their messages from that directory. " +
			"To continue with only this node's messages, stop those nodes and run here: quorate cluster init"
	}
	var former, waiting, other []string
	for _, s := range st.Strangers {
		if s.Kin && s.Waiting {
			waiting = append(waiting, s.MemberName)
		} else if s.Kin {
			former = append(former, s.MemberName)
		} else {
			other = append(other, s.MemberName)
		}
	}
	switch {
	case len(waiting) > 0:
		return fmt.Sprintf("this node and %s were each restored or recovered, but a cluster starts from one node only. "+
			"Stop all but one of them, move their store directories away, and start them again", strings.Join(waiting, " and "))
	case len(former) > 0:
		return fmt.Sprintf("an operator made this node continue alone, but nodes of the former cluster are still running: %s. "+
			"If they have a master, stop this node and move its store directory away: it may have messages that they lack, which quorate store salvage reads. Otherwise stop them, and this node accepts clients", strings.Join(former, " and "))
	case len(other) > 0:
		return fmt.Sprintf("an operator made this node continue alone, but %s started empty and bootstrapped another cluster, which does not have its messages. "+
			"Stop them, and this node accepts clients. Then move their store directories away and start them again", strings.Join(other, " and "))
	}
	return "an operator made this node continue alone; it is checking for nodes of the former cluster before it accepts clients"
}

// shellQuote quotes path for a POSIX shell, if necessary.
func shellQuote(path string) string {
	plain := func(r rune) bool {
		return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("/._-+@%=:,", r)
	}
	if strings.TrimFunc(path, plain) == "" {
		return path
	}
	return "'" + strings.ReplaceAll(path, "'", `'\''`) + "'"
}

// addMemberNotes adds the status notes about cluster membership.
func (n *Node) addMemberNotes(s *console.Status, st *replica.Status) {
	if st.Table != nil && st.Table.Replicas != n.cfg.Store.Replicas && !st.Alone {
		noun := "members"
		if st.Table.Replicas == 1 {
			noun = "member"
		}
		text := fmt.Sprintf("the cluster has %d %s, but this node is configured for %d", st.Table.Replicas, noun, n.cfg.Store.Replicas)
		if st.Resizing != "" {
			text += ": " + st.Resizing
		}
		s.AddNote(console.NoteClusterSize, text)
	}
	if st.Refused != "" {
		s.AddNote(console.NoteJoinRefused, "the master refuses to add this node to the cluster: "+st.Refused)
	}
	for _, addr := range slices.Sorted(maps.Keys(st.NoLinks)) {
		if !rejoined(st, "", addr) {
			s.AddNote(console.NoteNoLink, fmt.Sprintf("no replication connection to %s: %s", addr, st.NoLinks[addr]))
		}
	}
	if !st.Alone && !st.Succeeded && !errors.Is(st.Failed, replica.ErrSucceeded) { // in the excluded cases, it is this node's store that must be moved away
		for _, text := range n.otherClusterNotes(st) {
			s.AddNote(console.NoteOtherCluster, text)
		}
	}
}

// otherClusterNotes reports nodes that compete with this cluster. Both clusters print the note, so
// it must not choose the stores to discard.
func (n *Node) otherClusterNotes(st *replica.Status) (notes []string) {
	undecided := false
	for _, s := range st.Strangers {
		if !rejoined(st, s.MemberName, s.Address) && !n.unrelated(s) {
			notes = append(notes, fmt.Sprintf("%s at %s has the store of another cluster", s.MemberName, s.Address))
			undecided = undecided || !s.Settled
		}
	}
	if !undecided {
		return notes
	}
	return append(notes, "each cluster may have messages that the other lacks: compare their queues, and keep one cluster. "+
		"Stop the nodes of the unwanted cluster, move their store directories away, and see quorate store salvage --help")
}

// unrelated reports whether a node of another cluster only has an address that this node remembers,
// or remembers this node's address: it is not registered under this node's zkPath and brokerName.
func (n *Node) unrelated(s replica.Stranger) bool {
	d, ok := n.driver.(interface{ Members() []zookeeper.Member })
	if !ok || s.Kin {
		return false
	}
	members := d.Members() // empty until ZooKeeper has been read
	return len(members) > 0 && !slices.ContainsFunc(members, func(m zookeeper.Member) bool { return m.Node == election.NodeText(s.ID) })
}

// rejoined reports whether a connected peer has the name or the address of a node that was refused. The
// advice to move that node's store away would now hit a good store.
func rejoined(st *replica.Status, name, address string) bool {
	return slices.ContainsFunc(st.Peers, func(p replica.PeerStatus) bool { return p.Up && (p.MemberName == name || p.Address == address) })
}

// joiningMembers returns the learners that are catching up to become additional members.
func joiningMembers(st *replica.Status) []console.Member {
	var ms []console.Member
	for _, id := range st.Learners {
		if st.Table.Member(uint64(id)) != nil {
			continue
		}
		for _, p := range st.Peers {
			if p.ID == id {
				ms = append(ms, console.Member{MemberName: p.MemberName, Address: p.Address, Up: p.Up, Learning: true, Position: uint64(p.Match),
					Role: console.Slave, Obstacle: p.Obstacle, Lag: uint64(st.LastIndex - min(p.Match, st.LastIndex))})
			}
		}
	}
	return ms
}

// logMembership logs the durability guarantee whenever the cluster size changes. It also logs why a
// node that has the only copy of its messages does not accept clients.
func (f *roleLoop) logMembership(st *replica.Status) {
	n := f.n
	if s := n.effectiveStoreConfig(st.Table); st.Table != nil && s.Replicas != f.replicas {
		f.replicas = s.Replicas
		n.log.Info("Guarantee: " + s.Guarantee())
	}
	why := ""
	if st.Alone {
		why = n.whyAlone(st)
	}
	if why != "" && why != f.aloneReason {
		n.log.Warn("Not accepting clients: " + why)
	}
	f.aloneReason = why
}
