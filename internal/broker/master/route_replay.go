package master

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/selector"
)

// In a network of brokers, a message is normally not forwarded back to a broker that it came from.
// If its consumer moves to that broker, the message is stranded. The policy can therefore allow the
// replay of messages while no local consumer is served, as ActiveMQ's
// conditionalNetworkBridgeFilterFactory does.

// replay switches the consumers of other brokers between their normal selector and their replay
// selector, as the policy requires.
func (b *mailbox) replay(now int64) {
	all, owner := b.consumers(), b.machine.Owner()
	servedHere := func(l *source) bool { return l.sub.spec.Via == "" && (owner == nil || owner == l.consumer) }
	switch {
	case !b.policy().Replay || slices.ContainsFunc(all, servedHere):
		if b.remoteOnlySince == 0 {
			return // nothing has changed
		}
		b.remoteOnlySince = 0
	case b.remoteOnlySince == 0:
		b.remoteOnlySince = now
	}
	replays := b.remoteOnlySince > 0 && b.replayAt(now) == 0
	var routes []*source
	for _, l := range all {
		if l.added && l.sub.replay != nil {
			routes = append(routes, l)
		}
	}
	slices.SortStableFunc(routes, func(a, b *source) int { return a.distance() - b.distance() })
	var shortest, shorter []*selector.Selector // of the shortest route for each selection
	seen := map[string]bool{}
	for i, l := range routes {
		if i > 0 && routes[i-1].distance() < l.distance() {
			shorter = shortest
		}
		if key := l.selection(); replays && !seen[key] {
			seen[key], shortest = true, append(shortest, l.sub.replay)
		}
		nearer := shorter
		if l.consumer.Exclusive { // no other route is served, and this one leads to an older subscription
			nearer = nil
		}
		if l.replays != replays || !slices.Equal(l.nearer, nearer) {
			l.replays, l.nearer = replays, nearer
			l.reselect()
		}
	}
}

// distance returns the number of brokers between a bridge's subscription and its consumer.
func (l *source) distance() int { return strings.Count(l.sub.spec.Via, ",") }

// selection returns the start of the replay selector, which all routes to one consumer share.
func (l *source) selection() string {
	start, _, _ := strings.Cut(l.sub.spec.Replay, message.BrokerPath)
	return start
}

// detourHops is the value of furtherHops from which a message is replayed only along the shortest route. Until then
// it can take any route, because the nearest consumer may be stuck.
const detourHops = 3

// reselect applies replays and nearer. A replay ignores the hop limit, so it must eventually bring a message closer to a
// consumer. Otherwise two brokers would exchange the backlog of a third one without end.
func (l *source) reselect() {
	b, sel := l.box, l.sub.selector
	if l.replays {
		sel = l.sub.replay
	}
	text, match := sel.String(), b.matcher(sel)
	if len(l.nearer) > 0 {
		normal, replay := b.matcher(l.sub.selector), match
		text += "\x00" + l.sub.selector.String()
		var nearer []func(*queue.Entry) bool
		for _, o := range l.nearer {
			text, nearer = text+"\x00"+o.String(), append(nearer, b.matcher(o))
		}
		onUsefulRoute := func(e *queue.Entry) bool {
			return furtherHops(e.Value.(*message.Message)) < detourHops ||
				!slices.ContainsFunc(nearer, func(selects func(*queue.Entry) bool) bool { return selects(e) })
		}
		match = func(e *queue.Entry) bool { return normal(e) || replay(e) && onUsefulRoute(e) }
	}
	b.machine.Reselect(l.consumer, text, match)
}

// replayAt returns the time at which a pending replay starts, or 0 if no replay is pending.
func (b *mailbox) replayAt(now int64) int64 {
	if at := b.remoteOnlySince + b.policy().ReplayDelay.Milliseconds(); b.remoteOnlySince > 0 && now < at {
		return at
	}
	return 0
}
