package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"time"
)

// A stompConn is a minimal STOMP 1.2 client. It assumes that receipts arrive in send order and that
// each body starts with its send time.
type stompConn struct {
	c         net.Conn
	r         *bufio.Reader
	w         *bufio.Writer
	lastFrame []byte // buffer of the most recently read frame

	sendHeaders [][]byte // start of a SEND frame up to the receipt id, one per destination
	window      int
	size        int
	bodies      *bodies
}

func dialStomp(addr, login string) (*stompConn, error) {
	c, err := dial(addr)
	if err != nil {
		return nil, err
	}
	s := &stompConn{c: c, r: bufio.NewReaderSize(c, 64<<10), w: bufio.NewWriterSize(c, 64<<10)}
	fmt.Fprintf(s.w, "CONNECT\naccept-version:1.2\nhost:/\n%s\n\x00", login)
	if err := s.w.Flush(); err != nil {
		return nil, err
	}
	f, err := s.readFrame()
	if err != nil {
		c.Close()
		return nil, err
	}
	if !bytes.HasPrefix(f, []byte("CONNECTED")) {
		c.Close()
		return nil, fmt.Errorf("%.200s", f)
	}
	return s, nil
}

// producer sets the connection up to send to the destinations with additional headers.
func (s *stompConn) producer(to []destination, headers string, window, size int) *stompConn {
	for _, d := range to {
		s.sendHeaders = append(s.sendHeaders, fmt.Appendf(nil, "SEND\ndestination:%s\npersistent:true\ncontent-length:%d\n%sreceipt:", d.stomp(), size, headers))
	}
	s.window, s.size, s.bodies = window, size, newBodies(size)
	return s
}

// stomp returns the destination's name in STOMP notation.
func (d destination) stomp() string {
	if d.topic {
		return "/topic/" + d.name
	}
	return "/queue/" + d.name
}

// readFrame returns the headers and body of the next frame, without the trailing NUL. The result is
// valid until the next call.
func (s *stompConn) readFrame() ([]byte, error) {
	for {
		b, err := s.r.ReadByte()
		if err != nil {
			return nil, err
		}
		if b != '\n' && b != '\r' {
			if err := s.r.UnreadByte(); err != nil {
				return nil, err
			}
			break
		}
	}
	// Bodies may contain NUL bytes, so use content-length if it is present.
	head := s.lastFrame[:0]
	length := -1
	for {
		line, err := s.r.ReadSlice('\n')
		if err != nil {
			return nil, err
		}
		head = append(head, line...)
		if v, ok := bytes.CutPrefix(line, []byte("content-length:")); ok {
			length, err = strconv.Atoi(string(bytes.TrimSpace(v)))
			if err != nil {
				return nil, err
			}
		}
		if len(bytes.TrimRight(line, "\r\n")) == 0 {
			break
		}
	}
	if length < 0 {
		body, err := s.r.ReadBytes(0)
		if err != nil {
			return nil, err
		}
		s.lastFrame = append(head, body...)
		return s.lastFrame[:len(s.lastFrame)-1], nil
	}
	n := len(head)
	s.lastFrame = slices.Grow(head, length+1)[:n+length+1]
	_, err := io.ReadFull(s.r, s.lastFrame[n:])
	return s.lastFrame[:n+length], err
}

// Send pipelines messages, at most window unconfirmed.
func (s *stompConn) Send(q *quota, lat *latencies) error {
	slots := make(chan struct{}, s.window)
	sent := make(chan time.Time, s.window)
	done := make(chan error, 1)
	go func() { done <- s.readReceipts(sent, slots, lat) }()
	err := s.sendAll(q, sent, slots, done)
	close(sent)
	if err != nil {
		s.c.Close() // also stops readReceipts
		return errors.Join(err, <-done)
	}
	return <-done
}

// readReceipts reads one receipt per sent message until the sent channel is closed.
func (s *stompConn) readReceipts(sent <-chan time.Time, slots <-chan struct{}, lat *latencies) error {
	var ds []time.Duration
	for at := range sent {
		f, err := s.readFrame()
		if err == nil && !bytes.HasPrefix(f, []byte("RECEIPT")) {
			err = fmt.Errorf("%.300s", f)
		}
		if err != nil {
			s.c.Close()
			return err
		}
		ds = append(ds, time.Since(at))
		<-slots
	}
	lat.add(ds)
	return nil
}

