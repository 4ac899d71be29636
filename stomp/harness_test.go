package stomp

import (
	"context"
	"fmt"
	"net"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/internal/testkit/solo"
	"github.com/quorate/quorate/stomp/frame"
)

// A testServer is a broker with an in-memory store and a STOMP listener.
type testServer struct {
	t       testing.TB
	log     *solo.Node
	broker  *broker.Broker
	opt     Options
	port    net.Listener
	serving sync.WaitGroup
	ended   chan error // receives the result of each Serve call
	mu      sync.Mutex
	open    []net.Conn
}

func newTestServer(t testing.TB, limits broker.Limits, change func(*Options)) *testServer {
	t.Helper()
	h := newUnlistenedServer(t, limits, change)
	ctx, cancel := context.WithCancel(context.Background())
	var err error
	if h.port, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}
	h.serving.Go(func() {
		for {
			c, err := h.port.Accept()
			if err != nil {
				return
			}
			h.mu.Lock()
			h.open = append(h.open, c)
			h.mu.Unlock()
			h.serving.Go(func() { h.ended <- Serve(ctx, c, h.log.Clients(), h.opt) })
		}
	})
	t.Cleanup(func() {
		h.port.Close()
		h.log.Hold(false, true)
		cancel()
	})
	return h
}

// newUnlistenedServer is like newTestServer without the listener. Clients connect with the serve
// method.
func newUnlistenedServer(t testing.TB, limits broker.Limits, change func(*Options)) *testServer {
	t.Helper()
	h := &testServer{t: t, opt: Options{Server: "Quorate/test", IDPrefix: "ID:test"}, ended: make(chan error, 100000)}
	if change != nil {
		change(&h.opt)
	}
	t.Cleanup(h.serving.Wait) // after the node has stopped
	h.log = solo.Start(t, broker.Config{Limits: limits})
	h.broker = h.log.Broker
	return h
}

// cut closes every connection.
func (h *testServer) cut() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, c := range h.open {
		c.Close()
	}
	h.open = nil
}

// A peer is a raw client connection that records the identifiers in received messages.
type peer struct {
	t testing.TB
	net.Conn
	r        *frame.Reader
	acks     []string
	ids      []string
	replyTos []string // reply-to
}

func (h *testServer) dial() *peer {
	h.t.Helper()
	c, err := net.Dial("tcp", h.port.Addr().String())
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() { c.Close() })
	return &peer{t: h.t, Conn: c, r: frame.NewReader(c)}
}

// login connects with version 1.2.
func (h *testServer) login(headers ...string) *peer {
	h.t.Helper()
	c := h.dial()
	c.send("CONNECT\naccept-version:1.2\n" + strings.Join(append(headers, ""), "\n") + "\n^@")
	c.want("CONNECTED")
	return c
}

// send writes s. "^@" stands for NUL. "${ack1}", "${id1}" and "${to1}" stand for the ack,
// message-id and reply-to headers of the first MESSAGE.
func (c *peer) send(s string) {
	c.t.Helper()
	s = strings.ReplaceAll(s, "^@", "\x00")
	for i := range c.acks {
		s = strings.ReplaceAll(s, fmt.Sprintf("${ack%d}", i+1), c.acks[i])
		s = strings.ReplaceAll(s, fmt.Sprintf("${id%d}", i+1), c.ids[i])
		s = strings.ReplaceAll(s, fmt.Sprintf("${to%d}", i+1), c.replyTos[i])
	}
	c.SetWriteDeadline(time.Now().Add(2 * time.Minute))
	if _, err := c.Write([]byte(s)); err != nil {
		c.t.Fatalf("send %.60q: %v", s, err)
	}
}

func (c *peer) read() (*frame.Frame, error) {
	c.SetReadDeadline(time.Now().Add(2 * time.Minute))
	f, err := c.r.Read()
	if err != nil {
		return nil, err
	}
	switch f.Command {
	case frame.Connected:
		switch f.Value("version") {
		case "1.0":
			c.r.SetVersion(frame.V10)
		case "1.1":
			c.r.SetVersion(frame.V11)
		case "1.2":
			c.r.SetVersion(frame.V12)
		}
	case frame.Message:
		esc := strings.NewReplacer(`\`, `\\`, ":", `\c`) // escaped for use in a STOMP 1.2 frame
		c.acks = append(c.acks, esc.Replace(f.Value("ack")))
		c.ids = append(c.ids, f.Value("message-id"))
		c.replyTos = append(c.replyTos, esc.Replace(f.Value("reply-to")))
	}
	return f, nil
}

func (c *peer) want(command string) *frame.Frame {
	c.t.Helper()
	f, err := c.read()
	if err != nil {
		c.t.Fatalf("waiting for %s: %v", command, err)
	}
	if f.Command != command {
		c.t.Fatalf("%s instead of %s", print(f), command)
	}
	return f
}

var (
	idPattern = regexp.MustCompile(`ID:test-([0-9a-z]{11,}-)?\d+`)
	port      = regexp.MustCompile(`127.0.0.1:\d+`)
	clock     = regexp.MustCompile(`timestamp="\d+"`)
)

// print formats a frame on one line, and masks the values that differ between runs.
func print(f *frame.Frame) string {
	var b strings.Builder
	b.WriteString(f.Command)
	for _, h := range f.Headers {
		fmt.Fprintf(&b, " %s=%q", h.Name, h.Value)
	}
	if len(f.Body) > 0 {
		fmt.Fprintf(&b, " body=%q", f.Body)
	}
	text := port.ReplaceAllString(b.String(), "HOST:PORT")
	return clock.ReplaceAllString(idPattern.ReplaceAllString(text, "ID:test-N"), `timestamp="T"`)
}
