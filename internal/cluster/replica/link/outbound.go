package link

import (
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/base/platform"
)

const (
	// chunk is the size of one write in bytes. It bounds the amount of data that an urgent frame
	// has to wait for.
	chunk = 128 << 10
	// maxDirect is the largest number of queued bytes that a sender writes to the socket itself.
	maxDirect = 8 << 10
)

// An outbound is a connection that this node dialed. This node only writes to it.
type outbound struct {
	m     *Mesh
	hello Hello
	addr  string
	conn  net.Conn
	raw   syscall.RawConn // nil unless conn is a plain socket
	queue *queue

	mu           sync.Mutex // held during a write; senders only use TryLock
	buf          []byte     // frames that must be written next
	helloVersion uint64     // version of this node's hello that the peer has
	active       bool       // data was written since the last keep-alive check

	once sync.Once
	done chan struct{}
}

// newOutbound returns a connection whose first frame is a keep-alive.
func newOutbound(m *Mesh, hello Hello, addr string, c net.Conn, helloVersion uint64) *outbound {
	o := &outbound{m: m, hello: hello, addr: addr, conn: c, helloVersion: helloVersion, queue: newQueue(m.cfg.QueueBytes), done: make(chan struct{})}
	o.buf = appendFrame(make([]byte, 0, 4<<10), keepAliveFrame, 0, nil)
	if socket, ok := c.(*net.TCPConn); ok {
		if raw, err := socket.SyscallConn(); err == nil { // otherwise the first write reports the error
			o.raw = raw
		}
	}
	return o
}

func (o *outbound) close() {
	o.once.Do(func() {
		_ = o.conn.Close()
		close(o.done)
	})
}

// send queues a payload, or returns false if its class is full. It never blocks.
func (o *outbound) send(c Class, p payload) bool {
	if !o.queue.put(c, p) {
		return false
	}
	if !o.writeDirectly() {
		o.queue.signal()
	}
	return true
}

// writeDirectly writes a short queue to an idle socket, so that a single request does not wait for
// the writer goroutine to be scheduled. It returns false if the writer goroutine has work left. That
// goroutine also handles a full socket and all errors.
func (o *outbound) writeDirectly() bool {
	if o.raw == nil || !o.mu.TryLock() {
		return false
	}
	defer o.mu.Unlock()
	if len(o.buf) > 0 || o.helloVersion != o.m.helloVersion.Load() || o.queue.size() > maxDirect {
		return false
	}
	o.buf = o.queue.fill(o.buf, chunk)
	if n := platform.TryWrite(o.raw, o.buf); n > 0 {
		o.buf, o.active = o.buf[:copy(o.buf, o.buf[n:])], true
	}
	return len(o.buf) == 0
}

// write sends the queued payloads until the connection breaks. While the queue is empty, it sends a
// keep-alive frame at least every Config.KeepAlive.
func (o *outbound) write() error {
	keepAlive := time.NewTicker(o.m.cfg.KeepAlive / 2)
	defer keepAlive.Stop()
	for {
		if wrote, err := o.writeChunk(); err != nil {
			return err
		} else if wrote {
			continue
		}
		select {
		case <-o.queue.wake:
		case <-keepAlive.C:
			o.checkKeepAlive()
		case <-o.done:
			return net.ErrClosed
		}
	}
}

// writeChunk writes the next frames, and reports whether there were any.
func (o *outbound) writeChunk() (bool, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if n := o.m.helloVersion.Load(); n != o.helloVersion {
		o.helloVersion = n
		o.buf = appendFrame(o.buf, helloFrame, 0, appendHello(appendText(nil, ""), o.m.cfg.Self()))
	}
	if o.buf = o.queue.fill(o.buf, chunk); len(o.buf) == 0 {
		return false, nil
	}
	if err := o.conn.SetWriteDeadline(time.Now().Add(o.m.cfg.Silence)); err != nil {
		return false, err
	}
	if _, err := o.conn.Write(o.buf); err != nil {
		return false, err // buf stays filled, so no direct write can follow a partial frame
	}
	o.buf, o.active = o.buf[:0], true
	return true, nil
}

// checkKeepAlive adds a keep-alive frame unless data was written since the previous call.
func (o *outbound) checkKeepAlive() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.active {
		o.buf = appendFrame(o.buf, keepAliveFrame, 0, nil)
	}
	o.active = false
}
