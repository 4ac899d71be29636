package defects

import (
	"crypto/rand"
	"fmt"
	"os"
	"slices"

	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/internal/testkit/proc"
)

const mib = 1 << 20

// busy gives the shared cluster whose log is cut early, with messages of 64 MB
// that wait in it, whole, and its master.
func (s *fixture) busyCluster() (*proc.Cluster, *proc.Node) {
	s.Helper()
	c := s.shared.busy
	if c != nil {
		c.T = s.T
		return c, s.waitHealthy(c)
	}
	c = proc.New(s.shared.t, proc.Setup{Nodes: 3, Extra: `logLimit="16777216"`})
	c.T, s.shared.busy = s.T, c
	for _, n := range c.Nodes {
		n.Prefix = []string{"env", "QUORATE_SEGMENT_SIZE=4mb"}
	}
	m := s.waitHealthy(c)
	s.connect(m).sendBatch("/queue/backlog", slices.Repeat([]string{noise()}, 256)...)
	return c, m
}

// noise is a quarter of a megabyte that cannot be compressed by itself.
func noise() string {
	b := make([]byte, mib/4)
	_, _ = rand.Read(b) // never fails
	return string(b)
}

// traffic sends and consumes messages of a quarter of a megabyte. Of every so
// many it leaves one in the queue named kept.
func (s *fixture) traffic(m *proc.Node, megabytes, every int, kept string) {
	s.Helper()
	p, consumer := s.connect(m), s.connect(m)
	defer consumer.Close()
	consumer.subscribe("s", "/queue/traffic", "activemq.prefetchSize", "20")
	body := noise()
	for i := 0; i < 4*megabytes; i += every {
		if kept != "" {
			p.send(kept, fmt.Sprint(i))
		}
		p.sendBatch("/queue/traffic", slices.Repeat([]string{body}, every)...)
		consumer.take("s", every)
	}
}

// logs waits until no node's log is longer than some megabytes.
func (s *fixture) waitLogsBelow(c *proc.Cluster, megabytes int64) {
	s.Helper()
	var sizes []int64
	s.until(fmt.Sprintf("the logs are shorter than %d MB", megabytes), func() bool {
		sizes = sizes[:0]
		for _, n := range c.Nodes {
			st, err := s.status(n)
			if err != nil {
				return false
			}
			sizes = append(sizes, st.Store.LogBytes/mib)
		}
		return slices.Max(sizes) < megabytes
	})
	s.Logf("the logs have %v MB", sizes)
}

// join deletes the directory of a slave and starts it again.
func (s *fixture) rejoinEmpty(n *proc.Node) (mark int) {
	s.Helper()
	s.kill(n)
	s.must(os.RemoveAll(n.Dir))
	mark = n.Log.Mark()
	s.must(n.Start())
	return mark
}

// Defect 4: when the journal was rotated while a slave attached, the list of what
// had to be kept was never cleared, and no journal was deleted until a restart.
// Here a slave attaches by a snapshot while the log goes through many files. It
// fails if whatever holds the log back for a slave is not let go with it.
func logIsTruncatedAfterSnapshot(s *fixture) {
	c, m := s.busyCluster()
	slave := c.Others(m)[0]
	mark := s.rejoinEmpty(slave)
	s.traffic(m, 80, 20, "")
	s.waitLog(slave, mark, "| Attached |")
	s.waitHealthy(c)
	s.traffic(m, 60, 20, "")
	s.waitLogsBelow(c, 100) // what was sent is kept for half a minute, for another slave
}

// Defect 5: a slave noted the index that it was sent as newer than it was, and a
// crash of all nodes left out what lay between. Here a slave gets a snapshot
// while messages go on, all are killed, and the newcomer has to serve. It fails if
// a snapshot is said to hold one entry more, or less, than it does.
func snapshotPositionIsExact(s *fixture) {
	c, m := s.busyCluster()
	slave := c.Others(m)[0]
	mark := s.rejoinEmpty(slave)
	p := s.connect(m)
	var sent []string
	for i := 0; slave.Log.Find(mark, "| Attached |") == "" || i%20 > 0; i++ {
		sent = append(sent, fmt.Sprint(i))
		p.send("/queue/05", sent[i])
	}
	s.until("the newcomer is a voter", func() bool { return s.allVoters(m) })
	s.kill(c.Nodes...)
	s.until("the newcomer is master", func() bool {
		if m = s.waitHealthy(c); m == slave {
			return true
		}
		_, err := s.console(m).Transfer(s.ctx, s.waitStatus(slave).Node)
		if err != nil {
			s.Log(err)
		}
		return false
	})
	s.wantContents(m, "/queue/05", sent...)
	if n := len(s.browse(m, "/queue/backlog")); n != 256 {
		s.Errorf("%d messages of 256 are left of the backlog", n)
	}
}

// seated reports whether every seat is taken by a node that votes.
func (s *fixture) allVoters(m *proc.Node) bool {
	st, err := s.status(m)
	return err == nil && !slices.ContainsFunc(st.Members, func(o console.Member) bool { return !o.Up || o.Learning || o.Vacant })
}

// Defect 6: a slave that crashed while it attached had half a store, told its
// length as its position, and could win. Here one dies in the middle of the
// transfer, and only it and one other node are left. It fails if a node that is
// being caught up can vote, stand or serve.
func halfAttachedNeverServes(s *fixture) {
	c, m := s.busyCluster()
	var half, other *proc.Node
	for ; ; m = s.waitHealthy(c) { // again if the slave was faster than this test
		half, other = c.Others(m)[0], c.Others(m)[1]
		mark := s.rejoinEmpty(half)
		s.waitLog(half, mark, "Slave requested: ")
		s.must(half.Pause())
		if half.Log.Find(mark, "| Attached |") == "" {
			break
		}
	}
	s.kill(half, m)
	s.must(half.Start())
	s.wantNoMaster(half, other)
	s.must(m.Start())
	m = s.master(c)
	if m == half {
		s.Errorf("%s serves with half a store", half.Name)
	}
	if n := len(s.browse(m, "/queue/backlog")); n != 256 {
		s.Errorf("%d messages of 256 are left of the backlog", n)
	}
}

// Defect 26: the smallest part that could be deleted was a journal of 100 MB, and
// one message that nobody consumed kept it. Here one of every twenty big messages
// has a small neighbour that stays. It fails if the disk is given back by whole
// files of the log, and not by what is live.
func diskUsageFollowsLiveData(s *fixture) {
	c, m := s.busyCluster()
	s.traffic(m, 200, 20, "/queue/26")
	var disks []int64
	s.until("the disks hold little more than what waits", func() bool {
		disks = disks[:0]
		for _, n := range c.Nodes {
			d, err := n.DiskUsage()
			s.must(err)
			disks = append(disks, d/mib)
		}
		return slices.Max(disks) < 64+100
	})
	s.Logf("after 200 MB of traffic beside 64 MB that wait, the disks hold %v MB", disks)
	s.wantContents(m, "/queue/26", every(20, 800)...)
}

func every(step, to int) []string {
	var list []string
	for i := 0; i < to; i += step {
		list = append(list, fmt.Sprint(i))
	}
	return list
}