func (s *stompConn) sendAll(q *quota, sent chan<- time.Time, slots chan<- struct{}, done chan error) error {
	for i := 0; ; i++ {
		select {
		case slots <- struct{}{}:
		default:
			if err := s.w.Flush(); err != nil {
				return err
			}
			select {
			case slots <- struct{}{}:
			case err := <-done:
				done <- nil
				return err
			}
		}
		now, ok := q.take()
		if !ok {
			return s.w.Flush()
		}
		sent <- now
		s.writeSend(i, now)
		if s.window == 1 || q.ahead() {
			if err := s.w.Flush(); err != nil {
				return err
			}
		}
	}
}

// writeSend buffers one SEND frame. The next flush reports any write error.
func (s *stompConn) writeSend(i int, now time.Time) {
	b := append(s.w.AvailableBuffer(), s.sendHeaders[i%len(s.sendHeaders)]...)
	b = strconv.AppendInt(b, int64(i), 10)
	_, _ = s.w.Write(append(b, "\n\n"...))
	_, _ = s.w.Write(s.bodies.next(now))
	_ = s.w.WriteByte(0)
}

// subscribe subscribes to the queues with individual acknowledgement.
func (s *stompConn) subscribe(queues []string, headers string) error {
	for i, q := range queues {
		fmt.Fprintf(s.w, "SUBSCRIBE\nid:%d\ndestination:/queue/%s\nack:client-individual\n%s\n\x00", i, q, headers)
	}
	return s.w.Flush()
}

// subscribeDurable subscribes to a topic and waits until the subscription exists.
func (s *stompConn) subscribeDurable(topic, headers string) error {
	fmt.Fprintf(s.w, "SUBSCRIBE\nid:0\ndestination:/topic/%s\nack:client-individual\nreceipt:there\n%s\n\x00", topic, headers)
	if err := s.w.Flush(); err != nil {
		return err
	}
	f, err := s.readFrame()
	if err == nil && !bytes.HasPrefix(f, []byte("RECEIPT")) {
		err = fmt.Errorf("%.300s", f)
	}
	return err
}

// drained reports whether the read buffer holds no further frame. It discards the newlines that
// follow a frame.
func (s *stompConn) drained() bool {
	for s.r.Buffered() > 0 {
		b, err := s.r.Peek(1)
		if err != nil || b[0] != '\n' {
			return false
		}
		_, _ = s.r.Discard(1)
	}
	return true
}

// Receive acknowledges messages until the tally is complete. It then waits for the receipt of a
// DISCONNECT, which shows that the broker has processed all earlier frames.
func (s *stompConn) Receive(t *tally, lat *latencies) error {
	if err := receiveUntilComplete(s.c, t, lat, s.receiveAll); err != nil {
		return err
	}
	return s.disconnect()
}

func (s *stompConn) receiveAll(t *tally) ([]time.Duration, error) {
	var ds []time.Duration
	for !t.finished() {
		f, err := s.readFrame()
		if err != nil {
			return ds, err
		}
		if !bytes.HasPrefix(f, []byte("MESSAGE")) {
			return ds, fmt.Errorf("%.300s", f)
		}
		at := bytes.Index(f, []byte("\n\n"))
		sent := stampOf(f[at+2:])
		ds = sent.appendAge(ds)
		if t.delay > 0 {
			<-time.After(t.delay)
		}
		s.acknowledge(f[:at+1], t.reject)
		if t.delay > 0 || s.drained() {
			if err := s.w.Flush(); err != nil {
				return ds, err
			}
		}
		t.add(sent)
	}
	return ds, nil
}

// acknowledge buffers an ACK for the message with the given headers, or a NACK if refuse is true.
func (s *stompConn) acknowledge(head []byte, refuse bool) {
	word := "ACK\nid:"
	if refuse {
		word = "NACK\nid:"
	}
	_, id, _ := bytes.Cut(head, []byte("\nack:"))
	id, _, _ = bytes.Cut(id, []byte("\n"))
	b := append(s.w.AvailableBuffer(), word...)
	_, _ = s.w.Write(append(append(b, id...), "\n\n\x00"...))
}

// disconnect sends DISCONNECT and discards frames until the receipt arrives.
func (s *stompConn) disconnect() error {
	fmt.Fprintf(s.w, "DISCONNECT\nreceipt:end\n\n\x00")
	if err := s.w.Flush(); err != nil {
		return err
	}
	for {
		f, err := s.readFrame()
		if err != nil {
			return fmt.Errorf("close the consumer: %w", err)
		}
		if bytes.HasPrefix(f, []byte("RECEIPT")) {
			return nil
		}
	}
}

func (s *stompConn) Close() { s.c.Close() }
