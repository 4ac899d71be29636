package node

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/sweep"
	"github.com/quorate/quorate/internal/storage/wal"
)

// sweepPoll is the time within which a node notices that a sweep is due.
const sweepPoll = 10 * time.Second

// runSweeps removes the messages that have left from the log, the store and the spill, until ctx is done.
func (n *Node) runSweeps(ctx context.Context) error {
	schedule := sweep.Schedule{FS: n.env.FS, Dir: n.stateDir(), Logger: n.log}
	for timing.Sleep(ctx, cmp.Or(n.env.sweepPoll, sweepPoll)) == nil {
		st := n.replica.Status()
		// A repair or an operator may need the log of a damaged or diverged node.
		damaged := st.Damage != "" || n.repair.aside.Load() || n.store.Damage().Replace
		if st.Table == nil || damaged || cmp.Or(st.Failed, n.store.Failed()) != nil {
			n.replica.ExpireLog(0)
			continue
		}
		plan, err := schedule.Poll(n.env.Now(), n.store.LastErasure(), st.LastIndex, func() (wal.Index, error) { return n.replica.CutLog(ctx) })
		if err != nil {
			return err
		}
		n.store.Sweep(plan.Through)
		n.spill.Sweep(plan.Began)
		n.replica.ExpireLog(plan.Expired)
	}
	return nil
}

// setAsideDirs returns the directories that a repair, a recovery or a standby has left in or beside the store
// directory. No sweep changes them, because they may have the last copy of a confirmed message.
func (n *Node) setAsideDirs() (found []string) {
	search := func(dir string, patterns ...string) {
		names, _ := n.env.FS.List(dir) // the parent may be unreadable
		for _, name := range slices.Sorted(slices.Values(names)) {
			path := filepath.Join(dir, name)
			if slices.ContainsFunc(patterns, func(p string) bool { ok, _ := filepath.Match(p, name); return ok }) {
				if files, _ := n.env.FS.List(path); len(files) > 0 { // an empty directory or a file is only a marker
					found = append(found, path)
				}
			}
		}
	}
	dir := filepath.Clean(n.cfg.Store.Dir)
	search(dir, "former-*", "*.lost-*", "*"+disk.DamagedSuffix, "*"+disk.ReplacedSuffix, disk.StateDir+".old*")
	search(filepath.Dir(dir), filepath.Base(dir)+".old*")
	return found
}
