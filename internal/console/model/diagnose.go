package model

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/selector"
)

// A Reason is one cause of a stalled queue, with the evidence for it.
type Reason struct {
	Code     string   `json:"code"`
	Text     string   `json:"text"`
	Evidence []string `json:"evidence,omitempty"`
	Remedy   string   `json:"remedy,omitempty"` // the suggested action

	Connections []string `json:"connections,omitempty"` // ids of the connections that block the queue
}

// sampleSize is the number of messages at the head of the queue that a diagnosis examines.
const sampleSize = 50

// Why diagnoses a stalled queue. The reasons are ordered so that the one to fix first comes first.
// If nothing blocks the queue, the only reason has the code "moving" or "empty".
func (m *Model) Why(ctx context.Context, name string) ([]Reason, error) {
	if st := m.Status(); !st.Ready {
		return []Reason{{Code: "notReady", Text: "the cluster is not serving clients: " + st.Reason, Evidence: st.Notes}}, nil
	}
	b, err := m.Serving()
	if err != nil {
		return nil, m.Elsewhere(err)
	}
	d, exists := b.Destination(queue(name))
	if !exists {
		return nil, fmt.Errorf("%w: queue %q does not exist", ErrMissing, name)
	}
	if policy.IsMigrationQueue(d.Destination) {
		return []Reason{{Code: "internal", Text: "the queue holds the records of quorate import or quorate migrate, and needs no consumer"}}, nil
	}
	q := diagnosis{m: m, b: b, name: name, d: d, consumers: b.ConsumersOf(d.Destination)}
	return q.reasons(ctx)
}

// A diagnosis collects the reasons why one queue is stalled.
type diagnosis struct {
	m           *Model
	b           *master.Scope
	name        string
	d           master.DestinationStats
	consumers   []master.ConsumerStats
	undelivered []master.Seen // sampled messages that no consumer holds
	inFlight    []master.Seen // sampled messages that a consumer holds
	groups      []master.GroupStats
	found       []Reason
}

// setConnections attaches the blocking connections to the most recent reason.
func (q *diagnosis) setConnections(connections []string) {
	q.found[len(q.found)-1].Connections = connections
}

func (q *diagnosis) addReason(code, remedy string, evidence []string, format string, args ...any) {
	q.found = append(q.found, Reason{Code: code, Text: fmt.Sprintf(format, args...), Evidence: evidence, Remedy: remedy})
}

func (q *diagnosis) reasons(ctx context.Context) ([]Reason, error) {
	page, err := q.b.Browse(ctx, q.name, master.Question{Most: sampleSize, Bare: true})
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
		q.checkPoison(page.Messages)
		q.checkDispatch()
		if err := q.checkPreparedTransactions(); err != nil {
			return nil, err
		}
		q.checkHungConsumers()
		q.checkOpenTransactions()
		q.checkFirstMessages()
	}
	switch {
	case len(q.found) > 0:
	case q.d.Pending == 0:
		q.addReason("empty", "", nil, "the queue has no pending messages")
	default:
		q.reportProgress()
	}
	return q.found, nil
}

// checkBlockedProducers reports producers that are blocked by flow control, or that would be. A refused send leaves no other trace.
func (q *diagnosis) checkBlockedProducers() {
	var evidence []string
	cause := ""
	for _, s := range q.b.Blocked() {
		if s.Destination == q.d.Destination {
			evidence, cause = append(evidence, fmt.Sprintf("%s has been blocked since %s", s.Conn, s.Since.Format(time.RFC3339))), s.Why
		}
	}
	const remedy = "consume or remove messages, or raise the limit"
	if limit := q.b.SendLimit(q.d.Destination); evidence != nil {
		q.addReason("blockedProducers", remedy, evidence, "%d producers are blocked by flow control: %s", len(evidence), cmp.Or(limit, cause))
	} else if limit != "" {
		q.addReason("noSpace", remedy, nil, "flow control would block or refuse the next send: %s", limit)
	}
}

