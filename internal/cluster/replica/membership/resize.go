package membership

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// resize returns the next step toward the number of members that the leader is configured for.
//
// A cluster grows by adding newcomers, which are learners that replace no member. When all of them have
// caught up, one joint change makes them voters. Confirmed messages are therefore always on a
// majority of the current voters.
func resize(t *Table, v View) Action {
	var newcomers []uint64
	for _, id := range v.Learners {
		if t.Member(id) == nil {
			newcomers = append(newcomers, id)
		}
	}
	switch want := cmp.Or(v.Replicas, t.Replicas); {
	case want > t.Replicas:
		return grow(t, v, newcomers)
	case len(newcomers) > 0:
		return Action{Kind: DropNewcomer, Old: newcomers[0], Why: "the configuration no longer asks for more nodes"}
	case want < t.Replicas:
		return shrink(t, v)
	}
	return Action{}
}

func grow(t *Table, v View, newcomers []uint64) Action {
	missing := v.Replicas - t.Replicas
	next := v.candidates(t, newcomers)
	if t.Replicas == 1 && len(newcomers) == 0 && !v.Chosen {
		if a := checkFirstGrowth(v, next, missing); a.Kind != None {
			return a
		}
	}
	lost := slices.IndexFunc(newcomers, func(id uint64) bool { return v.Gone(id) > learnerTimeout })
	switch {
	case len(newcomers) > missing:
		return Action{Kind: DropNewcomer, Old: newcomers[max(lost, 0)], Why: "another node has joined in its place"}
	case len(next) > 0 && (len(newcomers) < missing || lost >= 0):
		return Action{Kind: AddNewcomer, Peer: next[0], Why: fmt.Sprintf("the cluster is growing from %d to %d nodes", t.Replicas, v.Replicas)}
	}
	members := slices.Clone(t.Members)
	var names []string
	for _, p := range v.byName() {
		if !slices.Contains(newcomers, p.ID) {
			continue
		}
		names = append(names, p.MemberName)
		if p.CaughtUp {
			members = append(members, Member{Name: p.MemberName, ID: p.ID, Address: p.Address, Incarnation: p.Incarnation})
		}
	}
	if len(members) == v.Replicas {
		return Action{Kind: Resize, Members: members, Why: fmt.Sprintf("all %d nodes have caught up", v.Replicas)}
	}
	reason := fmt.Sprintf("the cluster will grow from %d to %d nodes when all have caught up; ", t.Replicas, v.Replicas)
	if len(names) > 0 {
		reason += "catching up: " + strings.Join(names, ", ")
	}
	if n := missing - len(names); n > 0 {
		reason = fmt.Sprintf("%s, not connected: %d", strings.TrimSuffix(reason, "; "), n)
	}
	return Action{Kind: Wait, Why: reason}
}

// checkFirstGrowth returns a Wait action if a single-voter cluster cannot start to grow yet. All
// other nodes must be up and empty, because they may have their own data and only one store can be
// kept. Adding the first learner records in the log that this node's store is the one to keep.
func checkFirstGrowth(v View, next []Peer, missing int) Action {
	switch {
	case len(next) >= missing && v.Hold == "":
		return Action{}
	case len(next) >= missing:
		return Action{Kind: Wait, Why: v.Hold, Held: true}
	case v.Names == nil:
		reason := fmt.Sprintf("%d other nodes must be up with an empty store (currently %d)", missing, len(next))
		if v.Hold != "" {
			reason += "; " + v.Hold
		}
		return Action{Kind: Wait, Why: reason}
	}
	var names []string
	for _, name := range v.Names {
		if name != v.Self.MemberName && !slices.ContainsFunc(next, func(p Peer) bool { return p.MemberName == name }) {
			names = append(names, name)
		}
	}
	return Action{Kind: Wait, Why: "nodes that are down or have their own store: " + strings.Join(names, ", ")}
}

