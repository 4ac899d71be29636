// Package protection decides which protections a cluster requires of a node that serves clients.
//
// The cluster remembers each protection in a cluster record, so a node that loses its settings cannot
// open the cluster. A record passes through these states:
//
//	unknown ──a majority has it, and no connected member lacks it──▶ required
//	required ──an operator's command──▶ lifted ──a member lacks it──▶ removed
//	removed ──all members have it──▶ required
//
// A rolling restart that adds a protection therefore never excludes a running node, and the protection
// does not return before or during a rolling restart that removes it.
package protection

import (
	"slices"
	"strings"
)

// A Kind is one protection.
type Kind string

// The protections.
const (
	Logins      Kind = "logins"      // each client needs a credential: there is no anonymous or guest access
	Permissions Kind = "permissions" // an authorization map restricts the clients
)

// Record returns the name of the cluster record that holds the State of k.
func (k Kind) Record() string { return "requires " + string(k) }

// A Set lists protections in the order of All.
type Set []Kind

// All returns all protections.
func All() Set { return Set{Logins, Permissions} }

// Parse is the inverse of Set.String. It ignores the protections of later releases.
func Parse(text string) Set {
	words := strings.Fields(text)
	return slices.DeleteFunc(All(), func(k Kind) bool { return !slices.Contains(words, string(k)) })
}

// String returns a text such as "logins and permissions", or "nothing".
func (s Set) String() string {
	if len(s) == 0 {
		return "nothing"
	}
	names := make([]string, len(s))
	for i, k := range s {
		names[i] = string(k)
	}
	return strings.Join(names, " and ")
}

// Requirement describes a cluster that requires s. It continues a sentence that begins with "the cluster".
func (s Set) Requirement() string {
	if len(s) == 0 {
		return "requires neither logins nor permissions"
	}
	return "requires " + s.String() + " of each node that serves clients"
}

// Has reports whether s contains k.
func (s Set) Has(k Kind) bool { return slices.Contains(s, k) }

// Without returns the protections of s that other lacks.
func (s Set) Without(other Set) Set { return slices.DeleteFunc(slices.Clone(s), other.Has) }

// Remedy tells an operator what to do about a configuration that lacks the required protections s.
func (s Set) Remedy() string {
	var plugins []string
	if s.Has(Logins) {
		plugins = append(plugins, "an authentication plugin without anonymous access")
	}
	if s.Has(Permissions) {
		plugins = append(plugins, "an authorizationPlugin")
	}
	command := "quorate cluster lift"
	if len(s) == 1 {
		command += " " + s.String()
	}
	return "configure " + strings.Join(plugins, " and ") + ", or lift the requirement with '" + command + "'"
}

// A State is the value of a protection's cluster record.
type State string

// The states; see the package comment.
const (
	Unknown  State = ""
	Required State = "required"
	Lifted   State = "lifted"
	Removed  State = "removed"
)

// In returns the protections that have the given state. record returns the value of a cluster record.
func In(state State, record func(name string) string) Set {
	return slices.DeleteFunc(All(), func(k Kind) bool { return State(record(k.Record())) != state })
}

// A Census counts the members of a cluster by what they report about one protection.
type Census struct {
	Have, Lack int
	Down       int // members that are not connected
}

// Next returns the state that follows s in a cluster with the given members.
func (s State) Next(c Census) State {
	switch {
	case s == Unknown && c.Lack == 0 && c.Have > c.Down:
		return Required
	case s == Lifted && c.Lack > 0:
		return Removed
	case s == Removed && c.Lack == 0 && c.Down == 0:
		return Required
	}
	return s
}
