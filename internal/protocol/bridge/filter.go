package bridge

import (
	"cmp"
	"errors"
	"net/url"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// filter returns the connector's lists for one kind of destination, in the form of wildcard.Permits.
func (t *Terms) filter(kind message.Kind, inclusions bool) string {
	var entries []string
	add := func(sign string, list []message.Destination) {
		for _, d := range list {
			if d.Kind == kind {
				entries = append(entries, sign+strings.ReplaceAll(d.Name, ",", ","+sign))
			}
		}
	}
	add("-", t.Excluded)
	onlyListed := len(t.Included) > 0 || t.StaticOnly && len(t.Static) > 0
	if inclusions && onlyListed {
		entries = append(entries, "+") // the lists may have only the other kind
		add("+", t.Included)
		add("+", t.Static)
	}
	return strings.Join(entries, ",")
}

// omissions returns the entries of the connector's lists that keep it from forwarding all matches of a wildcard, in the form of
// wildcard.Permits. A subscription replaces that of another connector only for the names that it forwards.
func (t *Terms) omissions(d message.Destination) string {
	if !hasWildcardChar(d.Name) {
		return ""
	}
	entries := strings.Split(t.filter(d.Kind, true), ",")
	whole := slices.ContainsFunc(entries, func(e string) bool { return strings.HasPrefix(e, "+") && wildcard.Includes(e[1:], d.Name) })
	return strings.Join(slices.DeleteFunc(entries, func(e string) bool {
		if len(e) < 2 {
			return true // the entry has no name
		}
		redundant := whole && e[0] == '+'
		return redundant || !wildcard.Overlap(e[1:], d.Name)
	}), ",")
}

// permits reports whether the connector forwards a destination.
func (t *Terms) permits(d message.Destination) bool {
	switch {
	case d.Kind.IsTemp():
		return t.Temporary
	case t.excludes(d), policy.IsMigrationQueue(d), broker.IsRequest(d):
		return false
	}
	return len(t.Included) == 0 || t.lists(d)
}

// lists reports whether the connector includes a destination explicitly.
func (t *Terms) lists(d message.Destination) bool {
	return firstMatch(t.Included, d) >= 0 || firstMatch(t.Static, d) >= 0
}

// excludes reports whether one exclusion covers all matches of a name.
func (t *Terms) excludes(d message.Destination) bool {
	return slices.ContainsFunc(t.Excluded, func(p message.Destination) bool { return p.Kind == d.Kind && wildcard.Covers(p.Name, d.Name) })
}

// maxQueuesProperty leaves space for the other network properties in an OpenWire string of 32 KiB.
const maxQueuesProperty = 32000

// queuesProperty returns the network property with which the source broker filters the queues. It
// omits the lists that are too long, which leaves them to restrict.
func (t *Terms) queuesProperty() string {
	for _, inclusions := range []bool{true, false} {
		if value := url.QueryEscape(t.filter(message.Queue, inclusions)); len(value) <= maxQueuesProperty {
			return "quorateQueues=" + value + "\n"
		}
	}
	return ""
}

var (
	errTooWide       = errors.New("the wildcard in its topic also matches topics that the network connector does not forward")
	errUnlistedTopic = errors.New("the network connector does not forward the topic")
	errUnlistedQueue = errors.New("a wildcard also matches a queue that the network connector does not forward: use narrower names, or change the connector's lists")
)

// restrict applies the connector's lists to a delivery, which wildcards can make wider than its
// subscription's name. It removes the unlisted topics from the delivery's destination.
func (t *Terms) restrict(in *wire.MessageDispatch, subscribed wire.Destination) error {
	d := destination(in.Destination)
	checkedAtSubscribe := *in.Destination == subscribed && !strings.ContainsAny(d.Name, "*>,")
	hasLists := len(t.Excluded)+len(t.Included)+len(t.Static) > 0
	if d.Kind.IsTemp() || checkedAtSubscribe || !hasLists {
		return nil
	}
	// For a subscription that is not included, flow.removeUnlisted has applied the inclusions of all connectors.
	filter, tooWide := t.filter(d.Kind, t.lists(destination(&subscribed)) || hasWildcardChar(d.Name)), false
	names := slices.DeleteFunc(strings.Split(d.Name, ","), func(name string) bool {
		if isTopic(subscribed) && strings.HasPrefix(name, advisories) {
			name = wildcard.Literal(name) // these wildcards reach no other names at the target
		}
		refused := !wildcard.Permits(filter, name)
		tooWide = tooWide || refused && wildcard.IsPattern(name)
		return refused
	})
	switch {
	case len(names) == 0 && d.Kind == message.Queue:
		return errUnlistedQueue
	case tooWide:
		return errTooWide
	case len(names) == 0:
		return errUnlistedTopic
	}
	in.Destination = &wire.Destination{Kind: in.Destination.Kind, Name: strings.Join(names, ",")}
	return nil
}

// isCollected reports whether a delivery is a topic's copy in the very queue that was subscribed to,
// as in Consumer.A.VirtualTopic.>.
func isCollected(in *wire.MessageDispatch, subscribed wire.Destination) bool {
	sent := cmp.Or(in.Message.OriginalDestination, in.Message.Destination)
	sentToTopic := sent != nil && isTopic(*sent)
	return sentToTopic && !isTopic(subscribed) && *in.Destination == subscribed
}

// sentToWildcard reports whether a delivery has wildcards in its destination, and may share its
// subscription with other destinations.
func sentToWildcard(in *wire.MessageDispatch, subscribed wire.Destination) bool {
	return wildcard.IsPattern(strings.ReplaceAll(in.Destination.Name, ",", ".")) && !isCollected(in, subscribed)
}
