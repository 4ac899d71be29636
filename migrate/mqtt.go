package migrate

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/session"
	"github.com/quorate/quorate/internal/wildcard"
	"github.com/quorate/quorate/openwire/peer"
	"github.com/quorate/quorate/openwire/wire"
)

// An MQTT client identifies a subscription by its filter. The brokers add a QoS to the name, and derive the topic in
// different ways. A backlog must join the subscription that its client uses at the new broker, or stay.

// isMQTT reports whether an MQTT client owns the subscription. Such a client resumes any definition at Quorate, and never
// has noLocal at ActiveMQ.
func (s *Subscription) isMQTT() bool {
	return strings.HasPrefix(s.Name, "AT_LEAST_ONCE:") || strings.HasPrefix(s.Name, "EXACTLY_ONCE:")
}

// smallComma replaces the comma of an MQTT filter in Quorate's names.
const smallComma = "\uFE50"

var (
	filterToTopic = strings.NewReplacer("/", ".", ".", "/", "+", "*", "*", "+", "#", ">", ">", "#", ",", smallComma)
	sessionQueue  = regexp.MustCompile(`^(Consumer\.[^.]*:)(AT_LEAST_ONCE|EXACTLY_ONCE)(\.VirtualTopic\..*)`)
	otherQoS      = map[string]string{"AT_LEAST_ONCE": "EXACTLY_ONCE", "EXACTLY_ONCE": "AT_LEAST_ONCE"}
)

var errOtherQoS = &peer.Refused{Message: "its MQTT client has the same filter with another QoS at the new broker: consume and delete the outdated one, and run this again"}

// counterpart returns the subscription that the client of s has in its place at the new broker, or nil.
func (m *mover) counterpart(s *Subscription) *Subscription {
	if existing := m.defined[[2]string{s.Client, s.Name}]; existing != nil || !s.isMQTT() {
		return existing
	}
	qos, filter, _ := strings.Cut(s.Name, ":")
	return m.defined[[2]string{s.Client, otherQoS[qos] + ":" + filter}]
}

// lacksMembers reports whether s is a shared MQTT subscription that no client has joined at the new broker. The first
// client to leave it there would delete it.
func (m *mover) lacksMembers(s *Subscription) bool {
	return s.isShared() && strings.HasPrefix(s.Name, session.SharedNamePrefix) && m.counterpart(s) == nil
}

const (
	membersStay      = "the members of an MQTT shared subscription do not move"
	subscribeMembers = "subscribe them at the new broker with persistent sessions, stop them, and run this again"
)

// queueFor returns name, unless the broker has that queue of an MQTT session only with the other QoS.
func (a *brokerState) queueFor(name string) string {
	if parts := sessionQueue.FindStringSubmatch(name); parts != nil && !a.hasQueue(name) {
		if other := parts[1] + otherQoS[parts[2]] + parts[3]; a.hasQueue(other) {
			return other
		}
	}
	return name
}

// escapedSessionQueue matches Quorate's queue for an MQTT client id with a slash or a comma. ActiveMQ does not escape
// these characters, so it would fill that queue and never deliver from it.
var escapedSessionQueue = regexp.MustCompile(`^Consumer\.[^.]*[\x{2024}\x{FE50}][^.]*:(AT_LEAST|EXACTLY)_ONCE\.VirtualTopic\.`)

// checkSessionQueue refuses a queue that its MQTT client would not read at the new broker, or would read beside another.
func (m *mover) checkSessionQueue(ctx context.Context, state *brokerState, name string) error {
	if !m.to.isQuorate() && escapedSessionQueue.MatchString(name) {
		return &peer.Refused{Message: "ActiveMQ's virtual topics do not serve an MQTT client whose id has a slash or a comma: " +
			"let that client empty the queue at the old broker, delete the queue, and run this again"}
	}
	if other := state.queueFor(name); other != name && !slices.Contains(m.plan.allQueues, other) {
		return errOtherQoS
	}
	if !m.to.isQuorate() && sessionQueue.MatchString(name) {
		return m.checkQoS(ctx, "", name)
	}
	return nil
}

// checkQoS refuses the rollback of an MQTT subscription whose name does not show the QoS of its client. Quorate keeps the
// name when the QoS changes. client is empty for a queue. An empty subscription counts too, because it collects a backlog.
func (m *mover) checkQoS(ctx context.Context, client, name string) error {
	if m.changedQoS == nil && m.from.isQuorate() {
		seen := &brokerState{changedQoS: map[[2]string]bool{}}
		if _, err := m.opt.listDurables(ctx, seen); err != nil {
			return err
		}
		m.changedQoS = seen.changedQoS
	}
	if m.changedQoS[[2]string{client, name}] {
		return &peer.Refused{Message: "its MQTT client has changed its QoS, so ActiveMQ would discard its messages: " +
			"let that client consume them and unsubscribe at the old broker, then subscribe at the new broker, and run this again"}
	}
	// Release 0.3 reports no change, and a client can change its QoS later.
	m.warnOnce("ActiveMQ discards an MQTT backlog if its client subscribes with another QoS than the name shows (AT_LEAST_ONCE is 1, EXACTLY_ONCE is 2): " +
		"let a client that has changed its QoS consume the backlog with the former one")
	return nil
}

// openAtQuorate returns a writer for s at a new Quorate broker. ActiveMQ shortens and splits MQTT filters and published
// topics alike. Quorate does neither, so the client also needs its whole filter.
func (m *mover) openAtQuorate(ctx context.Context, conn *connection, s Subscription) (_ *writer, err error) {
	if err := m.checkDefinition(&s); err != nil {
		return nil, err
	}
	w := &writer{conn: conn}
	_, filter, _ := strings.Cut(s.Name, ":")
	switch topic, existing := filterToTopic.Replace(filter), m.counterpart(&s); {
	case !s.isMQTT():
	case existing != nil:
		if before, after, ok := strings.Cut(existing.Topic, s.Topic); ok && !isList(existing.Topic) && !wildcard.IsPattern(after) {
			w.prefix, w.suffix = before, after
		}
		s = *existing
	case isList(filter): // the client's next connection would add the same subscription
		whole, err := m.openAtQuorate(ctx, conn, Subscription{Client: s.Client, Name: strings.ReplaceAll(s.Name, ",", smallComma), Topic: topic})
		if err == nil {
			err = whole.close(ctx)
		}
		if err != nil {
			return nil, err
		}
	case topic == s.Topic || activeMQName(topic) != wire.TrimName(s.Topic):
	case topic == strings.TrimSpace(topic) && s.Topic == strings.TrimSpace(s.Topic):
		s.Topic += "," + topic
	default: // a list cannot hold this name
		return nil, &peer.Refused{Message: "ActiveMQ ignores the outer spaces of its filter, but at Quorate they must match the published topic: " +
			"let its client subscribe once at the new broker and stop it, or keep the trimmed topic with 'quorate subscription create', and run this again"}
	}
	if w.target, err = s.open(ctx, conn); err != nil {
		return nil, err
	}
	m.defined[[2]string{s.Client, s.Name}] = &s
	return w, nil
}
