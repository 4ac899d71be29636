package node

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/replica"
	"github.com/quorate/quorate/replica/seat"
)

// How many seats the cluster has stands in the store, and is what counts. The
// configuration says how many it is to have: package replica brings the two
// together. This file tells operators where they differ.

// replicaLimits translates what was configured for the log. A zero is a default
// there: what means "never" in the configuration is negative.
func replicaLimits(s config.Store) replica.Limits {
	l := replica.Limits{SegmentBytes: s.SegmentSize, LogBytes: s.LogLimit, Surplus: s.ReplaceAfter}
	if l.Surplus == 0 {
		l.Surplus = -1
	}
	return l
}

// inForce returns the store's configuration with the number of nodes that there
// really are.
func (n *Node) effectiveStoreConfig(t *seat.Table) config.Store {
	s := n.cfg.Store
	if t != nil {
		s.Replicas = t.Replicas
	}
	return s
}

// errOthers is returned for the store of a cluster that is started as that of a
// node alone. It could neither serve nor find the others.
var errNoPeers = errors.New("the configuration names no other nodes")

// checkSeats refuses to run a cluster's store alone.
func (n *Node) checkStandalone() error {
	t := n.replica.Table()
	if t == nil || t.Replicas == 1 || n.cfg.Store.Election != config.Alone {
		return nil
	}
	var names []string
	for _, s := range t.Seats {
		names = append(names, s.Name)
	}
	return fmt.Errorf("the store in %s belongs to a cluster of %d nodes (%s), and %w: start it with the same peers or zkAddress as before. "+
		"To go on with the messages of this node alone, stop the others for good, and run: quorate cluster recover %s",
		n.cfg.Store.Dir, t.Replicas, strings.Join(names, ", "), errNoPeers, shellQuote(n.cfg.Store.Dir))
}

// whyAlone says why a node with the only copy does not serve, and what to do.
func (n *Node) whyAlone(st *replica.Status) string {
	if st.Chosen {
		return whyChosen(st)
	}
	if len(st.Strangers) == 0 {
		why := "this node has the only copy of its messages, and serves when all other nodes are there and empty"
		if st.Resizing != "" {
			why += ": " + st.Resizing
		}
		return why
	}
	var names []string
	for _, s := range st.Strangers {
		names = append(names, s.Seat)
	}
	dir := n.cfg.Store.Dir
	return fmt.Sprintf("this node does not serve: it and %s have messages of their own, and a cluster can go on with those of one node only. "+
		"This node has %d messages, in %s. If the others serve, or one of them is the one to keep, put these messages aside. For that, run: "+
		"quorate stop --data %s && mv %s %s; then start it as before. If this is the one to keep, do the same with the others",
		strings.Join(names, " and "), n.store.Usage().Messages, dir, shellQuote(n.cfg.DataDir), shellQuote(dir), shellQuote(dir+".old"))
}

// whyChosen says what a node waits for that a person made a new cluster of.
func whyChosen(st *replica.Status) string {
	if st.Yielded {
		return "another node was restored or recovered from the same cluster and has served clients, so it may have messages that this node lacks. " +
			"Stop this node, move its store directory away, and start it: it joins the other one. " +
			"To discard the other node's messages instead, stop that node and run here: quorate cluster init"
	}
	var former, waiting, other []string
	for _, s := range st.Strangers {
		if s.Kin && s.Waiting {
			waiting = append(waiting, s.Seat)
		} else if s.Kin {
			former = append(former, s.Seat)
		} else {
			other = append(other, s.Seat)
		}
	}
	switch {
	case len(waiting) > 0:
		return fmt.Sprintf("this node and %s were each restored or recovered, but a cluster starts from one node only. "+
			"Stop all but one of them, move their store directories away, and start them again", strings.Join(waiting, " and "))
	case len(former) > 0:
		return fmt.Sprintf("a person decided that this node goes on alone, but %s still run with stores of the former cluster. "+
			"If they have a master, nothing was lost: stop this node, and put its former store back or empty its store directory. Otherwise stop them, and this node serves", strings.Join(former, " and "))
	case len(other) > 0:
		return fmt.Sprintf("a person decided that this node goes on alone, but %s began empty and founded another cluster, which does not have its messages. "+
			"Stop them, and this node serves. Then move their store directories away, and start them", strings.Join(other, " and "))
	}
	return "this node goes on alone, as a person decided, and looks for nodes of the former cluster before it serves"
}

// quoted returns a path as a shell takes it.
func shellQuote(path string) string {
	plain := func(r rune) bool {
		return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("/._-+@%=:,", r)
	}
	if strings.TrimFunc(path, plain) == "" {
		return path
	}
	return "'" + strings.ReplaceAll(path, "'", `'\''`) + "'"
}

// seatNotes returns what an operator should know of the seats.
func (n *Node) memberNotes(st *replica.Status) []string {
	var notes []string
	if st.Table != nil && st.Table.Replicas != n.cfg.Store.Replicas && !st.Alone {
		seats := "seats"
		if st.Table.Replicas == 1 {
			seats = "seat"
		}
		text := fmt.Sprintf("the cluster has %d %s, and this node is configured for %d", st.Table.Replicas, seats, n.cfg.Store.Replicas)
		if st.Resizing != "" {
			text += ": " + st.Resizing
		}
		notes = append(notes, text)
	}
	if st.Refused != "" {
		notes = append(notes, "the master gives this node no seat: "+st.Refused)
	}
	for _, addr := range slices.Sorted(maps.Keys(st.NoLinks)) {
		notes = append(notes, fmt.Sprintf("no link to %s: %s", addr, st.NoLinks[addr]))
	}
	notes = append(notes, n.unencryptedPeerNotes(st)...)
	if !st.Alone && !st.Succeeded && !errors.Is(st.Failed, replica.ErrSucceeded) { // else this one has to go
		for _, s := range st.Strangers {
			notes = append(notes, fmt.Sprintf("%s at %s has a store of another cluster and takes no part: move its store directory away, and it is fed by the master", s.Seat, s.Address))
		}
	}
	return notes
}

// newcomers lists the nodes that are caught up for seats which are still to be made.
func joiningMembers(st *replica.Status) []console.Member {
	var ms []console.Member
	for _, id := range st.Learners {
		if st.Table.Seat(uint64(id)) != nil {
			continue
		}
		for _, p := range st.Peers {
			if p.ID == id {
				ms = append(ms, console.Member{Seat: p.Seat, Address: p.Address, Up: p.Up, Learning: true, Position: uint64(p.Match),
					Role: console.Slave, Lag: uint64(st.LastIndex - min(p.Match, st.LastIndex))})
			}
		}
	}
	return ms
}

// seatsFollowed tells what a confirmation means whenever the number of seats changes.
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
		n.log.Warn("Clients are not served: " + why)
	}
	f.aloneReason = why
}
