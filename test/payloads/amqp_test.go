package payloads

import (
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	wire "github.com/quorate/quorate/internal/codec/amqp"
)

type amqpClient string

func (amqpClient) name() string { return "AMQP" }

type amqpConn struct {
	t    *testing.T
	conn net.Conn
	r    *wire.Reader
	sent uint32
}

func (a amqpClient) connect(t *testing.T, link *wire.Attach) *amqpConn {
	conn := dial(t, string(a))
	c := &amqpConn{t: t, conn: conn, r: wire.NewReader(conn)}
	write(t, conn, wire.AppendSASL([]byte(wire.ProtocolSASL), &wire.Init{Mechanism: "ANONYMOUS"}))
	_, err := c.r.Protocol()
	must(t, err)
	await[*wire.Outcome](c)
	write(t, conn, []byte(wire.ProtocolAMQP))
	_, err = c.r.Protocol()
	must(t, err)
	c.r.SetLimit(8 << 20)
	c.say(&wire.Open{ContainerID: link.Name}, &wire.Begin{IncomingWindow: math.MaxInt32}, link)
	await[*wire.Attach](c)
	return c
}

func (c *amqpConn) say(frames ...wire.Composite) {
	for _, f := range frames {
		write(c.t, c.conn, wire.AppendFrame(nil, 0, f, nil))
	}
}

// await reads up to the next frame of a type.
func await[T wire.Composite](c *amqpConn) (T, []byte) {
	c.t.Helper()
	for {
		f, err := c.r.Read()
		must(c.t, err)
		switch body := f.Body.(type) {
		case T:
			return body, f.Payload
		case *wire.Detach, *wire.End, *wire.Close:
			c.t.Fatalf("got %+v", body)
		}
	}
}

// subscribe creates the consumer's queue by attaching a sender to it.
func (a amqpClient) subscribe(t *testing.T) {
	a.connect(t, &wire.Attach{Name: "creator", Role: wire.RoleSender, Target: &wire.Target{Address: wire.Some(queueOf(a.name()))}})
}

func (a amqpClient) consume(t *testing.T) func() arrival {
	filter := wire.Map{{Key: wire.Symbol("selector"), Value: wire.Described{Descriptor: wire.Symbol("apache.org:selector-filter:string"), Value: selector}}}
	c := a.connect(t, &wire.Attach{
		Name: "consumer", Role: wire.RoleReceiver, SndSettleMode: wire.Some(wire.SendSettled),
		Source: &wire.Source{Address: wire.Some(queueOf(a.name())), Filter: filter},
	})
	c.say(&wire.Flow{IncomingWindow: math.MaxInt32, Handle: wire.Some[uint32](0), LinkCredit: wire.Some[uint32](1000)})
	return func() arrival {
		var payload []byte
		for {
			transfer, part := await[*wire.Transfer](c)
			if transfer.MessageFormat.Value != 0 {
				t.Errorf("a message has the format %d", transfer.MessageFormat.Value)
			}
			if payload = append(payload, part...); !transfer.More {
				return readAMQP(payload)
			}
		}
	}
}

func readAMQP(payload []byte) arrival {
	m, err := wire.DecodeLeniently(payload)
	if err != nil {
		return arrival{invalid: err}
	}
	a := arrival{message: payload}
	label, _ := m.ApplicationProperties.Get("label")
	a.label, _ = label.(string)
	switch body := m.Body.(type) {
	case wire.Data:
		a.body = slices.Concat(body...)
	case wire.Value:
		if a.body, _ = body.Value.([]byte); a.body == nil {
			a.body = fmt.Append(nil, body.Value)
		}
		err = checkValue(body.Value)
	}
	_, strict := wire.DecodeMessage(payload)
	a.invalid = errors.Join(err, strict, checkValue(m.ApplicationProperties), checkValue(m.MessageAnnotations), checkValue(m.Footer))
	if p := m.Properties; p != nil {
		a.invalid = errors.Join(a.invalid, checkValue(p.ContentType.Value), checkValue(p.ContentEncoding.Value))
	}
	return a
}

