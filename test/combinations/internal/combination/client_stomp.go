package combination

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/quorate/quorate/internal/testkit/wire"
)

// A stompClient speaks STOMP 1.2 and asks for a receipt for every frame.
type stompClient struct {
	conn       *wire.Client
	transacted bool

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

func dialSTOMP(addr, clientID string, transacted bool) (*stompClient, error) {
	conn, err := wire.DialClient(addr, withValues("heart-beat", wire.NoHeartBeats, "client-id", clientID)...)
	if err != nil {
		return nil, err
	}
	return &stompClient{conn: conn, transacted: transacted}, nil
}

// withValues leaves out the headers with an empty value.
func withValues(headers ...string) (kept []string) {
	for h := range slices.Chunk(headers, 2) {
		if h[1] != "" {
			kept = append(kept, h...)
		}
	}
	return kept
}

// request sends a frame with a text, and waits for the reply.
func (c *stompClient) request(ctx context.Context, command, body string, headers ...string) error {
	return c.conn.Do(ctx, command, []byte(body), append(withValues(headers...), "content-length", wire.NoLength)...)
}

func stompName(d destination) string { return "/" + d.kind() + "/" + d.name }

func (c *stompClient) begin(ctx context.Context) error {
	if !c.transacted || c.transaction != "" {
		return nil
	}
	c.transactions++
	c.transaction = strconv.Itoa(c.transactions)
	return c.request(ctx, "BEGIN", "", "transaction", c.transaction)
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
	return "", c.request(ctx, "SEND", m.body, headers...)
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
	return c.request(ctx, "SUBSCRIBE", "", headers...)
}

func (c *stompClient) receive(ctx context.Context, wait time.Duration) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	f, err := c.conn.Next(ctx, "1")
	if errors.Is(err, context.DeadlineExceeded) {
		return "", nil
	} else if err != nil {
		return "", err
	}
	if c.ackMode != "auto" {
		c.held = append(c.held, f.Headers["ack"])
	}
	return string(f.Body), nil
}

// answer sends ACK or NACK for the held messages.
func (c *stompClient) answer(ctx context.Context, command string) error {
	held := c.held
	c.held = nil
	if len(held) == 0 {
		return nil
	}
	if c.ackMode == "client" && command == "ACK" {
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
	if err := c.answer(ctx, "ACK"); err != nil {
		return err
	}
	return c.end(ctx, "COMMIT")
}

func (c *stompClient) reject(ctx context.Context) error {
	if err := c.answer(ctx, "NACK"); err != nil {
		return err
	}
	return c.end(ctx, "COMMIT")
}

func (c *stompClient) rollback(ctx context.Context) error {
	if c.transacted {
		if err := c.answer(ctx, "ACK"); err != nil {
			return err
		}
	}
	if err := c.end(ctx, "ABORT"); err != nil || c.ackMode == "" {
		return err
	}
	return errMustReconnect
}

func (c *stompClient) close(ctx context.Context) { c.conn.Leave(ctx) }
