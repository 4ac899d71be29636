package defects

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/proc"
)

func itoa(n int) string { return strconv.Itoa(n) }

func sorted(list []string) []string { slices.Sort(list); return list }

// occupy listens on a port until the scenario ends.
func (s *fixture) occupy(addr string) {
	s.Helper()
	l, err := net.Listen("tcp", addr)
	s.must(err)
	s.Cleanup(func() { l.Close() })
}

var requested = regexp.MustCompile(`Slave requested: (?:log/([0-9a-f]{16})-([0-9a-f]{16}))?`)

// Defect 22: a failover took a session timeout, a journal replay and the attachment of a slave. A
// node that rejoined was sent up to 100 MB and the whole index. In this scenario a node with a
// large store misses ten small messages. It fails if the node is sent data that it already has. The
// failover time is only logged here; make bench NAME=availability checks it on a quiet machine.
func rejoinTransfersOnlyMissedEntries(s *fixture) {
	c, m := s.trio()
	s.connect(m).sendBatch("/queue/22", slices.Repeat([]string{strings.Repeat("x", mib)}, 12)...)
	m = s.waitHealthy(c)
	begin := time.Now()
	s.kill(m)
	next := s.master(c)
	s.connect(next).send("/queue/22.missed", numbered(10)...)
	s.Logf("ten messages were confirmed %v after the master's death", time.Since(begin).Round(time.Millisecond))
	mark := m.Log.Mark()
	s.must(m.Start())
	s.waitLog(m, mark, "| Attached |")
	for _, line := range m.Log.Since(mark) {
		if entries := requested.FindStringSubmatch(line); entries != nil {
			first, _ := strconv.ParseUint(entries[1], 16, 64)
			last, err := strconv.ParseUint(entries[2], 16, 64)
			if err != nil || last-first > 30 {
				s.Errorf("a node that missed ten messages asks for much more: %s", line)
			}
		}
	}
}

// chrootNode returns a standalone node in a chroot that contains only the binary.
func (s *fixture) chrootNode() *proc.Node {
	s.Helper()
	s.needs("chroot", "/", "true")
	bin, err := proc.Binary()
	s.must(err)
	root := s.TempDir()
	s.must(os.MkdirAll(filepath.Join(root, filepath.Dir(bin)), 0o755))
	// If this process wrote the file, a child forked meanwhile would hold it open and cause ETXTBSY.
	s.must(run("cp", bin, filepath.Join(root, bin)))
	ports, err := proc.Ports(1)
	s.must(err)
	n := &proc.Node{Name: "alone", Dir: filepath.Join(root, "data"), Stomp: "127.0.0.1:" + itoa(ports[0]), Prefix: []string{"chroot", root}}
	n.Args = []string{"console", "--data", "/data", "--stomp", "stomp://" + n.Stomp}
	proc.Cleanup(s.T, []*proc.Node{n})
	return n
}

// Defect 27: a different library version on the class path, or an unresolvable host name, prevented
// the store from starting. This scenario starts a node in an otherwise empty file system. It fails
// if the binary needs a library, a runtime, a file in /etc, or name resolution.
func emptyMachineSuffices(s *fixture) {
	n := s.chrootNode()
	s.must(n.Start())
	s.connect(n).send("/queue/27", "here")
	s.wantContents(n, "/queue/27", "here")
}

// Defect 30: few people knew the store, and after they left no other tool could read its data. No
// test can guarantee maintainers, but this scenario shows that a store can be read without a
// running broker. It fails if the dump omits a queue or the text of a message.
func dataCanBeRead(s *fixture) {
	n := s.chrootNode()
	s.must(n.Start())
	s.connect(n).send("/queue/heirloom", "worth keeping")
	s.must(n.Stop(s.ctx))
	out, err := s.quorate("store", "dump", "--records", "--data", "1000", filepath.Join(n.Dir, "store"))
	s.must(err)
	for _, want := range []string{"heirloom", "worth keeping"} {
		if !strings.Contains(out, want) {
			s.Errorf("%q is not in\n%s", want, out)
		}
	}
}

// TestOldStoreIsReported starts a node in the directory of an ActiveMQ store, as happens when an
// operator replaces only the broker. It fails if the node ignores the old store without logging it.
func TestOldStoreIsReported(t *testing.T) {
	s := (&shared{t: t}).fixture(t)
	n := s.chrootNode()
	store := filepath.Join(n.Dir, "store")
	s.must(os.MkdirAll(store, 0o755))
	s.must(os.WriteFile(filepath.Join(store, "store-version.txt"), []byte("activemq_leveldb_store:1"), 0o600))
	s.must(n.Start())
	s.waitLog(n, 0, "Found an ActiveMQ store")
	s.connect(n).send("/queue/new", "here")
}

