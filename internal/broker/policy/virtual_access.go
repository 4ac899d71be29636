package policy

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/security/access"
)

// A consumer queue receives the messages of its virtual topics, so a permission for its name alone would
// bypass the permissions of those topics. A user therefore needs a grant that covers each topic: the read
// permission for the topic, or a queue entry that names it. Consumer.shop.VirtualTopic.Orders and
// Consumer.*.VirtualTopic.> name their topics, and Consumer.shop.> does not.

// UncoveredTopic returns the pattern of topics that would feed a queue, and that no grant of the user
// covers. It returns "" if there is none.
func (v *Virtual) UncoveredTopic(p *access.Permissions, id *access.Identity, queue string) string {
	if p == nil {
		return ""
	}
	for i := range v.Topics {
		t := &v.Topics[i]
		for _, topic := range t.TopicsOf(queue) {
			if !p.AskAll(id, access.Read, access.Destination{Kind: access.Topic, Name: topic}).Allowed && !t.isNamedFor(p, id, queue) {
				return topic
			}
		}
	}
	return ""
}

// Exposes reports whether some user may read a queue without a grant that covers its topics.
func (v *Virtual) Exposes(g *access.Guard, queue string) bool {
	if !v.IsConsumerQueue(queue) {
		return false
	}
	readers := g.Holders(access.Read, access.Destination{Kind: access.Queue, Name: queue})
	return slices.ContainsFunc(readers, func(id *access.Identity) bool { return v.UncoveredTopic(g.Permissions, id, queue) != "" })
}

// IsConsumerQueue reports whether any virtual topic copies its messages to a queue.
func (v *Virtual) IsConsumerQueue(queue string) bool {
	return slices.ContainsFunc(v.Topics, func(t VirtualTopic) bool { return len(t.TopicsOf(queue)) > 0 })
}

// An UncoveredEntry is a permission entry that lets users create consumer queues for more topics than their grants cover.
type UncoveredEntry struct {
	At     string   // location in the configuration
	Queues string   // pattern of the consumer queues
	Users  []string // see access.Guard.HoldersOf
}

// UncoveredEntries returns the entries whose admin permission does not suffice for all consumer queues that they match.
func (v *Virtual) UncoveredEntries(g *access.Guard) (all []UncoveredEntry) {
	for _, e := range g.Permissions.QueueEntries() {
		for _, queues := range v.queuesWithin(e.Pattern) {
			found := UncoveredEntry{At: e.At, Queues: queues}
			for _, id := range g.HoldersOf(access.Create, &e) {
				if v.UncoveredTopic(g.Permissions, id, queues) != "" {
					found.Users = append(found.Users, id.User)
				}
			}
			if len(found.Users) > 0 {
				all = append(all, found)
			}
		}
	}
	return all
}

// queuesWithin returns the patterns of the consumer queues that a pattern matches.
func (v *Virtual) queuesWithin(pattern string) (all []string) {
	for _, t := range v.Topics {
		for topics := range strings.SplitSeq(t.Name, ",") {
			if queues := t.QueuesOf(topics); wildcard.Overlap(queues, pattern) {
				all = append(all, wildcard.Intersect(queues, wildcard.Extent(pattern)))
			}
		}
	}
	return all
}

// isNamedFor reports whether the user may read or create a queue through an entry that names topics.
func (v *VirtualTopic) isNamedFor(p *access.Permissions, id *access.Identity, queue string) bool {
	d := access.Destination{Kind: access.Queue, Name: queue}
	onlyWildcards := func(topic string) bool { return strings.Trim(topic, "*>.") == "" }
	return slices.ContainsFunc(append(p.Granted(id, access.Read, d), p.Granted(id, access.Create, d)...), func(entry string) bool {
		topics := v.spelledTopics(entry)
		return wildcard.Includes(entry, queue) && len(topics) > 0 && !slices.ContainsFunc(topics, onlyWildcards)
	})
}

// TopicsOf returns the patterns of the topics whose messages v copies to a queue.
func (v *VirtualTopic) TopicsOf(queue string) (all []string) {
	if IsMigrationQueue(message.Destination{Kind: message.Queue, Name: queue}) || wildcard.IsPattern(queue) && !v.Feeds(queue) {
		return nil
	}
	for _, topic := range v.spelledTopics(queue) {
		for name := range strings.SplitSeq(v.Name, ",") {
			if wildcard.Overlap(name, topic) {
				all = append(all, wildcard.Intersect(topic, wildcard.Extent(name)))
			}
		}
	}
	return all
}

// spelledTopics returns what can stand between the prefix and the postfix in the names that a queue pattern matches.
func (v *VirtualTopic) spelledTopics(queue string) (all []string) {
	rest, ok := v.afterPrefix(wildcard.Extent(queue))
	if !ok {
		return nil
	}
	joined, _, _ := strings.Cut(v.Postfix, ".") // the part of the postfix that continues the topic's last element
	cuts := strings.Count(v.Postfix, ".") + 1   // a final ">" can stand for no element
	if strings.HasSuffix(v.Postfix, ">") {
		cuts = len(rest)
	}
	for head := rest; head != "" && cuts >= 0; cuts-- {
		if topic := strings.TrimSuffix(head, joined); wildcard.Overlap(topic+v.Postfix, rest) {
			all = append(all, topic)
		}
		head = head[:max(strings.LastIndexByte(head, '.'), 0)]
	}
	return all
}

// afterPrefix returns the rest of a queue pattern, if that pattern can begin with the prefix.
func (v *VirtualTopic) afterPrefix(queue string) (string, bool) {
	at := strings.LastIndexByte(v.Prefix, '.') + 1
	elements, joined := v.Prefix[:at], v.Prefix[at:] // joined begins the topic's first element
	if !wildcard.Overlap(elements+">", queue) {
		return "", false
	}
	_, rest, ok := wildcard.CutElements(queue, strings.Count(elements, "."))
	if !ok {
		return ">", queue == ">" || strings.HasSuffix(queue, ".>")
	}
	if first, _, _ := strings.Cut(rest, "."); wildcard.IsPattern(first) {
		return rest, true
	}
	return strings.CutPrefix(rest, joined)
}
