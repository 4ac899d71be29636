package effects

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// A conversation is the client side of one protocol.
type conversation interface {
	send(context.Context, outgoing) error
	subscribe(context.Context, *subscription) error
	close()
}

// A client is one connection of a scenario.
type client struct {
	conversation
	node   string
	socket *socket
	seen   transcript // everything from the broker except messages
}

// dialers log in over a protocol.
var dialers = map[string]func(context.Context, *client, options) (conversation, error){
	"openwire": dialOpenWire, "stomp": dialSTOMP, "amqp": dialAMQP, "mqtt": dialMQTT, "raw": dialRaw,
}

// A destination is written as NAME for a queue, or as topic:NAME, temp-queue:NAME or temp-topic:NAME.
type destination struct{ kind, name string }

func parseDestination(text string) destination {
	if kind, name, ok := strings.Cut(text, ":"); ok {
		return destination{kind, name}
	}
	return destination{"queue", text}
}

type outgoing struct {
	to            destination
	reply         string // the name of a queue, or empty
	body          []byte
	persistent    bool
	transacted    bool // in a transaction that stays open
	compressed    bool // OpenWire only
	priority      int
	sent, expires time.Time
	properties    map[string]string
}

type incoming struct {
	fields map[string]string // body, persistent, ttl, user, destination, original, and the properties
	settle func(ctx context.Context, accept bool) error
}

// remaining returns the time until an expiration in whole hours, or "none".
func remaining(expiration int64) string {
	if expiration <= 0 {
		return "none"
	}
	return fmt.Sprintf("%.0fh", time.Until(time.UnixMilli(expiration)).Hours())
}

type subscription struct {
	name     string
	from     destination
	options  options
	messages chan incoming
	last     incoming
}

// deliver queues a message for the scenario. It drops the message if a thousand others are still
// unread.
func (s *subscription) deliver(m incoming) {
	select {
	case s.messages <- m:
	default:
	}
}

// connect opens a connection and logs in.
func (r *run) connect(name string, c *call) (*client, error) {
	address := c.options["address"]
	if address == "" {
		var err error
		if address, err = r.address(c.node(), "test"); err != nil {
			return nil, err
		}
	}
	conn, err := new(net.Dialer).DialContext(r.ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	cl := &client{node: c.node()}
	if c.options["tls"] != "" {
		secure := tls.Client(conn, r.fixtures.clientTLS(c.options))
		if err := secure.HandshakeContext(r.ctx); err != nil {
			conn.Close()
			return nil, err
		}
		state := secure.ConnectionState()
		fmt.Fprintln(&cl.seen, state.PeerCertificates[0].Subject, tls.VersionName(state.Version), tls.CipherSuiteName(state.CipherSuite))
		conn = secure
	}
	cl.socket = &socket{Conn: conn, ended: make(chan struct{})}
	defer context.AfterFunc(r.ctx, func() { cl.socket.Close() })()
	c.options["id"] = cmp.Or(c.options["id"], name)
	if cl.conversation, err = dialers[cmp.Or(c.options["via"], r.protocol)](r.ctx, cl, c.options); err != nil {
		cl.socket.Close()
		return nil, err
	}
	if old := r.clients[name]; old != nil {
		old.close()
		old.socket.Close()
	}
	r.clients[name] = cl
	return cl, nil
}

// A socket is a connection that reports its end, and that a scenario can make silent or slow.
type socket struct {
	net.Conn
	mute  atomic.Bool // writes are discarded
	stall atomic.Bool // reads block
	once  sync.Once
	ended chan struct{}
}

func (s *socket) Read(b []byte) (int, error) {
	if s.stall.Load() {
		<-s.ended
	}
	n, err := s.Conn.Read(b)
	if err != nil {
		s.Close()
	}
	return n, err
}

func (s *socket) Write(b []byte) (int, error) {
	if s.mute.Load() {
		return len(b), nil
	}
	return s.Conn.Write(b)
}

func (s *socket) Close() error {
	s.once.Do(func() { close(s.ended) })
	return s.Conn.Close()
}

// raw is a connection without a protocol. Scenario steps write bytes to it directly and match the
// bytes that it receives.
type raw struct{ conversation }

func dialRaw(_ context.Context, c *client, _ options) (conversation, error) {
	go func() { _, _ = io.Copy(&c.seen, c.socket) }() // until the socket is closed
	return raw{}, nil
}

func (raw) close() {}
