package defects

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/hosts"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// Defect 1: the node with the longest journal won the election even if its tail was never
// confirmed, and then erased messages that other nodes had confirmed since. In this scenario a
// partitioned master writes a long tail while the other two nodes confirm three messages. An
// election follows between the node with the tail and a node with the three messages. The scenario
// fails if ranking or voting uses the log position without the term.
func longestIsNotLatest(s *fixture) {
	net := hosts.New(s.T, 3)
	c := proc.New(s.T, proc.Setup{Nodes: 3, Hosts: net.Hosts, LongTimeouts: true})
	c.Start()
	tail := s.waitHealthy(c)
	p := s.connect(tail)
	p.send("/queue/01", "before")
	cut, err := net.Partition([]int{index(c, tail)}, others(c, tail))
	s.must(err)
	s.until("the master has a long tail", func() bool {
		p.post("SEND", "tail", "destination", "/queue/01", "persistent", "true")
		st := s.waitStatus(tail)
		return st.Position > st.Committed+40
	})
	s.kill(c.Nodes...) // restarted slaves do not wait for the long leader timeout
	c.Start(c.Others(tail)...)
	second := s.master(c)
	s.connect(second).send("/queue/01", "1", "2", "3")
	s.kill(c.Others(tail)...)
	third := c.Others(second)[0]
	if third == tail {
		third = c.Others(second)[1]
	}
	long, late := s.position(tail), s.position(third)
	if long <= late {
		s.Fatalf("the tail ends at %d, and the log with the confirmed messages at %d: nothing is tested", long, late)
	}
	s.must(cut.Heal())
	c.Start(tail, third)
	if m := s.master(c); m != third {
		s.Errorf("%s became master with a long but stale log", m.Name)
	}
	s.wantContents(s.master(c), "/queue/01", "before", "1", "2", "3")
}

// position returns the index of the last log entry of a stopped node.
func (s *fixture) position(n *proc.Node) wal.Index {
	s.Helper()
	r, err := wal.Verify(vfs.Default, filepath.Join(n.Dir, "leveldb", "log"))
	s.must(err)
	return r.Last
}

func index(c *proc.Cluster, n *proc.Node) int {
	for i, o := range c.Nodes {
		if o == n {
			return i
		}
	}
	panic("not of this cluster")
}

func others(c *proc.Cluster, n *proc.Node) []int {
	var list []int
	for _, o := range c.Others(n) {
		list = append(list, index(c, o))
	}
	return list
}

// Defect 2: the master waited until a slave had the messages of a transaction, but not the commit
// record, without which recovery discarded them. In this scenario the slaves are suspended after
// ten transactional sends and before the commit. It fails if a commit is confirmed before the
// commit itself is on a majority, or if part of a transaction is visible.
func commitIsCovered(s *fixture) {
	c, m := s.trio()
	p := s.connect(m)
	p.do("BEGIN", "", "transaction", "t")
	for _, b := range numbered(10) {
		p.do("SEND", b, "destination", "/queue/02", "persistent", "true", "transaction", "t")
	}
	s.pause(c.Others(m)...)
	if p.Do(s.ctx, "COMMIT", nil, "transaction", "t") == nil {
		s.Error("a commit is confirmed that no slave has")
	}
	s.resume(c.Others(m)...)
	m = s.waitHealthy(c)
	if got := s.browse(m, "/queue/02"); len(got) != 0 && len(got) != 10 {
		s.Errorf("a part of a transaction is there: %q", got)
	}
	// A confirmed commit survives even if the master is killed right after the receipt.
	p = s.connect(m)
	p.do("BEGIN", "", "transaction", "t")
	for _, b := range numbered(10) {
		p.post("SEND", b, "destination", "/queue/02.b", "persistent", "true", "transaction", "t")
	}
	p.do("COMMIT", "", "transaction", "t")
	s.kill(m)
	s.wantContents(s.master(c), "/queue/02.b", numbered(10)...)
}

