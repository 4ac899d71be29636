package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/tcp"
	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/client/endpoint"
)

// ErrClosed is returned after Close, or after the last reconnect attempt has failed.
var ErrClosed = errors.New("the client is closed")

// ErrLost is returned for an operation on a delivery or transaction whose connection was lost. The
// broker redelivers the message or rolls the transaction back.
var ErrLost = errors.New("the connection was lost")

// ErrUnknown is returned if the connection was lost before the broker confirmed a request. The
// request may or may not have taken effect. A transaction was then either committed or rolled back
// as a whole.
var ErrUnknown = errors.New("the connection broke before the outcome was known")

// ErrNoConnection is returned for a send when the client has been disconnected for longer than the
// URL's timeout option. If the message was already waiting for its confirmation, the error also
// matches [ErrUnknown].
var ErrNoConnection = errors.New("no connection to a broker")

// A ServerError reports that the broker refused a request. It holds the text of a STOMP ERROR frame
// or an OpenWire exception.
type ServerError struct{ Message, Detail string }

// Error returns the message followed by the detail.
func (e *ServerError) Error() string {
	if e.Detail == "" || e.Detail == e.Message {
		return e.Message
	}
	return e.Message + " " + e.Detail
}

// Options hold the client's credentials and settings. The zero value is usable.
type Options struct {
	Login, Passcode, ClientID string
	// HeartBeat holds the intervals at which the client sends and expects heart-beats. The defaults
	// are 5 s and 500 ms. A negative value disables that direction.
	//
	// With STOMP, the client drops a connection that is silent for twice the second interval.
	// OpenWire has one timeout for both directions: three times the second interval, unless the URL
	// sets wireFormat.maxInactivityDuration.
	HeartBeat [2]time.Duration
	// Window is the maximum number of unconfirmed sends. The default is 1,000. Values above 2,000
	// are reduced to 2,000.
	Window int
	// DialTimeout limits the time to connect to one address, and the time for a handshake. The default
	// is 1 s. Host name resolution has a separate limit of 15 s.
	//
	// The broker has at least 30 s to answer the login of Dial, and DialTimeout to answer that of a
	// reconnect. The limit doubles whenever it expires. Meanwhile, the client tries the other addresses.
	DialTimeout time.Duration
	// ReplyQueue names a permanent queue for the replies to [Client.Request]. Persistent replies then
	// survive a failover, so no request is repeated. The client discards every other message of that
	// queue, so each running client needs its own. The default is a temporary queue.
	ReplyQueue string
	// TLS is the base configuration for ssl:// and stomp+ssl:// connections. Key stores and trust
	// stores in the URL are applied on top of it. If TLS is nil, the client trusts the system's
	// CAs.
	TLS *tls.Config
	// Changed, if set, is called whenever a connection is established or lost. It runs on the
	// goroutine that connects.
	Changed func(Event)
	// Failed, if set, is called after each round of attempts in which no address accepted the
	// client. It runs on the goroutine that connects.
	Failed func(error)
}

// An Event reports that a connection to Address was established or, if Err is not nil, lost.
type Event struct {
	Address string
	Err     error
}

func (o Options) withDefaults() Options {
	for i, d := range []time.Duration{5 * time.Second, timing.Timeout(500 * time.Millisecond)} {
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
		o.DialTimeout = timing.Timeout(time.Second)
	}
	if o.Changed == nil {
		o.Changed = func(Event) {}
	}
	return o
}

// A Client is a connection to a broker that follows the master across failovers.
type Client struct {
	target   endpoint.Target
	opt      Options
	dialer   tcp.Dialer
	tls      map[string]*tls.Config // by address; the values are nil without TLS
	protocol protocol
	window   chan struct{} // holds one token for each unconfirmed send
	ended    chan struct{} // closed when the client has shut down
	replies  replyQueue

	stopReconnecting context.CancelFunc
	cancel           context.CancelFunc // stops reconnecting, and closes the current connection

	mu struct {
		sync.Mutex
		conn         *connection       // nil while disconnected
		connected    chan struct{}     // closed when the client has reconnected or shut down
		err          error             // why the client shut down
		sends        map[receipt]*send // unconfirmed sends
		first        *send             // head of the list of unconfirmed sends, in send order
		last         *send
		sequence     uint64
		receipts     receipt
		subs         []*Subscription
		subNo        int
		probe        probe
		stats        Stats
		waitingSince time.Time   // start of the current wait for a confirmation; zero if no send is pending
		timeoutTimer *time.Timer // runs while disconnected, if the target has a Timeout
		timedOut     bool        // timeoutTimer has fired
	}
}

