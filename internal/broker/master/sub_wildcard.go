package master

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// watch subscribes to all existing and future destinations that match a pattern.
func (s *subscription) watch(d message.Destination) {
	reg := &s.conn.master.registry
	reg.mu.Lock()
	if !slices.Contains(s.pattern, d) { // a subscription that continues a detached one has its patterns
		s.pattern = append(s.pattern, d)
	}
	reg.watchers.Add(d.Name, s.serial, s)
	if d.Kind.IsTopic() {
		s.listenLocked(d, nil)
	}
	reg.mu.Unlock()
	s.find(d) // destinations created from here on are attached through reg.watchers
}

// find attaches the subscription to the existing destinations that match a pattern and that the
// user may read. It skips destinations that are already attached.
func (s *subscription) find(d message.Destination) {
	reg := &s.conn.master.registry
	reg.mu.Lock()
	if d.Kind.IsTopic() {
		defer reg.mu.Unlock()
		for _, t := range reg.topicNames.Reached(d.Name) {
			if s.sees(d, t.dest) {
				s.joinLocked(t)
			}
		}
		return
	}
	reg.mu.Unlock()
	for some := range slices.Chunk(s.matching(d), attachedAtOnce) {
		reg.attach(s, some)
	}
}

// matching returns the queues that match a pattern and that the user may read.
func (s *subscription) matching(d message.Destination) (all []*mailbox) {
	reg := &s.conn.master.registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	for _, box := range reg.queueNames.Reached(d.Name) {
		if s.sees(d, box.dest) {
			all = append(all, box)
		}
	}
	return all
}

// queueCreated and topicCreated attach a wildcard subscription to a new destination that it
// matches. The registry's lock is held.
func (s *subscription) queueCreated(box *mailbox) {
	if s.watching(box.dest) {
		s.attach(s.newSource(box))
	}
}

func (s *subscription) topicCreated(t *topic) {
	if s.watching(t.dest) {
		s.joinLocked(t)
	}
}

// watching reports whether a wildcard subscription matches a destination. As in ActiveMQ,
// destinations that the user may not read are excluded.
func (s *subscription) watching(d message.Destination) bool {
	return slices.ContainsFunc(s.pattern, func(p message.Destination) bool { return s.sees(p, d) })
}

// virtualTopics are the virtual topics of one ruleSet.
type virtualTopics []policy.VirtualTopic

func (rs *ruleSet) virtualTopics() virtualTopics { return rs.Virtual.Topics }

// watches reports whether d is a pattern that subscribes to all matching destinations. The consumer
// queue of a virtual topic is an ordinary queue even if its name has wildcards.
func (all virtualTopics) watches(d message.Destination) bool {
	if !wildcard.IsPattern(d.Name) {
		return false
	}
	if d.Kind == message.Queue {
		for _, v := range all {
			if v.Consumes(d.Name) {
				return false
			}
		}
	}
	return true
}

// watchers holds the wildcard subscriptions by their patterns. The registry's lock guards it.
type watchers struct{ wildcard.Index[*subscription] }

func (w *watchers) add(s *subscription) {
	for _, p := range s.pattern {
		w.Add(p.Name, s.serial, s)
	}
}

func (w *watchers) remove(s *subscription) {
	for _, p := range s.pattern {
		w.Delete(p.Name, s.serial)
	}
}

// withSingleTail applies wildcard.SingleTail to each part of d. It must precede the permission check.
func withSingleTail(d message.Destination) message.Destination {
	if d.Kind.IsTemp() || !strings.Contains(d.Name, ">.>") {
		return d
	}
	all, err := d.Split()
	if err != nil {
		return d // the request reports the error
	}
	for i := range all {
		all[i].Name = wildcard.SingleTail(all[i].Name)
	}
	return broker.Rejoin(all)
}
