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

	"github.com/quorate/quorate/internal/base/logging"
	"github.com/quorate/quorate/internal/base/timing"
)

// A Mesh holds one node's links to all other nodes. Create it with New, then call Listen, and then
// call Run once.
type Mesh struct {
	cfg     Config
	running runningClock

	mu struct {
		sync.Mutex
		listener net.Listener
		ctx      context.Context // Run's context; nil before Run
		addrs    []string
		dialers  map[string]*dialer
		refusals map[string]string // connection errors that an operator must fix, by address
		peers    map[ID]*peer
		streams  map[*conn]Hello // that Handler.Stream is serving
		halfOpen *list.List      // connections in the handshake (net.Conn), oldest first
	}
	failures     logging.Limiter[string] // failed handshakes, by reason
	helloVersion atomic.Uint64           // number of UpdateSelf calls
	wg           sync.WaitGroup
}

// New returns a mesh that is not yet listening or running.
func New(cfg Config) *Mesh {
	m := &Mesh{cfg: cfg.withDefaults()}
	m.running.source = m.cfg.Clock
	m.mu.dialers = make(map[string]*dialer)
	m.mu.refusals = make(map[string]string)
	m.failures = logging.Limiter[string]{Burst: 1, Every: failureLogEvery, MaxKinds: maxFailureReasons}
	m.mu.peers = make(map[ID]*peer)
	m.mu.streams = make(map[*conn]Hello)
	m.mu.halfOpen = list.New()
	return m
}

// Listen opens the port that peers connect to and returns its address.
func (m *Mesh) Listen() (net.Addr, error) {
	l, err := m.cfg.Network.Listen(m.cfg.Bind)
	if err != nil {
		return nil, fmt.Errorf("listen for replication connections on %s: %w", m.cfg.Bind, err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.listener = l
	return l.Addr(), nil
}

// Run accepts and dials connections until ctx is done. When it returns, all goroutines of the mesh
// have exited and all connections are closed. It returns an error only if the listener fails.
func (m *Mesh) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer m.failures.Close()
	defer m.wg.Wait()
	defer func() {
		m.mu.Lock() // SetPeers may have seen a live context, and must start its dialers before the wait
		defer m.mu.Unlock()
		cancel()
	}()
	m.mu.Lock()
	l := m.mu.listener
	if l == nil {
		m.mu.Unlock()
		return errors.New("link: Run called before Listen")
	}
	m.mu.ctx = ctx
	m.dialLocked()
	m.mu.Unlock()
	m.wg.Go(func() { m.running.run(ctx) })
	defer context.AfterFunc(ctx, func() { m.shut(l) })()
	for {
		c, err := l.Accept()
		if err != nil {
			if ctx.Err() != nil {
				return nil
			}
			if temporary(err) && timing.Sleep(ctx, m.cfg.Retry[0]) == nil {
				continue
			}
			m.shut(l)
			return fmt.Errorf("accept replication connections on %s: %w", l.Addr(), err)
		}
		m.wg.Go(func() { m.accepted(ctx, c) })
	}
}

// temporary reports whether Accept should be retried, for example after a bad connection or when
// file descriptors run out.
func temporary(err error) bool { return !errors.Is(err, net.ErrClosed) }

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
		p.drop(nil, errors.New("this node is closing its replication connections"))
	}
}

// accepted handles an incoming connection until it closes.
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
		m.serveStream(peer, kind, c)
		return
	}
	if err := setUserTimeout(raw); err != nil {
		_ = c.Close()
		m.logFailure(c, err)
		return
	}
	m.receive(ctx, peer, c)
}

// serveStream passes a stream to the handler, where a Review can close it.
func (m *Mesh) serveStream(peer Hello, kind string, c *conn) {
	m.mu.Lock()
	m.mu.streams[c] = peer
	m.mu.Unlock()
	if m.cfg.Handler.Admit(peer) == nil { // a Review may have missed the connection
		m.cfg.Handler.Stream(peer, kind, c)
	} else {
		_ = c.Close()
	}
	m.mu.Lock()
	delete(m.mu.streams, c)
	m.mu.Unlock()
}

