package master

import (
	"slices"

	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// The policy disableMessageHistory hides a message in its destination, and in every place that the message reaches from there.
//
// The copies of one send share a header, so the route decides for each of them. A move or a copy replaces the destinations in the
// header, and keepHidden then records the decision in the bit message.NoHistory.

// noHistoryLevel is the format level from which a header can have the bit message.NoHistory.
const noHistoryLevel = store.ErasureLevel

// hides reports whether the history and the trace must omit the copy of m in a queue, or in a subscription to the given topics.
// It reads only the header of m.
func (ms *master) hides(place message.Destination, m *message.Message) bool {
	return ms.rules().policyHides(place) || ms.arrivedHidden(place, m)
}

// hidesPast is hides for a consumed message. The exit does not say so if it is older than the policy, or from release 0.5.
func (ms *master) hidesPast(p *store.Holder, m *message.Message) bool {
	if p.Subscription != nil {
		return ms.hides(message.Topics(p.Subscription.Topic), m)
	}
	return ms.hides(asQueue(p.Name), m)
}

// arrivedHidden is hides without the policy of the place itself.
func (ms *master) arrivedHidden(place message.Destination, m *message.Message) bool {
	if m.Blank&message.NoHistory != 0 {
		return true
	}
	rs := ms.rules()
	if !rs.hidesSome {
		return false
	}
	return rs.hasHiddenOrigin(m) || m.Destination != place && ms.router.leadsHidden(m, place)
}

// keepHidden returns c, which the broker has made from the copy of m in a place, so that it stays hidden if that copy is.
func (ms *master) keepHidden(c, m *message.Message, place message.Destination) *message.Message {
	if c.Blank&message.NoHistory != 0 || !ms.hides(place, m) || ms.cfg.Store.Level() < noHistoryLevel {
		return c
	}
	marked := *c
	marked.Blank |= message.NoHistory
	return &marked
}

// policyHides reports whether the policy of a destination disables the history.
func (rs *ruleSet) policyHides(d message.Destination) bool {
	if !rs.hidesSome || d.IsZero() {
		return false
	}
	e := rs.Policies.EntryFor(d)
	return e != nil && e.Policy.NoHistory
}

// namesHidden is policyHides for any part of a list.
func (rs *ruleSet) namesHidden(d message.Destination) bool {
	if !d.Composite() {
		return rs.policyHides(d)
	}
	all, _ := d.Split() // a malformed list has no parts
	return slices.ContainsFunc(all, rs.policyHides)
}

// hasHiddenOrigin reports whether a header names a hidden destination as an earlier place of its message. This covers
// the messages that were moved below noHistoryLevel, or by another broker.
func (rs *ruleSet) hasHiddenOrigin(m *message.Message) bool {
	if m.Original.IsZero() {
		return false
	}
	if rs.namesHidden(m.Original) || rs.namesHidden(originalTopic(m)) {
		return true
	}
	feedsOrigin := func(v policy.VirtualTopic) bool {
		return slices.ContainsFunc(v.TopicsOf(m.Original.Name), func(name string) bool { return rs.policyHides(message.Topics(name)) })
	}
	return m.Original.Kind == message.Queue && slices.ContainsFunc(rs.virtualTopics(), feedsOrigin)
}

// leadsHidden reports whether the way of m from its destination to a place passes a hidden destination.
func (r *router) leadsHidden(m *message.Message, place message.Destination) bool {
	rt, err := r.plannedRoute(m.Destination)
	switch {
	case err != nil: // the rules have changed since the message was sent
		return r.master.rules().namesHidden(m.Destination)
	case rt.hidesAll || rt.hiddenEnds[place]:
		return true
	case place.Kind != message.Topic:
		return false
	}
	if _, listed := m.Property(message.ReachedProperty); !listed && len(rt.hiddenEnds) == 0 {
		return false
	}
	return slices.ContainsFunc(r.reachedTopics(m), func(name string) bool {
		topic := message.Topics(name)
		return reaches(place.TopicNames(), name) && (rt.hiddenEnds[topic] || rt.rules.policyHides(topic))
	})
}
