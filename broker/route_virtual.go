package broker

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/wildcard"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/selector"
)

// Virtual says how messages go elsewhere than where they are sent.
type Virtual struct {
	Topics     []VirtualTopic // nil: DefaultVirtualTopic
	Composites []Composite
	Mirror     *Mirror

	// PathSeparators are characters that become dots in the destination names of clients.
	PathSeparators string

	// ConsumerDemand advises other brokers of a virtual destination while one of its targets has a consumer.
	ConsumerDemand bool
	// QueueDemand, together with ConsumerDemand, also does so while one of its target queues exists.
	QueueDemand bool
}

// A VirtualTopic is a topic whose messages are copied to queues: those that
// are called like the topic, between Prefix and Postfix.
type VirtualTopic struct {
	Name          string // pattern of the topics: "VirtualTopic.>"
	Prefix        string // of the queues, with "*" for the consumer's name: "Consumer.*."
	Postfix       string
	SelectorAware bool   // a queue gets only what one of its consumers selects
	Local         bool   // … and nothing that came from another broker
	Original      bool   // messages keep the topic as original destination
	Said          string // where it was written, for Explain
}

// DefaultVirtualTopic is what ActiveMQ has without configuration.
func DefaultVirtualTopic() VirtualTopic {
	return VirtualTopic{Name: "VirtualTopic.>", Prefix: "Consumer.*.", Original: true}
}

// A Composite is a queue or topic that forwards what is sent to it.
type Composite struct {
	Destination message.Destination // Name may be a pattern
	Forward     []Forward
	ForwardOnly bool // nothing stays in Destination itself
	Unmatched   bool // with ForwardOnly: what no filter takes stays in Destination
	Said        string
}

// A Forward is one place that a Composite forwards to.
type Forward struct {
	Destination message.Destination
	Selector    string // only what it selects; empty: everything
}

// A Mirror copies every message of a queue to a topic, called like the queue
// between Prefix and Postfix.
type Mirror struct{ Prefix, Postfix, Said string }

// takes reports whether a queue of that name takes from the topic. A queue may
// be called with wildcards, Consumer.A.VirtualTopic.>, and takes from all topics
// that match.
func (v *VirtualTopic) takes(queue, topic string) bool {
	if queue == v.Prefix+topic+v.Postfix {
		return true
	}
	consumer, _, ok := cutElements(queue, strings.Count(v.Prefix, "."))
	if !ok || !Match(strings.TrimSuffix(v.Prefix, "."), consumer) {
		return false
	}
	return Match(queue, consumer+"."+topic+v.Postfix)
}

// consumes reports whether a queue's name, with wildcards, is that of a consumer
// of this virtual topic: then it is a queue of its own.
func (v *VirtualTopic) consumes(queue string) bool {
	consumer, rest, ok := cutElements(queue, strings.Count(v.Prefix, "."))
	if !ok || wildcard.IsPattern(consumer) || !Match(strings.TrimSuffix(v.Prefix, "."), consumer) {
		return false
	}
	first, _, _ := strings.Cut(v.Name, ".")
	begins, _, _ := strings.Cut(rest, ".")
	return first == begins || first == ">" || first == "*"
}

// feeds reports whether a queue of that name can take from one of the topics.
func (v *VirtualTopic) feeds(queue string) bool {
	topic, ok := strings.CutPrefix(queue, v.Prefix)
	if !ok {
		var consumer string
		consumer, topic, ok = cutElements(queue, strings.Count(v.Prefix, "."))
		ok = ok && Match(strings.TrimSuffix(v.Prefix, "."), consumer)
	}
	return ok && (wildcard.IsPattern(topic) || Match(v.Name, strings.TrimSuffix(topic, v.Postfix)))
}

// cutElements gives the first n elements of a name, and the others.
func cutElements(name string, n int) (head, rest string, ok bool) {
	at := 0
	for ; n > 0; n-- {
		i := strings.IndexByte(name[at:], '.')
		if i < 0 {
			return "", "", false
		}
		at += i + 1
	}
	if at == 0 {
		return "", name, true
	}
	return name[:at-1], name[at:], true
}

// A composite is a Composite with its filters compiled.
type composite struct {
	Composite
	filters []*selector.Selector
}

func compile(all []Composite) ([]composite, error) {
	out := make([]composite, len(all))
	for i, c := range all {
		out[i].Composite = c
		for _, f := range c.Forward {
			sel, err := parseSelector("start broker", f.Selector)
			if err != nil {
				return nil, err
			}
			out[i].filters = append(out[i].filters, sel)
		}
	}
	return out, nil
}

// unmatched holds for what none of the filters takes.
func (c *composite) unmatched(m *message.Message, _ *Conn) bool {
	for _, f := range c.filters {
		if selects(f, m) {
			return false
		}
	}
	return true
}

// deadLetterTargets returns the mailboxes that store the dead letters of a dead letter topic: its
// durable subscriptions, and its queues if it is a virtual topic. selectorAware does not apply.
func (r *master) deadLetterTargets(topic string) []*mailbox {
	reg := &r.registry
	boxes := slices.Clip(reg.durablesOf(topic))
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	for _, v := range r.cfg.Virtual.Topics {
		if !Match(v.Name, topic) {
			continue
		}
		for name, box := range reg.queues {
			if v.takes(name, topic) && !slices.Contains(boxes, box) {
				boxes = append(boxes, box)
			}
		}
	}
	return boxes
}

// wanted reports whether a durable subscription wants a message. A queue wants every message.
func (b *mailbox) accepts(m *message.Message, from *Conn) bool {
	if b.durable == nil {
		return true
	}
	if b.noLocal() && from != nil && b.durable.Client == from.info.ClientID {
		return false
	}
	return selects(b.selector, m)
}

// selected reports whether one of a queue's consumers selects a message.
func (b *mailbox) selected(m *message.Message, _ *Conn) bool {
	return slices.ContainsFunc(b.consumers(), func(l *source) bool { return selects(l.sub.selector, m) })
}

// local holds for what was sent to this broker first.
func local(m *message.Message, _ *Conn) bool {
	_, travelled := m.Property(message.BrokerPath)
	return !travelled
}
