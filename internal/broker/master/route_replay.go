package master

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/selector"
)

// The selector of a bridge's subscription rejects a message that has passed the bridge's target, or has no hops left. The
// message would be stranded if its consumer moved there. A replay therefore returns the messages that no consumer here
// selects, as ActiveMQ's conditionalNetworkBridgeFilterFactory does for a queue without consumers.

// A replayState belongs to a queue from which a bridge fetches messages for a consumer. It outlasts the bridge's
// subscription, or a remote consumer that closes and reopens would restart the replayDelay each time.
type replayState struct {
	// Only the shard uses these fields.
	outdated bool                  // the consumers or the policy have changed
	due      int64                 // when the next claim of a closed consumer ends; 0: never
	claims   map[claimKey]claimant // of the open consumers, and of those that have closed within the replayDelay
	round    uint64                // changes when the bridges must examine the withheld messages again

	keepers  atomic.Pointer[keepers] // the loader evaluates selectors too
	withheld atomic.Bool             // the keepers have kept a message from a bridge in this round
}

// A claimKey stands for the consumers that keep the same messages from being replayed.
type claimKey struct {
	selector string
	local    bool
}

type claimant struct {
	selects func(*queue.Entry) bool
	until   int64 // 0 while a consumer is open
}

// keepers is a constant summary of the claims.
type keepers struct {
	local     bool // this broker has a consumer
	all       bool // a consumer selects every message
	selectors []func(*queue.Entry) bool
	settled   int64 // a message that arrives later was not under way at the last change of the consumers
}

// settleTime is how long the messages that were sent for a closed consumer are expected to keep arriving.
const settleTime = 5 * time.Second

// detourHops is the value of furtherHops from which a message must show progress. It is then replayed only along the
// shortest route. Until then it can take any route, because the nearest consumer may be stuck.
const detourHops = 3

// keep reports whether a message stays away from a route, which is selective as in broker.Spec.
func (k *keepers) keep(e *queue.Entry, selective bool) bool {
	if k.all || k.local && !selective {
		return true
	}
	// A selector can have different results at two brokers, whose consumers would then pass the message to each other
	// without end. Only a change of the consumers justifies a further return.
	m := e.Value.(*message.Message)
	if circulates := k.local && m.ReceivedAt() > k.settled && furtherHops(m) >= detourHops; circulates {
		return true
	}
	return slices.ContainsFunc(k.selectors, func(selects func(*queue.Entry) bool) bool { return selects(e) })
}

// releases reports whether a route may take a message that its replay selector accepts.
func (r *replayState) releases(e *queue.Entry, selective bool) bool {
	for {
		k := r.keepers.Load()
		if !k.keep(e, selective) {
			return true
		}
		if r.withheld.Store(true); r.keepers.Load() == k { // otherwise the shard may have missed the flag
			return false
		}
	}
}

// noteConsumer records that l was added to the machine. The shard calls it.
func (b *mailbox) noteConsumer(l *source) {
	if b.replays == nil && l.sub.replay != nil && b.dest.Kind == message.Queue {
		b.replays = &replayState{round: lastSubSerial.Add(1), claims: map[claimKey]claimant{{local: true}: {}}} // a consumer may have just closed
	}
	b.reviewReplay()
}

// reviewReplay makes the next replay apply the current consumers and policy. The shard calls it.
func (b *mailbox) reviewReplay() {
	if b.replays != nil {
		b.replays.outdated = true
	}
}

// replayAt returns the time at which a delayed replay starts, or 0 if none is pending.
func (b *mailbox) replayAt() int64 {
	if b.replays == nil {
		return 0
	}
	return b.replays.due
}

// replay updates the messages that the bridges select, if that is due. The shard calls it before each dispatch.
func (b *mailbox) replay(now int64) {
	r := b.replays
	if r == nil {
		return
	}
	if delayEnded := r.due != 0 && now >= r.due; !r.outdated && !delayEnded {
		return
	}
	routes := slices.DeleteFunc(slices.Clone(b.consumers()), func(l *source) bool { return !l.added || l.sub.replay == nil })
	r.outdated = false
	b.updateClaims(now)
	k := r.summarize(now)
	if r.keepers.Store(k); !k.all && r.withheld.Swap(false) {
		r.round = lastSubSerial.Add(1)
	}
	b.selectRoutes(routes)
}

