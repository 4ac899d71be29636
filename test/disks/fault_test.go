package disks

import (
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/seed"
)

// TestFaultsOfTheMaster injects each kind of disk fault into the master. Another node must take
// over, unless the disk is only slow. The old master must recover by itself if its disk can still
// be trusted, and must report the error otherwise.
func TestFaultsOfTheMaster(t *testing.T) {
	t.Parallel()
	b := newBench(t, 15*time.Minute, seed.Of(t))
	b.confirm(50)
	for _, mode := range []string{"slow:50ms", "hang", "full", "eio", "eio-sync"} {
		m := b.c.Master(b.ctx)
		b.check(m.Disk(mode))
		b.Logf("disk of the master %s: %s", m.Name, mode)
		if !strings.HasPrefix(mode, "slow") {
			b.awaitNewMaster(m)
		}
		b.confirm(100)
		if strings.HasPrefix(mode, "eio") {
			b.awaitFailed(m)
		}
		st := b.awaitReadyOrFailed(m)
		b.check(m.Disk("ok"))
		if strings.HasPrefix(mode, "eio") {
			if st.Role != console.Failed || !strings.Contains(st.Reason, "input/output error") {
				b.Errorf("%s has the role %s and the reason %q", m.Name, st.Role, st.Reason)
			}
			b.powerCut(m) // an operator restarts the machine
		}
		b.awaitAllReady()
	}
	b.checkHistory()
}

// TestStandstill makes all disks hang for longer than the nodes' timeout, as during a migration of
// shared storage. No node can do better than the master, so it must keep its term.
func TestStandstill(t *testing.T) {
	t.Parallel()
	b := newBench(t, 15*time.Minute, seed.Of(t))
	b.confirm(50)
	m := b.c.Master(b.ctx)
	before, err := b.status(m)
	b.check(err)
	for _, n := range b.c.Nodes {
		b.check(n.Disk("hang"))
	}
	b.until("the master reports its disk", func() bool {
		st, err := b.status(m)
		return err == nil && !st.Ready
	})
	for _, n := range b.c.Nodes {
		b.check(n.Disk("ok"))
	}
	b.awaitAllReady()
	b.confirm(100)
	if st, err := b.status(m); err != nil || st.Role != console.Master || st.Term != before.Term {
		b.Errorf("the master of term %d is now %s in term %d: %v", before.Term, st.Role, st.Term, err)
	}
	b.checkHistory()
}

// awaitNewMaster waits until a node other than old serves clients.
func (b *bench) awaitNewMaster(old *proc.Node) {
	b.Helper()
	b.until("another node is master", func() bool {
		for _, n := range b.c.Others(old) {
			if st, err := b.status(n); err == nil && st.Role == console.Master && st.Ready {
				return true
			}
		}
		return false
	})
}

func (b *bench) awaitFailed(n *proc.Node) {
	b.Helper()
	b.until(n.Name+" has failed", func() bool {
		st, err := b.status(n)
		return err == nil && st.Role == console.Failed
	})
}
