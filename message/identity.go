package message

// CopyPrefix begins the Identity of a copy that a broker has made.
const CopyPrefix = "ID:copy-"

// Key returns the identifier by which duplicate detection knows the message: Identity if it is set,
// and ID otherwise.
func (m *Message) Key() string {
	if m.Identity != "" {
		return m.Identity
	}
	return m.ID
}

// WithIdentity returns a copy of m that duplicate detection knows by another identifier.
// JMSMessageID stays the same. A message without any identifier keeps none.
func (m *Message) WithIdentity(identity string) *Message {
	c := *m
	if c.ID = m.JMSMessageID(); c.ID != "" {
		c.Identity = identity
	}
	return &c
}

// storedNative returns the Native that the header holds, or nil.
//
// A message with an Identity is stored like an AMQP message whose sender chose the message id: the
// ID field holds the identity, and Native.ID holds the JMSMessageID. Releases that do not know
// Identity therefore deliver both correctly. The complement of Native.Properties marks such a header.
// Those releases only compare that number, and encode the AMQP sections again if it differs.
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
	if n.ID != "" && m.ID != "" { // an earlier release clears n.ID when it repeats a scheduled message
		m.Identity, m.ID = m.ID, n.ID
	}
	if n.Form == Lost && m.Identity != "" {
		m.Native = nil
	}
}
