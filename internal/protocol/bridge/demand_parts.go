package bridge

import (
	"iter"
	"slices"
	"strings"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// destinations returns the destinations for which a consumer creates demand. They are the parts of its names that the
// connector forwards, each followed by the parts that replace it if the source has refused it.
func (t *table) destinations(info *wire.ConsumerInfo) iter.Seq[wire.Destination] {
	return func(yield func(wire.Destination) bool) {
		for _, name := range t.namesOf(info) {
			for _, part := range t.forwardedParts(name) {
				whole := protocolDestination(part)
				for _, dest := range append([]wire.Destination{whole}, t.parts[whole]...) {
					if !t.nameable(dest.Name) {
						continue
					}
					if !yield(dest) {
						return
					}
				}
			}
		}
	}
}

// namesOf splits the destination of a consumer, which may be a list. A malformed list has no names.
func (t *table) namesOf(info *wire.ConsumerInfo) []message.Destination {
	list := destination(info.Destination)
	if isListed(info) && !t.foreignTarget && list.Kind == message.Topic {
		list = message.Topics(list.Name)
	}
	names, err := list.Split()
	if err != nil {
		return nil
	}
	if t.foreignTarget { // ActiveMQ announces the consumer's options, but Quorate has checked the permissions for the whole name
		for i := range names {
			names[i].Name, _, _ = strings.Cut(names[i].Name, "?")
		}
	}
	return names
}

// nameable reports whether a single name means the same destination at the source.
func (t *table) nameable(name string) bool { return !t.foreignSource || !misread(name) }

// forwardedParts returns d and its forcedParts if the connector forwards d. Otherwise it returns the parts of a topic's
// wildcard that the lists include. A bridge announces only its widest subscription, so a distant broker may have
// subscribers of those parts.
func (t *table) forwardedParts(d message.Destination) (parts []message.Destination) {
	if d.Name != "" && t.terms.permits(d) {
		return append([]message.Destination{d}, t.forcedParts(d)...)
	}
	if d.Kind != message.Topic || !wildcard.IsPattern(d.Name) {
		return nil
	}
	for _, name := range topicNames(t.terms.Included, t.terms.Static) {
		if !wildcard.Overlap(name, d.Name) {
			continue
		}
		part := message.Destination{Kind: d.Kind, Name: wildcard.Intersect(d.Name, name)}
		if t.terms.permits(part) && !slices.Contains(parts, part) {
			parts = append(parts, part)
		}
	}
	return parts
}

// addPart records that the source permits or stores a part of a topic pattern that it has refused, and assigns the
// pattern's consumers to that part. The lists apply to the part as they do to a consumer.
func (t *table) addPart(pattern, name string) {
	whole := wire.Destination{Kind: wire.TypeTopic, Name: pattern}
	isPart := name != pattern && wildcard.Covers(pattern, name)
	if !isPart || len(t.byName[whole]) == 0 {
		return
	}
	for _, forwarded := range t.forwardedParts(message.Destination{Kind: message.Topic, Name: name}) {
		part := protocolDestination(forwarded)
		if strings.HasPrefix(part.Name, advisories) || slices.Contains(t.parts[whole], part) {
			continue
		}
		t.parts[whole] = append(t.parts[whole], part)
		for _, d := range slices.Clone(t.byName[whole]) {
			for _, p := range slices.Collect(d.allMembers()) {
				if d.collectsNothing() && p.named {
					t.assign(p.info, part)
				}
			}
		}
	}
}
