package model

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/webaccess"
	"github.com/quorate/quorate/internal/storage/store"
)

// onMaster checks the user's role, calls fn with the master's broker, and writes an audit record.
func (s *Session) onMaster(required Role, do, on string, fn func(*master.Scope) error) error {
	return s.changeAs(required, do, on, func() error {
		b, err := s.Serving()
		if err != nil {
			return s.Elsewhere(err)
		}
		return fn(b)
	})
}

// servingAs is the first half of onMaster, for a request whose audit record depends on its result.
func (s *Session) servingAs(required Role, do string) (*master.Scope, error) {
	if err := s.HasRole(required, do); err != nil {
		return nil, err
	}
	b, err := s.Serving()
	if err != nil {
		return nil, s.Elsewhere(err)
	}
	return b, nil
}

// takeAway is onMaster for a request that can be forced. Its audit record says so, and whether the history has ended.
func (s *Session) takeAway(ctx context.Context, required Role, do, on string, fn func(*master.Scope) error) error {
	review := master.ReviewOf(ctx)
	b, err := s.servingAs(required, do)
	if err == nil {
		err = fn(b)
	}
	c := console.Change{Do: do, On: on + forceMark(review.Force), Err: err}
	if review.EndsHistory {
		c.Err = withoutSelector(err)
	}
	if review.Consumed > 0 {
		c.Result = fmt.Sprintf("%d consumed messages erased", review.Consumed)
	} else if review.HistoryEnded {
		c.Result = "history ended"
	}
	if review.DryRun && review.Consumed > 0 { // the count tells about their contents
		s.AuditConsumed(on, nil)
	}
	s.record(c)
	return err
}

// Typed normalizes a destination name that a user typed. It trims surrounding spaces, because
// ActiveMQ's clients cannot address a name that has them. It also treats "queue://orders", the form
// that users copy from the console, and STOMP's "/queue/orders" as the queue "orders", unless a
// destination literally has that name.
func (s *Session) Typed(d message.Destination) message.Destination {
	d.Name = strings.TrimSpace(d.Name)
	text := d.Name
	for _, kind := range []string{"queue", "topic"} {
		if name, ok := strings.CutPrefix(d.Name, "/"+kind+"/"); ok {
			text = kind + "://" + name
		}
	}
	named, err := message.ParseDestination(text)
	if err != nil || named.Name == d.Name || named.Kind.IsTemp() {
		return d
	}
	if b, err := s.Serving(); err == nil {
		if _, exists := b.Destination(d); exists {
			return d
		}
	}
	return named
}

func queue(name string) message.Destination {
	return message.Destination{Kind: message.Queue, Name: name}
}

// Create creates a queue or a topic.
func (s *Session) Create(ctx context.Context, d message.Destination) error {
	d = s.Typed(d)
	return s.onMaster(Admin, "create", d.String(), func(b *master.Scope) error { return b.Create(ctx, d) })
}

// Delete deletes a topic, or a queue with all its messages. It fails if the destination is in use.
func (s *Session) Delete(ctx context.Context, d message.Destination) error {
	return s.takeAway(ctx, Admin, "delete", d.String(), func(b *master.Scope) error {
		if d.Kind.IsTopic() {
			return b.DeleteTopic(s.withUser(ctx), d.Name)
		}
		return b.Delete(s.withUser(ctx), d.Name)
	})
}

// Purge removes all pending messages from a queue.
func (s *Session) Purge(ctx context.Context, name string) error {
	return s.takeAway(ctx, Operator, "purge", queue(name).String(), func(b *master.Scope) error { return b.Purge(s.withUser(ctx), name) })
}

// Pause pauses or resumes the deliveries of a queue.
func (s *Session) Pause(ctx context.Context, name string, paused bool) error {
	do := "resume"
	if paused {
		do = "pause"
	}
	return s.onMaster(Operator, do, queue(name).String(), func(b *master.Scope) error {
		if !paused {
			s.pauses.Delete(name)
			return b.Resume(ctx, name)
		}
		err := b.Pause(ctx, name)
		if err == nil {
			s.pauses.Store(name, pauseRecord{s.User.Name, s.Now()})
		}
		return err
	})
}

// A pauseRecord says which user paused a queue, and when. It exists only on the node that handled
// the request. After a failover, the information is available only in that node's audit log.
type pauseRecord struct {
	by string
	at time.Time
}

