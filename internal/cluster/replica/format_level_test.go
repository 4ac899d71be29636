package replica

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestOutdatedPeerIsRefusedUntilItsUpgrade(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		current := func(cfg *Config) { cfg.Reads, cfg.MinReads = 7, 7 }
		for _, h := range c.hosts {
			h.tweak = current
		}
		c.bootstrap()
		l := c.leader()
		old := others(c, l)[0]
		old.close()
		old.tweak = func(cfg *Config) { cfg.Reads = 6 }
		old.start()
		c.eventually("the old node logs the upgrade step", func() bool { return old.lines.has(upgradeStep) })
		if _, err := l.put(c.batch()); err != nil {
			t.Fatalf("the other nodes have no quorum: %v", err)
		}
		<-time.After(10 * time.Second)
		if n := l.lines.count("Refusing a node that runs too old a release: " + upgradeStep); n != 1 {
			t.Errorf("the master has logged the refusal %d times, want 1", n)
		}
		st := old.node.Status()
		if st.Leader != 0 || slices.ContainsFunc(st.Peers, func(p PeerStatus) bool { return p.Up }) {
			t.Errorf("the old node is connected: %+v", st)
		}
		if reason := l.node.mesh.Refusals()[old.node.address]; !strings.Contains(reason, upgradeStep) {
			t.Errorf("the master gives the reason %q", reason)
		}

		old.close()
		old.tweak = current
		old.start()
		c.converge()
	})
}

// A report from before format level 7 ends early. One without a level has level 0.
func TestShortReport(t *testing.T) {
	whole := (&report{MemberName: "a", Address: "b:1", Unfit: "u", Reads: 6, Serving: "d"}).encode()
	for last, level := range map[byte]uint64{'u': 0, 'd': 6} {
		r, err := decodeReport(whole[:slices.Index(whole, last)+1])
		if !errors.Is(err, errShortReport) || r.Reads != level {
			t.Errorf("the report up to %q has level %d and the error %v, want level %d", last, r.Reads, err, level)
		}
	}
}