// checkValue checks the rules for characters, symbols and maps [AMQP 1.6.16, 1.6.21, 1.6.23].
func checkValue(v any) (err error) {
	switch v := v.(type) {
	case wire.Char:
		if !utf8.ValidRune(rune(v)) {
			return fmt.Errorf("the character %#x is invalid", v)
		}
	case wire.Symbol:
		if strings.ContainsFunc(string(v), func(r rune) bool { return r >= utf8.RuneSelf }) {
			return fmt.Errorf("the symbol %.30q is not ASCII", v)
		}
	case []any:
		for _, e := range v {
			err = errors.Join(err, checkValue(e))
		}
	case wire.Map:
		seen := map[string]bool{}
		for _, p := range v {
			key := fmt.Sprint(p.Key)
			if seen[key] {
				return fmt.Errorf("the key %.30q is repeated", key)
			}
			seen[key], err = true, errors.Join(err, checkValue(p.Key), checkValue(p.Value))
		}
	}
	return err
}

// The positions of fields in the properties section [AMQP 3.2.4].
const (
	fieldUserID        = 1
	fieldTo            = 2
	fieldExpiry        = 8
	fieldGroup         = 10
	fieldGroupSequence = 11
	fields             = 13
)

type amqpSample struct {
	*amqpConn
	annotations, fields, properties [][]byte // the encoded elements of the sections
	rest, body                      []byte   // the sections of the body and the footer; the portable body
}

// producer sends through the anonymous relay, so the broker must also find the field "to" in each
// random message.
func (a amqpClient) producer(t *testing.T) func(*generator) sample {
	c := a.connect(t, &wire.Attach{Name: "producer", Role: wire.RoleSender, Target: &wire.Target{}})
	await[*wire.Flow](c)
	return func(g *generator) sample {
		g.large = pick(g, 2, 20) // only AMQP messages may exceed the size limit of a stored header
		s := amqpSample{amqpConn: c, annotations: g.amqpPairs(3), properties: g.amqpPairs(10)}
		for range fields {
			s.fields = append(s.fields, pick(g, []byte{0x40}, g.amqpValue(2), variable(amqpString, g.anyText(g.valueSize(math.MaxInt)))))
		}
		if s.rest, s.body = g.amqpBody(); g.sometimes() {
			s.rest = append(s.rest, section(wire.TypeFooter, compound(amqpMap, g.amqpPairs(2)...))...)
		}
		return s
	}
}

// sections returns all sections but the header.
func (s amqpSample) sections(e envelope) []byte {
	value := func(v any) []byte { return wire.AppendValue(nil, v) }
	annotations, fields := slices.Clone(s.annotations), slices.Clone(s.fields)
	fields[fieldTo], fields[fieldExpiry], fields[fieldGroup] = value("topic://"+topic), value(nil), value(group)
	fields[fieldGroupSequence] = value(nil) // a negative number would close the group
	fields[fieldUserID] = value(nil)        // the broker assigns it
	if e.expired {
		fields[fieldExpiry] = value(wire.Timestamp(1))
	}
	if e.delay > 0 {
		annotations = append(annotations, value(wire.Symbol("x-opt-delivery-delay")), value(e.delay.Milliseconds()))
	}
	return slices.Concat(
		section(wire.TypeMessageAnnotations, compound(amqpMap, annotations...)),
		section(wire.TypeProperties, compound(amqpList, fields...)),
		section(wire.TypeApplicationProperties, compound(amqpMap, append(slices.Clone(s.properties), value("label"), value(e.label), value("colour"), value(e.colour))...)),
		s.rest,
	)
}

func (s amqpSample) send(e envelope) {
	transfer := &wire.Transfer{DeliveryID: wire.Some(s.sent), DeliveryTag: fmt.Append(nil, s.sent)}
	s.sent++
	rest := append(wire.AppendComposite(nil, &wire.Header{Durable: wire.Some(e.persistent)}), s.sections(e)...)
	for rest != nil {
		var b []byte
		b, rest = wire.AppendTransfer(nil, 0, transfer, rest, 64<<10)
		write(s.t, s.conn, b)
	}
	if d, _ := await[*wire.Disposition](s.amqpConn); d.State.Type() != wire.TypeAccepted {
		s.t.Fatalf("%s is answered by %+v", e.label, d.State)
	}
}

func (s amqpSample) compare(received any, e envelope) error {
	return same("the message", string(wire.WithoutHeader(received.([]byte))), string(s.sections(e)))
}

func (s amqpSample) portable() ([]byte, bool) { return s.body, s.body != nil }
