// Package zookeeper drives the election for a cluster whose nodes register in a ZooKeeper ensemble,
// as the nodes of ActiveMQ's replicated store do.
//
//	<zkPath>/00000000157       a member: ephemeral, "0" and ten digits, JSON (Member)
//	<zkPath>/quorate-<broker>  the cluster record: written once, by compare-and-set
//
// The nodes use ZooKeeper to discover each other, to bootstrap the cluster exactly once, and to
// show tools which node is master. ZooKeeper also keeps a node from starting an election while too
// few members are registered.
//
// ZooKeeper never makes a master step down [M1]. If it is unreachable for longer than the session
// timeout, nodes that are connected to a quorum elect a master without it [S10].
package zookeeper

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/quorate/quorate/internal/cluster/election"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/link"
)

const (
	// connectTimeout is the minimum time that an attempt to open a session waits for a server.
	connectTimeout = 5 * time.Second
	// tick is the interval at which the driver polls when no event arrives.
	tick = time.Second
	// abandonAfterTimeouts is the number of session timeouts without contact after which the driver
	// abandons a session. The client library could otherwise keep a dead session indefinitely.
	abandonAfterTimeouts = 4
	// restoreTime is how long a node that had to wait for ZooKeeper delays a bootstrap. ZooKeeper may
	// have returned empty, and running members need up to two of the library's one-second pauses to
	// restore the cluster record.
	restoreTime = 3 * time.Second
)

// A Replica is the part of the replicated log that this driver uses.
type Replica interface {
	election.Replica
	SetAddresses([]string)
	Address() string
	Found(table []byte) error
	Hold(reason string)
}

// Config configures a Driver.
type Config struct {
	Replica        Replica
	Addresses      []string    // host:port of the ensemble's servers
	Password       string      // password of the user "fabric"; empty disables access control
	TLS            *tls.Config // nil disables encryption
	AnyHost        bool        // with TLS: do not verify the host name in a server's certificate
	Path           string
	SessionTimeout time.Duration
	BrokerName     string
	Container      string
	Weight         int
	Replicas       int
	MemberName     string
	Logger         *slog.Logger
	SaveAddresses  func([]string) error // saves the other nodes' replication addresses for a start without ZooKeeper; may be nil
	SavedAddresses []string             // addresses saved by SaveAddresses
	SaveRecord     func([]byte) error   // saves a copy of the cluster record in the store directory; may be nil
	SavedRecord    []byte               // data saved by SaveRecord
}

// A Driver runs the election for one node. Create it with New and call Run once.
type Driver struct {
	ensemble
	cfg       Config
	announced chan struct{} // signals a call of Announce

	book           addressBook
	progress       progress
	bootstrapState bootstrapState
	rejoins        rejoin

	mu struct {
		sync.Mutex
		address     string // set by Announce
		master      bool
		roster      roster
		known       bool                         // roster was read in the current session
		seen        map[replica.ID]time.Duration // link.Now() when each member was last seen in the current session
		lastRefresh time.Duration                // link.Now() when roster was last read
		graceEnd    time.Duration                // link.Now() until which missing members may still be reconnecting
		tooFewSince time.Duration                // link.Now() when the members fell below a quorum; 0 if there are enough
		changed     chan struct{}
		trouble     string // reason why ZooKeeper is currently unusable

		succeeded bool // the record belongs to a cluster that an operator recovered from this node's cluster
	}
}

// New returns a Driver.
func New(cfg Config) *Driver {
	cfg.Path = "/" + strings.Trim(cfg.Path, "/")
	d := &Driver{cfg: cfg, announced: make(chan struct{}, 1)}
	d.servers, d.timeout, d.log = cfg.Addresses, cfg.SessionTimeout, cfg.Logger
	d.tls, d.anyHost = cfg.TLS, cfg.AnyHost
	if cfg.Password != "" {
		d.auth = "fabric:" + cfg.Password
	}
	d.book = newAddressBook(cfg.SavedAddresses, 4*cfg.Replicas)
	d.bootstrapState.seen = cfg.SavedRecord
	d.mu.changed = make(chan struct{})
	return d
}

// Announce publishes this node's replication address once it serves as master. An empty address
// withdraws the announcement. Announce does not block.
func (d *Driver) Announce(address string, master bool) {
	d.mu.Lock()
	d.mu.address, d.mu.master = address, master
	d.mu.Unlock()
	select {
	case d.announced <- struct{}{}:
	default:
	}
}

// setTrouble sets the text that Trouble returns.
func (d *Driver) setTrouble(trouble string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.trouble = trouble
}

