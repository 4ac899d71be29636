package openwire

import (
	"encoding/binary"
	"sync/atomic"
	"unicode/utf8"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/payload"
	"github.com/quorate/quorate/internal/codec/payload/jms"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol/duplex"
)

// A wireCache holds the most recent message.Wire, so that the messages of one transaction can share
// it.
type wireCache struct {
	atomic.Pointer[message.Wire]
	quorateClient bool // the client is one of Quorate's own programs; set before the login
}

// setPayload stores the body and the properties of w in m, so that an OpenWire consumer receives
// the same bytes. It does not decompress the body. x has the other fields of m.Wire.
func (l *wireCache) setPayload(m *message.Message, w *wire.Message, x message.Wire) error {
	properties, verbatim, err := wire.DecodeProperties(w.Properties)
	if err != nil {
		return invalid("invalid properties in message %s: %v", m.ID, err)
	}
	m.Properties = fromProperties(properties)
	x.Verbatim, x.Compressed, x.Transaction = verbatim, w.Compressed && len(w.Content) > 0, l.producerTransaction(w)
	if x.Compressed {
		m.Body, m.Encoding = w.Content, message.OpenWire
	} else {
		x.RawText = payload.SetContent(m, w.Content)
	}
	if w.Kind == wire.TypeBlobMessage {
		x.Blob, x.BlobURL, x.MimeType, x.DeletedByBroker = true, w.RemoteBlobURL, w.MimeType, w.DeletedByBroker
	}
	if x == (message.Wire{}) {
		return nil
	}
	if m.Wire = l.Load(); m.Wire == nil || *m.Wire != x {
		m.Wire = new(message.Wire)
		*m.Wire = x
		l.Store(m.Wire)
	}
	return nil
}

// producerTransaction returns the transaction in which the application sent w. Bridges and
// migrations pass that transaction in OriginalTransactionID. The transaction that a migration uses
// to transfer the message is ignored.
func (l *wireCache) producerTransaction(w *wire.Message) message.Transaction {
	id := w.TransactionID
	if l.quorateClient || id == nil && w.BrokerPath != nil {
		id = w.OriginalTransactionID
	}
	switch id := id.(type) {
	case *wire.LocalTransactionID:
		return message.Transaction{Number: id.Value, Owner: id.ConnectionID.Value}
	case *wire.XATransactionID:
		return message.Transaction{XA: true, Number: int64(id.FormatID), Owner: id.GlobalTransactionID, Branch: id.BranchQualifier}
	}
	return message.Transaction{}
}

// form converts AMQP sections to a JMS body, and a big text to Java's encoding if that differs.
var form = payload.Form{
	Name: "openwire",
	Own:  func(m *message.Message) bool { return !jms.Postponed(m) },
	Cost: func(m *message.Message) int {
		if len(m.Body) < duplex.BigBody || m.Format != message.Text || m.Encoding == message.OpenWire || m.Wire != nil && m.Wire.RawText || wire.SameInJava(m.Body) {
			return 0
		}
		return javaTextSize(m.Body)
	},
	Apply: func(m *message.Message) *message.Message {
		c := *m
		c.Body, c.Encoding = wire.AppendText(make([]byte, 0, javaTextSize(m.Body)), m.Body), message.OpenWire
		return &c
	},
}

// convert is form.For. For an advisory, it also reserves memory for the body that advisoryMessage embeds, which
// each connection converts and encodes by itself.
func convert(c payload.Reserver, m *message.Message) (*message.Message, *budget.Hold, error) {
	const copies = 5
	if _, advisory := m.Attached.(*broker.Advisory); !advisory || len(m.Body) < duplex.BigBody || !embedsMessage(m) {
		return form.For(c, m)
	}
	memory, err := c.Reserve(func(h *budget.Hold) error { return h.Resize(copies * len(m.Body)) })
	if err == nil && form.Cost(m) > 0 {
		m = form.Apply(m)
	}
	return m, memory, err
}

// javaTextSize returns the number of bytes that wire.AppendText appends.
func javaTextSize(text []byte) int {
	size := 4
	for len(text) > 0 {
		r, n := utf8.DecodeRune(text)
		switch text = text[n:]; {
		case r == 0:
			size += 2
		case r > 0xffff:
			size += 6
		default:
			size += utf8.RuneLen(r)
		}
	}
	return size
}

func (o *outgoing) setBody(m *message.Message) {
	switch big := len(m.Body) >= duplex.BigBody && !o.embedded; {
	case m.Encoding == message.OpenWire && len(m.Body) == 0:
		// A null body can return from a disk as an empty slice, and a Java client cannot read empty content.
	case m.Encoding == message.OpenWire || m.Format == message.Bytes:
		if o.message.Content = m.Body; big {
			o.message.Content, o.rest = []byte{}, m.Body
		}
	case m.Format == message.Text && big:
		o.message.Content, o.rest = binary.BigEndian.AppendUint32(nil, uint32(len(m.Body))), m.Body
	case m.Format == message.Text:
		if cap(o.content) > duplex.FullBuffer {
			o.content = nil
		}
		if m.Wire != nil && m.Wire.RawText {
			o.content = wire.AppendRawText(o.content[:0], m.Body)
		} else {
			o.content = wire.AppendText(o.content[:0], m.Body)
		}
		o.message.Content = o.content
	}
	if m.Wire != nil {
		o.setWire(m.Wire)
	}
}

func (o *outgoing) setWire(x *message.Wire) {
	w := &o.message
	w.Compressed = x.Compressed
	if x.Blob {
		w.Kind, w.RemoteBlobURL, w.MimeType, w.DeletedByBroker = wire.TypeBlobMessage, x.BlobURL, x.MimeType, x.DeletedByBroker
	}
	if t := x.Transaction; t != o.transaction {
		switch o.transaction, o.transactionID = t, nil; {
		case t.XA:
			o.transactionID = &wire.XATransactionID{FormatID: int32(t.Number), GlobalTransactionID: t.Owner, BranchQualifier: t.Branch}
		case t != message.Transaction{}:
			o.transactionID = &wire.LocalTransactionID{Value: t.Number, ConnectionID: wire.ConnectionID{Value: t.Owner}}
		}
	}
	w.OriginalTransactionID = o.transactionID // clients show it as JMSXProducerTXID
}

// verbatim returns the original encoding of those properties of m that re-encoding would not
// reproduce exactly.
func verbatim(m *message.Message) string {
	if m.Wire == nil {
		return ""
	}
	return m.Wire.Verbatim
}
