package bridge

import (
	"context"
	"errors"
	"maps"
	"strings"

	"github.com/quorate/quorate/internal/base/timing"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
)

// ActiveMQ's advisory for a new STOMP, MQTT or AMQP subscriber has no client ID, and its advisory
// for a bridge's subscription may have the ID of another client. The advisory for the deletion of
// the subscription has the real client ID, so the two advisories do not match. To find out which
// subscriber was deleted, the bridge reads the list of durable subscriptions again. This needs a
// new connection, because ActiveMQ sends the list only at login.

// unknownClient, followed by the topic, replaces the client ID that an advisory lacks.
const unknownClient = "\x00"

// virtualClient is like unknownClient, for a subscriber behind a composite topic. The list shows it with another topic.
const virtualClient = unknownClient + "\x00"

// ambiguous reports whether a durable subscriber from an advisory may have another client id at the target broker.
func (t *table) ambiguous(s subscriber) bool {
	return t.foreignTarget && (strings.HasPrefix(s.client, unknownClient) || isBridgeSubscription(s.name))
}

// markUnverified handles the deletion of a durable subscription with the given name. It marks each
// subscriber with that name and an ambiguous client ID as possibly deleted, and wakes
// verifySubscribers. mu is held.
func (f *flow) markUnverified(name string) {
	t := &f.mu.demands
	if !t.foreignTarget || f.mu.lists == 0 {
		return
	}
	mark := func(s subscriber, info *wire.ConsumerInfo) {
		if s.name == name && t.ambiguous(s) && !isListed(info) {
			f.mu.unverified[info] = true
		}
	}
	for s, info := range t.subscribers { // includes those that another flow serves
		mark(s, info)
	}
	for d := range t.each() {
		for s, p := range d.durables {
			mark(s, p.info)
		}
	}
	if len(f.mu.unverified) > 0 || f.mu.relisting { // a list that is under way may still have the subscription
		f.relistAt(f.to)
	}
}

// verifySubscribers rereads the list of subscriptions and removes the unverified subscribers that
// are missing from it. It runs until ctx is done.
func (b *Bridge) verifySubscribers(ctx context.Context, f *flow) {
	for timing.Sleep(ctx, probeInterval) == nil {
		select {
		case <-f.relist:
		case <-ctx.Done():
			return
		}
		f.mu.Lock()
		unverified := maps.Clone(f.mu.unverified) // a subscriber that is announced from now on may be missing from the list
		clear(f.mu.unverified)
		f.mu.relisting = true
		f.mu.Unlock()
		list, err := b.readList(ctx, f.address)
		if err != nil {
			if ctx.Err() == nil {
				b.near.Logger.Warn("Cannot read the durable subscriptions of a remote broker: the bridge can miss a new or deleted subscription until the next reconnect", "connector", b.terms.Name, "url", b.far.URL, "error", err)
			}
			continue
		}
		f.onDurableList(list)
		f.prune(unverified)
	}
}

// prune is table.prune, and also releases the claims. mu must not be held.
func (f *flow) prune(unverified map[*wire.ConsumerInfo]bool) {
	f.mu.Lock()
	deleted := f.mu.demands.prune(unverified, f.mu.remoteDurables)
	f.applyChanges()
	f.mu.Unlock()
	f.releaseClaims(deleted)
}

// prune removes each unverified subscriber unless the list has a subscription with its name and
// topic. The result matches the removed subscribers.
func (t *table) prune(unverified map[*wire.ConsumerInfo]bool, list []*wire.ConsumerInfo) func(*wire.ConsumerInfo) bool {
	type named struct{ name, topic string }
	present := map[named]bool{}
	deleted := func(info *wire.ConsumerInfo) bool {
		topic := info.Destination.Name
		if strings.HasPrefix(info.ClientID, virtualClient) {
			topic = ""
		}
		return unverified[info] && !present[named{info.SubscriptionName, topic}]
	}
	for _, s := range list {
		present[named{s.SubscriptionName, s.Destination.Name}], present[named{s.SubscriptionName, ""}] = true, true
	}
	maps.DeleteFunc(t.subscribers, func(_ subscriber, info *wire.ConsumerInfo) bool { return deleted(info) })
	for d := range t.each() {
		for s, p := range d.durables {
			if deleted(p.info) {
				delete(d.durables, s)
				t.invalidate(d)
			}
		}
	}
	return deleted
}

// readList logs in at the remote broker only to get its list of durable subscriptions.
func (b *Bridge) readList(ctx context.Context, address string) (*wire.BrokerSubscriptionInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	lists := make(chan *wire.BrokerSubscriptionInfo, 1)
	conn, err := b.far.connect(ctx, address)
	if err != nil {
		return nil, err
	}
	p, err := peer.Open(ctx, conn, peer.Options{Broker: b.near.brokerInfo(), Login: wire.ConnectionInfo{UserName: b.terms.RemoteUser, Password: b.terms.RemotePassword},
		Handle: func(c wire.Data) {
			if list, ok := c.(*wire.BrokerSubscriptionInfo); ok && len(lists) == 0 {
				lists <- list
			}
		}})
	if err != nil {
		return nil, err
	}
	defer p.Close()
	select {
	case list := <-lists:
		return list, nil
	case <-p.Over():
		return nil, p.Err()
	case <-ctx.Done():
		return nil, errors.New("the remote broker did not send its list of durable subscriptions in time")
	}
}
