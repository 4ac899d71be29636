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

// WithoutForgedSections returns m without the properties that its encoding would turn into AMQP sections.
// The message is copied only if it changes.
func WithoutForgedSections(m *message.Message) *message.Message {
	if !slices.ContainsFunc(m.Properties, forgesSections) {
		return m
	}
	o := *m
	o.Properties = slices.DeleteFunc(slices.Clone(m.Properties), forgesSections)
	return &o
}

// claimsUser reports whether a sender could use the property to pose as another user.
func claimsUser(p message.Property) bool { return p.Name == PropUserID || forgesSections(p) }

// forgesSections reports whether p is an unnamed property with a list value. The message's encoding uses
// such a property for the sections of an AMQP message, which contain a user-id.
func forgesSections(p message.Property) bool {
	_, list := p.Value.([]any)
	return list && p.Name == ""
}
