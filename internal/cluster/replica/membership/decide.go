package membership

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/wording"
	"github.com/quorate/quorate/internal/security/nodekey"
)

// A View is the leader's view of the cluster, the input of Decide.
type View struct {
	Self     Peer                          // the leader
	Peers    []Peer                        // all other connected nodes
	Replicas int                           // the leader's configured number of voters; 0 keeps the current number
	Names    []string                      // names of all members, if the configuration lists them
	Learners []uint64                      // non-voting nodes; those that replace no member are newcomers
	Hold     string                        // why a single-voter cluster must not start to grow; empty if it may
	Chosen   bool                          // an operator chose the only voter's store as the cluster's data
	Gone     func(id uint64) time.Duration // how long a node has been disconnected; 0 if it is connected
	Ordered  []string                      // names of disconnected members that an operator has allowed any node to replace
	Surplus  time.Duration                 // downtime after which a spare node replaces a member; ≤ 0 means never
	Changing bool                          // a membership change is in progress

	Applicants []Peer                  // nodes that were refused because their keys are unknown
	Approvals  map[nodekey.Public]bool // keys that an operator has approved (true) or no longer approves
	Secret     [32]byte                // random; used if the table has no secret
	Now        time.Time
}

// A Peer is a connected node.
type Peer struct {
	ID          uint64
	MemberName  string // the member name that the node was started with
	Address     string
	Incarnation uint64
	Key         nodekey.Public
	Member      bool // the node reports that it belongs to this cluster
	Empty       bool // the node has no store
	Replicas    int  // its configured number of voters; 0 if unknown
	CaughtUp    bool // its log is at or near the end of the leader's log
}

// Kind is the type of an Action.
type Kind uint8

// The kinds of Action.
//
// AddLearner and DropLearner change the Learner of one member. Swap is the joint change that promotes
// that learner and removes the old member. AddNewcomer and DropNewcomer change the learners that
// will become additional members. Resize is the joint change that adds or removes members. Rename
// records a member's new name or address. Repin changes the keys that the cluster admits.
//
// Refuse and Wait change nothing. They explain to an operator why a node is not added, and why the
// number of members differs from the configuration.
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
	Repin
	Wait
)

func (k Kind) String() string {
	return [...]string{"none", "add learner", "swap", "drop learner", "refuse",
		"add newcomer", "drop newcomer", "resize", "rename", "keys", "wait"}[k]
}

// An Action is the next membership change to propose.
type Action struct {
	Kind       Kind
	MemberName string   // the member's name in the table
	Peer       Peer     // the node that is added, promoted or refused
	Old        uint64   // the node that Swap, DropLearner or DropNewcomer removes
	Members    []Member // all members after a Resize or Rename
	Trust      Trust    // after a Repin, without the new vouchers
	Held       bool     // with Wait: only View.Hold prevents the change
	Why        string
}

// learnerTimeout is how long a learner may be disconnected before it is dropped.
const learnerTimeout = time.Minute

