package node

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/logging"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/storage/store"
)

// A masterRole holds the services that run during one term as master: the broker, the client connectors
// and the bridges. Node.startMaster starts them in order, and stop stops them in reverse order.
type masterRole struct {
	n          *Node
	term       uint64
	since      time.Time
	edges      edgePlan
	broker     *master.Broker
	connectors *connectorSet // nil if the ports are not open, or belong to the node's edge
	networks   *networks
	stopExpiry func() // stops the expiry of MQTT sessions; nil until it has started
}

// errLeadershipLost aborts a promotion if leadership is lost before the promotion is complete.
var errLeadershipLost = errors.New("leadership was lost during the promotion")

// versionPrefix precedes the Quorate version in the log lines that imitate ActiveMQ's.
const versionPrefix = "5.15.3-compatible Quorate "

// startMaster promotes this node. It commits and applies the term record, starts the broker on the
// already open store, lets the edges resume their connections, and then opens the client ports. No
// client is served before the term record is applied [M8].
func (n *Node) startMaster(ctx context.Context, st replica.Status) (*masterRole, error) {
	if !n.awaitPermissions(ctx) && len(st.Peers) > 0 { // before the term record, so that another node can import a handover
		return nil, errNoPermissions
	}
	r := &masterRole{n: n, term: st.Term, since: time.Now(), edges: n.planEdges(&st)}
	if err := n.commitTermRecord(ctx, st, r.edges); err != nil {
		return nil, err
	}
	if err := n.checkProtections(); err != nil { // only now has this node applied all earlier entries
		return nil, err
	}
	n.reload.promotion.Lock()
	defer n.reload.promotion.Unlock()
	n.storeStopped = false
	n.logLine(logging.Starting, versionPrefix+n.version, n.cfg.BrokerName, n.brokerID())
	cfg := n.brokerConfig(st.Term)
	cfg.MasterID, cfg.Gated, cfg.RecoveryID = r.edges.masterID, r.edges.gated, n.recoveryID()
	cfg.LoginRecord = passwordRecord
	cfg.MembersUpgraded = func() bool { return membersUpgraded(n.replica.Status()) }
	cfg.TraceTerm = n.model.Traces.Term(uint64(n.store.TermIndex()), uint64(n.store.PreviousTermIndex()))
	r.broker = master.New(cfg)
	guard := n.guard.Load()
	if err := r.broker.Start(ctx); err != nil {
		return nil, promotionError("start the broker", err)
	}
	if err := n.recordProtections(ctx, st.Term); err != nil {
		r.stop(broker.ErrUnknown)
		return nil, err
	}
	if err := r.admitEdges(ctx); err != nil {
		r.stop(broker.ErrUnknown)
		return nil, promotionError("admit the edges", err)
	}
	if err := r.serveClients(ctx); err != nil {
		r.passOn(ctx)
		r.stop(err)
		return nil, err
	}
	if n.guard.Load() != guard { // applyGuard reaches only a serving broker, but the edges have resumed their connections
		r.broker.AccessChanged()
	}
	r.stopExpiry = n.expireSessions(ctx, r.broker)
	r.networks = n.startBridges(r.broker)
	n.setNetworks(r.networks)
	n.logLine(logging.Started, versionPrefix+n.version, n.cfg.BrokerName, n.brokerID())
	return r, nil
}

// promotionError wraps an error of the starting broker. Only a failed proposal means that leadership is
// lost. After any other error, the node still leads and must step down.
func promotionError(step string, err error) error {
	if errors.Is(err, broker.ErrUnknown) || errors.Is(err, broker.ErrNotMaster) {
		return fmt.Errorf("%w: %w", errLeadershipLost, err)
	}
	return fmt.Errorf("%s: %w", step, err)
}

// serveClients opens the client ports, unless they belong to the node's edge, and makes the broker
// available to the management interfaces.
func (r *masterRole) serveClients(ctx context.Context) error {
	n := r.n
	if n.edge.Load() != nil {
		n.setServing(r.broker)
		return nil
	}
	r.connectors = n.newConnectorSet(r.broker, n.replica.Leased)
	if err := r.connectors.listen(); err != nil {
		return err
	}
	n.setConnectors(r.connectors.all)
	n.setServing(r.broker)
	r.connectors.serve(ctx)
	return nil
}

// setServing records the running broker for the status.
func (n *Node) setServing(b *master.Broker) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.broker, n.mu.networks, n.mu.since = b, nil, time.Time{}
	if b != nil {
		n.mu.since = n.env.Now()
	}
}

