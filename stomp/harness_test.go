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

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/stomp/frame"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/wal"
)

// A soloLog is a single-node log. Its goroutine applies proposals in order, unless the test pauses
// it or makes the proposals fail.
type soloLog struct {
	st *store.Store
	mu struct {
		sync.Mutex
		waiting []proposal
		entries map[wal.Index][]byte
		last    wal.Index
		held    bool
		lost    bool
		closed  bool
	}
	wake sync.Cond
	done chan struct{}
}

type proposal struct {
	batch []byte
	done  func(any, error)
}

func newSoloLog(st *store.Store) *soloLog {
	l := &soloLog{st: st, done: make(chan struct{})}
	l.wake.L = &l.mu
	l.mu.entries = make(map[wal.Index][]byte)
	go l.apply()
	return l
}

func (l *soloLog) Propose(batch []byte, done func(any, error)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.waiting = append(l.mu.waiting, proposal{batch, done})
	l.wake.Broadcast()
}

func (l *soloLog) Entry(i wal.Index) ([]byte, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.entries[i], nil
}

func (l *soloLog) apply() {
	defer close(l.done)
	for {
		l.mu.Lock()
		for !l.mu.closed && (len(l.mu.waiting) == 0 || l.mu.held) {
			l.wake.Wait()
		}
		if l.mu.closed {
			l.mu.Unlock()
			return
		}
		p, lost := l.mu.waiting[0], l.mu.lost
		l.mu.waiting = l.mu.waiting[1:]
		if lost {
			l.mu.Unlock()
			p.done(nil, store.ErrUnknown)
			continue
		}
		l.mu.last++
		i := l.mu.last
		l.mu.entries[i] = p.batch
		l.mu.Unlock()
		res := l.st.Apply(i, 1, 0, p.batch)
		p.done(res, nil)
		l.st.Settle(i, 1, nil)
	}
}

// set pauses proposals if held is true, and fails them with an unknown outcome if lost is true.
func (l *soloLog) set(held, lost bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.held, l.mu.lost = held, lost
	l.wake.Broadcast()
}

func (l *soloLog) close() {
	l.mu.Lock()
	l.mu.closed = true
	l.wake.Broadcast()
	l.mu.Unlock()
	<-l.done
}

// A testServer is a broker with an in-memory store and a STOMP listener.
type testServer struct {
	t       testing.TB
	log     *soloLog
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
			h.serving.Go(func() { h.ended <- Serve(ctx, c, h.broker, h.opt) })
		}
	})
	t.Cleanup(func() {
		h.port.Close()
		h.log.set(false, true)
		cancel()
	})
	return h
}

// newUnlistenedServer is like newTestServer without the listener. Clients connect with the serve
// method.
func newUnlistenedServer(t testing.TB, limits broker.Limits, change func(*Options)) *testServer {
	t.Helper()
	st, err := store.Open("store", store.Options{FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	h := &testServer{t: t, log: newSoloLog(st), opt: Options{Server: "Quorate/test", IDPrefix: "ID:test"}, ended: make(chan error, 100000)}
	st.SetLog(h.log)
	if change != nil {
		change(&h.opt)
	}
	started := make(chan error, 1)
	var b store.Batch
	b.Reign(1, 1, 1)
	st.Propose(&b, func(_ store.Result, err error) { started <- err })
	if err := <-started; err != nil {
		t.Fatal(err)
	}
	h.broker = broker.New(broker.Config{Name: "test", Store: st, Limits: limits})
	ctx, cancel := context.WithCancel(context.Background())
	if err := h.broker.Start(ctx); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		h.log.set(false, true)
		cancel()
		h.broker.Stop(broker.ErrUnknown)
		h.serving.Wait()
		h.log.close()
		st.Close()
	})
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
