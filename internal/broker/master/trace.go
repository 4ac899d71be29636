package master

import (
	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/trace"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// A tracer records the master's message events in the node's history.
type tracer struct {
	master  *master
	term    *trace.Term
	enabled bool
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

// add appends a record, with the current time if it has none. Nothing is recorded without a place.
func (t *tracer) add(r *trace.Record) {
	if r.Place == nil {
		return
	}
	if r.At == 0 {
		r.At = t.master.now()
	}
	t.term.Add(r)
}

func (t *tracer) published(to *topic, m *message.Message, from *localConn) {
	t.add(&trace.Record{Step: trace.StepPublished, Message: m, Place: to.tracePlace(), Actor: labelOf(from)})
}

func (t *tracer) scheduled(m *message.Message, job store.JobID, from *localConn) {
	t.add(&trace.Record{Step: trace.StepScheduled, Message: m, Place: t.placeNamed(m.Destination), Actor: labelOf(from), Cause: t.master.scheduler.ids.formatNow(job)})
}

func (t *tracer) enqueued(box *mailbox, m *message.Message, seq store.Seq, from *localConn, at int64) {
	t.add(&trace.Record{Step: trace.StepEnqueued, Message: m, Seq: uint64(seq), At: at, Place: box.tracePlace(), Actor: labelOf(from)})
}

func (t *tracer) notEnqueued(why ledger.Reason, place *trace.Label, m *message.Message, from *localConn) {
	t.add(&trace.Record{Step: trace.StepNotEnqueued, Message: m, Place: place, Actor: labelOf(from), Reason: why})
}

func (t *tracer) delivered(d *delivery, m *message.Message) {
	r := trace.Record{Step: trace.StepDelivered, Message: m, At: d.At, Place: d.source.box.tracePlace(), Actor: d.sub().conn.label}
	if d.Redelivered {
		r.Step = trace.StepRedelivered
	}
	_, r.Seq = d.Number()
	r.Earlier = r.Seq != 0 && r.Seq <= d.source.box.recoveredTail
	t.add(&r)
}

func (t *tracer) exit(x *exit, stored bool) {
	r := trace.Record{Step: trace.StepLeft, Message: x.msg, At: x.at, Place: x.box.tracePlace(), Actor: x.actor, Reason: x.reason, Cause: x.cause}
	switch {
	case x.entry == nil && stored:
		r.Step = trace.StepAllStoredLeft
	case x.entry == nil:
		r.Step = trace.StepAllVolatileLeft
	case stored:
		r.Seq = x.entry.Seq
	default:
		r.ID = x.entry.Trace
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
	if t.master.policy(d).NoTrace {
		return nil
	}
	return t.place(d, nil)
}

// operatorLabel returns the label of an operator, nil if the name is not known.
func operatorLabel(user string) *trace.Label {
	if user == "" {
		return nil
	}
	return trace.Actor(trace.Client{User: user})
}

// connectionLabel returns the label of a connection.
func connectionLabel(info *broker.ConnInfo) *trace.Label {
	return trace.Actor(trace.Client{Connection: info.ID, ClientID: info.ClientID, User: info.User, Protocol: info.Protocol, Remote: info.Remote})
}

// labelOf returns the label of a connection, which may be nil.
func labelOf(c *localConn) *trace.Label {
	if c == nil {
		return nil
	}
	return c.label
}

// tracePlace returns the label of the mailbox, or nil if its messages are not traced.
func (b *mailbox) tracePlace() *trace.Label {
	if b.label == nil || b.policy().NoTrace {
		return nil
	}
	return b.label
}

// tracePlace returns the label of the topic, or nil if its messages are not traced.
func (t *topic) tracePlace() *trace.Label {
	if t.label == nil || t.policy().NoTrace {
		return nil
	}
	return t.label
}
