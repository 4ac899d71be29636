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

// mostAliases is how many topics a client of MQTT 5 may give a number.
const maxAliases = 64

// connect lets the client in, and answers CONNACK. After an error the client has its answer, if there is one.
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
		return protocolErrorf(badPacket, "a password without a user name [MQTT-3.1.2-22]") // without a CONNACK, as with ActiveMQ
	}
	if p.Properties.Has(wire.AuthMethod) {
		return c.refuse(protocolErrorf(badAuthMethod, "authentication method %.40q: a name and a password are asked for", p.Properties.AuthMethod))
	}
	if p.Properties.Has(wire.AuthData) {
		return c.refuse(protocolErrorf(badSequence, "authentication data without a method [MQTT5 3.1.2.11.10]"))
	}
	if c.clientID = p.ClientID; c.clientID == "" {
		if !p.Clean && c.version < wire.V5 {
			return c.refuse(protocolErrorf(badClientID, "a session that is to last needs a client identifier [MQTT-3.1.3-8]"))
		}
		c.clientID = c.id
	}
	if strings.HasPrefix(c.clientID, sharePrefix) { // the notes of shared subscriptions are stored under such names
		return c.refuse(protocolErrorf(badClientID, "a client identifier must not begin with %s", sharePrefix))
	}
	if p.Will != nil {
		if err := checkPublish(p.Will); err != nil && c.version >= wire.V5 {
			return c.refuse(err)
		} else if err != nil {
			return err // without a CONNACK [MQTT-3.1.4-1]
		}
	}
	c.strategy.virtual, c.cleanStart = c.opt.VirtualTopics, p.Clean
	info := broker.ConnInfo{ID: c.id, Protocol: "mqtt+" + c.version.String(), ClientID: c.clientID, User: p.User, Password: string(p.Password), TLS: sslcontext.StateOf(c.conn),
		Remote: c.remote, Steal: !c.opt.Refuse, Gone: c.Over, MaxConsumers: c.opt.MaxConsumers}
	bc, err := c.broker.Connect(info, c)
	if err != nil {
		if isFailover(err) {
			return err
		}
		return c.refuse(err)
	}
	c.mu.Lock()
	c.bc = bc // the next connection of the client may end this one already
	c.mu.Unlock()
	release, err := c.admitSession()
	if err != nil {
		c.detachOnce.Do(func() {}) // the end of this connection must not change the session
		bc.Close()
		if isFailover(err) {
			return err
		}
		return c.refuse(err)
	}
	defer release()
	if c.opt.UserIDs {
		c.userID = bc.UserID()
	}
	c.setWill(p.Will)
	c.resolvePreviousWill()
	c.reader.SetLimit(c.opt.MaxPacket)
	c.keepAlive(time.Duration(p.KeepAlive) * time.Second)
	if e, ok := c.conn.(interface{ Established() }); ok {
		e.Established()
	}
	return c.resume(p)
}

// agree takes what a client of MQTT 5 says of itself.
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

// refuse answers that the client is not let in.
func (c *connection) refuse(err error) error {
	ack := &wire.Connack{Code: connackCodeV3(err)}
	if c.version >= wire.V5 {
		ack.Code, ack.Properties = codeIn(wire.TypeConnack, err), reasonProperties(err)
	}
	c.PushLast(item{packet: ack})
	return err
}

// keepAlive has the connection end after one and a half times what the client promised [MQTT-3.1.2-24].
func (c *connection) keepAlive(interval time.Duration) {
	if interval == 0 {
		interval = c.opt.KeepAlive
	}
	c.Silence = interval + interval/2
	if interval == 0 {
		_ = c.conn.SetReadDeadline(time.Time{})
	}
}

// resume answers CONNACK, and takes the client's session up where it was, or deletes it.
func (c *connection) resume(p *wire.Connect) error {
	notes, err := c.bc.Notes(c.clientID)
	if err != nil {
		return err
	}
	owners, notes := splitOwners(notes)
	old, known := append(c.sessionSubscriptions(), c.memberships(notes)...), len(notes) > 0 // its lifetime is noted also of a session that has nothing
	notes = c.checkExpiry(notes)
	stored := c.persistent || !c.cleanStart && (known || len(old) > 0)
	if stored {
		if err := c.storeOwner(owners, true); err != nil {
			return err
		}
	}
	notes = c.storeLifetime(notes)
	if c.cleanStart && len(old) > 0 {
		// The deletion has several steps. If it is interrupted, the next connection finds an expired session.
		ended := c.disconnectNote(0)
		if err := c.logNote(ended); err != nil {
			return err
		}
		if !slices.Contains(notes, ended) {
			notes = append(notes, ended)
		}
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
		c.mu.window.lastID = uint16(rand.IntN(maxSequentialID)) // the client may still have messages of before under the first ones
		c.mu.Unlock()
		c.repeatReleases(notes)
		c.restoreReceived(notes)
		old = c.applyNotes(old, notes)
	}
	refused := false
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
			}
		}
		if errors.Is(err, broker.ErrNotMaster) || errors.Is(err, broker.ErrUnknown) {
			return err
		}
		if err != nil {
			c.opt.Logger.Warn("An MQTT session has lost a subscription", "client", c.clientID, "filter", s.filter, "error", err)
		}
		refused = refused || broker.KindOf(err) == broker.KindSecurity
	}
	if c.cleanStart && len(notes) > 0 { // before the client's next message, which may else be taken for one of before
		if err := c.awaitResult(func(done func(error)) { c.bc.Forget(c.clientID, notes, done) }); err != nil {
			return err
		}
	}
	if !stored { // a subscription that the user may not delete keeps its owner
		return c.storeOwner(owners, refused)
	}
	return nil
}