// checkPoison reports a message whose consumers have repeatedly lost their connections. A message that has failed
// repeatedly without a delay counts too.
func (q *diagnosis) checkPoison(sample []master.Seen) {
	i := slices.IndexFunc(sample, func(s master.Seen) bool { return s.Losses > 1 })
	how := "its consumers keep losing their connections"
	if i < 0 {
		i = slices.IndexFunc(sample, func(s master.Seen) bool { return s.Count > 1 && s.Due.IsZero() })
		how = "it keeps returning to the queue"
	}
	if i < 0 || q.d.DeadLetters {
		return
	}
	remedy := "check the logs of the consumers, and move or remove the message"
	if limit := q.d.Policy.MaxRedeliveries; limit >= 0 {
		remedy += fmt.Sprintf(", or wait until it exceeds the limit of %d redeliveries", limit)
	}
	id := sample[i].Message.JMSMessageID()
	q.addReason("poison", remedy, []string{"message " + id}, "message %s has had %d failed deliveries, and %s", id, sample[i].Count+sample[i].Losses, how)
}

// checkDispatch reports conditions that stop all deliveries: a pause, or too few consumers.
func (q *diagnosis) checkDispatch() {
	if q.d.Paused {
		q.addReason("paused", "resume the queue", q.m.pausedBy(q.name), "the queue is paused")
	}
	if len(q.consumers) == 0 {
		remedy := "start a consumer"
		if q.d.DeadLetters {
			remedy = "correct the cause of the dead letters and retry them, or remove them"
		}
		q.addReason("noConsumer", remedy, nil, "%d messages are pending, and the queue has no consumers", q.d.Pending)
		return
	}
	if p := q.d.Policy; p.ConsumersBeforeDispatch > len(q.consumers) && q.d.Dispatched == 0 {
		q.addReason("tooFewConsumers", "", nil, "the queue's policy delays dispatch until there are %d consumers, and there are only %d", p.ConsumersBeforeDispatch, len(q.consumers))
	}
}

// stallTime is the time without an acknowledgement after which a consumer no longer counts as working.
const stallTime = 10 * time.Second

// works reports whether a consumer has acknowledged a message recently.
func (q *diagnosis) works(c master.ConsumerStats) bool { return q.m.now().Sub(c.LastAck) < stallTime }

// isFull reports whether a consumer can receive no further message before it acknowledges one.
func (q *diagnosis) isFull(c master.ConsumerStats) bool {
	atPrefetch, holdsAll := c.Outstanding >= c.Prefetch, uint64(c.Outstanding) >= q.d.Pending
	return c.Unread || c.Outstanding > 0 && (atPrefetch || holdsAll)
}

// hungRemedy does not suggest closing the connection, because a client that reconnects restores the hung consumer.
const hungRemedy = "check why these clients do not acknowledge messages, and restart their applications; " +
	"or add abortSlowAckConsumerStrategy to the queue's policy and run 'quorate config reload --all', which closes such consumers"

// checkHungConsumers reports consumers that hold messages, and have stopped reading or acknowledging. A consumer that has
// only just received its messages gets no blame, because on a quiet queue it has had nothing to acknowledge.
func (q *diagnosis) checkHungConsumers() {
	var hung, starting []master.ConsumerStats
	allFull := !slices.ContainsFunc(q.consumers, func(c master.ConsumerStats) bool { return !q.isFull(c) })
	nothingMoves := allFull || uint64(q.d.InFlight) >= q.d.Pending
	for _, c := range q.consumers {
		heldLong := c.Outstanding > 0 && q.m.now().Sub(c.Oldest) >= stallTime
		switch {
		case q.works(c):
		case heldLong, nothingMoves && c.Unread:
			hung = append(hung, c)
		case nothingMoves && q.isFull(c):
			starting = append(starting, c)
		}
	}
	if len(hung) > 0 {
		q.reportHeld(hung, "hold messages without acknowledging them", hungRemedy)
	} else if len(starting) > 0 {
		q.reportHeld(starting, "have just received their messages, and may still be processing them", "wait ten seconds before you suspect these clients")
	}
}

