package mqtt

import (
	"math"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/sslcontext"
	"github.com/quorate/quorate/internal/storage/store"
)

// maxAliases is the number of topic aliases that an MQTT 5 client may define.
const maxAliases = 64

// bridgeWindow is the default of Mosquitto's max_inflight_messages, which MQTT 3 cannot announce.
// Mosquitto closes a connection with more QoS 2 messages in flight, so it would never get a backlog.
const bridgeWindow = 20

// connect authenticates the client and sends CONNACK. If it returns an error, it has already queued
// any response that the error requires.
func (c *connection) connect(p *wire.Connect) error {
	c.version, c.bridge = p.Version, p.Bridge
	if !c.opt.Clients.join(c) {
		return broker.ErrNotMaster
	}
	c.mu.window.limit = maxSequentialID
	if c.bridge {
		c.mu.window.limit = bridgeWindow
	}
	if c.persistent = !p.Clean; c.persistent {
		c.expiry = math.MaxUint32
	}
	if c.version >= wire.V5 {
		c.applyConnectProperties(p.Properties)
	}
	if p.HasPass && !p.HasUser && c.version == wire.V311 {
		return protocolErrorf(badPacket, "CONNECT has a password but no user name [MQTT-3.1.2-22]") // close without a CONNACK, as ActiveMQ does
	}
	if p.Properties.Has(wire.AuthMethod) {
		return c.refuse(protocolErrorf(badAuthMethod, "authentication method %.40q is not supported: use a user name and password", p.Properties.AuthMethod))
	}
	if p.Properties.Has(wire.AuthData) {
		return c.refuse(protocolErrorf(badSequence, "CONNECT has authentication data but no authentication method [MQTT5 3.1.2.11.10]"))
	}
	if c.clientID = p.ClientID; c.clientID == "" {
		if !p.Clean && c.version < wire.V5 {
			return c.refuse(protocolErrorf(badClientID, "a persistent session requires a client identifier [MQTT-3.1.3-8]"))
		}
		c.clientID = c.id
	}
	if broker.IsShared(&store.Subscription{Client: c.clientID}) {
		prefix, _, _ := strings.Cut(c.clientID, "/")
		return c.refuse(protocolErrorf(badClientID, "a client identifier must not begin with %s/, which is reserved for shared subscriptions", prefix))
	}
	if strings.Contains(c.clientID, dotLeader) {
		return c.refuse(protocolErrorf(badClientID, "a client identifier must not contain U+2024, because queue names use that character in place of /"))
	}
	if p.Will != nil {
		if err := checkPublish(p.Will); err != nil && c.version >= wire.V5 {
			return c.refuse(err)
		} else if err != nil {
			return err // close without a CONNACK [MQTT-3.1.4-1]
		}
	}
	c.strategy.virtual, c.cleanStart = c.opt.VirtualTopics, p.Clean
	info := broker.ConnInfo{ID: c.id, Protocol: "mqtt+" + c.version.String(), ClientID: c.clientID, User: p.User, Password: string(p.Password), TLS: sslcontext.StateOf(c.conn),
		Remote: c.remote, Steal: !c.opt.Refuse, StopsAtLimit: c.version < wire.V5, Gone: c.Over, MaxConsumers: c.opt.MaxConsumers, Provisional: true}
	bc, err := c.broker.Connect(info, c)
	if err != nil {
		if isFailover(err) {
			return err
		}
		return c.refuse(err)
	}
	c.mu.Lock()
	c.SetBudget(bc.Budget())
	c.Watch(watcher{c})
	c.bc = bc // locked because the client's next connection may already be closing this connection
	referred := c.mu.referred
	c.mu.Unlock()
	if referred {
		bc.RevokeWill()
	}
	bc.AddProducer(c.id+":-1:1", message.Destination{}) // one producer for all topics, as in ActiveMQ
	if c.opt.UserIDs {
		c.userID = bc.UserID()
	}
	old, release, err := c.admitSession()
	if err == nil {
		defer release()
		err = c.setWill(p.Will)
	}
	bc.Info().Login.Decide(err)
	if err != nil {
		return c.refuseSession(err)
	}
	c.reader.SetLimit(c.opt.MaxPacket)
	c.keepAlive(time.Duration(p.KeepAlive) * time.Second)
	c.OnDismiss(c.dismiss)
	if e, ok := c.conn.(interface{ Established() }); ok {
		e.Established()
	}
	return c.openSession(p, old)
}

