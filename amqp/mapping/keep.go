package mapping

import (
	"github.com/quorate/quorate/amqp/wire"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// Headers are kept in memory and have a limit (store.MaxHeader), so a body is kept there a second time only if it
// is small, and what stands around it only if there is room.
const (
	mostTwice  = 16 << 10
	mostAround = 64 << 10
	mostHeader = store.MaxHeader - 32<<10 // the rest is for the destination and for what the broker adds
)

// keep notes how the message was encoded. It reports false if the sections around the body are too large for that.
func (i incoming) keep(payload []byte) bool {
	n := &message.Native{Expiration: i.m.Expiration, Properties: len(i.m.Properties)}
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
	switch size := len(i.m.Body); {
	case i.asItStands():
		n.Form, n.Before, n.After = message.Around, payload[begin:bodyEnd-size], payload[bodyEnd:]
	case len(payload)-begin <= mostTwice:
		n.Form, n.Before = message.Whole, payload[begin:]
	default:
		n.Form, n.Before, n.After = message.Parted, payload[begin:bodyBegin], payload[bodyEnd:]
	}
	if i.m.Native != nil {
		n.ID = i.m.Native.ID
	}
	if len(n.Before)+len(n.After) > mostAround {
		return false
	}
	i.m.Native = n
	return true
}

// fits reports whether the store accepts the header of the message.
func (i incoming) fits() bool { return len(i.m.AppendHeader(nil)) <= mostHeader }

// asItStands reports whether the body of the message is the end of the section that it came in.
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
