package node

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/replica"
	"github.com/quorate/quorate/store"
)

// The store may keep the bodies of a burst in log segments instead of copying them to the index.
// Earlier releases cannot read a snapshot that has such segments, so the node allows them only
// while no member is known or suspected to run an earlier release.

const (
	// versionPollInterval is the interval between checks of the members' versions.
	versionPollInterval = 500 * time.Millisecond
	// versionSilence is how long a connected member may report no version before it counts as
	// version 0.1, which never reports one. Later releases report theirs right after they connect.
	versionSilence = 10 * time.Second
)

// retention is the store's limit for retained log segments. It is safe for concurrent use.
type retention struct {
	size    int64       // the limit in bytes while retention is allowed
	allowed atomic.Bool // all members can read retained segments
}

// init sets the limit from the configuration. The broker blocks producers when the store's files
// exceed the usage limit by a quarter, and retained segments may hold consumed messages. They
// therefore get at most half of that margin.
func (r *retention) init(cfg *config.Config) {
	r.size = min(cfg.Store.RetainedLogSize, cfg.Usage.Store/8)
	r.allowed.Store(cfg.Store.Election == config.Alone)
}

// limit is the function for store.Options.RetainedLog.
func (r *retention) limit() int64 {
	if !r.allowed.Load() {
		return 0
	}
	return r.size
}

// watchMemberVersions allows or forbids retained segments until ctx is done.
func (n *Node) watchMemberVersions(ctx context.Context) error {
	if n.retention.size == 0 || n.cfg.Store.Election == config.Alone {
		return nil
	}
	tick := time.NewTicker(versionPollInterval)
	defer tick.Stop()
	var versions memberVersions
	for {
		select {
		case <-ctx.Done():
			return nil
		case now := <-tick.C:
			n.retention.allowed.Store(versions.allRead(n.replica.Status(), store.RetainVersion, now))
		}
	}
}

// memberVersions remembers the format versions that the other nodes have reported since this
// process started. It has an entry only for members and learners.
type memberVersions map[replica.ID]memberVersion

type memberVersion struct {
	known       bool
	reads       uint64    // the last reported version
	silentSince time.Time // since when the node is connected without reporting a version; or zero
}

// allRead records the reports in st. It returns true if every member has reported the given version
// or a later one. A member that is down keeps its last report. A learner counts only after it has
// reported, so that replacing a member does not make the store copy all retained bodies.
func (m *memberVersions) allRead(st replica.Status, version uint64, now time.Time) bool {
	if st.Table == nil {
		return false
	}
	current, all := memberVersions{}, true
	for _, s := range st.Table.Seats {
		if id := replica.ID(s.ID); id != st.ID && !s.Vacant {
			current[id] = (*m)[id].update(st.Peers, id, now)
			all = all && current[id].reads >= version
		}
		if id := replica.ID(s.Learner); id != st.ID && id != 0 {
			current[id] = (*m)[id].update(st.Peers, id, now)
			all = all && (!current[id].known || current[id].reads >= version)
		}
	}
	*m = current
	return all
}

// update returns v with the latest report of the node with the given ID.
func (v memberVersion) update(peers []replica.PeerStatus, id replica.ID, now time.Time) memberVersion {
	for _, p := range peers {
		switch {
		case p.ID != id || !p.Up:
			continue
		case p.Reads > 0:
			return memberVersion{known: true, reads: p.Reads}
		case v.silentSince.IsZero():
			v.silentSince = now
		case now.Sub(v.silentSince) >= versionSilence:
			v.known, v.reads = true, 0
		}
		return v
	}
	v.silentSince = time.Time{}
	return v
}
