package mapping

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/message"
)

// postpone stores the whole AMQP payload as the message body. It is used if the body cannot be the
// JMS body, because the sender's encoding would then not fit in the stored header. The JMS fields
// and properties stay mapped. jms.Convert builds the JMS body when a reader needs it.
func (i incoming) postpone(payload []byte) omission {
	i.m.Format, i.m.Encoding, i.m.Body = message.Bytes, message.Canonical, payload
	i.add(propNative, true)
	return i.pack()
}

// pack completes a message whose body holds all sections. If the properties exceed the header size
// limit, the largest are omitted from the header. They remain in the body.
func (i incoming) pack() (o omission) {
	m := i.m
	m.Native = &message.Native{ID: i.senderID()}
	if excess := len(m.AppendHeader(nil)) - maxHeader; excess > 0 {
		m.Properties, o = withoutLargest(m.Properties, excess)
	}
	m.Native.Expiration, m.Native.Properties = m.Expiration, len(m.Properties)
	return o
}

// An omission describes the properties that are only in the body of a message, where no selector reads them.
type omission struct {
	header   int // bytes of the header with all properties
	shortest int // bytes of the shortest omitted property
}

// minOmitted is the size from which a property counts as payload. Applications select messages by shorter ones.
const minOmitted = 256

// check returns an error if selectors would miss a short property, or if the whole header exceeds limit.
func (o omission) check(limit int64) error {
	switch {
	case o.header > 0 && o.shortest < minOmitted:
		return fmt.Errorf("the short properties and annotations of the message exceed the limit of %d bytes: move data into the body", maxHeader)
	case int64(o.header) > limit:
		return fmt.Errorf("the message has %d bytes of properties and annotations, and the limit is %d: move data into the body, or raise broker.memory", o.header, limit)
	}
	return nil
}

// withoutLargest removes the largest properties until the encoded list is shorter by excess bytes.
func withoutLargest(all []message.Property, excess int) ([]message.Property, omission) {
	o := omission{header: maxHeader + excess}
	type sized struct{ index, size int }
	var order []sized
	var one message.Message
	buf := one.AppendHeader(nil)
	empty := len(buf) + 2 // includes the presence bit and the property count
	for n, p := range slices.Backward(all) {
		if p.Name != propNative && p.Name != propEncoding && !strings.HasPrefix(p.Name, prefixScheduled) {
			one.Properties = all[n : n+1]
			buf = one.AppendHeader(buf[:0])
			order = append(order, sized{n, len(buf) - empty})
		}
	}
	slices.SortStableFunc(order, func(a, b sized) int { return cmp.Compare(b.size, a.size) })
	for _, p := range order {
		if excess <= 0 {
			break
		}
		excess, o.shortest = excess-p.size, p.size
		all[p.index].Name = "" // marks the property for deletion; mapped properties never have an empty name
	}
	return slices.Clone(slices.DeleteFunc(all, func(p message.Property) bool { return p.Name == "" })), o
}