// Defect 28: the token was sent in clear text, any client of the replication port could fetch any
// file that the broker could read, and anyone could write to the election in ZooKeeper. In this
// scenario an unauthenticated peer speaks the old protocol, writes to ZooKeeper, and echoes a
// node's handshake back to it. It fails if file contents, the token or a replication connection can
// be obtained without the token.
func unauthenticatedPeersGetNothing(s *fixture) {
	_, m := s.trio()
	conn, err := net.Dial("tcp", m.Link)
	s.must(err)
	defer conn.Close()
	s.must(conn.SetDeadline(time.Now().Add(10 * time.Second)))
	_, err = io.WriteString(conn, "LevelDB Store Replication v1:login\n{\"node_id\":\"x\",\"security_token\":\"\"}\x00"+
		"get\n{\"file\":\"../../../../../../etc/passwd\",\"offset\":0,\"length\":100}\x00")
	s.must(err)
	if answer, _ := io.ReadAll(conn); bytes.Contains(answer, []byte("root")) || len(answer) > 100 {
		s.Errorf("an unauthenticated peer received %q", answer)
	}

	names, data := s.members()
	_, err = s.anonymousZK().Set("/activemq/leveldb-stores/"+names[0], []byte(strings.Replace(data[names[0]], `"elected":`, `"elected_":`, 1)), -1)
	if !errors.Is(err, zk.ErrNoAuth) {
		s.Errorf("an unauthenticated write to the election returned %v", err)
	}

	mirror, err := net.Listen("tcp", "127.0.0.1:0")
	s.must(err)
	defer mirror.Close()
	captured := make(chan []byte, 1)
	go func() {
		var all bytes.Buffer
		defer func() { captured <- all.Bytes() }()
		conn, err := mirror.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		_, _ = io.Copy(conn, io.TeeReader(conn, &all))
	}()
	const token = "the token of defect 28"
	n := s.extraNode(m, filepath.Join(s.TempDir(), "mirrored"), "second token", token, "first token", token, `replicas="3"`, `replicas="2"`,
		`zkAddress="`+s.zookeeper().Connect()+`"`, fmt.Sprintf(`peers="LINK,%s"`, mirror.Addr()))
	text, err := os.ReadFile(n.Dir + ".xml")
	s.must(err)
	s.must(os.WriteFile(n.Dir+".xml", bytes.Replace(text, []byte("LINK"), []byte(n.Link), 1), 0o600))
	s.must(n.Start())
	if words := <-captured; len(words) == 0 || bytes.Contains(words, []byte(token)) {
		s.Errorf("the node sent %q to an unauthenticated peer", words)
	}
	if st := s.waitStatus(n); st.Role != console.Founding {
		s.Errorf("the node accepted its own echoed handshake: %v", st.Role)
	}
}

// Defect 29: most decisions were logged without a reason, a master was announced before it could
// serve, and a slave reported nothing. This scenario queries the status of each node, and a node
// that has lost its quorum must explain why it does not serve. It fails if a state has no reason or
// if a line is logged before its event.
func everyNodeReportsItsState(s *fixture) {
	c, m := s.trio()
	for _, n := range c.Nodes {
		st := s.waitStatus(n)
		if (st.Role == console.Master) != (n == m) || st.Master == "" || st.Position == 0 || !strings.Contains(st.Guarantee, "flushed to disk by 2 of 3") {
			s.Errorf("%s reports %+v", n.Name, st)
		}
	}
	last := c.Others(m)[0]
	mark, at := m.Log.Mark(), last.Log.Mark()
	_, err := s.console(m).Transfer(s.ctx, "")
	s.must(err)
	next := s.master(c)
	if next != last {
		at, last = 0, next
	}
	s.waitLog(last, at, "Clients are accepted")
	if !last.Accepts() {
		s.Errorf("%s logged that it accepts clients, but does not", last.Name)
	}
	s.waitLog(m, mark, "Demoted to slave")
	killed := c.Others(last)
	at = last.Log.Mark()
	s.kill(killed...)
	line := s.waitLog(last, at, "Lost the quorum")
	s.until("the last node reports the missing nodes", func() bool {
		st, err := s.status(last)
		return err == nil && st.Role == console.Electing && st.Reason != "" && strings.Contains(strings.Join(st.Notes, " "), killed[0].Link)
	})
	for _, n := range killed {
		if !strings.Contains(line, n.Link) {
			s.Errorf("%q does not name %s", line, n.Link)
		}
	}
}
