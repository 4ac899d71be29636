package node

import (
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/replica"
	"github.com/quorate/quorate/store"
)

// checkPeerVersions returns an error unless all members can read the latest format version. Until
// they can, the log must not contain entries in that format: a member that runs an earlier release
// would stop at such an entry, and would stop there again after every restart.
func checkPeerVersions(st replica.Status) error { return checkPeersRead(st, store.BatchVersion, false) }

// lacksBin reports whether a peer has shown that it runs a version without the bin. A cluster that forms
// with such a node must remain able to return to that version.
func lacksBin(p replica.PeerStatus) bool { return p.Reported && p.Reads < store.BatchVersion }

// checkPeersRead returns an error if a member may be unable to read the given format version. If
// trustAbsent is set, only members that have reported an older version cause an error.
func checkPeersRead(st replica.Status, version uint64, trustAbsent bool) error {
	if st.Table == nil {
		return fmt.Errorf("the cluster members are not known yet")
	}
	for _, s := range st.Table.Seats {
		if s.ID == uint64(st.ID) {
			continue
		}
		i := slices.IndexFunc(st.Peers, func(p replica.PeerStatus) bool { return uint64(p.ID) == s.ID })
		switch {
		case trustAbsent && (i < 0 || !st.Peers[i].Up || st.Peers[i].Reads == 0):
		case i < 0 || !st.Peers[i].Up:
			return fmt.Errorf("node %s is unreachable and may run an earlier version", s.Name)
		case st.Peers[i].Reads < version:
			return fmt.Errorf("node %s runs an earlier version", s.Name)
		}
	}
	return nil
}

// payloadVersionCheck returns the function for broker.Config.OlderPayloads. After the format
// version has been raised, the function still detects a downgraded node within one second.
func payloadVersionCheck(status func() replica.Status) func(raised bool) error {
	var checked atomic.Pointer[time.Time] // time of the last successful check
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
