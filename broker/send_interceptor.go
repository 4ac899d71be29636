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
	// Stamps apply, in order, to the messages that are sent directly to one of the destinations.
	Stamps []Stamp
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
	return ps.Default != nil && len(ps.Default.Interceptor.Stamps) > 0 ||
		slices.ContainsFunc(ps.Entries, func(e Entry) bool { return len(e.Interceptor.Stamps) > 0 })
}

// forcesPersistent reports whether messages for d become persistent.
func (ps *Policies) forcesPersistent(d message.Destination) bool {
	return !d.Kind.IsTemp() && !isAdvisory(d) && ps.interceptor(d).ForcePersistent
}