// begin registers an incoming handshake. If there are too many, it closes the oldest.
func (m *Mesh) begin(c net.Conn) *list.Element {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.halfOpen.Len() >= m.cfg.HalfOpen {
		oldest := m.mu.halfOpen.Remove(m.mu.halfOpen.Front()) // now, or a burst would close the same one again
		_ = oldest.(net.Conn).Close()
	}
	if m.mu.ctx != nil && m.mu.ctx.Err() != nil {
		_ = c.Close()
	}
	return m.mu.halfOpen.PushBack(c)
}

const (
	failureLogEvery   = time.Minute // minimum interval between log lines for one reason
	maxFailureReasons = 32          // number of distinct reasons that are tracked
)

// logFailure logs a failed incoming handshake. A new reason is logged at once, and a repeated
// reason once a minute. A connection from this node to itself is not logged, because the list of
// peers may contain this node's address under another name.
func (m *Mesh) logFailure(c net.Conn, err error) {
	if errors.Is(err, errSelf) {
		return
	}
	remote, text := c.RemoteAddr(), reason(err)
	write := func(_ string, count uint64) {
		m.cfg.Log.Warn("Rejected a replication connection", "remote", remote, "reason", text, "count", count)
	}
	if m.failures.Allow(text, 1, write) {
		write(text, 1)
	}
}

// receive reads from an accepted connection until it breaks. The connection is attached to its peer
// only after the first frame has arrived. A peer that already has a connection to this node closes
// the duplicate without sending a frame, so a duplicate never replaces the working connection.
func (m *Mesh) receive(ctx context.Context, hello Hello, c *conn) {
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
		err = errors.New("this node is closing its replication connections")
	}
	p.drop(in, err)
}

// peer returns the peer with the given ID, and creates it on first use.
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

// Send queues a payload for a peer and takes ownership of it. Send never blocks. It drops the
// payload and returns false if the link is down, the queue is full, or the payload exceeds
// MaxPayload.
func (m *Mesh) Send(to ID, class Class, payload []byte) bool {
	return m.SendParts(to, class, payload, nil)
}

// SendParts is like Send for the concatenation of head and rest. It only reads the slices, so
// several payloads may share them.
func (m *Mesh) SendParts(to ID, class Class, head []byte, rest [][]byte) bool {
	p, data := m.lookup(to), newPayload(head, rest)
	return p != nil && data.size <= m.cfg.MaxPayload && p.send(class, data)
}

// Heard returns the time for which this process has run since the last valid frame from a peer, or the
// maximum duration if the link is down.
func (m *Mesh) Heard(id ID) time.Duration {
	if p := m.lookup(id); p != nil {
		return p.silence(m.running.now())
	}
	return forever
}

// UpdateSelf sends all peers the new results of Config.Self and Config.Papers. The ID and the incarnation must not
// change.
func (m *Mesh) UpdateSelf() {
	m.helloVersion.Add(1)
	m.mu.Lock()
	peers := slices.Collect(maps.Values(m.mu.peers))
	m.mu.Unlock()
	for _, p := range peers {
		p.wake()
	}
}

// Peers returns the peers whose links are up.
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

// Refusals returns the connection errors that an operator must fix, by address.
func (m *Mesh) Refusals() map[string]string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.mu.refusals)
}

// noteDialResult records the result of a dial attempt. err is nil on success.
func (m *Mesh) noteDialResult(addr string, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err != nil && severity(err) >= slog.LevelWarn {
		m.mu.refusals[addr] = reason(err)
	} else {
		delete(m.mu.refusals, addr)
	}
}

// Half returns the peers that are connected in only one direction: in lists those that dialed this
// node, and out those that this node dialed.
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

// Open opens a separate connection to a peer whose link is up. The peer's Handler.Stream receives
// the other end and the kind, which must not be empty. The caller must close the connection.
func (m *Mesh) Open(ctx context.Context, to ID, kind string) (net.Conn, error) {
	p := m.lookup(to)
	if p == nil {
		return nil, fmt.Errorf("open a stream to %d: no such peer", to)
	}
	addr, how, ok := p.dialed()
	if !ok {
		return nil, fmt.Errorf("open a stream to %d: the replication connection is down", to)
	}
	hello, c, err := m.connect(ctx, addr, kind, how)
	if err != nil {
		return nil, fmt.Errorf("open a stream to %s: %w", addr, err)
	}
	if hello.ID != to {
		_ = c.Close()
		return nil, fmt.Errorf("open a stream to %s: a different node answered at that address", addr)
	}
	return c, nil
}
