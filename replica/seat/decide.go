package seat

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// A View is what the leader sees when it asks what the seats need.
type View struct {
	Self     Peer                          // the leader
	Peers    []Peer                        // every other node that it has a link to
	Replicas int                           // seats that the leader is configured for; 0: as many as there are
	Names    []string                      // names of all seats, where the configuration lists them
	Learners []uint64                      // identities without a vote; those that no seat names are newcomers
	Hold     string                        // why the only holder of a seat does not begin to grow; empty: it may
	Chosen   bool                          // a person decided that the only holder's messages go on
	Gone     func(id uint64) time.Duration // since when an identity has no link; 0: it has one
	Ordered  []string                      // seats whose holders, once they have no link, may be replaced by anybody: a person says so
	Surplus  time.Duration                 // a holder is gone that long before a node of another name takes its seat; ≤ 0: never
	Changing bool                          // a change of the membership is under way
}

// A Peer is a node that is linked.
type Peer struct {
	ID          uint64
	Seat        string // the place that it was started for
	Address     string
	Incarnation uint64
	Member      bool // says that it belongs to this cluster
	Empty       bool // has no store
	Replicas    int  // that it is configured for; 0: not known
	CaughtUp    bool // its log is at, or hardly behind, the leader's
}

// A Kind says what to do.
type Kind uint8

// The kinds. AddLearner and DropLearner change one seat's Learner; Swap is the
// joint change that makes the learner a voter and removes the holder. AddNewcomer
// and DropNewcomer change who learns for a seat that does not exist yet; Resize is
// the joint change that makes the seats more or fewer. Rename notes that a holder
// has another name or address. Refuse and Wait change nothing: they tell an
// operator why a node is not taken in, and why the seats are not as configured.
const (
	None Kind = iota
	AddLearner
	Swap
	DropLearner
	Refuse
	AddNewcomer
	DropNewcomer
	Resize
	Rename
	Wait
)

func (k Kind) String() string {
	return [...]string{"none", "add learner", "swap", "drop learner", "refuse",
		"add newcomer", "drop newcomer", "resize", "rename", "wait"}[k]
}

// An Action is what to propose next.
type Action struct {
	Kind  Kind
	Seat  string // the seat's name in the table
	Peer  Peer   // who is added, swapped in, or refused
	Old   uint64 // who leaves with a Swap, DropLearner or DropNewcomer
	Seats []Seat // all of them, after a Resize or Rename
	Held  bool   // with Wait: nothing is missing but View.Hold being empty
	Why   string
}

// learnerPatience is how long a learner may be away before its place is free.
const learnerTimeout = time.Minute

// Decide says what the membership needs next: one small change at a time. The
// voters are never more nor fewer than the seats, and a holder with a link keeps
// its seat. An identity that learns for one seat does not stop the others.
func Decide(t *Table, v View) Action {
	if v.Changing || t == nil {
		return Action{}
	}
	for i := range t.Seats {
		if s := &t.Seats[i]; s.Learner != 0 {
			if a := advanceLearner(t, s, v); a.Kind != None {
				return a
			}
		}
	}
	if a := rename(t, v); a.Kind != None {
		return a
	}
	var refused Action
	for _, p := range v.unseated(t) {
		a := admit(t, p, v)
		if a.Kind == AddLearner {
			return a
		}
		if refused.Kind != Refuse {
			refused = a
		}
	}
	if a := resize(t, v); a.Kind != None && (a.Kind != Wait || refused.Kind == None) {
		return a
	}
	return refused
}

// Refusals returns a Refuse for each linked node that is given no seat.
func Refusals(t *Table, v View) []Action {
	var all []Action
	for _, p := range v.unseated(t) {
		a := admit(t, p, v)
		if a.Kind == None && (!p.Empty || p.Member) { // there will be a seat, but not for it
			a = Action{Kind: Refuse, Peer: p, Why: "it has a store, and the cluster grows by empty nodes only: stop it, move its store directory away, and start it"}
		}
		if a.Kind == Refuse {
			all = append(all, a)
		}
	}
	return all
}

// unseated returns the linked nodes that neither hold a seat nor learn for one.
func (v *View) unseated(t *Table) []Peer {
	peers := slices.DeleteFunc(slices.Clone(v.Peers), func(p Peer) bool {
		return t.Seat(p.ID) != nil || slices.Contains(v.Learners, p.ID)
	})
	slices.SortFunc(peers, func(a, b Peer) int { return cmp.Compare(a.ID, b.ID) })
	return peers
}

