package bridge

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/base/wording"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// A phase is the state of a demand's subscription.
type phase uint8

const (
	closed   phase = iota
	opening        // the subscribe request was sent
	open           // messages are being forwarded
	draining       // forwards nothing new, and waits for the messages in flight
	closable       // has no message in flight; replaceConsumers sends the unsubscribe request
	closing        // the unsubscribe request was sent
)

// A subscription is the consumer that a demand has at the source broker. It is closed only after
// all its forwarded messages are confirmed, so any message that returns to its queue has not
// reached the target, unless inDoubt is set.
type subscription struct {
	phase     phase
	number    int64
	opened    uint64 // dedup.confirmed at the subscribe request or the last dead letter, after which messages can return
	inFlight  int    // forwarded messages that are not yet confirmed
	mustClose bool   // delivered messages were refused or not forwarded, and return to the source only at the close
	inDoubt   bool   // an unacknowledged message may have reached the target
	paused    bool   // waiting for a retry after a failure
	refused   bool   // the source refused the last subscribe request
	consumed  bool   // the subscribe request named at least one consumer
	overlaps  bool   // another subscription has covered the same topic, so duplicates may arrive even after that subscription has closed
	delay     time.Duration
	awaits    int64     // number of the last subscription that may be a predecessor; 0 unless the demand waits
	waiters   []*demand // they subscribe when this subscription is no longer ending; see predecessor
}

const (
	minRetryDelay = time.Second
	maxRetryDelay = 30 * time.Second
)

var retryBackoff = timing.Backoff{Min: minRetryDelay, Max: maxRetryDelay}

// refusalSpacing is the least time between the retries of two refused requests, because each one scans the flow's demands.
const refusalSpacing = 15 * time.Millisecond

// afterRefusal returns the delay until a refused request is repeated. It stays short unless many are refused, because
// nothing collects the messages that have become readable meanwhile. mu is held.
func (f *flow) afterRefusal(last time.Duration) time.Duration {
	delay := min(max(retryBackoff.Next(min(last, minRetryDelay)), time.Until(f.mu.lastRetry)+refusalSpacing), maxRetryDelay)
	f.mu.lastRetry = time.Now().Add(delay)
	return delay
}

// applyChanges opens and closes subscriptions to match the changed demands. mu is held.
func (f *flow) applyChanges() {
	t := &f.mu.demands
	for i := 0; i < len(t.changed); i++ { // a step can change further demands
		f.step(t.changed[i])
	}
	f.replaceConsumers(t.changed)
	t.changed = nil
	for _, q := range f.mu.demands.joined {
		if f.inward { // the queue may belong to a virtual topic that only the remote broker has
			f.createQueue(q, 0)
		}
	}
	f.mu.demands.joined = nil
	f.deleteTemps()
	if f.mu.empty != nil && len(f.mu.demands.byName) == 0 {
		close(f.mu.empty)
		f.mu.empty = nil
	}
}

// createQueue creates a queue at the source, as a subscription of its own would. mu is held.
func (f *flow) createQueue(q joinedQueue, lastDelay time.Duration) {
	if !q.demand.has(q.consumer) {
		return
	}
	_ = f.from.Send(&wire.DestinationInfo{ConnectionID: f.from.ID(), Destination: &q.dest}, func(err error) { // Bridge.watch notices a closed connection
		if err != nil && f.from.Err() == nil {
			f.mu.Lock()
			defer f.mu.Unlock()
			if lastDelay == 0 {
				f.reportProblemLocked(destination(&q.dest).String() + ": " + err.Error())
			}
			delay := f.afterRefusal(lastDelay)
			f.later(delay, q.demand, func() { f.createQueue(q, delay) })
		}
	})
}

// holdBack closes the subscriptions of a queue, one of whose messages returns to the source. Their later
// messages would overtake it. mu is held.
func (f *flow) holdBack(dest wire.Destination) {
	if !isTopic(dest) {
		f.reopen(f.mu.demands.covering(dest))
	}
}

// reopen closes the subscriptions of demands. The wanted ones then open again. mu is held.
func (f *flow) reopen(all []*demand) {
	for _, d := range all {
		if d.phase != closed && !d.mustClose {
			d.mustClose = true
			f.mu.demands.touch(d)
		}
	}
}

