package zookeeper

import (
	"crypto/hmac"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-zookeeper/zk"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
)

// An operator can recover a lost cluster by creating a successor cluster from one surviving store.
// The recovered node finds the record of the former cluster in ZooKeeper and replaces it once the
// node serves. Members of the former cluster that return later do not start elections.

// holdForFormerMembers keeps a recovered node from serving while members of the former cluster are
// registered in ZooKeeper. The replica cannot always detect those members itself, because it may
// have no connection to them.
func (d *Driver) holdForFormerMembers(st *replica.Status) {
	d.mu.Lock()
	var present []string
	for i := range d.mu.roster.members {
		if m := &d.mu.roster.members[i]; m.node() != st.ID && m.bootstrapped() {
			present = append(present, m.MemberName)
		}
	}
	d.mu.Unlock()
	if len(present) == 0 {
		d.cfg.Replica.Hold("")
		return
	}
	d.cfg.Replica.Hold(fmt.Sprintf("nodes with stores of the former cluster are still registered in ZooKeeper: %s", strings.Join(present, ", ")))
}

// recordIsAbandoned reports whether this node may replace the cluster record of an unrelated
// cluster. All of these conditions must hold:
//
//   - This node leads a cluster that an operator created from an existing store.
//   - The recorded cluster was bootstrapped by empty nodes.
//   - No node of the recorded cluster is still registered.
func (d *Driver) recordIsAbandoned(record *membership.Table, st *replica.Status) bool {
	own := st.Table.Cluster
	if st.Role != replica.Leader || !membership.Chosen(own) || record.Cluster == own || membership.Related(record.Cluster, own) {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return !slices.ContainsFunc(d.mu.roster.members, func(m Member) bool {
		return m.bootstrapped() && st.Table.Member(uint64(m.node())) == nil && !slices.Contains(st.Learners, m.node())
	})
}

// replaceRecord overwrites the record of the cluster that this node's cluster has replaced.
func (d *Driver) replaceRecord(t *tree, st *replica.Status) error {
	data, err := encodeRecord(st.Table)
	if err != nil {
		return err
	}
	written, err := t.supersede(data)
	if written {
		d.log.Warn("Replaced the cluster record in ZooKeeper, because this cluster supersedes the recorded one", "path", t.record)
	}
	return err
}

// checkSuperseded records whether the record belongs to a successor of this node's cluster. The
// replica's fence is durable, so it also holds while ZooKeeper is down.
func (d *Driver) checkSuperseded(t *tree, st *replica.Status) {
	record, r, err := decodeRecord(t.recordData)
	if err != nil || !st.Founded || st.Alone && st.Chosen {
		return // reconcileRecord handles these cases
	}
	proved := st.Table == nil || provesDescent(r, record.Cluster, st.Table)
	if node, ok := d.cfg.Replica.(interface{ Fence(cluster [16]byte) }); ok && proved {
		node.Fence(record.Cluster)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.succeeded = proved && st.Table != nil && membership.Fences(record.Cluster, st.Table.Cluster)
}

// provesDescent reports whether the record of a cluster was written with the secret of the table own, if
// own has one. Otherwise everybody who can write to ZooKeeper could stop a cluster for good.
func provesDescent(r *record, cluster [16]byte, own *membership.Table) bool {
	want := own.Descent(cluster)
	return want == nil || hmac.Equal(want, r.Descent)
}

// supersede overwrites the cluster record if it has not changed since it was last read. It reports
// whether it wrote the record.
func (t *tree) supersede(data []byte) (bool, error) {
	old, stat, err := t.s.conn.Get(t.record)
	differs := string(old) != string(t.recordData)
	if err == nil && !differs {
		_, err = t.s.conn.Set(t.record, data, stat.Version)
	}
	t.s.invalidate()
	switch {
	case err == nil:
		return !differs, nil
	case errors.Is(err, zk.ErrBadVersion), errors.Is(err, zk.ErrNoNode):
		return false, nil
	}
	return false, fmt.Errorf("replace the cluster record: %w", err)
}
