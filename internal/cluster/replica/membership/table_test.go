package membership

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/testkit/seed"
)

func table(n int) *Table {
	t := &Table{Cluster: [16]byte{1}, Replicas: n, Version: 7}
	for i := range n {
		t.Members = append(t.Members, Member{Name: fmt.Sprintf("h%d:1", i+1), ID: uint64(i + 1), Address: "a", Incarnation: 3})
	}
	return t
}

func TestTableRoundTrip(t *testing.T) {
	in := table(3)
	in.Members[1].Learner, in.Members[2].Vacant = 99, true
	b := in.Append([]byte("prefix"))[6:]
	out, err := Decode(b)
	if err != nil || !reflect.DeepEqual(in, out) {
		t.Fatalf("%+v, %v", out, err)
	}
	for i := range b {
		for bit := range 8 {
			c := append([]byte{}, b...)
			c[i] ^= 1 << bit
			if _, err := Decode(c); !errors.Is(err, ErrTable) {
				t.Fatalf("bit %d of byte %d flipped: %v", bit, i, err)
			}
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(table(3).Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		if tb, err := Decode(b); err == nil {
			again, err := Decode(tb.Append(nil))
			if err != nil || !reflect.DeepEqual(tb, again) || len(tb.Members) != tb.Replicas {
				t.Fatalf("%+v became %+v, %v", tb, again, err)
			}
		}
		_, _ = decodeIdentity(b)
	})
}

func TestIdentity(t *testing.T) {
	mem := vfs.NewMem()
	if err := mem.MkdirAll("d", 0o755); err != nil {
		t.Fatal(err)
	}
	if _, err := LoadIdentity(mem, "d"); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("an empty directory: %v", err)
	}
	want := NewIdentity("h1:1")
	want.Cluster, want.Incarnation = [16]byte{9}, 4
	if err := want.Save(mem, "d"); err != nil {
		t.Fatal(err)
	}
	if got, err := LoadIdentity(mem, "d"); err != nil || got != want {
		t.Fatalf("%+v, %v", got, err)
	}
	if _, err := decodeIdentity(want.encode()[:20]); !errors.Is(err, ErrIdentity) {
		t.Fatalf("cut off: %v", err)
	}
}

func participants(n int) []Participant {
	var ps []Participant
	for i := range n {
		ps = append(ps, Participant{MemberName: fmt.Sprintf("h%d:1", i+1), ID: uint64(i + 1), Empty: true, Order: uint64(i)})
	}
	return ps
}

func bootstrapInput(ps []Participant, all bool) Founding {
	next := uint64(1000)
	return Founding{Replicas: 3, Self: ps[0], Others: ps[1:], All: all, Names: []string{"h1:1", "h2:1", "h3:1"},
		Vacant: func() uint64 { next++; return next }}
}

func TestFound(t *testing.T) {
	for name, c := range map[string]struct {
		f    func() Founding
		want string // substring of the reason; empty if the node bootstraps
	}{
		"all up":   {func() Founding { return bootstrapInput(participants(3), true) }, ""},
		"one down": {func() Founding { return bootstrapInput(participants(2), true) }, "missing: h3:1"},
		"not first": {func() Founding {
			ps := participants(3)
			return bootstrapInput([]Participant{ps[1], ps[0], ps[2]}, true)
		}, "h1:1 bootstraps"},
		// [M6] 2: two wiped nodes next to a survivor with the data
		"a survivor": {func() Founding {
			ps := participants(3)
			ps[2].Empty, ps[2].Founded = false, true
			return bootstrapInput(ps, true)
		}, "belongs to a cluster"},
		"has a store": {func() Founding {
			ps := participants(3)
			ps[0].Empty = false
			return bootstrapInput(ps, true)
		}, "does not bootstrap"},
		"quorum, waiting": {func() Founding { return bootstrapInput(participants(2), false) }, "waiting up to 10s"},
		"quorum, waited": {func() Founding {
			f := bootstrapInput(participants(2), false)
			f.Waited = Patience
			return f
		}, ""},
		"below quorum": {func() Founding {
			f := bootstrapInput(participants(1), false)
			f.Waited = time.Hour
			return f
		}, "2 are needed"},
		"copied directory": {func() Founding {
			ps := participants(3)
			ps[1].ID = ps[2].ID
			return bootstrapInput(ps, false)
		}, "was copied"},
	} {
		tb, reason := Found(c.f())
		if c.want == "" && (tb == nil || len(tb.Members) != 3) || c.want != "" && (tb != nil || !strings.Contains(reason, c.want)) {
			t.Errorf("%s: %+v, %q", name, tb, reason)
		}
	}
}