// learning goes on with a seat that somebody is caught up for.
func advanceLearner(t *Table, s *Seat, v View) Action {
	i := slices.IndexFunc(v.Peers, func(p Peer) bool { return p.ID == s.Learner })
	if !s.Vacant && v.Gone(s.ID) == 0 {
		return Action{Kind: DropLearner, Seat: s.Name, Old: s.Learner, Why: "the seat's holder has come back"}
	}
	if i < 0 {
		if v.Gone(s.Learner) > learnerTimeout {
			return Action{Kind: DropLearner, Seat: s.Name, Old: s.Learner, Why: "the learner has gone"}
		}
		return Action{}
	}
	if p := v.Peers[i]; p.CaughtUp {
		if other := t.Named(p.Seat); other != nil || p.Seat == "" {
			p.Seat = s.Name // its own name is another seat's
		}
		return Action{Kind: Swap, Seat: s.Name, Peer: p, Old: s.ID, Why: "the learner has caught up"}
	}
	return Action{}
}

// admit finds a seat for a node that has none.
func admit(t *Table, p Peer, v View) Action {
	refuse := func(seat, format string, args ...any) Action {
		return Action{Kind: Refuse, Seat: seat, Peer: p, Why: fmt.Sprintf(format, args...)}
	}
	want := cmp.Or(v.Replicas, t.Replicas)
	if p.Replicas != 0 && p.Replicas != want {
		return refuse("", "it is configured for replicas=%d and the master for %d: give all nodes the same configuration", p.Replicas, want)
	}
	s := t.Named(p.Seat)
	if s == nil && want > t.Replicas {
		return Action{} // there will be a seat for it
	}
	if s == nil {
		return placeSpare(t, p, v, refuse)
	}
	switch {
	case s.Learner != 0:
		return refuse(s.Name, "another node is being caught up for seat %s: start this one for a place of its own, or stop the other", s.Name)
	case s.Vacant || v.Gone(s.ID) > 0:
		return take(s, p, "it comes to the place of a holder that has gone")
	}
	return refuse(s.Name, "seat %s is held by a live node: start this one for a place of its own, or stop the other", s.Name)
}

func take(s *Seat, p Peer, reason string) Action {
	return Action{Kind: AddLearner, Seat: s.Name, Peer: p, Old: s.ID, Why: reason}
}

// surplus finds a seat for a node to whose place none belongs.
func placeSpare(t *Table, p Peer, v View, refuse func(seat, format string, args ...any) Action) Action {
	var longest *Seat
	for i := range t.Seats {
		s := &t.Seats[i]
		switch {
		case s.Learner != 0:
		case s.Vacant:
			return take(s, p, "the seat was never taken")
		case slices.Contains(v.Ordered, s.Name) && v.Gone(s.ID) > 0:
			return take(s, p, "its holder has gone, and a person gave its seat up")
		case v.unlisted(s.Name) && !v.unlisted(p.Seat) && v.Gone(s.ID) > 0:
			return take(s, p, "its holder has gone, and the list of nodes names this one in its place")
		case longest == nil || v.Gone(s.ID) > v.Gone(longest.ID):
			longest = s
		}
	}
	if longest != nil && v.Surplus > 0 && v.Gone(longest.ID) > v.Surplus {
		return take(longest, p, fmt.Sprintf("its holder has been gone for %v", v.Gone(longest.ID).Round(time.Second)))
	}
	hint := "it takes nobody's place, since replaceAfter is 0: quorate cluster replace gives it that of a lost node"
	if v.Surplus > 0 {
		hint = fmt.Sprintf("it takes the place of a holder that has been gone for %v", v.Surplus)
	}
	if p.Member {
		return refuse("", "its seat has been given to another node while it was away, and the cluster has all its messages: stop it; the seats are now %s; %s",
			strings.Join(t.names(), ", "), hint)
	}
	if strings.Contains(p.Seat, ":/") && !strings.Contains(p.Seat, "://") {
		hint = "with port 0 in bind, the name is the hostname and the store's directory, so a new disk needs the old path; otherwise " + hint
	}
	return refuse("", "the cluster has %d seats (%s) and none is called %q or free: correct the node's hostname, bind or peers; %s",
		t.Replicas, strings.Join(t.names(), ", "), p.Seat, hint)
}
