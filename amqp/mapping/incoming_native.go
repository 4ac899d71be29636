package mapping

import (
	"bytes"

	"github.com/quorate/quorate/amqp/wire"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// Headers are kept in memory and have a limit, so a body is kept there a second time only if it is
// small, and the sections around it only if they fit.
const (
	mostTwice  = 16 << 10
	mostAround = 64 << 10
	mostHeader = store.MaxHeader - 32<<10 // the rest is for the destination and for what the broker adds

	// mostOverhead is how many bytes the prefix of a name adds to a stored property at most.
	mostOverhead = 32
)

// keep notes how the message was encoded. It reports false if the sender's bytes cannot be restored from such a note.
func (i incoming) keep(payload []byte) bool {
	n, body := i.parted(payload)
	switch all := len(n.Before) + len(body) + len(n.After); {
	case i.asItStands() && bytes.HasSuffix(body, i.m.Body):
		n.Form, n.Before = message.Around, n.Before[:len(n.Before)+len(body)-len(i.m.Body)]
	case all <= mostTwice:
		n.Form, n.Before, n.After = message.Whole, n.Before[:all], nil
	case !bytes.Equal(wire.AppendMessage(nil, &wire.Message{Body: outgoing{m: i.m}.body()}), body):
		return false
	}
	i.m.Native = n
	around := len(n.Before) + len(n.After)
	return around+len(i.m.Properties)*mostOverhead <= mostTwice || around <= mostAround && i.fits()
}

// approximate is keep for a message that must be stored in its JMS form. It keeps as many of the
// sender's bytes as the header can hold, and reports false if the header is too large without any.
func (i incoming) approximate(payload []byte) bool {
	parted, body := i.parted(payload)
	whole, lost := *parted, message.Native{ID: parted.ID, Form: message.Lost}
	whole.Form, whole.Before, whole.After = message.Whole, parted.Before[:len(parted.Before)+len(body)+len(parted.After)], nil
	for _, n := range []*message.Native{&whole, parted, &lost} {
		if i.m.Native = n; len(n.Before) <= mostHeader && i.fits() {
			return true
		}
	}
	return false
}

// fits reports whether the store accepts the header of the message.
func (i incoming) fits() bool { return len(i.m.AppendHeader(nil)) <= mostHeader }

// parted splits a payload into the sections of the body and those around them. All three share the memory of payload.
func (i incoming) parted(payload []byte) (n *message.Native, body []byte) {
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
		ID: i.chosenID(), Form: message.Parted, Before: payload[begin:bodyBegin], After: payload[bodyEnd:],
		Expiration: i.m.Expiration, Properties: len(i.m.Properties),
	}, payload[bodyBegin:bodyEnd]
}

// asItStands reports whether the body of the message comes from one section with bytes or a text.
func (i incoming) asItStands() bool {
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
