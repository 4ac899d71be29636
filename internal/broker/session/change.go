package session

import (
	"strings"
	"time"

	"github.com/quorate/quorate/internal/message"
)

// A Change is the difference between two states of a session. The broker logs it as one entry. It never
// creates and deletes the same thing, so a repetition has no further effect. An edge sends it to the
// master, so the field names must not change.
type Change struct {
	Add, Remove []string // notes
	Targets     []Target
}

// An Action is what a Change does to the Target of a subscription.
type Action uint8

// The actions.
const (
	Create Action = iota // check the permissions and limits, create the target if it is missing, and join it
	Resume               // like Create, but the limits on consumers and sessions do not apply
	Leave                // end the membership of a shared subscription
	Delete               // leave the target, and delete it unless it has other members or is within SharedGrace
)

// A Target is the source of a subscription's messages: a topic, a durable subscription, or a queue.
type Target struct {
	Action  Action
	From    message.Destination
	Durable string // the name of a durable subscription
	NoLocal bool
	Stored  bool // the subscription counts toward the memory of stored sessions
	Counted bool // it also counts toward their number of subscriptions

	// For a shared subscription: the client id of the durable subscription, the owner of the notes of its
	// members, and the client's note.
	Group, Members, Member string

	// Replaces is the topic of a non-durable subscription of the connection. That subscription keeps its
	// backlog, and all further messages go to the target.
	Replaces string
}

// TransientMember is the one note for all members of a shared subscription that have no stored session.
// It is not a valid client id.
const TransientMember = "\x00"

// SharedGrace is how long a shared subscription waits for its members without a stored session after a change of master,
// or after the broker has disconnected a member.
const SharedGrace = 5 * time.Minute

// Rewrite adds the difference between two lists of notes.
func (c *Change) Rewrite(old, next []string) {
	c.Add, c.Remove = appendMissing(c.Add, next, old), appendMissing(c.Remove, old, next)
}

const restoredNote = "restored"

// Doubtful ends a ReceivedNote whose exchange may have ended before a restore.
const Doubtful = " doubtful"

// AfterRestore returns the change for a session whose cluster has returned to an older copy of its store. The client has
// continued since that copy, so the notes may describe a departure and QoS 2 exchanges that are over, and lack others.
// now is in Unix milliseconds.
func AfterRestore(notes []string, now int64) (c Change) {
	s := Parse(notes)
	for _, n := range notes {
		switch kind, _, _ := strings.Cut(n, " "); {
		case kind == "in" && !strings.HasSuffix(n, Doubtful):
			c.Remove, c.Add = append(c.Remove, n), append(c.Add, n+Doubtful)
		case kind == "left" && s.Left != nil && s.Left.At < now:
			c.Remove = append(c.Remove, n)
		}
	}
	if s.Left != nil && s.Left.At < now {
		c.Add = append(c.Add, Departure{now, s.Left.Expiry}.Note())
	}
	if !s.Restored && (s.Expires || len(s.Subscriptions) > 0) {
		c.Add = append(c.Add, restoredNote)
	}
	return c
}

// appendMissing appends the notes that are not in other.
func appendMissing(to, notes, other []string) []string {
	has := make(map[string]bool, len(other))
	for _, n := range other {
		has[n] = true
	}
	for _, n := range notes {
		if !has[n] {
			to = append(to, n)
		}
	}
	return to
}

// Empty reports whether the change does nothing.
func (c *Change) Empty() bool { return len(c.Add)+len(c.Remove)+len(c.Targets) == 0 }
