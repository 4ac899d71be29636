package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/tcp"
	"github.com/quorate/quorate/internal/client/endpoint"
)

// A connection is one logged-in network connection to a broker.
type connection struct {
	c       *Client
	netConn net.Conn
	address string
	codec   codec
	number  int // the client's connections are numbered from 1

	// Negotiated during the login.
	readTimeout     time.Duration // the connection fails after this long without input; 0 means never
	beatInterval    time.Duration // interval of outgoing heart-beats; 0 means none
	inactivity      time.Duration // see Stats.Inactivity
	heartbeat       []byte
	shutdownCommand []byte // written just before a clean close

	mu struct {
		sync.Mutex
		buf     []byte // not written yet
		pending map[receipt]func(error)
	}
	wake       chan struct{} // holds a token when buf is not empty
	once       sync.Once
	broken     chan struct{}
	cause      error       // set before broken is closed
	progressed atomic.Bool // the broker has answered a request or delivered a message
	otherCause atomic.Bool // an error that names no request may concern a transaction or the whole connection
	// errorNamedRequest reports whether the error that ended the connection named a request. The
	// reader sets it, and it is read after work is done.
	errorNamedRequest bool
	writeErr          atomic.Pointer[error] // the error that stopped the writer
	lost              chan struct{}         // closed when the Client has handled the loss of the connection
	work              sync.WaitGroup
}

// errSlowLogin means that the broker has not answered a login in time.
var errSlowLogin = errors.New("the broker has not answered the login")

// dial connects to one address and logs in. Host name resolution has a separate time limit; see
// tcp.Dialer.
func (c *Client) dial(ctx context.Context, address string, loginTimeout time.Duration) (*connection, error) {
	conn, err := c.dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	handshake, cancel := context.WithTimeout(ctx, c.opt.DialTimeout)
	defer cancel()
	if conn, err = endpoint.StartTLS(handshake, conn, c.tls[address], address); err != nil {
		return nil, fmt.Errorf("%s: %w", address, err)
	}
	ctx, cancel = context.WithTimeoutCause(ctx, loginTimeout, fmt.Errorf("%w within %v", errSlowLogin, loginTimeout))
	defer cancel()
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	l := &connection{c: c, netConn: conn, address: address, wake: make(chan struct{}, 1), broken: make(chan struct{}), lost: make(chan struct{})}
	l.codec, err = c.protocol.login(l)
	if _, refused := errors.AsType[*ServerError](err); !stop() && !refused {
		err = context.Cause(ctx)
	}
	if err != nil {
		conn.Close()
		return nil, fmt.Errorf("%s: %w", address, err)
	}
	return l, nil
}

// deadlineReader renews the read deadline before each read, so any byte counts as a heart-beat.
type deadlineReader struct{ l *connection }

func (s deadlineReader) Read(p []byte) (int, error) {
	if s.l.writeErr.Load() != nil {
		_ = s.l.netConn.SetReadDeadline(time.Now().Add(errorGracePeriod))
	} else if s.l.readTimeout > 0 {
		_ = s.l.netConn.SetReadDeadline(time.Now().Add(s.l.readTimeout))
	}
	return s.l.netConn.Read(p)
}

// errorGracePeriod is how long the reader waits for an ERROR frame after a write has failed.
const errorGracePeriod = time.Second

// stopWriting records a write error, but lets the reader continue briefly to learn the cause. A
// broker that refuses a frame before it has read all of it sends an error and then closes the
// connection, which makes the write fail.
func (l *connection) stopWriting(err error) {
	l.writeErr.Store(&err)
	_ = l.netConn.SetReadDeadline(time.Now().Add(errorGracePeriod))
}

// start starts the reader and the writer. Client.run waits for them.
func (l *connection) start() {
	l.work.Go(l.read)
	l.work.Go(l.writeLoop)
}

// fail closes the connection with err. Only the first call has an effect.
func (l *connection) fail(err error) {
	l.once.Do(func() {
		l.cause = err
		close(l.broken)
		l.netConn.Close()
	})
}