// candidates returns the connected nodes that qualify as additional members, sorted by name.
func (v *View) candidates(t *Table, newcomers []uint64) []Peer {
	var out []Peer
	taken := map[string]bool{v.Self.MemberName: true}
	for _, s := range t.Members {
		taken[s.Name] = true
	}
	for _, p := range v.Peers {
		if slices.Contains(newcomers, p.ID) {
			taken[p.MemberName] = true
		}
	}
	for _, p := range v.byName() {
		if !p.Empty || p.Member || p.Replicas != v.Replicas || taken[p.MemberName] || v.unlisted(p.MemberName) {
			continue
		}
		taken[p.MemberName] = true
		out = append(out, p)
	}
	return out
}

func (v *View) byName() []Peer {
	return slices.SortedFunc(slices.Values(v.Peers), func(a, b Peer) int {
		return cmp.Or(cmp.Compare(a.MemberName, b.MemberName), cmp.Compare(a.ID, b.ID))
	})
}

// unlisted reports whether the configuration lists the members and name is not among them.
func (v *View) unlisted(name string) bool {
	return v.Names != nil && !slices.ContainsFunc(v.Names, func(n string) bool { return strings.EqualFold(n, name) })
}

// shrink removes the members that are stopped, once all remaining nodes are connected and configured
// for the smaller size.
func shrink(t *Table, v View) Action {
	var stay []Member
	var leave, mismatched []string
	for _, s := range t.Members {
		p, linked := v.holder(s.ID)
		switch {
		case linked && p.Replicas == v.Replicas && !v.unlisted(s.Name):
			stay = append(stay, s)
		case linked:
			mismatched = append(mismatched, s.Name)
		case !s.Vacant && v.Gone(s.ID) <= learnerTimeout:
			leave = append(leave, s.Name)
		}
	}
	reason := fmt.Sprintf("the cluster has %d members but is configured for %d: ", t.Replicas, v.Replicas)
	switch {
	case len(mismatched) > 0:
		return Action{Kind: Wait, Why: reason + "stop the nodes that should leave, and give the others the same configuration: " + strings.Join(mismatched, ", ")}
	case len(stay) > v.Replicas:
		return Action{Kind: Wait, Why: reason + "stop the nodes that should leave"}
	case len(stay) < v.Replicas:
		return Action{Kind: Wait, Why: fmt.Sprintf("%sall %d must be up (currently %d)", reason, v.Replicas, len(stay))}
	case len(leave) > 0:
		return Action{Kind: Wait, Why: fmt.Sprintf("%smembers are removed after they have been down for %v: %s", reason, time.Duration(learnerTimeout), strings.Join(leave, ", "))}
	}
	return Action{Kind: Resize, Members: stay, Why: fmt.Sprintf("the cluster is configured for %d nodes", v.Replicas)}
}

func (v *View) holder(id uint64) (Peer, bool) {
	if id == v.Self.ID {
		return v.Self, true
	}
	i := slices.IndexFunc(v.Peers, func(p Peer) bool { return p.ID == id })
	if i < 0 {
		return Peer{}, false
	}
	return v.Peers[i], true
}

// rename updates the table for members that report a new name or address, for example after a
// configuration change. The name matters because a new node replaces the member of the same name. A member
// is not renamed if another member would then have the same name.
func rename(t *Table, v View) Action {
	members, keeps := slices.Clone(t.Members), map[string]int{}
	for i := range members {
		if p, linked := v.holder(members[i].ID); linked && p.MemberName != "" {
			members[i].Name, members[i].Address = p.MemberName, cmp.Or(p.Address, members[i].Address)
		}
	}
	for {
		clear(keeps)
		for _, s := range members {
			keeps[s.Name]++
		}
		undone := false
		for i, s := range members {
			if keeps[s.Name] > 1 && s.Name != t.Members[i].Name {
				members[i], undone = t.Members[i], true
			}
		}
		if !undone {
			break
		}
	}
	var changes []string
	var id uint64
	for i, s := range members {
		if s != t.Members[i] {
			id = s.ID
			changes = append(changes, fmt.Sprintf("%s at %s", s.Name, s.Address))
		}
	}
	if len(changes) == 0 {
		return Action{}
	}
	return Action{Kind: Rename, Old: id, Members: members, Why: "members are now " + strings.Join(changes, ", ")}
}
