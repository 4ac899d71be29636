package link

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/tcp"
	"github.com/quorate/quorate/internal/base/timing"
)

// A dialer keeps redialing one address.
type dialer struct {
	addr   string
	cancel context.CancelFunc
	wake   chan struct{} // cuts the delay before the next attempt short
	began  time.Duration // start of the first attempt
	tried  atomic.Bool   // the first attempt has had a result
}

// SetPeers sets the addresses of the other nodes. New addresses are dialed indefinitely. Links to
// removed addresses are closed.
func (m *Mesh) SetPeers(addrs []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.addrs = slices.Clone(addrs)
	m.dialLocked()
}

// dialLocked starts and stops dialers to match the address list. It does nothing before Run.
func (m *Mesh) dialLocked() {
	if m.mu.ctx == nil || m.mu.ctx.Err() != nil {
		return
	}
	for addr, d := range m.mu.dialers {
		if !slices.Contains(m.mu.addrs, addr) {
			d.cancel()
			delete(m.mu.dialers, addr)
			delete(m.mu.refusals, addr)
		}
	}
	for _, addr := range m.mu.addrs {
		if m.mu.dialers[addr] != nil {
			continue
		}
		ctx, cancel := context.WithCancel(m.mu.ctx)
		d := &dialer{addr: addr, cancel: cancel, wake: make(chan struct{}, 1), began: m.cfg.Clock()}
		m.mu.dialers[addr] = d
		m.wg.Go(func() { m.dial(ctx, d) })
	}
}

// Dialing reports whether the first attempt to reach some address has had no result yet, and has taken
// less than limit.
func (m *Mesh) Dialing(limit time.Duration) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.ContainsFunc(m.mu.addrs, func(addr string) bool {
		d := m.mu.dialers[addr]
		return d == nil || !d.tried.Load() && m.cfg.Clock()-d.began < limit
	})
}

// wakeDialers makes all dialers retry at once, because a peer has just connected.
func (m *Mesh) wakeDialers() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, d := range m.mu.dialers {
		select {
		case d.wake <- struct{}{}:
		default:
		}
	}
}

// dial connects, writes until the connection breaks, and redials with backoff.
func (m *Mesh) dial(ctx context.Context, d *dialer) {
	backoff := timing.Backoff{Min: m.cfg.Retry[0], Max: m.cfg.Retry[1]}
	wait, last := backoff.Min, ""
	for ctx.Err() == nil {
		began := m.cfg.Clock()
		err := m.transmit(ctx, d)
		if ctx.Err() != nil {
			return
		}
		m.noteDialResult(d.addr, err)
		if text := reason(err); text != last {
			m.cfg.Log.Log(ctx, severity(err), "No replication connection", "to", d.addr, "reason", text)
			last = text
		}
		if m.cfg.Clock()-began > backoff.Max {
			wait = backoff.Min
		}
		if errors.Is(err, errSelf) || errors.Is(err, errDuplicate) {
			wait = backoff.Max
		}
		d.sleep(ctx, wait/2+rand.N(wait))
		wait = backoff.Next(wait)
	}
}

// reason returns the text of an error without the local port, which differs for each attempt.
func reason(err error) string {
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return op.Op + ": " + op.Err.Error()
	}
	return err.Error()
}

// isRefusedOrTLS reports whether the peer has refused the connection, or TLS has failed.
func isRefusedOrTLS(err error) bool {
	_, refused := errors.AsType[refusal](err)
	_, failedTLS := errors.AsType[errTLS](err)
	return refused || failedTLS
}

// severity returns the warning level for errors that an operator must fix, and the debug level for
// all others.
func severity(err error) slog.Level {
	if errors.Is(err, ErrToken) || errors.Is(err, ErrProtocol) || isRefusedOrTLS(err) {
		return slog.LevelWarn
	}
	return slog.LevelDebug
}

// sleep waits until the delay has passed, the dialer is woken, or ctx is done.
func (d *dialer) sleep(ctx context.Context, wait time.Duration) {
	t := time.NewTimer(wait)
	defer t.Stop()
	select {
	case <-t.C:
	case <-d.wake:
	case <-ctx.Done():
	}
}

var errDuplicate = errors.New("already connected to this peer at another address")

// transmit dials once and writes until the connection breaks.
func (m *Mesh) transmit(ctx context.Context, d *dialer) error {
	helloVersion := m.helloVersion.Load()
	hello, c, passedOver, err := m.connectPeer(ctx, d.addr)
	d.tried.Store(true)
	if err != nil {
		return err
	}
	out := newOutbound(m, hello, d.addr, c, helloVersion)
	p := m.peer(hello.ID)
	if !p.attachOut(out) {
		_ = c.Close()
		return errDuplicate
	}
	m.logEncryption(out, passedOver)
	m.noteDialResult(d.addr, nil)
	stop := context.AfterFunc(ctx, func() { p.drop(out, errors.New("the address was removed from the list of peers")) })
	defer stop()
	// The peer never writes on this connection, so Read returns only when it breaks.
	m.wg.Go(func() {
		var b [1]byte
		_, err := c.socket.Conn.Read(b[:]) // below TLS; see conn.seal
		if err == nil {
			err = ErrFrame
		}
		p.drop(out, err)
	})
	err = out.write()
	p.drop(out, err)
	return err
}

// connectPeer connects to addr in the first mode that works. passedOver is the reason why the
// preferred mode has failed, or nil.
func (m *Mesh) connectPeer(ctx context.Context, addr string) (hello Hello, c *conn, passedOver, err error) {
	modes := m.modes()
	hello, c, err = m.connect(ctx, addr, "", modes[0])
	if len(modes) > 1 && isRefusedOrTLS(err) {
		passedOver = err
		hello, c, err = m.connect(ctx, addr, "", modes[1])
	}
	if isRefusedOrTLS(err) && isRefusedOrTLS(passedOver) && err.Error() != passedOver.Error() {
		err = fmt.Errorf("%w; without a certificate: %w", passedOver, err) // the peer may require one
	}
	return hello, c, passedOver, err
}

// connect dials addr and performs the handshake. The handshake timeout starts only after the dial,
// because the name lookup can be slow if a name server is down.
func (m *Mesh) connect(ctx context.Context, addr, kind string, how mode) (Hello, *conn, error) {
	if len(kind) > maxKind {
		return Hello{}, nil, fmt.Errorf("stream kind has %d bytes, the limit is %d", len(kind), maxKind)
	}
	dialing, cancel := context.WithTimeout(ctx, tcp.LookupTime+m.cfg.HandshakeTime)
	defer cancel()
	raw, err := m.cfg.Network.Dial(dialing, addr)
	if err != nil {
		return Hello{}, nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = raw.Close() })
	hello, c, err := m.handshake(raw, addr, kind, how)
	if !stop() && err == nil {
		err = ctx.Err()
	}
	if err == nil && kind == "" {
		err = setUserTimeout(raw)
	}
	if err != nil {
		_ = raw.Close()
		return hello, nil, err
	}
	return hello, c, nil
}

// handshake performs the TLS handshake and the link handshake on a dialed connection.
func (m *Mesh) handshake(raw net.Conn, addr, kind string, how mode) (Hello, *conn, error) {
	if err := raw.SetDeadline(time.Now().Add(m.cfg.HandshakeTime)); err != nil {
		return Hello{}, nil, err
	}
	c := plainConn(raw)
	if err := m.secure(c, addr, how); err != nil {
		return Hello{}, nil, err
	}
	hello, err := m.dialHandshake(c, kind)
	return hello, c, explainAlert(err)
}
