package membership

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/security/nodekey"
)

// A Participant describes a node that may take part in a bootstrap.
type Participant struct {
	MemberName  string
	ID          uint64
	Address     string
	Incarnation uint64
	Key         nodekey.Public
	Empty       bool   // the node has no store
	Founded     bool   // the node belongs to a cluster
	Replicas    int    // its configured number of voters; 0 if unknown
	Order       uint64 // the node with the lowest Order bootstraps; with a list of peers, the lowest name does
}

// A Founding is the input of the bootstrap decision, as seen by a node without a cluster.
type Founding struct {
	Replicas int
	Self     Participant
	Others   []Participant // the other running nodes; only the latest entry for each ID
	All      bool          // all listed nodes must be up, because there is no external record that could reveal an older cluster
	Names    []string      // with All: the names of all members
	Init     bool          // with All: an operator requested a bootstrap on this node with only a quorum
	Record   bool          // an external cluster record already exists
	Waited   time.Duration // time since a quorum of empty nodes was first seen
	Cluster  [16]byte      // random ID for the new cluster
	Secret   [32]byte      // random secret for the new cluster; zero if the table will be published
	Now      time.Time
	Vacant   func() uint64 // returns random IDs for vacant members
}

// Patience is how long a bootstrap waits for the remaining nodes once a quorum is up.
const Patience = 10 * time.Second

// Found decides whether this node bootstraps the cluster now. It returns the initial table, or nil
// and the reason for waiting. A node with a store never bootstraps, and neither does a node that
// can see a member of a cluster.
func Found(f Founding) (*Table, string) {
	switch {
	case f.Self.ID == 0:
		return nil, "this node is not among the registered nodes"
	case !f.Self.Empty || f.Self.Founded:
		return nil, "this node already has a store, so it does not bootstrap a cluster"
	case f.Record:
		return nil, "a cluster is already recorded: its master must add this node"
	}
	for _, p := range f.Others {
		if p.Founded {
			return nil, fmt.Sprintf("%s belongs to a cluster: its master must add this node", p.MemberName)
		}
		if !p.Empty {
			return nil, fmt.Sprintf("%s has a store but belongs to no cluster: an operator must inspect it", p.MemberName)
		}
		if p.Replicas != 0 && p.Replicas != f.Replicas {
			return nil, fmt.Sprintf("%s has replicas=%d, but this node has replicas=%d: use the same value on all nodes", p.MemberName, p.Replicas, f.Replicas)
		}
	}
	all := append([]Participant{f.Self}, f.Others...)
	if reason := distinct(all); reason != "" {
		return nil, reason
	}
	if f.All {
		return bootstrapAll(f, all)
	}
	return bootstrapQuorum(f, all)
}

func distinct(all []Participant) string {
	names, ids := map[string]bool{}, map[uint64]bool{}
	for _, p := range all {
		if names[p.MemberName] {
			return fmt.Sprintf("two nodes are named %s: give each node a different name", p.MemberName)
		}
		if ids[p.ID] {
			return fmt.Sprintf("%s has the same identity as another node: its store directory was copied", p.MemberName)
		}
		names[p.MemberName], ids[p.ID] = true, true
	}
	return ""
}

// bootstrapAll bootstraps once every listed node is up.
func bootstrapAll(f Founding, all []Participant) (*Table, string) {
	var table []Participant
	var missing []string
	if len(f.Names) != f.Replicas {
		return nil, fmt.Sprintf("replicas is %d, but %d nodes are listed", f.Replicas, len(f.Names))
	}
	if sorted := slices.Sorted(slices.Values(f.Names)); len(slices.Compact(sorted)) != f.Replicas {
		return nil, "a node is listed twice"
	}
	if !slices.Contains(f.Names, f.Self.MemberName) {
		return nil, fmt.Sprintf("this node, %s, is not listed", f.Self.MemberName)
	}
	for _, name := range f.Names {
		i := slices.IndexFunc(all, func(p Participant) bool { return p.MemberName == name })
		if i < 0 {
			missing = append(missing, name)
			continue
		}
		table = append(table, all[i])
	}
	switch {
	case f.Init && len(table) >= quorum(f.Replicas):
		return newTable(f, table, missing), ""
	case len(missing) > 0:
		return nil, "missing: " + strings.Join(missing, ", ")
	case f.Self.MemberName != slices.Min(f.Names):
		return nil, slices.Min(f.Names) + " bootstraps the cluster, because it is first in the list in alphabetical order"
	}
	return newTable(f, table, nil), ""
}

// bootstrapQuorum bootstraps with the running nodes, once they form a quorum and the wait for the
// others has expired.
func bootstrapQuorum(f Founding, all []Participant) (*Table, string) {
	slices.SortFunc(all, func(a, b Participant) int { return cmp.Compare(a.Order, b.Order) })
	if len(all) > f.Replicas {
		all = all[:f.Replicas]
	}
	switch {
	case len(all) < quorum(f.Replicas):
		return nil, fmt.Sprintf("%d of %d nodes are up, %d are needed", len(all), f.Replicas, quorum(f.Replicas))
	case len(all) < f.Replicas && f.Waited < Patience:
		return nil, fmt.Sprintf("%d of %d nodes are up"+Countdown+"%v for the rest", len(all), f.Replicas, (Patience - f.Waited).Round(time.Second))
	case all[0].ID != f.Self.ID:
		return nil, all[0].MemberName + " bootstraps the cluster, because it registered first"
	}
	return newTable(f, all, nil), ""
}

func quorum(replicas int) int { return replicas/2 + 1 }

// newTable lists the founders, and fills the table with vacant members. Those take their names from
// missing, and then vacant-1, vacant-2 and so on.
func newTable(f Founding, members []Participant, missing []string) *Table {
	t := &Table{Cluster: f.Cluster, Replicas: f.Replicas, Version: 1, Trust: foundersTrust(f, members)}
	for _, p := range members {
		t.Members = append(t.Members, Member{Name: p.MemberName, ID: p.ID, Address: p.Address, Incarnation: p.Incarnation})
	}
	for _, name := range missing {
		t.Members = append(t.Members, Member{Name: name, ID: t.unused(f.Vacant), Vacant: true})
	}
	for n := 1; len(t.Members) < t.Replicas; n++ {
		if name := fmt.Sprintf("vacant-%d", n); t.Named(name) == nil {
			t.Members = append(t.Members, Member{Name: name, ID: t.unused(f.Vacant), Vacant: true})
		}
	}
	return t
}

// unused draws an ID that is not in the table.
func (t *Table) unused(draw func() uint64) uint64 {
	for {
		if id := draw(); id != 0 && t.Member(id) == nil {
			return id
		}
	}
}

// Countdown begins the part of a reason of Found that changes every second.
const Countdown = ", waiting up to "
