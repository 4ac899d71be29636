package websocket

import (
	"bytes"
	"errors"
	"io"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/gobwas/ws"
)

// The result must not depend on where a message is split.
func FuzzTextChecker(f *testing.F) {
	for _, s := range []string{"grüße 😀", "\xff", "a\xc3", "\xed\xa0\x80", "\xf0\x9f\x98", "\xc0\x80", "€\x80"} {
		for size := range uint8(4) {
			f.Add([]byte(s), size)
		}
	}
	f.Fuzz(func(t *testing.T, text []byte, size uint8) {
		var frames appender
		op := ws.OpText
		for piece := range slices.Chunk(text, int(size)+1) {
			_ = ws.WriteFrame(&frames, ws.MaskFrame(ws.NewFrame(op, false, piece))) // an appender never fails
			op = ws.OpContinuation
		}
		_ = ws.WriteFrame(&frames, ws.MaskFrame(ws.NewFrame(op, true, nil)))
		c := newConn(&recorder{}, "")
		c.in.Reset(bytes.NewReader(frames))
		read, err := io.ReadAll(c)
		if ok := err == nil && bytes.Equal(read, text); ok != utf8.Valid(text) {
			t.Errorf("%q in pieces of %d bytes is valid: %t", text, int(size)+1, ok)
		}
	})
}

func TestCloseCodes(t *testing.T) {
	text := func(fin bool, s string) ws.Frame { return ws.NewFrame(ws.OpText, fin, []byte(s)) }
	more := func(s string) ws.Frame { return ws.NewFrame(ws.OpContinuation, true, []byte(s)) }
	for name, c := range map[string]struct {
		frames []ws.Frame
		read   string
		want   ws.StatusCode
	}{
		"invalid text":         {[]ws.Frame{text(true, "a\xff")}, "", ws.StatusInvalidFramePayloadData},
		"invalid continuation": {[]ws.Frame{text(false, "a"), more("\xff")}, "a", ws.StatusInvalidFramePayloadData},
		"truncated character":  {[]ws.Frame{text(false, "\xc3"), more("")}, "\xc3", ws.StatusInvalidFramePayloadData},
		"split character":      {[]ws.Frame{text(false, "\xc3"), more("\xbc"), ws.NewCloseFrame(nil)}, "ü", ws.StatusNormalClosure},
		"binary":               {[]ws.Frame{ws.NewBinaryFrame([]byte("\xff")), ws.NewCloseFrame(nil)}, "\xff", ws.StatusNormalClosure},
		"invalid close reason": {[]ws.Frame{ws.NewCloseFrame([]byte("\x03\xe8\xff"))}, "", ws.StatusInvalidFramePayloadData},
	} {
		t.Run(name, func(t *testing.T) {
			client, server, _ := open(t, Options{}, ws.Dialer{})
			go func() {
				var all appender
				for _, f := range c.frames {
					_ = ws.WriteFrame(&all, ws.MaskFrame(f)) // an appender never fails
				}
				_, _ = client.Write(all) // the server may close first
			}()
			read := make(chan string, 1)
			go func() {
				b, err := io.ReadAll(server)
				if errors.Is(err, errNotUTF8) == (c.want == ws.StatusNormalClosure) {
					t.Errorf("Read ended with %v", err)
				}
				read <- string(b)
			}()
			op, payload := readFrame(t, client)
			if code, _ := ws.ParseCloseFrameData([]byte(payload)); op != ws.OpClose || code != c.want {
				t.Errorf("got opcode %v with status %d, want a Close frame with %d", op, code, c.want)
			}
			if got := <-read; got != c.read {
				t.Errorf("the protocol reads %q, want %q", got, c.read)
			}
		})
	}
}

func TestProtocolFamily(t *testing.T) {
	o := Options{Protocols: []string{"stomp", "mqtt", "mqtt*"}}
	for want, requested := range map[string][]string{"mqttv3.1.1": {"soap", "mqttv3.1.1"}, "mqttv5": {"mqttv5"}, "mqtt": {"mqttv5", "mqtt"}} {
		if _, _, got := open(t, o, ws.Dialer{Protocols: requested}); got != want {
			t.Errorf("requested %q, got %q, want %q", requested, got, want)
		}
	}
}

// A recorder is a connection that records its output.
type recorder struct {
	net.Conn
	written appender
	closed  bool
}

func (r *recorder) Write(p []byte) (int, error)      { return r.written.Write(p) }
func (r *recorder) SetWriteDeadline(time.Time) error { return nil }
func (r *recorder) Close() error                     { r.closed = true; return nil }

func TestCloseSendsOneCloseFrame(t *testing.T) {
	for _, half := range []bool{false, true} {
		raw := &recorder{}
		c := newConn(raw, "")
		if half {
			if err := c.CloseWrite(); err != nil {
				t.Fatal(err)
			}
		}
		if err := c.Close(); err != nil || !raw.closed || string(raw.written) != "\x88\x02\x03\xe8" {
			t.Errorf("Close writes %q and returns %v", raw.written, err)
		}
	}
}

func TestCloseDoesNotWaitForClient(t *testing.T) {
	_, server, _ := open(t, Options{}, ws.Dialer{}) // the client never reads
	if err := server.Close(); err != nil {
		t.Error(err)
	}
}

// A hookedConn calls a function at the end of each write.
type hookedConn struct {
	recorder
	written func()
}

func (c *hookedConn) SetReadDeadline(time.Time) error { return nil }

func (c *hookedConn) Write(p []byte) (int, error) {
	defer c.written()
	return c.recorder.Write(p)
}

func TestCloseFrameFollowsRunningWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		raw := &hookedConn{}
		c := newConn(raw, "")
		raw.written = func() { c.Close() }
		if _, err := c.Write([]byte("a")); err != nil || !raw.closed || string(raw.recorder.written) != "\x81\x01a\x88\x02\x03\xe8" {
			t.Errorf("the client receives %q, and Write returns %v", raw.recorder.written, err)
		}
	})
}