// updateClaims records the claims of the open consumers, and ends the others after the replayDelay.
func (b *mailbox) updateClaims(now int64) {
	r, p, owner := b.replays, b.policy(), b.machine.Owner()
	for key, c := range r.claims {
		if c.until == 0 {
			r.claims[key] = claimant{c.selects, now + p.ReplayDelay.Milliseconds()}
		}
	}
	for _, l := range b.consumers() {
		local := l.sub.spec.Via == ""
		// By default, a message that is on its way to a further broker does not turn back.
		leadsOn := l.sub.replay != nil && p.Replay == policy.ReplayNegotiated
		if served := owner == nil || owner == l.consumer; served && (local || leadsOn) {
			r.claims[claimKey{l.sub.selector.String(), local}] = claimant{selects: b.matcher(l.sub.selector)}
		}
	}
	maps.DeleteFunc(r.claims, func(_ claimKey, c claimant) bool { return c.until != 0 && c.until <= now })
}

// summarize returns the keepers for the claims, and sets r.due.
func (r *replayState) summarize(now int64) *keepers {
	k := &keepers{settled: now + settleTime.Milliseconds()}
	r.due = 0
	for key, c := range r.claims {
		k.local, r.due = k.local || key.local, queue.Earliest(r.due, c.until)
		if key.selector == "" {
			k.all = true
		} else {
			k.selectors = append(k.selectors, c.selects)
		}
	}
	return k
}

// selectRoutes gives each subscription of a bridge the selection that the policy and its distance allow.
func (b *mailbox) selectRoutes(routes []*source) {
	slices.SortStableFunc(routes, func(a, b *source) int { return a.distance() - b.distance() })
	var shortest, shorter []*selector.Selector // of the shortest route for each selection
	seen := map[string]bool{}
	for i, l := range routes {
		if i > 0 && routes[i-1].distance() < l.distance() {
			shorter = shortest
		}
		next := routeSelection{replays: b.policy().Replay.Reaches(l.sub.conn.negotiated)}
		if key := l.selection(); next.replays && !seen[key] {
			seen[key], shortest = true, append(shortest, l.sub.replay)
		}
		if next.replays {
			next.round = b.replays.round
		}
		if next.replays && !l.consumer.Exclusive { // otherwise no other route is served, and this one leads to an older subscription
			next.nearer = shorter
		}
		if !next.equal(l.route) {
			l.route = next
			l.reselect()
		}
	}
}

// A routeSelection says which messages the subscription of a bridge takes besides those of its normal selector.
type routeSelection struct {
	replays bool
	round   uint64               // see replayState.round
	nearer  []*selector.Selector // the replay selectors of the bridges with a shorter route
}

func (s routeSelection) equal(o routeSelection) bool {
	return s.replays == o.replays && s.round == o.round && slices.Equal(s.nearer, o.nearer)
}

// distance returns the number of brokers between a bridge's subscription and its consumer.
func (l *source) distance() int { return strings.Count(l.sub.spec.Via, ",") }

// selection returns the start of the replay selector, which all routes to one consumer share.
func (l *source) selection() string {
	start, _, _ := strings.Cut(l.sub.spec.Replay, message.BrokerPath)
	return start
}

// reselect applies l.route. The bridge keeps its message groups, whose earlier messages may be pending at its target.
func (l *source) reselect() {
	text, match := l.sub.selector.String(), l.box.matcher(l.sub.selector)
	if l.route.replays {
		normal, replayed := match, l.replayMatcher()
		match = func(e *queue.Entry) bool { return normal(e) || replayed(e) }
		// Consumers with the same text share their results, and a new text starts at the head of the queue.
		parts := []string{text, l.sub.replay.String(), strconv.FormatUint(l.route.round, 10), strconv.FormatBool(l.sub.spec.Selective)}
		for _, o := range l.route.nearer {
			parts = append(parts, o.String())
		}
		text = strings.Join(parts, "\x00")
	}
	l.box.machine.Narrow(l.consumer, text, match)
}

// replayMatcher returns the test for the messages that l may replay. A replay ignores the hop limit, so it must eventually
// bring a message closer to a consumer. Otherwise two brokers would exchange the backlog of a third one without end.
func (l *source) replayMatcher() func(*queue.Entry) bool {
	r, selective, wanted := l.box.replays, l.sub.spec.Selective, l.box.matcher(l.sub.replay)
	var nearer []func(*queue.Entry) bool
	for _, o := range l.route.nearer {
		nearer = append(nearer, l.box.matcher(o))
	}
	isDetour := func(e *queue.Entry) bool {
		return furtherHops(e.Value.(*message.Message)) >= detourHops &&
			slices.ContainsFunc(nearer, func(selects func(*queue.Entry) bool) bool { return selects(e) })
	}
	return func(e *queue.Entry) bool {
		if r.keepers.Load().all { // the usual case needs no selector
			return r.releases(e, selective) && wanted(e) && !isDetour(e)
		}
		return wanted(e) && !isDetour(e) && r.releases(e, selective)
	}
}
