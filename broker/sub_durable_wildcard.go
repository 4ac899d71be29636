package broker

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/message"
)

// bridgePrefix begins the name of a durable subscription that a network bridge owns.
const bridgePrefix = "NC-DS_"

// subscribedTopic returns the topic through which a message reached a durable subscription to
// several topics. The topic must be derived, because the store keeps only the destination that the
// producer named, which may be a list, a composite destination or a mirrored queue. If the message
// arrived through several topics, the subscription of a bridge gets a list of all of them, because
// the bridge forwards a single message for all these topics.
func (b *mailbox) subscribedTopic(m *message.Message) message.Destination {
	r, sent := b.shard.r, m.Destination
	if sent.Kind == message.Topic && !sent.Composite() && !r.forwards(sent) {
		return sent
	}
	w := topicWalk{r: r, rules: r.rules(), m: m}
	w.visit(sent, nil)
	names := slices.DeleteFunc(w.topics, func(name string) bool { return !b.subscribesTo(name) })
	switch {
	case len(names) == 0: // the configuration has changed since the message was sent
		return sent
	case strings.HasPrefix(b.durable.Name, bridgePrefix):
		return message.Destination{Kind: message.Topic, Name: strings.Join(names, ",")}
	case sent.Kind == message.Topic && slices.Contains(names, sent.Name):
		return sent
	}
	return message.Destination{Kind: message.Topic, Name: names[0]}
}

// forwards reports whether d is a composite destination of the configuration.
func (r *master) forwards(d message.Destination) bool {
	composites := r.rules().composites
	for i := range composites {
		if composites[i].includes(d) {
			return true
		}
	}
	return false
}

func (c *composite) includes(d message.Destination) bool {
	return c.Destination.Kind == d.Kind && Match(c.Destination.Name, d.Name)
}

// A topicWalk finds the topics that a message was published to. It follows the rules of router, but reads only
// the configuration, so it neither blocks nor creates a destination.
type topicWalk struct {
	r       *master
	rules   *ruleSet
	m       *message.Message
	visited []message.Destination
	topics  []string
}

// visit follows a destination. path holds the composite destinations that led to it.
func (w *topicWalk) visit(to message.Destination, path []message.Destination) {
	list, err := to.Split()
	if err != nil {
		return // the router has refused such a message
	}
	for _, d := range list {
		switch {
		case slices.Contains(path, d): // a cycle ends at the destination that closes it
			w.add(d)
		case !slices.Contains(w.visited, d):
			w.visited = append(w.visited, d)
			w.follow(d, append(path, d))
		}
	}
}

// follow handles one destination, which is the last element of path.
func (w *topicWalk) follow(d message.Destination, path []message.Destination) {
	stays := true
	for i := range w.rules.composites {
		c := &w.rules.composites[i]
		if !c.includes(d) {
			continue
		}
		for k, f := range c.Forward {
			if c.filters[k] == nil || selects(c.filters[k], w.m) {
				w.visit(w.r.dotted(f.Destination), path)
			}
		}
		stays = stays && (!c.ForwardOnly || c.Unmatched && c.unmatched(w.m, nil))
	}
	if !stays {
		return
	}
	w.add(d)
	if m := w.rules.Virtual.Mirror; m != nil && d.Kind == message.Queue {
		w.visit(message.Destination{Kind: message.Topic, Name: m.Prefix + d.Name + m.Postfix}, path)
	}
}

func (w *topicWalk) add(d message.Destination) {
	if d.Kind == message.Topic && !slices.Contains(w.topics, d.Name) {
		w.topics = append(w.topics, d.Name)
	}
}