func (m *Model) pausedBy(queue string) []string {
	if p, ok := m.pauses.Load(queue); ok {
		return []string{fmt.Sprintf("paused by %s at %s", p.(pauseRecord).by, p.(pauseRecord).at.Format(time.RFC3339))}
	}
	return nil
}

// A bulkOp is an operation on selected messages of a queue.
type bulkOp func(context.Context, *master.Scope) (master.Change, error)

// complete runs the operation, and fails unless it has processed all selected messages.
func (fn bulkOp) complete(ctx context.Context, b *master.Scope) (master.Change, error) {
	review := master.ReviewOf(ctx)
	c, err := fn(master.WithReview(ctx, review), b)
	switch {
	case err != nil && c.Done > 0: // report partial progress: repeating a copy would duplicate these messages
		err = fmt.Errorf("%w; messages processed before the error: %d", err, c.Done)
	case err == nil && c.Busy+c.Left > 0:
		err = incompleteError{c.Done, Skipped(c, review.Cause)}
	}
	return c, err
}

// Skipped describes the messages that an operation has skipped. The text is empty or starts with a comma.
func Skipped(c master.Change, cause string) (text string) {
	if c.Busy > 0 {
		text = fmt.Sprintf(", %d skipped because consumers, transactions or other moves hold them", c.Busy)
	}
	if c.Left > 0 {
		text += fmt.Sprintf(", %d skipped because %s", c.Left, cmp.Or(cause, "their target would not store them"))
	}
	return text
}

func (s *Session) runBulkOp(ctx context.Context, do, name string, sel *master.Selection, to string, fn bulkOp) (c master.Change, err error) {
	review, selected := master.ReviewOf(ctx), describeSelection(sel)
	if review.EndsHistory { // see Erase
		selected = describeFields(&sel.Filter)
	}
	on := queue(name).String() + selected + s.describeGroup(ctx, name, sel.DeadLetterGroup) + to
	err = s.takeAway(ctx, Operator, do, on, func(b *master.Scope) (err error) {
		if err := checkNotBlank(&sel.Filter); err != nil {
			return err
		}
		c, err = fn.complete(ctx, b)
		return err
	})
	return c, err
}

// Remove removes the selected messages from a queue.
func (s *Session) Remove(ctx context.Context, name string, sel master.Selection) (master.Change, error) {
	return s.runBulkOp(ctx, "remove messages", name, &sel, "", func(ctx context.Context, b *master.Scope) (master.Change, error) {
		return b.Remove(s.withUser(ctx), name, sel)
	})
}

// Move moves the selected messages of a queue to another destination.
func (s *Session) Move(ctx context.Context, name string, sel master.Selection, to message.Destination) (master.Change, error) {
	to = s.Typed(to)
	return s.runBulkOp(ctx, "move messages", name, &sel, " to "+to.String(), func(ctx context.Context, b *master.Scope) (master.Change, error) {
		c, err := b.Move(s.withUser(ctx), name, sel, to)
		return c, blameTarget(b, name, to, err)
	})
}

// Copy copies the selected messages of a queue to another destination.
func (s *Session) Copy(ctx context.Context, name string, sel master.Selection, to message.Destination) (master.Change, error) {
	to = s.Typed(to)
	return s.runBulkOp(ctx, "copy messages", name, &sel, " to "+to.String(), func(ctx context.Context, b *master.Scope) (master.Change, error) {
		if to == queue(name) { // copying a queue to itself would duplicate its messages
			return master.Change{}, BadField("to", "the source and the target are both %s", to)
		}
		n, err := b.Copy(s.withUser(ctx), name, sel, to)
		return master.Change{Done: n}, blameTarget(b, name, to, err)
	})
}

// blameTarget attributes the error of a move or copy to the field "to", if the target has caused it.
func blameTarget(b *master.Scope, source string, to message.Destination, err error) error {
	switch broker.KindOf(err) {
	case broker.KindInvalidArgument:
		if to == queue(source) {
			return InField("to", err)
		}
	case broker.KindInvalidDestination:
		if _, exists := b.Destination(queue(source)); exists {
			return InField("to", err)
		}
	}
	return err
}

