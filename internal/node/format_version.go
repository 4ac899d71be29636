package node

import (
	"context"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/storage/feature"
)

const (
	// versionPollInterval is the interval between two readings of the other nodes' versions.
	versionPollInterval = 500 * time.Millisecond
	// versionSilence is how long a connected node may report no version before it counts as
	// release 0.1, which never reports one. Later releases report theirs right after they connect.
	versionSilence = 10 * time.Second
)

// versions holds the versions that the other nodes have reported since this process started. It is
// immutable.
type versions struct {
	feature.Cluster
	byID map[replica.ID]nodeVersion
}

type nodeVersion struct {
	feature.Node
	silentSince time.Time // since when the node is connected without reporting a version; or zero
}

// versionsOf returns the versions in st, without any earlier report.
func versionsOf(st replica.Status) *versions { return new(versions).update(st, time.Time{}) }

// update returns v with the members and the reports of st.
func (v *versions) update(st replica.Status, now time.Time) *versions {
	next := &versions{feature.Cluster{Formed: st.Table != nil}, map[replica.ID]nodeVersion{}}
	add := func(id replica.ID, node feature.Node) {
		if _, listed := next.byID[id]; listed || id == st.ID || id == 0 {
			return
		}
		before, n := v.byID[id], nodeVersion{Node: node}
		n.Known, n.Last = before.Known, before.Last
		if i := slices.IndexFunc(st.Peers, func(p replica.PeerStatus) bool { return p.ID == id && p.Up }); i >= 0 {
			n.Up, n.Reports = true, st.Peers[i].Reads
		}
		if n.Reports > 0 {
			n.Known, n.Last = true, n.Reports
		} else if n.Up {
			if n.silentSince = before.silentSince; n.silentSince.IsZero() {
				n.silentSince = now
			} else if now.Sub(n.silentSince) >= versionSilence {
				n.Known, n.Last = true, 0
			}
		}
		next.byID[id], next.Nodes = n, append(next.Nodes, n.Node)
	}
	if st.Table != nil {
		for _, s := range st.Table.Seats {
			add(replica.ID(s.ID), feature.Node{Name: s.Name, Member: !s.Vacant, Vacant: s.Vacant})
			add(replica.ID(s.Learner), feature.Node{Name: s.Name, Learner: true})
		}
	}
	for _, p := range st.Peers {
		add(p.ID, feature.Node{Name: p.Seat})
	}
	return next
}

// watchVersions keeps Node.versions current until ctx is done.
func (n *Node) watchVersions(ctx context.Context) error {
	for v := new(versions); timing.Sleep(ctx, versionPollInterval) == nil; {
		v = v.update(n.replica.Status(), time.Now())
		n.versions.Store(v)
		n.retention.allowed.Store(v.Check(feature.RetainedLog, false) == nil)
	}
	return nil
}

// checkVersion is the function for broker.Config.CheckVersion. Sends call it, so the last reading
// suffices for a version that is already logged.
func (n *Node) checkVersion(version uint64, logged bool) error {
	f, v := feature.Feature{Version: version, Rule: feature.Logged}, n.versions.Load()
	if v == nil {
		v = new(versions)
	}
	if logged && v.Check(f, true) == nil {
		return nil
	}
	return v.update(n.replica.Status(), time.Now()).Check(f, logged)
}

// lacks reports whether a peer has shown that it runs a version without f.
func lacks(p replica.PeerStatus, f feature.Feature) bool { return p.Reported && p.Reads < f.Version }
