package membership

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
)

// TestScenarios runs the files in testdata. A file starts with "found" or with "table replicas=N".
// The latter creates the members h1:1, h2:1 … with the connected nodes 1, 2 …. The commands
// are:
//
//	up id=N name=NAME [replicas=N] [store]  a node connects
//	down id=N [for=DURATION]                a node has been down for this long
//	caughtup id=N                           a node has caught up
//	surplus after=DURATION                  sets View.Surplus
//	order name=NAME                         an operator orders the replacement of a member
//	vacate name=NAME                        makes a member vacant
//	configure replicas=N [list=(a,b,c)]     configures the connected nodes; the first member leads
//	hold: TEXT                              sets View.Hold; empty lets the cluster grow
//	decide                                  prints and performs the next action, and prints the table
//	found …                                 see scenario.found
func TestScenarios(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		s := &scenario{linked: map[uint64]Peer{}, gone: map[uint64]time.Duration{}, surplus: 10 * time.Minute}
		datadriven.RunTest(t, path, s.run)
	})
}

type scenario struct {
	table     *Table
	linked    map[uint64]Peer
	gone      map[uint64]time.Duration
	ordered   []string
	surplus   time.Duration
	want      int
	names     []string
	newcomers []uint64
	hold      string
}

func (s *scenario) run(t *testing.T, d *datadriven.TestData) string {
	var id uint64
	var name, span string
	var replicas int
	d.MaybeScanArgs(t, "id", &id)
	d.MaybeScanArgs(t, "name", &name)
	d.MaybeScanArgs(t, "replicas", &replicas)
	if !d.MaybeScanArgs(t, "for", &span) {
		d.MaybeScanArgs(t, "after", &span)
	}
	after, err := time.ParseDuration(span)
	if span != "" && err != nil {
		t.Fatal(err)
	}
	switch d.Cmd {
	case "table":
		s.table = table(replicas)
		for _, h := range s.table.Members {
			s.linked[h.ID] = Peer{ID: h.ID, MemberName: h.Name, Member: true, CaughtUp: true}
		}
		return s.text()
	case "up":
		s.linked[id] = Peer{ID: id, MemberName: name, Replicas: replicas, Empty: !d.HasArg("store")}
		delete(s.gone, id)
	case "down":
		delete(s.linked, id)
		s.gone[id] = max(after, 1)
	case "caughtup":
		p := s.linked[id]
		p.CaughtUp = true
		s.linked[id] = p
	case "surplus":
		s.surplus = after
	case "configure":
		s.want, s.names = replicas, nil
		if arg, ok := d.Arg("list"); ok {
			s.names = arg.Vals
		}
		for id, p := range s.linked {
			p.Replicas = replicas
			s.linked[id] = p
		}
	case "hold":
		s.hold = d.Input
	case "order":
		s.ordered = append(s.ordered, name)
	case "vacate":
		h := s.table.Named(name)
		delete(s.linked, h.ID)
		h.Vacant, h.ID = true, h.ID+900
	case "decide":
		return s.decide(t)
	case "found":
		return s.found(t, d)
	default:
		t.Fatalf("unknown command %s", d.Cmd)
	}
	return ""
}

func (s *scenario) decide(t *testing.T) string {
	w := &world{t: s.table, linked: s.linked, gone: s.gone, newcomers: s.newcomers, want: s.want, names: s.names}
	v := w.view()
	v.Hold = s.hold
	v.Ordered, v.Surplus = s.ordered, s.surplus
	v.Gone = func(id uint64) time.Duration {
		if _, ok := s.linked[id]; ok {
			return 0
		}
		return max(s.gone[id], 1)
	}
	a := Decide(s.table, v)
	w.do(a)
	s.newcomers = w.newcomers
	if err := s.table.Check(); err != nil {
		t.Fatal(err)
	}
	out := a.Kind.String()
	if a.Kind != None {
		out += fmt.Sprintf(" name=%q id=%d old=%d: %s", a.MemberName, a.Peer.ID, a.Old, a.Why)
	}
	if a.Kind == None || a.Kind == Refuse || a.Kind == Wait {
		return out + "\n"
	}
	return out + "\n" + s.text()
}

func (s *scenario) text() string {
	var b strings.Builder
	for _, h := range s.table.Members {
		fmt.Fprintf(&b, "%s %d", h.Name, h.ID)
		if h.Vacant {
			b.WriteString(" vacant")
		}
		if h.Learner != 0 {
			fmt.Fprintf(&b, " learner=%d", h.Learner)
		}
		b.WriteString("\n")
	}
	for _, id := range s.newcomers {
		fmt.Fprintf(&b, "newcomer %d\n", id)
	}
	return b.String()
}

// found runs Found. The input has one node per line, and the first node decides:
//
//	found replicas=N [list=(a,b,c)] [waited=DURATION] [init] [record]
//	NAME id=N order=N [store] [founded] [replicas=N]
func (s *scenario) found(t *testing.T, d *datadriven.TestData) string {
	next := uint64(900)
	f := Founding{Cluster: [16]byte{1}, Init: d.HasArg("init"), Record: d.HasArg("record"),
		Vacant: func() uint64 { next++; return next }}
	d.ScanArgs(t, "replicas", &f.Replicas)
	if arg, ok := d.Arg("list"); ok {
		f.All, f.Names = true, arg.Vals
	}
	var waited string
	if d.MaybeScanArgs(t, "waited", &waited) {
		w, err := time.ParseDuration(waited)
		if err != nil {
			t.Fatal(err)
		}
		f.Waited = w
	}
	for i, line := range strings.Split(d.Input, "\n") {
		p := participant(t, line)
		if i == 0 {
			f.Self = p
		} else {
			f.Others = append(f.Others, p)
		}
	}
	tb, reason := Found(f)
	if tb == nil {
		return "waits: " + reason + "\n"
	}
	if err := tb.Check(); err != nil {
		t.Fatal(err)
	}
	s.table = tb
	return s.text()
}

func participant(t *testing.T, line string) Participant {
	words := strings.Fields(line)
	p := Participant{MemberName: words[0], Empty: true}
	for _, w := range words[1:] {
		key, value, _ := strings.Cut(w, "=")
		var n uint64
		if value != "" {
			if _, err := fmt.Sscan(value, &n); err != nil {
				t.Fatal(err)
			}
		}
		switch key {
		case "id":
			p.ID = n
		case "order":
			p.Order = n
		case "replicas":
			p.Replicas = int(n)
		case "store":
			p.Empty = false
		case "founded":
			p.Empty, p.Founded = false, true
		default:
			t.Fatalf("unknown keyword %s", w)
		}
	}
	return p
}
