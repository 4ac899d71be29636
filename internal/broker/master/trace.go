package master

import (
	"sync/atomic"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/broker/trace"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// A tracer records the message events that the log lacks.
type tracer struct {
	master  *master
	term    *trace.Term
	enabled bool
	actors  atomic.Uint64 // numbers the connections for the log
}

func (t *tracer) init(ms *master) {
	limit := int(max(ms.cfg.TraceBytes, 0))
	if ms.cfg.TraceBytes == 0 {
		limit = int(ms.share(limits.TraceMemory))
	}
	t.master, t.term, t.enabled = ms, ms.cfg.TraceTerm, limit > 0
	if t.term == nil {
		t.term = new(trace.History).Term(1, 0)
	}
	if t.enabled {
		t.term.Begin(ms.began, limit)
	}
}

// add appends a record, with the current time if it has none. Nothing is recorded without a place, or of a hidden message.
func (t *tracer) add(r *trace.Record) {
	if r.Place == nil || r.Message != nil && t.master.arrivedHidden(r.Place.Destination(), r.Message) {
		return
	}
	if r.At == 0 {
		r.At = t.master.now()
	}
	t.term.Add(r)
}

func (t *tracer) published(to *topic, s *outgoing, from *localConn) {
	t.add(&trace.Record{Step: trace.StepPublished, Message: s.msg, At: s.loggedAt, Place: to.tracePlace(), Actor: labelOf(from)})
}

// enqueued records the arrival of a non-persistent message.
func (t *tracer) enqueued(box *mailbox, m *message.Message, from *localConn) {
	t.add(&trace.Record{Step: trace.StepEnqueued, Message: m, Place: box.tracePlace(), Actor: labelOf(from)})
}

func (t *tracer) notEnqueued(why ledger.Reason, place *trace.Label, m *message.Message, from *localConn) {
	t.add(&trace.Record{Step: trace.StepNotEnqueued, Message: m, Place: place, Actor: labelOf(from), Reason: why})
}

func (t *tracer) delivered(d *delivery, m *message.Message) {
	r := trace.Record{Step: trace.StepDelivered, Message: m, At: d.At, Place: d.source.box.tracePlace(), Actor: d.sub().conn.label}
	if d.Redelivered {
		r.Step = trace.StepRedelivered
	}
	_, seq := d.Number()
	r.Stored = seq != 0
	t.add(&r)
}

// exit records the exit of non-persistent messages.
func (t *tracer) exit(x *exit) {
	r := trace.Record{Step: trace.StepAllLeft, Message: x.msg, At: x.at, Place: x.box.tracePlace(), Actor: x.actor, Reason: x.reason, Cause: x.cause}
	if x.entry != nil {
		r.Step, r.ID = trace.StepLeft, x.entry.Trace
	}
	t.add(&r)
}

// place returns the label of a destination, nil if no policy can enable its tracing.
func (t *tracer) place(d message.Destination, durable *store.Subscription) *trace.Label {
	if !t.enabled || broker.IsAdvisory(d) {
		return nil
	}
	return trace.Place(d, durable)
}

// placeNamed returns the label of a destination that need not exist.
func (t *tracer) placeNamed(d message.Destination) *trace.Label {
	switch q, topic := t.master.registry.find(d); {
	case q != nil:
		return q.tracePlace()
	case topic != nil:
		return topic.tracePlace()
	}
	if t.master.policy(d).Untraced() {
		return nil
	}
	return t.place(d, nil)
}

// operatorLabel returns the label of an operator, nil if the name is not known.
func operatorLabel(user string) *trace.Label {
	if user == "" {
		return nil
	}
	return trace.Actor(trace.Client{User: user}, 0)
}

// connectionLabel returns the label of a connection.
func (t *tracer) connectionLabel(info *broker.ConnInfo) *trace.Label {
	return trace.Actor(trace.Client{Connection: info.ID, ClientID: info.ClientID, User: info.User, Protocol: info.Protocol, Remote: info.Remote}, t.actors.Add(1))
}

// labelOf returns the label of a connection, which may be nil.
func labelOf(c *localConn) *trace.Label {
	if c == nil {
		return nil
	}
	return c.label
}

// consumerLabel returns the label of a consumer's connection. c may be nil.
func consumerLabel(c *queue.Consumer) *trace.Label {
	if c == nil {
		return nil
	}
	return c.Value.(*source).sub.conn.label
}

// tracePlace returns the label of the mailbox, or nil if its messages are not traced.
func (b *mailbox) tracePlace() *trace.Label {
	if b.label == nil || b.policy().Untraced() {
		return nil
	}
	return b.label
}

// tracePlace returns the label of the topic, or nil if its messages are not traced.
func (t *topic) tracePlace() *trace.Label {
	if t.label == nil || t.policy().Untraced() {
		return nil
	}
	return t.label
}
