package master

import (
	"cmp"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// An eraseScope decides which messages belong to the destinations of an erasure, and which of them the user may erase.
// A place is a queue, a topic, or the topics of a subscription.
type eraseScope struct {
	master    *master
	scope     *Scope
	patterns  patterns
	permitted patterns // those of patterns that the user's permissions cover completely
}

func (s *Scope) eraseScope(ms *master, d message.Destination) (eraseScope, error) {
	e := eraseScope{master: ms, scope: s}
	kinds := []message.Kind{d.Kind}
	switch {
	case d.Name == "" || strings.Contains(d.Name, ",") || d.Kind.IsTemp():
		return e, broker.Errorf(broker.KindInvalidArgument, eraseOp, "%.100q: give one name or wildcard of queues or topics", d.Name)
	case d.Kind != message.Topic && policy.IsMigrationQueue(asQueue(d.Name)) && !hasWildcard(d.Name):
		return e, broker.Errorf(broker.KindInvalidArgument, eraseOp, "%s %s", asQueue(d.Name), internalQueue)
	case d.Kind == 0:
		kinds = []message.Kind{message.Queue, message.Topic}
	}
	var refusal error
	for _, d.Kind = range kinds {
		pattern := ms.dotted(d)
		err := e.mayErase(pattern)
		if refusal = cmp.Or(refusal, err); err == nil {
			e.permitted = append(e.permitted, pattern)
		}
		if err == nil || hasWildcard(pattern.Name) {
			e.patterns = append(e.patterns, pattern)
		}
	}
	if len(e.patterns) == 0 {
		return e, refusal
	}
	return e, nil
}

// mayErase checks the permissions with which the user could read and destroy all messages of a place.
func (e *eraseScope) mayErase(place message.Destination) error {
	return cmp.Or(e.scope.MayRead(place), e.scope.mayControl(place))
}

// search returns a test for the messages in a place that belong to the erasure, or nil if there can be none. If the user may not
// erase there, the test accepts only messages of destinations that the user may read, which the erasure then reports.
func (e *eraseScope) search(place message.Destination) (belongs func(*message.Message) bool, permitted bool) {
	if policy.IsMigrationQueue(place) || !e.mayHold(place, e.patterns) {
		return nil, false
	}
	all := e.patterns
	if permitted = e.mayErase(place) == nil; !permitted {
		if all = e.permitted; !e.mayHold(place, all) {
			return nil, false
		}
	}
	if all.coverAll(place) {
		return func(*message.Message) bool { return true }, permitted
	}
	return func(m *message.Message) bool {
		if all.coverOriginOf(m) {
			return true
		}
		return place.Kind == message.Topic && slices.ContainsFunc(e.master.router.reachedTopics(m), func(name string) bool {
			return reaches(place.Name, name) && all.cover(message.Topics(name))
		})
	}, permitted
}

// mayHold reports whether a place can have messages of the patterns.
func (e *eraseScope) mayHold(place message.Destination, all patterns) bool {
	overlaps := func(p message.Destination) bool {
		return p.Kind == message.Topic && place.Kind == message.Topic && wildcard.Overlap(p.Name, place.Name)
	}
	return len(all) > 0 && (all.coverAll(place) || slices.ContainsFunc(all, overlaps) || e.takesDeadLetters(place))
}

func (e *eraseScope) takesDeadLetters(place message.Destination) bool {
	return !place.Kind.IsTemp() && e.master.rules().Policies.DeadLetterTo(place)
}

// patterns are the names or wildcards of a queue, a topic or both.
type patterns []message.Destination

// cover reports whether a pattern matches a single destination. A temporary one counts as a queue or a topic.
func (all patterns) cover(d message.Destination) bool {
	return slices.ContainsFunc(all, func(p message.Destination) bool {
		return p.Kind.IsTopic() == d.Kind.IsTopic() && wildcard.Includes(p.Name, d.Name)
	})
}

// coverAll is cover for all destinations of a list.
func (all patterns) coverAll(list message.Destination) bool {
	parts, err := list.Split()
	return err == nil && !slices.ContainsFunc(parts, func(d message.Destination) bool { return !all.cover(d) })
}

// coverAny is cover for one destination of a list.
func (all patterns) coverAny(list message.Destination) bool {
	parts, _ := list.Split() // a malformed list has no parts
	return slices.ContainsFunc(parts, all.cover)
}

// coverOriginOf reports whether m is a dead letter from a destination that a pattern matches.
func (all patterns) coverOriginOf(m *message.Message) bool {
	if !hasFailed(m) {
		return false
	}
	topic := textProperty(m, propTopic)
	fromSelected := !m.Original.IsZero() && all.coverAny(m.Original)
	return fromSelected || topic != "" && all.coverAny(message.Topics(topic))
}