// step advances the subscription of one demand by one step. mu is held.
func (f *flow) step(d *demand) {
	if d.durable() {
		f.stepDurable(d)
		return
	}
	mayRead := !d.paused && !f.belongsToSource(d.info.Destination)
	wanted := d.wanted() && !d.tooWide() && mayRead
	switch {
	case d.phase != closed:
		f.stepOpen(d, wanted)
	case wanted && !d.relaysPlaceholder():
		d.awaits = cmp.Or(d.awaits, f.mu.last)
		if o := f.mu.demands.predecessor(d); o == nil {
			d.awaits = 0
			f.subscribe(d)
		} else if !slices.Contains(o.waiters, d) {
			o.waiters = append(o.waiters, d)
		}
	case !d.wanted():
		f.mu.demands.drop(d)
	case d.tooWide():
		f.mu.demands.narrow(d)
	}
	if !d.ending() {
		f.mu.demands.changed, d.waiters = append(f.mu.demands.changed, d.waiters...), nil
	}
}

func (d *demand) ending() bool { return d.phase > open || d.phase != closed && !d.wanted() }

// predecessor returns a subscription that is ending and may hold messages of the queues of d, or nil.
// Those messages return to their queue at its close, so a new subscription would overtake them.
func (t *table) predecessor(d *demand) *demand {
	dest := *d.info.Destination
	if isTopic(dest) {
		return nil
	}
	return t.findOverlapping(dest, func(o *demand) bool { return o.ending() && o.number <= d.awaits })
}

// findOverlapping returns a demand that passes a test and has a name in common with dest, or nil.
func (t *table) findOverlapping(dest wire.Destination, test func(*demand) bool) *demand {
	all := t.overlapping(dest)
	if i := slices.IndexFunc(all, test); i >= 0 {
		return all[i]
	}
	return nil
}

// overlapping returns the demands that have a name in common with dest.
func (t *table) overlapping(dest wire.Destination) []*demand {
	all := t.covering(dest)
	if hasWildcardChar(dest.Name) {
		all = slices.Collect(t.each())
	}
	return slices.DeleteFunc(all, func(o *demand) bool {
		return o.info.Destination.Kind != dest.Kind || !wildcard.Overlap(o.info.Destination.Name, dest.Name)
	})
}

// stepOpen closes a subscription that is unwanted or outdated. The subscription first drains until
// its messages in flight are confirmed. mu is held.
func (f *flow) stepOpen(d *demand, wanted bool) {
	switch d.phase {
	case open:
		if !wanted || d.mustClose || f.outdated(d) {
			d.phase, d.probing = draining, false
			f.stepOpen(d, wanted)
		}
	case draining:
		if wanted && !d.mustClose && !f.outdated(d) {
			d.phase = open
		} else if d.inFlight == 0 {
			d.phase = closable
		}
	}
}

// outdated reports whether a subscription must be reopened. A queue subscription at a
// Quorate broker is reopened when the target gains its first consumer or loses its last, because
// replayWhenNoConsumers returns messages only if the target has a consumer. A durable subscription
// is reopened, keeping its backlog, when its broker path changes, because upstream brokers route by
// that path.
func (f *flow) outdated(d *demand) bool {
	if d.durable() {
		return comparePaths(d.path, d.info.BrokerPath) != 0
	}
	return !isTopic(*d.info.Destination) && d.consumed != d.hasConsumer() && isQuorate(f.from)
}

func (d *demand) hasConsumer() bool {
	for _, p := range d.members {
		if d.replays(p) {
			return true
		}
	}
	return false
}

// subscribe opens the subscription of a demand.
func (f *flow) subscribe(d *demand) {
	f.mu.last++
	d.phase, d.number, d.consumed, d.mustClose = opening, f.mu.last, d.hasConsumer(), false
	f.mu.byNumber[d.number], d.opened = d, f.dedup.confirmed.Load()
	if d.refused {
		f.createMirror(d.info.Destination)
	}
	if name := d.info.Destination.Name; strings.ContainsRune(name, utf8.RuneError) { // OpenWire has replaced the invalid bytes
		f.warnOnce("A consumer can miss the messages of other brokers", "a bridge carries only names in UTF-8: change the client's encoding", "destination", name)
	}
	if id := f.ownSession(d); id != nil {
		_ = f.from.Send(&wire.SessionInfo{SessionID: id}, nil) // an error shows in the response to the next command
	}
	_ = f.from.Send(f.consumerInfo(d), func(err error) { f.onSubscribed(d, err) })
}

