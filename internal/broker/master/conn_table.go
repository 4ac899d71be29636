package master

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
)

// A connTable has the open connections of the clients. Internal connections are not in it.
type connTable struct {
	master    *master
	accepted  atomic.Uint64 // number of accepted connections
	consumers catalog[*subscription]
	browsers  catalog[*subscription] // those of consumers that no queue knows as its consumers

	sync.Mutex
	closed      bool
	all         catalog[*localConn] // changes under the lock
	clients     map[clientKey]*localConn
	ids         map[string]*localConn // by ConnInfo.ID
	salvaged    map[string]*localConn // see precede
	last        lastLogins
	closedStats map[string]ProtocolStats
	connected   map[string]bool // see RecentClients; nil until its first call
}

// A clientKey is unique among the open connections. For a bridge it includes the user's record. The client id of a
// bridge is predictable, and the operator of this broker cannot change it, so another user must not be able to occupy it.
// Two clusters with one brokerName have the same client ids, so the key includes their lineage too.
type clientKey struct{ id, bridgeUser, neighbour string }

func (c *localConn) clientKey() clientKey {
	key := clientKey{id: c.Info().ClientID, bridgeUser: c.bridgeUser}
	if c.negotiated {
		key.neighbour = c.neighbour
	}
	return key
}

func (t *connTable) init(ms *master) {
	t.master, t.closedStats = ms, map[string]ProtocolStats{}
	t.clients, t.ids = map[clientKey]*localConn{}, map[string]*localConn{}
}

// close refuses all further connections, and returns the open ones.
func (t *connTable) close() []*localConn {
	t.Lock()
	defer t.Unlock()
	t.closed = true
	return t.list()
}

// byID returns the connection with a ConnInfo.ID, or nil.
func (t *connTable) byID(id string) *localConn {
	t.Lock()
	defer t.Unlock()
	return t.ids[id]
}

// byClient returns the connection that holds a client id, or nil.
func (t *connTable) byClient(key clientKey) *localConn {
	t.Lock()
	defer t.Unlock()
	return t.clients[key]
}

// list returns the open connections, the oldest first.
func (t *connTable) list() []*localConn { return t.all.all() }

// connectDirect opens the connection of an authenticated client of the master's own ports.
func (t *connTable) connectDirect(info broker.ConnInfo, p *broker.Principal, out broker.Outlet) (_ broker.FullConn, err error) {
	ms := t.master
	if info.AsOwner && ms.cfg.Access != nil {
		if p, err = ms.deferred.ownerPrincipal(info.ClientID); err != nil {
			return nil, err
		}
	}
	if info.Node = ""; !ms.edgeGate.await(ms.ctx) {
		return nil, broker.NotServing()
	}
	c, err := t.connect(info, p, out)
	if err != nil {
		return nil, err
	}
	c.refreshPrincipal() // a concurrent AccessChanged may have missed the new connection
	c.EndWithToken()
	ms.observe(Event{Kind: ConnectionStarted, Conn: c})
	return c, nil
}

// connect opens the connection of an authenticated client, after the connections that it replaces have ended.
func (t *connTable) connect(info broker.ConnInfo, p *broker.Principal, out broker.Outlet) (*localConn, error) {
	ms := t.master
	if p != nil && p.Guard.Pending() { // a denial would be final, and MQTT 3 confirms a denied message
		return nil, &broker.Error{Kind: broker.KindNotMaster, Op: "connect", Err: errPermissionsPending}
	}
	if info.ID == "" {
		info.ID = ms.name("ID:")
	}
	c := ms.newConn(info, out)
	c.id = ms.ids.Add(1)
	c.Principal.Store(p)
	if info.Via != "" {
		c.bridgeUser, c.neighbour = c.UserRecord(), message.LastBroker(info.Via)
		c.negotiated = broker.HasLineage(c.neighbour)
	}
	if info.Via != "" && info.Cluster != "" {
		c.clusterMark = "_@" + message.BrokerMark(info.Cluster, broker.NameOf(c.neighbour))
	}
	c.room = queue.NewByteBudget(broker.MaxUnwritten, c.reopened)
	c.room.Join(ms.deliveries)
	c.Ctx, c.Cancel = context.WithCancel(ms.ctx)
	if err := t.enter(c); err != nil {
		c.Cancel()
		return nil, err
	}
	t.accepted.Add(1)
	return c, nil
}

// enter adds c to the table. It first closes the connections that c replaces.
func (t *connTable) enter(c *localConn) error {
	if err := c.auth().mayConnectAsClaimed(); err != nil {
		return err
	}
	if err := c.auth().mayUseClientID(); err != nil {
		return err
	}
	if err := t.awaitPredecessor(c); err != nil {
		return err
	}
	t.drainPrevious(c)
	for {
		old, err := t.admit(c)
		if err != nil || old == nil {
			return err
		}
		if old.edgeFrozen() { // the last requests of old, such as RevokeWill, reach only the next master
			return broker.NotServing()
		}
		if rc, ok := old.Outlet.(*relayConn); ok { // a resume of old could undo the changes of c
			rc.logReplaced()
		}
		old.Fail(broker.Errorf(broker.KindInvalidClientID, "connect", "the client has reconnected from %s", c.Info().Remote))
		old.Close()
		<-old.done // another goroutine may be closing it
	}
}

