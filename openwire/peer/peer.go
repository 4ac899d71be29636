// Package peer is a connection to a broker that speaks OpenWire, command by command: for
// programs that stand between two brokers, and must not lose a field of what they pass on.
// Programs that send and receive messages use package client.
//
//	p, err := peer.Open(ctx, conn, peer.Options{Login: wire.ConnectionInfo{UserName: "ann", Password: "…"}, Handle: handle})
//	err = p.Ask(ctx, &wire.ConsumerInfo{ConsumerID: p.Consumer(1), Destination: queue, PrefetchSize: 1000})
//
// Session 1 of the connection has begun when Open returns. What is sent is queued and written by a
// goroutine; another one reads, and calls Handle. So a Handle that passes messages on to another
// Peer waits for that one's Room first: a slow broker then holds up the reading, and costs no memory.
package peer

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/handshake"
	"github.com/quorate/quorate/openwire/wire"
)

// ErrClosed is the error of a connection that was closed on this side.
var ErrClosed = errors.New("the connection was closed")

// mostUnwritten is how many bytes may wait to be written before Room waits.
const maxBuffered = 1 << 20

// lastWait bounds how long Close waits for the broker's answer.
const closeTimeout = 2 * time.Second

// A Refused is an exception of Java that a command was answered by.
type Refused struct{ Class, Message string }

// Error has both parts, unless one is missing: many exceptions have no message.
func (e *Refused) Error() string {
	if e.Message == "" || e.Class == "" {
		return e.Message + e.Class
	}
	return e.Message + " (" + e.Class + ")"
}

func newRefused(t *wire.Throwable) *Refused {
	if t == nil {
		return &Refused{Message: "refused without a reason"}
	}
	return &Refused{Class: t.Class, Message: t.Message}
}

// Options say who connects. The zero value is a client without a name.
type Options struct {
	// Broker introduces this side as a broker of a network; nil: it is a client.
	Broker *wire.BrokerInfo
	// Login says who it is. The connection id and the client id are made up if they are missing.
	Login wire.ConnectionInfo
	// Handle gets every command that is no response, one after the other. Nothing is read while it
	// runs, responses included, so it must not wait for one. Commands belong to it, but for their
	// identifiers and destinations, which must not be changed. nil ignores them.
	Handle func(wire.Data)
	// Inactivity is how long the connection may be silent, if the broker does not want less;
	// 30 s if zero, for ever if negative.
	Inactivity time.Duration
}

// A Peer is a connection that has logged in. Its methods may be called by any goroutine.
type Peer struct {
	conn          net.Conn
	opt           Options
	remote        *wire.BrokerInfo
	remoteOptions wire.Options
	reader        *wire.Reader
	readTimeout   time.Duration // after which the broker is taken for dead; 0 is never

	// Encoded commands that fit between any two others.
	keepAlive, shutdown []byte

	mu struct {
		sync.Mutex
		encoder       *wire.Encoder // the order of encoding is the order on the wire
		buf           []byte        // not written yet
		pending       map[int32]func(wire.Data, error)
		lastCommandID int32 // number of a command
		broken        bool
	}
	bufferFree *sync.Cond // buf became shorter, or broken true; on mu
	wake       chan struct{}
	failOnce   sync.Once
	closed     chan struct{} // closed by fail
	cause      error         // set before over is closed
	closing    atomic.Bool   // the farewell has begun
	goroutines sync.WaitGroup
}

