// Package client is a client for Quorate and ActiveMQ Classic that survives a change of
// master: it connects again, subscribes again, and sends again what was not confirmed,
// numbered so that the broker recognises what it has already.
//
// It speaks OpenWire, ActiveMQ's own protocol, or STOMP 1.2, as the URL says: see
// [ParseURL]. Everything else is the same with both:
//
//   - Destinations have names such as /queue/orders and /topic/prices, and several may stand
//     in one name with commas between.
//   - Headers are text. Those that STOMP and ActiveMQ know (priority, expires,
//     correlation-id, reply-to, type, JMSXGroupID, AMQ_SCHEDULED_DELAY and so on) have
//     their meaning, the others become properties, which selectors see.
//   - [Client.Send] returns when the broker has confirmed the message: a majority of the
//     nodes has it on disk.
//   - A [Delivery] is acknowledged with its Ack, or within a [Tx]. After a change of master
//     what was not acknowledged comes again, marked as redelivered.
//
// Message bodies are text or bytes. Java's maps, streams and objects arrive without a body.
//
// # Inside
//
// A Client has one connection at a time, a link. Three goroutines serve it: one
// keeps a link, and each link has a reader and a writer. Methods may be called
// by any goroutine. What differs between the protocols is behind the interface protocol.
package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/quorate/quorate/tcp"
)

// ErrClosed is returned after Close, or after the last attempt to connect.
var ErrClosed = errors.New("the client is closed")

// ErrLost is returned for what ended with its connection: a delivery that will
// come again, a transaction that was rolled back.
var ErrLost = errors.New("the connection it belonged to is gone")

// ErrUnknown is returned for a COMMIT whose receipt did not come: the
// transaction happened as a whole or not at all, and nobody knows which.
var ErrUnknown = errors.New("the connection broke before the outcome was known")

// ErrNoConnection is returned for a message that was not sent because there has been no
// connection for as long as the option timeout of the URL says.
var ErrNoConnection = errors.New("there has been no connection")

// A ServerError is why the broker refused something: an ERROR frame of STOMP, an
// exception of OpenWire.
type ServerError struct{ Message, Detail string }

// Error gives both parts in one line.
func (e *ServerError) Error() string {
	if e.Detail == "" || e.Detail == e.Message {
		return e.Message
	}
	return e.Message + " " + e.Detail
}

// Options say who the client is and how it behaves. The zero value is usable.
type Options struct {
	Login, Passcode, ClientID string
	// HeartBeat is what the client sends and wants to receive; after twice the
	// latter in silence the connection is taken for dead. Zero is 5 s and
	// 500 ms, negative is none. OpenWire has one number for both directions: three
	// times the second one, if the URL has no wireFormat.maxInactivityDuration.
	HeartBeat [2]time.Duration
	// Window is how many sends may be unconfirmed; 1,000 if zero, at most 2,000.
	Window int
	// DialTimeout bounds connecting to one address, and logging in there; 1 s if
	// zero. The look-up of a host name has tcp.LookupTime.
	DialTimeout time.Duration
	// TLS is what connections of ssl:// and stomp+ssl:// begin with. The files that the URL
	// names come on top. nil trusts the authorities of this machine.
	TLS *tls.Config
	// Changed, if set, is told of each connection made and lost, on the
	// goroutine that connects.
	Changed func(Event)
	// Failed, if set, is told after each round of addresses of which none let
	// the client in, on the goroutine that connects.
	Failed func(error)
}

// An Event is a connection made, or lost for the reason Err.
type Event struct {
	Address string
	Err     error
}

func (o Options) withDefaults() Options {
	for i, d := range []time.Duration{5 * time.Second, 500 * time.Millisecond} {
		if o.HeartBeat[i] == 0 {
			o.HeartBeat[i] = d
		}
		o.HeartBeat[i] = max(o.HeartBeat[i], 0)
	}
	if o.Window <= 0 {
		o.Window = 1000
	}
	o.Window = min(o.Window, 2000)
	if o.DialTimeout <= 0 {
		o.DialTimeout = time.Second
	}
	if o.Changed == nil {
		o.Changed = func(Event) {}
	}
	return o
}

// A Client is a connection to a broker, wherever its master is.
type Client struct {
	target   Target
	opt      Options
	dialer   tcp.Dialer
	tls      *tls.Config // nil: what is sent is not encrypted
	protocol protocol
	cancel   context.CancelFunc
	window   chan struct{} // a token for each unconfirmed send
	ended    chan struct{} // closed when the client gave up or was closed

	mu struct {
		sync.Mutex
		conn         *connection       // nil while there is none
		connected    chan struct{}     // closed when there is one again
		err          error             // why the client ended
		sends        map[receipt]*send // unconfirmed
		first        *send             // and in their order
		last         *send
		sequence     uint64
		receipts     receipt
		subs         []*Subscription
		subNo        int
		probe        probe
		stats        Stats
		waitingSince time.Time   // since when a confirmation is overdue; zero if none is
		timeoutTimer *time.Timer // while there is no link, if the target has a Timeout
		timedOut     bool        // it has run out
	}
}

