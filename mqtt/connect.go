package mqtt

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/mqtt/wire"
	"github.com/quorate/quorate/sslcontext"
)

// maxAliases is the number of topic aliases that an MQTT 5 client may define.
const maxAliases = 64

// connect authenticates the client and sends CONNACK. If it returns an error, it has already queued
// any response that the error requires.
func (c *connection) connect(p *wire.Connect) error {
	c.version = p.Version
	if !c.opt.Clients.join(c) {
		return broker.ErrNotMaster
	}
	c.mu.window.limit = maxSequentialID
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
	if strings.HasPrefix(c.clientID, sharePrefix) { // reserved, because shared subscriptions store their notes under such names
		return c.refuse(protocolErrorf(badClientID, "a client identifier must not begin with %s", sharePrefix))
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
	c.bc = bc // locked because the client's next connection may already be closing this connection
	referred := c.mu.referred
	c.mu.Unlock()
	if referred {
		bc.RevokeWill()
	}
	if c.opt.UserIDs {
		c.userID = bc.UserID()
	}
	release, err := c.admitSession()
	if err == nil {
		defer release()
		err = c.setWill(p.Will)
	}
	bc.Info().Login.Decide(err)
	if err != nil {
		c.detachOnce.Do(func() {}) // disable detachSession, so that the end of this refused connection does not change the session
		bc.Close()
		if isFailover(err) {
			return err
		}
		return c.refuse(err)
	}
	c.reader.SetLimit(c.opt.MaxPacket)
	c.keepAlive(time.Duration(p.KeepAlive) * time.Second)
	c.OnDismiss(c.dismiss)
	if e, ok := c.conn.(interface{ Established() }); ok {
		e.Established()
	}
	return c.resume(p)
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
	ack := &wire.Connack{Code: connackCodeV3(err)}
	if c.version >= wire.V5 {
		ack.Code, ack.Properties = codeIn(wire.TypeConnack, err), reasonProperties(err)
	}
	c.PushLast(item{packet: ack})
	return err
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

// resume sends CONNACK, and then either resumes the client's stored session or deletes it.
func (c *connection) resume(p *wire.Connect) error {
	notes, err := c.bc.Notes(c.clientID)
	if err != nil {
		return err
	}
	owners, notes := splitOwners(notes)
	old, known := append(c.sessionSubscriptions(), c.memberships(notes)...), len(notes) > 0 // even a session without subscriptions has a lifetime note
	if end, _ := expiryOf(notes); c.opt.Now().UnixMilli() >= end {
		c.cleanStart = true
	}
	stored := c.persistent || !c.cleanStart && (known || len(old) > 0)
	c.resumedTransient = stored && !c.persistent
	if stored {
		if err := c.storeOwner(owners, true); err != nil {
			return err
		}
	}
	if c.cleanStart && (known || len(old) > 0) {
		// The deletion takes several steps, so first mark the session as expired. If the deletion
		// is interrupted, the next connection then finds an expired session instead of a partial
		// one.
		if notes, err = c.markExpired(notes); err != nil {
			return err
		}
	}
	if notes, err = c.storeLifetime(notes); err != nil {
		return err
	}
	ack := &wire.Connack{Present: !c.cleanStart && (known || len(old) > 0)}
	if c.version >= wire.V5 {
		ack.Properties = c.connackProperties(p)
	}
	c.mu.Lock()
	c.mu.connackQueued = true
	c.add(item{packet: ack})
	c.mu.Unlock()
	if !c.cleanStart {
		c.mu.Lock()
		c.mu.window.lastID = uint16(rand.IntN(maxSequentialID)) // start at a random identifier: the client may still hold earlier messages under the lowest ones
		c.mu.Unlock()
		c.bc.SortNotes(c.clientID, notes)
		c.repeatReleases(notes)
		c.restoreReceived(notes)
		old = c.applyNotes(old, notes)
	}
	refused, failed := false, false
	for _, s := range old {
		var err error
		if c.cleanStart {
			err = c.deleteSubscription(s)
		} else {
			retainedPending := s.starting
			s.resumed = true
			if err = c.begin(s); err == nil && retainedPending {
				c.Work.Go(func() {
					c.retainedMu.Lock()
					defer c.retainedMu.Unlock()
					c.startDelivery(subscriptionStart{s, c.retained(s)})
				})
			} else if err != nil && s.sub == nil {
				c.addUnresumed(s)
			}
		}
		if errors.Is(err, broker.ErrNotMaster) || errors.Is(err, broker.ErrUnknown) {
			return err
		}
		if err != nil {
			c.opt.Logger.Warn("Cannot resume or delete a subscription of an MQTT session", "client", c.clientID, "filter", s.filter, "error", err)
		}
		refused, failed = refused || broker.KindOf(err) == broker.KindSecurity, failed || mayRetryDeletion(err)
	}
	c.markOrphaned(old)
	if c.cleanStart && failed && !stored { // the session stays marked as expired, so the sweeper repeats the deletion
		notes = slices.DeleteFunc(notes, func(n string) bool { return strings.HasPrefix(n, disconnectedNote) })
	}
	if c.cleanStart && len(notes) > 0 { // wait, or the client's next message could be mistaken for a duplicate from the old session
		if err := c.awaitResult(func(done func(error)) { c.bc.Forget(c.clientID, notes, done) }); err != nil {
			return err
		}
	}
	if !stored { // keep the owner note if a subscription remains
		return c.storeOwner(owners, refused || failed)
	}
	return nil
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

// detachSession detaches the client from its MQTT 5 session. A session with an expiry interval of 0
// is deleted; any other session starts to expire [MQTT-3.1.2.11.2]. Only the first call has an
// effect.
func (c *connection) detachSession() {
	if c.version >= wire.V5 {
		c.detachOnce.Do(c.deleteOrExpireSession)
	}
}

func (c *connection) deleteOrExpireSession() {
	c.mu.Lock()
	expiry := c.expiry
	c.mu.Unlock()
	if expiry == 0 {
		c.deleteSession()
	} else {
		c.startExpiry(expiry)
	}
}

// startExpiry stores a session note with the time at which the client disconnected and the expiry
// interval. The note is stored even for an empty session, because a client that finds no session
// discards its unacknowledged messages [MQTT-3.2.2-5].
func (c *connection) startExpiry(seconds uint32) {
	c.wait(func(done func(error)) error {
		return c.bc.NoteUnlessFollowed(c.disconnectNote(seconds), done)
	})
}

// disconnectNote returns the note for a session that expires the given number of seconds from now.
func (c *connection) disconnectNote(seconds uint32) string {
	return fmt.Sprintf("%s%d %d", disconnectedNote, c.opt.Now().UnixMilli(), seconds)
}

// markExpired stores that the session has expired, waits for the log, and returns the new notes. It
// deletes the earlier disconnect notes, which may have the same time or the time of a faster clock.
func (c *connection) markExpired(notes []string) ([]string, error) {
	ended := c.disconnectNote(0)
	if err := c.bc.Note(c.clientID, ended, nil); err != nil {
		return nil, err
	}
	_, earlier := expiryOf(notes)
	notes = slices.DeleteFunc(notes, func(n string) bool { return slices.Contains(earlier, n) })
	if earlier = slices.DeleteFunc(earlier, func(n string) bool { return n == ended }); len(earlier) > 0 {
		c.bc.Forget(c.clientID, earlier, nil)
	}
	return append(notes, ended), c.awaitResult(c.bc.After)
}

// deleteSession deletes the subscriptions and notes of the session. If the deletion fails part of
// the way, the notes stay, so that the sweeper finds the session and removes the remainder.
func (c *connection) deleteSession() {
	_ = c.awaitLog() // Notes does not wait for the note of a QoS 2 message that is in flight
	notes, err := c.bc.Notes(c.clientID)
	if err != nil {
		return
	}
	type key struct {
		filter string
		qos    byte // stored subscriptions that differ in their QoS may have the same filter
	}
	all := map[key]*subscription{}
	for _, s := range append(c.sessionSubscriptions(), c.memberships(notes)...) {
		all[key{s.filter, s.qos}] = s
	}
	c.mu.Lock()
	for _, s := range c.mu.subs {
		if k := (key{s.filter, s.qos}); all[k] != nil || s.group != "" {
			all[k] = s
		}
	}
	c.mu.Unlock()
	if len(all) > 0 {
		// The next connection may interrupt the deletion. It must then find an expired session
		// instead of a partial session.
		if end, _ := expiryOf(notes); end > c.opt.Now().UnixMilli() { // a repeated attempt adds no note
			c.startExpiry(0)
		}
		if c.bc.Followed() {
			return
		}
		if notes, err = c.bc.Notes(c.clientID); err != nil {
			return
		}
	}
	complete := true
	for _, s := range all {
		switch err := c.deleteSubscription(s); {
		case mayRetryDeletion(err):
			c.opt.Logger.Debug("Cannot delete a subscription of an ended MQTT session yet", "client", c.clientID, "filter", s.filter, "error", err)
			complete = false
		case broker.KindOf(err) == broker.KindSecurity:
			c.opt.Logger.Warn("Keeping a subscription of an ended MQTT session: the user lacks the permission to delete it", "client", c.clientID, "filter", s.filter, "error", err)
			notes = slices.DeleteFunc(notes, broker.IsOwnerNote)
		}
	}
	if complete && len(notes) > 0 {
		c.bc.Forget(c.clientID, notes, nil)
	}
}

// mayRetryDeletion reports whether a later attempt may delete a subscription after this result.
func mayRetryDeletion(err error) bool {
	return err != nil && broker.KindOf(err) != broker.KindNotFound && broker.KindOf(err) != broker.KindSecurity
}

// wait starts a broker operation and waits until the operation completes or the connection ends.
func (c *connection) wait(do func(done func(error)) error) {
	ended := make(chan struct{})
	if do(func(error) { close(ended) }) != nil {
		return
	}
	select {
	case <-ended:
	case <-c.Over:
	}
}

// applyDisconnect applies a DISCONNECT packet to the will and the session expiry. It runs as soon
// as the packet is read, because the client may reconnect before its earlier packets are handled. A
// normal disconnection discards the will [MQTT-3.14.4-3].
func (c *connection) applyDisconnect(p *wire.Disconnect) {
	c.disconnected = true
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
	c.aliases[n] = strings.Clone(p.Topic)
	return p.Topic, nil
}