// welcome tells a client of MQTT 5 what holds here where it is not the standard.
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

// lapse decides whether the session has expired, and returns its notes. If the session goes on, the
// notes about its end are deleted. Otherwise they stay until the rest of the session is deleted.
func (c *connection) checkExpiry(notes []string) []string {
	end, expiryNotes := expiryOf(notes)
	if c.cleanStart = c.cleanStart || c.opt.Now().UnixMilli() >= end; c.cleanStart || len(expiryNotes) == 0 {
		return notes
	}
	c.bc.Forget(c.clientID, expiryNotes, nil)
	return slices.DeleteFunc(notes, func(n string) bool { return slices.Contains(expiryNotes, n) })
}

// leave ends the client's part of a session of MQTT 5, once: one that does not last is deleted, and one that lasts for some time
// begins to expire [MQTT-3.1.2.11.2].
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

// expire notes since when nobody has the session. That is kept also if there is nothing in it: a client whose session has gone
// drops what it has sent and nobody has acknowledged [MQTT-3.2.2-5].
func (c *connection) startExpiry(seconds uint32) {
	c.wait(func(done func(error)) error {
		note := c.disconnectNote(seconds)
		return c.bc.Note(c.clientID, note, func(err error) {
			if !c.bc.Followed() {
				done(err)
				return
			}
			c.bc.Forget(c.clientID, []string{note}, done) // the client was back before, and may not have seen it
		})
	})
}

// leftNote returns the note for a session that ends some seconds from now.
func (c *connection) disconnectNote(seconds uint32) string {
	return fmt.Sprintf("%s%d %d", disconnectedNote, c.opt.Now().UnixMilli(), seconds)
}

// logNote adds a note to the session, and waits until the log has it.
func (c *connection) logNote(note string) error {
	if err := c.bc.Note(c.clientID, note, nil); err != nil {
		return err
	}
	return c.awaitResult(c.bc.After)
}

// deleteSession deletes all that would wait for the client. What is left belongs to nobody, and goes with the next clean start.
func (c *connection) deleteSession() {
	notes, err := c.bc.Notes(c.clientID)
	if err != nil {
		return
	}
	all := map[string]*subscription{}
	for _, s := range append(c.sessionSubscriptions(), c.memberships(notes)...) {
		all[s.filter] = s
	}
	c.mu.Lock()
	for _, s := range c.mu.subs {
		if all[s.filter] != nil || s.group != "" {
			all[s.filter] = s
		}
	}
	c.mu.Unlock()
	if len(all) > 0 {
		// The next connection may interrupt the deletion. It then finds an expired session, and not half of one.
		if c.startExpiry(0); c.bc.Followed() {
			return
		}
		if notes, err = c.bc.Notes(c.clientID); err != nil {
			return
		}
	}
	for _, s := range all {
		if err := c.deleteSubscription(s); broker.KindOf(err) == broker.KindSecurity {
			c.opt.Logger.Warn("A subscription of an ended MQTT session is kept: its user may not delete it", "client", c.clientID, "filter", s.filter, "error", err)
			notes = slices.DeleteFunc(notes, broker.IsOwnerNote)
		}
	}
	if len(notes) > 0 {
		c.bc.Forget(c.clientID, notes, nil)
	}
}

// wait waits until the broker has done something, or the connection is over.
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

// farewell takes what a DISCONNECT says of the will and the session, as soon as it is read: the client may be back before what
// it had sent is handled. The will is void if the client says that all is well [MQTT-3.14.4-3].
func (c *connection) applyDisconnect(p *wire.Disconnect) {
	c.disconnected = true
	if p.Code == wire.Success {
		c.will.revoke()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if p.Properties.Has(wire.SessionExpiry) && c.expiry > 0 { // else it is an error [MQTT-3.14.2.2.2]
		c.expiry = p.Properties.SessionExpiry
	}
}

// topicOf returns the topic of a PUBLISH, which may have a number for it [MQTT-3.3.2.3.4].
func (c *connection) topicOf(p *wire.Publish) (string, error) {
	if !p.Properties.Has(wire.TopicAlias) {
		return p.Topic, nil
	}
	n := p.Properties.TopicAlias
	if n == 0 || n > maxAliases {
		return "", protocolErrorf(badAlias, "topic alias %d, 1 to %d are allowed", n, maxAliases)
	}
	if p.Topic == "" {
		if c.aliases[n] == "" {
			return "", protocolErrorf(badSequence, "topic alias %d stands for nothing yet", n)
		}
		return c.aliases[n], nil
	}
	if c.aliases == nil {
		c.aliases = make(map[uint16]string)
	}
	c.aliases[n] = strings.Clone(p.Topic)
	return p.Topic, nil
}
