package effects

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/Azure/go-amqp"
)

// amqpClient is a connection of Microsoft's AMQP library.
type amqpClient struct {
	client    *client
	conn      *amqp.Conn
	session   *amqp.Session
	senders   map[destination]*amqp.Sender
	receiving sync.WaitGroup
}

func dialAMQP(ctx context.Context, c *client, o options) (conversation, error) {
	settings := &amqp.ConnOptions{ContainerID: o["id"], SASLType: amqp.SASLTypeAnonymous(), MaxFrameSize: 1 << 20}
	if o["user"] != "" {
		settings.SASLType = amqp.SASLTypePlain(o["user"], o["password"])
	} else if o["sasl"] == "false" {
		settings.SASLType = nil
	}
	conn, err := amqp.NewConn(ctx, recorded{c.socket, &c.seen}, settings)
	if err != nil {
		return nil, err
	}
	session, err := conn.NewSession(ctx, nil)
	return &amqpClient{client: c, conn: conn, session: session, senders: map[destination]*amqp.Sender{}}, err
}

// A recorded socket writes the start of each read to a transcript, in hexadecimal.
type recorded struct {
	*socket
	seen *transcript
}

func (r recorded) Read(b []byte) (int, error) {
	n, err := r.socket.Read(b)
	fmt.Fprintf(r.seen, "%x", b[:min(n, 1024)])
	return n, err
}

func (a *amqpClient) send(ctx context.Context, m outgoing) error {
	if a.senders[m.to] == nil {
		sender, err := a.session.NewSender(ctx, m.to.kind+"://"+m.to.name, nil)
		if err != nil {
			return err
		}
		a.senders[m.to] = sender
	}
	out := &amqp.Message{Data: [][]byte{m.body}, Header: &amqp.MessageHeader{Durable: m.persistent, Priority: uint8(m.priority)},
		Properties: &amqp.MessageProperties{CreationTime: &m.sent}, ApplicationProperties: map[string]any{}}
	if m.reply != "" {
		out.Properties.ReplyTo = &m.reply
	}
	if !m.expires.IsZero() {
		out.Properties.AbsoluteExpiryTime = &m.expires
	}
	for name, value := range m.properties {
		out.ApplicationProperties[name] = value
	}
	return a.senders[m.to].Send(ctx, out, nil)
}

func (a *amqpClient) subscribe(ctx context.Context, s *subscription) error {
	o := s.options
	settings := &amqp.ReceiverOptions{Credit: int32(o.number("prefetch", 1000))}
	if o["selector"] != "" {
		settings.Filters = []amqp.LinkFilter{amqp.NewSelectorFilter(o["selector"])}
	}
	if o["durable"] != "" {
		settings.Name, settings.SourceDurability, settings.SourceExpiryPolicy = o["durable"], amqp.DurabilityUnsettledState, amqp.ExpiryPolicyNever
	}
	var query []string
	for _, name := range []string{"retroactive", "priority"} {
		if o[name] != "" {
			query = append(query, "consumer."+name+"="+o[name])
		}
	}
	receiver, err := a.session.NewReceiver(ctx, strings.TrimSuffix(s.from.kind+"://"+s.from.name+"?"+strings.Join(query, "&"), "?"), settings)
	if err != nil {
		return err
	}
	a.receiving.Go(func() {
		for {
			m, err := receiver.Receive(context.Background(), nil)
			if err != nil {
				fmt.Fprintln(&a.client.seen, err)
				return
			}
			s.deliver(incoming{amqpFields(m), func(ctx context.Context, accept bool) error {
				if accept {
					return receiver.AcceptMessage(ctx, m)
				}
				return receiver.ModifyMessage(ctx, m, &amqp.ModifyMessageOptions{DeliveryFailed: true, UndeliverableHere: true})
			}})
		}
	})
	return nil
}

func amqpFields(m *amqp.Message) map[string]string {
	fields := map[string]string{"body": string(m.GetData()), "persistent": strconv.FormatBool(m.Header != nil && m.Header.Durable), "ttl": remaining(0)}
	if p := m.Properties; p != nil {
		if fields["user"] = string(p.UserID); p.AbsoluteExpiryTime != nil {
			fields["ttl"] = remaining(p.AbsoluteExpiryTime.UnixMilli())
		}
	}
	if m.Header != nil && m.Header.TTL > 0 {
		fields["ttl"] = remaining(time.Now().Add(m.Header.TTL).UnixMilli())
	}
	for name, value := range m.ApplicationProperties {
		fields[name] = fmt.Sprint(value)
	}
	return fields
}

func (a *amqpClient) close() {
	_ = a.conn.Close() // the connection may have ended already
	a.receiving.Wait()
}