// consumerInfo returns the subscribe request of a demand. Unless it is durable, the subscription filters out
// messages that have already passed the target.
func (f *flow) consumerInfo(d *demand) *wire.ConsumerInfo {
	t, info := f.terms, d.info
	info.ConsumerID, info.PrefetchSize, info.DispatchAsync, info.NetworkSubscription = f.consumer(d), int32(t.Prefetch), true, true
	info.NetworkConsumerPath = d.consumers()
	info.BrokerPath = append(slices.Clone(info.BrokerPath), f.toID)
	if info.ClientID = ""; d.durable() {
		info.ClientID = f.fromClient
	} else {
		filter := d.info.QueueFilter()
		if isTopic(*info.Destination) {
			filter = t.omissions(destination(info.Destination))
		}
		if isQuorate(f.from) && len(filter) <= maxQueuesProperty {
			info.SetQueueFilter(filter)
		}
		info.AdditionalPredicate = &wire.NetworkBridgeFilter{NetworkBrokerID: f.toID, MessageTTL: int32(t.MessageTTL), ConsumerTTL: int32(t.ConsumerTTL)}
	}
	if info.Priority = 0; t.LowPriority {
		info.Priority = int8(max(t.Priority-priorityPenalty(len(info.BrokerPath)), -128))
	}
	if d.exclusive { // a subscription that outranks its consumer can form a loop
		info.Priority = min(info.Priority, d.info.Priority)
	}
	return &info
}

// consumer returns the consumer ID of a demand's subscription. ActiveMQ 6.2 and later lets only the
// owning connection read a temporary destination, whose name starts with that connection's ID. For
// such a destination, the consumer ID therefore uses the owner's connection ID, and a session of its own.
// That session keeps the IDs of different bridges apart, because all names that Quorate generates start with "ID:".
func (f *flow) consumer(d *demand) *wire.ConsumerID {
	id := f.from.Consumer(d.number)
	if owner := tempOwner(d.info.Destination); owner != "" && !isQuorate(f.from) {
		id.ConnectionID, id.SessionID = owner, f.sessionBase+d.number
	}
	return id
}

// ownSession returns the session of a subscription that has one of its own, or nil.
func (f *flow) ownSession(d *demand) *wire.SessionID {
	if id := f.consumer(d); id.SessionID == f.sessionBase+d.number {
		return &wire.SessionID{ConnectionID: id.ConnectionID, Value: id.SessionID}
	}
	return nil
}

// markClosed records that the source has closed or refused a subscription. mu is held.
func (f *flow) markClosed(d *demand) {
	d.phase = closed
	delete(f.mu.byNumber, d.number)
	if id := f.ownSession(d); id != nil { // ActiveMQ would keep it until the bridge disconnects
		_ = f.from.Send(&wire.RemoveInfo{ObjectID: id}, func(error) {})
	}
}

// priorityPenalty returns the amount by which the priority of a consumer is lowered for its
// distance in brokers, as in ActiveMQ.
func priorityPenalty(brokers int) int {
	if brokers < 2 {
		return 0
	}
	return brokers + 1
}

