package websocket

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"

	"github.com/quorate/quorate/internal/protocol/duplex"
	"github.com/quorate/quorate/internal/security/sslcontext"
)

// readBufferSize is large enough for frame headers and small messages. Larger reads bypass the
// buffer.
const readBufferSize = 512

// closeTimeout is how long Close waits for space in the socket's buffer.
const closeTimeout = 50 * time.Millisecond

// writeGrace is how long a write may continue after Close.
const writeGrace = time.Second

var (
	errClosed  = errors.New("the WebSocket is closed")
	errNotUTF8 = errors.New("WebSocket: a text message is not valid UTF-8; send binary data in a binary message")
)

// Conn is an open WebSocket connection. Read returns the message payloads as one byte stream,
// without message boundaries. Each Write sends one message: a text message if the data is valid
// UTF-8, and a binary message otherwise.
type Conn struct {
	net.Conn

	protocol string
	binary   bool // send all messages as binary

	// State of the reader.
	in     *bufio.Reader
	state  ws.State
	left   int64 // unread bytes of the current frame
	mask   [4]byte
	offset int
	isText bool              // the current message is a text message
	text   wsutil.UTF8Reader // reads and validates the payload of a text message [RFC 6455 8.1]

	closing atomic.Bool
	out     struct {
		sync.Mutex
		closed bool // a close frame was sent, or a write has failed
	}
}

func newConn(raw net.Conn, protocol string) *Conn {
	c := &Conn{Conn: raw, protocol: protocol, in: bufio.NewReaderSize(raw, readBufferSize)}
	c.text.Source = payloadReader{c}
	return c
}

// Protocol returns the negotiated subprotocol, or "" if the client requested none.
func (c *Conn) Protocol() string { return c.protocol }

// Binary makes the connection send only binary messages, for protocols that require them. Call it
// before the first Write.
func (c *Conn) Binary() { c.binary = true }

// Established calls Established on the underlying connection, if it has that method.
func (c *Conn) Established() {
	if e, ok := c.Conn.(interface{ Established() }); ok {
		e.Established()
	}
}

// Fault passes an error on to the underlying connection, if that connection logs errors.
func (c *Conn) Fault(err error) {
	if f, ok := c.Conn.(interface{ Fault(error) }); ok {
		f.Fault(err)
	}
}

// PeerClosed calls PeerClosed on the underlying connection, if it has that method.
func (c *Conn) PeerClosed() bool {
	p, ok := c.Conn.(interface{ PeerClosed() bool })
	return ok && p.PeerClosed()
}

// SetDismisser calls SetDismisser on the underlying connection, if it has that method.
func (c *Conn) SetDismisser(d duplex.Dismisser) {
	if s, ok := c.Conn.(interface{ SetDismisser(duplex.Dismisser) }); ok {
		s.SetDismisser(d)
	}
}

// TLS returns the TLS state of the underlying connection, or nil if it does not use TLS.
func (c *Conn) TLS() *tls.ConnectionState { return sslcontext.StateOf(c.Conn) }

// Read reads payload data from the client. It replies to pings, and returns [io.EOF] after the
// client's Close frame.
func (c *Conn) Read(p []byte) (int, error) {
	for c.left == 0 {
		if err := c.next(); err != nil {
			return 0, err
		}
	}
	if !c.isText {
		return payloadReader{c}.Read(p)
	}
	n, err := c.text.Read(p)
	if errors.Is(err, wsutil.ErrInvalidUTF8) || c.endsInsideCharacter() {
		return 0, c.refuseText()
	}
	return n, err
}

// A payloadReader reads and unmasks the rest of a connection's current frame.
type payloadReader struct{ c *Conn }

func (r payloadReader) Read(p []byte) (int, error) {
	c := r.c
	n, err := c.in.Read(p[:min(int64(len(p)), c.left)])
	ws.Cipher(p[:n], c.mask, c.offset)
	c.offset += n
	c.left -= int64(n)
	return n, err
}

// endsInsideCharacter reports whether a text message has ended with a part of a character.
func (c *Conn) endsInsideCharacter() bool {
	ended := c.left == 0 && !c.state.Fragmented()
	return ended && !c.text.Valid()
}

// refuseText fails the connection because a text message is not valid UTF-8.
func (c *Conn) refuseText() error {
	return errors.Join(errNotUTF8, c.close(ws.StatusInvalidFramePayloadData))
}

// next reads the header of the next frame. It handles a control frame completely, and leaves the
// payload of a data frame to Read.
func (c *Conn) next() error {
	if err := c.awaitHeader(); err != nil {
		return err
	}
	h, err := ws.ReadHeader(c.in)
	if err != nil {
		return err
	}
	if err := ws.CheckHeader(h, c.state|ws.StateServerSide); err != nil {
		return errors.Join(fmt.Errorf("WebSocket: %w", err), c.close(ws.StatusProtocolError))
	}
	if h.OpCode.IsControl() {
		return c.control(h)
	}
	c.state = c.state.Clear(ws.StateFragmented)
	if !h.Fin {
		c.state = c.state.Set(ws.StateFragmented)
	}
	c.left, c.mask, c.offset = h.Length, h.Mask, 0
	if h.OpCode != ws.OpContinuation {
		c.isText = h.OpCode == ws.OpText
	}
	if c.endsInsideCharacter() { // an empty frame may end the message
		return c.refuseText()
	}
	return nil
}

