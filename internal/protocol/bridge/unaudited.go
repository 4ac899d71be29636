package bridge

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/message"
)

// An unaudited is a second connection to an ActiveMQ broker, on which the bridge acts as an
// ordinary client to bypass ActiveMQ's duplicate check.
//
// With auditNetworkProducers, ActiveMQ discards a message from a network connection unless its
// sequence number is the highest that ActiveMQ has stored for the producer. That check would drop
// messages that return to the broker. It would also drop message copies, because the copies in all
// queues share one producer. Both kinds of message use this connection, which is opened for the
// first of them.
type unaudited struct {
	dial func() (*peer.Peer, error)

	mu      sync.Mutex // held during dial
	peer    *peer.Peer
	closed  bool
	watcher sync.WaitGroup
}

// dialUnaudited returns the function that opens the unaudited connection of a flow.
func (b *Bridge) dialUnaudited(address string, far peer.Options) func() (*peer.Peer, error) {
	o := peer.Options{Inactivity: far.Inactivity, Login: far.Login}
	o.Login.ClientID += "_copies"
	return func() (*peer.Peer, error) {
		ctx, cancel := context.WithTimeout(context.Background(), dialTimeout)
		defer cancel()
		conn, err := b.far.connect(ctx, address)
		if err != nil {
			return nil, err
		}
		p, err := peer.Open(ctx, conn, o)
		if err == nil {
			_ = p.Send(&wire.ProducerInfo{ProducerID: p.Producer(producerNumber)}, nil) // after an error the next Send fails, too
		}
		return p, err
	}
}

// open returns the unaudited connection, and dials it on the first call. If that connection breaks,
// the network connection main is closed too, so that the bridge reconnects.
func (u *unaudited) open(main *peer.Peer) (*peer.Peer, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.closed {
		return nil, net.ErrClosed
	}
	if u.peer == nil {
		p, err := u.dial()
		if err != nil {
			return nil, fmt.Errorf("open a second connection to ActiveMQ for message copies and for messages that return to it: %w", err)
		}
		u.peer = p
		u.watcher.Go(func() {
			<-p.Over()
			main.Break(p.Err())
		})
	}
	return u.peer, nil
}

// close is called after the main connection has ended.
func (u *unaudited) close() {
	u.mu.Lock()
	p := u.peer
	u.closed = true
	u.mu.Unlock()
	if p != nil {
		p.Close()
	}
	u.watcher.Wait()
}

// outOfSequence reports whether an ActiveMQ target may already have stored the sequence number of a
// message, or a higher one, for the same producer. Such a message must use the unaudited
// connection.
func (f *flow) outOfSequence(m *wire.Message) bool {
	if f.returns(m) {
		return true
	}
	id := m.MessageID
	if id.TextView == "" {
		return false
	}
	tagged := id.Untagged() != id
	return tagged || id.IsCopy() || strings.HasPrefix(id.Identity(), message.CopyPrefix)
}

// prepare sets the identifier that a message has at the target broker. It returns the connection on
// which to send the message, or nil for the network connection. It blocks while that connection's
// send queue is full.
func (f *flow) prepare(m *wire.Message, p *transfer) (*peer.Peer, error) {
	second := f.toActiveMQ() && f.outOfSequence(m)
	f.watchRisks(m, !second)
	if err := f.identify(m, p); err != nil || !second {
		return nil, err
	}
	first, _ := f.dedup.first() // as in dedup.send, a single connection preserves the order
	via, err := first.unaudited.open(first.to)
	if err == nil {
		f.from.HoldUntilWritten(via)
		err = via.WaitWritable()
	}
	return via, err
}

// transmit sends a message on the connection that prepare returned.
func (f *flow) transmit(via *peer.Peer, p *transfer, in *wire.MessageDispatch) error {
	m := f.outgoing(in)
	if via == nil {
		if isQuorate(f.to) {
			m.ProducerID = p.producer()
		}
		return f.to.Send(m, p.settle)
	}
	m.ProducerID = via.Producer(producerNumber)
	return via.Send(m, p.settle)
}
