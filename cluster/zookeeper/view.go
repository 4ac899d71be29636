package zookeeper

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/cluster"
	"github.com/quorate/quorate/logline"
	"github.com/quorate/quorate/replica"
	"github.com/quorate/quorate/replica/link"
)

// hintFor is how long the disappearance of a member is news. A master that has
// lost ZooKeeper for good must not be judged more strictly for ever.
const hintLifetime = 10 * time.Second

// Gate implements cluster.View: a node without a master stands only while a
// quorum of the cluster's nodes are members. When ZooKeeper has given no sign of
// life for a session's timeout, its word does not count, and the links decide
// [S10]; when it is back, the others have as long to be back too. Nor do members
// that have been too few for twice that time shut the gate: a node that is linked
// and no member has lost ZooKeeper, and may be the one that cannot win. The same
// holds for a ZooKeeper that answers and does not let this node read: it may have
// another password, or none.
func (d *Driver) Gate() cluster.Gate {
	st, unresponsive := d.cfg.Replica.Status(), d.unresponsive()
	d.mu.Lock()
	defer d.mu.Unlock()
	n, missing := registeredVoters(&st, &d.mu.roster)
	switch {
	case len(d.mu.roster.activeMQ) > 0:
		return cluster.Gate{Shut: fmt.Sprintf("an ActiveMQ broker of the same name is a member of %s: the two do not mix", d.cfg.Path)}
	case d.mu.succeeded:
		return cluster.Gate{Shut: "the record at ZooKeeper is of another cluster, which a person made out of this one"}
	case unresponsive || link.Now() < d.mu.graceEnd:
		return cluster.Gate{}
	case !d.mu.known && link.Now()-d.mu.lastRefresh <= d.gateTimeout():
		return cluster.Gate{Shut: "the members at ZooKeeper are not known yet"}
	case !d.mu.known:
		return cluster.Gate{}
	case n < cluster.Quorum(d.replicas(&st)) && !d.tooFewExpired():
		return cluster.Gate{Few: true, Shut: tooFewMessage(d.replicas(&st), n, missing)}
	}
	return cluster.Gate{}
}

// fewForLong reports whether the members have been too few for so long that it
// tells of ZooKeeper rather than of the nodes. d.mu is held.
func (d *Driver) tooFewExpired() bool {
	return d.mu.tooFewSince != 0 && link.Now()-d.mu.tooFewSince > d.gateTimeout()
}

// patience is how long ZooKeeper's word shuts the gate, if it does not change.
func (d *Driver) gateTimeout() time.Duration { return 2 * max(d.cfg.SessionTimeout, 2*tick) }

// replicas returns how many seats the cluster has: before there is one, as many as
// are configured.
func (d *Driver) replicas(st *replica.Status) int {
	if st.Table != nil {
		return st.Table.Replicas
	}
	return d.cfg.Replicas
}

// few says that n members are not enough.
func tooFewMessage(replicas, n int, missing []string) string {
	text := fmt.Sprintf("%d of %d nodes are members at ZooKeeper, %d are needed", n, replicas, cluster.Quorum(replicas))
	if len(missing) > 0 {
		text += "; missing: " + strings.Join(missing, ", ")
	}
	return text
}

// silent reports whether ZooKeeper has been away for a session's timeout. It is
// asked for a sign of life each tick.
func (d *Driver) unresponsive() bool { return d.contact.age() > max(d.cfg.SessionTimeout, 2*tick) }

// present counts the voters that are members, and names the seats of the others.
// Before there is a cluster every member counts.
func registeredVoters(st *replica.Status, r *roster) (n int, missing []string) {
	if st.Table == nil {
		return len(r.members), nil
	}
	for _, s := range st.Table.Seats {
		switch {
		case s.Vacant:
		case r.find(replica.ID(s.ID)) != nil:
			n++
		default:
			missing = append(missing, s.Name)
		}
	}
	return n, missing
}

