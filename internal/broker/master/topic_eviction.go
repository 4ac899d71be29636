package master

import (
	"cmp"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// Clients that use a new topic name for each request would fill the memory with topics. The broker
// therefore removes the least recently used topics that hold nothing but statistics. The next
// message to a removed topic creates it again.

const (
	// idleTopicAge is how long a topic must have been unused before it is removed to stay below a limit.
	idleTopicAge = time.Minute
	// idleTopicScan is the shortest time between two searches for topics that have been unused for
	// idleTopicAge.
	idleTopicScan = time.Second
)

// topicEviction tracks when the next search for unused topics is due. The registry's lock guards
// it.
type topicEviction struct {
	added    int   // weight of the topics that were created since the last search
	restored int   // weight of the topics of earlier masters, until added includes it
	scanned  int64 // time of the last search for idle topics, in milliseconds since 1970
}

// unused reports whether the topic can be removed without any effect on messages. Wildcard
// subscriptions rejoin the topic when it is created again. The registry's lock is held.
func (t *topic) unused() bool {
	awaited := len(t.standby) > 0 || t.master.registry.namedByDurables[t.dest.Name] > 0
	if t.declared.Load() || awaited || !t.retroactive.Load().empty() {
		return false
	}
	if a := t.subscribers.Load(); a != nil {
		for l := range a.members() {
			if !slices.ContainsFunc(l.sub.pattern, func(p message.Destination) bool {
				return p.Kind == t.dest.Kind && wildcard.IsPattern(p.Name) && wildcard.Match(p.Name, t.dest.Name)
			}) {
				return false
			}
		}
	}
	return !t.master.wills.keeps(t.dest.Name)
}

// limitUnusedTopics enforces the limit on unused topics, and is called before a topic is created.
// Each time the topics created since the last eviction add up to half of the limit, it evicts
// unused topics until those that remain take at most half of the limit. The registry's write lock
// is held.
func (reg *registry) limitUnusedTopics(next message.Destination) {
	e, half := &reg.eviction, reg.resources.quotas.UnusedTopics/2
	if e.restored > 0 && time.Since(reg.master.began) >= idleTopicAge { // until their clients return, all topics look unused
		e.added, e.restored = e.added+max(e.restored-half, 0), 0
	}
	if e.added >= half {
		e.added = 0
		reg.evictTopics(half, reg.master.now())
	}
	e.added += topicWeight(next)
}

func topicWeight(d message.Destination) int {
	return int(destinationCharge("", d).weight)
}

// evictIdleTopics frees capacity for a destination that a limit refuses. It reports whether it
// removed a topic. The registry's write lock is held.
func (reg *registry) evictIdleTopics() bool {
	e, now := &reg.eviction, reg.master.now()
	if since := now - e.scanned; since >= 0 && since < idleTopicScan.Milliseconds() {
		return false
	}
	e.scanned = now
	return reg.evictTopics(0, now-idleTopicAge.Milliseconds())
}

// evictTopics removes the unused topics whose last use was no later than the given time. It spares
// the most recently used of them, up to a total weight of keep. It reports whether it removed any
// topic.
func (reg *registry) evictTopics(keep int, before int64) (removed bool) {
	type candidate struct {
		*topic
		used int64
	}
	var all []candidate
	for _, t := range reg.topics {
		if used := t.lastUse.used.Load(); used <= before && t.unused() {
			all = append(all, candidate{t, used})
		}
	}
	slices.SortFunc(all, func(a, b candidate) int { return cmp.Or(cmp.Compare(b.used, a.used), cmp.Compare(b.number, a.number)) })
	subs := map[*subscription]struct{}{}
	for _, t := range all {
		if keep -= topicWeight(t.dest); keep >= 0 || !t.lastUse.end(t.used) {
			continue
		}
		for _, l := range t.listeners() { // the sources stay in the topic's subscriber list, so that they still receive a message that is being published
			subs[l.sub] = struct{}{}
		}
		reg.stored.noteEviction(t.topic)
		reg.master.registry.removeTopicLocked(t.topic)
		removed = true
	}
	for s := range subs {
		s.setTopics(slices.DeleteFunc(s.topics, func(t *topic) bool { return t.lastUse.ended() }))
	}
	return removed
}