// Retry moves messages from a dead letter queue back to their original destinations.
func (s *Session) Retry(ctx context.Context, name string, sel master.Selection) (master.Change, error) {
	return s.runBulkOp(ctx, "retry", name, &sel, "", func(ctx context.Context, b *master.Scope) (master.Change, error) {
		return b.SendBack(s.withUser(ctx), name, sel)
	})
}

// describeSelection describes a message selection for the audit log.
func describeSelection(sel *master.Selection) string {
	switch {
	case sel.ID != "":
		return " " + sel.ID
	case len(sel.Places) == 1:
		return " " + string(sel.Places[0])
	case sel.Places != nil:
		return fmt.Sprintf(" %d messages", len(sel.Places))
	case sel.Selector != "":
		return " " + sel.Selector + describeFields(&master.Filter{CorrelationID: sel.CorrelationID, Text: sel.Text})
	}
	return describeFields(&sel.Filter)
}

// Send sends a message and returns its id after the broker has confirmed it.
func (s *Session) Send(ctx context.Context, m *message.Message) (id string, err error) {
	return s.post(ctx, Operator, m)
}

// SendAsClient is like Send for /api/message, where a console user with the role "user" may also
// send. The broker's permissions do not cover console users, so a message that would remove
// scheduled messages still requires the role operator.
func (s *Session) SendAsClient(ctx context.Context, m *message.Message) (id string, err error) {
	if s.User.Client && !s.User.OfBroker {
		return s.post(ctx, Nobody, m)
	}
	return s.Send(ctx, m)
}

func (s *Session) post(ctx context.Context, required Role, m *message.Message) (id string, err error) {
	err = s.onMaster(required, "send", m.Destination.String(), func(b *master.Scope) (err error) {
		if b.ChangesSchedules(m) {
			if err := s.May(Operator, "remove scheduled messages"); err != nil {
				return err
			}
		}
		if b.ResetsStatistics(m) {
			if err := s.May(Operator, "reset statistics"); err != nil {
				return err
			}
		}
		id, err = b.Post(s.asSender(ctx), m)
		return err
	})
	return id, err
}

// SendBatch sends messages in order. It returns how many of the first ones the broker has confirmed.
func (s *Session) SendBatch(ctx context.Context, batch master.Batch) (sent int, err error) {
	err = s.onMaster(Operator, "send", fmt.Sprintf("%s %d messages", batch.To, len(batch.Messages)), func(b *master.Scope) (err error) {
		sent, err = b.PostBatch(s.asSender(ctx), batch)
		return err
	})
	return sent, err
}

// UserID returns the JMSXUserID that the broker gives to the user's messages.
func (s *Session) UserID(ctx context.Context, b *master.Scope) string {
	return b.UserID(s.withUser(ctx))
}

// asSender returns the context for a send. It records the login, which a scheduled message needs when it is due.
func (s *Session) asSender(ctx context.Context) context.Context {
	record := s.User.Record
	if record == "" && s.User.Client { // a built-in user of the console port, unlike the node's own user
		record = s.User.Name
	}
	if record != "" {
		record += "\n" + webaccess.RequestOf(ctx).String()
	}
	return master.WithOperator(s.withUser(ctx), record)
}

// DropGroup releases a message group of a queue from its consumer. An empty group name releases all
// groups. It returns the number of released groups.
func (s *Session) DropGroup(ctx context.Context, name, group string) (n int, err error) {
	err = s.onMaster(Operator, "drop-group", queue(name).String()+" "+group, func(b *master.Scope) (err error) {
		n, err = b.DropGroup(ctx, name, group)
		return err
	})
	return n, err
}

// Subscribe creates an inactive durable subscription.
func (s *Session) Subscribe(ctx context.Context, sub store.Subscription) error {
	topic := s.Typed(message.Destination{Kind: message.Topic, Name: sub.Topic})
	sub.Topic = topic.Name
	return s.onMaster(Admin, "create subscription", describeSubscription(sub.Client, sub.Name), func(b *master.Scope) error {
		switch {
		case strings.TrimSpace(sub.Client) == "":
			return BadField("client", "the client id is blank")
		case strings.TrimSpace(sub.Name) == "":
			return BadField("name", "the name of the subscription is blank")
		case topic.Kind != message.Topic:
			return BadField("topic", "%s is not a topic", topic)
		}
		switch err := b.CreateDurable(ctx, sub); broker.KindOf(err) {
		case broker.KindInUse:
			return InField("name", err)
		case broker.KindInvalidDestination:
			return InField("topic", err)
		default:
			return err
		}
	})
}

