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
	willTimeout     = 5 * time.Second // how long a new connection waits for the previous connection's will to be published
	maxDelayedWills = 10_000          // limit on delayed wills; further wills are published immediately
)

// A will is a message that is published when its client disconnects abnormally. It is published at
// most once, and before the client's next connection gets its CONNACK. The order matters because
// many clients report their online status in a retained message, which a late will would overwrite.
type will struct {
	delay time.Duration // the Will Delay Interval of MQTT 5
	from  *broker.Conn  // the current permissions of this connection's user apply
	done  chan struct{} // closed when the will is published or discarded

	// Guarded by wills.
	message *message.Message // nil once the will is published or discarded
	timer   *time.Timer      // runs during the delay; otherwise nil
}

// A clientKey identifies a client of one broker.
type clientKey struct {
	broker Broker
	id     string
}

// wills holds the pending wills of the process.
var wills struct {
	sync.Mutex
	byClient map[clientKey]*will
	delayed  int
	bytes    int // total size of the delayed wills
}

// take removes and returns the will's message. Later calls return nil.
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

// revoke discards a will. w may be nil.
func (w *will) revoke() {
	if w != nil && w.take() != nil {
		close(w.done)
	}
}

// setWill records the will of a CONNECT packet, if the user may publish it.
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
	if p.Properties.Has(wire.WillDelay) { // the delay cannot exceed the session's lifetime [MQTT-3.1.2-8]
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

// resolvePreviousWill registers this connection's will. It then publishes or discards the will of
// the client's previous connection, if that will is still pending.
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

// scheduleWill publishes the will of a closed connection, or starts the will's delay.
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
		w.timer = time.AfterFunc(min(w.delay, time.Duration(c.expiry)*time.Second), func() { // a DISCONNECT may have changed the session expiry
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

// publishWill publishes a will unless it is already published or discarded. It publishes nothing
// when the server shuts down, because the client will connect to the next master.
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
	if m.Expiration != 0 { // the expiry interval starts now [MQTT-3.1.3.2.4]
		m.Expiration += now - m.Timestamp
	}
	m.Timestamp = now
	if err := w.from.SendDeferred(ctx, m); err != nil && !isFailover(err) {
		w.from.CountRefused(m)
		c.opt.Logger.Warn("Cannot publish an MQTT will", "client", c.clientID, "topic", m.Destination.Name, "error", err)
	}
}