// applyConnectProperties applies the properties of an MQTT 5 CONNECT packet.
func (c *connection) applyConnectProperties(p *wire.Properties) {
	c.persistent, c.expiry = false, 0
	if p == nil {
		return
	}
	c.expiry, c.persistent = p.SessionExpiry, p.SessionExpiry > 0
	if p.Has(wire.ReceiveMaximum) {
		c.mu.window.limit = min(maxSequentialID, int(p.ReceiveMaximum))
	}
	c.maxPacketSize = int(p.MaximumPacketSize)
}

// refuse queues a CONNACK that rejects the connection, and returns err.
func (c *connection) refuse(err error) error {
	if broker.KindOf(err) == broker.KindResourceLimit {
		c.Blame(err) // MQTT 3 cannot name the limit to the client
	}
	ack := &wire.Connack{Code: connackCodeV3(err)}
	if c.version >= wire.V5 {
		ack.Code, ack.Properties = codeIn(wire.TypeConnack, err), reasonProperties(err)
	}
	c.PushLast(item{packet: ack})
	return err
}

// refuseSession is refuse for a client that has logged in.
func (c *connection) refuseSession(err error) error {
	c.detachOnce.Do(func() {}) // disable detachSession, so that the end of this refused connection does not change the session
	c.bc.Close()
	if isFailover(err) {
		return err
	}
	return c.refuse(err)
}

// keepAlive sets the read timeout to one and a half times the client's keep-alive interval
// [MQTT-3.1.2-24].
func (c *connection) keepAlive(interval time.Duration) {
	if interval == 0 {
		interval = c.opt.KeepAlive
	}
	c.Silence = interval + interval/2
	if interval == 0 {
		_ = c.conn.SetReadDeadline(time.Time{})
	}
}

// connackProperties returns the CONNACK properties that inform an MQTT 5 client of the server's
// limits and of assigned values.
func (c *connection) connackProperties(p *wire.Connect) *wire.Properties {
	w := (&wire.Properties{TopicAliasMaximum: maxAliases, MaximumPacketSize: uint32(c.opt.MaxPacket)}).Set(wire.TopicAliasMaximum, wire.MaximumPacketSize)
	if p.ClientID == "" {
		w.AssignedClientID = c.clientID
		w.Set(wire.AssignedClientID)
	}
	if p.KeepAlive == 0 && c.opt.KeepAlive > 0 {
		w.ServerKeepAlive = uint16(min(c.opt.KeepAlive.Seconds()+0.5, math.MaxUint16))
		w.Set(wire.ServerKeepAlive)
	}
	return w
}

// applyDisconnect applies a DISCONNECT packet to the will and the session expiry. It runs as soon
// as the packet is read, because the client may reconnect before its earlier packets are handled. A
// normal disconnection discards the will [MQTT-3.14.4-3].
func (c *connection) applyDisconnect(p *wire.Disconnect) {
	if c.disconnected = true; c.violated.Load() { // the connection has ended at an earlier packet
		return
	}
	c.bc.SignOff()
	if p.Code == wire.Success {
		c.bc.RevokeWill()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if p.Properties.Has(wire.SessionExpiry) && c.expiry > 0 { // an interval of 0 stays 0, because raising it is a protocol error [MQTT-3.14.2.2.2]
		c.expiry = p.Properties.SessionExpiry
		c.bc.LimitWillDelay(time.Duration(c.expiry) * time.Second)
	}
}

// topicOf returns the topic of a PUBLISH packet. It resolves or records the packet's topic alias
// [MQTT-3.3.2.3.4].
func (c *connection) topicOf(p *wire.Publish) (string, error) {
	if !p.Properties.Has(wire.TopicAlias) {
		return p.Topic, nil
	}
	n := p.Properties.TopicAlias
	if n == 0 || n > maxAliases {
		return "", protocolErrorf(badAlias, "topic alias %d is out of range: must be 1 to %d", n, maxAliases)
	}
	if p.Topic == "" {
		if c.aliases[n] == "" {
			return "", protocolErrorf(badSequence, "topic alias %d is not defined", n)
		}
		return c.aliases[n], nil
	}
	if c.aliases == nil {
		c.aliases = make(map[uint16]string)
	}
	c.aliasBytes += len(p.Topic) - len(c.aliases[n])
	c.aliases[n] = strings.Clone(p.Topic)
	if err := c.Keep(c.aliasBytes); err != nil {
		return "", &broker.Error{Kind: broker.KindResourceLimit, Err: err}
	}
	return p.Topic, nil
}
