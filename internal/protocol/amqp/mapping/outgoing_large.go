package mapping

import (
	"encoding/binary"
	"fmt"
	"regexp"
	"time"
	"unicode/utf8"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/codec/payload"
	"github.com/quorate/quorate/internal/codec/payload/jms"
	"github.com/quorate/quorate/internal/message"
)

// copies is the memory for encoding a message, relative to its body.
const copies = 4

func cost(m *message.Message) int { return max(copies*len(m.Body), payload.DecodingCost(m, copies), 1) }

// IsLarge reports whether a message may need too much memory for Append.
func IsLarge(m *message.Message) bool {
	return m.Wire != nil && m.Wire.Compressed || cost(m) > budget.Free
}

// Large is an encoded message whose consumers share its body.
type Large struct {
	Parts  [][]byte // the sections are their concatenation
	Format uint32
	Memory *budget.Hold // to be released after the last part is written; may be nil
}

// encoded is the Native of a converted message whose body has all sections, ready to be sent.
var encoded = new(message.Native)

// EncodeLarge is like Append, within the node's memory budget.
func EncodeLarge(conn payload.Reserver, d *broker.Delivery, now time.Time) (Large, error) {
	to, _ := d.Addresses()
	of := func(m *message.Message) *broker.Delivery {
		return &broker.Delivery{Message: m, Destination: to, Count: d.Count, Redelivered: d.Redelivered}
	}
	form := payload.Form{
		Name: fmt.Sprintf("amqp %q %d %t", to, d.Count, d.Redelivered),
		Own:  storedAsAMQP,
		Cost: func(m *message.Message) int {
			if o, _ := newOutgoing(of(m), now); cost(m) > budget.Free && o.split() != nil {
				return 0
			}
			return cost(m)
		},
		Apply: func(m *message.Message) *message.Message {
			sections, format := Append(nil, of(m), now)
			return &message.Message{Native: encoded, Body: sections, Properties: []message.Property{{Name: propFormat, Value: int64(format)}}}
		},
	}
	m, memory, err := form.For(conn, d.Message)
	if err != nil {
		return Large{}, err
	}
	o, format := newOutgoing(of(m), now)
	if m.Native == encoded {
		return Large{[][]byte{m.Body}, format, memory}, nil
	}
	return Large{o.split(), format, memory}, nil
}

// storedAsAMQP reports whether m came from an AMQP sender, and its body needs no conversion.
func storedAsAMQP(m *message.Message) bool {
	return !m.Wire.Essential() && m.Wire.OfBody() == nil && (m.Native != nil || outgoing{m: m}.packed())
}

// split returns the sections in parts, one of which is the body itself. It returns nil if they must be
// encoded as a whole.
func (o outgoing) split() [][]byte {
	m, n := o.m, o.m.Native
	switch packed := o.packed(); {
	case packed && !staysAnonymous(m.Body, m.UserID):
		return nil
	case packed && !o.rebuilt():
		if o.failed > 0 || m.Expiration != 0 || o.fired() {
			return nil
		}
		return [][]byte{m.Body}
	case n == nil || n.Form == message.Lost:
		return o.splitTranslated()
	case n.Form != message.Around:
		return nil
	}
	head := wire.AppendMessage(nil, &wire.Message{Header: o.header()})
	kept := [][]byte{n.Before, m.Body, n.After}
	if jms.Packed(m) {
		kept = [][]byte{wire.WithoutHeader(m.Body)}
	}
	if first := kept[0]; o.needsUpdate() {
		at := bodyDescriptor.FindIndex(first[:min(len(first), maxSurrounding)])
		if at == nil || !wire.HasSections(first[:at[0]]) { // the match can be inside a value
			return nil
		}
		head, kept[0] = append(head, o.update(first[:at[0]])...), first[at[0]:]
	}
	return append([][]byte{head}, kept...)
}

// bodyDescriptor matches the usual encoding of the start of a body section [AMQP 3.2.6 to 3.2.8].
var bodyDescriptor = regexp.MustCompile(`\x00\x53[\x75-\x77]`)

// splitTranslated encodes the message with a stand-in for its body, and then corrects the length.
func (o outgoing) splitTranslated() [][]byte {
	const standIn = 256 // the shortest string or binary with a length of four bytes [AMQP 1.6.19, 1.6.20]
	m, body := *o.m, o.m.Body
	if m.Format == message.Map || m.Format == message.Stream || m.Format == message.Text && !utf8.Valid(body) {
		return nil
	}
	if len(body) < standIn {
		return [][]byte{o.append(nil)}
	}
	o.mistyped = !typeFitsBody(&m) // the stand-in is valid text, even if the body is not
	m.Body, o.m = make([]byte, standIn), &m
	w := o.translate()
	if w.Body == nil {
		return [][]byte{wire.AppendMessage(nil, w)}
	}
	tail := wire.AppendMessage(nil, &wire.Message{Footer: w.Footer})
	w.Footer = nil
	head := wire.AppendMessage(nil, w)
	return [][]byte{binary.BigEndian.AppendUint32(head[:len(head)-standIn-4], uint32(len(body))), body, tail}
}
