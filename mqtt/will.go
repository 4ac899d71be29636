package mqtt

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/internal/limits"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/mqtt/wire"
)

const (
	willTimeout     = 5 * time.Second // of a client's next connection, for the will of the one before
	maxDelayedWills = 10_000          // wills that wait; beyond that they are published at once
)

// A will is published when its client goes without a farewell. That happens once, and before the client's next connection has
// its answer: many clients tell by retained messages whether they are there, and the latest message has to be the right one.
type will struct {
	delay time.Duration // in MQTT 5: the client may be back by then
	from  *broker.Conn  // whose user's current permissions apply
	done  chan struct{} // closed when it is published, or void

	// Guarded by wills.
	message *message.Message // nil: it was published, or is void
	timer   *time.Timer      // for the delay; nil: it does not wait
}

// A client is one of a broker's.
type clientKey struct {
	broker Broker
	id     string
}

// wills has those of the process that are not done.
var wills struct {
	sync.Mutex
	byClient map[clientKey]*will
	delayed  int
	bytes    int // of the delayed ones
}

// take returns the message, once.
func (w *will) take() *message.Message {
	wills.Lock()
	defer wills.Unlock()
	m := w.message
	w.message = nil
	if w.timer != nil {
		w.timer.Stop()
		w.timer = nil
		wills.delayed--
		wills.bytes -= m.Size()
	}
	return m
}

// revoke makes a will void. w may be nil.
func (w *will) revoke() {
	if w != nil && w.take() != nil {
		close(w.done)
	}
}

// takeWill keeps what is to be published if the client goes without a farewell.
func (c *connection) setWill(p *wire.Publish) {
	if p == nil || strings.HasPrefix(p.Topic, dollar) && !c.opt.DollarTopics {
		return
	}
	m := c.message(p)
	if err := c.bc.MaySend(m.Destination); err != nil {
		c.opt.Logger.Warn("MQTT will refused", "client", c.clientID, "remote", c.remote, "topic", p.Topic, "error", err)
		return
	}
	c.will = &will{message: m, from: c.bc, done: make(chan struct{})}
	if p.Properties.Has(wire.WillDelay) { // it does not outlive the session [MQTT-3.1.2-8]
		c.will.delay = time.Duration(min(p.Properties.WillDelay, c.expiry)) * time.Second
	}
}

// delayedWillTopic returns the topic of a delayed will that a new connection of the client would cancel.
func (c *connection) delayedWillTopic() (topic message.Destination, ok bool) {
	wills.Lock()
	defer wills.Unlock()
	if w := wills.byClient[clientKey{c.broker, c.clientID}]; w != nil && w.delay > 0 && w.message != nil {
		return w.message.Destination, true
	}
	return topic, false
}

// inherit sees to the will of the client's connection before this one, which may not have come to it yet.
func (c *connection) resolvePreviousWill() {
	key := clientKey{c.broker, c.clientID}
	wills.Lock()
	old := wills.byClient[key]
	if wills.byClient == nil {
		wills.byClient = make(map[clientKey]*will)
	}
	if delete(wills.byClient, key); c.will != nil {
		wills.byClient[key] = c.will
	}
	wills.Unlock()
	switch {
	case old == nil:
		return
	case old.delay > 0 && !c.cleanStart:
		old.revoke() // [MQTT-3.1.3-9]
		return
	}
	c.Work.Go(func() { c.publishWill(c.ctx, old) })
	timeout := time.NewTimer(willTimeout)
	defer timeout.Stop()
	select {
	case <-old.done:
	case <-timeout.C:
	case <-c.Over:
	}
}

// bequeath has the will of a client that has gone published, or wait for its time.
func (c *connection) scheduleWill() {
	w := c.will
	if w == nil {
		return
	}
	c.mu.Lock()
	referred := c.mu.referred
	c.mu.Unlock()
	if referred {
		w.revoke()
	}
	wills.Lock()
	delayed := w.delay > 0 && c.expiry > 0 && w.message != nil && c.ctx.Err() == nil &&
		wills.delayed < maxDelayedWills && wills.bytes+w.message.Size() <= limits.DelayedWillBytes
	if delayed {
		wills.delayed++
		wills.bytes += w.message.Size()
		w.timer = time.AfterFunc(min(w.delay, time.Duration(c.expiry)*time.Second), func() { // a DISCONNECT may have changed the latter
			c.publishWill(context.WithoutCancel(c.ctx), w)
			c.unregisterWill()
		})
	}
	wills.Unlock()
	if !delayed {
		c.publishWill(c.ctx, w)
		c.unregisterWill()
	}
}

func (c *connection) unregisterWill() {
	key := clientKey{c.broker, c.clientID}
	wills.Lock()
	defer wills.Unlock()
	if wills.byClient[key] == c.will {
		delete(wills.byClient, key)
	}
}

// publishWill publishes a will, unless that was done. When the server ends nothing is published: the client is about to connect
// to the next master.
func (c *connection) publishWill(ctx context.Context, w *will) {
	m := w.take()
	if m == nil {
		return
	}
	defer close(w.done)
	if ctx.Err() != nil {
		return
	}
	now := c.opt.Now().UnixMilli()
	if m.Expiration != 0 { // it lives from now on [MQTT-3.1.3.2.4]
		m.Expiration += now - m.Timestamp
	}
	m.Timestamp = now
	if err := w.from.SendDeferred(ctx, m); err != nil && !isFailover(err) {
		w.from.CountRefused(m)
		c.opt.Logger.Warn("An MQTT will was not published", "client", c.clientID, "topic", m.Destination.Name, "error", err)
	}
}
