package migrate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/message/selector"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// A filter decides which published messages a durable subscription receives.
type filter struct {
	sub      *Subscription
	selector *selector.Selector
}

// newFilter returns the filter of a subscription. A selector that does not compile here, such as XPATH, counts as matching.
func newFilter(s *Subscription) filter {
	compiled, _ := selector.Parse(s.Selector)
	return filter{s, compiled}
}

// matches reports whether the subscription would receive the message if it were published again. If the selector
// reaches a limit, the result is false, and checkSelectors still finds an unwanted copy.
func (f filter) matches(d *wire.MessageDispatch) bool {
	to := cmp.Or(d.Message.Destination, d.Destination)
	if to == nil || !topicsOverlap(f.sub.Topic, to.Name) {
		return false
	}
	return f.selector.Match(func(name string) any { return selectorValue(d.Message, name) })
}

// selectorValue returns the value of a header or property for the evaluation of a selector.
func selectorValue(m *wire.Message, name string) any {
	text := func(s string) any {
		if s == "" {
			return nil
		}
		return s
	}
	switch name {
	case "JMSType":
		return text(m.JMSType)
	case "JMSCorrelationID":
		return text(m.CorrelationID)
	case "JMSXGroupID":
		return text(m.GroupID)
	case "JMSMessageID":
		return m.MessageID.String()
	case "JMSPriority":
		return int32(m.Priority)
	case "JMSXGroupSeq":
		return m.GroupSequence
	case "JMSTimestamp":
		return m.Timestamp
	case "JMSExpiration":
		return m.Expiration
	case "JMSDeliveryMode":
		return map[bool]string{true: "PERSISTENT", false: "NON_PERSISTENT"}[m.Persistent]
	case "JMSDestination", "JMSReplyTo":
		if d := map[string]*wire.Destination{"JMSDestination": m.Destination, "JMSReplyTo": m.ReplyTo}[name]; d != nil {
			return destinationURI(d)
		}
		return nil
	}
	return propertyOf(m, name)
}

// propertyOf returns the value of a property, or nil.
func propertyOf(m *wire.Message, name string) any {
	properties, _, _ := wire.DecodeProperties(m.Properties) // the error is ignored, so damaged properties count as unset
	if i := slices.IndexFunc(properties, func(p wire.Property) bool { return p.Name == name }); i >= 0 {
		return properties[i].Value
	}
	return nil
}

// lacks reports whether the subscription would receive the message at the new broker although the
// message is not in the stream's buffer.
func (s *stream) lacks(d *wire.MessageDispatch) bool {
	return len(s.buffered[messageKey(d)]) == 0 && s.filter.matches(d)
}

// checkRecipients returns errCopies if publishing the copies of a message would deliver it to a
// durable subscription other than the receivers. bystanders are the new broker's subscriptions that
// are not part of the move.
func (g *merger) checkRecipients(copies []*wire.MessageDispatch, receivers []*stream, bystanders []filter) error {
	for _, s := range g.streams {
		if s.exists && !slices.Contains(receivers, s) && slices.ContainsFunc(copies, s.filter.matches) {
			return fmt.Errorf("%w: the subscription %s would get message %s, which is not pending for that subscription; let its application consume its messages at the new broker, stop the application, and run this again", errCopies, s.sub, copies[0].Message.MessageID)
		}
	}
	for _, f := range bystanders {
		if slices.ContainsFunc(copies, f.matches) {
			return fmt.Errorf("%w: its subscription %s of topic://%s is not part of this move and would get them too; "+
				"include that topic in the move, stop its application, or remove the subscription at the new broker, and run this again", errCopies, f.sub, f.sub.Topic)
		}
	}
	return nil
}

// checkTopics refuses a message that would miss one of its receivers. Unlike Quorate, ActiveMQ takes a wildcard in the
// topic of a message literally.
func (m *mover) checkTopics(d *wire.MessageDispatch, receivers []*stream) error {
	topics := topicsOf(d)
	for _, s := range receivers {
		patterns, n := s.sub.topics(), 0
		for _, topic := range topics {
			if slices.ContainsFunc(patterns, func(p string) bool { return wildcard.Match(p, topic) }) {
				n++
			}
		}
		if n == 0 {
			return &peer.Refused{Message: fmt.Sprintf("message %s was sent to topic://%s, and would miss the subscription %s at the new broker; "+
				"let its application consume its messages at the old broker, stop the application, and run this again", d.Message.MessageID, topics[0], s.sub)}
		}
		if n > 1 {
			m.warnOnce("the subscription %s gets a message through several topics, so ActiveMQ 5.15 can skip its earlier messages: consume them before you restart ActiveMQ", s.sub)
		}
	}
	return nil
}

// groupByTopic returns the sets of subscriptions whose topics overlap, directly or through other
// subscriptions.
func groupByTopic(all []Subscription) (sets [][]*Subscription) {
	parent := map[string]string{} // a disjoint-set forest of topics
	root := func(topic string) string {
		for parent[topic] != topic {
			topic = parent[topic]
		}
		return topic
	}
	for _, s := range all {
		parent[s.Topic] = s.Topic
	}
	for pattern := range parent {
		if !strings.ContainsAny(pattern, "*>,") {
			continue
		}
		for topic := range parent {
			if topicsOverlap(pattern, topic) {
				parent[root(topic)] = root(pattern)
			}
		}
	}
	at := map[string]int{}
	for i := range all {
		n, known := at[root(all[i].Topic)]
		if !known {
			n = len(sets)
			at[root(all[i].Topic)], sets = n, append(sets, nil)
		}
		sets[n] = append(sets[n], &all[i])
	}
	return sets
}
