package stomp

import (
	"context"
	"fmt"
	"net"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker/master"
	frame "github.com/quorate/quorate/internal/codec/stomp"
	"github.com/quorate/quorate/internal/testkit/solo"
)

func TestMain(m *testing.M) {
	timing.Extend() // for the tests over TCP
	m.Run()
}

// A testServer is a broker with an in-memory store and a STOMP listener.
type testServer struct {
	t       testing.TB
	log     *solo.Node
	opt     Options
	address string
	ended   atomic.Int64 // number of Serve calls that have returned
}

func newTestServer(t testing.TB, limits master.Limits, change func(*Options)) *testServer {
	t.Helper()
	h := &testServer{t: t, opt: Options{Server: "Quorate/test", IDPrefix: "ID:test"}}
	if change != nil {
		change(&h.opt)
	}
	h.log = solo.Start(t, master.Config{Limits: limits})
	h.address = h.log.Serve(func(ctx context.Context, conn net.Conn) {
		_ = Serve(ctx, conn, h.log.Clients(), h.opt) // tests check only the client's view
		h.ended.Add(1)
	})
	return h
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
	c := solo.Dial(h.t, h.address)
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
	port      = regexp.MustCompile(solo.Host + `:\d+`)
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
