package migrate

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// ActiveMQ stores a durable subscription with each topic that it is attached to. A subscription to a wildcard or a
// list creates none of its topics, and is lost at a restart if none exists. Without keepDurableSubsActive, it is
// attached to a new topic only when it is open. A message therefore leaves the old broker only after ActiveMQ has
// confirmed that its topic exists and is readable, and has then opened the subscription.

// placeholderSegment replaces the wildcards in the name of a topic that exists only to store a subscription.
const placeholderSegment = "QuorateMigration"

// spansTopics reports whether the subscription has a wildcard or a list.
func (s *Subscription) spansTopics() bool { return strings.ContainsAny(s.Topic, "*>,") }

// needsOwner reports whether only the subscription's application may create it at ActiveMQ. ActiveMQ attaches a wildcard
// subscription to the topics that its creator may read, and does not check them again when another user opens it.
func (m *mover) needsOwner(s *Subscription) bool {
	return strings.ContainsAny(s.Topic, "*>") && m.opt.To.hasLogin()
}

// warnOfUnreadTopics warns of a subscription that its owner has created at ActiveMQ. No request shows the topics that
// ActiveMQ has omitted from it. A test message would reach applications, and wait behind a backlog.
func (m *mover) warnOfUnreadTopics(s *Subscription) {
	if m.needsOwner(s) {
		m.warnOnce("ActiveMQ drops the messages for the subscription %s from any topic that its application could not read there when it subscribed, "+
			"and this command cannot detect that: compare its permissions for topic://%s at both brokers", s, s.Topic)
	}
}

// checkWildcards returns a refusal if the new broker lacks a subscription that needs its owner. It first creates the
// subscription's topics, because ActiveMQ attaches a later topic without checking the subscriber's permissions.
func (m *mover) checkWildcards(ctx context.Context, streams []*stream) error {
	missing := slices.DeleteFunc(slices.Clone(streams), func(s *stream) bool { return s.found != nil || !m.needsOwner(s.sub) })
	if len(missing) == 0 {
		return nil
	}
	topics := slices.DeleteFunc(slices.Clone(m.plan.topics), func(name string) bool {
		_, exists := slices.BinarySearch(m.topics, name)
		return exists || !slices.ContainsFunc(missing, func(s *stream) bool { return topicsOverlap(s.sub.Topic, name) })
	})
	if err := m.to.createTopics(ctx, topics); err != nil {
		return err
	}
	var names []string
	for _, s := range missing {
		names = append(names, s.sub.String())
	}
	return &peer.Refused{Message: fmt.Sprintf("a wildcard subscription that this command creates at ActiveMQ would get topics that its application may not read: "+
		"let the applications of these subscriptions subscribe once at the new broker, stop them, and run this again. "+
		"First permit them to read the same topics as at the old broker, or ActiveMQ drops those messages: %s", strings.Join(names, ", "))}
}

// touch opens and closes the subscription without receiving a message.
func (s *Subscription) touch(ctx context.Context, conn *connection) error {
	r, err := s.open(ctx, conn)
	if err != nil {
		return err
	}
	return r.close(ctx)
}

// createTopics creates topics, and returns a refusal unless the user may read them. For a wildcard subscription,
// ActiveMQ would skip a forbidden topic silently.
func (conn *connection) createTopics(ctx context.Context, names []string) error {
	for _, name := range names {
		d := &wire.Destination{Kind: wire.TypeTopic, Name: name}
		r, err := conn.subscribe(ctx, &wire.ConsumerInfo{Destination: d, Selector: "FALSE", BrokerPath: conn.distantPath()})
		if err == nil {
			err = r.close(ctx)
		}
		if err == nil && (!conn.isQuorate() || !wildcard.IsPattern(name)) { // only ActiveMQ has topics with a literal wildcard
			err = conn.Ask(ctx, &wire.DestinationInfo{ConnectionID: conn.ID(), Destination: d})
		}
		if err != nil {
			return fmt.Errorf("create and read topic://%s at the new broker: %w", name, err)
		}
	}
	return nil
}

// attach attaches the subscription to those of the topics that it matches, if it exists at the new broker.
func (s *stream) attach(ctx context.Context, topics []string) error {
	if !s.exists || !s.sub.spansTopics() {
		return nil
	}
	topics = slices.DeleteFunc(slices.Clone(topics), func(name string) bool { return s.attached[name] || !topicsOverlap(s.sub.Topic, name) })
	if len(topics) == 0 {
		return nil
	}
	if err := s.to.createTopics(ctx, topics); err != nil {
		return err
	}
	if err := s.definition().touch(ctx, s.to); err != nil {
		return err
	}
	for _, name := range topics {
		s.attached[name] = true
	}
	return nil
}

