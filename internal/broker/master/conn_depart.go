package master

import (
	"context"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/broker"
)

// A drain disconnects single clients of an edge while the master continues to serve. Such a client
// must not hold a delivery whose acknowledgement would be lost, and its next connection must not
// overtake its last requests, which take another route to the master.

func (c *localConn) PrepareDisconnect(context.Context) { c.expectReconnect() }

// stopDeliveries is the master's part of PrepareDisconnect. It also applies to later subscriptions.
// When it returns, the Outlet has received the last delivery of the stopped subscriptions.
func (c *localConn) stopDeliveries() error {
	c.departing.Store(true)
	for _, s := range c.subscriptions() {
		s.stopIfDeparting()
	}
	if c.master.countArrivals(c.Ctx) != nil { // a dispatch may be in progress
		return broker.ErrConnectionClosed
	}
	if c.marked.CompareAndSwap(false, true) { // the edge repeats the call until they have caught up
		for _, box := range c.endingMailboxes() {
			box.markForDisconnect()
		}
	}
	return nil
}

func (s *subscription) stopIfDeparting() {
	if !s.conn.departing.Load() || !s.spec.OutlivesDisconnect(s.conn.Info()) {
		return
	}
	s.room.Close()
	if box := s.topicMailbox(); box != nil { // the subscriber is not slow, so its pending message limit must not apply
		box.shard.inbox.post(event{kind: evFunc, box: box, call: func() {
			if slices.ContainsFunc(box.allSources(), func(l *source) bool { return l.sub == s }) {
				box.open().Pause(true)
			}
		}})
	}
}

// awaitLastSends delays the end of a departing connection until its sends have reached their queues.
// A non-persistent message of the client's next connection needs no log entry, and would overtake them.
func (c *localConn) awaitLastSends() {
	if c.departing.Load() {
		_ = c.master.syncLog(c.Ctx) // it fails only if the connection or the term has ended
	}
}

const (
	// predecessorPoll is the time between two checks whether a handover has frozen a waiting login.
	predecessorPoll = 2 * time.Millisecond
	// predecessorTimeout limits how long a login waits for the end of the client's previous connection.
	predecessorTimeout = 3 * time.Second
)

// awaitPredecessor waits until a connection with c's ID or client id has ended, if its edge is
// disconnecting it. The edge closes that connection after it has forwarded the client's last requests.
func (t *connTable) awaitPredecessor(c *localConn) error {
	old := t.predecessor(c)
	if old == nil {
		return nil
	}
	timeout, poll := time.NewTimer(predecessorTimeout), time.NewTicker(predecessorPoll)
	defer timeout.Stop()
	defer poll.Stop()
	for {
		select {
		case <-old.done:
			return nil
		case <-timeout.C:
			return nil
		case <-c.Info().Gone:
			return broker.ErrConnectionClosed
		case <-c.Ctx.Done():
			return broker.NotServing()
		case <-poll.C:
			if c.edgeFrozen() { // the edge repeats the login at the next master
				return broker.NotServing()
			}
		}
	}
}

// predecessor returns the departing connection that has c's ID or client id, or nil.
func (t *connTable) predecessor(c *localConn) *localConn {
	if c.Info().Gone == nil { // the connection is internal, or is being resumed
		return nil
	}
	t.Lock()
	defer t.Unlock()
	for _, old := range []*localConn{t.ids[c.Info().ID], t.clients[c.clientKey()], t.salvaged[c.Info().ID], t.salvaged[c.Info().ClientID]} {
		if old != nil && old.departing.Load() {
			return old
		}
	}
	return nil
}

// drainPrevious lets an existing connection with c's client id finish its pending requests. It is
// called before c either replaces that connection or is refused.
func (t *connTable) drainPrevious(c *localConn) {
	if c.Info().ClientID == "" || c.Info().Gone == nil { // no client waits for an internal connection
		return
	}
	old := t.byClient(c.clientKey())
	if old == nil {
		return
	}
	if d, ok := old.Outlet.(broker.Drainer); ok && d.Drain(c.Ctx.Done()) {
		if rc, ok := d.(*relayConn); ok && !old.Ended.Load() { // Close cancels its blocked sends, which a resume would repeat
			rc.logReplaced()
		}
		old.Close()
		<-old.done // another goroutine may be closing it
	}
}

// precede records the ids that a connection has given up. A salvaged connection, which has given up both, becomes
// the predecessor of the logins with those ids.
func (t *connTable) precede(c *localConn, formerID, formerClient string) {
	t.Lock()
	defer t.Unlock()
	c.formerID, c.formerClient = formerID, formerClient
	for _, id := range []string{formerID, formerClient} {
		if id != "" && formerID != "" && t.all.has(c) {
			c.departing.Store(true) // only the first master gets the call of stopDeliveries
			put(&t.salvaged, id, c)
		}
	}
}
