package disks

import (
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/seed"
)

// TestFaultsOfTheMaster has the disk of the master fail in each way: another node
// takes over, and the hurt one comes back by itself where the disk may be
// trusted, or tells what is wrong.
func TestFaultsOfTheMaster(t *testing.T) {
	b := newBench(t, 15*time.Minute, seed.Of(t))
	b.confirm(50)
	for _, mode := range []string{"slow:50ms", "hang", "full", "eio", "eio-sync"} {
		m := b.c.Master(b.ctx)
		b.check(m.Disk(mode))
		b.Logf("%s, the master, has a disk that is: %s", m.Name, mode)
		if !strings.HasPrefix(mode, "slow") {
			b.awaitNewMaster(m)
		}
		b.confirm(100)
		st := b.awaitReadyOrFailed(m)
		b.check(m.Disk("ok"))
		if strings.HasPrefix(mode, "eio") {
			if st.Role != console.Failed || !strings.Contains(st.Reason, "input/output error") {
				b.Errorf("%s is %s and says %q", m.Name, st.Role, st.Reason)
			}
			b.powerCut(m) // a person has another look
		}
		b.awaitAllReady()
	}
	b.checkHistory()
}

// TestStandstill has all disks stand still for longer than any node waits, as when
// the storage behind them is moved: the cluster is back without a person.
func TestStandstill(t *testing.T) {
	b := newBench(t, 15*time.Minute, seed.Of(t))
	b.awaitAllReady() // a node that is not attached yet has nothing to write
	b.confirm(50)
	for _, n := range b.c.Nodes {
		b.check(n.Disk("hang"))
	}
	for _, n := range b.c.Nodes {
		b.awaitFailed(n)
	}
	for _, n := range b.c.Nodes {
		b.check(n.Disk("ok"))
	}
	b.awaitAllReady()
	b.confirm(100)
	b.checkHistory()
}

// another waits until a node that is not the old master serves.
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
