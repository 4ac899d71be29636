package policy

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// Virtual configures virtual topics, composite destinations and mirrored queues.
//
// Each rule has a Stage, which is the position of its interceptor in ActiveMQ's configuration. A
// message passes the highest stage first. It goes on unless all its rules in that stage only forward it.
type Virtual struct {
	Topics     []VirtualTopic // nil: DefaultVirtualTopic
	Composites []Composite
	Mirror     *Mirror

	// EarlierMirrors are further mirrors. They require Mirror.
	EarlierMirrors []Mirror

	// PathSeparators are characters that become dots in the destination names of clients.
	PathSeparators string

	// ConsumerDemand makes advisories announce a consumer of a virtual destination to other brokers
	// while one of its targets has a consumer.
	ConsumerDemand bool
	// QueueDemand also announces such a consumer while a target queue of the virtual destination
	// merely exists. It requires ConsumerDemand.
	QueueDemand bool
}

// A VirtualTopic is a topic whose messages are copied to consumer queues. The name of such a queue
// is Prefix, the topic's name, and Postfix.
type VirtualTopic struct {
	Name          string // pattern of the topics, such as "VirtualTopic.>"
	Prefix        string // prefix of the queues, with "*" for the consumer's name, such as "Consumer.*."
	Postfix       string
	SelectorAware bool   // a queue receives only the messages that one of its consumers selects
	Local         bool   // messages from other brokers are not copied
	Original      bool   // copies name the queue as their destination; see Delivery.Addresses
	Said          string // location in the configuration, for Explain
	Stage         int
}

// DefaultVirtualTopic returns ActiveMQ's default virtual topic.
func DefaultVirtualTopic() VirtualTopic {
	return VirtualTopic{Name: "VirtualTopic.>", Prefix: "Consumer.*.", Original: true}
}

// A Composite is a queue or topic that forwards its messages to other destinations.
type Composite struct {
	Destination message.Destination // Name may be a pattern
	Forward     []Forward
	ForwardOnly bool // Destination itself keeps no copy
	Unmatched   bool // Destination keeps exactly the messages that no filter matches; overrides ForwardOnly
	Said        string
	Stage       int
}

// A Forward is one target of a Composite.
type Forward struct {
	Destination message.Destination
	Selector    string // filter for the forwarded messages; empty: all
}

// A Mirror copies every message of a queue to a topic. The name of the topic is Prefix, the queue's
// name, and Postfix.
type Mirror struct {
	Prefix, Postfix, Said string
	Stage                 int
}

func (v *Virtual) Mirrors() []Mirror {
	if v.Mirror == nil {
		return nil
	}
	return append(slices.Clip(v.EarlierMirrors), *v.Mirror)
}

// Stages returns the stages of the rules in the order in which a message passes them.
func (v *Virtual) Stages() (all []int) {
	for _, t := range v.Topics {
		all = append(all, t.Stage)
	}
	for _, c := range v.Composites {
		all = append(all, c.Stage)
	}
	for _, m := range v.Mirrors() {
		all = append(all, m.Stage)
	}
	slices.Sort(all)
	slices.Reverse(all)
	return slices.Compact(all)
}

// Covers reports whether d has a mirror. m may be nil.
func (m *Mirror) Covers(d message.Destination) bool {
	return m != nil && d.Kind == message.Queue
}

func (m *Mirror) Topic(queue message.Destination) message.Destination {
	return message.Destination{Kind: message.Topic, Name: m.Prefix + queue.Name + m.Postfix}
}

func (c *Composite) Covers(d message.Destination) bool {
	return c.Destination.Kind == d.Kind && wildcard.Reaches(c.Destination.Name, d.Name)
}

func (v *VirtualTopic) Covers(d message.Destination) bool {
	return d.Kind == message.Topic && wildcard.Reaches(v.Name, d.Name)
}

// QueuesOf returns the pattern of a topic's consumer queues.
func (v *VirtualTopic) QueuesOf(topic string) string {
	pattern := v.Prefix + wildcard.Extent(topic)
	if !strings.HasSuffix(pattern, ".>") {
		pattern += v.Postfix
	}
	return pattern
}

// Consumes reports whether a queue name with wildcards is a consumer queue of this virtual topic.
// Such a name is an ordinary queue, not a pattern.
func (v *VirtualTopic) Consumes(queue string) bool {
	consumer, rest, ok := wildcard.CutElements(queue, strings.Count(v.Prefix, "."))
	if !ok || wildcard.IsPattern(consumer) || !wildcard.Match(strings.TrimSuffix(v.Prefix, "."), consumer) {
		return false
	}
	first, _, _ := strings.Cut(v.Name, ".")
	begins, _, _ := strings.Cut(rest, ".")
	return first == begins || first == ">" || first == "*"
}

// Feeds reports whether the named queue can receive from any topic of v. The name must spell out
// the prefix, so that general patterns such as ">" collect no copies.
func (v *VirtualTopic) Feeds(queue string) bool {
	if queue == wildcard.Prefix(v.Prefix)+".>" {
		return true
	}
	if rest := wildcard.AfterTail(queue); rest != "" && !wildcard.Match(v.Postfix, rest) {
		return false
	}
	topic, ok := strings.CutPrefix(queue, v.Prefix)
	if !ok {
		var consumer string
		consumer, topic, ok = wildcard.CutElements(queue, strings.Count(v.Prefix, "."))
		ok = ok && wildcard.Match(strings.TrimSuffix(v.Prefix, "."), consumer)
	}
	if !ok {
		return false
	}
	if v.Prefix == "" && wildcard.IsPattern(queue) && !v.Consumes(queue) {
		return false // without a prefix, the name must spell out the beginning of the topics
	}
	if wildcard.IsPattern(v.Postfix) {
		if head, _, ok := wildcard.CutElements(topic, strings.Count(topic, ".")+1-strings.Count(v.Postfix, ".")); ok && wildcard.Reaches(v.Name, head) {
			return true
		}
	}
	return wildcard.Reaches(v.Name, strings.TrimSuffix(topic, v.Postfix))
}
