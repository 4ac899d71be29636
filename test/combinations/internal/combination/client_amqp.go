package combination

import (
	"context"
	"errors"
	"time"

	"github.com/Azure/go-amqp"
)

// An amqpClient uses go-amqp.
type amqpClient struct {
	conn     *amqp.Conn
	session  *amqp.Session
	senders  map[destination]*amqp.Sender
	receiver *amqp.Receiver
	held     []*amqp.Message
}

func dialAMQP(ctx context.Context, addr, clientID string) (*amqpClient, error) {
	conn, err := amqp.Dial(ctx, "amqp://"+addr, &amqp.ConnOptions{ContainerID: clientID, SASLType: amqp.SASLTypeAnonymous()})
	if err != nil {
		return nil, err
	}
	session, err := conn.NewSession(ctx, nil)
	if err != nil {
		conn.Close()
		return nil, err
	}
	return &amqpClient{conn: conn, session: session, senders: map[destination]*amqp.Sender{}}, nil
}

func (c *amqpClient) send(ctx context.Context, m outgoing) (string, error) {
	if c.senders[m.to] == nil {
		s, err := c.session.NewSender(ctx, m.to.String(), nil)
		if err != nil {
			return "", err
		}
		c.senders[m.to] = s
	}
	out := &amqp.Message{
		Header:                &amqp.MessageHeader{Durable: true, Priority: uint8(max(m.priority, 4)), TTL: m.ttl},
		Properties:            &amqp.MessageProperties{},
		ApplicationProperties: map[string]any{},
		Value:                 m.body,
	}
	if m.id != 0 {
		out.Properties.MessageID = uint64(m.id)
	}
	if m.group != "" {
		out.Properties.GroupID = &m.group
	}
	for name, value := range m.properties {
		out.ApplicationProperties[name] = value
	}
	if m.unusual {
		out.ApplicationProperties["time"], out.ApplicationProperties["uuid"] = time.Now(), amqp.UUID{1}
	}
	return "", c.senders[m.to].Send(ctx, out, nil)
}

func (c *amqpClient) subscribe(ctx context.Context, sub subscription) (err error) {
	const noLocalFilter = 0x0000468C00000003
	if sub.options.on("browser") {
		browser := &amqp.ReceiverOptions{Credit: 1, SourceDistributionMode: amqp.SourceDistributionModeCopy}
		if _, err := c.session.NewReceiver(ctx, sub.from.String(), browser); err != nil {
			return err
		}
	}
	o := &amqp.ReceiverOptions{Credit: 100}
	if sub.options.is("prefetch=1") {
		o.Credit = 1
	}
	if sub.options.is("ack=auto") {
		o.RequestedSenderSettleMode = amqp.SenderSettleModeSettled.Ptr()
	}
	if sub.clientID != "" {
		o.Name, o.SourceDurability, o.SourceExpiryPolicy = subscriptionName, amqp.DurabilityUnsettledState, amqp.ExpiryPolicyNever
	}
	if sub.selector != "" {
		o.Filters = append(o.Filters, amqp.NewSelectorFilter(sub.selector))
	}
	if sub.options.on("noLocal") {
		o.Filters = append(o.Filters, amqp.NewLinkFilter("apache.org:no-local-filter:list", noLocalFilter, "NoLocalFilter{}"))
	}
	c.receiver, err = c.session.NewReceiver(ctx, sub.from.String(), o)
	return err
}

func (c *amqpClient) receive(ctx context.Context, wait time.Duration) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	m, err := c.receiver.Receive(ctx, nil)
	if errors.Is(err, context.DeadlineExceeded) {
		return "", nil
	} else if err != nil {
		return "", err
	}
	c.held = append(c.held, m)
	switch v := m.Value.(type) {
	case string:
		return v, nil
	case []byte:
		return string(v), nil
	}
	return string(m.GetData()), nil
}

func (c *amqpClient) settle(ctx context.Context, f func(context.Context, *amqp.Message) error) error {
	held := c.held
	c.held = nil
	for _, m := range held {
		if err := f(ctx, m); err != nil {
			return err
		}
	}
	return nil
}

func (c *amqpClient) commit(ctx context.Context) error {
	return c.settle(ctx, c.receiver.AcceptMessage)
}

func (c *amqpClient) rollback(ctx context.Context) error {
	return c.settle(ctx, c.receiver.ReleaseMessage)
}

func (c *amqpClient) reject(ctx context.Context) error {
	return c.settle(ctx, func(ctx context.Context, m *amqp.Message) error { return c.receiver.RejectMessage(ctx, m, nil) })
}

// close closes the session and the connection. It does not close the link first, because that would
// delete a durable subscription.
func (c *amqpClient) close(ctx context.Context) {
	_ = c.session.Close(ctx) // the connection may be broken already
	c.conn.Close()
}