// Unsubscribe deletes a durable subscription and its pending messages.
func (s *Session) Unsubscribe(ctx context.Context, client, name string) error {
	return s.takeAway(ctx, Admin, "delete subscription", describeSubscription(client, name), func(b *master.Scope) error { return b.DeleteDurable(s.withUser(ctx), client, name) })
}

func describeSubscription(client, name string) string {
	return fmt.Sprintf("%q of client %q", name, client)
}

// Disconnect closes a client connection.
func (s *Session) Disconnect(id string) error {
	on := id
	if client := s.Client(id); client != id { // the id means nothing once the connection is closed
		on += ", " + client
	}
	return s.onMaster(Admin, "disconnect", on, func(b *master.Scope) error { return b.Disconnect(id) })
}

// RemoveJob removes a scheduled message.
func (s *Session) RemoveJob(ctx context.Context, id string) error {
	return s.takeAway(ctx, Operator, "remove-job", id, func(b *master.Scope) error { return explainJobNumber(id, b.RemoveJob(s.withUser(ctx), id)) })
}

// explainJobNumber adds the remedy if a request has failed because it names a job by its number. A number cannot
// select a job, because it may also be a JMSMessageID, and a restored cluster reuses numbers.
func explainJobNumber(id string, err error) error {
	if _, notNumber := strconv.ParseUint(id, 10, 64); notNumber != nil || broker.KindOf(err) != broker.KindNotFound {
		return err
	}
	return fmt.Errorf(`%w: use the field "name" of the job list, because its field "id" is only a position in that list`, err)
}

// RemoveJobs removes the scheduled messages that are due in an inclusive range, or all of them if both times are zero.
func (s *Session) RemoveJobs(ctx context.Context, from, to time.Time) error {
	target, last := "all", int64(math.MaxInt64)
	if !from.IsZero() || !to.IsZero() {
		target, last = from.Format(time.RFC3339)+" to "+to.Format(time.RFC3339), to.UnixMilli()
	}
	return s.onMaster(Operator, "remove-job", target, func(b *master.Scope) error { return b.RemoveJobs(s.withUser(ctx), from.UnixMilli(), last) })
}

// Reschedule changes the due time of a scheduled message.
func (s *Session) Reschedule(ctx context.Context, id string, at time.Time) error {
	return s.onMaster(Operator, "move-job", id, func(b *master.Scope) error { return explainJobNumber(id, b.Reschedule(s.withUser(ctx), id, at)) })
}

// EndTransaction commits or rolls back a prepared XA transaction branch.
func (s *Session) EndTransaction(ctx context.Context, name string, commit bool) error {
	do := "rollback-transaction"
	if commit {
		do = "commit-transaction"
	}
	return s.onMaster(Admin, do, name, func(b *master.Scope) error { return b.EndBranch(ctx, name, commit) })
}

// HandOver transfers leadership to the named node, or to the best slave if to is empty. The result names the new
// master and the messages that were discarded.
func (s *Session) HandOver(ctx context.Context, to string) (result string, err error) {
	if err = s.HasRole(Admin, "transfer"); err == nil {
		result, err = s.transfer(ctx, to)
	}
	s.record(console.Change{Do: "transfer", On: to + forceMark(master.ReviewOf(ctx).Force), Result: result, Err: err})
	return result, err
}

// transfer calls Node.Transfer, and returns the result for the operator and the audit log.
func (m *Model) transfer(ctx context.Context, to string) (result string, err error) {
	before := m.Status()
	if err := m.Transfer(ctx, to); err != nil {
		return "", err
	}
	after := m.Status()
	result = "the master is now " + cmp.Or(after.Master, to, "another node")
	if report := after.TransferSince(&before); report != nil {
		result += "; " + report.Summary()
	}
	return result, nil
}

// ResetStatistics resets the counters of one destination, or of all destinations if d is the zero
// value.
func (s *Session) ResetStatistics(d message.Destination) error {
	return s.onMaster(Operator, "reset statistics", d.String(), func(b *master.Scope) error { return b.ResetStatistics(d) })
}
