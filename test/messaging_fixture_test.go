package test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/wire"
)

// patience is the timeout for an event that must happen.
const patience = 2 * time.Minute

// A fixture is the environment for one half of a rule (a messaging test that runs before and after
// a failover). It holds a running broker and the record of the rule's sends and deliveries so far.
type fixture struct {
	*testing.T
	c             *proc.Cluster
	addr          string // of the node that accepts the clients
	checker       *deliveryChecker
	connOwner     testing.TB // its cleanup closes the connections
	afterFailover bool       // the master was killed or restarted since the first half
}

// wait returns a context for waiting for one expected event.
func (s *fixture) wait() context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	s.Cleanup(cancel)
	return ctx
}

// must fails the test if err is not nil.
func (s *fixture) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// equal fails the test if got differs from want.
func (s *fixture) equal(label string, got, want []string) {
	s.Helper()
	if !slices.Equal(got, want) {
		s.Fatalf("%s:\n got %v\nwant %v", label, short(got), short(want))
	}
}

// short omits the middle of a long list and truncates long bodies.
func short(list []string) []string {
	list = slices.Clone(list)
	for i, b := range list {
		list[i] = b[:min(len(b), 60)]
	}
	if len(list) <= 24 {
		return list
	}
	return append(append(list[:12:12], fmt.Sprintf("… %d more …", len(list)-24)), list[len(list)-12:]...)
}

// numbered returns prefix followed by each of the numbers from..to-1.
func numbered(prefix string, from, to int) []string {
	var list []string
	for i := from; i < to; i++ {
		list = append(list, fmt.Sprintf("%s%d", prefix, i))
	}
	return list
}

// A client is a STOMP connection that a rule uses.
type client struct {
	*wire.Client
	s    *fixture
	txs  map[string][]string // bodies sent in each open transaction
	subs int
}

// connect logs a client in. The client disconnects cleanly when the current half of the rule ends,
// so that its unacknowledged messages are available to the second half. If a fault is injected
// between the halves, the client instead stays connected until the master is killed.
func (s *fixture) connect(headers ...string) *client {
	s.Helper()
	var c *wire.Client
	var err error
	pollUntil(s.wait(), func() bool { // the client id is in use until the broker notices that its previous connection is closed
		c, err = wire.DialClient(s.addr, headers...)
		return err == nil || !strings.Contains(err.Error(), "client id")
	})
	s.must(err)
	s.connOwner.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		c.Leave(ctx)
	})
	return &client{Client: c, s: s, txs: map[string][]string{}}
}

// do sends a frame and waits for its receipt.
func (c *client) do(command, body string, headers ...string) {
	c.s.Helper()
	c.s.must(c.Do(c.s.wait(), command, []byte(body), headers...))
}

// send sends a persistent message and waits until it is confirmed.
func (c *client) send(destination, body string, headers ...string) {
	c.s.Helper()
	c.recordSend(body, headers)
	c.do("SEND", body, append([]string{"destination", destination, "persistent", "true"}, headers...)...)
}

// fill sends persistent messages and waits only for the last receipt, which confirms all of them.
func (c *client) fill(destination string, bodies []string, headers func(i int) []string) {
	c.s.Helper()
	for i, body := range bodies {
		h := []string{"destination", destination, "persistent", "true"}
		if headers != nil {
			h = append(h, headers(i)...)
		}
		c.recordSend(body, h)
		if i == len(bodies)-1 {
			c.do("SEND", body, h...)
		} else {
			c.s.must(c.Post("SEND", []byte(body), h...))
		}
	}
}

// recordSend records a body that is about to be sent.
func (c *client) recordSend(body string, headers []string) {
	if i := slices.Index(headers, "transaction"); i >= 0 {
		c.txs[headers[i+1]] = append(c.txs[headers[i+1]], body)
		return
	}
	c.s.checker.sent(body)
}

func (c *client) begin(tx string) { c.s.Helper(); c.do("BEGIN", "", "transaction", tx) }

func (c *client) commit(tx string) {
	c.s.Helper()
	c.s.checker.sent(c.txs[tx]...)
	c.do("COMMIT", "", "transaction", tx)
}

func (c *client) abort(tx string) { c.s.Helper(); c.do("ABORT", "", "transaction", tx) }

// wantError sends a frame and checks that the response is an ERROR frame that contains all of the
// words.
func (c *client) wantError(words []string, command, body string, headers ...string) {
	c.s.Helper()
	err := c.Do(c.s.wait(), command, []byte(body), headers...)
	var r *wire.Refusal
	if !errors.As(err, &r) {
		c.s.Fatalf("%s %v: %v, want an ERROR frame", command, headers, err)
	}
	for _, w := range words {
		if !strings.Contains(r.Error(), w) {
			c.s.Errorf("%s %v: %q does not contain %q", command, headers, r.Error(), w)
		}
	}
}

// A sub is a subscription of a client.
type sub struct {
	c      *client
	id     string
	reader string // identifies a topic subscriber to the deliveryChecker
}

