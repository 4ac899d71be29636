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

	"github.com/quorate/quorate/cluster"
	"github.com/quorate/quorate/replica"
	"github.com/quorate/quorate/replica/link"
	"github.com/quorate/quorate/replica/seat"
)

// A record is the founding record's data.
type record struct {
	Table []byte `json:"table"` // seat.Table's encoding, in base64
}

// recordName gives the child that holds the record of a broker's cluster.
func recordName(broker string) string { return "quorate-" + url.PathEscape(broker) }

func encodeRecord(t *seat.Table) ([]byte, error) { return json.Marshal(record{Table: t.Append(nil)}) }

func decodeRecord(data []byte) (*seat.Table, []byte, error) {
	var r record
	if err := json.Unmarshal(data, &r); err != nil {
		return nil, nil, fmt.Errorf("founding record: %w", err)
	}
	t, err := seat.Decode(r.Table)
	if err != nil {
		return nil, nil, fmt.Errorf("founding record: %w", err)
	}
	return t, r.Table, nil
}

// founder is what a node without a cluster keeps between two looks.
type bootstrapState struct {
	quorumSince time.Duration // link.Now() when a quorum was first seen, 0: none
	refused     []byte        // the record that this node could not take
	foreign     bool          // the record is of another cluster than this node's, and that was told
	seen        []byte        // the record as last read, also by an earlier run
}

// foundation sees to it that the cluster is founded, once: by whoever writes the
// record first. A node that stands in the record and is empty takes it.
func (d *Driver) reconcileRecord(t *tree, st *replica.Status) error {
	if st.Alone && st.Chosen {
		d.holdForFormerMembers(st)
		return nil
	}
	if t.recordData == nil {
		return d.createRecord(t, st)
	}
	table, raw, err := decodeRecord(t.recordData)
	if err != nil {
		return err
	}
	d.saveRecord(t)
	if st.Founded {
		d.checkSuperseded(table, st)
		if st.Table != nil && (seat.Succeeds(st.Table.Cluster, table.Cluster) || d.recordIsAbandoned(table, st)) {
			return d.replaceRecord(t, st)
		}
		d.checkRecordCluster(t, table, st)
		return nil
	}
	switch s := table.Seat(uint64(st.ID)); {
	case !st.Empty:
		d.progress.log(d, "This node has a store without a cluster, and a cluster is founded: a person has to look at it")
	case s == nil || s.ID != uint64(st.ID) || table.Version != 1:
		d.progress.log(d, "The cluster exists already: waiting for its master to take this node in")
	case !bytes.Equal(d.bootstrapState.refused, raw):
		err := d.cfg.Replica.Found(raw)
		if err != nil && !errors.Is(err, replica.ErrFounded) { // a master may have been faster
			d.bootstrapState.refused = bytes.Clone(raw)
			d.log.Error("The founding record cannot be taken", "error", err)
		}
	}
	return nil
}

// compare looks whether the record is that of this node's own cluster.
func (d *Driver) checkRecordCluster(t *tree, table *seat.Table, st *replica.Status) {
	foreign := st.Table != nil && table.Cluster != st.Table.Cluster
	if foreign && !d.bootstrapState.foreign {
		d.log.Error("The record at ZooKeeper is of another cluster than this node's: give each a zkPath or brokerName of its own",
			"path", d.cfg.Path, "record", hex.EncodeToString(table.Cluster[:]), "own", hex.EncodeToString(st.Table.Cluster[:]))
	}
	d.progress, d.bootstrapState.foreign = progress{}, foreign
	if foreign {
		d.cfg.Replica.Hold("the record at ZooKeeper is of another cluster: " + t.record +
			". If no node has the store of that cluster any more, stop all nodes, delete the record and the store directories of the other nodes, and start them")
	} else {
		d.cfg.Replica.Hold("")
	}
}

// see keeps the record, with the path that it stands at, for the day when it is
// missing.
func (d *Driver) saveRecord(t *tree) {
	seen := append([]byte(t.record+"\n"), t.recordData...)
	if bytes.Equal(seen, d.bootstrapState.seen) {
		return
	}
	d.bootstrapState.seen = seen
	if d.cfg.KeepRecord == nil {
		return
	}
	if err := d.cfg.KeepRecord(seen); err != nil {
		d.log.Warn("The record of the cluster could not be kept", "error", err)
	}
}