// Trouble describes a problem that keeps the nodes from finding each other: ZooKeeper is unusable,
// or it has members that are incompatible with this node. It returns "" if there is no such
// problem, even if some nodes are down.
func (d *Driver) Trouble() string {
	st := d.cfg.Replica.Status()
	d.mu.Lock()
	defer d.mu.Unlock()
	r := &d.mu.roster
	n, _ := registeredVoters(&st, r)
	switch {
	case d.mu.trouble != "":
		return d.mu.trouble
	case len(r.activeMQ) > 0:
		return fmt.Sprintf("an ActiveMQ broker with the same brokerName %q is registered in ZooKeeper at %s: stop it, or give this cluster another zkPath", d.cfg.BrokerName, d.cfg.Path)
	case len(r.foreign) > 0 && n < election.Quorum(d.replicas(&st)):
		return fmt.Sprintf("this node's brokerName is %q, but other nodes in ZooKeeper at %s have the brokerName %s: all nodes of a cluster must use the same brokerName",
			d.cfg.BrokerName, d.cfg.Path, strings.Join(quoted(r.foreign), ", "))
	}
	return ""
}

func quoted(names []string) []string {
	out := make([]string, len(names))
	for i, name := range names {
		out[i] = strconv.Quote(name)
	}
	return out
}

// Members returns the last known members with this node's broker name, ordered by sequence number.
func (d *Driver) Members() []Member {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.mu.roster.members)
}

// Run keeps this node registered in ZooKeeper, bootstraps the cluster if it does not exist yet, and
// runs the election until ctx is done. It retries ZooKeeper indefinitely.
func (d *Driver) Run(ctx context.Context) error {
	d.cfg.Replica.Hold("waiting for ZooKeeper to show whether a cluster exists")
	d.contact.touch()
	d.mu.Lock()
	d.mu.lastRefresh = link.Now()
	d.mu.Unlock()
	st := d.cfg.Replica.Status()
	d.book.addMembers(st.Table, st.ID)
	if known := d.book.list(); len(known) > 0 {
		d.cfg.Replica.SetAddresses(known)
	}
	var wg sync.WaitGroup
	wg.Go(func() { d.runSessions(ctx) })
	err := election.Run(ctx, d.cfg.Replica, d, d.cfg.Weight, d.log)
	wg.Wait()
	return err
}

// runSessions opens a new session whenever the previous one ends, until ctx is done.
func (d *Driver) runSessions(ctx context.Context) {
	r := reconnectLog{log: d.log, servers: d.cfg.Addresses}
	retryForever(ctx, func(ctx context.Context) error { return d.runSession(ctx, &r) }, func(err error) {
		r.lost(err)
		d.clearMembers()
		if st := d.cfg.Replica.Status(); st.Alone && st.Chosen {
			d.cfg.Replica.Hold("") // rely on the replication connections to detect other nodes
		}
		d.setTrouble(fmt.Sprintf("ZooKeeper cannot be reached at %s: %v", strings.Join(d.cfg.Addresses, ","), err))
	})
}

// runSession opens a session and keeps it in sync until it ends.
func (d *Driver) runSession(ctx context.Context, r *reconnectLog) error {
	r.try()
	s, err := d.connect(ctx, connectTimeout)
	if err != nil {
		return err
	}
	defer s.close()
	stop := context.AfterFunc(ctx, s.close)
	defer stop()
	r.connected()
	t := newTree(s, d.cfg.Path, recordName(d.cfg.BrokerName), d.auth != "")
	timer := time.NewTicker(tick)
	defer timer.Stop()
	var trouble errorLog
	for {
		changed := d.cfg.Replica.Changed()
		err := d.syncOnce(t)
		if endErr := errors.Join(s.state(), ctx.Err()); endErr != nil {
			return endErr
		}
		if err != nil && d.contact.age() > abandonAfterTimeouts*max(d.cfg.SessionTimeout, tick) {
			return errUnreachable
		}
		if trouble.report(d.log, err) {
			changed = after(ctx, tick/4)
			d.setTrouble("ZooKeeper rejects this node's requests: " + err.Error() + remedy(err))
		} else {
			d.setTrouble("")
		}
		select {
		case <-s.wake:
		case <-changed:
		case <-d.announced:
		case <-timer.C:
		case <-ctx.Done():
		}
	}
}

// after returns a channel that is closed when d has elapsed or ctx is done.
func after(ctx context.Context, d time.Duration) <-chan struct{} {
	ctx, cancel := context.WithTimeout(ctx, d)
	context.AfterFunc(ctx, cancel)
	return ctx.Done()
}

