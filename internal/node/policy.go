package node

import (
	"maps"

	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/message"
)

// kinds maps the destination kinds of the configuration to those of the broker. A default entry has
// no kind and applies to all destinations.
var kinds = map[config.Kind]message.Kind{
	config.Queue: message.Queue, config.Topic: message.Topic,
	config.TempQueue: message.TempQueue, config.TempTopic: message.TempTopic,
}

func destination(d config.Destination) message.Destination {
	return message.Destination{Kind: kinds[d.Kind], Name: d.Name}
}

func destinations(ds []config.Destination) []message.Destination {
	var out []message.Destination
	for _, d := range ds {
		out = append(out, destination(d))
	}
	return out
}

// A source formats line numbers as locations in the configuration file.
type source struct{ cfg *config.Config }

func sourceOf(cfg *config.Config) source { return source{cfg} }

func (s source) line(n int) string { return s.cfg.At(n) }

func (s source) locations(lines config.Said) map[string]string {
	out := map[string]string{}
	for name, n := range lines {
		out[name] = s.line(n)
	}
	return out
}

// policies translates the destination policies and redelivery policies of cfg.
func policies(cfg *config.Config) policy.Set {
	m, src := &cfg.Messaging, sourceOf(cfg)
	var out policy.Set
	for i := range m.Policies {
		out.Entries = append(out.Entries, entry(&m.Policies[i], src))
	}
	if m.DefaultPolicy != nil {
		e := entry(m.DefaultPolicy, src)
		out.Default = &e
	}
	for i := range m.Redeliveries {
		out.Redelivery = append(out.Redelivery, redelivery(&m.Redeliveries[i], src))
	}
	if m.DefaultRedelivery != nil {
		r := redelivery(m.DefaultRedelivery, src)
		out.DefaultRedelivery = &r
	}
	if m.DropExceeded > 0 {
		out.DropExceeded = src.line(m.DropExceeded)
	}
	if m.DropUnmatched > 0 {
		out.DropUnmatched = src.line(m.DropUnmatched)
	}
	if d := m.Drop; d.Line > 0 {
		out.Drop = policy.Drop{All: d.All, TempQueues: d.TempQueues, TempTopics: d.TempTopics, Only: d.Only, Said: src.line(d.Line)}
	}
	return out
}

func entry(p *config.Policy, src source) policy.Entry {
	h := src.cfg.Messaging.HeaderInterceptor(p)
	var stamps []policy.Stamp
	for _, s := range h.Stamps {
		stamps = append(stamps, policy.Stamp(s))
	}
	return policy.Entry{Kind: kinds[p.Kind], Pattern: p.Pattern, Policy: policyOf(p), Said: src.locations(p.Said), At: src.line(p.Line),
		Interceptor: policy.Interceptor{ForcePersistent: h.ForcePersistent, Stamps: stamps}}
}

// redelivery translates a redelivery policy. An omitted attribute gets the default of
// redeliveryPolicy, not the value of the destination policy.
func redelivery(r *config.Redelivery, src source) policy.Redelivery {
	locations := map[string]string{}
	for _, name := range policy.RedeliveryNames() {
		locations[name] = src.line(r.Line) + ", default of redeliveryPolicy"
	}
	maps.Copy(locations, src.locations(r.Said))
	return policy.Redelivery{Kind: kinds[r.Kind], Pattern: r.Pattern,
		Max: r.Max, Delay: r.Delay, Next: r.Next, BackOff: r.BackOff, MaxDelay: r.MaxDelay, Said: locations, At: src.line(r.Line)}
}

// policyOf translates a destination policy field by field. A test checks that no field is omitted.
func policyOf(p *config.Policy) policy.Policy {
	var out policy.Policy
	consumers(&out, p)
	redeliveries(&out, p)
	bounds(&out, p)
	subscriptions(&out, p)
	out.Slow, out.Advise = policy.Slow(p.Slow), policy.Advise(p.Advise)
	out.GCInactive, out.InactiveTimeout, out.MaxDestinations = p.GCInactive, p.InactiveTimeout, p.MaxDestinations
	return out
}

func consumers(out *policy.Policy, p *config.Policy) {
	out.QueuePrefetch, out.TopicPrefetch = p.QueuePrefetch, p.TopicPrefetch
	out.DurableTopicPrefetch, out.QueueBrowserPrefetch = p.DurableTopicPrefetch, p.QueueBrowserPrefetch
	out.AllExclusive, out.UseConsumerPriority = p.AllExclusive, p.UseConsumerPriority
	out.ConsumersBeforeDispatch, out.TimeBeforeDispatch = p.ConsumersBeforeDispatch, p.TimeBeforeDispatch
	out.Replay, out.ReplayDelay = p.Replay, p.ReplayDelay
	out.Prioritized, out.StrictOrder = p.Prioritized, p.StrictOrder
}

func redeliveries(out *policy.Policy, p *config.Policy) {
	out.MaxRedeliveries = p.MaxRedeliveries
	out.RedeliveryDelay, out.NextRedeliveryDelay = p.RedeliveryDelay, p.NextRedeliveryDelay
	out.RedeliveryBackOff, out.MaxRedeliveryDelay = p.RedeliveryBackOff, p.MaxRedeliveryDelay
	d := &p.DeadLetter
	out.DeadLetter = policy.DeadLetter{
		Kind: policy.DeadLetterKind(d.Kind), Queue: d.Queue,
		QueuePrefix: d.QueuePrefix, QueueSuffix: d.QueueSuffix, TopicPrefix: d.TopicPrefix, TopicSuffix: d.TopicSuffix,
		TopicForQueues: d.TopicForQueues, TopicForTopics: d.TopicForTopics, PerDurable: d.PerDurable,
		ProcessFailed: d.ProcessFailed, ProcessExpired: d.ProcessExpired, ProcessNonPersistent: d.ProcessNonPersistent, Expiration: d.Expiration,
	}
	out.ExpirePeriod, out.ExpirePage = p.ExpirePeriod, p.ExpirePage
	out.Audit = p.Audit
}

func bounds(out *policy.Policy, p *config.Policy) {
	out.WindowMessages, out.WindowBytes, out.PendingBytes = p.WindowMessages, int(p.WindowBytes), int(p.PendingBytes)
	out.QueueMessages, out.QueueBytes = int64(p.QueueMessages), p.QueueBytes
	out.Overflow, out.ProducerFlowControl = policy.Overflow(p.Overflow), p.ProducerFlowControl
}

func subscriptions(out *policy.Policy, p *config.Policy) {
	out.PendingLimit, out.PendingRate = p.PendingLimit, p.PendingRate
	out.Eviction, out.EvictionProperty = policy.Eviction(p.Eviction), p.EvictionProperty
	out.Recovery, out.RecoverySize, out.RecoveryTime = policy.Recovery(p.Recovery), p.RecoverySize, p.RecoveryTime
	out.AlwaysRetroactive, out.NoTrace = p.AlwaysRetroactive, p.NoTrace
}
