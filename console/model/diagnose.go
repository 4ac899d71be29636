package model

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/selector"
)

// A Reason is one why the messages of a queue do not move, with what it was found by.
type Reason struct {
	Code     string   `json:"code"`
	Text     string   `json:"text"`
	Evidence []string `json:"evidence,omitempty"`
	Remedy   string   `json:"remedy,omitempty"` // what an operator can do about it

	Connections []string `json:"connections,omitempty"` // of clients that are in the way
}

// sampled is how many of the first messages are looked at.
const sampleSize = 50

// Why tells why the messages of a queue do not move: the reason that is to be removed first comes
// first. Where nothing is in the way the only one has the code "moving" or "empty".
func (m *Model) Why(ctx context.Context, name string) ([]Reason, error) {
	if st := m.Status(); !st.Ready {
		return []Reason{{Code: "notReady", Text: "the cluster does not serve: " + st.Reason, Evidence: st.Notes}}, nil
	}
	b, err := m.Serving()
	if err != nil {
		return nil, m.Elsewhere(err)
	}
	d, exists := b.Destination(queue(name))
	if !exists {
		return nil, fmt.Errorf("%w: there is no queue %q", ErrMissing, name)
	}
	q := diagnosis{m: m, b: b, name: name, d: d, consumers: b.ConsumersOf(d.Destination)}
	return q.reasons(ctx)
}

// An inquiry looks at one queue.
type diagnosis struct {
	m           *Model
	b           *broker.Broker
	name        string
	d           broker.DestinationStats
	consumers   []broker.ConsumerStats
	undelivered []broker.Seen // the first messages that no consumer has …
	inFlight    []broker.Seen // … and those among them that one has
	groups      []broker.GroupStats
	found       []Reason
}

// blame adds to the last reason who is in the way.
func (q *diagnosis) setConnections(connections []string) {
	q.found[len(q.found)-1].Connections = connections
}

func (q *diagnosis) addReason(code, remedy string, evidence []string, format string, args ...any) {
	q.found = append(q.found, Reason{Code: code, Text: fmt.Sprintf(format, args...), Evidence: evidence, Remedy: remedy})
}

func (q *diagnosis) reasons(ctx context.Context) ([]Reason, error) {
	page, err := q.b.Browse(ctx, q.name, broker.Question{Most: sampleSize})
	if err != nil {
		return nil, err
	}
	for _, s := range page.Messages {
		if s.Consumer == nil {
			q.undelivered = append(q.undelivered, s)
		} else {
			q.inFlight = append(q.inFlight, s)
		}
	}
	if q.groups, err = q.b.Groups(ctx, q.name); err != nil {
		return nil, err
	}
	q.checkBlockedProducers()
	if q.d.Pending > 0 {
		q.checkDispatch()
		if err := q.checkPreparedTransactions(); err != nil {
			return nil, err
		}
		q.checkFullConsumers()
		q.checkOpenTransactions()
		q.checkFirstMessages()
	}
	switch {
	case len(q.found) > 0:
	case q.d.Pending == 0:
		q.addReason("empty", "", nil, "nothing waits in the queue")
	default:
		q.addReason("moving", "", nil, "nothing is in the way: %d consumers have room for more", len(q.consumers))
	}
	return q.found, nil
}

// blocked looks for senders that wait for room.
func (q *diagnosis) checkBlockedProducers() {
	var evidence []string
	cause := ""
	for _, s := range q.b.Blocked() {
		if s.Destination == q.d.Destination {
			evidence, cause = append(evidence, fmt.Sprintf("%s waits since %s", s.Conn, s.Since.Format(time.RFC3339))), s.Why
		}
	}
	if evidence != nil {
		q.addReason("blockedProducers", "consume or remove messages, or raise the limit", evidence, "%d senders are held up: %s", len(evidence), cause)
	}
}

// stopped looks for what keeps the queue from delivering to anybody.
func (q *diagnosis) checkDispatch() {
	if q.d.Paused {
		q.addReason("paused", "resume the queue", q.m.pausedBy(q.name), "the queue is paused")
	}
	if len(q.consumers) == 0 {
		q.addReason("noConsumer", "start a consumer", nil, "%d messages wait, and nobody consumes", q.d.Pending)
		return
	}
	if p := q.d.Policy; p.ConsumersBeforeDispatch > len(q.consumers) && q.d.Dispatched == 0 {
		q.addReason("tooFewConsumers", "", nil, "its policy waits for %d consumers, and there are %d", p.ConsumersBeforeDispatch, len(q.consumers))
	}
}

// held looks for consumers that have all that they may have.
func (q *diagnosis) checkFullConsumers() {
	var full, conns []string
	for _, c := range q.consumers {
		before := len(full)
		switch {
		case c.Unread:
			full = append(full, fmt.Sprintf("%s does not read what it was sent; it has %d messages", q.m.Client(c.Conn), c.Outstanding))
		case c.Outstanding > 0 && c.Outstanding >= c.Prefetch, uint64(c.Outstanding) >= q.d.Pending && c.Outstanding > 0:
			full = append(full, fmt.Sprintf("%s has %d messages, prefetch %d, the first since %s", q.m.Client(c.Conn), c.Outstanding, c.Prefetch, c.Oldest.Format(time.RFC3339)))
		}
		if len(full) > before {
			conns = append(conns, c.Conn)
		}
	}
	reasonCount := len(q.found)
	defer func() {
		if len(q.found) > reasonCount {
			q.setConnections(slices.Compact(conns))
		}
	}()
	switch {
	case len(full) == 0:
	case len(full) == len(q.consumers):
		q.addReason("held", "look at these clients: they have to acknowledge, or to be disconnected", full, "all consumers have as many messages as they may have, and do not acknowledge them")
	case uint64(q.d.InFlight) >= q.d.Pending:
		q.addReason("held", "look at these clients, or give them a smaller prefetch", full, "all messages are with consumers that have not acknowledged them")
	}
}

