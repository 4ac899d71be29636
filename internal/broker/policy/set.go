package policy

import (
	"iter"
	"regexp"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// Set holds the configured destination policies.
type Set struct {
	Default *Entry // applies if no entry matches; nil means Default
	Entries []Entry

	DefaultRedelivery *Redelivery // applies if no Redelivery matches; if nil, the Policy's own values apply
	Redelivery        []Redelivery
	// If non-empty, these fields discard messages that exceed the redelivery limit. DropExceeded
	// applies to destinations with a Redelivery, and DropUnmatched to the others. The value is the
	// location in the configuration.
	DropExceeded, DropUnmatched string

	Drop Drop

	index setIndex
}

// A setIndex speeds up the lookups in a Set. With the zero value, they visit every entry.
type setIndex struct {
	entries    *wildcard.Index[*Entry]
	redelivery *wildcard.Index[*Redelivery]
	// strategies has one entry for each different dead letter strategy of the entries.
	strategies []*Entry
}

// Indexed returns a copy of the set whose lookups cost only the entries that match. The entries must not change afterwards.
func (ps *Set) Indexed() Set {
	x := *ps
	x.index = setIndex{} // it may be that of other entries
	x.index = setIndex{
		entries:    wildcard.IndexRules(ps.Entries, (*Entry).EffectivePattern),
		redelivery: wildcard.IndexRules(ps.Redelivery, func(r *Redelivery) string { return r.Pattern }),
		strategies: x.strategies(),
	}
	return x
}

// strategies returns one entry for each different dead letter strategy.
func (ps *Set) strategies() (all []*Entry) {
	if ps.index.strategies != nil {
		return ps.index.strategies
	}
	seen := map[DeadLetter]bool{}
	for i := range ps.Entries {
		if e := &ps.Entries[i]; !seen[e.Policy.DeadLetter] {
			all, seen[e.Policy.DeadLetter] = append(all, e), true
		}
	}
	return all
}

// Candidates returns the entries that may overlap a name or pattern, in their order. It omits the default entry.
func (ps *Set) Candidates(name string) iter.Seq[*Entry] {
	return wildcard.Candidates(ps.Entries, ps.index.entries, name)
}

// An Entry attaches a Policy to the destinations that match Pattern, with "."
// between elements, "*" for one element and ">" for the rest.
type Entry struct {
	Kind    message.Kind // Queue or Topic; temporary destinations use their kinds; zero: any
	Pattern string
	Policy  Policy
	// Said maps each attribute that the entry sets to its location in the configuration, for
	// Explain. The keys are the attr tags of Policy. At is the location of the entry itself.
	Said map[string]string
	At   string

	Interceptor Interceptor
}

// EffectivePattern returns the pattern of an entry. The default entry matches everything.
func (e *Entry) EffectivePattern() string {
	if e.Pattern == "" {
		return ">"
	}
	return e.Pattern
}

func (e *Entry) Matches(d message.Destination) bool {
	return (e.Kind == 0 || e.Kind == d.Kind) && wildcard.Match(e.EffectivePattern(), d.Name)
}

// An Interceptor changes the messages for the destinations of an Entry, as ActiveMQ's
// headerMessageInterceptorStrategy does. The zero value changes nothing.
type Interceptor struct {
	// ForcePersistent makes a message persistent if its route includes one of the destinations.
	ForcePersistent bool
	// Stamps apply, in order, to the messages that are sent directly to one of the destinations.
	Stamps []Stamp
}

// Stamp corrects the timestamps of messages, as ActiveMQ's timeStampingBrokerPlugin does. The zero
// value changes nothing.
type Stamp struct {
	On         bool          // set the timestamp from the broker's clock
	FutureOnly bool          // keep the original times if the correction would make the message expire earlier
	ZeroTTL    time.Duration // time to live for messages that have none; 0: they never expire
	MaxTTL     time.Duration // upper limit for the time to live; 0: no limit
	Network    bool          // also correct messages from other brokers
}

// A Redelivery is an entry of ActiveMQ's redeliveryPlugin. It overrides the redelivery fields of a
// Policy, and its fields have the same meanings as those.
type Redelivery struct {
	Kind     message.Kind
	Pattern  string
	Max      int
	Delay    time.Duration
	Next     time.Duration
	BackOff  float64
	MaxDelay time.Duration
	Said     map[string]string
	At       string
}

// Drop selects the destinations whose dead letters are discarded regardless of their policy, as
// ActiveMQ's discardingDLQBrokerPlugin does. The zero value selects none.
type Drop struct {
	All        bool
	TempQueues bool
	TempTopics bool
	Only       []*regexp.Regexp // patterns for whole destination names
	Said       string           // location in the configuration
}

// For returns the policy of d. It uses only the one matching entry that ActiveMQ would choose. Of
// two entries with the same pattern, the later wins. The Redelivery is chosen separately, by the
// same rules. A list has the policy of its first part.
func (ps *Set) For(d message.Destination) Policy {
	d = firstPart(d)
	p := Default()
	if e := ps.EntryFor(d); e != nil {
		p = e.Policy
	}
	r := ps.redelivery(d)
	if r != nil {
		r.replace(&p)
	}
	if ps.dropFailed(r) != "" {
		p.DeadLetter.ProcessFailed = false
	}
	if ps.Drop.takes(d) {
		p.DeadLetter.Kind = DeadLetterDiscard
	}
	return p
}

// EntryFor returns the entry that applies to d, or nil.
func (ps *Set) EntryFor(d message.Destination) *Entry {
	if d = firstPart(d); IsMigrationQueue(d) {
		return nil
	}
	var best *Entry
	for e := range ps.Candidates(d.Name) {
		if matches(e.Kind, e.Pattern, d) && (best == nil || wildcard.PolicyOverrides(e.Pattern, best.Pattern, d.Name)) {
			best = e
		}
	}
	if best == nil {
		return ps.Default
	}
	return best
}

// redelivery returns the Redelivery that applies to d, or nil.
func (ps *Set) redelivery(d message.Destination) *Redelivery {
	var best *Redelivery
	for r := range wildcard.Candidates(ps.Redelivery, ps.index.redelivery, d.Name) {
		if matches(r.Kind, r.Pattern, d) && (best == nil || wildcard.PolicyOverrides(r.Pattern, best.Pattern, d.Name)) {
			best = r
		}
	}
	if best == nil {
		return ps.DefaultRedelivery
	}
	return best
}

// dropFailed returns the location of the setting that discards messages beyond the redelivery
// limit, or "". r is the Redelivery that applies.
func (ps *Set) dropFailed(r *Redelivery) string {
	if r == nil {
		return ps.DropUnmatched
	}
	return ps.DropExceeded
}

func matches(kind message.Kind, pattern string, d message.Destination) bool {
	return (kind == 0 || kind == d.Kind) && wildcard.Match(pattern, d.Name)
}

// firstPart returns the first part of a valid list, or else d.
func firstPart(d message.Destination) message.Destination {
	if d.Composite() {
		if all, err := d.Split(); err == nil {
			return all[0]
		}
	}
	return d
}

// replace overrides the redelivery fields of p. It keeps the delay above 0, because a positive
// delay makes the broker redeliver rejected messages too.
func (r *Redelivery) replace(p *Policy) {
	p.MaxRedeliveries, p.RedeliveryDelay, p.NextRedeliveryDelay = r.Max, max(r.Delay, time.Millisecond), r.Next
	p.RedeliveryBackOff, p.MaxRedeliveryDelay = r.BackOff, r.MaxDelay
}

func (x *Drop) takes(d message.Destination) bool {
	switch {
	case x.All, x.TempQueues && d.Kind == message.TempQueue, x.TempTopics && d.Kind == message.TempTopic:
		return true
	}
	for _, re := range x.Only {
		if re.MatchString(d.Name) {
			return true
		}
	}
	return false
}

// Uniform reports whether the same policy applies to all destinations.
func (ps *Set) Uniform() bool {
	x := &ps.Drop
	dropsSelectively := x.TempQueues || x.TempTopics || len(x.Only) > 0
	return len(ps.Entries) == 0 && len(ps.Redelivery) == 0 && !dropsSelectively
}

// Any reports whether the policy of an entry satisfies f.
func (ps *Set) Any(f func(*Policy) bool) bool {
	for i := range ps.Entries {
		if f(&ps.Entries[i].Policy) {
			return true
		}
	}
	return ps.Default != nil && f(&ps.Default.Policy)
}

// Stamps reports whether any entry changes the times of messages.
func (ps *Set) Stamps() bool {
	return ps.Default != nil && len(ps.Default.Interceptor.Stamps) > 0 ||
		slices.ContainsFunc(ps.Entries, func(e Entry) bool { return len(e.Interceptor.Stamps) > 0 })
}

// Recovers reports whether any policy keeps messages for retroactive subscriptions.
func (ps *Set) Recovers() bool {
	return ps.Any(func(p *Policy) bool { return p.Recovery != RecoverNothing })
}

// MayBuffer reports whether a topic that a pattern reaches can have a retroactiveBuffer.
func (ps *Set) MayBuffer(pattern string) bool {
	for e := range ps.Candidates(pattern) {
		if e.Policy.Recovery != RecoverNothing && wildcard.Overlap(e.Pattern, pattern) {
			return true
		}
	}
	return ps.Default != nil && ps.Default.Policy.Recovery != RecoverNothing
}
