package openwire

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol/duplex"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// arbitraryText returns a mix of Java's modified UTF-8, standard UTF-8, Latin-1, GBK and random
// bytes.
func arbitraryText(r *rand.Rand) (b []byte) {
	pieces := []string{"plain", "é€", "😀", "M\xfcller", "\xc1\xaa", "\x00", "\xc0\x80", "\xed\xa0\xbd\xed\xb8\x80", "\xed\xa0\xbd", "\xef\xbf\xbd", "\xe2\x82"}
	for range r.IntN(4) {
		if r.IntN(5) == 0 {
			b = append(b, byte(r.Uint32()))
		} else {
			b = append(b, pieces[r.IntN(len(pieces))]...)
		}
	}
	if r.IntN(40) == 0 {
		b = append(b, strings.Repeat("x", 9000)...)
	}
	return b
}

func appendShortText(b, text []byte) []byte {
	return append(binary.BigEndian.AppendUint16(b, uint16(len(text))), text...)
}

func appendArbitraryValue(r *rand.Rand, b []byte, depth int) []byte {
	sizes := [...]int{0, 1, 1, 2, 2, 4, 8, 8, 4} // sizes of null, boolean and the numeric types, by type code
	kind := r.IntN(14)
	if depth > 2 && (kind == 11 || kind == 12) {
		kind = 9
	}
	switch b = append(b, byte(kind)); kind {
	case 9:
		return appendShortText(b, arbitraryText(r))
	case 10, 13:
		return wire.AppendRawText(b, arbitraryText(r))
	case 11:
		return appendArbitraryMap(r, b, depth+1)
	case 12:
		return appendArbitraryValue(r, append(b, 0, 0, 0, 1), depth+1)
	}
	for range sizes[kind] {
		b = append(b, byte(r.Uint32()))
	}
	return b
}

func appendArbitraryMap(r *rand.Rand, b []byte, depth int) []byte {
	n := 1 + r.IntN(4)
	b = binary.BigEndian.AppendUint32(b, uint32(n))
	for i := range n {
		name := arbitraryText(r)
		if i > 0 { // the first name may be empty
			name = fmt.Append(name, i)
		}
		value := appendArbitraryValue(r, nil, depth)
		if isList := value[0] == 12; isList && depth == 0 && len(name) == 0 {
			name = []byte("list") // the broker removes an unnamed list, which could forge an AMQP user-id
		}
		b = append(appendShortText(b, name), value...)
	}
	return b
}

func setArbitraryPayload(t *testing.T, r *rand.Rand, m *wire.Message) {
	m.Kind, m.Properties = messageTypes[1+r.IntN(len(messageTypes)-1)], appendArbitraryMap(r, nil, 0)
	switch {
	case r.IntN(10) == 0: // malformed content
		m.Content = append(arbitraryText(r), 1)
	case m.Kind == wire.TypeTextMessage:
		m.Content = wire.AppendRawText(nil, arbitraryText(r))
	default:
		m.Content = appendArbitraryMap(r, nil, 0)
	}
	if m.Compressed = r.IntN(4) == 0; m.Compressed && r.IntN(5) > 0 {
		m.Content = deflate(t, m.Kind, m.Content)
	}
}

func deflate(t *testing.T, kind wire.Type, content []byte) []byte {
	t.Helper()
	b, err := wire.Deflate(kind, content)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// A message must keep its bytes when a browser reads it from the store, when it is delivered, and
// when it is dead-lettered.
func TestArbitraryPayloadsKeepTheirBytes(t *testing.T) {
	for seed := range uint64(3) {
		r := rand.New(rand.NewPCG(seed, 0))
		payloads := make([]wire.Message, 150)
		for i := range payloads {
			setArbitraryPayload(t, r, &payloads[i])
		}
		solo.Run(t, fmt.Sprint("seed ", seed), func(t *testing.T) {
			_, address := serve(t, master.Config{}, Options{})
			p := login(t, address, "c")
			sent := make([]*wire.Message, len(payloads))
			for i := range sent {
				m, from := p.message("q", ""), &payloads[i]
				m.Kind, m.Properties, m.Content, m.Compressed = from.Kind, from.Properties, from.Content, from.Compressed
				p.mustSucceed(m)
				sent[i] = m
			}
			check := func(stage string, added bool) (all []*wire.MessageDispatch) {
				for i, want := range sent {
					d := p.next()
					got := d.Message
					if got.Kind != want.Kind || got.Compressed != want.Compressed || !bytes.Equal(got.Content, want.Content) {
						t.Fatalf("%s, message %d: %v %q, want %v %q", stage, i, got.Kind, got.Content, want.Kind, want.Content)
					}
					if !bytes.Equal(got.Properties, want.Properties) && (!added || !bytes.HasPrefix(got.Properties[4:], want.Properties[4:])) {
						t.Fatalf("%s, message %d: properties %q, want %q", stage, i, got.Properties, want.Properties)
					}
					all = append(all, d)
				}
				return all
			}
			p.mustSucceed(&wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: 9}, Destination: sent[0].Destination, PrefetchSize: 200, Browser: true})
			check("browsed", false)
			p.receive("nothing")
			p.consume("q", 1, 200)
			p.mustSucceed(ack(wire.AckPoison, check("delivered", false)...))
			p.consume("ActiveMQ.DLQ", 2, 200)
			check("dead letter", true)
		})
	}
}

