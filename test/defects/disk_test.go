package defects

import (
	"crypto/rand"
	"fmt"
	"os"
	"slices"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/proc"
)

const (
	mib             = 1 << 20
	backlogMessages = 64 // of 256 KiB each
)

// busyCluster returns the shared cluster that has a small log limit and 16 MB of pending messages,
// and its master. It waits until the cluster is healthy.
func (s *fixture) busyCluster() (*proc.Cluster, *proc.Node) {
	s.Helper()
	c := s.shared.busy
	if c != nil {
		c.T = s.T
		return c, s.waitHealthy(c)
	}
	c = proc.New(s.shared.t, proc.Setup{Nodes: 3, LongTimeouts: true, Extra: `logLimit="16777216" generationSize="4mb"`})
	c.T, s.shared.busy = s.T, c
	for _, n := range c.Nodes {
		n.Prefix = []string{"env", "QUORATE_SEGMENT_SIZE=4mb"}
	}
	m := s.waitHealthy(c)
	s.connect(m).sendBatch("/queue/backlog", slices.Repeat([]string{noise()}, backlogMessages)...)
	return c, m
}

// noise returns 256 KiB of incompressible data.
func noise() string {
	b := make([]byte, mib/4)
	_, _ = rand.Read(b) // never fails
	return string(b)
}

// traffic sends and consumes 256 KiB messages in batches; the parameter every is the batch size. If
// kept is not empty, traffic also leaves one small message per batch in the queue of that name.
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

// waitLogsBelow waits until the log of every node is smaller than the given size.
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

// rejoinEmpty kills a slave, deletes its data directory and restarts it.
func (s *fixture) rejoinEmpty(n *proc.Node) (mark int) {
	s.Helper()
	s.kill(n)
	s.must(os.RemoveAll(n.Dir))
	mark = n.Log.Mark()
	s.must(n.Start())
	return mark
}

// Defect 4: if the journal was rotated while a slave attached, the list of files to retain was
// never cleared, and no journal was deleted until a restart. In this scenario a slave attaches with
// a snapshot while the log rotates through many files. It fails if the log is still retained for
// the slave afterwards.
func logIsTruncatedAfterSnapshot(s *fixture) {
	c, m := s.busyCluster()
	slave := c.Others(m)[0]
	mark := s.rejoinEmpty(slave)
	s.traffic(m, 30, 20, "")
	s.waitLog(slave, mark, "| Attached |")
	s.waitHealthy(c)
	s.traffic(m, 30, 20, "")
	s.waitLogsBelow(c, 40) // a snapshot is kept for 30 seconds, in case another slave needs it
}

// Defect 5: a slave recorded too recent a position for the index that it received, so a crash of
// all nodes lost the entries in between. In this scenario a slave receives a snapshot while
// messages are sent, all nodes are killed, and that slave becomes master. It fails if the position
// of a snapshot is off by even one entry.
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
	s.until("the new member is a voter", func() bool { return s.allVoters(m) })
	s.kill(c.Nodes...)
	if m = s.waitHealthy(c); m != slave {
		_, err := s.console(m).Transfer(s.ctx, s.waitStatus(slave).Node)
		s.must(err)
	}
	if m = s.waitHealthy(c); m != slave {
		s.Fatalf("%s is the master, want the new member %s", m.Name, slave.Name)
	}
	s.wantContents(m, "/queue/05", sent...)
	if n := len(s.browse(m, "/queue/backlog")); n != backlogMessages {
		s.Errorf("%d messages of %d are left of the backlog", n, backlogMessages)
	}
}

// allVoters reports whether every member is an active voter.
func (s *fixture) allVoters(m *proc.Node) bool {
	st, err := s.status(m)
	return err == nil && !slices.ContainsFunc(st.Members, func(o console.Member) bool { return !o.Up || o.Learning || o.Vacant })
}

// Defect 6: a slave that crashed while attaching had a partial store, reported its length as its
// position, and could win an election. This scenario kills a slave during the transfer and leaves
// only that slave and one other node running. It fails if a node with an incomplete snapshot can
// vote, start an election or serve clients.
func halfAttachedNeverServes(s *fixture) {
	c, m := s.busyCluster()
	half, other := c.Others(m)[0], c.Others(m)[1]
	s.pause(m) // the transfer must not begin before the slave's disk is slow
	half.Lab = true
	mark := s.rejoinEmpty(half)
	half.Lab = false
	s.waitStatus(half)
	s.must(half.Disk("slow:500ms"))
	s.resume(m)
	s.waitLog(half, mark, "Slave requested: ")
	s.kill(half, m)
	if half.Log.Find(mark, "| Attached |") != "" {
		s.Fatal("the transfer has finished: nothing is tested")
	}
	s.must(half.Start())
	s.wantNoMaster(half, other)
	s.must(m.Start())
	m = s.master(c)
	if m == half {
		s.Errorf("%s serves with half a store", half.Name)
	}
	if n := len(s.browse(m, "/queue/backlog")); n != backlogMessages {
		s.Errorf("%d messages of %d are left of the backlog", n, backlogMessages)
	}
}

// Defect 26: the unit of deletion was a 100 MB journal, and a single unconsumed message kept the
// whole journal. This scenario leaves one small message unconsumed for every twenty large messages.
// It fails if disk usage depends on whole log files instead of on live data.
func diskUsageFollowsLiveData(s *fixture) {
	c, m := s.busyCluster()
	s.traffic(m, 80, 20, "/queue/26")
	var disks []int64
	s.until("the disks hold little more than the pending messages", func() bool {
		disks = disks[:0]
		for _, n := range c.Nodes {
			d, err := n.DiskUsage()
			s.must(err)
			disks = append(disks, d/mib)
		}
		return slices.Max(disks) < 16+50
	})
	s.Logf("after 80 MB of traffic with 16 MB pending, the disks hold %v MB", disks)
	s.wantContents(m, "/queue/26", every(20, 320)...)
}

func every(step, to int) []string {
	var list []string
	for i := 0; i < to; i += step {
		list = append(list, fmt.Sprint(i))
	}
	return list
}
