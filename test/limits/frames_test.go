//go:build linux

package limits

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/testkit/wire"
)

// A protocol connects a client. Every client takes STOMP frames, which the other protocols translate.
type protocol struct {
	name    string
	dial    func(address string, timeout time.Duration, headers ...string) (*wire.Conn, error)
	headers []string
}

var (
	viaSTOMP    = protocol{"STOMP", wire.Dial, nil}
	viaSTOMP11  = protocol{"STOMP 1.1", wire.Dial, []string{"accept-version", "1.1"}}
	viaOpenWire = protocol{"OpenWire", wire.DialOpenWire, nil}
	viaAMQP     = protocol{"AMQP", wire.DialAMQP, nil}
)

// A client writes frames in batches, so that the node's time per operation hardly depends on the client's speed.
type client struct {
	n        *node
	conn     *wire.Conn
	messages []*wire.Frame // received, and not taken yet
}

// batchFrames is the number of frames after which a client waits for a receipt.
const batchFrames = 200

func (n *node) client(via protocol) *client {
	login := []string{"heart-beat", wire.NoHeartBeats, "client-id", fmt.Sprint("c", len(n.conns))}
	conn, err := via.dial(n.address, time.Minute, append(login, via.headers...)...)
	check(n.t, err)
	n.conns = append(n.conns, conn)
	return &client{n: n, conn: conn}
}

// read reads one frame, and reports whether it is a receipt.
func (c *client) read() bool {
	check(c.n.t, c.conn.SetReadDeadline(time.Now().Add(time.Minute)))
	f, err := c.conn.Read()
	check(c.n.t, err)
	switch f.Command {
	case "MESSAGE":
		c.messages = append(c.messages, f)
	case "ERROR":
		c.n.t.Fatalf("the node refuses a request: %v %s", f.Headers, f.Body)
	}
	return f.Command == "RECEIPT"
}

// each sends count frames, and waits until the node has handled them.
func (c *client) each(count int, command string, body []byte, headers func(i int) []string) {
	var batch []byte
	for i := range count {
		if (i+1)%batchFrames != 0 && i+1 < count {
			batch = wire.Append(batch, command, body, headers(i)...)
			continue
		}
		_, err := c.conn.Conn.Write(wire.Append(batch, command, body, append(headers(i), "receipt", "r")...))
		check(c.n.t, err)
		for batch = batch[:0]; !c.read(); {
		}
	}
}

// do is each for frames without a body. It replaces each # in the headers by the number of the frame.
func (c *client) do(count int, command string, headers ...string) {
	c.each(count, command, nil, func(i int) []string { return numbered(i, headers...) })
}

// send sends persistent messages of 100 bytes. See do for the destination and the headers.
func (c *client) send(count int, destination string, headers ...string) {
	headers = append(headers, "destination", destination, "persistent", "true")
	c.each(count, "SEND", make([]byte, 100), func(i int) []string { return numbered(i, headers...) })
}

// subscribe adds consumers that acknowledge each message separately. See do for the destination and the headers.
func (c *client) subscribe(count int, destination string, prefetch int, headers ...string) {
	c.do(count, "SUBSCRIBE", append(headers, "id", "#", "destination", destination, "ack", "client-individual", "activemq.prefetchSize", fmt.Sprint(prefetch))...)
}

// take returns the next messages.
func (c *client) take(count int) []*wire.Frame {
	for len(c.messages) < count {
		c.read()
	}
	taken := c.messages[:count:count]
	c.messages = c.messages[count:]
	return taken
}

func (c *client) ack(messages []*wire.Frame, headers ...string) {
	c.each(len(messages), "ACK", nil, func(i int) []string {
		h := messages[i].Headers
		return slices.Concat(headers, []string{"id", h["ack"], "message-id", h["message-id"], "subscription", h["subscription"]})
	})
}

// consume takes and acknowledges messages, step at a time.
func (c *client) consume(count, step int) {
	for ; count > 0; count -= step {
		c.ack(c.take(min(count, step)))
	}
}

// crowd adds consumers as subscribe does, on as many connections as every protocol needs for them.
func (n *node) crowd(via protocol, count int, destination string, prefetch int, headers ...string) (all []*client) {
	const perConnection = 500
	for ; count > 0; count -= perConnection {
		c := n.client(via)
		c.subscribe(min(count, perConnection), destination, prefetch, headers...)
		all = append(all, c)
	}
	return all
}

func shuffled[T any](all []T) []T {
	rand.New(rand.NewPCG(1, 0)).Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}
