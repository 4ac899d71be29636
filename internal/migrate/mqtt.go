package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/base/wording"
	"github.com/quorate/quorate/internal/broker/session"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/message/wildcard"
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

var errOtherQoS = &peer.Refused{Message: "its MQTT client has the same filter with another QoS at the new broker: consume and delete the outdated one, and run this again"}

// counterpart returns the subscription that the client of s has in its place at the new broker, or nil.
func (m *mover) counterpart(s *Subscription) *Subscription {
	if existing := m.defined[[2]string{s.Client, s.Name}]; existing != nil || !s.isMQTT() {
		return existing
	}
	return m.defined[[2]string{s.Client, session.OtherQoS(s.Name)}]
}

// checkMembers refuses a shared MQTT subscription until all its persistent members have joined it at the new broker.
// The last member to leave it there deletes it, with the messages that the absent ones await. atSource lists the members.
func (m *mover) checkMembers(ctx context.Context, s *Subscription, atSource func() ([]string, error)) error {
	const stay, remedy = "the members of an MQTT shared subscription do not move", "subscribe them at the new broker with persistent sessions, stop them, and run this again"
	if !s.isShared() || !strings.HasPrefix(s.Name, session.SharedNamePrefix) {
		return nil
	}
	if m.counterpart(s) == nil {
		return &peer.Refused{Message: stay + ": " + remedy}
	}
	absent, err := atSource()
	if err != nil {
		return err
	}
	joined, err := m.to.listMembers(ctx, s)
	if err != nil {
		return err
	}
	absent = slices.DeleteFunc(absent, func(client string) bool {
		_, found := slices.BinarySearch(joined, client)
		return found
	})
	if len(absent) > 0 {
		return &peer.Refused{Message: fmt.Sprintf("%s, and the new broker lacks %d of them, such as %q: %s", stay, len(absent), absent[0], remedy)}
	}
	return nil
}

// query returns Quorate's answer to a request, which is the text of a refusal; see answerMigration in package broker.
func (conn *connection) query(ctx context.Context, format string, args ...any) (answer string, err error) {
	temp, err := conn.createTemp(ctx, wire.TypeTempTopic)
	if err != nil {
		return "", err
	}
	_, err = conn.subscribe(ctx, &wire.ConsumerInfo{Destination: temp, SubscriptionName: fmt.Sprintf(format, args...)})
	refusal, refused := errors.AsType[*peer.Refused](err)
	if !refused {
		return "", cmp.Or(err, errors.New("the broker has accepted a durable subscription to a temporary topic"))
	}
	return refusal.Message, conn.Ask(ctx, &wire.DestinationInfo{ConnectionID: conn.ID(), Destination: temp, OperationType: wire.RemoveDestination})
}

// listMembers returns the sorted client ids of the persistent members of a shared MQTT subscription.
func (conn *connection) listMembers(ctx context.Context, s *Subscription) (all []string, err error) {
	for member := ""; ; all = append(all, member) {
		answer, err := conn.query(ctx, "member of %+q %+q after %+q", s.Client, s.Name, member)
		if err != nil {
			return nil, err
		}
		_, next, _ := strings.Cut(answer, wording.NextMember)
		if _, err := fmt.Sscanf(next, "%q", &member); err != nil {
			return nil, &peer.Refused{Message: fmt.Sprintf("%s does not list the members of an MQTT shared subscription (%s): upgrade that broker, and run this again", conn, answer)}
		}
		if member == "" {
			return all, nil
		}
	}
}

// keep suspends the expiry of the MQTT sessions that own a subscription at Quorate, or a queue if client is empty. It
// returns a refusal if the broker is about to delete that recipient.
func (conn *connection) keep(ctx context.Context, client, name string) error {
	if s := (Subscription{Client: client, Name: name}); !s.isMQTT() && !s.isShared() && !session.IsQueue(name) {
		return nil
	}
	answer, err := conn.query(ctx, "keep %+q %+q", client, name)
	if _, why, refused := strings.Cut(answer, wording.RecipientNotKept); refused && err == nil {
		return &peer.Refused{Message: "at the new broker: " + why}
	}
	return err
}

// keepRecipients calls keep and checkMembers, and fills m.unsafe with their refusals. It includes the excluded
// subscriptions and queues, because they can await a job.
func (m *mover) keepRecipients(ctx context.Context, state *brokerState) error {
	m.unsafe = map[[2]string]error{}
	if !m.to.isQuorate() {
		return nil
	}
	record := func(client, name string, err error) error {
		if _, refused := errors.AsType[*peer.Refused](err); refused {
			m.unsafe[[2]string{client, name}], err = err, nil
		}
		return err
	}
	for _, s := range m.plan.allSubscriptions {
		var kept error
		if k := m.counterpart(&s); k != nil {
			kept = m.to.keep(ctx, k.Client, k.Name)
		}
		joined := m.checkMembers(ctx, &s, func() ([]string, error) { return m.from.listMembers(ctx, &s) })
		if err := cmp.Or(record(s.Client, s.Name, kept), record(s.Client, s.Name, joined)); err != nil {
			return err
		}
	}
	for _, q := range m.plan.allQueues {
		if err := record("", q, m.to.keep(ctx, "", state.queueFor(q))); err != nil {
			return err
		}
	}
	return nil
}

