package session

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/message"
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

// IsQueue reports whether a queue has the name of a session's subscription to a virtual topic.
func IsQueue(name string) bool {
	return strings.HasPrefix(name, "Consumer.") && (strings.Contains(name, ":AT_LEAST_ONCE.VirtualTopic.") || strings.Contains(name, ":EXACTLY_ONCE.VirtualTopic."))
}

// QueuePrefix returns the beginning of the names of a session's queues.
func QueuePrefix(client string) string { return "Consumer." + escapeClient.Replace(client) + ":" }

// ClientOf returns the client id in the name of a session's queue.
func ClientOf(queue string) string {
	element, _, _ := strings.Cut(strings.TrimPrefix(queue, "Consumer."), ".")
	return unescapeClient.Replace(element[:max(strings.LastIndex(element, ":"), 0)])
}

// A client id is converted like a topic name, but must remain one element of a queue's name.
var (
	escapeClient   = strings.NewReplacer("/", "\u2024", ".", "/", "+", "*", "*", "+", "#", ">", ">", "#", ",", "\uFE50", "\uFE50", "\uFDD0")
	unescapeClient = strings.NewReplacer("\u2024", "/", "/", ".", "+", "*", "*", "+", "#", ">", ">", "#", "\uFE50", ",", "\uFDD0", "\uFE50")
)

// OtherQoS returns the name that the durable subscription or queue of a session has with the other stored QoS.
// It returns "" for any other name.
func OtherQoS(name string) string {
	at := qosInName.FindStringSubmatchIndex(name)
	if at == nil {
		return ""
	}
	from, to, other := max(at[2], at[4]), max(at[3], at[5]), "AT_LEAST_ONCE"
	if name[from:to] == other {
		other = "EXACTLY_ONCE"
	}
	return name[:from] + other + name[to:]
}

var qosInName = regexp.MustCompile(`^(?:(AT_LEAST_ONCE|EXACTLY_ONCE):|Consumer\.[^.]*:(AT_LEAST_ONCE|EXACTLY_ONCE)\.VirtualTopic\.)`)

// SharedNamePrefix begins the name of the durable subscription of a shared subscription. The filter follows.
const SharedNamePrefix = "SHARED:"

// ExpiryOf is the property with the ID of the message for which the MQTT connector has set message.DiscardOnExpiry.
// An application that forwards both properties has not asked for its own message to be discarded.
const ExpiryOf = "ActiveMQ.MQTT.ExpiryOf"

// IsSubscription reports whether MQTT treats a durable subscription of this name as its own.
func IsSubscription(name string) bool {
	kind, _, _ := strings.Cut(name, ":")
	return slices.Contains([]string{"AT_MOST_ONCE", "AT_LEAST_ONCE", "EXACTLY_ONCE", "SHARED"}, kind)
}