// Open logs in on a connection, which it closes after an error. A *Refused says that the broker
// does not want this client.
func Open(ctx context.Context, conn net.Conn, o Options) (*Peer, error) {
	p := &Peer{conn: conn, opt: o, wake: make(chan struct{}, 1), closed: make(chan struct{})}
	p.reader = wire.NewReader(deadlineReader{p})
	p.mu.encoder, p.mu.pending = wire.NewEncoder(), make(map[int32]func(wire.Data, error))
	p.bufferFree = sync.NewCond(&p.mu)
	if p.opt.Handle == nil {
		p.opt.Handle = func(wire.Data) {}
	}
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	err := p.negotiate()
	if !stop() && ctx.Err() != nil {
		err = ctx.Err()
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	p.goroutines.Go(p.readLoop)
	p.goroutines.Go(p.writeLoop)
	if err := p.login(ctx); err != nil {
		p.fail(err)
		p.goroutines.Wait()
		return nil, err
	}
	return p, nil
}

// offer is what this side would like.
func (p *Peer) offer() wire.Options {
	idle := p.opt.Inactivity
	if idle == 0 {
		idle = 30 * time.Second
	}
	return handshake.Offer(idle)
}

// negotiate exchanges offers, from which both sides conclude the same, and waits until the broker
// has said who it is.
func (p *Peer) negotiate() error {
	offer := p.offer()
	info, err := offer.Info()
	if err != nil {
		return err
	}
	first, err := p.mu.encoder.Append(nil, info)
	if err != nil {
		return err
	}
	if _, err := p.conn.Write(first); err != nil {
		return err
	}
	for p.remote == nil {
		d, err := p.reader.Read()
		if err != nil {
			return fmt.Errorf("is this a port for OpenWire? %w", err)
		}
		switch d := d.(type) {
		case *wire.WireFormatInfo:
			err = p.agree(offer, d)
		case *wire.BrokerInfo:
			p.remote = d
		case *wire.ConnectionError:
			err = newRefused(d.Exception)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (p *Peer) agree(offer wire.Options, info *wire.WireFormatInfo) error {
	agreed, err := handshake.Complete(offer, info, p.mu.encoder, p.reader)
	if err != nil {
		return err
	}
	p.remoteOptions, p.readTimeout = agreed.Remote, agreed.Inactivity
	p.keepAlive, p.shutdown = agreed.KeepAlive, agreed.Shutdown
	return nil
}

func (p *Peer) login(ctx context.Context) error {
	info := p.opt.Login
	if info.ConnectionID == nil {
		info.ConnectionID = &wire.ConnectionID{Value: "ID:quorate-" + rand.Text()}
	}
	if info.ClientID == "" {
		info.ClientID = info.ConnectionID.Value // ActiveMQ demands one
	}
	p.opt.Login = info
	if p.opt.Broker != nil {
		if err := p.Send(p.opt.Broker, nil); err != nil {
			return err
		}
	}
	if err := p.Ask(ctx, &info); err != nil {
		return err
	}
	return p.Send(&wire.SessionInfo{SessionID: &wire.SessionID{ConnectionID: info.ConnectionID.Value, Value: 1}}, nil)
}

// Broker returns how the broker has introduced itself.
func (p *Peer) Broker() *wire.BrokerInfo { return p.remote }

// Offered returns what the broker has offered: its ProviderName tells what it is.
func (p *Peer) Offered() wire.Options { return p.remoteOptions }

// ID returns the identifier of the connection.
func (p *Peer) ID() *wire.ConnectionID { return p.opt.Login.ConnectionID }

// Consumer returns the identifier of a consumer of session 1.
func (p *Peer) Consumer(n int64) *wire.ConsumerID {
	return &wire.ConsumerID{ConnectionID: p.ID().Value, SessionID: 1, Value: n}
}

// Producer returns the identifier of a producer of session 1.
func (p *Peer) Producer(n int64) *wire.ProducerID {
	return &wire.ProducerID{ConnectionID: p.ID().Value, SessionID: 1, Value: n}
}

// Over is closed when the connection has ended; Err says why.
func (p *Peer) Over() <-chan struct{} { return p.closed }

// Err returns why the connection has ended, nil while it has not.
func (p *Peer) Err() error {
	select {
	case <-p.closed:
		return p.cause
	default:
		return nil
	}
}
