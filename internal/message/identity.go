package message

// CopyPrefix is the prefix of the Identity that a broker assigns to a copy of a message.
const CopyPrefix = "ID:copy-"

// Key returns the identifier used for duplicate detection: Identity without the record of its
// Origin if it is set, and ID otherwise.
func (m *Message) Key() string {
	if _, key := m.splitIdentity(); key != "" {
		return key
	}
	return m.ID
}

// WithIdentity returns a copy of m with a different identifier for duplicate detection.
// JMSMessageID stays the same. If m has no identifier, the copy has none either.
func (m *Message) WithIdentity(identity string) *Message {
	c := *m
	if c.ID = m.JMSMessageID(); c.ID != "" {
		c.Identity = identity
	}
	return &c
}

// storedNative returns the Native to store in the header, or nil.
//
// A message with an Identity is stored like an AMQP message whose sender chose the message id: the
// header's ID field holds the identity, and Native.ID holds the JMSMessageID.
// To mark such a header, storedNative stores the bitwise complement of Native.Properties.
func (m *Message) storedNative() *Native {
	if m.Identity == "" {
		return m.Native
	}
	n := Native{Form: Lost}
	if m.Native != nil {
		n = *m.Native
	}
	n.ID, n.Properties = m.JMSMessageID(), ^n.Properties
	return &n
}

// takeIdentity reverses storedNative in a decoded header.
func (m *Message) takeIdentity() {
	n := m.Native
	if n == nil || n.Properties >= 0 {
		return
	}
	n.Properties = ^n.Properties
	if n.ID != "" && m.ID != "" { // a stored repetition of a scheduled message may lack n.ID
		m.Identity, m.ID = m.ID, n.ID
	}
	if n.Form == Lost && m.Identity != "" {
		m.Native = nil
	}
}
