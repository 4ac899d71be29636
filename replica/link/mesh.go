package link

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A Mesh is one node's links to all the others. New makes it, Listen opens its
// port, Run runs it, once.
type Mesh struct {
	cfg Config

	mu struct {
		sync.Mutex
		listener net.Listener
		ctx      context.Context // of Run; nil before
		addrs    []string
		dialers  map[string]*dialer
		refusals map[string]string // by address, why there is no link: what a person has to set right
		peers    map[ID]*peer
		halfOpen *list.List            // of net.Conn, the oldest first
		failures map[string]failureLog // by reason, of handshakes that failed
	}
	helloVersion atomic.Uint64 // how often UpdateSelf was called
	wg           sync.WaitGroup
}

// New returns a mesh that does nothing yet.
func New(cfg Config) *Mesh {
	m := &Mesh{cfg: cfg.withDefaults()}
	m.mu.dialers = make(map[string]*dialer)
	m.mu.refusals = make(map[string]string)
	m.mu.failures = make(map[string]failureLog)
	m.mu.peers = make(map[ID]*peer)
	m.mu.halfOpen = list.New()
	return m
}

// Listen opens the port that peers connect to and returns its address.
func (m *Mesh) Listen() (net.Addr, error) {
	l, err := m.cfg.Network.Listen(m.cfg.Bind)
	if err != nil {
		return nil, fmt.Errorf("links: listen on %s: %w", m.cfg.Bind, err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.listener = l
	return l.Addr(), nil
}

// Run accepts and dials until ctx ends; every goroutine and connection of the
// mesh has ended when it returns. It returns an error only if the port broke.
func (m *Mesh) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer m.wg.Wait()
	defer cancel()
	m.mu.Lock()
	l := m.mu.listener
	if l == nil {
		m.mu.Unlock()
		return errors.New("links: run before listen")
	}
	m.mu.ctx = ctx
	m.dialLocked()
	m.mu.Unlock()
	defer context.AfterFunc(ctx, func() { m.shut(l) })()
	for {
		c, err := l.Accept()
		if err != nil {
			if ctx.Err() != nil {
				return nil
			}
			if temporary(err) && pause(ctx, m.cfg.Retry[0]) {
				continue
			}
			m.shut(l)
			return fmt.Errorf("links: accept on %s: %w", l.Addr(), err)
		}
		m.wg.Go(func() { m.accepted(ctx, c) })
	}
}

// temporary reports whether an accept is worth another try: one connection was
// bad, or descriptors are short.
func temporary(err error) bool { return !errors.Is(err, net.ErrClosed) }

func pause(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// shut closes the port and every connection.
func (m *Mesh) shut(l net.Listener) {
	_ = l.Close()
	m.mu.Lock()
	for e := m.mu.halfOpen.Front(); e != nil; e = e.Next() {
		_ = e.Value.(net.Conn).Close()
	}
	peers := slices.Collect(maps.Values(m.mu.peers))
	m.mu.Unlock()
	for _, p := range peers {
		p.drop(nil, errors.New("this node closes its links"))
	}
}

// accepted holds the conversation on a connection that somebody made to us.
func (m *Mesh) accepted(ctx context.Context, raw net.Conn) {
	e := m.begin(raw)
	c, peer, kind, err := m.accept(raw)
	m.mu.Lock()
	m.mu.halfOpen.Remove(e)
	m.mu.Unlock()
	if err != nil || ctx.Err() != nil {
		_ = c.Close()
		if err != nil {
			m.logFailure(c, err)
		}
		return
	}
	stop := context.AfterFunc(ctx, func() { _ = c.Close() })
	defer stop()
	if kind != "" {
		m.cfg.Handler.Stream(peer, kind, c)
		return
	}
	if err := setUserTimeout(raw); err != nil {
		_ = c.Close()
		m.logFailure(c, err)
		return
	}
	m.receive(ctx, peer, c)
}

// begin counts a handshake in. The oldest one makes room when there are too many.
func (m *Mesh) begin(c net.Conn) *list.Element {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.halfOpen.Len() >= m.cfg.HalfOpen {
		_ = m.mu.halfOpen.Front().Value.(net.Conn).Close()
	}
	if m.mu.ctx != nil && m.mu.ctx.Err() != nil {
		_ = c.Close()
	}
	return m.mu.halfOpen.PushBack(c)
}

// A complaint is what was logged of handshakes that failed for one reason.
type failureLog struct {
	at    time.Duration // of the last line
	count int           // since then
}

const (
	failureLogEvery   = time.Minute // the same reason again
	maxFailureReasons = 32          // reasons that are kept apart
)

// complain logs what failed: a new reason at once, one that goes on once a minute.
// That a node calls itself is no fault: it may know itself by another address.
func (m *Mesh) logFailure(c net.Conn, err error) {
	if errors.Is(err, errSelf) {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	now, text := m.cfg.Clock(), reason(err)
	known, ok := m.mu.failures[text]
	if known.count++; ok && now-known.at < failureLogEvery {
		m.mu.failures[text] = known
		return
	}
	m.cfg.Log.Warn("A link is refused", "remote", c.RemoteAddr(), "reason", text, "count", known.count)
	if len(m.mu.failures) >= maxFailureReasons {
		clear(m.mu.failures)
	}
	m.mu.failures[text] = failureLog{at: now}
}

// receive reads a link until it breaks. The connection counts once its first
// frame is here: a peer that has another one to this node already closes it
// without a word.
func (m *Mesh) receive(ctx context.Context, hello Hello, c net.Conn) {
	p := m.peer(hello.ID)
	in := newInbound(m, hello, c)
	if err := in.first(); err != nil {
		_ = c.Close()
		return
	}
	p.attachIn(in)
	m.wakeDialers()
	err := in.read(p)
	if ctx.Err() != nil {
		err = errors.New("this node closes its links")
	}
	p.drop(in, err)
}

// peer gives the peer of an identity, made on first use.
func (m *Mesh) peer(id ID) *peer {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.mu.peers[id]
	if p == nil {
		p = &peer{id: id, handler: m.cfg.Handler}
		m.mu.peers[id] = p
	}
	return p
}

func (m *Mesh) lookup(id ID) *peer {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.peers[id]
}

// Send queues a payload for a peer. It never blocks. It reports false, and the
// payload is lost, when no link is up or too much waits already. The payload is
// the mesh's from then on.
func (m *Mesh) Send(to ID, class Class, payload []byte) bool {
	p := m.lookup(to)
	return p != nil && len(payload) <= m.cfg.MaxPayload && p.send(class, payload)
}

// Heard gives the time since the last byte of a valid frame from a peer, a very
// long one when its link is down.
func (m *Mesh) Heard(id ID) time.Duration {
	if p := m.lookup(id); p != nil {
		return p.silence(m.cfg.Clock())
	}
	return forever
}

// Encrypted reports whether a peer's link is up, and over TLS in both directions.
func (m *Mesh) Encrypted(id ID) bool {
	p := m.lookup(id)
	return p != nil && p.encrypted()
}

// UpdateSelf tells all peers that what Config.Self gives has changed. ID and
// incarnation must be the same.
func (m *Mesh) UpdateSelf() {
	m.helloVersion.Add(1)
	m.mu.Lock()
	peers := slices.Collect(maps.Values(m.mu.peers))
	m.mu.Unlock()
	for _, p := range peers {
		p.wake()
	}
}

// Peers gives those whose links are up.
func (m *Mesh) Peers() []Hello {
	m.mu.Lock()
	peers := slices.Collect(maps.Values(m.mu.peers))
	m.mu.Unlock()
	var up []Hello
	for _, p := range peers {
		if h, ok := p.live(); ok {
			up = append(up, h)
		}
	}
	return up
}

// Refusals returns why there is no link to an address, where a person has to set
// something right.
func (m *Mesh) Refusals() map[string]string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.mu.refusals)
}

// refused notes how an attempt to dial ended; nil: it succeeded.
func (m *Mesh) noteDialResult(addr string, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err != nil && severity(err) >= slog.LevelWarn {
		m.mu.refusals[addr] = reason(err)
	} else {
		delete(m.mu.refusals, addr)
	}
}

// Half returns the peers with a connection in one direction only: those that made
// it, and those to which this node made it.
func (m *Mesh) Half() (in, out []Hello) {
	m.mu.Lock()
	peers := slices.Collect(maps.Values(m.mu.peers))
	m.mu.Unlock()
	for _, p := range peers {
		p.mu.Lock()
		switch {
		case p.in != nil && p.out == nil:
			in = append(in, p.in.hello)
		case p.in == nil && p.out != nil:
			out = append(out, p.out.hello)
		}
		p.mu.Unlock()
	}
	return in, out
}

// Open makes a connection of its own to a peer whose link is up. The peer's
// Handler is given the other end with the same kind, which must not be empty.
// The caller closes it.
func (m *Mesh) Open(ctx context.Context, to ID, kind string) (net.Conn, error) {
	p := m.lookup(to)
	if p == nil {
		return nil, fmt.Errorf("open a stream to %d: no such peer", to)
	}
	addr, secure, ok := p.dialed()
	if !ok {
		return nil, fmt.Errorf("open a stream to %d: its link is down", to)
	}
	hello, c, err := m.connect(ctx, addr, kind, secure)
	if err != nil {
		return nil, fmt.Errorf("open a stream to %s: %w", addr, err)
	}
	if hello.ID != to {
		_ = c.Close()
		return nil, fmt.Errorf("open a stream to %s: another node answers there", addr)
	}
	return c, nil
}