// world is a model cluster that applies the actions of Decide.
type world struct {
	t         *Table
	linked    map[uint64]Peer
	gone      map[uint64]time.Duration
	newcomers []uint64 // learners that replace no member
	want      int      // the leader's configured number of voters; 0 keeps the current number
	names     []string
}

func (w *world) view() View {
	v := View{Surplus: 10 * time.Minute, Replicas: w.want, Names: w.names, Learners: slices.Clone(w.newcomers), Gone: func(id uint64) time.Duration {
		if _, ok := w.linked[id]; ok {
			return 0
		}
		return w.gone[id] + 1
	}}
	for _, s := range w.t.Members {
		if s.Learner != 0 {
			v.Learners = append(v.Learners, s.Learner)
		}
	}
	for _, p := range w.linked {
		if p.ID == w.t.Members[0].ID && w.want != 0 {
			v.Self = p
			continue
		}
		v.Peers = append(v.Peers, p)
	}
	return v
}

func (w *world) do(a Action) {
	s := w.t.Named(a.MemberName)
	switch a.Kind {
	case AddLearner:
		s.Learner = a.Peer.ID
	case DropLearner:
		s.Learner = 0
	case Swap:
		s.ID, s.Learner, s.Vacant, s.Name = a.Peer.ID, 0, false, a.Peer.MemberName
	case AddNewcomer:
		w.newcomers = append(w.newcomers, a.Peer.ID)
	case DropNewcomer:
		w.newcomers = slices.DeleteFunc(w.newcomers, func(id uint64) bool { return id == a.Old })
	case Rename:
		w.t.Members = a.Members
	case Resize:
		w.t.Members, w.t.Replicas = a.Members, len(a.Members)
		w.newcomers = slices.DeleteFunc(w.newcomers, func(id uint64) bool { return w.t.Member(id) != nil })
	}
}

// TestDecideAtRandom connects, disconnects and wipes nodes at random, and checks the invariants:
// there is one voter per member, the voters are distinct, and no connected member is replaced.
func TestDecideAtRandom(t *testing.T) {
	seed.Each(t, 100, func(t *testing.T, n uint64) {
		rnd := rand.New(rand.NewPCG(n, 1))
		w := &world{t: table(3), linked: map[uint64]Peer{}, gone: map[uint64]time.Duration{}}
		next := uint64(100)
		for range 200 {
			switch rnd.IntN(4) {
			case 0: // a member disconnects or reconnects
				s := w.t.Members[rnd.IntN(3)]
				if _, up := w.linked[s.ID]; up {
					delete(w.linked, s.ID)
				} else if s.ID < 100 || rnd.IntN(2) == 0 {
					w.linked[s.ID] = Peer{ID: s.ID, MemberName: s.Name, Member: true, CaughtUp: true}
				}
			case 1: // a new node connects, with a member's name or as a spare
				next++
				w.linked[next] = Peer{ID: next, MemberName: fmt.Sprintf("h%d:1", 1+rnd.IntN(5))}
			case 2: // a node catches up or disconnects
				if ids := slices.Sorted(maps.Keys(w.linked)); len(ids) > 0 {
					id := ids[rnd.IntN(len(ids))]
					p := w.linked[id]
					p.CaughtUp = true
					w.linked[id] = p
					if id >= 100 && rnd.IntN(3) == 0 {
						delete(w.linked, id)
					}
				}
			case 3:
				for _, id := range slices.Sorted(maps.Keys(w.gone)) {
					w.gone[id] += time.Duration(rnd.IntN(20)) * time.Minute
				}
				w.gone[w.t.Members[rnd.IntN(3)].ID] += time.Minute
			}
			a := Decide(w.t, w.view())
			if a.Kind == Swap {
				if _, up := w.linked[a.Old]; up {
					t.Fatalf("%+v replaces a connected member", a)
				}
				if !a.Peer.CaughtUp {
					t.Fatalf("%+v becomes a voter without having caught up", a)
				}
			}
			w.do(a)
			ids := map[uint64]bool{}
			for _, s := range w.t.Members {
				ids[s.ID] = true
			}
			if len(w.t.Members) != 3 || len(ids) != 3 {
				t.Fatalf("after %+v: %+v", a, w.t.Members)
			}
		}
	})
}

