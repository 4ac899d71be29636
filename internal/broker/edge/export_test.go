package edge

import (
	"fmt"
	"maps"
	"slices"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
)

// This file lets the external tests of edges and the simulation inspect an edge.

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

// CheckIdle calls the function CheckIdle for each connection of the edge.
func (e *Edge) CheckIdle(b *master.Broker) error {
	e.mu.Lock()
	conns := slices.Collect(maps.Values(e.conns))
	e.mu.Unlock()
	for _, ec := range conns {
		if err := CheckIdle(b, ec.main); err != nil {
			return fmt.Errorf("client %s: %w", ec.main.Info().ClientID, err)
		}
	}
	return nil
}

// CheckIdle returns an error unless both ends agree that the edge's connection c is idle.
func CheckIdle(b *master.Broker, c broker.FullConn) error {
	ec := c.(*line).ec
	ec.e.mu.Lock()
	idle := master.IdleConn{Session: ec.e.session, Number: ec.number, Subscriptions: len(ec.subs), Unreported: ec.unreported}
	txs, unwritten := len(ec.txs), ec.unwritten
	ec.e.mu.Unlock()
	if txs > 0 || unwritten != 0 {
		return fmt.Errorf("the edge has %d transactions and %d unwritten bytes", txs, unwritten)
	}
	return b.CheckIdle(idle)
}

// DeliverEarly simulates a delivery that arrives before the answer to Subscribe.
func DeliverEarly(c broker.FullConn, sub uint64, size int64) {
	ec := c.(*line).ec
	ec.e.deliver(ec.number, sub, &delivery{ID: 1, size: size})
}

// FailOnEdge ends a connection without the master's knowledge, as the expiry of a token does.
func FailOnEdge(c broker.FullConn) { c.(*line).Fail(broker.ErrTokenExpired) }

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

// FitsWindow reports whether an edge would pass on a send of n bytes at once.
func FitsWindow(c broker.FullConn, n int) bool {
	line := c.(*line)
	line.ec.e.mu.Lock()
	defer line.ec.e.mu.Unlock()
	return line.windowFull(n+sendOverhead) == nil
}

// LineWindow is for the tests of flow control.
const LineWindow = lineWindow

// ExpectReconnect is Conn.PrepareDisconnect without its wait for the client's acknowledgements.
func ExpectReconnect(c broker.FullConn) { c.(*line).expectReconnect() }
