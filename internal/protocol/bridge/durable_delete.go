package bridge

import (
	"slices"
	"strings"
	"time"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// probeInterval is the delay before each check of whether an unneeded durable subscription is
// empty. If a subscriber is deleted and created again before the first check, the bridge keeps
// its subscription. Only tests change it.
var probeInterval = time.Second

// consumerWait is how long the backlog of a forceDurable or virtual topic waits for a consumer after a reconnect. After a restart
// of the target broker, the bridge is often connected before the consumers are.
const consumerWait = 3 * time.Second

// stepDurable is like step, for a demand with a durable subscription. mu is held.
func (f *flow) stepDurable(d *demand) {
	t := &f.mu.demands
	if d.stale {
		t.review(d)
	}
	read := d.reads()
	switch {
	case d.phase != closed:
		f.stepOpen(d, read)
		if d.phase == open && !d.needed {
			f.scheduleProbe(d)
		}
	case !d.needed && !d.exists:
		if t.drop(d); d.wanted() {
			t.evict(d)
		}
	case d.drained:
		f.delete(d)
	case read, d.opensWhileAwaiting():
		d.info.BrokerPath, d.round, d.idle = d.path, 0, false
		f.subscribe(d)
		d.mustClose = !read
	}
}

// reads reports whether the durable subscription of a reviewed demand should be open.
func (d *demand) reads() bool {
	if d.paused || d.dormant || d.drained {
		return false
	}
	if !d.awaiting {
		return true
	}
	return d.accountedFor() && len(d.durables)+len(d.consumers()) > 0 // see awaitConsumers
}

// opensWhileAwaiting reports whether a subscription that awaits its consumers is opened once without being read. It
// must collect messages during the wait, with the current TTL.
func (d *demand) opensWhileAwaiting() bool {
	if !d.awaiting || d.paused {
		return false
	}
	mayHaveOldTTL := d.superseded && d.number == 0
	return !d.exists || mayHaveOldTTL
}

// later calls update after a delay.
func (f *flow) later(delay time.Duration, d *demand, change func()) {
	time.AfterFunc(delay, func() { f.update(d, change) })
}

// update calls change with mu held, and then updates the subscription of d. It does nothing if the
// connection to the source has ended.
func (f *flow) update(d *demand, change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.from.Err() == nil {
		change()
		f.mu.demands.touch(d)
		f.applyChanges()
	}
}

// awaitConsumers keeps a restored subscription unread for consumerWait, or until a consumer joins it. A consumer of
// only a part does not suffice while the rest would be dead-lettered. mu is held.
func (f *flow) awaitConsumers(d *demand) {
	d.awaiting = true
	f.later(consumerWait, d, func() {
		d.awaiting = false
		if f.forwardsWithoutSubscriber(d) {
			f.near.Logger.Warn("A bridge knows no subscriber of a forceDurable topic: it forwards any backlog now, and later subscribers miss it",
				"connector", f.terms.Name, "broker", f.to.Broker().BrokerName, "topic", d.info.Destination.Name)
		}
	})
}

// forwardsWithoutSubscriber reports whether the backlog of a forceDurable topic goes to a target that has no known
// subscriber, and is not dead-lettered either. mu is held.
func (f *flow) forwardsWithoutSubscriber(d *demand) bool {
	t, topic := &f.mu.demands, d.info.Destination.Name
	if !t.forcesPartOf(*d.info.Destination) {
		return false
	}
	subscribed := len(d.consumers()) > 0 || t.hasUnserved(topic) || t.subscribesToPartOf(topic)
	return !subscribed && !f.orphaned(d, topic)
}

// scheduleProbe starts the timer of the next probe. mu is held.
func (f *flow) scheduleProbe(d *demand) {
	if d.scheduled {
		return
	}
	d.scheduled = true
	topic := destination(d.info.Destination)
	time.AfterFunc(max(probeInterval, d.delay), func() {
		held := f.awaitsConnector(d, topic) // locks other flows
		f.update(d, func() {
			if held && !d.held {
				f.reportProblemLocked(heldProblem)
			} else if !held && d.held && f.mu.problem == heldProblem {
				f.mu.problem = ""
			}
			d.scheduled, d.held = false, held
			if f.mayProbe(d) {
				f.probe(d)
			}
		})
	})
}

// mayProbe reports whether the deletion of a subscription may take its next step. mu is held.
func (f *flow) mayProbe(d *demand) bool {
	switch {
	case d.phase != open, f.mu.ending:
		return false
	case d.needed, d.held:
		return false
	}
	needsNoConsumers := f.drains && d.excluded // none of its messages is forwarded
	return (f.isInformed() || needsNoConsumers) && !f.mu.demands.awaitsSuccessor(d)
}

const heldProblem = "the bridge collects the topics that it no longer lists until the other connectors have subscribed, because one of those may forward them to the same broker"

// probe asks the source broker whether a subscription is empty by sending a MessagePull. If no
// message is pending, the broker answers with a dispatch that has no message. ActiveMQ answers a
// pull only while the prefetch is 0, so probe sets the prefetch to 0 and restores it afterwards. mu
// is held.
func (f *flow) probe(d *demand) {
	d.probing = true
	id, dest := f.consumer(d), d.info.Destination
	_ = f.from.Send(&wire.ConsumerControl{ConsumerID: id, Destination: dest}, nil) // Bridge.watch notices a closed connection
	// ActiveMQ fails the pull while its memory is nearly full. Without a response, that error would end the connection.
	_ = f.from.Send(&wire.MessagePull{ConsumerID: id, Destination: dest, Timeout: -1}, func(error) {}) // the next probe tries again
	_ = f.from.Send(&wire.ConsumerControl{ConsumerID: id, Destination: dest, Prefetch: int32(f.terms.Prefetch)}, nil)
}

// onEmpty handles the source broker's answer to a probe that found no pending message. If the
// subscription still serves consumers, they move to other subscriptions, and the subscription is
// deleted only after a later probe has found it empty again.
func (f *flow) onEmpty(id *wire.ConsumerID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	d := f.demandOf(id)
	if d == nil || !d.probing {
		return
	}
	if d.phase != open || d.mustClose { // the flow may have skipped a message, which returns at the close
		return
	}
	// A successor would overtake the messages in flight if the target refused them. A busy topic always has some, so it
	// suffices that the target has confirmed those of the last round.
	keepsUp := d.inFlight == 0 || d.round > 0 && d.overdue == 0
	d.probing, d.round, d.overdue = false, d.round+1, d.inFlight
	if d.wanted() && !keepsUp {
		return
	}
	// ActiveMQ also gives this answer if another of its threads serves the pull, so a second probe must agree.
	d.drained, d.idle = !d.wanted() && (d.idle || f.mu.demands.scoped), !d.wanted()
	if d.drained && f.mu.demands.mustAnnounceVanishing(d) {
		// The new path reopens the subscription, which collects the messages in flight upstream until the next probe.
		d.drained, d.path = false, append(slices.Clone(d.path), vanished)
	}
	f.mu.demands.evict(d)
	f.applyChanges()
}

// mustAnnounceVanishing reports whether a subscription must be reopened with vanished in its path before it is deleted.
func (t *table) mustAnnounceVanishing(d *demand) bool {
	if !t.scoped || isWitness(&d.info) {
		return false
	}
	endsWithoutUnsubscribe := d.unlisted || !d.accountedFor()
	return endsWithoutUnsubscribe && !contains(d.path, vanished.Value)
}

// delete deletes a durable subscription that is drained and closed. No other function deletes a
// subscription. mu is held.
func (f *flow) delete(d *demand) {
	d.phase = closing
	f.warnIfAbandoned(d)
	_ = f.from.Send(&wire.RemoveSubscriptionInfo{ConnectionID: f.from.ID(), ClientID: f.fromClient, SubscriptionName: d.info.SubscriptionName}, func(err error) {
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.from.Err() != nil {
			return
		}
		if d.phase, d.drained = closed, false; err != nil {
			// Only the next probe waits. During a pause, the successors would overtake the remaining messages.
			f.reportProblemLocked(destination(d.info.Destination).String() + ": " + err.Error())
			d.delay = retryBackoff.Next(d.delay)
		} else {
			d.exists, d.restored = false, false
			if strings.HasPrefix(f.mu.problem, destination(d.info.Destination).String()+": ") && d.delay != 0 {
				f.mu.problem = ""
			}
			if topic := destination(d.info.Destination); d.unlisted || d.relisted && f.terms.omissions(topic) != "" {
				f.near.Logger.Warn("A changed bridge collects only the topics that its lists permit: remote subscribers miss the others unless another connector has subscribed",
					"connector", f.terms.Name, "broker", f.to.Broker().BrokerName, "topic", topic.Name)
			}
		}
		f.mu.demands.invalidate(d)
		f.applyChanges()
	})
}
