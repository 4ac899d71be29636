package migrate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/amqstore/content"
	"github.com/quorate/quorate/openwire/wire"
)

// open begins to consume a subscription with all that makes it the same one: a broker empties a
// subscription whose topic, selector or noLocal changes.
func (s *Subscription) open(ctx context.Context, conn *connection) (*consumer, error) {
	return conn.subscribe(ctx, &wire.ConsumerInfo{Destination: &wire.Destination{Kind: wire.TypeTopic, Name: s.Topic}, SubscriptionName: s.Name,
		BlankSubscription: s.Name == "", Selector: s.Selector, NoLocal: s.NoLocal, DispatchAsync: true})
}

// subscription moves what waits for a durable subscription, which comes into being at the new
// broker if it is not there. Nobody else reads it meanwhile, so the names of the messages are enough
// to know after an interruption what has arrived.
func (m *mover) moveSubscription(ctx context.Context, s *Subscription) error {
	from, to, err := m.connectBoth(ctx, s)
	if err != nil {
		return err
	}
	defer from.disconnect()
	defer to.disconnect()
	if err := m.records.refresh(ctx); err != nil {
		return err
	}
	if err := m.checkDefinition(ctx, s, to); err != nil {
		return err
	}
	target, err := s.open(ctx, to)
	if err != nil {
		return fmt.Errorf("at the new broker: %w", err)
	}
	r, err := s.open(ctx, from)
	if err != nil {
		return errors.Join(err, target.close(ctx))
	}
	r.batchLimit = m.batchLimit
	err = m.drain(ctx, s, r, &writer{conn: to, target: target})
	return errors.Join(err, r.close(ctx), target.close(ctx))
}

// errRedefined is returned for a subscription that the new broker would empty when it is opened.
var errRedefined = errors.New("the new broker has pending messages for a subscription of this name with another topic, selector or noLocal")

// sameAs returns errRedefined unless the subscription has the same definition at the new broker.
func (s *Subscription) checkSameDefinition(existing *Subscription) error {
	if s.Topic == existing.Topic && s.Selector == existing.Selector && s.NoLocal == existing.NoLocal {
		return nil
	}
	return fmt.Errorf("%w (%s of topic://%s): consume those messages or remove that subscription, and run this again", errRedefined, existing, existing.Topic)
}

// checkDefinition returns errRedefined if opening a subscription at the new broker would discard messages there.
func (m *mover) checkDefinition(ctx context.Context, s *Subscription, to *connection) error {
	existing := m.defined[[2]string{s.Client, s.Name}]
	if existing == nil || s.checkSameDefinition(existing) == nil {
		return nil
	}
	r, err := existing.open(ctx, to)
	if err != nil {
		return err
	}
	d, err := r.any(ctx)
	if err = errors.Join(err, r.close(ctx)); err != nil || d == nil {
		return err
	}
	return s.checkSameDefinition(existing)
}

// shared reports whether several MQTT or AMQP consumers share the subscription. Only a Quorate has those.
func (s *Subscription) isShared() bool {
	return strings.HasPrefix(s.Client, "$share/") || strings.HasPrefix(s.Client, "$share-live/")
}

// movable returns the plan's subscriptions that the new broker can hold, and notes the others unless they are empty.
func (m *mover) movable() []Subscription {
	return slices.DeleteFunc(slices.Clone(m.plan.Subscriptions), func(s Subscription) bool {
		if !s.isShared() || m.to.isQuorate() && !m.opt.asActiveMQ {
			return false
		}
		if !s.Counted || s.Messages > 0 {
			m.plan.Left = append(m.plan.Left, Left{s.place(), "ActiveMQ has no shared subscriptions: let its consumers empty it at the old broker"})
		}
		return true
	})
}

// undelivered notes the subscriptions that still have messages although the old broker delivered none, as during a redelivery delay.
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

// ofBridge reports whether a network connector has made the subscription.
func (s *Subscription) isBridge() bool { return strings.HasPrefix(s.Name, "NC-DS_") }

// both connects to both brokers under the client id of a subscription, unless its application has.
func (m *mover) connectBoth(ctx context.Context, s *Subscription) (from, to *connection, err error) {
	switch {
	case s.InUse:
		return nil, nil, fmt.Errorf("%w: stop its application, or have it connect to the new broker, and run this again", errInUse)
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

// place is what records call a subscription.
func (s *Subscription) place() string { return "topic://" + s.Topic + " for " + s.String() }

// drain moves batch by batch. What an interrupted command has sent and not acknowledged comes first,
// and is in the records that it left; they go when there is nothing more.
func (m *mover) drain(ctx context.Context, s *Subscription, r *consumer, w *writer) error {
	arrived, left := m.records.ids(func(place string) bool { return place == s.place() })
	for {
		b, err := r.nextBatch(ctx)
		if err != nil {
			return err
		}
		if len(b.messages) == 0 {
			return m.records.deleteFinished(ctx, r.conn, left)
		}
		fresh := slices.DeleteFunc(slices.Clone(b.messages), func(d *wire.MessageDispatch) bool {
			rec := arrived[messageKey(d)]
			if rec != nil {
				rec.matched = true
			}
			return rec != nil
		})
		if err := m.copyBatch(ctx, s, r, w, b, fresh); err != nil {
			return err
		}
	}
}

// copy sends what is fresh of a batch, and acknowledges all of it.
func (m *mover) copyBatch(ctx context.Context, s *Subscription, r *consumer, w *writer, b *batch, fresh []*wire.MessageDispatch) error {
	if err := m.checkImported(content.Target{Client: s.Client, Name: s.Name}, fresh); err != nil {
		return err
	}
	m.lastBatch = len(fresh)
	sent := &record{name: newBatchName(), from: r.conn.String(), place: s.place(), messages: len(fresh), ids: joinKeys(fresh)}
	if len(fresh) > 0 {
		if err := w.write(ctx, fresh, sent); err != nil {
			return err
		}
	}
	m.confirmed += len(b.messages)
	if err := m.afterStep("sent"); err != nil {
		return err
	}
	if err := r.commitAck(ctx, b.messages); err != nil {
		return err
	}
	if err := m.afterStep("committed"); err != nil {
		return err
	}
	m.count(s.place(), len(b.messages), b.bytes)
	if len(fresh) == 0 {
		return nil
	}
	return m.records.deleteNew(ctx, sent.name)
}
