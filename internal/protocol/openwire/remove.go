package openwire

import (
	"maps"
	"slices"
	"sync/atomic"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// remove closes a connection, a session, a producer or a consumer.
func (c *connection) remove(l *sessionQueue, r request, info *wire.RemoveInfo) {
	switch id := info.ObjectID.(type) {
	case *wire.ConsumerID:
		if k := c.consumer(id); k != nil {
			k.end(info.LastDeliveredSequenceID, c.callback(r))
			return
		}
	case *wire.ProducerID:
		c.removeProducer(l, *id)
	case *wire.SessionID:
		for _, k := range c.consumersOf(id) {
			k.end(info.LastDeliveredSequenceID, nil)
		}
		for _, p := range c.producersOf(id) {
			c.removeProducer(l, p)
		}
		unfinished := c.queues.unfinished
		l.conn.After(func(error) { unfinished.Delete(l) })
	case *wire.ConnectionID:
		c.logout(r, info.LastDeliveredSequenceID)
		return
	}
	c.answer(r, nil)
}

// consumersOf returns the consumers of a session, or all consumers if id is nil.
func (c *connection) consumersOf(id *wire.SessionID) []*consumer {
	c.mu.Lock()
	defer c.mu.Unlock()
	if id != nil {
		return slices.Collect(maps.Values(c.mu.consumers[*id]))
	}
	var all []*consumer
	for _, session := range c.mu.consumers {
		all = slices.AppendSeq(all, maps.Values(session))
	}
	return all
}

// logout ends the login and releases its client ID, consumers, transactions and temporary
// destinations. The response waits until the consumers' last acknowledgements are complete and all
// messages queued behind a blocked send have been handled. The client then closes the socket or
// logs in again.
func (c *connection) logout(r request, last int64) {
	all := c.consumersOf(nil)
	bc, loggedOut, settled := c.bc, c.loggedOut, make(chan struct{})
	bc.SignOff()
	var remaining atomic.Int64
	remaining.Store(int64(len(all)) + 1)
	done := func(err error) {
		if mustNotAnswer(err) {
			c.End(err)
		} else if remaining.Add(-1) == 0 {
			close(settled)
		}
	}
	for _, k := range all {
		k.end(last, done)
	}
	c.Work.Go(func() {
		c.Turns.Idle()
		for _, k := range c.consumersOf(nil) { // consumers whose creation was queued behind a blocked command
			k.end(last, nil)
		}
		for l := range c.queues.unfinished.Range { // on an edge, a send is blocked at the master, and its queue is idle here
			remaining.Add(1)
			l.(*sessionQueue).conn.After(done)
		}
		bc.After(done)
		select {
		case <-settled:
		case <-c.Over:
			return
		}
		bc.Close()
		c.opt.Cluster.leave(c)
		c.answer(r, nil)
		close(loggedOut)
	})
}

// unsubscribe deletes a durable subscription of this client. The client ID in the command is
// ignored, so a client cannot delete another client's subscriptions.
func (c *connection) unsubscribe(l *sessionQueue, r request, name string) {
	done := func(err error) {
		if err != nil && broker.KindOf(err) == broker.KindNotFound {
			err = &exception{class: "javax.jms.InvalidDestinationException", text: err.Error()}
		}
		c.answer(r, err)
	}
	c.blocking(l, func() { l.conn.RemoveDurable(c.clientID, name, done) })
}