func (q *diagnosis) reportHeld(holders []master.ConsumerStats, state, remedy string) {
	var evidence, conns []string
	for _, c := range holders {
		evidence, conns = append(evidence, q.describeHeld(c)), append(conns, c.Conn)
	}
	share := "all"
	if len(holders) < len(q.consumers) {
		share = fmt.Sprintf("%d of %d", len(holders), len(q.consumers))
	}
	q.addReason("held", remedy, evidence, "%s consumers %s", share, state)
	q.setConnections(slices.Compact(conns))
}

func (q *diagnosis) describeHeld(c master.ConsumerStats) string {
	last := "it has never acknowledged a message"
	if !c.LastAck.IsZero() {
		last = "its last acknowledgement was at " + c.LastAck.Format(time.RFC3339)
	}
	if c.Unread {
		return fmt.Sprintf("%s is not reading from its connection and has %d unacknowledged messages; %s", q.m.Client(c.Conn), c.Outstanding, last)
	}
	return fmt.Sprintf("%s has %d unacknowledged messages (prefetch %d); the oldest was delivered at %s, and %s",
		q.m.Client(c.Conn), c.Outstanding, c.Prefetch, c.Oldest.Format(time.RFC3339), last)
}

// reportProgress describes a queue that nothing blocks.
func (q *diagnosis) reportProgress() {
	var evidence []string
	for _, c := range q.consumers {
		if q.works(c) && q.isFull(c) {
			evidence = append(evidence, q.m.Client(c.Conn)+" is acknowledging messages")
		}
	}
	if len(evidence) < len(q.consumers) {
		q.addReason("moving", "", nil, "nothing blocks the queue: %d consumers can receive more messages", len(q.consumers)-len(evidence))
		return
	}
	q.addReason("moving", "add consumers if the backlog does not shrink fast enough", evidence, "nothing blocks the queue: its consumers are working through the backlog")
}

// checkOpenTransactions reports consumers whose open transactions hold all remaining messages.
func (q *diagnosis) checkOpenTransactions() {
	var evidence, conns []string
	staged := 0
	for _, c := range q.consumers {
		if c.Staged > 0 && !q.works(c) {
			staged += c.Staged
			evidence, conns = append(evidence, fmt.Sprintf("%s has acknowledged %d messages in an uncommitted transaction", q.m.Client(c.Conn), c.Staged)), append(conns, c.Conn)
		}
	}
	if staged > 0 && uint64(staged+q.d.InFlight) >= q.d.Pending {
		q.addReason("openTransaction", "make the clients commit, or close their connections to return the messages to the queue", evidence, "open transactions hold the messages")
		q.setConnections(slices.Compact(conns))
	}
}

// checkFirstMessages reports why the messages at the head of the queue are not delivered to any of
// its consumers.
func (q *diagnosis) checkFirstMessages() {
	if len(q.consumers) == 0 || len(q.undelivered) == 0 {
		return
	}
	first := q.undelivered[0]
	if !first.Due.IsZero() {
		q.addReason("delayed", "", []string{"message " + first.Message.JMSMessageID()}, "the first message is scheduled for redelivery at %s, after %d failed deliveries", first.Due.Format(time.RFC3339), first.Count)
	}
	evidence, conns := q.groupOwner(first.Message.GroupID)
	ownerWorks := slices.ContainsFunc(q.consumers, func(c master.ConsumerStats) bool { return slices.Contains(conns, c.Conn) && q.works(c) })
	if first.Parked && !ownerWorks {
		q.addReason("group", "check the consumer that owns the group, or close its connection to reassign the group", evidence, "the first message belongs to the message group %q, whose consumer cannot receive it yet", first.Message.GroupID)
		q.setConnections(conns)
	}
	if i := slices.IndexFunc(q.consumers, func(c master.ConsumerStats) bool { return c.Spec.Exclusive }); i >= 0 && len(q.consumers) > 1 {
		q.addReason("exclusive", "", []string{q.m.Client(q.consumers[i].Conn)}, "the queue has an exclusive consumer, so the other consumers receive no messages")
	}
	q.checkSelectors()
}