func TestBrokerTimesAndProducerTransaction(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		var now atomic.Int64
		now.Store(5000)
		_, address := serve(t, master.Config{}, Options{Now: func() time.Time { return time.UnixMilli(now.Load()) }})
		p := login(t, address, "c")
		tx := &wire.LocalTransactionID{Value: 7, ConnectionID: wire.ConnectionID{Value: "c"}}
		p.mustSucceed(&wire.TransactionInfo{TransactionID: tx, Step: wire.Begin})
		m := p.message("q", "a")
		m.TransactionID = tx
		p.mustSucceed(m)
		p.mustSucceed(&wire.TransactionInfo{TransactionID: tx, Step: wire.CommitOnePhase})
		p.send("q", "b")
		now.Store(9000)
		p.mustSucceed(&wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: 1}, Destination: m.Destination, PrefetchSize: 9, Browser: true})
		all := p.receive("a", "b")
		if got := all[0].Message; got.BrokerInTime != 5000 || got.BrokerOutTime != 9000 {
			t.Errorf("in at %d and out at %d, want 5000 and 9000", got.BrokerInTime, got.BrokerOutTime)
		}
		if got, _ := all[0].Message.OriginalTransactionID.(*wire.LocalTransactionID); got == nil || *got != *tx {
			t.Errorf("the producer's transaction is %v, want %v", got, tx)
		}
		if got := all[1].Message.OriginalTransactionID; got != nil {
			t.Errorf("a message without a transaction has %v", got)
		}
	})
}

// An ordinary message needs neither a message.Wire nor an extension of its stored header.
func TestOrdinaryPayloadNeedsNoWire(t *testing.T) {
	properties, err := wire.AppendMap(nil, []wire.Property{{Name: "größe", Value: "😀\x00"}, {Name: "n", Value: true}})
	if err != nil {
		t.Fatal(err)
	}
	m := &message.Message{Format: message.Text}
	if err := new(wireCache).setPayload(m, &wire.Message{Properties: properties, Content: wire.AppendText(nil, []byte("é😀"))}, message.Wire{}); err != nil {
		t.Fatal(err)
	}
	if m.Wire != nil || string(m.Body) != "é😀" {
		t.Errorf("the body is %q, with %+v", m.Body, m.Wire)
	}
}

func TestNullBodyFromADiskHasNoContent(t *testing.T) {
	for _, format := range []message.Format{message.Text, message.Object, message.Map} {
		var o outgoing
		if o.setBody(&message.Message{Format: format, Encoding: message.OpenWire, Body: []byte{}}); o.message.Content != nil {
			t.Errorf("format %d has empty content, want none", format)
		}
	}
}

// Decoding would report that these bytes are no map.
func TestHugePropertiesAreRefusedBeforeDecoding(t *testing.T) {
	_, address := serve(t, master.Config{}, Options{})
	p := login(t, address, "c")
	m := p.message("q", "m")
	m.Properties = bytes.Repeat([]byte{0x7f}, 2<<20)
	if got := p.mustFail(m).Message; !strings.Contains(got, "too large: message header is ") {
		t.Errorf("got %q", got)
	}
	p.send("q", "next")
}

// A budgetReserver reserves memory without a connection.
type budgetReserver struct{ *budget.Budget }

func (r budgetReserver) Reserve(convert func(*budget.Hold) error) (*budget.Hold, error) {
	noWait := make(chan struct{})
	close(noWait)
	h := r.Hold(budget.Convert, noWait)
	return h, convert(h)
}

func TestConvertReservesMemoryOnlyForAnEmbeddedBody(t *testing.T) {
	for _, c := range []struct {
		typ, event string
		embeds     bool
	}{
		{"Advisory", "MessageDelivered", true},
		{"Advisory", "ProducerBlocked", false},
		{"", "", false}, // a NoConsumer advisory is the application's message
		{"order", "MessageDelivered", false},
	} {
		m := (&message.Message{Type: c.typ, Format: message.Bytes, Body: make([]byte, duplex.BigBody), Attached: &broker.Advisory{}}).With("event", c.event)
		memory := budgetReserver{budget.New(0)}
		if _, _, err := convert(memory, m); err != nil {
			t.Fatal(err)
		}
		_, err := memory.Reserve(func(h *budget.Hold) error { return h.Resize(1) })
		if reserved := err != nil; reserved != c.embeds {
			t.Errorf("%+v: reserved is %v", c, reserved)
		}
	}
}