// onSubscribed handles the response to a subscribe request.
func (f *flow) onSubscribed(d *demand, err error) {
	var next []claimant
	defer func() { notifyClaimants(next) }()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.from.Err() != nil || err != nil && f.mu.ending { // the source refuses a request that follows the logout
		return
	}
	if d.phase = open; err != nil {
		f.markClosed(d)
		if d.durable() && !isWitness(&d.info) && rejectsDurables(err) {
			f.warnOnce("A bridge subscribes non-durably, so durable subscribers and virtual topics miss the messages of an outage", "the sending broker has rejectDurableConsumers")
			f.mu.demands.noDurables = true
			if f.mu.demands.evict(d); d.exists {
				f.pause(d, fmt.Errorf("the subscription %s grows until you turn off rejectDurableConsumers or delete it: %w", d.info.SubscriptionName, err))
			}
			f.applyChanges()
			return
		}
		if f.nameMayBeTaken(d) {
			if isRandom := f.mu.demands.rename(d); isRandom {
				f.mu.demands.touch(d)
				f.applyChanges()
				return
			}
		}
		if isWitness(&d.info) && !d.exists {
			err = fmt.Errorf("the wider list or messageTTL is not recorded yet, so undoing it drops the added messages: %w", err)
		}
		f.pause(d, err)
	} else {
		if d.exists = d.durable(); d.exists && d.refused && f.inward {
			f.relistAt(f.from)
		}
	}
	if d.refused = err != nil; d.collectsNothing() {
		f.mu.demands.split(d)
		f.askReadable(d)
		next = f.near.claims.release(f, d.has) // another connector may have the permission
	} else if d.refused && hasWildcardChar(d.info.Destination.Name) {
		f.relistAt(f.from) // an operator may have deleted the subscription
	}
	f.mu.demands.invalidate(d)
	f.applyChanges()
}

// nameMayBeTaken reports whether the source may have refused a new durable subscription because another user holds its
// name. A flow can use another name only if it would find that name again in the source's list. mu is held.
func (f *flow) nameMayBeTaken(d *demand) bool {
	isNew := d.durable() && !d.exists && !isWitness(&d.info)
	return isNew && f.mu.restored && isQuorate(f.from)
}

// rejectsDurables compares the whole text of a refusal, because other refusals quote names that clients choose.
func rejectsDurables(err error) bool {
	refused, ok := errors.AsType[*peer.Refused](err)
	return ok && strings.TrimPrefix(refused.Message, wording.Subscribe+": ") == wording.NoDurables
}

// readableProperty precedes a topic pattern in a request, and the pattern, a comma and one readable part in each reply.
const readableProperty = "quorateReadable="

// askReadable asks the source which parts of a refused topic pattern the flow may read. mu is held.
func (f *flow) askReadable(d *demand) {
	if dest := d.info.Destination; dest.Kind == wire.TypeTopic && wildcard.IsPattern(dest.Name) && isQuorate(f.from) {
		_ = f.from.Send(&wire.BrokerInfo{NetworkConnection: true, NetworkProperties: readableProperty + dest.Name}, nil) // Bridge.watch notices a closed connection
	}
}

// onReadable handles a reply to askReadable.
func (f *flow) onReadable(info *wire.BrokerInfo) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if reply, ok := strings.CutPrefix(info.NetworkProperties, readableProperty); ok && f.mu.started {
		pattern, part, _ := strings.Cut(reply, ",")
		f.mu.demands.addPart(pattern, part)
		f.applyChanges()
	}
}

// pause closes a subscription and retries it with backoff, after the subscription or one of its
// messages was refused. mu is held.
func (f *flow) pause(d *demand, cause error) {
	problem := destination(d.info.Destination).String() + ": " + cause.Error()
	if d.refused { // a refusal is logged once, although several demands take turns
		f.mu.problem = problem
	}
	f.reportProblemLocked(problem)
	if d.drained, d.mustClose = false, true; d.paused {
		return
	}
	if d.paused = true; d.refused {
		d.delay = f.afterRefusal(d.delay)
	} else {
		d.delay = retryBackoff.Next(d.delay)
	}
	f.later(d.delay, d, func() { d.paused = false })
}

// unsubscribe closes a subscription that has no message in flight. Its remaining messages were
// refused or never forwarded, so they must not count as failed deliveries. A Java client
// dead-letters a message after several failed deliveries.
func (f *flow) unsubscribe(d *demand) {
	last := int64(wire.NothingDelivered)
	if d.inDoubt {
		last = wire.DeliveredUnknown
		f.warnRisk(riskResend)
	}
	d.phase, d.inDoubt = closing, false
	_ = f.from.Send(&wire.RemoveInfo{ObjectID: f.consumer(d), LastDeliveredSequenceID: last}, func(error) {
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.markClosed(d); f.from.Err() == nil {
			f.mu.demands.touch(d)
			f.applyChanges()
		}
	})
}