func (q *diagnosis) groupOwner(group string) (evidence, conns []string) {
	for _, g := range q.groups {
		if g.Name == group && g.Owner != nil {
			id := g.Owner.Conn().Info().ID
			return []string{fmt.Sprintf("%s owns the group and has not acknowledged %d of the group's messages", q.m.Client(id), g.Outstanding)}, []string{id}
		}
	}
	for _, t := range q.inFlight { // the group is no longer assigned to a consumer, but its former owner still holds some of its messages
		if t.Message.GroupID == group {
			id := t.Consumer.Conn().Info().ID
			return []string{fmt.Sprintf("%s still holds message %s of the group", q.m.Client(id), t.Message.JMSMessageID())}, []string{id}
		}
	}
	return nil, nil
}

// checkSelectors reports a queue in which no consumer's selector matches any of the sampled
// messages.
func (q *diagnosis) checkSelectors() {
	var all []string
	for _, c := range q.consumers {
		sel, err := selector.Parse(c.Spec.Selector)
		if c.Spec.Selector == "" || err != nil || slices.ContainsFunc(q.undelivered, func(s master.Seen) bool { return sel.Match(s.Identifier) }) {
			return
		}
		all = append(all, fmt.Sprintf("%s has the selector %s", q.m.Client(c.Conn), c.Spec.Selector))
	}
	remedy := "start a consumer whose selector matches the messages, or move them"
	forwarded := slices.ContainsFunc(q.undelivered, func(s master.Seen) bool { return s.Identifier(message.BrokerPath) != nil })
	if forwarded && slices.ContainsFunc(all, func(s string) bool { return strings.Contains(s, message.BrokerPath) }) {
		remedy = "a bridge may not forward the messages again: raise its messageTTL, set replayWhenNoConsumers=true, or consume the messages here"
	}
	q.addReason("selector", remedy, all, "no consumer's selector matches any of the first %d messages", len(q.undelivered))
}

// checkPreparedTransactions reports prepared XA transactions that lock messages of the queue.
func (q *diagnosis) checkPreparedTransactions() error {
	all, err := q.b.Holding(q.name)
	if err != nil || len(all) == 0 {
		return err
	}
	names := make([]string, len(all))
	for i, t := range all {
		names[i] = fmt.Sprintf("%s, prepared at %s", t.String(), time.UnixMilli(t.Wall).Format(time.RFC3339))
	}
	q.addReason("transaction", "commit or roll back the transactions", names, "prepared transactions hold messages of the queue")
	return nil
}

// Client returns a readable description of a connection, or the id if the connection is unknown.
func (m *Model) Client(id string) string {
	b, err := m.Serving()
	if err != nil {
		return id
	}
	info, err := b.Connection(id)
	switch {
	case errors.Is(err, master.ErrNoConnection):
		return id
	case info.ClientID != "":
		return fmt.Sprintf("client %q at %s", info.ClientID, info.Remote)
	}
	return "the client at " + info.Remote
}

// Oldest returns the send time of the first message of a queue. It returns the zero time if the
// queue is empty or the message has no timestamp.
func (m *Model) Oldest(ctx context.Context, d message.Destination) time.Time {
	b, err := m.Serving()
	if err != nil || d.Kind.IsTopic() {
		return time.Time{}
	}
	page, err := b.Browse(ctx, d.Name, master.Question{Most: 1, Bare: true})
	if err != nil || len(page.Messages) == 0 || page.Messages[0].Message.Timestamp <= 0 {
		return time.Time{}
	}
	return time.UnixMilli(page.Messages[0].Message.Timestamp)
}
