package defects

import (
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/wire"
)

// A client is a connection to one node.
type client struct {
	*wire.Client
	s *fixture
}

func (s *fixture) connect(n *proc.Node, headers ...string) *client {
	s.Helper()
	var c *wire.Client
	s.until(n.Name+" accepts a client", func() (ok bool) {
		var err error
		c, err = wire.DialClient(n.Stomp, headers...)
		return err == nil
	})
	s.Cleanup(c.Close)
	return &client{c, s}
}

// do sends a frame and waits for its receipt.
func (c *client) do(command, body string, headers ...string) {
	c.s.Helper()
	c.s.must(c.Do(c.s.ctx, command, []byte(body), headers...))
}

// post sends a frame without waiting for a receipt.
func (c *client) post(command, body string, headers ...string) {
	c.s.Helper()
	c.s.must(c.Post(command, []byte(body), headers...))
}

// send sends persistent messages and waits for the receipt of each.
func (c *client) send(destination string, bodies ...string) {
	c.s.Helper()
	for _, b := range bodies {
		c.do("SEND", b, "destination", destination, "persistent", "true")
	}
}

// sendBatch sends persistent messages and waits only for the last receipt, which confirms all of
// them.
func (c *client) sendBatch(destination string, bodies ...string) {
	c.s.Helper()
	for _, b := range bodies[:len(bodies)-1] {
		c.post("SEND", b, "destination", destination, "persistent", "true")
	}
	c.send(destination, bodies[len(bodies)-1])
}

// subscribe creates a subscription with client-individual acknowledgement.
func (c *client) subscribe(id, destination string, headers ...string) {
	c.s.Helper()
	c.do("SUBSCRIBE", "", append([]string{"id", id, "destination", destination, "ack", "client-individual"}, headers...)...)
}

// take receives and acknowledges n messages. It waits for the receipt of the last acknowledgement,
// which confirms all of them.
func (c *client) take(id string, n int) []string {
	c.s.Helper()
	var bodies []string
	for i := range n {
		f, err := c.Next(c.s.ctx, id)
		c.s.must(err)
		if i < n-1 {
			c.post("ACK", "", "id", f.Headers["ack"])
		} else {
			c.do("ACK", "", "id", f.Headers["ack"])
		}
		bodies = append(bodies, string(f.Body))
	}
	return bodies
}

// waitClosed waits until the broker closes the connection.
func (c *client) waitClosed() {
	c.s.Helper()
	begin := time.Now()
	if c.Ended(c.s.ctx) == nil {
		c.s.Fatalf("the connection is still open after %v", time.Since(begin))
	}
}

// browse returns the bodies of all messages in a queue.
func (s *fixture) browse(n *proc.Node, queue string) []string {
	s.Helper()
	c := s.connect(n)
	defer c.Close()
	c.do("SUBSCRIBE", "", "id", "b", "destination", queue, "browser", "true", "ack", "auto")
	var bodies []string
	for {
		f, err := c.Next(s.ctx, "b")
		s.must(err)
		if f.Headers["browser"] == "end" {
			return bodies
		}
		bodies = append(bodies, string(f.Body))
	}
}

// wantContents checks that a queue contains exactly the given bodies.
func (s *fixture) wantContents(n *proc.Node, queue string, want ...string) {
	s.Helper()
	got := s.browse(n, queue)
	if !slices.Equal(got, want) {
		s.Errorf("%s at %s holds %d messages, %.300q; want %d, %.300q", queue, n.Name, len(got), got, len(want), want)
	}
}

// numbered returns n numbered bodies.
func numbered(n int) []string {
	bodies := make([]string, n)
	for i := range bodies {
		bodies[i] = fmt.Sprintf("%04d", i)
	}
	return bodies
}
