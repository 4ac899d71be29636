package broker

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker/relaywire"
)

// This file lets the external tests of edges and the simulation inspect both ends of a relay stream.

// Unanswered returns the number of open requests, and the size of the sends among them.
func (e *Edge) Unanswered() (requests, sendBytes int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.requests), e.sendBytes
}

// CheckEmpty returns an error if the edge has any state of a connection.
func (e *Edge) CheckEmpty() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.conns)+len(e.requests) > 0 || e.sendBytes != 0 {
		return fmt.Errorf("%s has %d connections, %d requests and %d bytes of sends", e.node, len(e.conns), len(e.requests), e.sendBytes)
	}
	return nil
}

// CheckEmpty returns an error if the master has any state of a relayed connection.
func (b *Broker) CheckEmpty() error {
	r := b.current()
	for _, rl := range r.relays.list() {
		if conns, active := len(rl.connections()), rl.active.Load(); conns > 0 || active != 0 {
			return fmt.Errorf("the relay of %s has %d connections and %d active requests", rl.node, conns, active)
		}
	}
	for _, c := range r.connections() {
		if c.relayed() {
			return fmt.Errorf("the master has the connection %s", c.ID())
		}
	}
	if n := r.openTxBytes.Load(); n != 0 {
		return fmt.Errorf("the open transactions have %d bytes", n)
	}
	return nil
}

// CheckIdle returns an error unless both ends agree that the edge's connection c has no transaction
// and no outstanding delivery, and that its consumers have their full credit and byte budget.
func (b *Broker) CheckIdle(c *Conn) error {
	r, ec := b.current(), c.impl.(*edgeLine).ec
	ec.e.mu.Lock()
	session, subs, txs, unwritten, unreported := ec.e.session, len(ec.subs), len(ec.txs), ec.unwritten, ec.unreported
	ec.e.mu.Unlock()
	var rc *relayConn
	for _, rl := range r.relays.list() {
		if rl.mu.Lock(); rl.conns[ec.number] != nil && rl.session == session {
			rc = rl.conns[ec.number]
		}
		rl.mu.Unlock()
	}
	if rc == nil || rc.conn.Load() == nil {
		return fmt.Errorf("the master does not know %s", c.ID())
	}
	rc.mu.Lock()
	masterSubs, masterTxs := len(rc.subs), len(rc.txs)
	if last := rc.txs[2*rc.lastBranch-1]; last != nil && last.tx.hasEnded() {
		masterTxs-- // the next XA branch removes it
	}
	rc.mu.Unlock()
	conn := rc.conn.Load()
	if subs != masterSubs || txs+masterTxs > 0 || unwritten != 0 || conn.room.Used() != unreported {
		return fmt.Errorf("edge: %d subscriptions, %d transactions, %d unwritten and %d unreported bytes; master: %d subscriptions, %d transactions, %d unwritten bytes",
			subs, txs, unwritten, unreported, masterSubs, masterTxs, conn.room.Used())
	}
	for _, s := range conn.subscriptions() {
		if err := s.checkIdle(); err != nil {
			return err
		}
	}
	return nil
}

// CheckIdle calls the master's CheckIdle for each connection of the edge.
func (e *Edge) CheckIdle(master *Broker) error {
	e.mu.Lock()
	conns := slices.Collect(maps.Values(e.conns))
	e.mu.Unlock()
	for _, ec := range conns {
		if err := master.CheckIdle(&ec.main.api); err != nil {
			return fmt.Errorf("client %s: %w", ec.main.info.ClientID, err)
		}
	}
	return nil
}

func (s *Subscription) checkIdle() error {
	s.mu.Lock()
	window := s.window
	s.mu.Unlock()
	credit := 0
	if s.pool != nil {
		credit = s.pool.Free() - s.pool.Flowing()
	} else if sources := s.currentSources(); len(sources) == 0 {
		return fmt.Errorf("a browser or closing consumer of %s is still open", s.spec.Destination)
	} else {
		l := sources[0]
		if err := l.box.shard.runAndWait(s.conn.r.ctx, func() { credit = l.consumer.Credit - l.box.machine.Flowing(l.consumer) }); err != nil {
			return err
		}
	}
	if credit != window || s.Outstanding() > 0 || s.room.Used() != 0 {
		return fmt.Errorf("the consumer of %s has a credit of %d with a prefetch of %d, %d outstanding deliveries and %d suspended bytes",
			s.spec.Destination, credit, window, s.Outstanding(), s.room.Used())
	}
	return nil
}

// CheckDrained returns an error if a mailbox other than a dead letter queue has a message.
func (b *Broker) CheckDrained() (err error) {
	b.Each(func(d *DestinationStats) {
		if d.Pending > 0 && !strings.HasPrefix(d.Destination.Name, "ActiveMQ.") {
			err = fmt.Errorf("%s has %d messages", d.Destination, d.Pending)
		}
	})
	return err
}

// The limits that the tests of flow control need.
const (
	LineWindow   = lineWindow
	MaxUnwritten = maxUnwritten
)

// DeliverEarly simulates a delivery that arrives before the answer to Subscribe.
func DeliverEarly(c *Conn, sub uint64, size int64) {
	ec := c.impl.(*edgeLine).ec
	ec.e.deliver(ec.number, sub, &Delivery{ID: 1, size: size, remote: new(relaywire.Origin)})
}

// FailOnEdge ends a connection without the master's knowledge, as the expiry of a token does.
func FailOnEdge(c *Conn) { c.fail(ErrTokenExpired) }

// KnownGroups returns the number of message groups in the assignments of the edge.
func (e *Edge) KnownGroups() (n int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, ec := range e.conns {
		for _, es := range ec.subs {
			for _, a := range es.assignments {
				n += len(a.Groups)
			}
		}
	}
	return n
}

// GroupBytes returns the memory that the master counts for message groups.
func (b *Broker) GroupBytes() int64 { return b.current().registry.resources.groupBytes.Load() }

// LimitBatches lowers maxBatchOps. The test must not run in parallel.
func LimitBatches(ops int) (restore func()) {
	before := maxBatchOps
	maxBatchOps = ops
	return func() { maxBatchOps = before }
}

// FitsWindow reports whether an edge would pass on a send of n bytes at once.
func FitsWindow(c *Conn, n int) bool {
	line := c.impl.(*edgeLine)
	line.ec.e.mu.Lock()
	defer line.ec.e.mu.Unlock()
	return line.windowFull(n+sendOverhead) == nil
}
