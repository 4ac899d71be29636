package defects

import (
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// Defect 16: the election result was stored only in the oldest member's znode. When that member
// left, even as a slave, the master resigned and a new election began. This scenario kills the
// oldest member while it is a slave. It fails if the loss of a slave disconnects a client.
func oldestMemberMayFail(s *fixture) {
	c, m := s.trio()
	var oldest *proc.Node
	s.until("the oldest member is a slave", func() bool {
		names, data := s.members()
		for _, n := range c.Nodes {
			if strings.Contains(data[names[0]], `"link":"`+n.Link+`"`) {
				oldest = n
			}
		}
		if oldest == m {
			_, err := s.console(m).Transfer(s.ctx, "")
			s.must(err)
			m = s.waitHealthy(c)
		}
		return oldest != nil && oldest != m
	})
	p := s.connect(m)
	s.kill(oldest)
	s.until("ZooKeeper has removed the dead member", func() bool {
		p.send("/queue/16", "on")
		_, data := s.members()
		for _, d := range data {
			if strings.Contains(d, `"link":"`+oldest.Link+`"`) {
				return false
			}
		}
		return true
	})
	p.send("/queue/16", "and on")
}

// Defect 17: a master resigned as soon as it lost its connection to ZooKeeper, and watches were not
// restored after a session expired. This scenario kills and restarts ZooKeeper. It fails if that
// disturbs a client, or if a later failure of the master goes undetected.
func zookeeperMayFail(s *fixture) {
	c, m := s.trio()
	z := s.zookeeper()
	p := s.connect(m)
	marks := map[*proc.Node]int{}
	for _, n := range c.Nodes {
		marks[n] = n.Log.Mark()
	}
	z.Kill(0)
	for _, n := range c.Nodes {
		s.waitLog(n, marks[n], "Lost the connection to ZooKeeper")
	}
	p.send("/queue/17", numbered(50)...)
	z.StartAll()
	for _, n := range c.Nodes {
		s.waitLog(n, marks[n], "Connected to ZooKeeper")
	}
	p.send("/queue/17", "still the same connection")
	s.kill(m)
	s.wantContents(s.master(c), "/queue/17", append(numbered(50), "still the same connection")...)
}

// Defect 18: if the first attempt to create a new session failed, for example because a name did
// not resolve, the reconnecting thread exited. This scenario starts a node while ZooKeeper's host
// name does not resolve, and adds the name later. It fails if an error stops the retries.
func sessionIsRetried(s *fixture) {
	s.needs("unshare", "--mount", "true")
	c, m := s.trio()
	slave := c.Others(m)[0]
	s.kill(slave)
	names := filepath.Join(s.TempDir(), "hosts")
	s.must(os.WriteFile(names, []byte("127.0.0.1 localhost\n"), 0o600))
	s.must(os.WriteFile(names+".nss", []byte("hosts: files\n"), 0o600)) // no DNS server is asked
	file := slave.Dir + ".xml"
	text, err := os.ReadFile(file)
	s.must(err)
	s.Cleanup(func() { s.must(os.WriteFile(file, text, 0o600)) })
	address := s.zookeeper().Connect()
	byName := strings.Replace(address, "127.0.0.1", "zookeeper.test", 1)
	s.must(os.WriteFile(file, []byte(strings.Replace(string(text), address, byName, 1)), 0o600))
	mark := slave.Log.Mark()
	slave.Prefix = []string{"unshare", "--mount", "sh", "-c", `mount --bind "$0" /etc/hosts && mount --bind "$0.nss" /etc/nsswitch.conf && exec "$@"`, names}
	err = slave.Start()
	slave.Prefix = nil
	s.must(err)
	s.waitLog(slave, mark, "ZooKeeper cannot be reached; retrying")
	s.must(os.WriteFile(names, []byte("127.0.0.1 localhost zookeeper.test\n"), 0o600))
	s.waitLog(slave, mark, "Connected to ZooKeeper")
	s.kill(slave)
}

// Defect 19: an elected node that could not open its port stayed elected, without an address, until
// the whole cluster was restarted. This scenario occupies a slave's port and transfers leadership
// to that slave. It fails if no other node takes over after the failed promotion.
func failedPromotionPassesOn(s *fixture) {
	c, m := s.trio()
	slave := c.Others(m)[0]
	s.occupy(slave.Stomp)
	to, mark := s.waitStatus(slave).Node, slave.Log.Mark()
	if _, err := s.console(m).Transfer(s.ctx, to); err != nil {
		s.Logf("the transfer returned: %v", err)
	}
	s.waitLog(slave, mark, "The promotion failed")
	if next := s.master(c); next == slave {
		s.Errorf("%s serves although its port is in use", slave.Name)
	}
}

// Defect 20: a slave that was rejected once, because of a wrong token or a deleted file, never
// retried but still counted as a member. In this scenario a slave has a new token before the other
// nodes do. It fails if a rejection stops the retries or if a rejected node counts toward the
// quorum.
func rejectedSlaveRetries(s *fixture) {
	c, m := s.trio()
	slave, other := c.Others(m)[0], c.Others(m)[1]
	s.kill(slave)
	for _, n := range c.Nodes {
		text, err := os.ReadFile(n.Dir + ".xml")
		s.must(err)
		s.must(os.WriteFile(n.Dir+".xml", []byte(strings.Replace(string(text), "first token", "second token", 1)), 0o600))
	}
	at := m.Log.Mark()
	s.must(slave.Start())
	s.waitLog(m, at, "Rejected a replication connection")
	s.kill(other)
	s.waitLog(m, at, "Master stopped") // logged after the client ports are closed
	s.wantNoMaster(m, slave)
	s.kill(m)
	pid := slave.Pid()
	s.must(m.Start())
	s.must(other.Start())
	s.waitHealthy(c)
	if slave.Pid() != pid {
		s.Error("the slave had to be restarted")
	}
}

// Defect 23: a write waited for slaves indefinitely, and a cluster that had lost its quorum needed
// a restart. This scenario suspends and resumes both slaves. It fails if a producer blocks forever
// or if any process has to be restarted.
func writesDoNotHang(s *fixture) {
	c, m := s.trio()
	p := s.connect(m)
	s.pause(c.Others(m)...)
	begin := time.Now()
	if p.Do(s.ctx, "SEND", []byte("?"), "destination", "/queue/23", "persistent", "true") == nil {
		s.Error("a message is confirmed that no slave has")
	}
	if s.ctx.Err() != nil {
		s.Fatal("the producer received no error")
	}
	s.Logf("the producer received an error after %v", time.Since(begin).Round(time.Millisecond))
	s.resume(c.Others(m)...)
	s.connect(s.waitHealthy(c)).send("/queue/23.after", "on")
}

// Defect 24: a demoted master stopped the whole broker and built a new one in the same process,
// which could hang or leave its port open. This scenario transfers leadership repeatedly. It fails
// if a role change ends a process, leaves a port open, or leaks file descriptors.
func rolesChangeInOneProcess(s *fixture) {
	c, m := s.trio()
	pids := map[*proc.Node]int{}
	for _, n := range c.Nodes {
		pids[n] = n.Pid()
	}
	var before int
	for i := range 8 {
		_, err := s.console(m).Transfer(s.ctx, "")
		s.must(err)
		old := m
		m = s.waitHealthy(c)
		if old != m && old.Accepts() {
			s.Errorf("%s is a slave and its port is open", old.Name)
		}
		if i == 2 { // by now nearly every node has been master
			before = s.openFiles(c)
		}
	}
	if after := s.openFiles(c); after > before+30 {
		s.Errorf("%d files are open, but %d were open five transfers ago", after, before)
	}
	for n, pid := range pids {
		if n.Pid() != pid {
			s.Errorf("%s was restarted", n.Name)
		}
	}
}

func (s *fixture) openFiles(c *proc.Cluster) (sum int) {
	s.Helper()
	for _, n := range c.Nodes {
		files, err := os.ReadDir(filepath.Join("/proc", itoa(n.Pid()), "fd"))
		s.must(err)
		sum += len(files)
	}
	return sum
}
