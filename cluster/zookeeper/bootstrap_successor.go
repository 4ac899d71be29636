package zookeeper

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-zookeeper/zk"

	"github.com/quorate/quorate/replica"
	"github.com/quorate/quorate/replica/seat"
)

// A person may make a new cluster out of one store of a lost one. Its node finds the record
// of the former cluster. It replaces that when it serves, and members of the former cluster
// that come back later do not stand.

// consider tells a node that is to go on alone whether members of the former cluster are
// there. Their links may not be.
func (d *Driver) holdForFormerMembers(st *replica.Status) {
	d.mu.Lock()
	var present []string
	for i := range d.mu.roster.members {
		if m := &d.mu.roster.members[i]; m.node() != st.ID && m.founded() {
			present = append(present, m.Seat)
		}
	}
	d.mu.Unlock()
	if len(present) == 0 {
		d.cfg.Replica.Hold("")
		return
	}
	d.cfg.Replica.Hold(fmt.Sprintf("members with stores of the former cluster are at ZooKeeper: %s", strings.Join(present, ", ")))
}

// outlives reports whether this node leads a cluster that a person made out of a store, and the record
// is of one that nodes which began empty have founded before, of whom none is a member any more.
func (d *Driver) recordIsAbandoned(record *seat.Table, st *replica.Status) bool {
	own := st.Table.Cluster
	if st.Role != replica.Leader || !seat.Chosen(own) || record.Cluster == own || seat.Related(record.Cluster, own) {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return !slices.ContainsFunc(d.mu.roster.members, func(m Member) bool {
		return m.founded() && st.Table.Seat(uint64(m.node())) == nil && !slices.Contains(st.Learners, m.node())
	})
}

// succeed replaces the record of the cluster whose place this node's has taken.
func (d *Driver) replaceRecord(t *tree, st *replica.Status) error {
	data, err := encodeRecord(st.Table)
	if err != nil {
		return err
	}
	written, err := t.supersede(data)
	if written {
		d.log.Warn("The record at ZooKeeper was of a cluster whose place this one has taken, and is replaced", "path", t.record)
	}
	return err
}

// heed notes whether the record is of a cluster that was made out of this node's.
func (d *Driver) checkSuperseded(record *seat.Table, st *replica.Status) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.succeeded = st.Table != nil && seat.Succeeds(record.Cluster, st.Table.Cluster)
}

// supersede writes the founding record in the place of the one that was read last, and
// reports whether it did.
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
	return false, fmt.Errorf("replace the founding record: %w", err)
}
