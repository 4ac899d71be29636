package master

import (
	"errors"
	"fmt"
	"strings"

	"github.com/quorate/quorate/internal/base/budget"
)

// This file lets the tests of package edge and the simulation inspect the master's end of a relay stream.

// CheckEmpty returns an error if the master has any state of a relayed connection.
func (b *Broker) CheckEmpty() error {
	ms := b.current()
	for _, rl := range ms.relays.list() {
		if conns, active := len(rl.connections()), rl.active.Load(); conns > 0 || active != 0 {
			return fmt.Errorf("the relay of %s has %d connections and %d active requests", rl.node, conns, active)
		}
	}
	for _, c := range ms.conns.list() {
		if c.relayed() {
			return fmt.Errorf("the master has the connection %s", c.ID())
		}
	}
	if n := ms.cfg.Limits.Budget.Used(budget.Transactions) - ms.branches.memory.account.Held(); n != 0 {
		return fmt.Errorf("the open transactions have %d bytes", n)
	}
	if n := ms.cfg.Limits.Budget.Used(budget.Deliveries); n != 0 {
		return fmt.Errorf("the deliveries have %d bytes", n)
	}
	return nil
}

// An IdleConn is an edge's view of a connection that has no transaction and no unwritten delivery.
type IdleConn struct {
	Session, Number uint64
	Subscriptions   int
	Unreported      int64 // bytes that the edge has written, but not reported
}

// CheckIdle returns an error unless the master agrees with an edge about a connection, which must have no
// outstanding delivery. Its consumers must have their full credit and byte budget.
func (b *Broker) CheckIdle(want IdleConn) error {
	ms := b.current()
	var rc *relayConn
	for _, rl := range ms.relays.list() {
		if rl.mu.Lock(); rl.conns[want.Number] != nil && rl.session == want.Session {
			rc = rl.conns[want.Number]
		}
		rl.mu.Unlock()
	}
	if rc == nil || rc.conn.Load() == nil {
		return errors.New("the master does not know the connection")
	}
	rc.mu.Lock()
	subs, txs := len(rc.subs), len(rc.txs)
	if last := rc.txs[2*rc.lastBranch-1]; last != nil && last.tx.hasEnded() {
		txs-- // the next XA branch removes it
	}
	rc.mu.Unlock()
	conn := rc.conn.Load()
	if subs != want.Subscriptions || txs > 0 || conn.room.Used() != want.Unreported {
		return fmt.Errorf("the master has %d subscriptions, %d transactions and %d unwritten bytes, and the edge %+v", subs, txs, conn.room.Used(), want)
	}
	for _, s := range conn.subscriptions() {
		if err := s.checkIdle(); err != nil {
			return err
		}
	}
	return nil
}

func (s *subscription) checkIdle() error {
	s.Mu.Lock()
	window := s.currentPrefetch
	s.Mu.Unlock()
	credit := 0
	if s.pool != nil {
		credit = s.pool.Free() - s.pool.Flowing()
	} else if sources := s.currentSources(); len(sources) == 0 {
		return fmt.Errorf("a browser or closing consumer of %s is still open", s.spec.Destination)
	} else {
		l := sources[0]
		if err := l.box.shard.runAndWait(s.conn.master.ctx, func() { credit = l.consumer.Credit - l.box.machine.Flowing(l.consumer) }); err != nil {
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

// GroupBytes returns the memory that the master counts for message groups.
func (b *Broker) GroupBytes() int64 { return b.current().registry.resources.groupBytes.Load() }

// LimitBatches lowers maxBatchOps. The test must not run in parallel.
func LimitBatches(ops int) (restore func()) {
	before := maxBatchOps
	maxBatchOps = ops
	return func() { maxBatchOps = before }
}
