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
type reign struct {
	n          *Node
	term       uint64
	since      time.Time
	broker     *broker.Broker
	room       *transport.Room // for the clients of all connectors
	connectors []*connector
	told       []told
	devices    map[string]*mqtt.Clients // by connector; some have none
	ending     context.Context          // done when end begins, see hurry
	hasten     context.CancelFunc
	networks   *networks
	broken     chan error // a connector that broke
	expiring   func()     // ends the look for sessions that have expired; nil: it has not begun
}

// errDeposed ends a promotion whose leadership went before it was complete.
var errDeposed = errors.New("the mastership was lost during the promotion")

// compatible is what ActiveMQ's lines show as version.
const compatible = "5.15.3-compatible Quorate "

// begin promotes: the reign record is logged and applied, the broker starts
// over the warm store, and then the ports open. Nothing is served before the
// record is applied [M8].
func (n *Node) begin(ctx context.Context, st replica.Status) (*reign, error) {
	r := &reign{n: n, term: st.Term, since: time.Now(), room: n.files.room(), broken: make(chan error, 1)}
	r.ending, r.hasten = context.WithCancel(context.Background())
	if err := n.record(ctx, st); err != nil {
		return nil, err
	}
	n.storeStopped = false
	n.say(logline.Starting, compatible+n.version, n.cfg.BrokerName, n.id)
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
			r.end(err)
			return nil, err
		}
		r.connectors = append(r.connectors, conn)
	}
	r.tell(n.replica.Table())
	n.serving(r.broker, r.connectors)
	for _, c := range r.connectors {
		c.serve(ctx)
	}
	n.replica.SetServing(r.where())
	r.expiring = n.expireSessions(ctx, r.broker)
	r.networks = n.bridges(r.broker)
	n.connecting(r.networks)
	n.say(logline.Started, compatible+n.version, n.cfg.BrokerName, n.id)
	return r, nil
}

// serving notes what serves, for the status.
func (n *Node) serving(b *broker.Broker, cs []*connector) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.broker, n.mu.connectors, n.mu.networks, n.mu.since = b, cs, nil, time.Time{}
	if b != nil {
		n.mu.since = n.world.Now()
	}
}

// connecting notes the bridges to other brokers, for the status.
func (n *Node) connecting(ns *networks) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.networks = ns
}

// What a cluster remembers at least of what was sent, to recognise what is sent again.
const (
	producers  = 100_000 // with store.ProducerWindow numbers each
	messageIDs = 60_000  // of senders that do not number their messages
)

// raiseLimits raises the limits of the store where they are lower. They are state, so nodes of
// earlier versions follow.
func (n *Node) raiseLimits(b *store.Batch) {
	names, ids := n.store.Limits()
	if names < producers {
		b.Limits(producers)
	}
	if ids < messageIDs {
		b.LimitIDs(messageIDs)
	}
}

// record logs the reign record and waits until it is applied. Without a majority
// that holds it that never comes, so a stop ends the wait.
func (n *Node) record(ctx context.Context, st replica.Status) error {
	var b store.Batch
	b.Reign(st.Term, uint64(st.ID), n.world.Now().UnixMilli())
	n.raiseLimits(&b)
	applied := make(chan error, 1)
	n.reigning(st.Term).Propose(&b, func(_ store.Result, err error) { applied <- err })
	select {
	case err := <-applied:
		if err != nil {
			return fmt.Errorf("%w: %w", errDeposed, err)
		}
		return nil
	case <-n.stop:
		return fmt.Errorf("%w: the node stops", errDeposed)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// end demotes: ports close and connections end without an answer for what is
// in flight, the broker forgets what was volatile. The store stays open and
// warm.
func (r *reign) end(cause error) {
	n := r.n
	n.say(logline.ShuttingDown, compatible+n.version, n.cfg.BrokerName, n.id)
	n.serving(nil, nil)
	r.broker.PrepareStop()
	if r.expiring != nil {
		r.expiring()
	}
	r.hasten()
	var closed sync.WaitGroup
	closed.Go(r.networks.cut)
	for _, c := range r.connectors { // at once: one may wait for a login that waits for a directory, and a bridge for another broker
		closed.Go(func() {
			r.seeOff(c)
			c.close()
		})
	}
	closed.Wait()
	for _, c := range r.connectors {
		n.say(logline.ConnectorStopped, c.cfg.Name)
	}
	r.broker.Stop(cause)
	n.say(logline.StoreStopped, n.cfg.Store.Dir)
	n.storeStopped = true
	n.say(logline.Uptime, compatible+n.version, n.cfg.BrokerName, n.id, time.Since(r.since).Round(time.Millisecond))
	n.say(logline.Shutdown, compatible+n.version, n.cfg.BrokerName, n.id)
}
