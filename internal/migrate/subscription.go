package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/wording"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

// open starts a consumer of the durable subscription. It passes the complete definition, because a
// broker discards the messages of a subscription whose topic, selector or noLocal flag changes.
//
// With synchronous dispatch, ActiveMQ delivers before it confirms an acknowledgement. Otherwise pullOne could
// reopen the consumer while a message is in transit, and so cause a replay.
func (s *Subscription) open(ctx context.Context, conn *connection) (*consumer, error) {
	if !conn.isQuorate() && wire.TrimName(s.Topic) != s.Topic { // the client has subscribed to "a ?b", and ActiveMQ would now trim "a "
		return nil, &peer.Refused{Message: "its topic ends with a space, so ActiveMQ would discard its messages: let its application consume them and unsubscribe, and run this again"}
	}
	return conn.subscribe(ctx, s.consumerInfo(conn))
}

func (s *Subscription) consumerInfo(conn *connection) *wire.ConsumerInfo {
	return &wire.ConsumerInfo{Destination: &wire.Destination{Kind: wire.TypeTopic, Name: s.Topic}, SubscriptionName: s.Name,
		BlankSubscription: s.Name == "", Selector: s.Selector, NoLocal: s.NoLocal, DispatchAsync: conn.isQuorate()}
}

// moveSubscription moves the pending messages of a durable subscription, and creates the
// subscription at the new broker if necessary. It needs no XA branch, because the subscription has
// no other consumer during the move. After an interruption, a record of the message ids is enough
// to determine which messages have arrived.
func (m *mover) moveSubscription(ctx context.Context, s *Subscription) error {
	from, to, err := m.connectBoth(ctx, s)
	if err != nil {
		return err
	}
	defer from.disconnect()
	defer to.disconnect()
	if err := m.records.refresh(ctx); err != nil { // only now has the connection of an interrupted run ended
		return err
	}
	if err := m.opt.checkUnchanged(ctx, s); err != nil {
		return err
	}
	if from.mayUseLevelDB() {
		m.warnOfNoLocal(s)
	}
	w, err := m.openAtQuorate(ctx, to, *s)
	if err != nil {
		if isEnding(err) {
			m.unsafe[[2]string{s.Client, s.Name}] = err
		}
		return fmt.Errorf("at the new broker: %w", err)
	}
	r, err := s.open(ctx, from)
	if err != nil {
		return errors.Join(err, w.close(ctx))
	}
	r.batchLimit, w.resent = m.batchLimit, m.bridged
	err = m.drain(ctx, s, r, w)
	return errors.Join(err, r.close(ctx), w.close(ctx))
}

// hasMoved reports whether a subscription has nothing left to move, and must not be opened at the new broker because its
// application is connected there or has changed it.
func (m *mover) hasMoved(ctx context.Context, s *Subscription) (bool, error) {
	existing := m.counterpart(s)
	if existing == nil || s.InUse {
		return false, nil
	}
	differs := m.checkDefinition(s) != nil
	if !differs && !m.busy[[2]string{s.Client, existing.Name}] {
		return false, nil
	}
	if err := m.records.refresh(ctx); err != nil {
		return false, err
	}
	for _, r := range m.records.byName {
		if r.place == s.place() && !r.guardsReplay() || strings.HasPrefix(r.place, groupPrefix) && r.mayConcern(s) {
			return false, nil // a move was interrupted
		}
	}
	if pending, err := m.hasBacklog(ctx, s); err != nil || pending {
		return false, err
	}
	if differs {
		m.warnOfDefinition(s)
	}
	return true, nil
}

func (m *mover) warnOfDefinition(s *Subscription) {
	m.warnOnce("the subscription %s has another topic, selector, noLocal or QoS at the new broker, and is left unchanged: if that definition is outdated, delete it there, and run this again", s)
}

// mayUseLevelDB reports whether the broker is an ActiveMQ before 5.17.
func (conn *connection) mayUseLevelDB() bool {
	return !conn.isQuorate() && conn.Offered().ProviderVersion < "5.17"
}

// mayHideBacklog reports whether the broker is known to stop delivering the stored messages of a subscription like s.
// ActiveMQ 5.15 does so after a restart with LevelDB, and after a crash with KahaDB.
func (conn *connection) mayHideBacklog(s *Subscription) bool {
	return conn.mayUseLevelDB() && strings.TrimSpace(s.Selector) != ""
}

// warnOfSelector warns if the new broker may hide the backlog of s.
func (m *mover) warnOfSelector(s *Subscription) {
	if m.to.mayHideBacklog(s) {
		m.warnOnce("the subscription %s has a selector, so ActiveMQ before 5.17 can hide its backlog after a restart with LevelDB or a crash with KahaDB: let its application consume the backlog before ActiveMQ stops", s)
	}
}