// Gone implements cluster.View: the node was a member in the present session of
// a ZooKeeper that answers, and has ceased to be one not long ago.
func (d *Driver) Gone(leader replica.ID) bool {
	unresponsive, now := d.unresponsive(), link.Now()
	d.mu.Lock()
	defer d.mu.Unlock()
	seen, wasMember := d.mu.seen[leader]
	return !unresponsive && d.mu.known && wasMember && d.mu.roster.find(leader) == nil && now-seen < hintLifetime
}

// Sequence implements cluster.View: members are ranked in the order in which
// they came, as ActiveMQ's are.
func (d *Driver) Sequence(id replica.ID) uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	m := d.mu.roster.find(id)
	if m == nil {
		return 0
	}
	n, _ := strconv.ParseUint(m.sequence, 10, 64)
	return n + 1
}

// Changed implements cluster.View.
func (d *Driver) Changed() <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.changed
}

// unknown notes that the session is over: who is a member is not known.
func (d *Driver) clearMembers() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.known, d.mu.seen, d.mu.tooFewSince = false, nil, 0
	d.notifyLocked()
}

func (d *Driver) notifyLocked() {
	close(d.mu.changed)
	d.mu.changed = make(chan struct{})
}

// learn takes in a roster.
func (d *Driver) setRoster(st *replica.Status, r roster) {
	now := link.Now()
	d.mu.Lock()
	if now-d.mu.lastRefresh > d.cfg.SessionTimeout+tick {
		d.mu.graceEnd = now + d.cfg.SessionTimeout
	}
	d.mu.lastRefresh = now
	changed := !d.mu.known || r.key() != d.mu.roster.key()
	d.mu.roster, d.mu.known = r, true
	if n, _ := registeredVoters(st, &r); n >= cluster.Quorum(d.replicas(st)) {
		d.mu.tooFewSince = 0
	} else if d.mu.tooFewSince == 0 {
		d.mu.tooFewSince = now
	}
	if d.mu.seen == nil {
		d.mu.seen = make(map[replica.ID]time.Duration)
	}
	for i := range r.members {
		d.mu.seen[r.members[i].node()] = now
	}
	if changed {
		d.notifyLocked()
	}
	d.mu.Unlock()
	d.updateAddresses(st, &r)
	if changed {
		d.logMembers(st, &r)
	}
}

// meetOthers hands the other nodes' addresses to the links, and keeps them for a
// start without ZooKeeper [S9].
func (d *Driver) updateAddresses(st *replica.Status, r *roster) {
	if !d.book.update(r, st.ID, d.cfg.Replica.Address()) {
		return
	}
	known := d.book.list()
	d.cfg.Replica.SetAddresses(known)
	if d.cfg.Remember != nil {
		if err := d.cfg.Remember(known); err != nil {
			d.log.Warn("The other nodes' addresses could not be kept", "error", err)
		}
	}
}

// tellMembers says what a change of the members means, with ActiveMQ's lines.
func (d *Driver) logMembers(st *replica.Status, r *roster) {
	n, replicas := len(r.members), d.replicas(st)
	if len(r.activeMQ) > 0 {
		d.log.Error("An ActiveMQ broker of the same name is a member: this node neither stands nor founds while it is there",
			"path", d.cfg.Path, "broker", d.cfg.BrokerName, "member", "0"+strings.Join(r.activeMQ, ",0"))
	}
	if n > d.cfg.Replicas {
		logline.TooMany.Log(d.log, d.cfg.Replicas, n)
	}
	voters, missing := registeredVoters(st, r)
	switch enough := voters >= cluster.Quorum(replicas); {
	case enough && len(missing) > 0:
		d.log.Info(fmt.Sprintf("Members at ZooKeeper: %d of %d; missing: %s", voters, replicas, strings.Join(missing, ", ")))
	case enough:
		d.log.Info(fmt.Sprintf("Members at ZooKeeper: %d of %d", voters, replicas))
	case !st.Founded: // the election says it of a node that has a cluster
		logline.NotEnough.Log(d.log)
		d.log.Info(tooFewMessage(replicas, voters, missing))
	}
}
