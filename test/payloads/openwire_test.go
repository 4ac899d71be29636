package payloads

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
)

type openwireClient string

func (openwireClient) name() string { return "OpenWire" }

func (o openwireClient) connect(t *testing.T, handle func(wire.Data)) *peer.Peer {
	p, err := peer.Open(t.Context(), dial(t, string(o)), peer.Options{Handle: handle})
	must(t, err)
	t.Cleanup(p.Close)
	return p
}

func (o openwireClient) queue() *wire.Destination {
	return &wire.Destination{Kind: wire.TypeQueue, Name: queueOf(o.name())}
}

func (o openwireClient) subscribe(t *testing.T) {
	p := o.connect(t, nil)
	must(t, p.Ask(t.Context(), &wire.DestinationInfo{ConnectionID: p.ID(), Destination: o.queue(), OperationType: wire.AddDestination}))
}

func (o openwireClient) consume(t *testing.T) func() arrival {
	const prefetch = 1000
	got := make(chan *wire.Message, prefetch)
	p := o.connect(t, func(d wire.Data) {
		if m, ok := d.(*wire.MessageDispatch); ok {
			got <- m.Message
		}
	})
	must(t, p.Ask(t.Context(), &wire.ConsumerInfo{ConsumerID: p.Consumer(1), Destination: o.queue(), Selector: selector, PrefetchSize: prefetch}))
	return func() arrival {
		var m *wire.Message
		select {
		case m = <-got:
		case <-p.Over():
			t.Fatal(p.Err())
		case <-time.After(patience):
			t.Fatal("no message has arrived")
		}
		must(t, p.Send(&wire.MessageAck{
			Destination: o.queue(), ConsumerID: p.Consumer(1), AckType: wire.AckIndividual, FirstMessageID: m.MessageID, LastMessageID: m.MessageID, MessageCount: 1,
		}, nil))
		return readOpenWire(m)
	}
}

// readOpenWire decodes a message as a Java client does.
func readOpenWire(m *wire.Message) arrival {
	a := arrival{body: m.Content, message: m}
	properties, _, err := wire.DecodeProperties(m.Properties)
	for _, p := range properties {
		if p.Name == "label" {
			a.label, _ = p.Value.(string)
		}
	}
	if err == nil {
		_, err = wire.DecodeMap(m.Properties)
	}
	switch {
	case err != nil || m.Content == nil:
	case m.Kind == wire.TypeTextMessage:
		a.body, err = wire.DecodeText(m.Content)
	case m.Kind == wire.TypeMapMessage:
		_, err = wire.DecodeMap(m.Content)
	case m.Kind == wire.TypeStreamMessage:
		_, err = wire.DecodeStream(m.Content)
	}
	a.invalid = err
	return a
}

// The type codes of OpenWire property values [ActiveMQ MarshallingSupport].
const (
	javaNull byte = iota
	javaBoolean
	javaByte
	javaChar
	javaShort
	javaInt
	javaLong
	javaDouble
	javaFloat
	javaString
	javaBytes
	javaMap
	javaList
	javaBigString
)

func sized16(s string) []byte {
	return append(binary.BigEndian.AppendUint16(nil, uint16(len(s))), s...)
}
func counted32(n int, b []byte) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(n)), b...)
}

// javaValue encodes a random value. Its texts may have any bytes, as those of a C++ client do.
func (g *generator) javaValue(depth int) []byte {
	kind := byte(g.IntN(int(javaBigString) + 1))
	var b []byte
	switch kind {
	case javaBoolean:
		b = []byte{byte(g.IntN(2))}
	case javaString:
		b = sized16(g.anyText(g.valueSize(math.MaxInt16)))
	case javaBytes, javaBigString:
		s := g.anyText(g.valueSize(70_000))
		b = counted32(len(s), []byte(s))
	case javaMap:
		b = counted32(g.javaPairs(3-depth, depth+1))
	case javaList:
		n := g.IntN(4 - depth)
		for range n {
			b = append(b, g.javaValue(depth+1)...)
		}
		b = counted32(n, b)
	default:
		b = g.bytes(map[byte]int{javaByte: 1, javaChar: 2, javaShort: 2, javaInt: 4, javaLong: 8, javaDouble: 8, javaFloat: 4}[kind])
	}
	return append([]byte{kind}, b...)
}

