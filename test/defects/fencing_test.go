package defects

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// Defect 12: the protocol had no terms, so a suspended master continued where it had stopped. In
// this scenario the old master resumes with a message in its socket after another node has become
// master. It fails if the old master stores or confirms that message, or keeps its clients.
func suspendedMasterIsFenced(s *fixture) {
	c, old := s.trio()
	p := s.connect(old)
	p.send("/queue/12", "before")
	s.pause(old)
	p.post("SEND", "too late", "destination", "/queue/12", "persistent", "true", "receipt", "late")
	m := s.master(c)
	s.connect(m).send("/queue/12", "after")
	s.resume(old)
	p.waitClosed()
	s.wantContents(s.waitHealthy(c), "/queue/12", "before", "after")
}

// extraNode creates a node from the configuration file of another node, with its own directory and
// ports. The changes are pairs of old and new text to replace in the file.
func (s *fixture) extraNode(like *proc.Node, dir string, changes ...string) *proc.Node {
	s.Helper()
	ports, err := proc.Ports(2)
	s.must(err)
	addr := func(port int) string { return "127.0.0.1:" + itoa(port) }
	n := &proc.Node{Name: "guest", Dir: dir, Stomp: addr(ports[0]), Link: addr(ports[1]), LongTimeouts: like.LongTimeouts}
	text, err := os.ReadFile(like.Dir + ".xml")
	s.must(err)
	changes = append([]string{like.Dir, n.Dir, like.Stomp, n.Stomp, like.Link, n.Link}, changes...)
	s.must(os.MkdirAll(dir, 0o755))
	s.must(os.WriteFile(dir+".xml", []byte(strings.NewReplacer(changes...).Replace(string(text))), 0o600))
	n.Args = []string{"console", "--config", dir + ".xml"}
	proc.Cleanup(s.T, []*proc.Node{n})
	return n
}

// Defect 13: a cluster of three admitted five nodes, and two nodes with replicas=1 both elected
// themselves, with only a warning. This scenario adds a fourth node and a node with replicas=5. It
// fails if a spare node votes or counts toward the quorum, if nodes with different replicas values
// can form a cluster, or if replicas=1 is accepted together with ZooKeeper.
func spareNodeIsNotCounted(s *fixture) {
	c, m := s.trio()
	fourth := s.extraNode(m, filepath.Join(s.TempDir(), "fourth"))
	five := s.extraNode(m, filepath.Join(s.TempDir(), "five"), `replicas="3"`, `replicas="5"`)
	mark := m.Log.Mark()
	s.must(fourth.Start())
	s.waitLog(m, mark, "Not adding a node to the cluster")
	s.must(five.Start())
	s.waitLog(five, 0, "has replicas=3, but this node has replicas=5")
	one := c.Others(m)[0]
	s.kill(m, c.Others(m)[1])
	s.wantNoMaster(one, fourth, five)

	alone := s.extraNode(m, filepath.Join(s.TempDir(), "alone"), `replicas="3"`, `replicas="1"`)
	if out, err := s.quorate("config", "check", alone.Dir+".xml"); err == nil {
		s.Errorf("replicas=\"1\" is accepted together with zkAddress:\n%s", out)
	}
}

// quorate runs a command of the binary.
func (s *fixture) quorate(args ...string) (string, error) {
	bin, err := proc.Binary()
	s.must(err)
	out, err := exec.CommandContext(s.ctx, bin, args...).CombinedOutput()
	return string(out), err
}

// members returns the names of the member znodes in ZooKeeper, oldest first, and the data of each.
func (s *fixture) members() (names []string, data map[string]string) {
	s.Helper()
	if s.conn == nil {
		s.conn = s.anonymousZK()
	}
	conn := s.conn
	names, _, err := conn.Children("/activemq/leveldb-stores")
	s.must(err)
	data = map[string]string{}
	var members []string
	for _, name := range names {
		if !strings.HasPrefix(name, "0") {
			continue
		}
		b, _, err := conn.Get("/activemq/leveldb-stores/" + name)
		if err == zk.ErrNoNode {
			continue
		}
		s.must(err)
		members, data[name] = append(members, name), string(b)
	}
	return sorted(members), data
}

// anonymousZK connects to ZooKeeper without a password.
func (s *fixture) anonymousZK() *zk.Conn {
	s.Helper()
	conn, _, err := zk.Connect(s.zookeeper().Addrs(), patience, zk.WithLogInfo(false))
	s.must(err)
	s.Cleanup(conn.Close)
	return conn
}

// Defect 14: after a quick restart, a node was registered twice in ZooKeeper until its old session
// expired. Both entries counted, and the stale entry could even be elected. In this scenario one of
// three nodes restarts while ZooKeeper still lists others. It fails if ZooKeeper entries alone can
// form a quorum.
func staleMembersDoNotCount(s *fixture) {
	c, m := s.trio()
	s.until("all nodes are registered", func() bool { names, _ := s.members(); return len(names) == len(c.Nodes) })
	s.kill(c.Nodes...)
	s.must(m.Start())
	if names, _ := s.members(); len(names) < 2 {
		s.Fatalf("ZooKeeper lists only %v, which does not look like a quorum: nothing is tested", names)
	}
	s.wantNoMaster(m)
	begin := time.Now()
	s.must(c.Others(m)[0].Start())
	s.master(c)
	s.Logf("two nodes had a master after %v", time.Since(begin).Round(time.Millisecond))
}

// Defect 15: a data directory that was copied to set up another node included the node's identity.
// The two nodes disconnected each other and counted as one. This scenario starts such a copy. It
// fails if the copy is admitted or if the original node is affected.
func cloneIsRefused(s *fixture) {
	c, m := s.trio()
	slave := c.Others(m)[0]
	s.must(slave.Stop(s.ctx))
	dir := filepath.Join(s.TempDir(), "clone")
	s.must(os.CopyFS(dir, os.DirFS(slave.Dir)))
	s.must(slave.Start())
	s.waitHealthy(c)
	clone := s.extraNode(slave, dir)
	mark := m.Log.Mark()
	s.must(clone.Start())
	s.waitLog(m, mark, "Rejected a replication connection")
	s.connect(m).send("/queue/15", numbered(20)...)
	s.until("all but the clone are up", func() bool {
		st, err := s.status(m)
		return err == nil && !slices.ContainsFunc(st.Members, func(o console.Member) bool { return !o.Up || strings.Contains(o.Address, clone.Link) })
	})
	if st, err := s.status(clone); err == nil && st.Role != console.Electing {
		s.Errorf("the clone is %s", st.Role)
	}
	s.must(clone.Stop(s.ctx))
}