// open looks for consumers whose transactions have all that is left.
func (q *diagnosis) checkOpenTransactions() {
	var evidence, conns []string
	staged := 0
	for _, c := range q.consumers {
		if c.Staged > 0 {
			staged += c.Staged
			evidence, conns = append(evidence, fmt.Sprintf("%s has acknowledged %d messages and not committed that", q.m.Client(c.Conn), c.Staged)), append(conns, c.Conn)
		}
	}
	if staged > 0 && uint64(staged+q.d.InFlight) >= q.d.Pending {
		q.addReason("openTransaction", "have the clients commit, or end their connections: then the messages come back", evidence, "the messages are part of transactions that are still open")
		q.setConnections(slices.Compact(conns))
	}
}

// passed looks for why the first waiting messages are for none of those who are there.
func (q *diagnosis) checkFirstMessages() {
	if len(q.consumers) == 0 || len(q.undelivered) == 0 {
		return
	}
	first := q.undelivered[0]
	if !first.Due.IsZero() {
		q.addReason("delayed", "", []string{"message " + first.Message.JMSMessageID()}, "the first message waits for its redelivery at %s, after %d failures", first.Due.Format(time.RFC3339), first.Count)
	}
	if first.Parked {
		evidence, conns := q.groupOwner(first.Message.GroupID)
		q.addReason("group", "let the owner go on, or end its connection: another consumer gets the group then", evidence, "the first message belongs to the group %q, whose consumer has to go on first", first.Message.GroupID)
		q.setConnections(conns)
	}
	if i := slices.IndexFunc(q.consumers, func(c broker.ConsumerStats) bool { return c.Spec.Exclusive }); i >= 0 && len(q.consumers) > 1 {
		q.addReason("exclusive", "", []string{q.m.Client(q.consumers[i].Conn)}, "an exclusive consumer is there: the others get nothing")
	}
	q.checkSelectors()
}

func (q *diagnosis) groupOwner(group string) (evidence, conns []string) {
	for _, g := range q.groups {
		if g.Name == group && g.Owner != nil {
			id := g.Owner.Conn().ID()
			return []string{fmt.Sprintf("%s has the group, and %d messages of it", q.m.Client(id), g.Outstanding)}, []string{id}
		}
	}
	for _, t := range q.inFlight { // the group was taken from a consumer that still has some of it
		if t.Message.GroupID == group {
			id := t.Consumer.Conn().ID()
			return []string{fmt.Sprintf("%s still has message %s of the group", q.m.Client(id), t.Message.JMSMessageID())}, []string{id}
		}
	}
	return nil, nil
}

// unselected looks whether a consumer's selector takes one of the first messages.
func (q *diagnosis) checkSelectors() {
	var all []string
	for _, c := range q.consumers {
		sel, err := selector.Parse(c.Spec.Selector)
		if c.Spec.Selector == "" || err != nil || slices.ContainsFunc(q.undelivered, func(s broker.Seen) bool { return sel.Match(s.Identifier) }) {
			return
		}
		all = append(all, fmt.Sprintf("%s selects %s", q.m.Client(c.Conn), c.Spec.Selector))
	}
	q.addReason("selector", "start a consumer that selects them, or move them", all, "no consumer selects any of the first %d messages", len(q.undelivered))
}

// locked looks for prepared transactions.
func (q *diagnosis) checkPreparedTransactions() error {
	all, err := q.b.Holding(q.name)
	if err != nil || len(all) == 0 {
		return err
	}
	names := make([]string, len(all))
	for i, t := range all {
		names[i] = fmt.Sprintf("%s, prepared %s", t.String(), time.UnixMilli(t.Wall).Format(time.RFC3339))
	}
	q.addReason("transaction", "commit or roll back the transactions", names, "prepared transactions hold messages of the queue")
	return nil
}

// Client names a connection to a person.
func (m *Model) Client(id string) string {
	b, err := m.Serving()
	if err != nil {
		return id
	}
	info, err := b.Connection(id)
	switch {
	case errors.Is(err, broker.ErrNoConnection):
		return id
	case info.ClientID != "":
		return fmt.Sprintf("client %q at %s", info.ClientID, info.Remote)
	}
	return "the client at " + info.Remote
}

// Oldest returns when the first message of a queue was sent; zero if nothing waits, or it did not say.
func (m *Model) Oldest(ctx context.Context, d message.Destination) time.Time {
	b, err := m.Serving()
	if err != nil || d.Kind.IsTopic() {
		return time.Time{}
	}
	page, err := b.Browse(ctx, d.Name, broker.Question{Most: 1, Bare: true})
	if err != nil || len(page.Messages) == 0 || page.Messages[0].Message.Timestamp <= 0 {
		return time.Time{}
	}
	return time.UnixMilli(page.Messages[0].Message.Timestamp)
}
