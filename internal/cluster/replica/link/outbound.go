package link

import (
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/base/platform"
	"github.com/quorate/quorate/internal/base/timing"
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
	conn  *conn
	raw   syscall.RawConn // nil on an in-memory network
	queue *queue

	mu           sync.Mutex // held during a write; senders only use TryLock
	frames       []byte     // frames that must be encrypted next
	records      []byte     // encrypted bytes that must be written before them
	helloVersion uint64     // version of this node's hello that the peer has
	active       bool       // data was written since the last keep-alive check

	once sync.Once
	done chan struct{}
}

// newOutbound returns a connection whose first frame is a keep-alive.
func newOutbound(m *Mesh, hello Hello, addr string, c *conn, helloVersion uint64) *outbound {
	o := &outbound{m: m, hello: hello, addr: addr, conn: c, helloVersion: helloVersion, queue: newQueue(m.cfg.QueueBytes), done: make(chan struct{})}
	o.frames = appendFrame(make([]byte, 0, 4<<10), keepAliveFrame, 0, nil)
	if socket, ok := c.socket.Conn.(*net.TCPConn); ok {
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
	if len(o.records) > 0 || o.helloVersion != o.m.helloVersion.Load() || o.queue.size() > maxDirect {
		return false
	}
	if o.encrypt() != nil {
		return false
	}
	if n := platform.TryWrite(o.raw, o.records); n > 0 {
		o.records, o.active = o.records[:copy(o.records, o.records[n:])], true
	}
	return len(o.records) == 0
}

// encrypt moves the next frames to records. After an error, every later call fails too. o.mu must be held.
func (o *outbound) encrypt() (err error) {
	if o.frames = o.queue.fill(o.frames, chunk); len(o.frames) == 0 {
		return nil
	}
	if o.records, err = o.conn.seal(o.records, o.frames); err == nil {
		o.frames = o.frames[:0]
	}
	return err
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
		o.frames = appendFrame(o.frames, helloFrame, 0, o.m.block("", o.conn, "D"))
	}
	if err := o.encrypt(); err != nil || len(o.records) == 0 {
		return false, err
	}
	unsent := o.records
	_, err := timing.UnlessSilent(o.m.cfg.Silence, func(deadline time.Time) (int, error) {
		if err := o.conn.SetWriteDeadline(deadline); err != nil {
			return 0, err
		}
		n, err := o.conn.socket.Write(unsent)
		unsent = unsent[n:]
		return 0, err // the limit is for the whole chunk
	})
	if err != nil {
		return false, err // records stays filled, so no direct write can follow a partial record
	}
	o.records, o.active = o.records[:0], true
	return true, nil
}

// checkKeepAlive adds a keep-alive frame unless data was written since the previous call.
func (o *outbound) checkKeepAlive() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.active {
		o.frames = appendFrame(o.frames, keepAliveFrame, 0, nil)
	}
	o.active = false
}
