package broker

import (
	"slices"

	"github.com/quorate/quorate/internal/message"
)

// PropUserID is the name under which JMS clients read Message.UserID.
const PropUserID = "JMSXUserID"

// WithUserID returns m with user as its sender, and without the properties that could name another
// sender. The message is copied only if it changes.
func WithUserID(m *message.Message, user string) *message.Message {
	if user == m.UserID && !slices.ContainsFunc(m.Properties, claimsUser) {
		return m
	}
	o := *m
	o.UserID, o.Properties = user, slices.DeleteFunc(slices.Clone(m.Properties), claimsUser)
	return &o
}

// claimsUser reports whether a sender could use the property to pose as another user. Besides
// JMSXUserID, that is true of an unnamed property with a list value. The message's encoding uses such
// a property for the sections of an AMQP message, which contain a user-id.
func claimsUser(p message.Property) bool {
	if p.Name == "" {
		_, list := p.Value.([]any)
		return list
	}
	return p.Name == PropUserID
}