// Defect 3: the record for a deleted queue could not be read back, and replay silently dropped all
// later records. This scenario deletes queues, removes subscriptions and aborts transactions
// between sends, and then makes every node replay its log. It fails if recovery misreads any of
// those operations.
func replayContinuesAfterRemovals(s *fixture) {
	c, m := s.trio()
	p := s.connect(m, "client-id", "03")
	var kept []string
	for i := range 9 { // eight consecutive ids, and one more
		queue := fmt.Sprintf("03.gone.%d", i)
		p.send("/queue/"+queue, "gone")
		s.must(s.console(m).Ask(s.ctx, http.MethodDelete, "/api/v1/queues/"+queue, nil, nil))
		p.do("SUBSCRIBE", "", "id", "d", "destination", "/topic/03", "activemq.subscriptionName", queue)
		p.do("UNSUBSCRIBE", "", "id", "d", "activemq.subscriptionName", queue)
		p.do("BEGIN", "", "transaction", queue)
		p.do("SEND", "never", "destination", "/queue/03", "transaction", queue)
		p.do("ABORT", "", "transaction", queue)
		p.send("/queue/03", queue)
		kept = append(kept, queue)
	}
	s.kill(c.Nodes...)
	m = s.waitHealthy(c)
	s.wantContents(m, "/queue/03", kept...)
	var all []console.Destination
	s.must(s.console(m).Ask(s.ctx, http.MethodGet, "/api/v1/destinations", nil, &all))
	for _, d := range all {
		if strings.Contains(d.Name, "03.gone") || d.Client == "03" {
			s.Errorf("%s %s was deleted and is back", d.Name, d.Subscription)
		}
	}
}

// Defect 9: a message was delivered before any slave had it, so a message that a consumer had seen
// could vanish in a failover. This scenario sends a message to a waiting consumer while the slaves
// are suspended. It fails if the master delivers the message before a majority has flushed it.
func onlyCommittedIsDelivered(s *fixture) {
	c, m := s.trio()
	consumer, producer := s.connect(m), s.connect(m)
	consumer.subscribe("s", "/queue/09")
	producer.send("/queue/09", "safe")
	consumer.take("s", 1)
	s.pause(c.Others(m)...)
	producer.post("SEND", "unsafe", "destination", "/queue/09", "persistent", "true")
	consumer.waitClosed()
	if n := consumer.Waiting("s"); n > 0 {
		s.Errorf("%d messages were delivered that no slave has", n)
	}
}

// Defect 10: the master never waited for acknowledgements to be replicated, so consumed messages
// were redelivered after each failover, and messages that clients resent were duplicated. This
// scenario kills the master right after it confirms the last acknowledgement. It fails if an
// acknowledgement is confirmed before a majority has it, or if duplicate detection does not survive
// the failover.
func acknowledgedIsNotRedelivered(s *fixture) {
	c, m := s.trio()
	p := s.connect(m)
	p.sendBatch("/queue/10", numbered(20)...)
	p.do("SEND", "once", "destination", "/queue/10.once", "persistent", "true", "duplicate-id", "10-1")
	consumer := s.connect(m)
	consumer.subscribe("s", "/queue/10")
	consumer.take("s", 20)
	s.kill(m)
	m = s.master(c)
	s.wantContents(m, "/queue/10")
	s.connect(m).do("SEND", "once", "destination", "/queue/10.once", "persistent", "true", "duplicate-id", "10-1")
	s.wantContents(m, "/queue/10.once", "once")
}

// Defect 11: scheduled messages were kept in a separate store that was not replicated, and a
// durable subscription lost its wildcard in a failover. This scenario kills the master while a
// message is scheduled and a durable subscriber is offline. It fails if the schedule or the
// subscription's pattern is missing from the replicated log.
func durableStateIsReplicated(s *fixture) {
	c, m := s.trio()
	p := s.connect(m, "client-id", "11")
	p.subscribe("d", "/topic/11.>", "activemq.subscriptionName", "all")
	p.Close()
	p = s.connect(m)
	p.do("SEND", "later", "destination", "/queue/11", "persistent", "true", "AMQ_SCHEDULED_DELAY", "1500")
	p.send("/topic/11.before", "missed")
	s.kill(m)
	m = s.master(c)
	s.connect(m).send("/topic/11.after", "missed, too")
	reader := s.connect(m, "client-id", "11")
	reader.subscribe("d", "/topic/11.>", "activemq.subscriptionName", "all")
	if got := strings.Join(reader.take("d", 2), ", "); got != "missed, missed, too" {
		s.Errorf("the offline subscriber received %q", got)
	}
	reader.subscribe("q", "/queue/11")
	begin := time.Now()
	if got := reader.take("q", 1)[0]; got != "later" {
		s.Errorf("the delayed message is %q", got)
	}
	s.Logf("the delayed message arrived %v after subscribing on the new master", time.Since(begin).Round(time.Millisecond))
}
