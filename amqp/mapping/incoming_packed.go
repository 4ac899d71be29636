package mapping

import (
	"cmp"
	"slices"
	"strings"

	"github.com/quorate/quorate/message"
)

// postpone stores the whole AMQP payload as the message body. It is used if the body cannot be the
// JMS body, because the sender's encoding would then not fit in the stored header. The JMS fields
// and properties stay mapped. jms.Convert builds the JMS body when a reader needs it.
func (i incoming) postpone(payload []byte) {
	i.m.Format, i.m.Encoding, i.m.Body = message.Bytes, message.Canonical, payload
	i.add(propNative, true)
	i.pack()
}

// pack completes a message whose body holds all sections. If the properties exceed the header size
// limit, the largest are omitted from the header. They remain in the body.
func (i incoming) pack() {
	m := i.m
	m.Native = &message.Native{ID: i.senderID()}
	if excess := len(m.AppendHeader(nil)) - maxHeader; excess > 0 {
		m.Properties = withoutLargest(m.Properties, excess)
	}
	m.Native.Expiration, m.Native.Properties = m.Expiration, len(m.Properties)
}

// withoutLargest removes the largest properties until the encoded list is shorter by excess bytes.
func withoutLargest(all []message.Property, excess int) []message.Property {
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
		excess -= p.size
		all[p.index].Name = "" // marks the property for deletion; mapped properties never have an empty name
	}
	return slices.Clone(slices.DeleteFunc(all, func(p message.Property) bool { return p.Name == "" }))
}
