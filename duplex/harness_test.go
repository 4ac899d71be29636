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

// A chat is a conversation of lines of text. Its client is at the other end of a pipe, in the same bubble of synctest.
type textConn struct {
	Conn[string]
	mu        sync.Mutex
	handled   []string         // what the client has said, in the order in which it was handled
	line      map[string]*Line // by the first letter
	unblock   chan struct{}    // requests that begin with "x" wait for it
	leaseLost atomic.Bool      // the lease is lost
	hungUp    atomic.Int64
	in        *bufio.Reader // of whoever reads
	client    net.Conn
	replies   *bufio.Reader
}

func newTextConn(t *testing.T) *textConn {
	server, client := net.Pipe()
	c := &textConn{client: client, replies: bufio.NewReader(client), unblock: make(chan struct{}), line: map[string]*Line{}}
	c.Init(server, &c.mu, c, c.read, Options{Leased: func() bool { return !c.leaseLost.Load() }})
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
	if strings.HasSuffix(s, "!") {
		<-c.unblock
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.handled = append(c.handled, s)
}

// said returns what was handled once nothing more happens.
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
	c.Paid++
	c.Leased = !strings.HasPrefix(*s, "free")
	c.Buf = append(append(c.Buf, *s...), '\n')
	return nil
}

func (c *textConn) Sent()   {}
func (c *textConn) HangUp() { c.hungUp.Add(1) }