// warnOfNoLocal warns of a definition that may be incomplete. With LevelDB, ActiveMQ neither stores nor compares noLocal.
func (m *mover) warnOfNoLocal(s *Subscription) {
	if !s.NoLocal && !s.isMQTT() && !s.isBridge() {
		m.warnOnce("LevelDB, and KahaDB before 5.12, do not store noLocal, so a durable subscriber from such a store loses its backlog if it connects with noLocal: let it first consume the backlog without that flag")
	}
}

// errRedefined is returned for a subscription that the new broker would empty when it is opened.
var errRedefined = errors.New("the new broker has a subscription of this name with another topic, selector or noLocal")

// checkSameDefinition returns errRedefined unless the existing subscription at the new broker has
// the same definition.
func (s *Subscription) checkSameDefinition(existing *Subscription) error {
	if slices.Equal(s.topics(), existing.topics()) && s.Selector == existing.Selector && (s.NoLocal == existing.NoLocal || s.isMQTT()) {
		return nil
	}
	return fmt.Errorf("%w (%s of topic://%s): consume its messages and remove it, or consume the backlog at the old broker, and run this again", errRedefined, existing, existing.Topic)
}

// topics returns the parts of s.Topic in a form that is the same for both brokers.
func (s *Subscription) topics() []string {
	parts, _ := message.Destination{Kind: message.Topic, Name: s.Topic}.Split() // a broker has accepted the list
	var names []string
	for _, d := range parts {
		names = append(names, wildcard.SingleTail(activeMQName(d.Name)))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// checkDefinition returns errRedefined if the new broker has s with another definition. Its application would discard
// the moved messages when it reconnects.
func (m *mover) checkDefinition(s *Subscription) error {
	existing := m.counterpart(s)
	if existing == nil {
		return nil
	}
	if existing.Name != s.Name && (!m.to.isQuorate() || m.opt.asActiveMQ) {
		return errOtherQoS
	}
	return s.checkSameDefinition(existing)
}

// longList is the number of subscriptions above which checkUnchanged reuses a recent list.
const longList = 200

// checkUnchanged returns errInUse if the application has changed or deleted s at the old broker since the survey.
// Opening s would undo that. The caller holds the client id. A long list is read for at most a fifth of the time.
func (o *Options) checkUnchanged(ctx context.Context, s *Subscription) (err error) {
	if began := time.Now(); len(o.current) <= longList || began.After(o.currentUntil) {
		if o.current, err = o.listDurables(ctx, &brokerState{}); err != nil {
			return err
		}
		o.currentUntil = time.Now().Add(4 * time.Since(began))
	}
	i := slices.IndexFunc(o.current, func(k Subscription) bool { return k.Client == s.Client && k.Name == s.Name })
	if i < 0 || s.checkSameDefinition(&o.current[i]) != nil {
		return fmt.Errorf("%w: its application has just changed it, so run this again", errInUse)
	}
	return nil
}

// isShared reports whether several MQTT or AMQP consumers share the subscription. Only Quorate has
// shared subscriptions.
func (s *Subscription) isShared() bool {
	return strings.HasPrefix(s.Client, "$share/") || strings.HasPrefix(s.Client, "$share-live/")
}

// movable returns the plan's subscriptions that the new broker supports. It adds the others to
// Plan.Left unless they are empty.
func (m *mover) movable() []Subscription {
	return slices.DeleteFunc(slices.Clone(m.plan.Subscriptions), func(s Subscription) bool {
		why := "ActiveMQ has no shared subscriptions"
		switch unjoined := m.unsafe[[2]string{s.Client, s.Name}]; {
		case !s.isShared():
			return false
		case !m.to.isQuorate() || m.opt.asActiveMQ:
		case unjoined == nil:
			return false
		default:
			why = unjoined.Error()
		}
		if !s.Counted || s.Messages > 0 {
			m.plan.Left = append(m.plan.Left, Left{s.place(), "let its consumers empty it at the old broker, because " + why})
		} else {
			m.warnOnce("subscribe the consumers of the empty shared subscription %s at the new broker before producers start, because %s", &s, why)
		}
		return true
	})
}

// reportUndelivered adds to Plan.Left the subscriptions that have pending messages although the old
// broker delivered none. This happens during a redelivery delay.
func (m *mover) reportUndelivered(ctx context.Context) error {
	if !m.from.isQuorate() || len(m.plan.Subscriptions) == 0 {
		return nil
	}
	all, err := m.opt.listDurables(ctx, &brokerState{})
	for _, s := range all {
		if s.Messages > 0 && !s.isBridge() && !slices.ContainsFunc(m.plan.Left, func(left Left) bool { return left.Place == s.place() }) {
			m.plan.Left = append(m.plan.Left, Left{s.place(), fmt.Sprintf("%d messages cannot be delivered yet, for example because of a redelivery delay: run this again later", s.Messages)})
		}
	}
	return err
}

// bridgePrefix precedes the names of a broker and a topic in the name of a bridge's subscription.
const bridgePrefix = "NC-DS_"

// isBridge reports whether a network connector created the subscription.
func (s *Subscription) isBridge() bool { return strings.HasPrefix(s.Name, bridgePrefix) }

// connectBoth connects to both brokers with the client id of a subscription. It returns errInUse if
// the subscription's application is connected to either broker.
func (m *mover) connectBoth(ctx context.Context, s *Subscription) (from, to *connection, err error) {
	switch {
	case s.InUse:
		return nil, nil, fmt.Errorf("%w: stop its application and run this again", errInUse)
	case m.busy[[2]string{s.Client, s.Name}]:
		return nil, nil, fmt.Errorf("%w at the new broker: stop its application and run this again", errInUse)
	}
	if from, err = m.connectAs(ctx, &m.opt.From, s.Client); err != nil {
		return nil, nil, err
	}
	if to, err = m.connectAs(ctx, &m.opt.To, s.Client); err != nil {
		from.disconnect()
	}
	return from, to, err
}

// place returns the name of the subscription in records and reports. Brokers store this text, so it
// must not change.
func (s *Subscription) place() string { return "topic://" + s.Topic + " for " + s.String() }

// drain moves the messages of a subscription in batches. An interrupted run may have sent messages
// to the new broker without acknowledging them at the old broker. The old broker delivers those
// messages first, and drain does not send them again, because the records of that run list them.
// A record is deleted when its messages are acknowledged, and retired when the subscription looks empty.
func (m *mover) drain(ctx context.Context, s *Subscription, r *consumer, w *writer) error {
	arrived, left := m.records.ids(func(place string) bool { return place == s.place() })
	var guard *replayGuard
	if !r.conn.isQuorate() {
		guard = &replayGuard{records: m.records, restored: arrived, seen: map[string]bool{}}
	}
	for {
		b, err := r.nextBatch(ctx)
		if err != nil {
			return err
		}
		if len(b.messages) == 0 {
			return cmp.Or(guard.forget(ctx, 0), m.retire(ctx, recordsFrom(r.conn, left)))
		}
		replay := guard.cut(b)
		if len(b.messages) == 0 {
			return replay
		}
		fresh := slices.DeleteFunc(slices.Clone(b.messages), func(d *wire.MessageDispatch) bool {
			return matchRecords(arrived[copyKey(d)], d) || matchRecords(arrived[messageKey(d)], d)
		})
		if err := m.copyBatch(ctx, s, r, w, guard, b, fresh); err != nil {
			return err
		}
		done := acknowledgedRecords(arrived, b)
		left = slices.DeleteFunc(left, func(r *record) bool { return slices.Contains(done, r) })
		if err := cmp.Or(m.records.delete(ctx, done...), replay); err != nil {
			return err
		}
	}
}

// acknowledgedRecords returns the records of earlier runs whose last messages the old broker has removed with b.
func acknowledgedRecords(arrived map[string][]*record, b *batch) (done []*record) {
	for _, d := range b.messages {
		for _, r := range slices.Compact(slices.Clone(arrived[copyKey(d)])) {
			if !r.proves(d) {
				continue
			}
			if r.acknowledged++; r.acknowledged == r.messages {
				done = append(done, r)
			}
		}
	}
	return done
}

// copyBatch sends fresh, the messages of b that have not arrived yet, to the new broker. It then
// acknowledges the whole batch at the old broker.
func (m *mover) copyBatch(ctx context.Context, s *Subscription, r *consumer, w *writer, guard *replayGuard, b *batch, fresh []*wire.MessageDispatch) error {
	target := content.Target{Client: s.Client, Name: s.Name}
	if err := m.checkImported(target, fresh); err != nil {
		return err
	}
	m.lastBatch = len(fresh)
	sent := &record{name: newBatchName(), from: r.conn.String(), place: s.place(), messages: len(fresh), ids: joinKeys(fresh, copyKey)}
	if !r.conn.isQuorate() {
		sent.ids += arrivalLine(target, fresh)
	}
	sent.ids += checksumLine(fresh)
	if len(fresh) > 0 {
		if err := w.write(ctx, fresh, sent); err != nil {
			if refusedWith(err, wording.OtherSubscription) { // ActiveMQ keeps a virtual topic that the subscriber has left
				err = fmt.Errorf("%w: let its application consume its messages at the old broker, stop the application, and run this again", err)
			}
			return err
		}
	}
	m.confirmed += len(b.messages)
	ctx, done := withBatchGrace(ctx)
	defer done()
	if err := m.afterStep("sent"); err != nil {
		return err
	}
	if err := r.commitAck(ctx, b.messages); err != nil {
		return err
	}
	if err := m.afterStep("committed"); err != nil {
		return err
	}
	m.countBatch(s.place(), b)
	if err := guard.remember(ctx, sent, b); err != nil || len(fresh) == 0 {
		return err
	}
	return m.records.deleteNew(ctx, sent.name)
}