// reportExchanges adds to Plan.Left the MQTT sessions with unfinished QoS 2 deliveries. Only the old broker can release them.
// Until then, a client may withhold such a message from its application, or drop a new one with its packet identifier.
func (m *mover) reportExchanges(ctx context.Context) error {
	if !m.from.isQuorate() {
		return nil
	}
	asked := map[string]bool{}
	ask := func(owner, place, client, name string) error {
		if asked[owner] || slices.ContainsFunc(m.plan.Left, func(l Left) bool { return l.Place == place }) {
			return nil
		}
		asked[owner] = true
		answer, err := m.from.query(ctx, "exchanges %+q %+q", client, name)
		switch _, n, known := strings.Cut(answer, wording.UnfinishedDeliveries); {
		case err != nil:
			return m.recordRefusal(place, err)
		case !known:
			m.warnOnce("the old broker does not report unfinished MQTT QoS 2 deliveries: connect each QoS 2 subscriber to it once more, before that client uses the new broker")
		case n != "0":
			m.plan.Left = append(m.plan.Left, Left{place, "its backlog has moved, but not the unfinished QoS 2 deliveries of its MQTT client: connect that client to the old broker once more " +
				"before it uses the new one, or delete its subscriptions there to give them up, and run this again"})
		}
		return nil
	}
	for _, s := range m.plan.Subscriptions {
		if s.isMQTT() {
			if err := ask(s.Client, s.place(), s.Client, s.Name); err != nil {
				return err
			}
		}
	}
	for _, q := range m.plan.Queues {
		if session.IsQueue(q.Name) {
			if err := ask(session.ClientOf(q.Name), "queue://"+q.Name, "", q.Name); err != nil {
				return err
			}
		}
	}
	return nil
}

// A memberLister is the content.Reader of a store that can have shared MQTT subscriptions.
type memberLister interface {
	// Members returns the client ids of the persistent members of a subscription.
	Members(client, name string) ([]string, error)
}

// checkStoredMembers is checkMembers for the current store.
func (im *importer) checkStoredMembers(ctx context.Context, s *Subscription) error {
	if im.options.Merge {
		return nil
	}
	err := im.checkMembers(ctx, s, func() ([]string, error) {
		if store, ok := im.store.Reader.(memberLister); ok {
			return store.Members(s.Client, s.Name)
		}
		return nil, nil
	})
	if _, refused := errors.AsType[*peer.Refused](err); refused {
		return fmt.Errorf("%w, or pass --merge and connect a member that consumes the whole backlog", err)
	}
	return err
}

// queueFor returns name, unless the broker has that queue of an MQTT session only with the other QoS.
func (a *brokerState) queueFor(name string) string {
	if other := session.OtherQoS(name); session.IsQueue(other) && !a.hasQueue(name) && a.hasQueue(other) {
		return other
	}
	return name
}

// escapedSessionQueue matches Quorate's queue for an MQTT client id with a slash or a comma. ActiveMQ does not escape
// these characters, so it would fill that queue and never deliver from it.
var escapedSessionQueue = regexp.MustCompile(`^Consumer\.[^.]*[\x{2024}\x{FE50}][^.]*:(AT_LEAST|EXACTLY)_ONCE\.VirtualTopic\.`)

// checkSessionQueue refuses a queue that its MQTT client would not read at the new broker, or would read beside another.
func (m *mover) checkSessionQueue(ctx context.Context, state *brokerState, name string) error {
	if err := m.unsafe[[2]string{"", name}]; err != nil {
		return err
	}
	if !m.to.isQuorate() && escapedSessionQueue.MatchString(name) {
		return &peer.Refused{Message: "ActiveMQ's virtual topics do not serve an MQTT client whose id has a slash or a comma: " +
			"let that client empty the queue at the old broker, delete the queue, and run this again"}
	}
	if other := state.queueFor(name); other != name && !slices.Contains(m.plan.allQueues, other) {
		return errOtherQoS
	}
	if !m.to.isQuorate() && session.IsQueue(session.OtherQoS(name)) {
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
	// A client can still change its QoS later.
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
	switch topic, existing := strings.ReplaceAll(session.SwapSeparators(filter), ",", smallComma), m.counterpart(&s); {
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
	info := s.consumerInfo(conn)
	info.Exclusive = true // makes the broker keep the subscription, or refuse one that it is about to delete
	if w.target, err = conn.subscribe(ctx, info); err != nil {
		return nil, err
	}
	m.defined[[2]string{s.Client, s.Name}] = &s
	return w, nil
}