// Dial connects to a broker and logs in. It retries as the URL specifies, and returns once it is
// connected. If the broker refuses the login, Dial returns a [*ServerError] without retrying.
//
// The URL has the syntax of ActiveMQ's clients. The scheme selects the protocol:
//
//	tcp://host:61616        OpenWire (also nio://)
//	ssl://host:61617        OpenWire over TLS (also nio+ssl://)
//	stomp://host:61613      STOMP
//	stomp+ssl://host:61614  STOMP over TLS
//
// A tcp:// address without a port, or with port 61613, selects STOMP.
//
// With a plain address, the client does not reconnect. To enable reconnecting, list one or more
// addresses in a failover URL:
//
//	failover:(tcp://h1:61616,tcp://h2:61616)?option=value&option=value
//
// The options are randomize, initialReconnectDelay, maxReconnectDelay, useExponentialBackOff,
// reconnectDelayExponent (or backOffMultiplier), maxReconnectAttempts, startupMaxReconnectAttempts
// and timeout. Times are in milliseconds.
//
// The following options go on an address, or on the failover URL with the prefix "nested.":
//
//	wireFormat.maxInactivityDuration  OpenWire inactivity timeout
//	socket.trustStore                 file with the broker's or its CA's certificate: PEM, PKCS #12 or JKS
//	socket.trustStorePassword         password of a trust store that is not PEM
//	socket.keyStore                   file with the client's key and certificate
//	socket.keyStorePassword           password of a key store that is not PEM
//	socket.enabledProtocols           TLS versions, such as TLSv1.3
//	socket.enabledCipherSuites        cipher suites, by their Java names
//	socket.verifyHostName             false accepts a certificate for another host
//
// A socket option on an address applies to that address. An address without a key store or trust
// store uses the last one in the list.
//
// Options that only tune ActiveMQ's Java client are accepted and ignored.
func Dial(ctx context.Context, url string, o Options) (*Client, error) {
	t, err := endpoint.ParseURL(url)
	if err != nil {
		return nil, err
	}
	if err := o.checkReplyQueue(); err != nil {
		return nil, err
	}
	o = o.withDefaults()
	c := &Client{target: t, opt: o, dialer: tcp.Dialer{Timeout: o.DialTimeout}, window: make(chan struct{}, o.Window), ended: make(chan struct{})}
	c.tls = map[string]*tls.Config{}
	for _, address := range t.Addresses {
		if c.tls[address], err = t.TLSConfig(address, o.TLS); err != nil {
			return nil, err
		}
	}
	if t.OpenWire {
		c.protocol = newOpenwire(&c.opt, &c.target)
	} else {
		c.protocol = newStomp(&c.opt)
	}
	c.mu.connected = make(chan struct{})
	c.mu.sends = make(map[receipt]*send)
	c.replies.turn, c.replies.mu.calls = make(chan struct{}, 1), make(map[string]*call)
	l, err := c.connect(ctx, t.StartupAttempts, true)
	if err != nil {
		return nil, err
	}
	runCtx, cancel := context.WithCancel(context.Background())
	reconnectCtx, stopReconnecting := context.WithCancel(runCtx)
	c.cancel, c.stopReconnecting = cancel, stopReconnecting
	c.activate(l)
	go c.run(reconnectCtx, runCtx.Done(), l)
	return c, nil
}

// run reconnects after each lost connection until ctx is done. It closes the current connection
// when cancelled is closed.
func (c *Client) run(ctx context.Context, cancelled <-chan struct{}, l *connection) {
	defer close(c.ended)
	delay := c.target.InitialDelay
	for {
		select {
		case <-l.broken:
		case <-cancelled:
			l.fail(ErrClosed)
		}
		l.work.Wait()
		c.deactivate(l)
		if l.progressed.Load() {
			delay = c.target.InitialDelay
		} else if timing.Sleep(ctx, delay) == nil { // back off if the broker accepts the login and then closes the connection
			delay = c.target.NextDelay(delay)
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

// activate makes l the current connection. It restores the subscriptions and then resends the
// unconfirmed messages in order, before any new message can be sent.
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
	c.mu.stats.Address, c.mu.stats.Inactivity = l.address, l.inactivity
	c.mu.stats.Connects++
	l.number = int(c.mu.stats.Connects)
	close(c.mu.connected)
	c.mu.Unlock()
	l.start()
	for _, s := range refused {
		s.done(s.refused)
		<-c.window
	}
	c.opt.Changed(Event{Address: l.address})
}

// deactivate cleans up after a lost connection and fails its pending requests.
func (c *Client) deactivate(l *connection) {
	c.mu.Lock()
	c.mu.conn, c.mu.connected = nil, make(chan struct{})
	c.mu.stats.Address = ""
	c.mu.subs = slices.DeleteFunc(c.mu.subs, (*Subscription).endIfBrowsing)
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
		refused.done(refused.refused)
		<-c.window
	}
	c.opt.Changed(Event{Address: l.address, Err: l.cause})
}

// timeout fails the unconfirmed sends after Target.Timeout without a connection. New sends fail
// until the client has reconnected.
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

// takeSends removes and returns the list of unconfirmed sends. mu is held.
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

// shutDown fails every send and subscription with err.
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

// current returns the current connection, and waits while the client is disconnected.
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

// Close disconnects from the broker and ends all subscriptions. It waits up to two seconds for the
// broker to confirm the disconnect. Sends that are still unconfirmed fail with [ErrClosed].
func (c *Client) Close() error {
	c.disconnect()
	c.cancel()
	<-c.ended
	return nil
}

// disconnect ends the current connection cleanly. It first prevents a reconnect, which would
// restore the subscriptions and thereby mark their messages as redelivered.
func (c *Client) disconnect() {
	c.stopReconnecting()
	c.mu.Lock()
	l := c.mu.conn
	c.mu.Unlock()
	if l != nil {
		l.disconnect()
	}
}

// newReceipt returns an unused receipt number. mu is held.
func (c *Client) newReceipt() receipt {
	if c.mu.receipts++; c.mu.receipts <= 0 {
		c.mu.receipts = 1 // wrap around: after two billion requests the first ones have completed
	}
	return c.mu.receipts
}

func (c *Client) nextReceipt() receipt {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.newReceipt()
}
