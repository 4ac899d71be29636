package bridge

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// relistRounds is the number of rounds after which a drainer reads the remote list again, while a leftover remains there.
const relistRounds = 30

// A drainer forwards the backlog of each leftover that its bridge inherits, and deletes the subscriptions. It lives as long
// as the bridge's connections. Each round decides again from the stored subscriptions and the configured bridges.
type drainer struct {
	b     *Bridge
	flows []*flow // of the bridge; the first is outward

	remote  []*wire.ConsumerInfo // the durable subscriptions at the remote broker
	lists   [2]int               // flow.mu.lists when remote was last taken
	drains  map[leftover]*drain
	running sync.WaitGroup
}

// A drain runs a flow that owns the subscriptions of one leftover and has no consumers.
type drain struct {
	flow *flow
	stop context.CancelFunc
	done chan error // receives nil when all subscriptions are deleted
}

// drainLeftovers returns when ctx ends. changed is closed at the first change of the bridges that the flows' lists may lack.
func (b *Bridge) drainLeftovers(ctx context.Context, flows []*flow, changed <-chan struct{}) {
	d := &drainer{b: b, flows: flows, drains: map[leftover]*drain{}}
	defer d.running.Wait()
	defer b.reportLeftovers("")
	tick := time.NewTicker(minRetryDelay)
	defer tick.Stop()
	var waiting []leftover
	for n, due := 0, true; ; n++ {
		if d.takeLists() || due || len(waiting) > 0 {
			waiting = d.round(ctx, n > 0) // at first, the broker of another connector is usually unknown
		}
		select {
		case <-tick.C:
			due = n%relistRounds == relistRounds-1 && slices.ContainsFunc(waiting, func(l leftover) bool { return l.inward })
		case <-changed:
			changed, due, n = b.near.registry.changed(), true, -1
		case <-ctx.Done():
			return
		}
		if !due {
			continue
		}
		d.takeLists()            // the first list may have arrived during the wait
		if d.lists != [2]int{} { // an ActiveMQ may send no list
			if list, err := b.readList(ctx, flows[0].address); err == nil { // otherwise the next connection finds the rest
				d.takeLists() // an older list of a flow must not replace this one
				d.remote = list.SubscriptionInfos
			}
		}
	}
}

// takeLists reports whether a flow has received a new list, which may show subscriptions that permissions had hidden.
func (d *drainer) takeLists() (changed bool) {
	for i, f := range d.flows {
		f.mu.Lock()
		if f.mu.lists != d.lists[i] {
			d.lists[i], d.remote, changed = f.mu.lists, f.mu.remoteDurables, true
		}
		f.mu.Unlock()
	}
	return changed
}

