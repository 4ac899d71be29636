package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A link is one connection that has logged in.
type connection struct {
	c       *Client
	netConn net.Conn
	address string
	codec   codec

	// What login agreed on.
	readTimeout     time.Duration // after which the broker is taken for dead; 0 is never
	beatInterval    time.Duration // between heart-beats of ours; 0 is none
	heartbeat       []byte
	shutdownCommand []byte // what a broker wants to hear before the connection is closed

	mu struct {
		sync.Mutex
		buf     []byte // not written yet
		pending map[receipt]func(error)
	}
	wake       chan struct{} // holds a token when buf is not empty
	once       sync.Once
	broken     chan struct{}
	cause      error       // set before broken is closed
	progressed atomic.Bool // the broker has answered or delivered something
	// addressed reports that the error that ended the link named a request. The
	// reader sets it; it is read after work is done.
	errorNamedRequest bool
	writeErr          atomic.Pointer[error] // why the writer gave up
	lost              chan struct{}         // closed when the client knows
	work              sync.WaitGroup
}

// dial connects to one address and logs in. The look-up of a name has a limit of
// its own, see tcp.Dialer.
func (c *Client) dial(ctx context.Context, address string) (*connection, error) {
	conn, err := c.dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, c.opt.DialTimeout)
	defer cancel()
	if conn, err = startTLS(ctx, conn, c.tls, address); err != nil {
		return nil, fmt.Errorf("%s: %w", address, err)
	}
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	l := &connection{c: c, netConn: conn, address: address, wake: make(chan struct{}, 1), broken: make(chan struct{}), lost: make(chan struct{})}
	l.codec, err = c.protocol.login(l)
	if !stop() && err == nil {
		err = ctx.Err()
	}
	if err != nil {
		conn.Close()
		return nil, fmt.Errorf("%s: %w", address, err)
	}
	return l, nil
}

// source counts every byte as a sign of life.
type deadlineReader struct{ l *connection }

func (s deadlineReader) Read(p []byte) (int, error) {
	if s.l.writeErr.Load() != nil {
		_ = s.l.netConn.SetReadDeadline(time.Now().Add(errorGracePeriod))
	} else if s.l.readTimeout > 0 {
		_ = s.l.netConn.SetReadDeadline(time.Now().Add(s.l.readTimeout))
	}
	return s.l.netConn.Read(p)
}

// lastWords is how long the reader waits for an ERROR after a write failed.
const errorGracePeriod = time.Second

// stopWriting leaves the link to the reader: a broker that refuses a frame before it
// has read all of it says so, and closes.
func (l *connection) stopWriting(err error) {
	l.writeErr.Store(&err)
	_ = l.netConn.SetReadDeadline(time.Now().Add(errorGracePeriod))
}

// start starts the reader and the writer; run waits for them.
func (l *connection) start() {
	l.work.Go(l.read)
	l.work.Go(l.writeLoop)
}

// fail breaks the link, once.
func (l *connection) fail(err error) {
	l.once.Do(func() {
		l.cause = err
		close(l.broken)
		l.netConn.Close()
	})
}

// write queues a packet. What is queued is bounded by the window of sends and the
// prefetch of subscriptions. An error means that the broker cannot take the packet.
func (l *connection) write(p packet) error {
	l.mu.Lock()
	var err error
	l.mu.buf, err = l.codec.append(l.mu.buf, p)
	l.mu.Unlock()
	select {
	case l.wake <- struct{}{}:
	default:
	}
	return err
}

// request queues a packet whose receipt is waited for.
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
		case <-l.broken: // nobody may be left to take it
			outcome = ErrUnknown
		default:
			return
		}
	}
	if done := l.take(r); done != nil {
		done(outcome)
	}
}

// take returns the callback of a receipt, nil if there is none (any more).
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
			var ne net.Error
			if errors.As(err, &ne) && ne.Timeout() {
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

// settle passes an outcome to whoever waits for it, and reports whether somebody did.
func (l *connection) settle(r receipt, err error) bool {
	if done := l.take(r); done != nil {
		done(err)
		return true
	}
	return l.c.settleSend(r, err)
}

// goodbye disconnects so that everything sent before was processed.
func (l *connection) disconnect() {
	done := make(chan struct{})
	l.c.mu.Lock()
	subs := slices.Clone(l.c.mu.subs)
	l.c.mu.Unlock()
	r := l.c.nextReceipt()
	l.request(r, l.c.protocol.disconnect(subs, r), func(err error) {
		if err == nil {
			_, _ = l.netConn.Write(l.shutdownCommand) // nothing depends on it any more
		}
		l.fail(ErrClosed) // before the broker closes: nothing was lost
		close(done)
	})
	t := time.NewTimer(2 * time.Second)
	defer t.Stop()
	select {
	case <-done:
	case <-l.broken:
	case <-t.C:
	}
}
