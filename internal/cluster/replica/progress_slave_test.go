package replica

import "testing"

// The first report of a new cluster's master can precede its first log entry. The slave then has
// nothing to request, and logs its empty log file as skipped.
func TestAttachBeforeFirstEntry(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		s := others(c, l)[0]
		c.eventually("the slave has caught up", s.caughtUp)
		const line = "Slave skipping download of: log/0000000000000002.log"
		before := s.lines.count(line)
		err := s.node.do(func(l *loop) error {
			l.attach = attachment{master: l.leader, from: bootstrapIndex}
			l.attach.handleReport(l, report{Role: Leader, LastIndex: bootstrapIndex})
			return nil
		})
		if got := s.lines.count(line) - before; err != nil || got != 1 {
			t.Errorf("%q was logged %d times, want once; error: %v", line, got, err)
		}
	})
}
