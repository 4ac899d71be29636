package translation

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	wire "github.com/quorate/quorate/internal/codec/amqp"
)

// amqp is the address of a broker's AMQP port. Its send method takes a *wire.Message.
type amqp string

func (amqp) name() string { return "AMQP" }

type amqpClient struct {
	t    *testing.T
	conn net.Conn
	r    *wire.Reader
}

// connect opens a connection and a session.
func (a amqp) connect(t *testing.T) amqpClient {
	t.Helper()
	conn := dial(t, string(a))
	c := amqpClient{t, conn, wire.NewReader(conn)}
	c.write([]byte(wire.ProtocolSASL))
	c.protocol(wire.ProtocolSASL)
	ask[*wire.Mechanisms](c, nil)
	ask[*wire.Outcome](c, wire.AppendSASL(nil, &wire.Init{Mechanism: "ANONYMOUS"}))
	c.write([]byte(wire.ProtocolAMQP))
	c.protocol(wire.ProtocolAMQP)
	c.r.SetLimit(1 << 20)
	ask[*wire.Open](c, wire.AppendFrame(nil, 0, &wire.Open{ContainerID: fmt.Sprintf("%s-%p", t.Name(), conn), MaxFrameSize: wire.Some(uint32(1 << 20))}, nil))
	ask[*wire.Begin](c, wire.AppendFrame(nil, 0, &wire.Begin{IncomingWindow: 100, OutgoingWindow: 100}, nil))
	return c
}

func (c amqpClient) write(b []byte) {
	c.t.Helper()
	if _, err := c.conn.Write(b); err != nil {
		c.t.Fatal(err)
	}
}

func (c amqpClient) protocol(want string) {
	c.t.Helper()
	if got, err := c.r.Protocol(); err != nil || got != want {
		c.t.Fatalf("got %q, %v, want %q", got, err, want)
	}
}

// ask sends frames and returns the next performative of type T.
func ask[T wire.Composite](c amqpClient, frames []byte) T {
	c.t.Helper()
	c.write(frames)
	p, _, err := next[T](c)
	if err != nil {
		c.t.Fatal(err)
	}
	return p
}

// next returns the next performative of type T. It skips flow frames.
func next[T wire.Composite](c amqpClient) (p T, payload []byte, err error) {
	for {
		f, err := c.r.Read()
		if err != nil {
			return p, nil, err
		}
		if p, ok := f.Body.(T); ok {
			return p, f.Payload, nil
		}
		if _, ok := f.Body.(*wire.Flow); !ok && f.Body != nil {
			return p, nil, fmt.Errorf("%v, %+v", f.Body.Type(), f.Body)
		}
	}
}

func (a amqp) send(t *testing.T, topic string, m any) {
	t.Helper()
	c := a.connect(t)
	ask[*wire.Attach](c, wire.AppendFrame(nil, 0, &wire.Attach{Name: "s", Role: wire.RoleSender, Source: &wire.Source{},
		Target: &wire.Target{Address: wire.Some("topic://" + topic)}, InitialDeliveryCount: wire.Some(uint32(0))}, nil))
	ask[*wire.Flow](c, nil)
	d := ask[*wire.Disposition](c, wire.AppendFrame(nil, 0, &wire.Transfer{DeliveryID: wire.Some(uint32(0)), DeliveryTag: []byte("t"),
		MessageFormat: wire.Some(uint32(0))}, wire.AppendMessage(nil, m.(*wire.Message))))
	if _, ok := d.State.(*wire.Accepted); !ok {
		t.Fatalf("the message was not accepted: %+v", d.State)
	}
}