// syncOnce reads the current members, publishes this node's data, and reconciles the cluster
// record.
func (d *Driver) syncOnce(t *tree) error {
	if err := t.prepare(); err != nil {
		return err
	}
	if err := t.refresh(); err != nil {
		return err
	}
	if d.contact.age() >= tick/2 { // send a request to check the contact, because the library's own pings may be too infrequent
		if _, _, err := t.s.conn.Exists(t.path); err != nil {
			return fmt.Errorf("check that ZooKeeper responds: %w", err)
		}
	}
	st := d.cfg.Replica.Status()
	d.checkSuperseded(t, &st) // before the roster permits an election, and even if registration fails
	r := newRoster(t.members(), d.cfg.BrokerName)
	err := d.register(t, &st, &r)
	d.setRoster(&st, newRoster(t.members(), d.cfg.BrokerName)) // update the roster even if registration failed, as it does with read-only access
	if err != nil {
		return err
	}
	if err := d.restrictAccess(t); err != nil {
		return err
	}
	return d.reconcileRecord(t, &st)
}

// restrictAccess limits write access to clients that have the password, if the path or the cluster
// record was created without one. A znode does not inherit the ACL of its parent. The check runs once
// per session.
func (d *Driver) restrictAccess(t *tree) error {
	if t.aclChecked {
		return nil
	}
	exposed, err := t.exposed(t.record)
	if exposed {
		err = t.protect(t.record)
	}
	err = errors.Join(err, d.restrictPath(t))
	t.aclChecked = err == nil || errors.Is(err, zk.ErrNoAuth) // a retry would be refused too
	return err
}

// restrictPath protects the path, unless other clusters share it. A stopped cluster has only its record there.
func (d *Driver) restrictPath(t *tree) error {
	if exposed, err := t.exposed(t.path); !exposed {
		return err
	}
	names, _, err := t.s.conn.Children(t.path)
	if err != nil {
		return fmt.Errorf("list %s: %w", t.path, err)
	}
	records := slices.DeleteFunc(names, func(name string) bool {
		return !strings.HasPrefix(name, recordName("")) || name == recordName(d.cfg.BrokerName)
	})
	foreign := func(m Member) bool { return m.ID != d.cfg.BrokerName || m.Node == "" }
	if len(records) > 0 || slices.ContainsFunc(t.members(), foreign) {
		d.log.Warn("The ZooKeeper path is writable by any client: it was created without a password, and other brokers share it", "path", d.cfg.Path, "records", records)
		return nil
	}
	d.log.Info("Restricting write access to the ZooKeeper path to clients with zkPassword", "path", d.cfg.Path)
	return t.protect(t.path)
}

// register creates this node's member znode, or updates its data.
func (d *Driver) register(t *tree, st *replica.Status, r *roster) error {
	if t.own != "" && t.removed() {
		t.own = ""
		d.log.Warn("This node's ZooKeeper registration was removed by another client; registering again", "after", d.rejoins.removed(link.Now()))
	}
	if t.own == "" && link.Now() < d.rejoins.at {
		return nil
	}
	data, err := d.ownMember(st, r, t.own).encode()
	if err != nil {
		return err
	}
	if t.own != "" {
		return t.publish(data)
	}
	node := election.NodeText(st.ID)
	return t.join(data, func(data []byte) bool {
		m, err := decodeMember("00", data)
		return err == nil && m.Node == node && m.ID == d.cfg.BrokerName
	})
}

// ownMember returns the member data that this node publishes.
func (d *Driver) ownMember(st *replica.Status, r *roster, own string) *Member {
	m := &Member{
		ID: d.cfg.BrokerName, Position: -1, Weight: d.cfg.Weight, Node: election.NodeText(st.ID),
		MemberName: d.cfg.MemberName, Link: d.cfg.Replica.Address(), Term: st.LastTerm, State: stateOf(st), survivor: survivor(st, r),
	}
	if st.Empty && !st.Key.IsZero() {
		m.Key = st.Key.String()
	}
	if d.cfg.Container != "" {
		m.Container = &d.cfg.Container
	}
	if st.Leader == 0 {
		m.Position = int64(st.LastIndex)
	}
	if st.Leader == st.ID && own != "" {
		sequence := own[1:]
		m.Elected = &sequence
	} else if master := r.find(st.Leader); master != nil {
		m.Elected = &master.sequence
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.master && d.mu.address != "" {
		address := d.mu.address
		m.Address = &address
	}
	return m
}

func stateOf(st *replica.Status) string {
	switch {
	case st.Failed != nil:
		return stateFailed
	case !st.Founded && st.Empty:
		return stateEmpty
	case !st.Founded:
		return stateOrphan
	case st.Role == replica.Leader:
		return stateMaster
	case st.Role == replica.Learner:
		return stateLearner
	case st.Leader != 0:
		return stateSlave
	case st.Unfit != "":
		return stateUnfit
	}
	return stateWaiting
}