// write queues a packet. The queue needs no limit of its own, because the send window and the
// prefetch of the subscriptions bound its size. An error means that the packet cannot be encoded
// for this broker, or is a late settlement.
func (l *connection) write(p packet) error {
	l.mu.Lock()
	var err error
	if s, ok := p.(settlement); ok {
		p, err = s.packet, cmp.Or(s.sub.endError(), s.sub.unsettled.check(s.number))
	}
	if err == nil {
		l.mu.buf, err = l.codec.append(l.mu.buf, p)
	}
	l.mu.Unlock()
	select {
	case l.wake <- struct{}{}:
	default:
	}
	return err
}

// request queues a packet, and arranges for done to be called with its outcome.
func (l *connection) request(r receipt, p packet, done func(error)) {
	l.mu.Lock()
	if l.mu.pending == nil {
		l.mu.pending = make(map[receipt]func(error))
	}
	l.mu.pending[r] = done
	l.mu.Unlock()
	outcome := l.write(p)
	if outcome == nil {
		select {
		case <-l.broken: // the pending callbacks may already have been collected
			outcome = ErrUnknown
		default:
			return
		}
	}
	if done := l.take(r); done != nil {
		done(outcome)
	}
}

// take removes and returns the callback for a receipt, or nil if there is none.
func (l *connection) take(r receipt) func(error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	done := l.mu.pending[r]
	delete(l.mu.pending, r)
	return done
}

func (l *connection) takePending() map[receipt]func(error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	waiting := l.mu.pending
	l.mu.pending = nil
	return waiting
}

func (l *connection) writeLoop() {
	var beats <-chan time.Time
	if l.beatInterval > 0 {
		t := time.NewTicker(l.beatInterval * 3 / 4)
		defer t.Stop()
		beats = t.C
	}
	var spare []byte
	for {
		select {
		case <-l.wake:
		case <-beats:
			if _, err := l.netConn.Write(l.heartbeat); err != nil {
				l.stopWriting(err)
				return
			}
			continue
		case <-l.broken:
			return
		}
		l.mu.Lock()
		buf := l.mu.buf
		l.mu.buf = spare[:0]
		l.mu.Unlock()
		if _, err := l.netConn.Write(buf); err != nil {
			l.stopWriting(err)
			return
		}
		if spare = buf; cap(spare) > 1<<20 {
			spare = nil
		}
	}
}

func (l *connection) read() {
	for {
		h, err := l.codec.read()
		if cause := l.writeErr.Load(); err != nil && cause != nil {
			err = *cause
		}
		if err != nil {
			if tcp.IsTimeout(err) {
				err = fmt.Errorf("the broker was silent for %v", l.readTimeout)
			}
			l.fail(err)
			return
		}
		if h.delivery != nil {
			l.progressed.Store(true)
			l.c.deliver(h.number, h.delivery)
			continue
		}
		var outcome error
		if h.refused != nil {
			outcome = h.refused
		}
		named := h.receipt != 0 && l.settle(h.receipt, outcome)
		if named || h.receipt != 0 && outcome == nil {
			l.progressed.Store(true)
		}
		if h.last {
			l.errorNamedRequest = named
			l.fail(outcome)
			return
		}
	}
}

// settle passes an outcome to the request or send with receipt r. It reports whether r was pending.
func (l *connection) settle(r receipt, err error) bool {
	if done := l.take(r); done != nil {
		done(err)
		return true
	}
	return l.c.settleSend(r, err)
}

// closeTimeout limits the wait for the broker when a connection or the subscription of Consume ends.
const closeTimeout = 2 * time.Second

// disconnect closes the connection cleanly, after the broker has processed all earlier requests. It
// waits for at most closeTimeout.
func (l *connection) disconnect() {
	done := make(chan struct{})
	l.c.mu.Lock()
	subs := slices.Clone(l.c.mu.subs)
	l.c.mu.Unlock()
	for _, s := range subs {
		s.end(ErrClosed)
	}
	r := l.c.nextReceipt()
	l.request(r, l.c.protocol.disconnect(subs, r), func(err error) {
		if err == nil {
			_, _ = l.netConn.Write(l.shutdownCommand) // best effort: the broker has confirmed the disconnect
		}
		l.fail(ErrClosed) // before the broker closes, so that the close is not reported as a failure
		close(done)
	})
	t := time.NewTimer(closeTimeout)
	defer t.Stop()
	select {
	case <-done:
	case <-l.broken:
	case <-t.C:
	}
}