// round starts and stops drains, and returns the leftovers that remain.
func (d *drainer) round(ctx context.Context, reports bool) (waiting []leftover) {
	r, out := d.b.near.registry, d.flows[0]
	all, foreign := d.b.leftovers(out.remote.Broker(), d.remote)
	for l := range d.drains { // a drain may have just deleted its last subscription
		if _, stored := all[l]; !stored {
			all[l] = nil
		}
	}
	var problems []string
	byClient := func(a, b leftover) int { return strings.Compare(a.client, b.client) }
	for _, l := range slices.SortedFunc(maps.Keys(foreign), byClient) {
		waiting = append(waiting, l)
		subject := "the subscriptions of client id " + l.client + " with " + foreign[l] + " in their names collect messages for "
		switch {
		case l.former == "" && l.inward && (!reports || out.hasSeenConnected(l.client, foreign[l])): // that cluster has its own bridge
		case l.former == "":
			problems = append(problems, subject+"another cluster with the same brokerName: connect only that cluster under this name, or delete them")
		case !reports:
		case !l.inward:
			problems = append(problems, subject+fmt.Sprintf("the brokerName %q, and the other broker was renamed or is a copy of that broker: "+
				"connect to that broker under that name until they are empty, which can repeat newer messages, or delete them", l.former))
		case !out.hasSeenConnected(l.client, foreign[l]):
			problems = append(problems, subject+fmt.Sprintf("the brokerName %q, and this broker was renamed or is a copy of that broker: "+
				"run its duplex connector under that name until they are empty, which can repeat newer messages, or delete them at the other broker", l.former))
		}
	}
	for _, l := range slices.SortedFunc(maps.Keys(all), byClient) {
		owned, known := r.owner(l, r.connectors())
		mine, obstacle := false, ""
		if !owned && len(all[l]) > 0 {
			mine, obstacle = d.b.inherits(l, all[l], known)
		}
		if owned && len(all[l]) > 0 && r.seeksElsewhere(l, out.address) {
			owned, obstacle = false, "their connector "+l.connector+" cannot reach this broker at its own addresses: correct or remove that connector"
		}
		if problem := d.advance(ctx, l, all[l], mine); problem != "" {
			obstacle = problem
		}
		if obstacle != "" && reports {
			problems = append(problems, "the subscriptions of client id "+l.client+" cannot be drained: "+obstacle)
		}
		unread := out.unreadBacklog(l, all[l])
		if unread != "" && reports {
			problems = append(problems, "the receiving cluster was replaced, and the backlog of client id "+l.client+" for the topic "+unread+
				" waits for a subscriber there: subscribe again, or delete the bridge's subscription")
		}
		if !owned || d.drains[l] != nil || unread != "" {
			waiting = append(waiting, l)
		}
	}
	if id := d.answeringHalf(); id != "" {
		waiting = append(waiting, leftover{client: id, inward: true})
		problems = append(problems, "the other broker has subscriptions of client id "+id+" for this connector's topics: unless that broker has a connector "+
			"of the same name, ActiveMQ has left them, so forward their backlog with such a connector and then delete them")
	}
	d.b.reportLeftovers(strings.Join(problems, "; "))
	return waiting
}

// hasSeenConnected reports whether the target has announced a durable subscriber with a client ID and a mark during this
// connection.
func (f *flow) hasSeenConnected(client, mark string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, info := range f.mu.demands.subscribers {
		if info.ClientID == client && strings.Contains(info.SubscriptionName, mark) && !isListed(info) {
			return true
		}
	}
	return false
}

// unreadBacklog returns one of the stored topics of l whose adopted subscription waits for a subscriber, or "".
func (f *flow) unreadBacklog(l leftover, stored []message.Destination) (topic string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, s := range stored {
		if l.client == f.fromClient && slices.ContainsFunc(f.mu.demands.byName[protocolDestination(s)], func(d *demand) bool { return d.adopted && d.dormant }) {
			topic = max(topic, s.Name)
		}
	}
	return topic
}

// answeringHalf returns the client ID with which the remote broker has answered this duplex connector while ActiveMQ
// ran it, if subscriptions remain. They are not drained, because a connector of that broker can have the same ID.
func (d *drainer) answeringHalf() string {
	id := d.b.terms.Name + "_" + d.b.near.Name + inbound + "_" + d.flows[0].remote.Broker().BrokerName
	replaced := func(s *wire.ConsumerInfo) bool {
		if s == nil || s.Destination == nil {
			return false
		}
		return s.ClientID == id && d.b.terms.forwards(destination(s.Destination), true)
	}
	if slices.ContainsFunc(d.remote, replaced) {
		return id
	}
	return ""
}

// reportLeftovers records the problem of the drainer for the status, and logs a new one.
func (b *Bridge) reportLeftovers(problem string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if problem != "" && problem != b.mu.leftovers {
		b.near.Logger.Warn("A network connector cannot forward some messages", "connector", b.terms.Name, "url", b.far.URL, "error", problem)
	}
	b.mu.leftovers = problem
}

