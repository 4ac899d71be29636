package master

import (
	"sync/atomic"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// Rules are the settings of Config that Broker.Reload can change.
type Rules struct {
	Policies     policy.Set
	Virtual      policy.Virtual // PathSeparators cannot change
	Destinations []message.Destination
	Rates        limits.Rates
}

// A ruleSet is the compiled form of Rules. It is immutable. A reload replaces the master's ruleSet
// in one step, so the policies and routes of all destinations change together.
type ruleSet struct {
	Rules
	master     *master
	serial     uint64 // starts at 1, and increases with each reload
	composites []composite
	stages     []int
	forwarded  subjects     // of the advisories that composite topics cover
	stamped    bool         // master.stamp may change messages
	uniform    *boundPolicy // set if all destinations have the same policy

	readdresses bool // see keepsHeaders

	// The indexes are for wildcard.Candidates.
	compositesByName, compositesByTarget *wildcard.Index[*composite]
	virtualByName                        *wildcard.Index[*policy.VirtualTopic]

	// Each of these is set if it holds for some policy.
	hidesSome         bool // it disables the history
	recovers          bool // it keeps messages for retroactive subscriptions
	alwaysRetroactive bool
	alwaysRecovers    bool // both

	// declared is closed when the destinations that a reload adds exist. It is nil for the first
	// ruleSet; see registry.declared.
	declared chan struct{}
}

func newRuleSet(ms *master, rules Rules, serial uint64) (*ruleSet, error) {
	composites, err := compile(rules.Virtual.Composites)
	if err != nil {
		return nil, err
	}
	rs := &ruleSet{Rules: rules, master: ms, serial: serial, composites: composites, stages: rules.Virtual.Stages(), forwarded: forwardedSubjects(&rules.Virtual)}
	rs.Policies = rs.Policies.Indexed()
	rs.compositesByName = wildcard.IndexRules(composites, (*composite).name)
	rs.compositesByTarget = wildcard.IndexRules(composites, func(c *composite) string { return c.targetNames(rules.Virtual.PathSeparators) })
	rs.virtualByName = wildcard.IndexRules(rules.Virtual.Topics, func(v *policy.VirtualTopic) string { return v.Name })
	rs.readdresses = readdresses(&rules.Virtual)
	rs.hidesSome = rs.Policies.Any(func(p *policy.Policy) bool { return p.NoHistory })
	rs.recovers = rs.Policies.Recovers()
	rs.alwaysRetroactive = rs.Policies.Any(func(p *policy.Policy) bool { return p.AlwaysRetroactive })
	rs.alwaysRecovers = rs.Policies.Any(func(p *policy.Policy) bool { return p.AlwaysRetroactive && p.Recovery != policy.RecoverNothing })
	rs.stamped = ms.cfg.Stamp.On || ms.cfg.Force != AsSent || rs.Policies.Stamps()
	if rs.Policies.Uniform() {
		rs.uniform = rs.bind(message.Destination{Kind: message.Queue, Name: "any"})
	}
	return rs, nil
}

// rules returns the rules in effect. The master reads policies and virtual destinations only here,
// because its Config keeps the values from before any reload.
func (ms *master) rules() *ruleSet { return ms.ruleSet.Load() }

// policy returns the current policy of a destination.
func (ms *master) policy(d message.Destination) *policy.Policy { return &ms.rules().bind(d).Policy }

// A boundPolicy is a policy with the ruleSet that it was computed from.
type boundPolicy struct {
	policy.Policy
	from *ruleSet // nil: no reload changes the policy
}

func (rs *ruleSet) bind(d message.Destination) *boundPolicy {
	if rs.uniform != nil && !policy.IsMigrationQueue(d) {
		return rs.uniform
	}
	p := &boundPolicy{rs.Policies.For(d), rs}
	if d.Kind == message.Queue {
		for _, e := range rs.inherited(d) {
			p.LimitTo(&e.Policy)
		}
	}
	return p
}

// A policyCache holds the policy of one mailbox or topic, and computes it again after a reload. A
// destination that is created during a reload therefore cannot keep an old policy.
type policyCache struct{ atomic.Pointer[boundPolicy] }

func (c *policyCache) get(d *message.Destination) *policy.Policy {
	p := c.Load()
	if p.from != nil {
		if current := p.from.master.rules(); current != p.from {
			p = current.bind(*d)
			c.Store(p)
		}
	}
	return &p.Policy
}

// policy returns the current policy. Any goroutine may call it, and the result is read-only.
func (b *mailbox) policy() *policy.Policy { return b.policyCache.get(&b.dest) }

// policy returns the current policy. Any goroutine may call it, and the result is read-only.
func (t *topic) policy() *policy.Policy { return t.policyCache.get(&t.dest) }

// withPolicy gives a new mailbox the policy of d, and returns the mailbox.
func (b *mailbox) withPolicy(ms *master, d message.Destination) *mailbox {
	p := ms.rules().bind(d)
	b.policyCache.Store(p)
	b.prioritized, b.dropLimit = p.Prioritized, dropLimit(&p.Policy)
	return b
}
