package combination

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	frame "github.com/quorate/quorate/internal/codec/stomp"
)

// A stompClient speaks STOMP 1.2 and asks for a receipt for every frame.
type stompClient struct {
	conn       net.Conn
	transacted bool
	inbox      chan frame.Frame
	replies    chan frame.Frame
	ended      chan struct{}

	ackMode      string
	held         []string // the ack headers of the received messages
	transaction  string
	transactions int
}

var (
	errConnectionLost = errors.New("the connection has ended")
	// errMustReconnect is the result of a rollback in a protocol that redelivers only to a new subscription.
	errMustReconnect = errors.New("redelivery requires a new connection")
)

func dialSTOMP(ctx context.Context, addr, clientID string, transacted bool) (*stompClient, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	c := &stompClient{conn: conn, transacted: transacted,
		inbox: make(chan frame.Frame, inboxSize), replies: make(chan frame.Frame, inboxSize), ended: make(chan struct{})}
	go c.read()
	if err := c.request(ctx, frame.Connect, "", "accept-version", "1.2", "host", "localhost", "client-id", clientID); err != nil {
		conn.Close()
		return nil, err
	}
	return c, nil
}

func (c *stompClient) read() {
	defer close(c.ended)
	r := frame.NewReader(c.conn)
	r.SetVersion(frame.V12)
	for {
		f, err := r.Read()
		if err != nil {
			return
		}
		to := c.replies
		if f.Command == frame.Message {
			to = c.inbox
		}
		select {
		case to <- frame.Frame{Command: f.Command, Headers: slices.Clone(f.Headers), Body: f.Body}:
		default:
			return
		}
	}
}

// request sends a frame and waits for the reply. Headers with an empty value are left out.
func (c *stompClient) request(ctx context.Context, command, body string, headers ...string) error {
	f := frame.Frame{Command: command, Body: []byte(body)}
	if command != frame.Connect {
		headers = append(headers, "receipt", "r")
	}
	for h := range slices.Chunk(headers, 2) {
		if h[1] != "" {
			f.Headers = append(f.Headers, frame.Header{Name: h[0], Value: h[1]})
		}
	}
	if _, err := c.conn.Write(f.Append(nil, frame.V12)); err != nil {
		return err
	}
	select {
	case reply := <-c.replies:
		if reply.Command == frame.Error {
			return fmt.Errorf("%s: %s", command, reply.Value("message"))
		}
		return nil
	case <-c.ended:
		return fmt.Errorf("%s: %w", command, errConnectionLost)
	case <-ctx.Done():
		return fmt.Errorf("%s: %w", command, ctx.Err())
	}
}

func stompName(d destination) string { return "/" + d.kind() + "/" + d.name }

func (c *stompClient) begin(ctx context.Context) error {
	if !c.transacted || c.transaction != "" {
		return nil
	}
	c.transactions++
	c.transaction = strconv.Itoa(c.transactions)
	return c.request(ctx, frame.Begin, "", "transaction", c.transaction)
}

func (c *stompClient) end(ctx context.Context, command string) error {
	if c.transaction == "" {
		return nil
	}
	defer func() { c.transaction = "" }()
	return c.request(ctx, command, "", "transaction", c.transaction)
}

func (c *stompClient) send(ctx context.Context, m outgoing) (string, error) {
	if err := c.begin(ctx); err != nil {
		return "", err
	}
	headers := []string{"destination", stompName(m.to), "persistent", "true", "transaction", c.transaction, "JMSXGroupID", m.group}
	if m.priority != 0 {
		headers = append(headers, "priority", strconv.Itoa(m.priority))
	}
	if m.id != 0 {
		headers = append(headers, "message-id", strconv.Itoa(m.id))
	}
	if m.ttl != 0 {
		headers = append(headers, "expires", strconv.FormatInt(time.Now().Add(m.ttl).UnixMilli(), 10))
	}
	for name, value := range m.properties {
		headers = append(headers, name, value)
	}
	return "", c.request(ctx, frame.Send, m.body, headers...)
}

func (c *stompClient) subscribe(ctx context.Context, sub subscription) error {
	c.ackMode = "client-individual"
	if sub.options.is("ack=client|auto") {
		c.ackMode = sub.options.get("ack")
	}
	headers := []string{"id", "1", "destination", stompName(sub.from), "ack", c.ackMode, "selector", sub.selector}
	if sub.clientID != "" {
		headers = append(headers, "activemq.subscriptionName", subscriptionName)
	}
	if sub.options.on("noLocal") {
		headers = append(headers, "activemq.noLocal", "true")
	}
	if sub.options.is("prefetch=1") {
		headers = append(headers, "activemq.prefetchSize", "1")
	}
	return c.request(ctx, frame.Subscribe, "", headers...)
}

func (c *stompClient) receive(_ context.Context, wait time.Duration) (string, error) {
	if f, ok := next(c.inbox, wait); ok {
		if c.ackMode != "auto" {
			c.held = append(c.held, f.Value("ack"))
		}
		return string(f.Body), nil
	}
	select {
	case <-c.ended:
		return "", errConnectionLost
	default:
		return "", nil
	}
}

// answer sends ACK or NACK for the held messages.
func (c *stompClient) answer(ctx context.Context, command string) error {
	held := c.held
	c.held = nil
	if len(held) == 0 {
		return nil
	}
	if c.ackMode == "client" && command == frame.Ack {
		held = held[len(held)-1:]
	}
	err := c.begin(ctx)
	for _, id := range held {
		if err == nil {
			err = c.request(ctx, command, "", "id", id, "transaction", c.transaction)
		}
	}
	return err
}

func (c *stompClient) commit(ctx context.Context) error {
	if err := c.answer(ctx, frame.Ack); err != nil {
		return err
	}
	return c.end(ctx, frame.Commit)
}

func (c *stompClient) reject(ctx context.Context) error {
	if err := c.answer(ctx, frame.Nack); err != nil {
		return err
	}
	return c.end(ctx, frame.Commit)
}

func (c *stompClient) rollback(ctx context.Context) error {
	if c.transacted {
		if err := c.answer(ctx, frame.Ack); err != nil {
			return err
		}
	}
	if err := c.end(ctx, frame.Abort); err != nil || c.ackMode == "" {
		return err
	}
	return errMustReconnect
}

func (c *stompClient) close(ctx context.Context) {
	_ = c.request(ctx, frame.Disconnect, "") // the connection may be broken already
	c.conn.Close()
	<-c.ended
}
