package bridge

import (
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/openwire/wire"
)

// A phase is where the subscription of a demand stands.
type phase uint8

const (
	closed   phase = iota
	opening        // the broker was asked
	open           //
	draining       // no further message is taken; those under way are waited for
	closing        // the broker was told
)

// A subscription is that of a demand, at the broker that messages come from. It is closed only
// when all that it has passed on is confirmed: what goes back to its queue then has not left.
type subscription struct {
	phase             phase
	number            int64
	inFlight          int  // messages that are not confirmed
	skippedDeliveries bool // messages came while it was draining, and go back
	paused            bool // it has failed, and waits before it is tried again
	consumed          bool // the broker was told that somebody consumes there
	overlaps          bool // another subscription has had the same messages; its copies can outlive it
	delay             time.Duration
}

const (
	minRetryDelay = time.Second
	maxRetryDelay = 30 * time.Second
)

// pursue brings the subscriptions in line with what is wanted. mu is held.
func (f *flow) applyChanges() {
	for len(f.mu.demands.changed) > 0 {
		all := f.mu.demands.changed
		f.mu.demands.changed = nil
		for _, d := range all {
			f.step(d)
		}
	}
	f.deleteTemps()
	if f.mu.empty != nil && len(f.mu.demands.byName) == 0 {
		close(f.mu.empty)
		f.mu.empty = nil
	}
}

// step does what is next for one demand. mu is held.
func (f *flow) step(d *demand) {
	if d.durable() {
		f.stepDurable(d)
		return
	}
	wanted := d.wanted() && !d.paused && !d.tooWide()
	switch {
	case d.phase != closed:
		f.stepOpen(d, wanted)
	case wanted:
		f.subscribe(d)
	case !d.wanted():
		f.mu.demands.drop(d)
	case d.tooWide():
		f.mu.demands.narrow(d)
	}
}

// stepOpen closes a subscription that is not wanted or is outdated, when its messages in flight are confirmed. mu is held.
func (f *flow) stepOpen(d *demand, wanted bool) {
	switch d.phase {
	case open:
		if !wanted || f.outdated(d) {
			d.phase, d.skippedDeliveries, d.probing = draining, false, false
			f.stepOpen(d, wanted)
		}
	case draining:
		if wanted && !d.skippedDeliveries && !f.outdated(d) {
			d.phase = open
		} else if d.inFlight == 0 {
			f.unsubscribe(d)
		}
	}
}

// outdated reports whether a subscription has to begin anew for a Quorate to know whether somebody consumes
// there: messages go back to where they came from only then, see replayWhenNoConsumers. A durable subscription is
// opened again, with its backlog, when its broker path has changed: brokers further upstream decide by that path.
func (f *flow) outdated(d *demand) bool {
	if d.durable() {
		return comparePaths(d.path, d.info.BrokerPath) != 0
	}
	return d.static && d.consumed != (len(d.members) > 0) && !isTopic(*d.info.Destination) && isQuorate(f.from)
}

// subscribe asks for the messages of a demand, but for those that were at the other side already.
func (f *flow) subscribe(d *demand) {
	t := f.terms
	f.mu.last++
	d.phase, d.number, d.consumed = opening, f.mu.last, len(d.members) > 0
	f.mu.byNumber[d.number] = d
	info := d.info
	info.ConsumerID, info.PrefetchSize, info.DispatchAsync, info.NetworkSubscription = f.consumer(d), int32(t.Prefetch), true, true
	info.NetworkConsumerPath = d.consumers()
	info.BrokerPath = append(slices.Clone(info.BrokerPath), f.toID)
	if info.ClientID = ""; d.durable() {
		info.ClientID = f.fromClient
	} else {
		info.AdditionalPredicate = &wire.NetworkBridgeFilter{NetworkBrokerID: f.toID, MessageTTL: int32(t.MessageTTL), ConsumerTTL: int32(t.ConsumerTTL)}
	}
	if info.Priority = 0; t.LowPriority {
		info.Priority = int8(max(t.Priority-priorityPenalty(len(info.BrokerPath)), -128))
	}
	if id := info.ConsumerID; id.ConnectionID != f.from.ID().Value {
		_ = f.from.Send(&wire.SessionInfo{SessionID: &wire.SessionID{ConnectionID: id.ConnectionID, Value: id.SessionID}}, nil) // the answer to the next one tells
	}
	_ = f.from.Send(&info, func(err error) { f.onSubscribed(d, err) })
}

// consumer returns the identifier of a demand's subscription. An ActiveMQ from 6.2 on lets nobody read a temporary
// destination but consumers of the connection whose identifier its name begins with. So there the subscription says
// that it is one.
func (f *flow) consumer(d *demand) *wire.ConsumerID {
	id, dest := f.from.Consumer(d.number), destination(d.info.Destination)
	if i := strings.LastIndexByte(dest.Name, ':'); i > 0 && dest.Kind.IsTemp() && !isQuorate(f.from) {
		id.ConnectionID = dest.Name[:i]
	}
	return id
}

// lessFor returns by how much a consumer that is further away comes later, as in ActiveMQ.
func priorityPenalty(brokers int) int {
	if brokers < 2 {
		return 0
	}
	return brokers + 1
}

// subscribed has the outcome of a subscription.
func (f *flow) onSubscribed(d *demand, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.from.Err() != nil {
		return
	}
	if d.phase = open; err != nil {
		d.phase = closed
		delete(f.mu.byNumber, d.number)
		f.pause(d, err)
	} else {
		d.exists = d.durable()
	}
	f.mu.demands.invalidate(d)
	f.applyChanges()
}

// pause ends a subscription for a while: it, or a message of it, was refused. mu is held.
func (f *flow) pause(d *demand, cause error) {
	f.reportProblemLocked(destination(d.info.Destination).String() + ": " + cause.Error())
	if d.drained = false; d.paused {
		return
	}
	d.paused, d.delay = true, min(max(2*d.delay, minRetryDelay), maxRetryDelay)
	f.later(d.delay, d, func() { d.paused = false })
}

// unsubscribe ends a subscription that has nothing under way. What it still holds was refused or not
// passed on. That is no failed delivery: after several of those a Java client makes a dead letter of it.
func (f *flow) unsubscribe(d *demand) {
	d.phase = closing
	_ = f.from.Send(&wire.RemoveInfo{ObjectID: f.consumer(d), LastDeliveredSequenceID: wire.NothingDelivered}, func(error) {
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.mu.byNumber, d.number)
		if d.phase = closed; f.from.Err() == nil {
			f.mu.demands.touch(d)
			f.applyChanges()
		}
	})
}
