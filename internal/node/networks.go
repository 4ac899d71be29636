package node

import (
	"context"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/client/endpoint"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/protocol/bridge"
	"github.com/quorate/quorate/internal/protocol/openwire"
)

// networks holds the bridges to other brokers for one term as master. The next master creates its
// own bridges.
type networks struct {
	*bridge.Network
	serving sync.WaitGroup // handlers of the bridges' connections to this broker, and watchBacklogs
	unwatch context.CancelFunc
}

// startBridges starts a bridge to each broker in the networkConnectors.
func (n *Node) startBridges(b *master.Broker) *networks {
	ctx, unwatch := context.WithCancel(context.Background())
	all := &networks{unwatch: unwatch}
	all.serving.Go(func() { watchBacklogs(ctx, b, n.log) })
	o := openwire.Options{BrokerName: n.cfg.BrokerName, URL: n.brokerURL(), Version: n.version, Leased: n.replica.Leased, Now: n.env.Now, Logger: n.log,
		Inactivity: -1, Steal: true, UserIDs: n.cfg.Messaging.UserIDs, Inner: true}
	all.Network = bridge.New(bridge.Near{Name: n.cfg.BrokerName, Cluster: n.brokerID(), Lineage: n.lineage, URL: n.brokerURL(), Logger: n.log,
		Started: b.AdviseBridge, Ordinary: b.IsOrdinaryQueue, Exclusive: b.IsExclusiveQueue, FetchesReplies: b.FetchesReplies, Budget: b.Budget(),
		Durable: func() []bridge.Durable { return durables(b) },
		Dial: func() net.Conn {
			near, far := net.Pipe()
			o := o
			o.Lineage, o.Recovery = n.lineage()
			all.serving.Go(func() { _ = openwire.Serve(context.Background(), innerConn{far, n.cfg.BrokerName, n.log}, b, o) }) // the bridge logs the error
			return near
		}})
	all.Update(networkConnectors(n.running.Load().cfg, n.log))
	return all
}

// lineage returns the values by which other clusters know this one; see broker.Neighbour.
func (n *Node) lineage() (lineage, recovery string) {
	if n.masterStatesLineage() {
		lineage = n.brokerID()
	}
	return lineage, n.recoveryID()
}

// watchBacklogs logs the backlog of a bridge that is unread at two checks in a row, and again whenever it has doubled. The
// connector may have belonged to another broker, so the check does not depend on the configuration.
func watchBacklogs(ctx context.Context, b *master.Broker, log *slog.Logger) {
	logged := map[string]uint64{} // by client ID
	for timing.Sleep(ctx, time.Minute) == nil {
		unread := unreadBacklogs(b)
		maps.DeleteFunc(logged, func(id string, _ uint64) bool { return unread[id] == 0 })
		for _, id := range slices.Sorted(maps.Keys(unread)) {
			if last, seen := logged[id]; !seen {
				logged[id] = 0
			} else if unread[id] >= 2*last {
				logged[id] = unread[id]
				log.Warn("Durable subscriptions collect messages that no bridge forwards: check the network connectors of both brokers, or delete the subscriptions if their bridge is no longer needed",
					"client", id, "messages", unread[id])
			}
		}
	}
}

// unreadBacklogs counts the pending messages of the bridges' subscriptions that have no consumer, by client ID.
func unreadBacklogs(b *master.Broker) map[string]uint64 {
	unread := map[string]uint64{}
	b.Walk(func(f *master.Found) bool {
		if f.Durable() && strings.HasPrefix(f.Counted().Durable.Name, "NC-DS_") {
			if s := f.Stats(); s.Consumers == 0 && s.Pending > 0 {
				unread[s.Durable.Client] += s.Pending
			}
		}
		return true
	})
	return unread
}

func networkConnectors(cfg *config.Config, log *slog.Logger) (all []bridge.Connector) {
	for i := range cfg.Networks {
		c := &cfg.Networks[i]
		all = append(all, bridge.Connector{Terms: bridgeTerms(c), Brokers: remoteBrokers(c, log)})
	}
	return all
}