// subscribe creates a subscription, by default with client-individual acknowledgement.
func (c *client) subscribe(destination string, headers ...string) *sub {
	c.s.Helper()
	c.subs++
	id := fmt.Sprintf("s%d", c.subs)
	h := []string{"id", id, "destination", destination}
	if !slices.Contains(headers, "ack") {
		h = append(h, "ack", "client-individual")
	}
	c.do("SUBSCRIBE", "", append(h, headers...)...)
	b := &sub{c: c, id: id}
	if strings.Contains(destination, "/topic/") {
		b.reader = fmt.Sprintf(" for %p", b)
		if i := slices.Index(headers, "activemq.subscriptionName"); i >= 0 {
			b.reader = " for " + headers[i+1]
		}
	}
	return b
}

// durable creates or resumes a durable subscription. The client must have a client-id.
func (c *client) durable(topic, name string, headers ...string) *sub {
	c.s.Helper()
	return c.subscribe(topic, append([]string{"activemq.subscriptionName", name}, headers...)...)
}

func (b *sub) unsubscribe() { b.c.s.Helper(); b.c.do("UNSUBSCRIBE", "", "id", b.id) }

// next waits for the next message and returns it.
func (b *sub) next() *wire.Frame {
	b.c.s.Helper()
	f, err := b.c.Next(b.c.s.wait(), b.id)
	b.c.s.must(err)
	if f.Headers["browser"] == "" {
		b.c.s.checker.received(f.Headers["destination"]+b.reader, f)
	}
	return f
}

// ack acknowledges a message and waits for the receipt.
func (b *sub) ack(f *wire.Frame, headers ...string) {
	b.c.s.Helper()
	b.c.do("ACK", "", append([]string{"id", f.Headers["ack"]}, headers...)...)
	if !slices.Contains(headers, "transaction") {
		b.c.s.checker.acked(f.Headers["destination"]+b.reader, f)
	}
}

// ackAndRollBack acknowledges a message in a transaction and aborts the transaction. The client
// still holds the message.
func (b *sub) ackAndRollBack(f *wire.Frame) {
	b.c.s.Helper()
	b.c.subs++
	tx := fmt.Sprintf("undo%d", b.c.subs)
	b.c.begin(tx)
	b.ack(f, "transaction", tx)
	b.c.abort(tx)
}

// nack rejects a message. The broker dead-letters the message at once, or redelivers it if the
// policy sets a redelivery delay.
func (b *sub) nack(f *wire.Frame) {
	b.c.s.Helper()
	b.c.do("NACK", "", "id", f.Headers["ack"])
}

// take receives and acknowledges n messages and returns their bodies.
func (b *sub) take(n int) []string {
	b.c.s.Helper()
	var bodies []string
	for i := range n {
		f := b.next()
		bodies = append(bodies, string(f.Body))
		if i < n-1 {
			b.c.s.must(b.c.Post("ACK", nil, "id", f.Headers["ack"]))
			b.c.s.checker.acked(f.Headers["destination"]+b.reader, f)
		} else {
			b.ack(f)
		}
	}
	return bodies
}

// peek receives n messages without acknowledging them.
func (b *sub) peek(n int) []*wire.Frame {
	b.c.s.Helper()
	var frames []*wire.Frame
	for range n {
		frames = append(frames, b.next())
	}
	return frames
}

// wantNoMessages checks that no unread message has arrived. It does not wait, so the caller must
// already have observed a later event.
func (b *sub) wantNoMessages() {
	b.c.s.Helper()
	if n := b.c.Waiting(b.id); n > 0 {
		b.c.s.Fatalf("received %d unexpected messages, the first: %s", n, b.next().Body)
	}
}

// bodies returns the bodies of frames.
func bodies(frames []*wire.Frame) []string {
	var list []string
	for _, f := range frames {
		list = append(list, string(f.Body))
	}
	return list
}

// browse returns the bodies of all messages in a queue.
func (c *client) browse(queue string, headers ...string) []string {
	c.s.Helper()
	return bodies(c.browseFrames(queue, headers...))
}

// browseFrames returns all messages in a queue.
func (c *client) browseFrames(queue string, headers ...string) []*wire.Frame {
	c.s.Helper()
	b := c.subscribe(queue, append([]string{"browser", "true", "ack", "auto"}, headers...)...)
	var frames []*wire.Frame
	for {
		f, err := c.Next(c.s.wait(), b.id)
		c.s.must(err)
		if f.Headers["browser"] == "end" {
			b.unsubscribe()
			return frames
		}
		frames = append(frames, f)
	}
}

// waitContents waits until a queue contains exactly these bodies. Use it for asynchronous effects
// of an acknowledgement, such as dead-lettering.
func (c *client) waitContents(queue string, want []string) {
	c.s.Helper()
	var got []string
	pollUntil(c.s.wait(), func() bool { got = c.browse(queue); return slices.Equal(got, want) })
	c.s.equal(queue, got, want)
}
