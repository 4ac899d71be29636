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

// A reign is everything that runs only while this node is the master: the
// broker over the store and the connectors that clients come in by. begin
// starts it in an order, end ends it in the reverse one.
type master struct {
	n              *Node
	term           uint64
	since          time.Time
	broker         *broker.Broker
	connLimit      *transport.Room // for the clients of all connectors
	connectors     []*connector
	clusterClients []clusterClients
	mqttClients    map[string]*mqtt.Clients // by connector; some have none
	demotion       context.Context          // done when end begins, see hurry
	startDemotion  context.CancelFunc
	networks       *networks
	connectorErr   chan error // a connector that broke
	stopExpiry     func()     // ends the look for sessions that have expired; nil: it has not begun
}

// errDeposed ends a promotion whose leadership went before it was complete.
var errLeadershipLost = errors.New("the mastership was lost during the promotion")

// compatible is what ActiveMQ's lines show as version.
const versionPrefix = "5.15.3-compatible Quorate "

// begin promotes: the reign record is logged and applied, the broker starts
// over the warm store, and then the ports open. Nothing is served before the
// record is applied [M8].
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
			n.log.Warn("A connector is left out, which is there unless told otherwise", "connector", c.Name, "error", err)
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

// serving notes what serves, for the status.
func (n *Node) setServing(b *broker.Broker, cs []*connector) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.broker, n.mu.connectors, n.mu.networks, n.mu.since = b, cs, nil, time.Time{}
	if b != nil {
		n.mu.since = n.env.Now()
	}
}

// connecting notes the bridges to other brokers, for the status.
func (n *Node) setNetworks(ns *networks) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.networks = ns
}

// What a cluster remembers at least of what was sent, to recognise what is sent again.
const (
	minTrackedProducers  = 100_000 // with store.ProducerWindow numbers each
	minTrackedMessageIDs = 60_000  // of senders that do not number their messages
)

// raiseLimits raises the limits of the store where they are lower. They are state, so nodes of
// earlier versions follow.
func (n *Node) raiseLimits(b *store.Batch) {
	names, ids := n.store.Limits()
	if names < minTrackedProducers {
		b.Limits(minTrackedProducers)
	}
	if ids < minTrackedMessageIDs {
		b.LimitIDs(minTrackedMessageIDs)
	}
}

// record logs the reign record and waits until it is applied. Without a majority
// that holds it that never comes, so a stop ends the wait.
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
		return fmt.Errorf("%w: the node stops", errLeadershipLost)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// end demotes: ports close and connections end without an answer for what is
// in flight, the broker forgets what was volatile. The store stays open and
// warm.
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
	for _, c := range r.connectors { // at once: one may wait for a login that waits for a directory, and a bridge for another broker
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