// begin founds the cluster if it is this node's turn. A missing record does not
// mean that there is no cluster: somebody may have deleted it, or ZooKeeper may
// have lost its data, while a node is down that has all messages. So each node
// that belongs to a cluster, or has seen the record, writes it again.
func (d *Driver) createRecord(t *tree, st *replica.Status) error {
	const missing = "The record of the cluster was missing at ZooKeeper and is written again"
	if st.Alone && !st.Held {
		return nil // others may have run alone, too: the record belongs to the one that goes on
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
		return d.restoreRecord(t, data, missing+", for other nodes may have its messages. To found a new cluster, stop all nodes, "+
			"delete their store directories and the record "+t.record+", and start them")
	}
	d.mu.Lock()
	r := d.mu.roster
	d.mu.Unlock()
	if len(r.activeMQ) > 0 {
		d.progress.log(d, "This node has no cluster yet: an ActiveMQ broker of the same name is a member of "+d.cfg.Path)
		return nil
	}
	f := d.bootstrapInput(st, &r)
	table, why := seat.Found(f)
	if table == nil {
		d.progress.log(d, "This node has no cluster yet: "+why)
		return nil
	}
	data, err := encodeRecord(table)
	if err != nil {
		return err
	}
	if now := d.cfg.Replica.Status(); now.Founded || !now.Empty { // a master was faster
		return nil
	}
	written, err := t.claim(data)
	if !written {
		return err
	}
	d.log.Info(fmt.Sprintf("Founding the cluster with %d of %d nodes", min(len(f.Others)+1, f.Replicas), f.Replicas))
	return d.reconcileRecord(t, st)
}

// restore writes the record again, unless somebody was faster.
func (d *Driver) restoreRecord(t *tree, data []byte, text string) error {
	written, err := t.claim(data)
	if written {
		d.log.Warn(text)
	}
	return err
}

// founding gives what this node sees of those who could found.
func (d *Driver) bootstrapInput(st *replica.Status, r *roster) seat.Founding {
	f := seat.Founding{Replicas: d.cfg.Replicas, Vacant: seat.NewID}
	_, _ = rand.Read(f.Cluster[:])
	for i := range r.members {
		m := &r.members[i]
		order, _ := strconv.ParseUint(m.sequence, 10, 64)
		p := seat.Participant{
			Seat: m.Seat, ID: uint64(m.node()), Address: m.Link,
			Empty: m.State == stateEmpty, Founded: m.founded(), Order: order,
		}
		if m.node() == st.ID {
			p.Empty, p.Founded = st.Empty, st.Founded
			f.Self = p
			continue
		}
		f.Others = append(f.Others, p)
	}
	for i := range st.Peers { // who is no member may still show that there is a cluster
		if p := &st.Peers[i]; p.Up && p.Reported && p.Founded && r.find(p.ID) == nil {
			f.Others = append(f.Others, seat.Participant{Seat: p.Seat, ID: uint64(p.ID), Address: p.Address, Founded: true})
		}
	}
	switch {
	case len(r.members) < cluster.Quorum(d.cfg.Replicas):
		d.bootstrapState.quorumSince = 0
	case d.bootstrapState.quorumSince == 0 || slices.ContainsFunc(f.Others, func(p seat.Participant) bool { return p.Founded }):
		d.bootstrapState.quorumSince = link.Now() // a node with a store that only restarts has time to come back
	}
	if d.bootstrapState.quorumSince != 0 {
		f.Waited = link.Now() - d.bootstrapState.quorumSince
	}
	return f
}

// progress is what was told last of a founding.
type progress struct{ text string }

// say tells it once; seconds that run down are no news.
func (p *progress) log(d *Driver, text string) {
	prefix, _, _ := strings.Cut(text, ", the rest has")
	if p.text != prefix {
		p.text = prefix
		d.log.Info(text)
	}
}
