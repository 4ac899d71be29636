package defects

import (
	"context"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/zookeeper"
)

// patience is the timeout for one scenario.
const patience = 5 * time.Minute

// shared holds the resources of one group of scenarios. Each is created on first use and lasts until
// all scenarios have ended.
type shared struct {
	group group
	t     *testing.T
	zk    *zookeeper.Ensemble
	trio  *proc.Cluster // uses ZooKeeper for elections
	busy  *proc.Cluster // uses peers, and has small limits and a backlog
}

// A fixture is the environment of one scenario.
type fixture struct {
	*testing.T
	ctx    context.Context
	shared *shared
	conn   *zk.Conn // used by the members method
}

func (h *shared) fixture(t *testing.T) *fixture {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	t.Cleanup(cancel)
	return &fixture{T: t, ctx: ctx, shared: h}
}

// zookeeper returns the shared ZooKeeper, a single server with a short tick time.
func (s *fixture) zookeeper() *zookeeper.Ensemble {
	zookeeper.Needed(s.T)
	if s.shared.zk == nil {
		s.shared.zk = zookeeper.New(s.shared.t, zookeeper.Options{Servers: 1, TickTime: 500 * time.Millisecond})
	}
	return s.shared.zk
}

// trio returns the shared cluster that uses ZooKeeper, and its master. It waits until the cluster
// is healthy.
func (s *fixture) trio() (*proc.Cluster, *proc.Node) {
	s.Helper()
	if s.shared.trio == nil {
		setup := proc.Setup{Nodes: 3, Zk: s.zookeeper().Connect(), LongTimeouts: true,
			Extra: `securityToken="first token" zkPassword="known to few"`}
		if s.shared.group == suspensions {
			setup.LongTimeouts = false
			setup.Extra += ` zkSessionTimeout="10m"`
		}
		s.shared.trio = proc.New(s.shared.t, setup)
	}
	s.shared.trio.T = s.T
	s.resetOnFailure(s.shared.trio)
	return s.shared.trio, s.waitHealthy(s.shared.trio)
}

// resetOnFailure prints the latest log lines of a shared cluster and kills its nodes if the scenario
// fails. The next scenario then starts all nodes with their current configuration files.
func (s *fixture) resetOnFailure(c *proc.Cluster) {
	s.Cleanup(func() {
		for _, n := range c.Nodes {
			if !s.Failed() || n.Log == nil { // a node that never started has no log
				continue
			}
			s.Logf("--- log lines of %s at the end of the scenario\n%s", n.Name, n.Log.Tail(15))
			if err := n.Kill(); err != nil {
				s.Error(err)
			}
		}
	})
}

// waitHealthy starts or resumes all nodes, waits until every node has caught up, and returns the
// master. The target is the end of the master's log when its term is first seen, because a slave
// under load almost always lags behind the current end.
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
	var target console.Status
	s.until("every node is a voter and has caught up", func() bool {
		st, err := s.status(m)
		if err == nil && st.Role != console.Master {
			m = s.master(c)
			return false
		}
		if err == nil && st.Term != target.Term {
			target = st
		}
		return err == nil && s.allInTerm(c, st.Term) && !slices.ContainsFunc(st.Members, func(o console.Member) bool {
			return !o.Up || o.Learning || o.Vacant || o.Position < target.Position
		})
	})
	return m
}

// allInTerm reports whether every node is in the given term. The status of one node is not
// sufficient, because a resumed master reports its old status until it has noticed the pause.
func (s *fixture) allInTerm(c *proc.Cluster, term uint64) bool {
	return !slices.ContainsFunc(c.Nodes, func(n *proc.Node) bool {
		st, err := s.status(n)
		return err != nil || st.Term != term
	})
}

// master waits until a node reports that it is the master and ready. Connecting to the client port
// is not a sufficient check, because the port of a suspended process still accepts connections.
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

// wantNoMaster checks that none of the nodes becomes master within one second, which is enough time
// for two elections.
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

// console returns a client for the management API of a node.
func (s *fixture) console(n *proc.Node) *console.Client {
	return console.NewClient(filepath.Join(n.Dir, "quorate.sock"))
}

// status returns the status of a node. The request times out if the node is suspended.
func (s *fixture) status(n *proc.Node) (console.Status, error) {
	ctx, cancel := context.WithTimeout(s.ctx, 500*time.Millisecond)
	defer cancel()
	return s.console(n).Status(ctx)
}

// waitStatus returns the status of a node and retries after a timeout, which can occur on a busy
// machine.
func (s *fixture) waitStatus(n *proc.Node) (st console.Status) {
	s.Helper()
	s.until(n.Name+" answers", func() bool {
		var err error
		st, err = s.status(n)
		return err == nil
	})
	return st
}

// until polls cond until it is true.
func (s *fixture) until(label string, cond func() bool) {
	s.Helper()
	tick := time.NewTicker(25 * time.Millisecond)
	defer tick.Stop()
	for !cond() {
		select {
		case <-tick.C:
		case <-s.ctx.Done():
			s.Fatalf("timed out after %v waiting until %s", patience, label)
		}
	}
}

// waitLog waits until a node logs a line that contains text, and returns the line.
func (s *fixture) waitLog(n *proc.Node, mark int, text string) string {
	s.Helper()
	line, err := n.Log.Wait(s.ctx, mark, text)
	if err != nil {
		s.Fatalf("%s: %v", n.Name, err)
	}
	return line
}

// kill simulates a simultaneous crash: it suspends all the nodes and then kills them.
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

// needs skips the scenario if the given command fails on this machine.
func (s *fixture) needs(command ...string) {
	s.Helper()
	if err := run(command...); err != nil {
		s.Skipf("the scenario cannot run on this machine: %v", err)
	}
}

func (s *fixture) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}
