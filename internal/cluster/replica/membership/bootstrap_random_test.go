package membership

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/seed"
)

// host is a named machine with a store directory that can be wiped.
type host struct {
	name     string
	up       bool
	identity Identity
	order    uint64
	replicas int
}

func (h *host) founded() bool { return h.identity.Cluster != [16]byte{} }

// site is a set of hosts with network partitions and an external cluster record.
type site struct {
	rnd      *rand.Rand
	hosts    []*host
	cut      map[[2]int]bool
	names    []string // set if the hosts use a list of peers
	record   *Table   // the record in ZooKeeper, created by compare-and-set
	clusters map[[16]byte]*Table
	ids      uint64
}

func newSite(seed uint64, n int, list bool) *site {
	s := &site{rnd: rand.New(rand.NewPCG(seed, 2)), cut: map[[2]int]bool{}, clusters: map[[16]byte]*Table{}}
	for i := range n {
		h := &host{name: fmt.Sprintf("h%d:1", i+1), replicas: n}
		s.hosts = append(s.hosts, h)
		s.wipe(h)
		if list {
			s.names = append(s.names, h.name)
		}
	}
	return s
}

func (s *site) wipe(h *host) {
	s.ids++
	h.identity, h.order = Identity{ID: s.ids, MemberName: h.name}, s.rnd.Uint64N(1000)
}

// view returns the view of host i: the hosts that it can reach, and the external record if there is
// one.
func (s *site) view(i int) Founding {
	see := func(h *host) Participant {
		return Participant{MemberName: h.name, ID: h.identity.ID, Empty: !h.founded(), Founded: h.founded(), Order: h.order, Replicas: h.replicas}
	}
	f := Founding{Replicas: len(s.hosts), Self: see(s.hosts[i]), All: s.names != nil, Names: s.names, Record: s.record != nil,
		Waited: time.Duration(s.rnd.IntN(20)) * time.Second,
		Vacant: func() uint64 { s.ids++; return s.ids }}
	for k := range f.Cluster {
		f.Cluster[k] = byte(s.rnd.Uint32())
	}
	for j, h := range s.hosts {
		if j != i && h.up && !s.cut[[2]int{min(i, j), max(i, j)}] {
			f.Others = append(f.Others, see(h))
		}
	}
	return f
}

// try lets host i bootstrap if Found allows it. The record reaches only some of the other hosts,
// because the sender may stop halfway.
func (s *site) try(t *testing.T, i int) {
	f := s.view(i)
	tb, reason := Found(f)
	if tb == nil {
		if reason == "" {
			t.Fatal("waits without a reason")
		}
		return
	}
	s.check(t, i, tb, f)
	if s.names == nil {
		s.record = tb // the compare-and-set succeeds, because the view had no record
	}
	s.clusters[tb.Cluster] = tb
	for j, h := range s.hosts {
		if st := tb.Member(h.identity.ID); st != nil && (j == i || s.rnd.IntN(3) > 0) {
			h.identity.Cluster = tb.Cluster
		}
	}
}

func (s *site) check(t *testing.T, i int, tb *Table, f Founding) {
	if err := tb.Check(); err != nil || len(tb.Members) != len(s.hosts) {
		t.Fatalf("%v: %+v", err, tb)
	}
	held := 0
	for _, st := range tb.Members {
		if !st.Vacant {
			held++
		}
	}
	if held < quorum(tb.Replicas) || s.names != nil && held != tb.Replicas || tb.Member(f.Self.ID) == nil {
		t.Fatalf("%d of %d members have a node: %+v", held, tb.Replicas, tb)
	}
	if s.hosts[i].founded() {
		t.Fatalf("%s bootstraps although it has a store", f.Self.MemberName)
	}
	for _, p := range f.Others {
		if p.Founded {
			t.Fatalf("%s bootstraps although %s belongs to a cluster", f.Self.MemberName, p.MemberName)
		}
	}
}

// TestBootstrapAtRandom wipes, stops and partitions nodes at random, and lets them try to bootstrap
// at any time. With a list of peers, there is no second cluster while any member of the first
// remains. With ZooKeeper, there is no second cluster while the record exists. No node bootstraps
// while it can see a member.
func TestBootstrapAtRandom(t *testing.T) {
	founded := 0
	seed.Each(t, 200, func(t *testing.T, n uint64) {
		s := newSite(n, 1+int(n%5), n%2 == 0)
		for range 150 {
			i, j := s.rnd.IntN(len(s.hosts)), s.rnd.IntN(len(s.hosts))
			switch s.rnd.IntN(8) {
			case 0:
				s.hosts[i].up = false
			case 1, 2:
				s.hosts[i].up = true
			case 3:
				s.wipe(s.hosts[i])
			case 4, 5:
				s.cut[[2]int{min(i, j), max(i, j)}] = s.rnd.IntN(3) == 0
			default:
				if s.hosts[i].up {
					s.try(t, i)
				}
			}
			alive := map[[16]byte]bool{}
			for _, h := range s.hosts {
				if h.founded() {
					alive[h.identity.Cluster] = true
				}
			}
			if len(alive) > 1 || s.names == nil && len(s.clusters) > 1 {
				t.Fatalf("%d clusters exist, %d were bootstrapped", len(alive), len(s.clusters))
			}
		}
		founded += len(s.clusters)
	})
	if founded < 50 && !t.Failed() {
		t.Errorf("only %d clusters were bootstrapped, too few for a meaningful test", founded)
	}
}
