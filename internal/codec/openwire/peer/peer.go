// Package peer is a low-level OpenWire client that sends and receives individual commands. It is
// meant for programs that forward messages between brokers and must preserve every field.
// Applications should use package client.
//
//	p, err := peer.Open(ctx, conn, peer.Options{Login: wire.ConnectionInfo{UserName: "ann", Password: "…"}, Handle: handle})
//	err = p.Ask(ctx, &wire.ConsumerInfo{ConsumerID: p.Consumer(1), Destination: queue, PrefetchSize: 1000})
//
// Open also starts session 1. Outgoing commands are buffered, and one goroutine writes them. A
// second goroutine reads commands and calls Options.Handle. A handler that forwards messages to
// another Peer should call that Peer's WaitWritable method first. A slow broker then slows down the reading
// instead of increasing memory use.
package peer

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// ErrClosed means that the connection was closed locally.
var ErrClosed = errors.New("the connection was closed")

// maxBuffered is the number of unwritten bytes at which WaitWritable blocks.
const maxBuffered = 1 << 20

// closeTimeout limits how long Close waits for the broker's response.
const closeTimeout = 2 * time.Second

// A Refused is a Java exception that the broker returned in response to a command.
type Refused struct{ Class, Message string }

// Error returns the message and the class name. It omits an empty part; many exceptions have no
// message.
func (e *Refused) Error() string {
	if e.Message == "" || e.Class == "" {
		return e.Message + e.Class
	}
	return e.Message + " (" + e.Class + ")"
}

func newRefused(t *wire.Throwable) *Refused {
	if t == nil {
		return &Refused{Message: "the broker refused the command and gave no reason"}
	}
	return &Refused{Class: t.Class, Message: t.Message}
}

// Options configure a connection. The zero value is an anonymous client.
type Options struct {
	// Broker identifies this side as a broker in a network of brokers. It is nil for a client.
	Broker *wire.BrokerInfo
	// Login holds the credentials and identifiers. A missing connection ID or client ID is
	// generated.
	Login wire.ConnectionInfo
	// Handle is called sequentially for each received command, except responses, KeepAliveInfo and
	// ShutdownInfo. Reading pauses while Handle runs, so Handle must not wait for a response.
	// Handle owns the command, but must not modify its identifiers or destinations. If Handle is
	// nil, the commands are discarded.
	Handle func(wire.Data)
	// Inactivity is how long the broker may be silent before the connection counts as dead. Zero means
	// as long as ActiveMQ's Java client would wait, but at most 30 s. A negative value disables the check.
	Inactivity time.Duration
	// Budget, if not nil, covers each large command at Stage, from its arrival until Handle returns.
	Budget *budget.Budget
	Stage  budget.Stage
}

// A Peer is a logged-in OpenWire connection. It is safe for concurrent use.
type Peer struct {
	listed []*wire.ConsumerInfo // see joinList; only the reader uses it

	conn          net.Conn
	opt           Options
	remote        *wire.BrokerInfo
	remoteOptions wire.Options
	reader        *wire.Reader
	input         input
	readTimeout   time.Duration // 0 means none
	beatInterval  time.Duration // between two KeepAliveInfo commands; 0 means none

	// Encoded commands that can be written between any two other commands.
	keepAlive, shutdown []byte

	mu struct {
		sync.Mutex
		encoder        *wire.Encoder // commands must be written in the order of encoding
		buf            []byte        // encoded commands that are not yet written
		taken, written int64         // total bytes that the writer has taken from buf, and written
		pending        map[int32]func(wire.Data, error)
		lastCommandID  int32 // the ID of the last command sent
		broken         bool
	}
	bufferFree *sync.Cond // signalled when mu.buf shrinks, mu.written grows or mu.broken is set
	wake       chan struct{}
	writing    chan struct{} // full while commands are partly written
	failOnce   sync.Once
	closed     chan struct{} // closed by fail
	cause      error         // the error passed to fail; valid once closed is closed
	closing    atomic.Bool   // Close is sending ShutdownInfo
	goroutines sync.WaitGroup
}

// Open negotiates the wire format and logs in on conn. It closes conn on error. The error is a
// *Refused if the broker rejects the client.
func Open(ctx context.Context, conn net.Conn, o Options) (*Peer, error) {
	p := &Peer{conn: conn, opt: o, wake: make(chan struct{}, 1), writing: make(chan struct{}, 1), closed: make(chan struct{})}
	p.reader = wire.NewReader(deadlineReader{p})
	p.mu.encoder, p.mu.pending = wire.NewEncoder(), make(map[int32]func(wire.Data, error))
	p.bufferFree = sync.NewCond(&p.mu)
	if p.opt.Handle == nil {
		p.opt.Handle = func(wire.Data) {}
	}
	stop := context.AfterFunc(ctx, func() { p.fail(ctx.Err()) })
	err := p.negotiate()
	p.releaseInput()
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

// offer returns the wire format options that this side proposes.
func (p *Peer) offer() wire.Options {
	o := wire.HandshakeOffer(cmp.Or(p.opt.Inactivity, wire.DefaultInactivity))
	// ActiveMQ breaks off in the middle of a command that overflows the cache, as a list of 500 durable subscriptions does.
	o.Cache = p.opt.Broker == nil || !strings.Contains(p.opt.Broker.NetworkProperties, "syncDurableSubs=true")
	return o
}

// negotiate exchanges wire format offers with the broker and waits for its BrokerInfo.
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
			return fmt.Errorf("OpenWire handshake failed (check that this is an OpenWire port): %w", err)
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
	agreed, err := wire.CompleteHandshake(offer, info, p.mu.encoder, p.reader)
	if err != nil {
		return err
	}
	p.remoteOptions = agreed.Remote
	if agreed.Inactivity > 0 {
		p.readTimeout = cmp.Or(p.opt.Inactivity, min(wire.JavaTimeout(agreed.Inactivity), wire.DefaultInactivity))
		p.beatInterval = agreed.Inactivity / 4
	}
	p.keepAlive, p.shutdown = agreed.KeepAlive, agreed.Shutdown
	return nil
}

func (p *Peer) login(ctx context.Context) error {
	info := p.opt.Login
	if info.ConnectionID == nil {
		info.ConnectionID = &wire.ConnectionID{Value: "ID:quorate-" + rand.Text()}
	}
	if info.ClientID == "" {
		info.ClientID = info.ConnectionID.Value // ActiveMQ requires a client ID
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

// Broker returns the BrokerInfo that the broker sent.
func (p *Peer) Broker() *wire.BrokerInfo { return p.remote }

// Offered returns the wire format options that the broker proposed. Their ProviderName identifies
// the broker product.
func (p *Peer) Offered() wire.Options { return p.remoteOptions }

// ID returns the identifier of the connection.
func (p *Peer) ID() *wire.ConnectionID { return p.opt.Login.ConnectionID }

// Consumer returns the ID of consumer n in session 1.
func (p *Peer) Consumer(n int64) *wire.ConsumerID {
	return &wire.ConsumerID{ConnectionID: p.ID().Value, SessionID: 1, Value: n}
}

// Producer returns the ID of producer n in session 1.
func (p *Peer) Producer(n int64) *wire.ProducerID {
	return &wire.ProducerID{ConnectionID: p.ID().Value, SessionID: 1, Value: n}
}

// Over returns a channel that is closed when the connection ends. Err then returns the cause.
func (p *Peer) Over() <-chan struct{} { return p.closed }

// Err returns the error that ended the connection, or nil while the connection is open.
func (p *Peer) Err() error {
	select {
	case <-p.closed:
		return p.cause
	default:
		return nil
	}
}