func (g *generator) javaPairs(most, depth int) (n int, b []byte) {
	n = g.IntN(most + 1)
	for range n {
		b = slices.Concat(b, sized16(g.name(math.MaxInt16, g.anyText)), g.javaValue(depth))
	}
	return n, b
}

type openwireSample struct {
	t       *testing.T
	p       *peer.Peer
	sent    *int64
	message wire.Message
	count   int
	pairs   []byte
	body    []byte // nil if the protocols see different bodies
}

func (o openwireClient) producer(t *testing.T) func(*generator) sample {
	p, sent := o.connect(t, nil), new(int64)
	must(t, p.Ask(t.Context(), &wire.ProducerInfo{ProducerID: p.Producer(1)}))
	return func(g *generator) sample {
		s := openwireSample{t: t, p: p, sent: sent}
		m := &s.message
		m.CorrelationID, m.JMSType = g.text(g.valueSize(20_000), control, nul), g.text(g.IntN(10), control, nul)
		if g.sometimes() {
			m.ReplyTo = &wire.Destination{Kind: wire.TypeTopic, Name: "r" + g.text(20, control, nul)}
		}
		m.Kind = pick(g, wire.TypeTextMessage, wire.TypeBytesMessage, wire.TypeMapMessage, wire.TypeStreamMessage, wire.TypeObjectMessage)
		switch m.Content = g.bytes(g.bodySize() + 1); {
		case m.Kind == wire.TypeBytesMessage:
			s.body = m.Content
		case g.sometimes(): // the content does not fit its kind
		case m.Kind == wire.TypeTextMessage && g.IntN(2) == 0:
			s.body = []byte(g.text(g.bodySize(), control, nul))
			m.Content = wire.AppendText(nil, s.body)
		case m.Kind == wire.TypeTextMessage:
			text := g.anyText(g.bodySize())
			m.Content = counted32(len(text), []byte(text))
		case m.Kind == wire.TypeMapMessage:
			m.Content = counted32(g.javaPairs(6, 0))
		case m.Kind == wire.TypeStreamMessage:
			m.Content = slices.Concat(g.javaValue(3), g.javaValue(3))
		}
		if m.Compressed = g.sometimes(); m.Compressed {
			var err error
			m.Content, err = wire.Deflate(m.Kind, m.Content)
			must(t, err)
		}
		s.count, s.pairs = g.javaPairs(8, 0)
		return s
	}
}

// properties returns the encoded properties without those that the scheduler removes.
func (s openwireSample) properties(e envelope) []byte {
	text := func(name, value string) []byte {
		return slices.Concat(sized16(name), []byte{javaString}, sized16(value))
	}
	return slices.Concat(s.pairs, text("label", e.label), text("colour", e.colour))
}

func (s openwireSample) send(e envelope) {
	m, count, pairs := s.message, s.count+2, s.properties(e)
	if e.delay > 0 {
		count, pairs = count+1, binary.BigEndian.AppendUint64(slices.Concat(pairs, sized16("AMQ_SCHEDULED_DELAY"), []byte{javaLong}), uint64(e.delay.Milliseconds()))
	}
	if e.expired {
		m.Expiration = 1
	}
	*s.sent++
	m.ProducerID, m.Destination = s.p.Producer(1), &wire.Destination{Kind: wire.TypeTopic, Name: topic}
	m.MessageID = &wire.MessageID{ProducerID: m.ProducerID, ProducerSequenceID: *s.sent}
	m.Properties, m.GroupID, m.Persistent, m.Priority = counted32(count, pairs), group, e.persistent, 4
	must(s.t, s.p.Ask(s.t.Context(), &m))
}

// compare reports how a received message differs from the sample. It allows the properties that the
// broker appends after a delay or a failover.
func (s openwireSample) compare(received any, e envelope) error {
	m, want := received.(*wire.Message), s.properties(e)
	show := func(m *wire.Message) string {
		return fmt.Sprintf("%v %t %q %q %v", m.Kind, m.Compressed, m.CorrelationID, m.JMSType, m.ReplyTo)
	}
	return errors.Join(
		same("the header", show(m), show(&s.message)),
		same("the content", string(m.Content), string(s.message.Content)),
		same("the list of properties", string(m.Properties[4:min(4+len(want), len(m.Properties))]), string(want)),
	)
}

func (s openwireSample) portable() ([]byte, bool) { return s.body, s.body != nil }
