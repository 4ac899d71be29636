package zookeeper

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/cluster/election"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/link"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/security/nodekey"
)

// A record is the data of the cluster record, the znode that bootstraps a cluster. Anybody may read it.
type record struct {
	Table   []byte `json:"table"`             // encoded membership.Table without its secret, in base64
	Descent []byte `json:"descent,omitempty"` // see membership.Table.Descent
}

// recordName returns the name of the znode that holds the cluster record for a broker name.
func recordName(broker string) string { return "quorate-" + url.PathEscape(broker) }

func encodeRecord(t *membership.Table) ([]byte, error) {
	return json.Marshal(record{Table: t.Public().Append(nil), Descent: t.Descent(t.Cluster)})
}

func decodeRecord(data []byte) (*membership.Table, *record, error) {
	var r record
	if err := json.Unmarshal(data, &r); err != nil {
		return nil, nil, fmt.Errorf("cluster record: %w", err)
	}
	t, err := membership.Decode(r.Table)
	if err != nil {
		return nil, nil, fmt.Errorf("cluster record: %w", err)
	}
	return t, &r, nil
}

// bootstrapState is the bootstrap state that the driver keeps between calls of syncOnce.
type bootstrapState struct {
	quorumSince time.Duration // link.Now() when a quorum was first seen; 0 without a quorum
	notBefore   time.Duration // link.Now() at which restoreTime ends
	refused     []byte        // record that the replica rejected
	foreign     bool          // the record belongs to another cluster, which has been logged
	seen        []byte        // last record read, possibly by an earlier run
}

// reconcileRecord ensures that the cluster is bootstrapped exactly once, by the node that writes
// the cluster record first. An empty node that is listed in the record initializes itself from the
// record's member table.
func (d *Driver) reconcileRecord(t *tree, st *replica.Status) error {
	if st.Alone && st.Chosen {
		d.holdForFormerMembers(st)
		return nil
	}
	if t.recordData == nil {
		return d.createRecord(t, st)
	}
	table, r, err := decodeRecord(t.recordData)
	if err != nil {
		return err
	}
	d.saveRecord(t)
	if st.Founded {
		if st.Table != nil && (membership.Succeeds(st.Table.Cluster, table.Cluster) || d.recordIsAbandoned(table, st)) {
			return d.replaceRecord(t, st)
		}
		d.checkRecordCluster(t, table, st)
		return nil
	}
	switch s := table.Member(uint64(st.ID)); {
	case !st.Empty:
		d.progress.log(d, "A cluster exists, but this node has a store that belongs to no cluster: an operator must inspect the store")
	case s == nil || s.ID != uint64(st.ID) || table.Version != 1:
		d.progress.log(d, "The cluster already exists: waiting for its master to add this node")
	case !bytes.Equal(d.bootstrapState.refused, r.Table):
		err := d.cfg.Replica.Found(r.Table)
		if err != nil && !errors.Is(err, replica.ErrFounded) { // a master may have added this node already
			d.bootstrapState.refused = bytes.Clone(r.Table)
			d.log.Error("Cannot bootstrap from the cluster record in ZooKeeper", "error", err)
		}
	}
	return nil
}

// checkRecordCluster checks whether the record belongs to this node's cluster. If not, it logs an
// error and puts the replica on hold.
func (d *Driver) checkRecordCluster(t *tree, table *membership.Table, st *replica.Status) {
	foreign := st.Table != nil && table.Cluster != st.Table.Cluster
	if foreign && !d.bootstrapState.foreign {
		d.log.Error("The cluster record in ZooKeeper belongs to another cluster: give each cluster its own zkPath or brokerName. "+
			"If the other cluster has been stopped and discarded, delete the znode "+t.record+" while this cluster runs, and this cluster writes its own record",
			"path", d.cfg.Path, "record", hex.EncodeToString(table.Cluster[:]), "own", hex.EncodeToString(st.Table.Cluster[:]))
	}
	d.progress, d.bootstrapState.foreign = progress{}, foreign
	if foreign {
		d.cfg.Replica.Hold("the cluster record in ZooKeeper belongs to another cluster: " + t.record +
			". If that cluster was bootstrapped by mistake or has lost all its stores, " + discardCluster(t))
	} else {
		d.cfg.Replica.Hold("")
	}
}

// discardCluster returns the steps that replace the recorded cluster with the store of a standalone node.
func discardCluster(t *tree) string {
	return "stop all nodes, move the store directories of the other nodes away, delete the record " + t.record + ", and start the node with the messages first"
}

// saveRecord saves the record and its path locally, so that the record can be restored if it
// disappears.
func (d *Driver) saveRecord(t *tree) {
	seen := append([]byte(t.record+"\n"), t.recordData...)
	if bytes.Equal(seen, d.bootstrapState.seen) {
		return
	}
	d.bootstrapState.seen = seen
	if d.cfg.SaveRecord == nil {
		return
	}
	if err := d.cfg.SaveRecord(seen); err != nil {
		d.log.Warn("Cannot save a local copy of the cluster record", "error", err)
	}
}