// setNetworks records the running bridges for the status.
func (n *Node) setNetworks(ns *networks) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.networks = ns
}

// The minimum sizes of the history that the store keeps for duplicate detection.
const (
	minTrackedProducers  = 100_000 // duplicate detection remembers store.ProducerWindow sequence numbers for each producer
	minTrackedMessageIDs = 60_000  // for producers that send no sequence numbers
)

// raiseLimits adds operations to b that raise the store's duplicate detection limits to the
// minimums. The limits are replicated state.
func (n *Node) raiseLimits(b *store.Batch) {
	names, ids := n.store.Limits()
	if names < minTrackedProducers {
		b.Limits(minTrackedProducers)
	}
	if ids < minTrackedMessageIDs {
		b.LimitIDs(minTrackedMessageIDs)
	}
}

// commitTermRecord proposes the term record, the leader's first log entry, and waits until it is
// applied.
func (n *Node) commitTermRecord(ctx context.Context, st replica.Status, edges edgePlan) error {
	var b store.Batch
	b.BeginTerm(st.Term, uint64(st.ID), n.env.Now().UnixMilli())
	if edges.masterID != 0 {
		master.MarkTerm(&b, edges.masterID, edges.gated)
	}
	n.raiseLimits(&b)
	return n.commit(ctx, st.Term, &b)
}

// commit proposes a batch in the given term, and waits until it is applied. Without a quorum it is never
// applied, so a stop request also limits the wait.
func (n *Node) commit(ctx context.Context, term uint64, b *store.Batch) error {
	applied := make(chan error, 1)
	n.storeForTerm(term).Propose(b, func(_ store.Result, err error) { applied <- err })
	stopped, cancel := untilClosed(context.Background(), n.stop, promotionGrace)
	defer cancel()
	select {
	case err := <-applied:
		if err != nil {
			return fmt.Errorf("%w: %w", errLeadershipLost, err)
		}
		return nil
	case <-stopped.Done():
		return fmt.Errorf("%w: the node is stopping", errLeadershipLost)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// promotionGrace is how long a step of a promotion continues after a stop request. An aborted promotion
// loses the handover of the previous master, whereas a complete one passes it on.
const promotionGrace = 3 * time.Second

// stop demotes this node. It closes the ports and the connections without answering requests in
// flight, and the broker discards its volatile state. The store stays open with its caches.
func (r *masterRole) stop(cause error) {
	n := r.n
	n.logLine(logging.ShuttingDown, versionPrefix+n.version, n.cfg.BrokerName, n.brokerID())
	n.setServing(nil)
	n.setRelayMaster(nil)
	r.broker.PrepareStop()
	if r.stopExpiry != nil {
		r.stopExpiry()
	}
	var aborted sync.WaitGroup
	aborted.Go(r.networks.abort) // bridges can wait for a remote broker, which must not delay the clients
	if r.connectors != nil {
		n.setConnectors(nil)
		r.connectors.close(r.awaitSuccessorURLs)
	}
	aborted.Wait()
	r.broker.Stop(cause)
	n.logLine(logging.StoreStopped, n.cfg.Store.Dir)
	n.storeStopped = true
	n.logLine(logging.Uptime, versionPrefix+n.version, n.cfg.BrokerName, n.brokerID(), time.Since(r.since).Round(time.Millisecond))
	n.logLine(logging.Shutdown, versionPrefix+n.version, n.cfg.BrokerName, n.brokerID())
}

// brokerID returns the cluster's ID in the format of ActiveMQ, which has a host, a port and a time
// in place of the name and the numbers. Transaction managers use the ID to distinguish brokers and
// to find their prepared transactions. It therefore differs between clusters of the same name, and
// survives failovers and recoveries. It is empty until the node belongs to a cluster.
func (n *Node) brokerID() string {
	if n.replica == nil { // a standby node
		return ""
	}
	table := n.replica.Status().Table
	if table == nil {
		return ""
	}
	name := n.cfg.BrokerName
	return fmt.Sprintf("ID:%s-%d-%013d-0:1", name, uint16(crc32.ChecksumIEEE([]byte(name))), membership.Family(table.Cluster))
}

// recoveryID returns the ID of a cluster that was restored, recovered or promoted, and otherwise "".
func (n *Node) recoveryID() string {
	if n.replica == nil {
		return ""
	}
	if table := n.replica.Status().Table; table != nil && membership.Chosen(table.Cluster) {
		return fmt.Sprintf("%x", table.Cluster)
	}
	return ""
}
