package broker

import (
	"slices"

	"github.com/quorate/quorate/message"
)

// propUserID is the name under which JMS clients read Message.UserID.
const propUserID = "JMSXUserID"

// claimsUser reports whether a property can make a consumer see another sender. A list without a name
// is how the store keeps the sections of an AMQP message, which contain a user-id.
func claimsUser(p message.Property) bool {
	if p.Name == "" {
		_, list := p.Value.([]any)
		return list
	}
	return p.Name == propUserID
}

// withUserID returns a message that names only the connection's user as its sender. Messages of all
// protocols pass through it. An internal connection keeps the name that the broker has set. The
// message is copied only if it changes.
func (c *Conn) withUserID(m *message.Message) *message.Message {
	user := m.UserID
	if c.info.Protocol != internalProtocol {
		user = c.UserID()
	}
	if user == m.UserID && !slices.ContainsFunc(m.Properties, claimsUser) {
		return m
	}
	o := *m
	o.UserID, o.Properties = user, slices.DeleteFunc(slices.Clone(m.Properties), claimsUser)
	return &o
}
