package mapping

import (
	"bytes"

	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// Stored message headers are kept in memory and have a size limit. The header therefore holds a
// second copy of the body, in its AMQP encoding, only if the message is small. It holds the AMQP
// sections before and after the body only if they fit.
const (
	maxDuplicated  = 16 << 10
	maxSurrounding = 64 << 10
	maxHeader      = store.MaxHeader - 32<<10 // leaves space for the destination and the broker's additions

	// maxPrefixOverhead is the maximum number of bytes that a name prefix adds to a stored
	// property.
	maxPrefixOverhead = 32
)

// maxCopied limits the sections that are copied several times on arrival. A larger body is converted
// on delivery, within the memory budget. Larger properties and annotations must be within the header limit.
const maxCopied = 4 << 20

// convertsLater reports whether the body is large, and its JMS form is not a part of payload.
func (i incoming) convertsLater(payload []byte) bool {
	if len(payload) <= maxCopied {
		return false
	}
	_, body := i.splitSections(payload)
	v, _ := i.w.Body.(wire.Value)
	text, _ := v.Value.(string)
	repaired := len(text) > len(body) || text != string(body[len(body)-len(text):])
	return repaired || !i.hasVerbatimBody()
}

// keepNative records the sender's AMQP encoding in the message's Native field. It returns false if
// the sender's bytes cannot be rebuilt from Native and the JMS body, or if Native would be too
// large.
func (i incoming) keepNative(payload []byte) bool {
	n, body := i.splitSections(payload)
	switch all := len(n.Before) + len(body) + len(n.After); {
	case i.hasVerbatimBody() && bytes.HasSuffix(body, i.m.Body):
		n.Form, n.Before = message.Around, n.Before[:len(n.Before)+len(body)-len(i.m.Body)]
	case all <= maxDuplicated:
		n.Form, n.Before, n.After = message.Whole, n.Before[:all], nil
	case !bytes.Equal(outgoing{m: i.m}.appendBody(nil), body):
		return false
	}
	i.m.Native = n
	around := len(n.Before) + len(n.After)
	return around+len(i.m.Properties)*maxPrefixOverhead <= maxDuplicated || around <= maxSurrounding && i.fits()
}

// fits reports whether the store accepts the header of the message.
func (i incoming) fits() bool { return len(i.m.AppendHeader(nil)) <= maxHeader }

// splitSections splits a payload into the body sections and the sections before and after them. All
// three parts share memory with payload.
func (i incoming) splitSections(payload []byte) (n *message.Native, body []byte) {
	begin, bodyBegin, bodyEnd := len(payload), len(payload), len(payload)
	for _, s := range i.w.Sections {
		switch s.Type {
		case wire.TypeHeader, wire.TypeDeliveryAnnotations:
			continue
		case wire.TypeData, wire.TypeSequence, wire.TypeValue:
			if bodyBegin == len(payload) {
				bodyBegin = s.Begin
			}
			bodyEnd = s.End
		case wire.TypeFooter:
			bodyBegin, bodyEnd = min(bodyBegin, s.Begin), min(bodyEnd, s.Begin)
		}
		begin = min(begin, s.Begin)
	}
	return &message.Native{
		ID: i.senderID(), Form: message.Parted, Before: payload[begin:bodyBegin], After: payload[bodyEnd:],
		Expiration: i.m.Expiration, Properties: len(i.m.Properties),
	}, payload[bodyBegin:bodyEnd]
}

// hasVerbatimBody reports whether the body is a single section that holds bytes or a string.
func (i incoming) hasVerbatimBody() bool {
	switch b := i.w.Body.(type) {
	case wire.Data:
		return len(b) == 1
	case wire.Value:
		switch b.Value.(type) {
		case string, []byte:
			return true
		}
	}
	return false
}