func (a amqp) subscribe(t *testing.T, topic string) func(time.Duration) string {
	t.Helper()
	c := a.connect(t)
	ask[*wire.Attach](c, wire.AppendFrame(nil, 0, &wire.Attach{Name: "r", Role: wire.RoleReceiver, Source: &wire.Source{Address: wire.Some("topic://" + topic)},
		Target: &wire.Target{}, SndSettleMode: wire.Some(wire.SendSettled)}, nil))
	c.write(wire.AppendFrame(nil, 0, &wire.Flow{NextIncomingID: wire.Some(uint32(0)), IncomingWindow: 100, OutgoingWindow: 100,
		Handle: wire.Some(uint32(0)), DeliveryCount: wire.Some(uint32(0)), LinkCredit: wire.Some(uint32(10))}, nil))
	return func(wait time.Duration) string {
		_ = c.conn.SetReadDeadline(time.Now().Add(wait))
		_, payload, err := next[*wire.Transfer](c)
		if err != nil {
			return nothing
		}
		m, err := wire.DecodeMessage(payload)
		if err != nil {
			return err.Error()
		}
		return printAMQP(m)
	}
}

// printAMQP formats the fields that are set in a message.
func printAMQP(m *wire.Message) string {
	var x text
	if h := m.Header; h != nil {
		printOpt(&x, "header durable", h.Durable)
		printOpt(&x, "header priority", h.Priority)
		if h.TTL.Set {
			x.line("header ttl", distance(time.Duration(h.TTL.Value)*time.Millisecond))
		}
		if h.FirstAcquirer {
			x.line("header first-acquirer", true)
		}
		if h.DeliveryCount > 0 {
			x.line("header delivery-count", h.DeliveryCount)
		}
	}
	printMap(&x, "delivery annotation", m.DeliveryAnnotations)
	printMap(&x, "annotation", m.MessageAnnotations)
	if p := m.Properties; p != nil {
		printAny(&x, "message-id", p.MessageID)
		if p.UserID != nil {
			x.line("user-id", p.UserID)
		}
		printOpt(&x, "to", p.To)
		printOpt(&x, "subject", p.Subject)
		printOpt(&x, "reply-to", p.ReplyTo)
		printAny(&x, "correlation-id", p.CorrelationID)
		printOpt(&x, "content-type", p.ContentType)
		printOpt(&x, "content-encoding", p.ContentEncoding)
		if p.AbsoluteExpiryTime.Set {
			x.line("absolute-expiry-time", moment(int64(p.AbsoluteExpiryTime.Value)))
		}
		if p.CreationTime.Set {
			x.line("creation-time", moment(int64(p.CreationTime.Value)))
		}
		printOpt(&x, "group-id", p.GroupID)
		printOpt(&x, "group-sequence", p.GroupSequence)
		printOpt(&x, "reply-to-group-id", p.ReplyToGroupID)
	}
	printMap(&x, "application property", m.ApplicationProperties)
	x.line("body", amqpBody(m.Body))
	printMap(&x, "footer", m.Footer)
	return x.String()
}

func printOpt[T any](x *text, name string, o wire.Opt[T]) {
	if o.Set {
		x.line(name, o.Value)
	}
}

func printAny(x *text, name string, v any) {
	if v != nil {
		x.line(name, v)
	}
}

func printMap(x *text, name string, m wire.Map) {
	for _, p := range sorted(m) {
		x.line(name+" "+fmt.Sprint(p.Key), p.Value)
	}
}

func sorted(m wire.Map) wire.Map {
	m = slices.Clone(m)
	slices.SortFunc(m, func(a, b wire.Pair) int { return strings.Compare(fmt.Sprint(a.Key), fmt.Sprint(b.Key)) })
	return m
}

func amqpBody(b any) any {
	switch b := b.(type) {
	case wire.Data:
		return body{"data", slices.Concat(b...)}
	case wire.Sequence:
		return body{"sequence", slices.Concat(b...)}
	case wire.Value:
		if m, ok := b.Value.(wire.Map); ok {
			return body{"value", sorted(m)}
		}
		return body{"value", b.Value}
	}
	return body{"none", nil}
}