// admit registers a connection, or returns an existing connection that must be closed first.
func (t *connTable) admit(c *localConn) (replaces *localConn, err error) {
	t.Lock()
	defer t.Unlock()
	if t.closed || t.master.handover.begun.Load() && !c.relayed() {
		return nil, &broker.Error{Kind: broker.KindNotMaster, Op: "connect", Detail: "the broker is stopping"}
	}
	info := c.Info()
	if o := t.salvaged[info.ID]; o != nil && c.auth().mayReplace(o.auth()) { // its blocked sends have outlasted awaitPredecessor
		return o, nil
	}
	if o := t.salvaged[info.ClientID]; o != nil && info.Steal && c.auth().mayReplace(o.auth()) {
		return o, nil
	}
	if o := t.ids[info.ID]; o != nil {
		if o.Info().User == info.User && o.localClient() == info.ClientID && c.auth().mayReplace(o.auth()) {
			return o, nil
		}
		return nil, broker.Errorf(broker.KindInvalidClientID, "connect", "broker %s: connection id %s is in use by another user or client, from %s", t.master.cfg.Name, info.ID, o.Info().Remote)
	}
	if id := info.ClientID; id != "" {
		if o := t.clients[c.clientKey()]; o != nil {
			if info.Steal && c.auth().mayReplace(o.auth()) {
				return o, nil
			}
			return nil, broker.ActiveMQError(broker.KindInvalidClientID, "Broker: %s - Client: %s already connected from %s", t.master.cfg.Name, id, o.Info().Remote)
		}
	}
	if err := t.checkNamesakesLocked(c); err != nil {
		return nil, err
	}
	if err := c.chargeConnection(); err != nil {
		return nil, err
	}
	if id := info.ClientID; id != "" {
		t.clients[c.clientKey()] = c
		isApplication := !info.Trusted && !info.AsOwner && c.bridgeUser == ""
		if t.connected != nil && isApplication {
			t.connected[id] = true
		}
	}
	t.ids[info.ID] = c
	t.last.add(c)
	t.all.add(c)
	return nil, nil
}

// checkNamesakesLocked refuses a bridge whose broker has the name of another neighbour, unless both have a lineage. A route
// through this broker would take the two for one, and skip the messages between them.
// Any user can claim a name, so that of another user causes only a warning.
func (t *connTable) checkNamesakesLocked(c *localConn) error {
	if c.Info().Cluster == "" {
		return nil
	}
	for _, o := range t.list() {
		self, other := c.Info(), o.Info()
		isNamesake := broker.MayBeSame(o.neighbour, c.neighbour) && other.Cluster != "" && other.Cluster != self.Cluster
		if multiHop := self.Relays || other.Relays; !isNamesake || !multiHop {
			continue
		}
		name := broker.NameOf(c.neighbour)
		if c.auth().mayReplace(o.auth()) {
			return broker.Errorf(broker.KindInUse, "connect", "another neighbour of the broker %s has the brokerName %q too, so neither would get the other's messages: give each broker its own name", c.master.cfg.Name, name)
		}
		if c.master.host.ShouldLog("namesakes") {
			c.master.cfg.Logger.Warn("Two bridged brokers have one brokerName, so neither gets the other's messages: give each broker its own name",
				"broker", broker.Clip(name), "remote", c.Info().Remote, "other", o.Info().Remote)
		}
	}
	return nil
}

// releaseClientID frees the client id of c, unless another connection has taken it over.
func (t *connTable) releaseClientID(c *localConn) {
	t.Lock()
	defer t.Unlock()
	if t.clients[c.clientKey()] == c.main {
		delete(t.clients, c.clientKey())
	}
}

// disconnect removes a connection that has released its resources.
func (t *connTable) disconnect(c *localConn) {
	t.Lock()
	defer t.Unlock()
	t.retainStatsLocked(c)
	t.master.registry.resources.release(&c.charge)
	if c.room != nil {
		c.room.Close()
	}
	t.all.remove(c)
	if t.clients[c.clientKey()] == c {
		delete(t.clients, c.clientKey())
	}
	if t.ids[c.Info().ID] == c {
		delete(t.ids, c.Info().ID)
	}
	for _, id := range []string{c.formerID, c.formerClient} {
		if t.salvaged[id] == c {
			delete(t.salvaged, id)
		}
	}
}

// HasClient reports whether a client with the given client id is connected.
func (b *Broker) HasClient(id string) bool {
	ms := b.current()
	return ms != nil && ms.conns.byClient(clientKey{id: id}) != nil
}

// RecentClients returns the ids of the clients that have connected since the last call, even if they have
// disconnected again. The first call returns none.
func (b *Broker) RecentClients() map[string]bool {
	ms := b.current()
	if ms == nil {
		return nil
	}
	ms.conns.Lock()
	defer ms.conns.Unlock()
	connected := ms.conns.connected
	ms.conns.connected = map[string]bool{}
	return connected
}
