package zookeeper

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/logging"
	"github.com/quorate/quorate/internal/cluster/election"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/link"
)

// hintLifetime is how long a master's disappearance from ZooKeeper counts as a hint that the master
// has failed. The hint shortens the leader timeout. It expires because a healthy master may have
// lost ZooKeeper permanently.
const hintLifetime = 10 * time.Second

// Gate implements election.View. A node without a master may start an election only while a quorum
// of the cluster's nodes is registered in ZooKeeper. There are three exceptions, in which the
// replication connections alone decide:
//
//   - ZooKeeper has not responded for a session timeout [S10]. After it returns, the other nodes
//     get one more session timeout to register.
//   - Too few nodes have been registered for two session timeouts. A node that is connected but not
//     registered has lost ZooKeeper, and may be unable to win the election itself.
//   - ZooKeeper has responded for two session timeouts but does not let this node read the path,
//     for example because of a wrong or missing password.
func (d *Driver) Gate() election.Gate {
	st, unresponsive := d.cfg.Replica.Status(), d.unresponsive()
	d.mu.Lock()
	defer d.mu.Unlock()
	n, missing := registeredVoters(&st, &d.mu.roster)
	switch {
	case len(d.mu.roster.activeMQ) > 0:
		return election.Gate{BlockReason: fmt.Sprintf("an ActiveMQ broker with the same brokerName is registered at %s: ActiveMQ and Quorate cannot share a cluster", d.cfg.Path)}
	case d.mu.succeeded:
		return election.Gate{BlockReason: "the cluster record in ZooKeeper belongs to another cluster, which an operator recovered from this one"}
	case unresponsive || link.Now() < d.mu.graceEnd:
		return election.Gate{}
	case !d.mu.known && link.Now()-d.mu.lastRefresh <= d.gateTimeout():
		return election.Gate{BlockReason: "the list of members has not been read from ZooKeeper yet"}
	case !d.mu.known:
		return election.Gate{}
	case n < election.Quorum(d.replicas(&st)) && !d.tooFewExpired():
		return election.Gate{NoQuorum: true, BlockReason: tooFewMessage(d.replicas(&st), n, missing)}
	}
	return election.Gate{}
}

// tooFewExpired reports whether too few members have been registered for so long that the cause is
// probably a problem with ZooKeeper rather than failed nodes. The caller holds d.mu.
func (d *Driver) tooFewExpired() bool {
	return d.mu.tooFewSince != 0 && link.Now()-d.mu.tooFewSince > d.gateTimeout()
}

// gateTimeout is the longest time for which missing or unknown members can block an election.
func (d *Driver) gateTimeout() time.Duration { return 2 * max(d.cfg.SessionTimeout, 2*tick) }

// replicas returns the size of the cluster, or the configured size before the cluster is
// bootstrapped.
func (d *Driver) replicas(st *replica.Status) int {
	if st.Table != nil {
		return st.Table.Replicas
	}
	return d.cfg.Replicas
}

// tooFewMessage returns the message for n registered members that are not a quorum.
func tooFewMessage(replicas, n int, missing []string) string {
	text := fmt.Sprintf("%d of %d nodes are registered in ZooKeeper, %d are needed", n, replicas, election.Quorum(replicas))
	if len(missing) > 0 {
		text += "; missing: " + strings.Join(missing, ", ")
	}
	return text
}

// unresponsive reports whether ZooKeeper has not responded for a session timeout. The driver sends
// a request every tick.
func (d *Driver) unresponsive() bool { return d.contact.age() > max(d.cfg.SessionTimeout, 2*tick) }

// registeredVoters counts the voters that are registered in ZooKeeper and returns the names of the
// others. Before the cluster is bootstrapped, every member counts.
func registeredVoters(st *replica.Status, r *roster) (n int, missing []string) {
	if st.Table == nil {
		return len(r.members), nil
	}
	for _, s := range st.Table.Members {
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

// Unregistered implements election.View. It reports whether ZooKeeper is responding and the leader's member
// znode disappeared recently, during the current session.
func (d *Driver) Unregistered(leader replica.ID) bool {
	unresponsive, now := d.unresponsive(), link.Now()
	d.mu.Lock()
	defer d.mu.Unlock()
	seen, wasMember := d.mu.seen[leader]
	return !unresponsive && d.mu.known && wasMember && d.mu.roster.find(leader) == nil && now-seen < hintLifetime
}

// JoinOrder implements election.View. As in ActiveMQ, members are ranked in the order in which they
// registered.
func (d *Driver) JoinOrder(id replica.ID) uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	m := d.mu.roster.find(id)
	if m == nil {
		return 0
	}
	n, _ := strconv.ParseUint(m.sequence, 10, 64)
	return n + 1
}

// Changed implements election.View.
func (d *Driver) Changed() <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.changed
}

// clearMembers marks the members as unknown after a session has ended.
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

// setRoster records a freshly read roster.
func (d *Driver) setRoster(st *replica.Status, r roster) {
	now := link.Now()
	d.mu.Lock()
	if now-d.mu.lastRefresh > d.cfg.SessionTimeout+tick {
		d.mu.graceEnd = now + d.cfg.SessionTimeout
	}
	if !d.mu.known && now-d.mu.lastRefresh >= tick {
		d.bootstrapState.notBefore = now + restoreTime
	}
	d.mu.lastRefresh = now
	changed := !d.mu.known || r.key() != d.mu.roster.key()
	d.mu.roster, d.mu.known = r, true
	if n, _ := registeredVoters(st, &r); n >= election.Quorum(d.replicas(st)) {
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

// updateAddresses passes the other nodes' addresses to the replica, and saves them for a start
// without ZooKeeper [S9].
func (d *Driver) updateAddresses(st *replica.Status, r *roster) {
	if !d.book.update(r, st.ID, d.cfg.Replica.Address()) {
		return
	}
	known := d.book.list()
	d.cfg.Replica.SetAddresses(known)
	if d.cfg.SaveAddresses != nil {
		if err := d.cfg.SaveAddresses(known); err != nil {
			d.log.Warn("Cannot save the addresses of the other nodes", "error", err)
		}
	}
}

// logMembers logs a change of the members, using ActiveMQ's log lines where they apply.
func (d *Driver) logMembers(st *replica.Status, r *roster) {
	n, replicas := len(r.members), d.replicas(st)
	if len(r.activeMQ) > 0 {
		d.log.Error("An ActiveMQ broker with the same brokerName is registered in ZooKeeper: this node will not start an election or bootstrap a cluster until that broker stops",
			"path", d.cfg.Path, "broker", d.cfg.BrokerName, "member", "0"+strings.Join(r.activeMQ, ",0"))
	}
	if n > replicas {
		logging.TooMany.Log(d.log, replicas, n)
	}
	voters, missing := registeredVoters(st, r)
	switch enough := voters >= election.Quorum(replicas); {
	case enough && len(missing) > 0:
		d.log.Info(fmt.Sprintf("Members in ZooKeeper: %d of %d; missing: %s", voters, replicas, strings.Join(missing, ", ")))
	case enough:
		d.log.Info(fmt.Sprintf("Members in ZooKeeper: %d of %d", voters, replicas))
	case !st.Founded: // election.Run logs this for a node that belongs to a cluster
		logging.NotEnough.Log(d.log)
		d.log.Info(tooFewMessage(replicas, voters, missing))
	}
}