// Decide returns the next membership change, one small step at a time. The number of voters always
// equals the number of members, and a connected member is never replaced. A learner for one member
// does not block changes to other members.
func Decide(t *Table, v View) Action {
	if v.Changing || t == nil {
		return Action{}
	}
	if a := pin(t, v); a.Kind != None {
		return a
	}
	for i := range t.Members {
		if s := &t.Members[i]; s.Learner != 0 {
			if a := advanceLearner(t, s, v); a.Kind != None {
				return a
			}
		}
	}
	if a := rename(t, v); a.Kind != None {
		return a
	}
	var refused Action
	for _, p := range v.outsiders(t) {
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

// Refusals returns a Refuse action for each connected node that cannot become a member.
func Refusals(t *Table, v View) []Action {
	var all []Action
	for _, p := range v.outsiders(t) {
		a := admit(t, p, v)
		if a.Kind == None && (!p.Empty || p.Member) { // the cluster is growing, but this node does not qualify
			a = Action{Kind: Refuse, Peer: p, Why: "the node already has a store, and only empty nodes can be added: stop it, move its store directory away, and start it again"}
		}
		if a.Kind == Refuse {
			all = append(all, a)
		}
	}
	return all
}

// outsiders returns the connected nodes that are neither voters nor learners.
func (v *View) outsiders(t *Table) []Peer {
	peers := slices.DeleteFunc(slices.Clone(v.Peers), func(p Peer) bool {
		return t.Member(p.ID) != nil || slices.Contains(v.Learners, p.ID)
	})
	slices.SortFunc(peers, func(a, b Peer) int { return cmp.Compare(a.ID, b.ID) })
	return peers
}

// advanceLearner returns the next step for a member that has a learner.
func advanceLearner(t *Table, s *Member, v View) Action {
	i := slices.IndexFunc(v.Peers, func(p Peer) bool { return p.ID == s.Learner })
	if !s.Vacant && v.Gone(s.ID) == 0 {
		return Action{Kind: DropLearner, MemberName: s.Name, Old: s.Learner, Why: "the member that was being replaced has reconnected"}
	}
	if i < 0 {
		if v.Gone(s.Learner) > learnerTimeout {
			return Action{Kind: DropLearner, MemberName: s.Name, Old: s.Learner, Why: "the learner is unreachable"}
		}
		return Action{}
	}
	if p := v.Peers[i]; p.CaughtUp {
		if other := t.Named(p.MemberName); other != nil || p.MemberName == "" {
			p.MemberName = s.Name // the node has no name, or a member already has that name
		}
		return Action{Kind: Swap, MemberName: s.Name, Peer: p, Old: s.ID, Why: "the learner has caught up"}
	}
	return Action{}
}

// admit decides which member, if any, a node from outside the table replaces.
func admit(t *Table, p Peer, v View) Action {
	refuse := func(member, format string, args ...any) Action {
		return Action{Kind: Refuse, MemberName: member, Peer: p, Why: fmt.Sprintf(format, args...)}
	}
	want := cmp.Or(v.Replicas, t.Replicas)
	if p.Replicas != 0 && p.Replicas != want {
		return refuse("", "the node has replicas=%d, but the master has replicas=%d: give all nodes the same configuration", p.Replicas, want)
	}
	s := t.Named(p.MemberName)
	if s == nil && want > t.Replicas {
		return Action{} // resize will add the node as a further member
	}
	if s == nil {
		return placeSpare(t, p, v, refuse)
	}
	switch {
	case s.Learner != 0:
		return refuse(s.Name, "another node is already catching up as member %s: give this node a different name, or stop the other node", s.Name)
	case s.Vacant || v.Gone(s.ID) > 0:
		return take(s, p, "it replaces an unreachable member of the same name")
	}
	return refuse(s.Name, "a running node is already member %s: give this node a different name, or stop the other node", s.Name)
}

func take(s *Member, p Peer, reason string) Action {
	return Action{Kind: AddLearner, MemberName: s.Name, Peer: p, Old: s.ID, Why: reason}
}

// placeSpare finds a member that a spare node may replace. No member has the name of such a node.
func placeSpare(t *Table, p Peer, v View, refuse func(member, format string, args ...any) Action) Action {
	var longest *Member
	for i := range t.Members {
		s := &t.Members[i]
		switch {
		case s.Learner != 0:
		case s.Vacant:
			return take(s, p, "it fills a position that has been vacant since the bootstrap")
		case slices.Contains(v.Ordered, s.Name) && v.Gone(s.ID) > 0:
			return take(s, p, "it replaces an unreachable member at an operator's request")
		case v.unlisted(s.Name) && !v.unlisted(p.MemberName) && v.Gone(s.ID) > 0:
			return take(s, p, "it replaces an unreachable member that was removed from the list of peers")
		case longest == nil || v.Gone(s.ID) > v.Gone(longest.ID):
			longest = s
		}
	}
	if longest != nil && v.Surplus > 0 && v.Gone(longest.ID) > v.Surplus {
		return take(longest, p, fmt.Sprintf("it replaces a member that has been unreachable for %v", v.Gone(longest.ID).Round(time.Second)))
	}
	if p.Member {
		warning := ""
		if v.Surplus > 0 {
			warning = fmt.Sprintf("; if the node keeps running, it will replace any member that has been unreachable for %v", v.Surplus)
		}
		return refuse("", "the node was replaced while it was down, and the cluster has all its messages: stop it; the members are now %s%s",
			strings.Join(t.names(), ", "), warning)
	}
	hint := "the node replaces no member automatically, because replaceAfter is 0: run quorate cluster replace to have it replace a lost node"
	if v.Surplus > 0 {
		hint = fmt.Sprintf(wording.Spare+" that has been unreachable for %v", v.Surplus)
	}
	if strings.Contains(p.MemberName, ":/") && !strings.Contains(p.MemberName, "://") {
		hint = "with port 0 in bind, a node's name is its hostname and store directory, so a new disk needs the old path; otherwise " + hint
	}
	return refuse("", "the cluster has %d members (%s), none is named %q, and no position is vacant: correct the node's hostname, bind or peers; %s",
		t.Replicas, strings.Join(t.names(), ", "), p.MemberName, hint)
}
