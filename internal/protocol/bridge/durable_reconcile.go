package bridge

import (
	"slices"
	"time"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
)

// reconcile computes the subscriptions of a flow from the configuration and from the durable
// subscriptions that the two brokers store. It needs no state from earlier connections. It runs at
// every connect and whenever a broker sends its list of durable subscriptions. mu is held.
func (f *flow) reconcile() {
	source, target := f.near.subscriptions(), f.mu.remoteDurables
	targetKnown := f.mu.lists > 0
	if f.inward {
		source, target, targetKnown = target, source, true
	}
	t := &f.mu.demands
	if !f.mu.restored && (!f.inward || f.mu.lists > 0) {
		f.mu.restored = true
		f.restore(source)
	}
	f.forgetDeleted(source)
	for i, d := range f.terms.Static {
		if !f.drains {
			t.addStatic(i, d)
		}
	}
	for d := range t.each() {
		mayHaveBacklog := d.durable() && !f.mu.restored // without a list, any static topic may have one
		if mayHaveBacklog && d.number == 0 && !d.awaiting {
			f.awaitConsumers(d)
		}
	}
	if targetKnown {
		t.list(target, f.from.Broker().BrokerName)
		f.warnOfOutages()
	} else if f.passive() {
		t.markComplete()
	}
	f.applyChanges()
}

// warnOfOutages warns of a durable subscriber that staticBridge serves with a non-durable subscription, as ActiveMQ does. mu is held.
func (f *flow) warnOfOutages() {
	if !f.terms.StaticOnly {
		return
	}
	t := &f.mu.demands
	for d := range t.each() {
		if dest := d.info.Destination; isTopic(*dest) && !d.durable() && t.subscribesToPartOf(dest.Name) {
			f.warnOnce("Durable subscribers behind a static bridge miss the messages of an outage", "the included topic lacks ?forceDurable=true", "topic", dest.Name)
		}
	}
}

func (t *table) subscribesToPartOf(topic string) bool {
	for _, s := range t.subscribers {
		if t.reachable(s.BrokerPath) && overlapsList(topic, s.Destination.Name) {
			return true
		}
	}
	return false
}

// restore adds a demand for each subscription that the flow owns at the source broker. mu is held.
func (f *flow) restore(stored []*wire.ConsumerInfo) {
	t, witnessed := &f.mu.demands, map[wire.Destination][]scope{}
	var own []*wire.ConsumerInfo
	for _, s := range stored {
		if s.ClientID != f.fromClient || !isBridgeSubscription(s.SubscriptionName) {
			continue
		}
		if m := markOf(s.SubscriptionName, s.Destination.Name); !t.target.differs(m) {
			if own = append(own, s); isWitness(s) {
				witnessed[*s.Destination] = append(witnessed[*s.Destination], m.scope)
			}
		}
	}
	for _, s := range own {
		d, topic := t.restore(s, witnessed[*s.Destination]...), destination(s.Destination)
		if d == nil {
			continue
		}
		if !f.terms.forwards(topic, f.inward) {
			_, others := f.connectors(func(t *Terms) bool { return t.forwardsPartOf(topic, f.inward) })
			d.relisted, d.unlisted, d.excluded = true, true, f.terms.excludes(topic) || len(others) == 0
			d.replaced = d.replaced || d.excluded
		}
		f.warnIfNarrowed(d)
		if !d.excluded && (f.terms.VirtualDemand || t.forcesPartOf(*s.Destination)) {
			f.awaitConsumers(d)
		}
		if !f.drains && !d.replaced {
			t.recordScope(d)
		}
	}
}

// forgetDeleted splits the refused patterns whose subscriptions the source broker no longer stores. It
// ignores those that the flow has created, because the list may be older. mu is held.
func (f *flow) forgetDeleted(stored []*wire.ConsumerInfo) {
	t := &f.mu.demands
	for _, d := range slices.Clone(t.patterns) {
		same := func(s *wire.ConsumerInfo) bool {
			return subscriberOf(s) == subscriber{f.fromClient, d.info.SubscriptionName}
		}
		if d.refused && d.restored && !slices.ContainsFunc(stored, same) {
			d.exists, d.restored = false, false
			t.invalidate(d)
			t.split(d)
			f.askReadable(d)
		}
	}
}

// subscriptions returns the durable subscriptions of this broker in the form in which other brokers list theirs.
func (n *Near) subscriptions() (all []*wire.ConsumerInfo) {
	for _, d := range n.Durable() {
		all = append(all, &wire.ConsumerInfo{Destination: &wire.Destination{Kind: wire.TypeTopic, Name: d.Topic},
			ClientID: d.Client, SubscriptionName: d.Name, Selector: broker.PortableSelector(d.Selector), NoLocal: d.NoLocal})
	}
	return all
}

// onDurableList applies the remote broker's list of durable subscriptions. The first list usually
// arrives before the flow starts.
func (f *flow) onDurableList(info *wire.BrokerSubscriptionInfo) {
	defer f.releaseObsolete()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.informed = f.mu.informed || f.mu.watching
	f.mu.lists++
	f.mu.relisting = false
	f.mu.restored = f.mu.restored && !f.inward // the permissions may have hidden a subscription from an earlier list
	f.mu.remoteDurables = slices.DeleteFunc(info.SubscriptionInfos, func(s *wire.ConsumerInfo) bool {
		return s == nil || s.Destination == nil || s.Destination.Kind != wire.TypeTopic
	})
	if f.mu.started {
		f.reconcile()
	}
}

// relistGap is the least time between two requests for one broker's list, because a change of permissions affects many
// subscriptions at once.
const relistGap = 200 * time.Millisecond

// relistAt reconciles the flow with the current durable subscriptions of one of its brokers, at once or at the end of
// relistGap. ActiveMQ sends its list only at a login, so verifySubscribers reads it, and only for the outward flow. mu is held.
func (f *flow) relistAt(broker *peer.Peer) {
	if _, recent := f.mu.relistAgain[broker]; recent {
		f.mu.relistAgain[broker] = true
		return
	}
	f.mu.relistAgain[broker] = false
	time.AfterFunc(relistGap, func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		again := f.mu.relistAgain[broker]
		if delete(f.mu.relistAgain, broker); again && broker.Err() == nil && !f.mu.ending {
			f.relistAt(broker)
		}
	})
	if broker == f.local {
		f.reconcile()
	} else if isQuorate(broker) {
		_ = broker.Send(f.near.brokerInfo(), nil) // Bridge.watch notices a closed connection
	} else if f.mu.lists > 0 {
		select {
		case f.relist <- struct{}{}:
		default:
		}
	}
}
