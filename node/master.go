package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/logline"
	"github.com/quorate/quorate/mqtt"
	"github.com/quorate/quorate/replica"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport"
)

// A master holds the services that run during one term as master: the broker, the client connectors
// and the bridges. Node.startMaster starts them in order, and stop stops them in reverse order.
type master struct {
	n              *Node
	term           uint64
	since          time.Time
	broker         *broker.Broker
	connLimit      *transport.Room // shared by all connectors
	connectors     []*connector
	clusterClients []clusterClients
	mqttClients    map[string]*mqtt.Clients // by connector name; only connectors that support MQTT
	demotion       context.Context          // done when stop is called; see untilDemotion
	startDemotion  context.CancelFunc
	networks       *networks
	connectorErr   chan error // receives the error of a failed connector
	stopExpiry     func()     // stops the expiry of MQTT sessions; nil until it has started
}

// errLeadershipLost aborts a promotion if leadership is lost before the promotion is complete.
var errLeadershipLost = errors.New("leadership was lost during the promotion")

// versionPrefix precedes the Quorate version in the log lines that imitate ActiveMQ's.
const versionPrefix = "5.15.3-compatible Quorate "

// startMaster promotes this node. It commits and applies the term record, starts the broker on the
// already open store, and then opens the client ports. No client is served before the term record
// is applied [M8].
func (n *Node) startMaster(ctx context.Context, st replica.Status) (*master, error) {
	r := &master{n: n, term: st.Term, since: time.Now(), connLimit: n.files.connectionLimit(), connectorErr: make(chan error, 1)}
	r.demotion, r.startDemotion = context.WithCancel(context.Background())
	if err := n.commitTermRecord(ctx, st); err != nil {
		return nil, err
	}
	n.storeStopped = false
	n.logLine(logline.Starting, versionPrefix+n.version, n.cfg.BrokerName, n.id)
	r.broker = broker.New(n.brokerConfig(st.Term))
	if err := r.broker.Start(ctx); err != nil {
		return nil, fmt.Errorf("start the broker: %w", err)
	}
	n.awaitPermissions(ctx)
	for _, c := range n.cfg.Transports {
		conn, err := n.listen(c, r)
		if err != nil && c.Optional {
			n.log.Warn("Skipping a default connector that cannot be opened", "connector", c.Name, "error", err)
			continue
		}
		if err != nil {
			r.stop(err)
			return nil, err
		}
		r.connectors = append(r.connectors, conn)
	}
	r.updateClusterClients(n.replica.Table())
	n.setServing(r.broker, r.connectors)
	for _, c := range r.connectors {
		c.serve(ctx)
	}
	n.replica.SetServing(r.servingURLs())
	r.stopExpiry = n.expireSessions(ctx, r.broker)
	r.networks = n.startBridges(r.broker)
	n.setNetworks(r.networks)
	n.logLine(logline.Started, versionPrefix+n.version, n.cfg.BrokerName, n.id)
	return r, nil
}

// setServing records the running broker and connectors for the status.
func (n *Node) setServing(b *broker.Broker, cs []*connector) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.broker, n.mu.connectors, n.mu.networks, n.mu.since = b, cs, nil, time.Time{}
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
// minimums. The limits are replicated state, so nodes that run earlier versions apply them too.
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
// applied. Without a quorum the record is never applied, so a stop request also ends the wait.
func (n *Node) commitTermRecord(ctx context.Context, st replica.Status) error {
	var b store.Batch
	b.Reign(st.Term, uint64(st.ID), n.env.Now().UnixMilli())
	n.raiseLimits(&b)
	applied := make(chan error, 1)
	n.storeForTerm(st.Term).Propose(&b, func(_ store.Result, err error) { applied <- err })
	select {
	case err := <-applied:
		if err != nil {
			return fmt.Errorf("%w: %w", errLeadershipLost, err)
		}
		return nil
	case <-n.stop:
		return fmt.Errorf("%w: the node is stopping", errLeadershipLost)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// stop demotes this node. It closes the ports and the connections without answering requests in
// flight, and the broker discards its volatile state. The store stays open with its caches.
func (r *master) stop(cause error) {
	n := r.n
	n.logLine(logline.ShuttingDown, versionPrefix+n.version, n.cfg.BrokerName, n.id)
	n.setServing(nil, nil)
	r.broker.PrepareStop()
	if r.stopExpiry != nil {
		r.stopExpiry()
	}
	r.startDemotion()
	var closed sync.WaitGroup
	closed.Go(r.networks.abort)
	for _, c := range r.connectors { // close concurrently, because closing may block: logins can wait for an LDAP server, and bridges for a remote broker
		closed.Go(func() {
			r.referMQTTClients(c)
			c.close()
		})
	}
	closed.Wait()
	for _, c := range r.connectors {
		n.logLine(logline.ConnectorStopped, c.cfg.Name)
	}
	r.broker.Stop(cause)
	n.logLine(logline.StoreStopped, n.cfg.Store.Dir)
	n.storeStopped = true
	n.logLine(logline.Uptime, versionPrefix+n.version, n.cfg.BrokerName, n.id, time.Since(r.since).Round(time.Millisecond))
	n.logLine(logline.Shutdown, versionPrefix+n.version, n.cfg.BrokerName, n.id)
}