// advance makes the drain of a leftover run only while the leftover is the bridge's. It returns the drain's problem.
func (d *drainer) advance(ctx context.Context, l leftover, topics []message.Destination, mine bool) (problem string) {
	if dr := d.drains[l]; dr != nil {
		if !mine {
			dr.stop()
		}
		select {
		case err := <-dr.done:
			dr.stop()
			if delete(d.drains, l); err == nil {
				d.remote = slices.DeleteFunc(slices.Clone(d.remote), func(s *wire.ConsumerInfo) bool { return s != nil && s.ClientID == l.client })
			} else if mine {
				problem = digits.ReplaceAllString(err.Error(), "#")
			}
			return problem
		default:
		}
	} else if mine && d.b.near.registry.reserve(l) {
		dr = &drain{flow: newFlow(d.b.near, d.b.terms, l.inward), done: make(chan error, 1)}
		dr.flow.fromClient, dr.flow.drains, dr.flow.mu.empty = l.client, true, make(chan struct{})
		ctx, dr.stop = context.WithCancel(ctx)
		d.drains[l] = dr
		d.running.Go(func() {
			defer d.b.near.registry.release(l)
			dr.done <- d.b.runDrain(ctx, d.flows[0].address, dr.flow)
		})
	} else {
		return ""
	}
	replaced, f := d.b.collects(l.inward, topics), d.drains[l].flow
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.informed = replaced // no subscription is probed until then
	return f.mu.problem
}

// collects reports whether the bridge is connected, and has every subscription that it needs for some topics in one direction.
func (b *Bridge) collects(inward bool, topics []message.Destination) bool {
	b.mu.Lock()
	flows := b.mu.flows
	b.mu.Unlock()
	i := slices.IndexFunc(flows, func(f *flow) bool { return f.inward == inward })
	if i < 0 {
		return flows != nil
	}
	f := flows[i]
	f.mu.Lock()
	defer f.mu.Unlock()
	t := &f.mu.demands
	overlaps := func(name string) bool {
		return slices.ContainsFunc(topics, func(d message.Destination) bool { return wildcard.Overlap(d.Name, name) })
	}
	for s := range t.each() {
		requested := s.durable() && (s.wanted() || s.refused)
		if requested && s.lacksSubscription() && overlaps(s.info.Destination.Name) {
			return false
		}
	}
	if f.terms.DynamicOnly && !t.passive && t.neglectsOfflineSubscriber(overlaps) {
		return false
	}
	return f.isInformed() && t.complete
}

// neglectsOfflineSubscriber reports whether an offline subscriber has no subscription for a topic that matches. With
// dynamicOnly, such a subscriber gets no new one.
func (t *table) neglectsOfflineSubscriber(matches func(topic string) bool) bool {
	for s, info := range t.subscribers {
		if !isListed(info) || !t.reachable(info.BrokerPath) {
			continue
		}
		for dest := range t.destinations(info) {
			served := slices.ContainsFunc(t.covering(dest), func(d *demand) bool { return d.durables[s].info != nil })
			if !served && matches(dest.Name) {
				return true
			}
		}
	}
	return false
}

// runDrain runs the flow of a drain. It returns nil when all its subscriptions are deleted.
func (b *Bridge) runDrain(ctx context.Context, address string, f *flow) error {
	f.mu.Lock()
	empty := f.mu.empty
	f.mu.Unlock()
	dial, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	if err := b.login(dial, address, f); err != nil {
		return err
	}
	b.near.Logger.Info("Draining the durable subscriptions of a network connector that was renamed or changed", "connector", b.terms.Name, "broker", f.from.Broker().BrokerName, "client", f.fromClient)
	defer f.close()
	f.start()
	select {
	case <-empty:
		return nil
	case <-f.from.Over():
		return f.from.Err()
	case <-f.to.Over():
		return f.to.Err()
	case <-ctx.Done():
		if context.Cause(ctx) == errNotMaster {
			f.local.Break(errNotMaster)
		}
		return ctx.Err()
	}
}