// Dial connects, trying again as the URL says, and returns once it is
// connected. A login that the broker refuses ends it at once.
func Dial(ctx context.Context, url string, o Options) (*Client, error) {
	t, err := ParseURL(url)
	if err != nil {
		return nil, err
	}
	o = o.withDefaults()
	c := &Client{target: t, opt: o, dialer: tcp.Dialer{Timeout: o.DialTimeout}, window: make(chan struct{}, o.Window), ended: make(chan struct{})}
	if c.tls, err = tlsConfig(&t, &o); err != nil {
		return nil, err
	}
	if t.OpenWire {
		c.protocol = newOpenwire(&c.opt, &c.target)
	} else {
		c.protocol = newStomp(&c.opt)
	}
	c.mu.connected = make(chan struct{})
	c.mu.sends = make(map[receipt]*send)
	l, err := c.connect(ctx, t.StartupAttempts, true)
	if err != nil {
		return nil, err
	}
	runCtx, cancel := context.WithCancel(context.Background())
	c.cancel = cancel
	c.activate(l)
	go c.run(runCtx, l)
	return c, nil
}

// run keeps a link until the client is closed.
func (c *Client) run(ctx context.Context, l *connection) {
	defer close(c.ended)
	delay := c.target.InitialDelay
	for {
		select {
		case <-l.broken:
		case <-ctx.Done():
			l.fail(ErrClosed)
		}
		l.work.Wait()
		c.deactivate(l)
		if l.progressed.Load() {
			delay = c.target.InitialDelay
		} else if pause(ctx, delay) == nil { // a broker that lets us in and throws us out is not asked without a pause
			delay = c.target.nextDelay(delay)
		}
		if ctx.Err() != nil {
			c.shutDown(ErrClosed)
			return
		}
		next, err := c.connect(ctx, c.target.MaxAttempts, false)
		if err != nil {
			if ctx.Err() != nil {
				err = ErrClosed
			} else {
				err = fmt.Errorf("%w: %w", ErrClosed, errors.Join(l.cause, err))
			}
			c.shutDown(err)
			return
		}
		l = next
		c.activate(l)
	}
}

// begin makes a link the current one: subscriptions first, then what was not
// confirmed, in its order, before anybody else can send.
func (c *Client) activate(l *connection) {
	c.mu.Lock()
	if c.mu.timedOut = false; c.mu.timeoutTimer != nil {
		c.mu.timeoutTimer.Stop()
	}
	for _, s := range c.mu.subs {
		l.request(s.receipt, s.packet, func(err error) { c.handleResubscribe(s, err) })
	}
	refused := c.resend(l)
	c.mu.conn = l
	c.mu.stats.Address = l.address
	c.mu.stats.Connects++
	close(c.mu.connected)
	c.mu.Unlock()
	l.start()
	for _, s := range refused {
		s.done(s.refused)
		<-c.window
	}
	c.opt.Changed(Event{Address: l.address})
}

// lose ends what belonged to the link.
func (c *Client) deactivate(l *connection) {
	c.mu.Lock()
	c.mu.conn, c.mu.connected = nil, make(chan struct{})
	c.mu.stats.Address = ""
	waiting := l.takePending()
	refused := c.identifyRefused(l)
	close(l.lost)
	if c.target.Timeout > 0 {
		c.mu.timeoutTimer = time.AfterFunc(c.target.Timeout, c.timeout)
	}
	c.mu.Unlock()
	for _, done := range waiting {
		done(ErrUnknown)
	}
	if refused != nil {
		refused.done(l.cause)
		<-c.window
	}
	c.opt.Changed(Event{Address: l.address, Err: l.cause})
}

// timeout ends the sends that have waited for a connection for too long, and those that
// come before there is one.
func (c *Client) timeout() {
	c.mu.Lock()
	var first *send
	if c.mu.conn == nil && c.mu.err == nil {
		c.mu.timedOut = true
		first = c.takeSends()
		c.mu.waitingSince, c.mu.probe = time.Time{}, probe{}
	}
	c.mu.Unlock()
	c.endSends(first, fmt.Errorf("%w: %w for %v", ErrUnknown, ErrNoConnection, c.target.Timeout))
}

// takeSends takes all that is not confirmed. mu is held.
func (c *Client) takeSends() (first *send) {
	first = c.mu.first
	c.mu.first, c.mu.last = nil, nil
	clear(c.mu.sends)
	return first
}

func (c *Client) endSends(first *send, err error) {
	for s := first; s != nil; s = s.next {
		s.done(err)
		<-c.window
	}
}

// giveUp ends every send and subscription with err.
func (c *Client) shutDown(err error) {
	c.mu.Lock()
	c.mu.err = err
	if c.mu.timeoutTimer != nil {
		c.mu.timeoutTimer.Stop()
	}
	first := c.takeSends()
	subs := c.mu.subs
	c.mu.subs = nil
	close(c.mu.connected)
	c.mu.Unlock()
	c.endSends(first, err)
	for _, s := range subs {
		s.end(err)
	}
}

// current waits for a link.
func (c *Client) current(ctx context.Context) (*connection, error) {
	for {
		c.mu.Lock()
		l, connected, err := c.mu.conn, c.mu.connected, c.mu.err
		c.mu.Unlock()
		if l != nil || err != nil {
			return l, err
		}
		select {
		case <-connected:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// Close says goodbye if it can, and ends everything. Unconfirmed sends end
// with ErrClosed.
func (c *Client) Close() error {
	c.mu.Lock()
	l := c.mu.conn
	c.mu.Unlock()
	if l != nil {
		l.disconnect()
	}
	c.cancel()
	<-c.ended
	return nil
}

// newReceipt returns a receipt that no other request has. mu is held.
func (c *Client) newReceipt() receipt {
	if c.mu.receipts++; c.mu.receipts <= 0 {
		c.mu.receipts = 1 // after two thousand millions the first ones have their outcome
	}
	return c.mu.receipts
}

func (c *Client) nextReceipt() receipt {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.newReceipt()
}
