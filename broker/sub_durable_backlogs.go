package broker

import (
	"maps"
	"slices"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/store"
)

// Backlogs returns the number of pending messages of each durable subscription that the connection
// may read, by client id and name. hidden reports whether a durable subscription or a prepared
// transaction exists that the connection's user is not permitted to see.
func (c *Conn) Backlogs() (pending map[[2]string]uint64, hidden bool) {
	if c.edge != nil {
		r, err := ask[pair[map[[2]string]uint64, bool]](c, "Backlogs", none{})
		return r.A, r.B || err != nil
	}
	reg := &c.r.registry
	reg.mu.RLock()
	boxes := slices.Collect(maps.Values(reg.subs))
	reg.mu.RUnlock()
	pending = map[[2]string]uint64{}
	for _, box := range boxes {
		if c.mayAll(access.Read, box.dest) == nil {
			pending[[2]string{box.durable.Client, box.durable.Name}] = box.pending()
		} else {
			hidden = true
		}
	}
	return pending, hidden || slices.ContainsFunc(c.r.cfg.Store.Branches(), func(b store.Branch) bool {
		return b.State == store.BranchPrepared && c.mayEnd(c.r.branches.known(b.Xid)) != nil
	})
}