// attachBatch attaches the subscriptions to the topics of a batch.
func attachBatch(ctx context.Context, streams []*stream, b *batch) error {
	var topics []string
	for _, d := range b.messages {
		topics = append(topics, topicsOf(d)...)
	}
	slices.Sort(topics)
	topics = slices.Compact(topics)
	for _, s := range streams {
		if err := s.attach(ctx, topics); err != nil {
			return err
		}
	}
	return nil
}

// persist creates the subscription, and attaches each part of its list to one topic, so that it survives a restart
// even without messages. existing holds the topics of the new broker.
func (s *stream) persist(ctx context.Context, existing []string) error {
	if err := s.create(ctx); err != nil || !s.sub.spansTopics() {
		return err
	}
	known := append(slices.Sorted(maps.Keys(s.attached)), existing...)
	topics := s.sub.topics()
	for i, pattern := range topics {
		topics[i] = topicFor(pattern, known)
	}
	return s.attach(ctx, topics)
}

// topicFor returns the first known topic that matches every segment of a pattern, or else a new name that does.
func topicFor(pattern string, known []string) string {
	segments := strings.Split(pattern, ".")
	for _, name := range known {
		if wildcard.Match(pattern, name) && strings.Count(name, ".") >= len(segments)-1 {
			return name
		}
	}
	for i, segment := range segments {
		if wildcard.IsPattern(segment) {
			segments[i] = placeholderSegment
		}
	}
	return strings.Join(segments, ".")
}

// topics returns the sorted names of the applications' topics.
func (a *brokerState) topics() (names []string) {
	for d := range a.destinations {
		if d.Kind == wire.TypeTopic && !isInternal(d) && !isList(d.Name) && !wildcard.IsPattern(d.Name) {
			names = append(names, d.Name)
		}
	}
	slices.Sort(names)
	return names
}

// attachJobs attaches the moved subscriptions, and those of bridges, to the topics that the jobs will reach at ActiveMQ.
func (m *mover) attachJobs(ctx context.Context, jobs []*job) error {
	all := m.spanningBridges()
	for _, s := range m.plan.allSubscriptions {
		if k := m.counterpart(&s); k != nil && k.spansTopics() && !k.isBridge() {
			all = append(all, k)
		}
	}
	if len(all) == 0 || m.to.isQuorate() && !m.opt.asActiveMQ {
		return nil
	}
	topics, err := m.topicsOfJobs(ctx, jobs)
	if err != nil {
		return err
	}
	for _, s := range all {
		if slices.ContainsFunc(topics, func(name string) bool { return topicsOverlap(s.Topic, name) }) {
			m.warnOfUnreadTopics(s)
		}
	}
	return m.attachAll(ctx, all, topics)
}

// spanningBridges returns the subscriptions of ActiveMQ's bridges that have a wildcard or a list.
func (m *mover) spanningBridges() []*Subscription {
	return slices.DeleteFunc(slices.Collect(maps.Values(m.defined)), func(s *Subscription) bool {
		return m.to.isQuorate() || !s.isBridge() || !s.spansTopics()
	})
}

// attachAll attaches subscriptions of the new broker to those of the topics that they match.
func (m *mover) attachAll(ctx context.Context, all []*Subscription, topics []string) error {
	topics = slices.DeleteFunc(slices.Clone(topics), func(name string) bool {
		return !slices.ContainsFunc(all, func(s *Subscription) bool { return topicsOverlap(s.Topic, name) })
	})
	if len(topics) == 0 {
		return nil
	}
	if err := m.to.createTopics(ctx, topics); err != nil {
		return err
	}
	state, err := m.to.readAdvisories(ctx) // a subscription that is open now is attached
	if err != nil {
		return err
	}
	target := &Options{From: m.opt.To}
	for _, s := range all {
		open := state.durables[[2]string{s.Client, s.Name}] || slices.Contains(state.bridgeClients, s.Client)
		if open || !slices.ContainsFunc(topics, func(name string) bool { return topicsOverlap(s.Topic, name) }) {
			continue
		}
		conn, err := m.connectAs(ctx, &m.opt.To, s.Client)
		if err == nil {
			if err = target.checkUnchanged(ctx, s); err == nil {
				err = s.touch(ctx, conn)
			}
			conn.disconnect()
		}
		if err != nil {
			return fmt.Errorf("attach the subscription %s to their topics at the new broker: %w", s, err)
		}
	}
	return nil
}

// topicsOfJobs returns the topics of the jobs, and those to which the new broker forwards their messages.
func (m *mover) topicsOfJobs(ctx context.Context, jobs []*job) (_ []string, err error) {
	defer func() { err = errors.Join(err, m.prober.pause(ctx)) }()
	reached := newBrokerState()
	for _, j := range jobs {
		for _, d := range partsOf(j.listed.OriginalDestination) {
			if reached.destinations[d] = true; m.prober.enabled {
				r, err := m.routeOf(ctx, &writer{conn: m.to}, d, j.listed)
				if err != nil {
					return nil, err
				}
				maps.Copy(reached.destinations, r.copies)
			}
		}
	}
	return reached.topics(), nil
}