// createRecord handles a missing cluster record, and bootstraps the cluster if this node is
// responsible for doing so.
//
// A missing record does not prove that no cluster exists. An operator may have deleted it, or
// ZooKeeper may have lost its data, while the node with all the messages is down. Every node that
// belongs to a cluster or has seen the record therefore restores it.
func (d *Driver) createRecord(t *tree, st *replica.Status) error {
	const missing = "The cluster record was missing in ZooKeeper and has been restored"
	if st.Alone && !st.Held {
		return nil // several nodes may have run standalone; only the node whose store the cluster keeps writes the record
	}
	if st.Founded {
		if st.Table == nil {
			return nil
		}
		data, err := encodeRecord(st.Table)
		if err != nil {
			return err
		}
		return d.restoreRecord(t, data, missing)
	}
	if data, ok := bytes.CutPrefix(d.bootstrapState.seen, []byte(t.record+"\n")); ok {
		return d.restoreRecord(t, data, missing+", because other nodes may still have the cluster's messages. To bootstrap a new cluster, stop all nodes, "+
			"delete their store directories and the record "+t.record+", and start the nodes again")
	}
	d.mu.Lock()
	r := d.mu.roster
	d.mu.Unlock()
	if len(r.activeMQ) > 0 {
		d.progress.log(d, "This node has no cluster yet: an ActiveMQ broker with the same brokerName is registered at "+d.cfg.Path)
		return nil
	}
	f := d.bootstrapInput(st, &r)
	table, why := membership.Found(f)
	if table == nil {
		if name := survivor(st, &r); name != "" {
			why += ". If " + name + " is unrelated to this node, give the new cluster its own securityToken or replication ports"
		}
		d.progress.log(d, "This node has no cluster yet: "+why)
		return nil
	}
	if link.Now() < d.bootstrapState.notBefore {
		d.progress.log(d, "This node has no cluster yet: ZooKeeper has just become available, and a running cluster may still restore its record")
		return nil
	}
	data, err := encodeRecord(table)
	if err != nil {
		return err
	}
	if now := d.cfg.Replica.Status(); now.Founded || !now.Empty { // a master has added this node in the meantime
		return nil
	}
	written, err := t.claim(data)
	if !written {
		return err
	}
	d.log.Info(fmt.Sprintf("Bootstrapping the cluster with %d of %d nodes", min(len(f.Others)+1, f.Replicas), f.Replicas))
	if len(f.Others)+1 < f.Replicas { // a standalone node does not register, so it looks like a node that has not started
		d.log.Warn("The new cluster is empty, and a missing node that already has messages cannot join it. To keep the store of such a node, " + discardCluster(t))
	}
	return d.reconcileRecord(t, st)
}

// restoreRecord writes the record again and logs text, unless another node has already restored it.
func (d *Driver) restoreRecord(t *tree, data []byte, text string) error {
	written, err := t.claim(data)
	if written {
		d.log.Warn(text)
	}
	return err
}

// bootstrapInput returns this node's view of the nodes that could take part in a bootstrap.
func (d *Driver) bootstrapInput(st *replica.Status, r *roster) membership.Founding {
	f := membership.Founding{Replicas: d.cfg.Replicas, Vacant: membership.NewID, Now: time.Now()}
	_, _ = rand.Read(f.Cluster[:])
	for i := range r.members {
		m := &r.members[i]
		order, _ := strconv.ParseUint(m.sequence, 10, 64)
		key, _ := nodekey.Parse(m.Key) // only an empty node publishes its key
		p := membership.Participant{
			MemberName: m.MemberName, ID: uint64(m.node()), Address: m.Link, Key: key,
			Empty: m.State == stateEmpty, Founded: m.bootstrapped(), Order: order,
		}
		if m.node() == st.ID {
			p.Empty, p.Founded = st.Empty, st.Founded
			f.Self = p
			continue
		}
		f.Others = append(f.Others, p)
		if m.survivor != "" {
			f.Others = append(f.Others, membership.Participant{MemberName: m.survivor, Founded: true})
		}
	}
	if name := survivor(st, r); name != "" {
		f.Others = append(f.Others, membership.Participant{MemberName: name, Founded: true})
	}
	switch {
	case len(r.members) < election.Quorum(d.cfg.Replicas):
		d.bootstrapState.quorumSince = 0
	case d.bootstrapState.quorumSince == 0 || slices.ContainsFunc(f.Others, func(p membership.Participant) bool { return p.Founded }):
		d.bootstrapState.quorumSince = link.Now() // restart the wait, so that a restarting node with a store has time to return
	}
	if d.bootstrapState.quorumSince != 0 {
		f.Waited = link.Now() - d.bootstrapState.quorumSince
	}
	return f
}

// survivor returns the name of an unregistered member of a cluster that has connected to this empty
// node, or "". One direction is enough, because an empty node dials only registered nodes.
func survivor(st *replica.Status, r *roster) string {
	for i := range st.Peers {
		if p := &st.Peers[i]; st.Empty && p.Founded && (p.Up || p.Heard == 0) && r.find(p.ID) == nil {
			return p.MemberName
		}
	}
	return ""
}

// progress remembers the last bootstrap message that was logged.
type progress struct{ text string }

// log logs text unless it repeats the previous message. It ignores the countdown in a message from
// membership.Found.
func (p *progress) log(d *Driver, text string) {
	prefix, _, _ := strings.Cut(text, membership.Countdown)
	if p.text != prefix {
		p.text = prefix
		d.log.Info(text)
	}
}
