package released

import (
	"strconv"

	"github.com/quorate/quorate/internal/testkit/wire"
)

// A stompClient fails the test on any error.
type stompClient struct {
	*wire.Client
	s             *scene
	subscriptions int
}

// stomp connects a client, which disconnects at the end of the scene.
func (s *scene) stomp(headers ...string) *stompClient {
	s.Helper()
	c := &stompClient{Client: must(wire.DialClient(s.node.Stomp, append(headers, "heart-beat", wire.NoHeartBeats)...))(s), s: s}
	s.Cleanup(c.leave)
	return c
}

func (c *stompClient) leave() { c.Leave(c.s.ctx) }

func (c *stompClient) do(command, body string, headers ...string) {
	c.s.Helper()
	ok(c.s, c.Do(c.s.ctx, command, []byte(body), headers...))
}

func (c *stompClient) send(destination, body string, headers ...string) {
	c.s.Helper()
	c.do("SEND", body, append([]string{"destination", destination, "persistent", "true"}, headers...)...)
}

func (c *stompClient) sendAll(destination string, bodies ...string) {
	c.s.Helper()
	for _, body := range bodies {
		c.send(destination, body)
	}
}

// subscribe returns the id of a new subscription. The headers take precedence over the defaults.
func (c *stompClient) subscribe(destination string, headers ...string) string {
	c.s.Helper()
	c.subscriptions++
	id := strconv.Itoa(c.subscriptions)
	c.do("SUBSCRIBE", "", append(headers, "id", id, "destination", destination, "ack", "client-individual")...)
	return id
}

func (c *stompClient) next(subscription string) *wire.Frame {
	c.s.Helper()
	return must(c.Next(c.s.ctx, subscription))(c.s)
}

// consume receives and acknowledges messages with these bodies, in this order.
func (c *stompClient) consume(subscription string, want ...string) {
	c.s.Helper()
	for i, body := range want {
		f := c.next(subscription)
		c.s.equal("message "+strconv.Itoa(i+1), string(f.Body), body)
		c.do("ACK", "", "id", f.Headers["ack"])
	}
}

// drain consumes a queue, which must hold exactly these bodies.
func (c *stompClient) drain(queue string, want ...string) {
	c.s.Helper()
	id := c.subscribe(queue)
	c.consume(id, want...)
	c.do("UNSUBSCRIBE", "", "id", id)
	c.holds(queue)
}

// browse returns the messages of a queue, without the headers that depend on the subscription.
func (c *stompClient) browse(queue string) (frames []*wire.Frame) {
	c.s.Helper()
	id := c.subscribe(queue, "browser", "true", "ack", "auto")
	for f := c.next(id); f.Headers["browser"] != "end"; f = c.next(id) {
		delete(f.Headers, "subscription")
		delete(f.Headers, "ack")
		frames = append(frames, f)
	}
	c.do("UNSUBSCRIBE", "", "id", id)
	return frames
}

// holds browses a queue, which must hold exactly these bodies.
func (c *stompClient) holds(queue string, want ...string) []*wire.Frame {
	c.s.Helper()
	frames := c.browse(queue)
	var got []string
	for _, f := range frames {
		got = append(got, string(f.Body))
	}
	c.s.equal(queue, got, want)
	return frames
}
