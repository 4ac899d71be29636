package broker

import (
	"slices"

	"github.com/quorate/quorate/message"
)

// An Interceptor changes the messages for the destinations of an Entry, as ActiveMQ's
// headerMessageInterceptorStrategy does. The zero value changes nothing.
type Interceptor struct {
	// ForcePersistent makes a message persistent if its route includes one of the destinations.
	ForcePersistent bool
	// Stamp applies to the messages that are sent directly to one of the destinations.
	Stamp Stamp
}

// interceptor returns the Interceptor of a destination.
func (ps *Policies) interceptor(d message.Destination) Interceptor {
	if e := ps.entry(d); e != nil {
		return e.Interceptor
	}
	return Interceptor{}
}

// stamps reports whether any entry changes the times of messages.
func (ps *Policies) stamps() bool {
	return ps.Default != nil && ps.Default.Interceptor.Stamp.On ||
		slices.ContainsFunc(ps.Entries, func(e Entry) bool { return e.Interceptor.Stamp.On })
}

// forcesPersistent reports whether messages for d become persistent.
func (ps *Policies) forcesPersistent(d message.Destination) bool {
	return !d.Kind.IsTemp() && !isAdvisory(d) && ps.interceptor(d).ForcePersistent
}
