package duplex

import (
	"bufio"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// A textConn is a connection with a line-based text protocol. Its client is at the other end of a
// pipe, in the same synctest bubble.
type textConn struct {
	Conn[string]
	mu        sync.Mutex
	handled   []string         // requests in the order in which they were handled
	line      map[string]*Line // keyed by the first letter of the request
	unblock   chan struct{}    // requests that end with "!" block until it is closed
	leaseLost atomic.Bool      // makes Options.Leased return false
	hungUp    atomic.Int64
	in        *bufio.Reader // used by the current reader
	client    net.Conn
	replies   *bufio.Reader
}

type loggedConn struct{ net.Conn }

func (loggedConn) Fault(error) {}

func newTextConn(t *testing.T) *textConn {
	return newTextConnOver(t, func(server net.Conn) net.Conn { return loggedConn{server} })
}

func newTextConnOver(t *testing.T, wrap func(net.Conn) net.Conn) *textConn {
	server, client := net.Pipe()
	c := &textConn{client: client, replies: bufio.NewReader(client), unblock: make(chan struct{}), line: map[string]*Line{}}
	c.Init(wrap(server), &c.mu, c, c.read, Options{Leased: func() bool { return !c.leaseLost.Load() }})
	c.in = bufio.NewReader(&c.Conn)
	c.Work.Go(c.read)
	t.Cleanup(func() {
		client.Close()
		c.End(nil)
		c.CleanUp()
	})
	return c
}

func (c *textConn) read() {
	reader := c.Turns.Reader()
	for {
		s, err := c.in.ReadString('\n')
		if err != nil {
			c.Answer(func() {})
			c.End(err)
			return
		}
		s = strings.TrimSuffix(s, "\n")
		c.mu.Lock()
		l := c.line[s[:1]]
		if l == nil {
			l = new(Line)
			c.line[s[:1]] = l
		}
		c.mu.Unlock()
		c.Turns.Do(l, len(s), func() { c.handle(s) })
		if c.Turns.Reader() != reader {
			return
		}
	}
}

func (c *textConn) handle(s string) {
	if s == "panic" {
		panic("a fault of the protocol")
	}
	if strings.HasSuffix(s, "!") {
		<-c.unblock
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.handled = append(c.handled, s)
}

// handledSoFar waits until all goroutines are blocked, and returns the handled requests.
func (c *textConn) handledSoFar() string {
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	return strings.Join(c.handled, " ")
}

func (c *textConn) send(t *testing.T, lines ...string) {
	t.Helper()
	for _, s := range lines {
		if _, err := c.client.Write([]byte(s + "\n")); err != nil {
			t.Fatal(err)
		}
	}
}

func (c *textConn) receive(t *testing.T) string {
	t.Helper()
	s, err := c.replies.ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSuffix(s, "\n")
}

func (c *textConn) Encode(s *string) error {
	if *s == "panic" {
		panic("a fault of the protocol")
	}
	c.Paid++
	c.Leased = !strings.HasPrefix(*s, "free")
	c.Buf = append(append(c.Buf, *s...), '\n')
	return nil
}

func (c *textConn) Confirms(s *string) bool { return strings.HasPrefix(*s, "ok") }

func (c *textConn) Sent()   {}
func (c *textConn) HangUp() { c.hungUp.Add(1) }
