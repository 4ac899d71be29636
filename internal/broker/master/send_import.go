package master

import (
	"github.com/quorate/quorate/internal/base/wording"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
)

// A migration, an import or a salvage sends messages straight into one queue or durable subscription.

func (c *localConn) SendTo(sub broker.Subscription, m *message.Message, failed uint32, in broker.Tx, done func(error)) error {
	to, tx := sub.(*subscription), transactionOf(in)
	if err := c.auth().mayImport(m.Destination); err != nil {
		return err
	}
	box := to.storedMailbox()
	switch {
	case !c.is(to.conn) || box == nil:
		return broker.Errorf(broker.KindInvalidDestination, "send", "%s is not a single queue or a durable subscription of this connection", to.spec.Destination)
	case !box.matchesImport(m):
		return broker.Errorf(broker.KindInvalidDestination, "send", "a message to %s "+wording.OtherSubscription+" of %s", m.Destination, to.spec.Destination)
	}
	if err := c.keepForBatch(box, tx); err != nil {
		return err
	}
	kind := importedSend
	if textProperty(m, message.ReachedProperty) == message.ReachedUnknown {
		kind = unrecordedImport
	}
	return c.sendTo(outgoing{msg: m, only: box, kind: kind, failed: failures{count: failed}}, tx, done)
}

// matchesImport reports whether the destination of m leads to the queue or durable subscription.
func (b *mailbox) matchesImport(m *message.Message) bool {
	if b.durable == nil {
		return b.dest == m.Destination
	}
	return b.subscribesToAny(m.Destination) || len(b.topicsOf(withoutReached(m))) > 0
}

// storedMailbox returns the subscription's mailbox if it has exactly one and that mailbox is in the
// store. Otherwise it returns nil.
func (s *subscription) storedMailbox() *mailbox {
	if s.browser != nil {
		return s.browser.at.Load()
	}
	s.Mu.Lock()
	defer s.Mu.Unlock()
	if len(s.sources) != 1 || s.sources[0].box.id == 0 {
		return nil
	}
	return s.sources[0].box
}

// routeToOnly routes a message that goes to the mailbox s.only and nowhere else.
func (s *outgoing) routeToOnly(op string) error {
	if s.only.removed.Load() {
		return broker.Errorf(broker.KindInvalidDestination, op, "%s was deleted", s.only.dest)
	}
	if s.only.durable != nil {
		s.msg = withReached(s.msg, s.only.importedTopics(s.msg, s.kind == unrecordedImport)...)
	}
	s.only.baseLane()
	s.boxes, s.topics, s.stored = []*mailbox{s.only}, nil, 0
	if s.wantsStore() {
		s.stored = 1
	}
	return nil
}