// abort stops the bridges without waiting for messages in flight. It is used when the node has lost
// leadership.
func (ns *networks) abort() {
	if ns != nil {
		ns.unwatch()
		ns.Cut()
		ns.serving.Wait()
	}
}

// stop stops the bridges gracefully. The receiver may be nil.
func (ns *networks) stop() {
	if ns != nil {
		ns.unwatch()
		ns.Stop()
		ns.serving.Wait()
	}
}

// An innerConn is an in-process connection between a bridge and this broker.
type innerConn struct {
	net.Conn
	broker string
	log    *slog.Logger
}

// Fault logs why the broker closes the connection.
func (c innerConn) Fault(err error) {
	c.log.Warn("The broker has closed the connection of a network connector", "error", err)
}

// RemoteAddr returns a vm:// address, as ActiveMQ does for an in-process connection.
func (c innerConn) RemoteAddr() net.Addr { return vmAddr(c.broker) }

type vmAddr string

func (vmAddr) Network() string  { return "vm" }
func (a vmAddr) String() string { return "vm://" + string(a) }

func durables(b *master.Broker) (all []bridge.Durable) {
	for _, d := range b.Destinations() {
		if d.Durable != nil {
			all = append(all, bridge.Durable{Client: d.Durable.Client, Name: d.Durable.Name, Topic: d.Durable.Topic, Selector: d.Durable.Selector, NoLocal: d.Durable.NoLocal})
		}
	}
	return all
}

// bridgeTerms translates a networkConnector into the settings of a bridge.
func bridgeTerms(c *config.Network) *bridge.Terms {
	t := &bridge.Terms{
		Name: c.Name, Duplex: c.Duplex, MessageTTL: c.MessageTTL, ConsumerTTL: c.ConsumerTTL, Prefetch: c.Prefetch, Conduit: c.Conduit != config.ConduitNone, IgnoreSelectors: c.Conduit == config.ConduitAll, ConduitQueue: c.ConduitQueue,
		DynamicOnly: c.DynamicOnly, StaticOnly: c.StaticOnly, Temporary: c.Temporary, LowPriority: c.LowPriority, Priority: c.Priority, OnceQueues: c.OnceQueues, OnceTopics: c.OnceTopics,
		User: c.User, Password: c.Password, RemoteUser: c.RemoteUser, RemotePassword: c.RemotePassword,
		Excluded: config.Destinations(c.Excluded), Included: config.Destinations(c.Included), Static: config.Destinations(c.Static), ForceDurable: config.Destinations(c.ForceDurable), VirtualDemand: c.VirtualDemand,
		InitialDelay: c.InitialDelay, MaxDelay: c.MaxDelay, BackOff: c.BackOff, MaxAttempts: c.MaxAttempts, MinConnectTime: c.MinConnectTime,
	}
	if t.RemoteUser == "" {
		t.RemoteUser, t.RemotePassword = t.User, t.Password
	}
	return t
}

func remoteBrokers(c *config.Network, log *slog.Logger) (all []bridge.Far) {
	for _, b := range c.Brokers {
		far := bridge.Far{URL: b.URL, Target: endpoint.Target{Addresses: b.Addresses, OpenWire: true, Secure: b.TLS, Randomize: b.Randomize, Inactivity: inactivityOption(b.Inactivity), Stores: c.Stores}}
		far.Target.Stores.AnyHost, far.Target.Stores.Enabled, far.Target.Stores.Logger = b.AnyHost, b.Enabled, log
		all = append(all, far)
	}
	return all
}

// status returns the state of each bridge. The receiver may be nil.
func (ns *networks) status() (all []console.Bridge) {
	if ns == nil {
		return nil
	}
	for _, s := range ns.Bridges() {
		all = append(all, console.Bridge{Connector: s.Connector, URL: s.URL, Broker: s.Broker, Connected: s.Connected, Since: s.Since, Duplex: s.Duplex,
			Forwarded: s.Forwarded, Fetched: s.Fetched, UnderWay: s.UnderWay, Blocked: s.Blocked, Refused: s.Refused, Trouble: s.Trouble})
	}
	return all
}
