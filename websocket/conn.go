package websocket

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/gobwas/ws"

	"github.com/quorate/quorate/sslcontext"
)

// inBuffer takes the headers of messages and small ones whole. What is larger is read past it.
const readBufferSize = 512

// closeTime is how long Close waits for space in the socket's buffer.
const closeTimeout = 50 * time.Millisecond

var (
	errClosed  = errors.New("the WebSocket is closed")
	errNotUTF8 = errors.New("WebSocket: a text message is not UTF-8; other bytes need a binary message")
)

// Conn is the open connection. Reads return what messages carry, one after the other,
// whatever their borders are; each Write is a message: text if it is UTF-8, else binary.
type Conn struct {
	net.Conn

	protocol string
	binary   bool // all that is sent is

	// Of the reader.
	in     *bufio.Reader
	state  ws.State
	left   int64 // bytes of the present frame
	mask   [4]byte
	offset int
	isText bool // the present message is
	text   textChecker

	out struct {
		sync.Mutex
		closed bool // a close frame was sent, or a write has failed
	}
}

func newConn(raw net.Conn, protocol string) *Conn {
	return &Conn{Conn: raw, protocol: protocol, in: bufio.NewReaderSize(raw, readBufferSize)}
}

// Protocol returns the subprotocol that was agreed on, "" if the client asked for none.
func (c *Conn) Protocol() string { return c.protocol }

// Binary has everything sent as binary, for a protocol that wants it so. It is called before the first Write.
func (c *Conn) Binary() { c.binary = true }

// Established is passed on to the connection below, if it wants to know.
func (c *Conn) Established() {
	if e, ok := c.Conn.(interface{ Established() }); ok {
		e.Established()
	}
}

// TLS returns what the connection below has of TLS, nil if it has none.
func (c *Conn) TLS() *tls.ConnectionState { return sslcontext.StateOf(c.Conn) }

// Read reads from the messages of the client. It answers pings, and returns [io.EOF] when the
// client has closed.
func (c *Conn) Read(p []byte) (int, error) {
	for c.left == 0 {
		if err := c.next(); err != nil {
			return 0, err
		}
	}
	n, err := c.in.Read(p[:min(int64(len(p)), c.left)])
	ws.Cipher(p[:n], c.mask, c.offset)
	c.offset += n
	c.left -= int64(n)
	if err := c.checkText(p[:n]); err != nil {
		return 0, err
	}
	return n, err
}

// checkText fails the connection if the bytes that were just read make a text message invalid.
func (c *Conn) checkText(p []byte) error {
	if !c.isText || c.text.accepts(p, c.left == 0 && !c.state.Fragmented()) {
		return nil
	}
	return errors.Join(errNotUTF8, c.close(ws.StatusInvalidFramePayloadData))
}

// next reads up to the payload of the next frame that carries data.
func (c *Conn) next() error {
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
	return c.checkText(nil) // an empty frame may end the message
}

// control answers a ping or the client's farewell.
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
	case err != nil && !errors.Is(err, errClosed): // we may have said farewell before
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

// CloseWrite says farewell. The client answers it and closes, so what it still sends can be
// read until then.
func (c *Conn) CloseWrite() error { return c.close(ws.StatusNormalClosure) }

// Close sends a Close frame if none was sent yet, and closes the connection [RFC 6455 7.1.2]. It omits the
// frame if a write is under way or the client does not read.
func (c *Conn) Close() error {
	if c.out.TryLock() {
		if !c.out.closed && c.SetWriteDeadline(time.Now().Add(closeTimeout)) == nil {
			_, _ = c.Conn.Write(appendFrame(nil, ws.OpClose, ws.NewCloseFrameBody(ws.StatusNormalClosure, ""))) // the client may have gone
		}
		c.out.closed = true
		c.out.Unlock()
	}
	return c.Conn.Close()
}

func (c *Conn) close(code ws.StatusCode) error {
	return c.send(ws.OpClose, ws.NewCloseFrameBody(code, ""))
}

// frames are lent while they are written.
var framePool = sync.Pool{New: func() any { return new([]byte) }}

// mostKept is the size up to which a frame's memory is used again.
const maxPooledFrame = 128 << 10

// send writes one frame with one call, since a header that travels alone costs a packet.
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
	defer c.out.Unlock()
	if c.out.closed {
		return errClosed
	}
	_, err := c.Conn.Write(frame)
	c.out.closed = op == ws.OpClose || err != nil
	return err
}

// An appender is a slice as an [io.Writer].
type appender []byte

func (a *appender) Write(p []byte) (int, error) {
	*a = append(*a, p...)
	return len(p), nil
}

func appendFrame(b []byte, op ws.OpCode, payload []byte) []byte {
	a := appender(b)
	_ = ws.WriteHeader(&a, ws.Header{Fin: true, OpCode: op, Length: int64(len(payload))}) // it cannot fail
	return append(a, payload...)
}
