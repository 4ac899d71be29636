package defects

import (
	"context"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/zookeeper"
)

// patience bounds a scenario.
const patience = 5 * time.Minute

// A house keeps what scenarios share, from its first use to the end of all.
type shared struct {
	t    *testing.T
	zk   *zookeeper.Ensemble
	trio *proc.Cluster // elects at ZooKeeper
	busy *proc.Cluster // a list of nodes, small limits, a backlog
}

// A stage is where one scenario plays.
type fixture struct {
	*testing.T
	ctx    context.Context
	shared *shared
	conn   *zk.Conn // of members
}

func (h *shared) fixture(t *testing.T) *fixture {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	t.Cleanup(cancel)
	return &fixture{T: t, ctx: ctx, shared: h}
}

// zookeeper gives the shared ZooKeeper: one server with a quick clock.
func (s *fixture) zookeeper() *zookeeper.Ensemble {
	zookeeper.Needed(s.T)
	if s.shared.zk == nil {
		s.shared.zk = zookeeper.New(s.shared.t, zookeeper.Options{Servers: 1, TickTime: 500 * time.Millisecond})
	}
	return s.shared.zk
}

// trio gives the shared cluster that meets at ZooKeeper, whole, and its master.
func (s *fixture) trio() (*proc.Cluster, *proc.Node) {
	s.Helper()
	if s.shared.trio == nil {
		s.shared.trio = proc.New(s.shared.t, proc.Setup{Nodes: 3, Zk: s.zookeeper().Connect(),
			Extra: `securityToken="first token" zkPassword="known to few"`})
	}
	s.shared.trio.T = s.T
	return s.shared.trio, s.waitHealthy(s.shared.trio)
}

// whole starts or resumes what does not run, waits until every node has the
// whole log, and gives the master.
func (s *fixture) waitHealthy(c *proc.Cluster) *proc.Node {
	s.Helper()
	for _, n := range c.Nodes {
		if n.Running() {
			s.must(n.Resume())
		} else {
			s.must(n.Start())
		}
	}
	m := s.master(c)
	s.until("every node is a voter and has the whole log", func() bool {
		st, err := s.status(m)
		if err == nil && st.Role != console.Master {
			m = s.master(c)
			return false
		}
		return err == nil && !slices.ContainsFunc(st.Members, func(o console.Member) bool {
			return !o.Up || o.Learning || o.Vacant || o.Lag > 0
		})
	})
	return m
}

// master waits until a node says that it serves as master. (A port that accepts
// would not do: that of a suspended process does.)
func (s *fixture) master(c *proc.Cluster) *proc.Node {
	s.Helper()
	var m *proc.Node
	s.until("a node serves", func() bool {
		for _, n := range c.Nodes {
			if st, err := s.status(n); err == nil && st.Role == console.Master && st.Ready {
				m = n
				return true
			}
		}
		return false
	})
	return m
}

// nobodyServes watches nodes that have links to each other for a second, in which
// they would have elected one of them twice.
func (s *fixture) wantNoMaster(nodes ...*proc.Node) {
	s.Helper()
	var end time.Time
	s.until("the nodes answer", func() bool {
		for _, n := range nodes {
			st, err := s.status(n)
			if err != nil {
				return false
			}
			if st.Role == console.Master || n.Accepts() {
				s.Fatalf("%s serves clients", n.Name)
			}
		}
		if end.IsZero() {
			end = time.Now().Add(time.Second)
		}
		return time.Now().After(end)
	})
}

// console gives the management of a node.
func (s *fixture) console(n *proc.Node) *console.Client {
	return console.NewClient(filepath.Join(n.Dir, "quorate.sock"))
}

// status asks a node what it knows. One that is suspended does not answer.
func (s *fixture) status(n *proc.Node) (console.Status, error) {
	ctx, cancel := context.WithTimeout(s.ctx, 500*time.Millisecond)
	defer cancel()
	return s.console(n).Status(ctx)
}

// tells returns what a node knows, which takes it longer on a busy machine.
func (s *fixture) waitStatus(n *proc.Node) (st console.Status) {
	s.Helper()
	s.until(n.Name+" answers", func() bool {
		var err error
		st, err = s.status(n)
		return err == nil
	})
	return st
}

// until waits for what only asking can tell.
func (s *fixture) until(label string, cond func() bool) {
	s.Helper()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for !cond() {
		select {
		case <-tick.C:
		case <-s.ctx.Done():
			s.Fatalf("%v passed, and it is not so that %s", patience, label)
		}
	}
}

// logged waits for a line of a node.
func (s *fixture) waitLog(n *proc.Node, mark int, text string) string {
	s.Helper()
	line, err := n.Log.Wait(s.ctx, mark, text)
	if err != nil {
		s.Fatalf("%s: %v", n.Name, err)
	}
	return line
}

// kill ends nodes as a crash does, all before any is waited for.
func (s *fixture) kill(nodes ...*proc.Node) {
	s.Helper()
	for _, n := range nodes {
		s.must(n.Pause())
	}
	for _, n := range nodes {
		s.must(n.Kill())
	}
}

func (s *fixture) pause(nodes ...*proc.Node) {
	s.Helper()
	for _, n := range nodes {
		s.must(n.Pause())
		s.Cleanup(func() { _ = n.Resume() })
	}
}

func (s *fixture) resume(nodes ...*proc.Node) {
	s.Helper()
	for _, n := range nodes {
		s.must(n.Resume())
	}
}

// needs skips the scenario where a command is not allowed that it is made of.
func (s *fixture) needs(command ...string) {
	s.Helper()
	if err := run(command...); err != nil {
		s.Skipf("this machine does not allow what the scenario needs: %v", err)
	}
}

func (s *fixture) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}
