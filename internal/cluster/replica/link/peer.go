package link

import (
	"bufio"
	"errors"
	"fmt"
	"maps"
	"math"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
)

const forever = time.Duration(math.MaxInt64)

// A peer is another node and its connections, at most one in each direction.
type peer struct {
	id      ID
	handler Handler

	calls sync.Mutex // held during Up and Down, to keep them in order, and while in or out changes

	mu  sync.Mutex
	in  *inbound
	out *outbound
	up  bool
}

// attachIn attaches a connection that the peer dialed. Any earlier inbound connection is dead, even
// if the local kernel has not noticed, and is closed.
func (p *peer) attachIn(in *inbound) {
	p.calls.Lock()
	defer p.calls.Unlock()
	p.mu.Lock()
	old := p.in
	p.mu.Unlock()
	if old != nil {
		p.dropLocked(old, net.ErrClosed)
	}
	p.mu.Lock()
	p.in = in
	p.mu.Unlock()
	p.joinLocked()
}

// attachOut attaches a connection that this node dialed. It returns false if the peer already has
// one.
func (p *peer) attachOut(out *outbound) bool {
	p.calls.Lock()
	defer p.calls.Unlock()
	p.mu.Lock()
	if p.out != nil {
		p.mu.Unlock()
		return false
	}
	p.out = out
	p.mu.Unlock()
	p.joinLocked()
	return true
}

// joinLocked calls Up once both directions are attached. p.calls must be held.
func (p *peer) joinLocked() {
	p.reviewLocked() // a Review may have missed the connection between its handshake and now
	p.mu.Lock()
	up := !p.up && p.in != nil && p.out != nil && p.in.hello.Incarnation == p.out.hello.Incarnation
	stale := !p.up && p.in != nil && p.out != nil && !up
	if up {
		p.up = true
	}
	in, out := p.in, p.out
	p.mu.Unlock()
	switch {
	case up:
		p.handler.Up(in.hello)
		in.up.Store(true)
	case stale: // one connection belongs to an earlier incarnation of the peer
		if in.hello.Incarnation < out.hello.Incarnation {
			p.dropLocked(in, net.ErrClosed)
		} else {
			p.dropLocked(out, net.ErrClosed)
		}
	}
}

// Drop closes the link to a peer. The dialers connect again, unless Handler.Admit refuses the peer.
func (m *Mesh) Drop(id ID, reason error) {
	if p := m.lookup(id); p != nil {
		p.drop(nil, reason)
	}
}

// Review closes the connections of the peers that Handler.Admit no longer accepts.
func (m *Mesh) Review() {
	m.mu.Lock()
	peers, streams := slices.Collect(maps.Values(m.mu.peers)), maps.Clone(m.mu.streams)
	m.mu.Unlock()
	for c, peer := range streams {
		if m.cfg.Handler.Admit(peer) != nil {
			_ = c.Close()
		}
	}
	for _, p := range peers {
		p.calls.Lock()
		p.reviewLocked()
		p.calls.Unlock()
	}
}

// reviewLocked checks each direction, because two nodes may have claimed the same ID. p.calls must be held.
func (p *peer) reviewLocked() {
	if in := p.in; in != nil {
		if err := p.handler.Admit(in.hello); err != nil {
			p.dropLocked(in, err)
		}
	}
	if out := p.out; out != nil {
		if err := p.handler.Admit(out.hello); err != nil {
			p.dropLocked(out, err)
		}
	}
}

// drop closes a connection. If the link was up, it also closes the other direction and calls Down.
// If which is nil, drop closes both. A connection that has been replaced does not affect the link.
func (p *peer) drop(which any, err error) {
	p.calls.Lock()
	defer p.calls.Unlock()
	p.dropLocked(which, err)
}

func (p *peer) dropLocked(which any, err error) {
	p.mu.Lock()
	in, out, wasUp := p.in, p.out, p.up
	switch c := which.(type) {
	case *inbound:
		_ = c.conn.Close()
		if p.in != c {
			p.mu.Unlock()
			return
		}
	case *outbound:
		c.close()
		if p.out != c {
			p.mu.Unlock()
			return
		}
	}
	if wasUp || which == nil {
		p.in, p.out, p.up = nil, nil, false
	} else if in == which {
		p.in, out = nil, nil
	} else {
		p.out, in = nil, nil
	}
	p.mu.Unlock()
	if in != nil {
		in.up.Store(false)
		_ = in.conn.Close()
	}
	if out != nil {
		out.close()
	}
	if wasUp {
		p.handler.Down(p.id, err)
	}
}

