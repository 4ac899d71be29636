package migrate

import (
	"slices"
	"strings"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// For a STOMP consumer of several queues, ActiveMQ creates one queue that is named after the whole list, such as
// a,queue://b. It creates no member. Virtual topics deliver to that queue, so the new broker needs the members instead.

// errListQueue refuses the messages of such a queue. They cannot join a member, which may have had its own copies.
var errListQueue = &peer.Refused{Message: "ActiveMQ keeps these messages for a consumer of the whole list, and Quorate has no queue that is named after a list: " +
	"subscribe to the same list at ActiveMQ until this queue is empty, and run this again"}

func isList(name string) bool { return strings.Contains(name, ",") }

// members returns the names of one kind in a list, without their schemes. Any other name is its own member.
func members(kind message.Kind, list string) (names []string) {
	parts, err := message.Destination{Kind: kind, Name: list}.Split()
	if err != nil { // ActiveMQ accepts longer lists, and unknown schemes
		return strings.Split(list, ",")
	}
	for _, d := range parts {
		if d.Kind == kind && d.Name != "" {
			names = append(names, d.Name)
		}
	}
	return names
}

// activeMQName returns a name without the parts that ActiveMQ removes. Only MQTT creates such names at Quorate.
func activeMQName(name string) string {
	name, _, _ = strings.Cut(name, "?")
	return wire.TrimName(name)
}

// overlap is wildcard.Overlap for lists as ActiveMQ reports them, such as a,topic://b.
func overlap(kind message.Kind, a, b string) bool {
	plain := func(list string) string {
		if !isList(list) {
			return list
		}
		return strings.Join(members(kind, list), ",")
	}
	return wildcard.Overlap(plain(a), plain(b))
}

func topicsOverlap(a, b string) bool { return overlap(message.Topic, a, b) }

// kindOf returns the kind of the names without a scheme in d.
func kindOf(d *wire.Destination) message.Kind {
	if d.Kind == wire.TypeTopic {
		return message.Topic
	}
	return message.Queue
}

// partsOf returns the queues and topics that d names, as ActiveMQ spells them.
func partsOf(d *wire.Destination) (all []wire.Destination) {
	parts, _ := message.Destination{Kind: kindOf(d), Name: d.Name}.Split() // a broker has accepted the list
	for _, p := range parts {
		if kind, ok := map[message.Kind]wire.Type{message.Queue: wire.TypeQueue, message.Topic: wire.TypeTopic}[p.Kind]; ok {
			all = append(all, wire.Destination{Kind: kind, Name: activeMQName(p.Name)})
		}
	}
	return all
}

// hasWildcardTopic reports whether d is a topic with a wildcard, or a list that contains one.
func hasWildcardTopic(d *wire.Destination) bool {
	parts, _ := message.Destination{Kind: kindOf(d), Name: d.Name}.Split() // a broker has accepted the list
	return slices.ContainsFunc(parts, func(p message.Destination) bool { return p.Kind == message.Topic && wildcard.IsPattern(p.Name) })
}
