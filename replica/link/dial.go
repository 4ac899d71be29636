package link

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"time"

	"github.com/quorate/quorate/tcp"
)

// A dialer keeps trying one address.
type dialer struct {
	addr         string
	cancel       context.CancelFunc
	wake         chan struct{} // do not wait any longer
	silentCloses int           // attempts in a row that ended without a word when TLS began
}

// SetPeers says where other nodes may be found. Addresses that are new are
// dialed, for ever; those that are gone are given up with their links.
func (m *Mesh) SetPeers(addrs []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.addrs = slices.Clone(addrs)
	m.dialLocked()
}

// dialLocked starts and ends dialers as the list wants it, once Run has begun.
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
		d := &dialer{addr: addr, cancel: cancel, wake: make(chan struct{}, 1)}
		m.mu.dialers[addr] = d
		m.wg.Go(func() { m.dial(ctx, d) })
	}
}

// poke makes all dialers try at once: somebody has come up.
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

// dial makes a connection, serves it until it breaks, and begins again.
func (m *Mesh) dial(ctx context.Context, d *dialer) {
	wait, last := m.cfg.Retry[0], ""
	for ctx.Err() == nil {
		began := m.cfg.Clock()
		err := m.transmit(ctx, d)
		if ctx.Err() != nil {
			return
		}
		m.noteDialResult(d.addr, err)
		if text := reason(err); text != last {
			m.cfg.Log.Log(ctx, severity(err), "No link", "to", d.addr, "reason", text)
			last = text
		}
		if m.cfg.Clock()-began > m.cfg.Retry[1] {
			wait = m.cfg.Retry[0]
		}
		if errors.Is(err, errSelf) || errors.Is(err, errDuplicate) {
			wait = m.cfg.Retry[1]
		}
		d.sleep(ctx, wait/2+rand.N(wait))
		wait = min(2*wait, m.cfg.Retry[1])
	}
}

// reason gives the text of an error without the ports of our own end, which
// differ each time.
func reason(err error) string {
	if op := new(net.OpError); errors.As(err, &op) {
		return op.Op + ": " + op.Err.Error()
	}
	return err.Error()
}

// severity is a warning for what a person has to set right.
func severity(err error) slog.Level {
	if errors.Is(err, ErrToken) || errors.Is(err, ErrProtocol) || errors.As(err, new(refusal)) || errors.As(err, new(errTLS)) {
		return slog.LevelWarn
	}
	return slog.LevelDebug
}

// rest waits for d, for a poke or for ctx.
func (d *dialer) sleep(ctx context.Context, wait time.Duration) {
	t := time.NewTimer(wait)
	defer t.Stop()
	select {
	case <-t.C:
	case <-d.wake:
	case <-ctx.Done():
	}
}

var errDuplicate = errors.New("this node is linked already by another address")

// transmit dials once and writes until the connection breaks.
func (m *Mesh) transmit(ctx context.Context, d *dialer) error {
	helloVersion := m.helloVersion.Load()
	hello, c, tlsErr, err := m.connectPeer(ctx, d)
	if err != nil {
		return err
	}
	out := newOutbound(m, hello, d.addr, c, helloVersion)
	p := m.peer(hello.ID)
	if !p.attachOut(out) {
		_ = c.Close()
		return errDuplicate
	}
	m.logEncryption(out, tlsErr)
	m.noteDialResult(d.addr, nil)
	stop := context.AfterFunc(ctx, func() { p.drop(out, errors.New("the address is not wanted any more")) })
	defer stop()
	// The other side never writes on this connection: a read ends when it broke.
	m.wg.Go(func() {
		var b [1]byte
		_, err := c.Read(b[:])
		if err == nil {
			err = ErrFrame
		}
		p.drop(out, err)
	})
	err = out.write()
	p.drop(out, err)
	return err
}

// meet connects to the node of a dialer, over TLS if this node has it. Where that is optional, a
// node without it is linked all the same, and so is one whose certificate is wrong. bare is why.
func (m *Mesh) connectPeer(ctx context.Context, d *dialer) (hello Hello, c net.Conn, tlsErr, err error) {
	hello, c, err = m.connect(ctx, d.addr, "", m.cfg.TLS != nil)
	if !errors.Is(err, errClosedOnTLS) {
		d.silentCloses = 0
	} else if d.silentCloses++; d.silentCloses > 1 { // a process that ends does it, too, but once
		err = errTLS{err}
	}
	if !m.cfg.TLSOptional || !errors.As(err, new(errTLS)) && !errors.As(err, new(refusal)) {
		return hello, c, nil, err
	}
	tlsErr = err
	hello, c, err = m.connect(ctx, d.addr, "", false)
	if errors.As(err, new(refusal)) && err.Error() != tlsErr.Error() {
		err = fmt.Errorf("%w; without TLS: %w", tlsErr, err) // the other side may take only links with it
	}
	return hello, c, tlsErr, err
}

// connect dials and shakes hands. The look-up of a name may take as long as a
// dead name server makes it, so the limit of the handshake begins after it.
func (m *Mesh) connect(ctx context.Context, addr, kind string, secure bool) (Hello, net.Conn, error) {
	if len(kind) > maxKind {
		return Hello{}, nil, fmt.Errorf("kind of a stream has %d bytes, %d are allowed", len(kind), maxKind)
	}
	dialing, cancel := context.WithTimeout(ctx, tcp.LookupTime+m.cfg.HandshakeTime)
	defer cancel()
	raw, err := m.cfg.Network.Dial(dialing, addr)
	if err != nil {
		return Hello{}, nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = raw.Close() })
	hello, c, err := m.handshake(raw, addr, kind, secure)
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

// introduce shakes hands on a connection that was just made, first for TLS.
func (m *Mesh) handshake(raw net.Conn, addr, kind string, secure bool) (Hello, net.Conn, error) {
	if err := raw.SetDeadline(time.Now().Add(m.cfg.HandshakeTime)); err != nil {
		return Hello{}, nil, err
	}
	c := raw
	if secure {
		var err error
		if c, err = m.secure(raw, addr); err != nil {
			return Hello{}, nil, err
		}
	}
	hello, err := m.dialHandshake(c, kind)
	return hello, c, explainAlert(err)
}