func TestDecide(t *testing.T) {
	up := func(ids ...uint64) map[uint64]Peer {
		m := map[uint64]Peer{}
		for _, id := range ids {
			m[id] = Peer{ID: id, MemberName: fmt.Sprintf("h%d:1", id), Member: true, CaughtUp: true}
		}
		return m
	}
	wiped := Peer{ID: 50, MemberName: "h3:1"}
	w := &world{t: table(3), linked: up(1, 2, 3), gone: map[uint64]time.Duration{}}
	w.linked[50] = wiped
	if a := Decide(w.t, w.view()); a.Kind != Refuse || !strings.Contains(a.Why, "a running node is already member") {
		t.Errorf("a second node with a member's name: %+v", a)
	}
	delete(w.linked, 3)
	a := Decide(w.t, w.view())
	if a.Kind != AddLearner || a.MemberName != "h3:1" {
		t.Fatalf("a wiped node: %+v", a)
	}
	w.do(a)
	if a := Decide(w.t, w.view()); a.Kind != None {
		t.Errorf("before it has caught up: %+v", a)
	}
	wiped.CaughtUp = true
	w.linked[50] = wiped
	if a = Decide(w.t, w.view()); a.Kind != Swap || a.Old != 3 {
		t.Fatalf("after it has caught up: %+v", a)
	}
	w.do(a)
	w.linked[60] = Peer{ID: 60, MemberName: "h9:1"}
	if a := Decide(w.t, w.view()); a.Kind != Refuse {
		t.Errorf("a spare node: %+v", a)
	}
	delete(w.linked, 50)
	w.gone[50] = 11 * time.Minute
	if a := Decide(w.t, w.view()); a.Kind != AddLearner || a.Peer.ID != 60 {
		t.Errorf("a spare node after ten minutes: %+v", a)
	}
}

// A growing cluster refuses a node that has a store, and the reason says how to fix it.
func TestGrowthRefusesExistingStore(t *testing.T) {
	v := View{
		Self: Peer{ID: 1, MemberName: "a"}, Replicas: 3, Chosen: true, Gone: func(uint64) time.Duration { return 0 },
		Peers: []Peer{{ID: 2, MemberName: "b", Empty: true}, {ID: 3, MemberName: "c"}, {ID: 4, MemberName: "d", Empty: true, Member: true}},
	}
	var refused []string
	for _, a := range Refusals(&Table{Replicas: 1, Members: []Member{{Name: "a", ID: 1}}}, v) {
		if strings.Contains(a.Why, "move its store directory away") {
			refused = append(refused, a.Peer.MemberName)
		}
	}
	if !slices.Equal(refused, []string{"c", "d"}) {
		t.Errorf("refused: %q", refused)
	}
}

func TestNamed(t *testing.T) {
	table := &Table{Members: []Member{{Name: "NODE1:1", ID: 1}, {Name: "node2:1", ID: 2}, {Name: "Node2:1", ID: 3}}}
	for name, id := range map[string]uint64{"NODE1:1": 1, "node1:1": 1, "node2:1": 2, "Node2:1": 3, "node3:1": 0} {
		if s := table.Named(name); (s == nil) != (id == 0) || s != nil && s.ID != id {
			t.Errorf("%s is %+v", name, s)
		}
	}
}