func (p *peer) send(c Class, data payload) bool {
	p.mu.Lock()
	out, up := p.out, p.up
	p.mu.Unlock()
	return up && out.send(c, data)
}

// wake makes the outbound writer check for data to send.
func (p *peer) wake() {
	p.mu.Lock()
	out := p.out
	p.mu.Unlock()
	if out != nil {
		out.queue.signal()
	}
}

func (p *peer) live() (Hello, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.up {
		return Hello{}, false
	}
	return p.in.hello, true
}

// dialed returns the address of the outbound connection, and its mode.
func (p *peer) dialed() (addr string, how mode, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.up {
		return "", "", false
	}
	return p.out.addr, p.out.conn.mode, true
}

func (p *peer) silence(now time.Duration) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.up {
		return forever
	}
	return now - time.Duration(p.in.lastFrame.Load())
}

// An inbound is a connection that the peer dialed. This node only reads from it.
type inbound struct {
	m         *Mesh
	hello     Hello // updated by the reading goroutine, under both of the peer's locks
	conn      *conn
	frames    frameReader
	lastFrame atomic.Int64 // time on the mesh's running clock
	up        atomic.Bool  // Up was called
}

// readAhead is the read buffer size. It holds many small frames. It is less than a TLS record, so larger
// fragments are read directly into their payload.
const readAhead = 2 << 10

func newInbound(m *Mesh, hello Hello, c *conn) *inbound {
	in := &inbound{m: m, hello: hello, conn: c}
	in.frames = frameReader{r: bufio.NewReaderSize(in, readAhead), max: m.cfg.MaxPayload}
	in.lastFrame.Store(int64(m.running.now()))
	return in
}

// Read fails if nothing arrives within Config.Silence.
func (in *inbound) Read(p []byte) (int, error) { return timing.Read(in.conn, p, in.m.cfg.Silence) }

// next reads a frame.
func (in *inbound) next() (Class, []byte, error) {
	class, payload, err := in.frames.next()
	if err == nil {
		in.lastFrame.Store(int64(in.m.running.now()))
	}
	return class, payload, err
}

// first waits for the keep-alive frame that starts every connection.
func (in *inbound) first() error {
	_, payload, err := in.next()
	if err == nil && payload != nil {
		err = fmt.Errorf("%w: payload before the first keep-alive", ErrFrame)
	}
	return err
}

// read passes payloads to the handler until the connection breaks. When a payload arrives, the link
// is up or has only just gone down. This holds because a peer sends no payload before it has
// received this node's first frame, and this node writes that frame only after it has attached its
// outbound connection.
func (in *inbound) read(p *peer) error {
	for {
		class, payload, err := in.next()
		switch {
		case err != nil:
			return err
		case payload == nil:
		case class == helloFrame:
			if err := in.updateHello(p, payload); err != nil {
				return err
			}
		case !in.up.Load():
			return errHalf
		default:
			in.m.cfg.Handler.Receive(p.id, class, payload)
		}
	}
}

var errHalf = errors.New("the connection in the other direction broke")

// updateHello handles a changed hello from the peer.
func (in *inbound) updateHello(p *peer, payload []byte) error {
	_, h, err := in.m.openBlock(payload, in.conn, "D")
	if err != nil {
		return err
	}
	if h.ID != p.id || h.Incarnation != in.hello.Incarnation {
		return fmt.Errorf("%w: the peer changed its identity", ErrFrame)
	}
	if err := in.m.admit(h); err != nil {
		return err
	}
	p.calls.Lock()
	defer p.calls.Unlock()
	p.mu.Lock()
	in.hello = h
	p.mu.Unlock()
	if u, ok := p.handler.(Updater); ok && in.up.Load() {
		u.Update(h)
	}
	return nil
}