// awaitHeader buffers the next header, and the payload of a control frame. A Read that has timed out thus has consumed
// nothing, and can be repeated [RFC 6455 §5.2].
func (c *Conn) awaitHeader() error {
	start, err := c.in.Peek(2)
	if err != nil {
		return err
	}
	if masked := start[1]&0x80 != 0; !masked {
		return nil // next refuses the frame
	}
	size, length := 6, int(start[1]&0x7f)
	switch {
	case length == 126:
		size += 2
	case length == 127:
		size += 8
	case ws.OpCode(start[0] & 0x0f).IsControl():
		size += length
	}
	_, err = c.in.Peek(size)
	return err
}

// control replies to a Ping or Close frame.
func (c *Conn) control(h ws.Header) error {
	payload := make([]byte, h.Length)
	if _, err := io.ReadFull(c.in, payload); err != nil {
		return err
	}
	ws.Cipher(payload, h.Mask, 0)
	var err error
	switch h.OpCode {
	case ws.OpPing:
		err = c.send(ws.OpPong, payload)
	case ws.OpClose:
		if len(payload) > 2 && !utf8.Valid(payload[2:]) {
			return errors.Join(errNotUTF8, c.close(ws.StatusInvalidFramePayloadData))
		}
		err = c.close(ws.StatusNormalClosure)
	}
	switch {
	case err != nil && !errors.Is(err, errClosed): // the server may have sent its Close frame first
		return err
	case h.OpCode == ws.OpClose:
		return io.EOF
	}
	return nil
}

// Write sends p as one message.
func (c *Conn) Write(p []byte) (int, error) {
	op := ws.OpText
	if c.binary || !utf8.Valid(p) {
		op = ws.OpBinary
	}
	if err := c.send(op, p); err != nil {
		return 0, err
	}
	return len(p), nil
}

// WriteParts is like Write for the concatenation of parts, but does not copy them. It writes at most
// step bytes at a time, and reports each write.
func (c *Conn) WriteParts(parts [][]byte, step int, written func(n int)) error {
	header := ws.Header{Fin: true, OpCode: ws.OpText}
	for _, p := range parts {
		if header.Length += int64(len(p)); c.binary || !utf8.Valid(p) {
			header.OpCode = ws.OpBinary
		}
	}
	c.out.Lock()
	defer c.unlock()
	if c.out.closed {
		return errClosed
	}
	err := ws.WriteHeader(c.Conn, header)
	for _, p := range parts {
		for n := 0; len(p) > 0 && err == nil; p = p[n:] {
			n, err = c.Conn.Write(p[:min(len(p), step)])
			written(n)
		}
	}
	c.out.closed = err != nil
	return err
}

// CloseWrite sends a Close frame. Reading remains possible until the client replies with its own
// Close frame.
func (c *Conn) CloseWrite() error { return c.close(ws.StatusNormalClosure) }

// Close sends a Close frame if none was sent yet, and closes the connection [RFC 6455 7.1.2]. If a write is
// in progress, Close returns at once, and the frame follows that write. A client that does not read gets no frame.
func (c *Conn) Close() error {
	c.closing.Store(true)
	if c.out.TryLock() {
		return c.finish()
	}
	time.AfterFunc(writeGrace, func() { c.Conn.Close() })
	return c.SetReadDeadline(time.Now())
}

// unlock ends a write, and completes a Close that was called meanwhile.
func (c *Conn) unlock() {
	if c.out.Unlock(); c.closing.Load() && c.out.TryLock() {
		_ = c.finish() // Close has already returned
	}
}

// finish writes the Close frame and closes the connection. It releases out.
func (c *Conn) finish() error {
	defer c.out.Unlock()
	frame := appendFrame(nil, ws.OpClose, ws.NewCloseFrameBody(ws.StatusNormalClosure, ""))
	for try := 0; try < 2 && !c.out.closed; try++ { // on a busy machine, the deadline can pass before the write begins
		_ = c.SetWriteDeadline(time.Now().Add(closeTimeout)) // after an error, the write fails too
		n, err := c.Conn.Write(frame)
		frame, c.out.closed = frame[n:], !errors.Is(err, os.ErrDeadlineExceeded)
	}
	c.out.closed = true
	return c.Conn.Close()
}

func (c *Conn) close(code ws.StatusCode) error {
	return c.send(ws.OpClose, ws.NewCloseFrameBody(code, ""))
}

// framePool holds buffers for outgoing frames.
var framePool = sync.Pool{New: func() any { return new([]byte) }}

// maxPooledFrame is the capacity of the largest buffer that is returned to framePool.
const maxPooledFrame = 128 << 10

// send writes one frame with a single call, because a separately written header costs an extra
// packet.
func (c *Conn) send(op ws.OpCode, payload []byte) error {
	buf := framePool.Get().(*[]byte)
	frame := appendFrame((*buf)[:0], op, payload)
	defer func() {
		if cap(frame) <= maxPooledFrame {
			*buf = frame
			framePool.Put(buf)
		}
	}()
	c.out.Lock()
	defer c.unlock()
	if c.out.closed {
		return errClosed
	}
	_, err := c.Conn.Write(frame)
	c.out.closed = op == ws.OpClose || err != nil
	return err
}

// An appender is an [io.Writer] that appends to a slice.
type appender []byte

func (a *appender) Write(p []byte) (int, error) {
	*a = append(*a, p...)
	return len(p), nil
}

func appendFrame(b []byte, op ws.OpCode, payload []byte) []byte {
	a := appender(b)
	_ = ws.WriteHeader(&a, ws.Header{Fin: true, OpCode: op, Length: int64(len(payload))}) // an appender never fails
	return append(a, payload...)
}
