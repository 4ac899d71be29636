package broker

import (
	"regexp"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/wildcard"
	"github.com/quorate/quorate/message"
)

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

// Policies holds the configured destination policies.
type Policies struct {
	Default *Entry // applies if no entry matches; nil means DefaultPolicy
	Entries []Entry

	DefaultRedelivery *Redelivery // applies if no Redelivery matches; if nil, the Policy's own values apply
	Redelivery        []Redelivery
	// If non-empty, these fields discard messages that exceed the redelivery limit. DropExceeded
	// applies to destinations with a Redelivery, and DropUnmatched to the others. The value is the
	// location in the configuration.
	DropExceeded, DropUnmatched string

	Drop Drop
}

// For returns the policy of d. It uses only the one matching entry that ActiveMQ would choose. Of
// two entries with the same pattern, the later wins. The Redelivery is chosen separately, by the
// same rules.
func (ps *Policies) For(d message.Destination) Policy {
	p := DefaultPolicy()
	if e := ps.entry(d); e != nil {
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

// uniform reports whether the same policy applies to all destinations.
func (ps *Policies) uniform() bool {
	x := &ps.Drop
	return len(ps.Entries) == 0 && len(ps.Redelivery) == 0 && !x.TempQueues && !x.TempTopics && len(x.Only) == 0
}

// entry returns the entry that applies to d, or nil.
func (ps *Policies) entry(d message.Destination) *Entry {
	if IsMigrationQueue(d) {
		return nil
	}
	var best *Entry
	for i := range ps.Entries {
		e := &ps.Entries[i]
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
func (ps *Policies) redelivery(d message.Destination) *Redelivery {
	var best *Redelivery
	for i := range ps.Redelivery {
		r := &ps.Redelivery[i]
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
func (ps *Policies) dropFailed(r *Redelivery) string {
	if r == nil {
		return ps.DropUnmatched
	}
	return ps.DropExceeded
}

func matches(kind message.Kind, pattern string, d message.Destination) bool {
	return (kind == 0 || kind == d.Kind) && Match(pattern, d.Name)
}

// redeliveryNames are the attributes that a Redelivery replaces.
var redeliveryNames = []string{"maximumRedeliveries", "initialRedeliveryDelay", "redeliveryDelay", "backOffMultiplier", "maximumRedeliveryDelay"}

// RedeliveryNames returns the attributes that a Redelivery overrides, as spelled in the attr tags
// of Policy.
func RedeliveryNames() []string { return slices.Clone(redeliveryNames) }

// replace overrides the redelivery fields of p. It keeps the delay above 0, because a positive
// delay makes the broker redeliver rejected messages too.
func (r *Redelivery) replace(p *Policy) {
	p.MaxRedeliveries, p.RedeliveryDelay, p.NextRedeliveryDelay = r.Max, max(r.Delay, time.Millisecond), r.Next
	p.RedeliveryBackOff, p.MaxRedeliveryDelay = r.BackOff, r.MaxDelay
}

func (x *Drop) takes(d message.Destination) bool {
	if x.All || x.TempQueues && d.Kind == message.TempQueue || x.TempTopics && d.Kind == message.TempTopic {
		return true
	}
	for _, re := range x.Only {
		if re.MatchString(d.Name) {
			return true
		}
	}
	return false
}
