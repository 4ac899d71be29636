package replica

import (
	"testing"
	"testing/synctest"
	"time"
)

// [M2] Nodes exchange status reports. An election driver needs them to rank the candidates.
func TestReports(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		for i, h := range c.hosts {
			h.tweak = func(cfg *Config) { cfg.Weight = i + 1 }
		}
		c.bootstrap()
		l := c.leader()
		if _, err := l.put(c.batch()); err != nil {
			t.Fatal(err)
		}
		l.node.SetUnfit("test", 5*time.Second)
		<-time.After(500 * time.Millisecond)
		st := l.node.Status()
		for _, h := range others(c, l) {
			for _, p := range h.node.Status().Peers {
				if p.ID == st.ID && (p.LastIndex != st.LastIndex || p.LastTerm != st.LastTerm || !p.Unfit || p.Role != Leader || p.Leader != st.ID || p.Weight == 0) {
					t.Errorf("%s has this status for %s: %+v", h.name, l.name, p)
				}
			}
		}
		<-time.After(6 * time.Second)
		if u := l.node.Status().Unfit; u != "" {
			t.Errorf("still not eligible for election: %s", u)
		}
	})
}

// After a reconnect, Status omits the peer's edge state until the next report. That report must wake
// the readers of Changed even if it equals the previous report. Otherwise an edge never attaches again.
func TestFirstReportAfterReconnectNotifies(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		c.converge()
		<-time.After(time.Second)
		n, leader := others(c, l)[0].node, l.node.Status().ID
		synctest.Wait()
		n.mu.Lock()
		q := n.peerLocked(leader)
		q.reportedAt = q.since - 1
		same := q.report
		n.mu.Unlock()
		for _, want := range []bool{true, false} {
			changed := n.Changed()
			n.handleReport(leader, same)
			notified := false
			select {
			case <-changed:
				notified = true
			default:
			}
			if notified != want {
				t.Errorf("notified: %t, want %t", notified, want)
			}
			synctest.Wait()
		}
	})
}

// [S12] The log shows when slaves connect, catch up and disconnect.
func TestProgressLogLines(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		s := others(c, l)[0]
		id := idText(s.node.Status().ID)
		s.close()
		for range 30 {
			if _, err := l.put(c.batch()); err != nil {
				t.Fatal(err)
			}
		}
		s.start()
		c.converge()
		<-time.After(time.Second)
		for _, line := range []string{"Slave has connected: " + id, "Slave has now caught up: " + id, "Slave has disconnected: " + id} {
			if !l.lines.has(line) {
				t.Errorf("the master did not log %q", line)
			}
		}
		for _, line := range []string{"Attaching to master: tcp://" + l.name + ":1", "Slave requested: log/", "Attaching... Downloaded ", "msg=Attached"} {
			if !s.lines.has(line) {
				t.Errorf("the slave did not log %q", line)
			}
		}
	})
}
