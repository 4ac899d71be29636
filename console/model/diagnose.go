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
const sampled = 50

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
	d, there := b.Destination(queue(name))
	if !there {
		return nil, fmt.Errorf("%w: there is no queue %q", ErrMissing, name)
	}
	q := inquiry{m: m, b: b, name: name, d: d, consumers: b.ConsumersOf(d.Destination)}
	return q.reasons(ctx)
}

// An inquiry looks at one queue.
type inquiry struct {
	m         *Model
	b         *broker.Broker
	name      string
	d         broker.DestinationStats
	consumers []broker.ConsumerStats
	waiting   []broker.Seen // the first messages that no consumer has …
	taken     []broker.Seen // … and those among them that one has
	groups    []broker.GroupStats
	found     []Reason
}

// blame adds to the last reason who is in the way.
func (q *inquiry) blame(connections []string) { q.found[len(q.found)-1].Connections = connections }

func (q *inquiry) say(code, remedy string, evidence []string, format string, args ...any) {
	q.found = append(q.found, Reason{Code: code, Text: fmt.Sprintf(format, args...), Evidence: evidence, Remedy: remedy})
}

func (q *inquiry) reasons(ctx context.Context) ([]Reason, error) {
	page, err := q.b.Browse(ctx, q.name, broker.Question{Most: sampled})
	if err != nil {
		return nil, err
	}
	for _, s := range page.Messages {
		if s.Consumer == nil {
			q.waiting = append(q.waiting, s)
		} else {
			q.taken = append(q.taken, s)
		}
	}
	if q.groups, err = q.b.Groups(ctx, q.name); err != nil {
		return nil, err
	}
	q.blocked()
	if q.d.Pending > 0 {
		q.stopped()
		if err := q.locked(); err != nil {
			return nil, err
		}
		q.held()
		q.open()
		q.passed()
	}
	switch {
	case len(q.found) > 0:
	case q.d.Pending == 0:
		q.say("empty", "", nil, "nothing waits in the queue")
	default:
		q.say("moving", "", nil, "nothing is in the way: %d consumers have room for more", len(q.consumers))
	}
	return q.found, nil
}

// blocked looks for senders that wait for room.
func (q *inquiry) blocked() {
	var who []string
	why := ""
	for _, s := range q.b.Blocked() {
		if s.Destination == q.d.Destination {
			who, why = append(who, fmt.Sprintf("%s waits since %s", s.Conn, s.Since.Format(time.RFC3339))), s.Why
		}
	}
	if who != nil {
		q.say("blockedProducers", "consume or remove messages, or raise the limit", who, "%d senders are held up: %s", len(who), why)
	}
}

// stopped looks for what keeps the queue from delivering to anybody.
func (q *inquiry) stopped() {
	if q.d.Paused {
		q.say("paused", "resume the queue", q.m.pausedBy(q.name), "the queue is paused")
	}
	if len(q.consumers) == 0 {
		q.say("noConsumer", "start a consumer", nil, "%d messages wait, and nobody consumes", q.d.Pending)
		return
	}
	if p := q.d.Policy; p.ConsumersBeforeDispatch > len(q.consumers) && q.d.Dispatched == 0 {
		q.say("tooFewConsumers", "", nil, "its policy waits for %d consumers, and there are %d", p.ConsumersBeforeDispatch, len(q.consumers))
	}
}

// held looks for consumers that have all that they may have.
func (q *inquiry) held() {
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
	said := len(q.found)
	defer func() {
		if len(q.found) > said {
			q.blame(slices.Compact(conns))
		}
	}()
	switch {
	case len(full) == 0:
	case len(full) == len(q.consumers):
		q.say("held", "look at these clients: they have to acknowledge, or to be disconnected", full, "all consumers have as many messages as they may have, and do not acknowledge them")
	case uint64(q.d.InFlight) >= q.d.Pending:
		q.say("held", "look at these clients, or give them a smaller prefetch", full, "all messages are with consumers that have not acknowledged them")
	}
}

// open looks for consumers whose transactions have all that is left.
func (q *inquiry) open() {
	var who, conns []string
	staged := 0
	for _, c := range q.consumers {
		if c.Staged > 0 {
			staged += c.Staged
			who, conns = append(who, fmt.Sprintf("%s has acknowledged %d messages and not committed that", q.m.Client(c.Conn), c.Staged)), append(conns, c.Conn)
		}
	}
	if staged > 0 && uint64(staged+q.d.InFlight) >= q.d.Pending {
		q.say("openTransaction", "have the clients commit, or end their connections: then the messages come back", who, "the messages are part of transactions that are still open")
		q.blame(slices.Compact(conns))
	}
}

// passed looks for why the first waiting messages are for none of those who are there.
func (q *inquiry) passed() {
	if len(q.consumers) == 0 || len(q.waiting) == 0 {
		return
	}
	first := q.waiting[0]
	if !first.Due.IsZero() {
		q.say("delayed", "", []string{"message " + first.Message.JMSMessageID()}, "the first message waits for its redelivery at %s, after %d failures", first.Due.Format(time.RFC3339), first.Count)
	}
	if first.Parked {
		who, conns := q.owner(first.Message.GroupID)
		q.say("group", "let the owner go on, or end its connection: another consumer gets the group then", who, "the first message belongs to the group %q, whose consumer has to go on first", first.Message.GroupID)
		q.blame(conns)
	}
	if i := slices.IndexFunc(q.consumers, func(c broker.ConsumerStats) bool { return c.Spec.Exclusive }); i >= 0 && len(q.consumers) > 1 {
		q.say("exclusive", "", []string{q.m.Client(q.consumers[i].Conn)}, "an exclusive consumer is there: the others get nothing")
	}
	q.unselected()
}

func (q *inquiry) owner(group string) (who, conns []string) {
	for _, g := range q.groups {
		if g.Name == group && g.Owner != nil {
			id := g.Owner.Conn().ID()
			return []string{fmt.Sprintf("%s has the group, and %d messages of it", q.m.Client(id), g.Outstanding)}, []string{id}
		}
	}
	for _, t := range q.taken { // the group was taken from a consumer that still has some of it
		if t.Message.GroupID == group {
			id := t.Consumer.Conn().ID()
			return []string{fmt.Sprintf("%s still has message %s of the group", q.m.Client(id), t.Message.JMSMessageID())}, []string{id}
		}
	}
	return nil, nil
}

// unselected looks whether a consumer's selector takes one of the first messages.
func (q *inquiry) unselected() {
	var all []string
	for _, c := range q.consumers {
		sel, err := selector.Parse(c.Spec.Selector)
		if c.Spec.Selector == "" || err != nil || slices.ContainsFunc(q.waiting, func(s broker.Seen) bool { return sel.Match(s.Identifier) }) {
			return
		}
		all = append(all, fmt.Sprintf("%s selects %s", q.m.Client(c.Conn), c.Spec.Selector))
	}
	q.say("selector", "start a consumer that selects them, or move them", all, "no consumer selects any of the first %d messages", len(q.waiting))
}

// locked looks for prepared transactions.
func (q *inquiry) locked() error {
	all, err := q.b.Holding(q.name)
	if err != nil || len(all) == 0 {
		return err
	}
	names := make([]string, len(all))
	for i, t := range all {
		names[i] = fmt.Sprintf("%s, prepared %s", t.String(), time.UnixMilli(t.Wall).Format(time.RFC3339))
	}
	q.say("transaction", "commit or roll back the transactions", names, "prepared transactions hold messages of the queue")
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
