package node

import (
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/replica"
	"github.com/quorate/quorate/store"
)

// older returns why the log must not have yet what the latest format brought: a member that
// does not read it would stop, and would stop again after each restart. nil if all do.
func checkPeerVersions(st replica.Status) error { return checkPeersRead(st, store.BatchVersion, false) }

// olderThan returns why a member may not read a version. If trustAbsent is set, only a member that has
// reported an earlier version counts.
func checkPeersRead(st replica.Status, version uint64, trustAbsent bool) error {
	if st.Table == nil {
		return fmt.Errorf("the members of the cluster are not known yet")
	}
	for _, s := range st.Table.Seats {
		if s.ID == uint64(st.ID) {
			continue
		}
		i := slices.IndexFunc(st.Peers, func(p replica.PeerStatus) bool { return uint64(p.ID) == s.ID })
		switch {
		case trustAbsent && (i < 0 || !st.Peers[i].Up || st.Peers[i].Reads == 0):
		case i < 0 || !st.Peers[i].Up:
			return fmt.Errorf("node %s is away, and may run an earlier version", s.Name)
		case st.Peers[i].Reads < version:
			return fmt.Errorf("node %s runs an earlier version", s.Name)
		}
	}
	return nil
}

// olderPayloads returns the broker's OlderPayloads. Once the level is raised, it still notices a node
// that was downgraded, within a second.
func payloadVersionCheck(status func() replica.Status) func(raised bool) error {
	var checked atomic.Pointer[time.Time] // when all members last read the version
	return func(raised bool) error {
		if at := checked.Load(); raised && at != nil && time.Since(*at) < time.Second {
			return nil
		}
		err := checkPeersRead(status(), store.PayloadVersion, raised)
		if now := time.Now(); err == nil {
			checked.Store(&now)
		}
		return err
	}
}
