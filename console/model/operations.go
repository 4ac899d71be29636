package model

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/selector"
	"github.com/quorate/quorate/store"
)

// master does something with the master's broker, in the name of the user.
func (s *Session) onMaster(required Role, do, on string, fn func(*broker.Broker) error) error {
	return s.change(required, do, on, func() error {
		b, err := s.Serving()
		if err != nil {
			return s.Elsewhere(err)
		}
		return fn(b)
	})
}

// Typed returns a destination that a person has named. Clients of ActiveMQ cannot reach one with blanks around its name, and
// "queue://orders", which is copied from where it is shown, is the queue "orders", unless there is one of just that name.
func (s *Session) Typed(d message.Destination) message.Destination {
	d.Name = strings.TrimSpace(d.Name)
	named, err := message.ParseDestination(d.Name)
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

// Create makes a queue or a topic.
func (s *Session) Create(ctx context.Context, d message.Destination) error {
	d = s.Typed(d)
	return s.onMaster(Admin, "create", d.String(), func(b *broker.Broker) error { return b.Create(ctx, d) })
}

// Delete deletes a queue with all that is in it, or a topic. One that is in use is refused.
func (s *Session) Delete(ctx context.Context, d message.Destination) error {
	return s.onMaster(Admin, "delete", d.String(), func(b *broker.Broker) error {
		if d.Kind.IsTopic() {
			return b.DeleteTopic(d.Name)
		}
		return b.Delete(s.withUser(ctx), d.Name)
	})
}

// Purge removes all that waits in a queue.
func (s *Session) Purge(ctx context.Context, name string) error {
	return s.onMaster(Operator, "purge", queue(name).String(), func(b *broker.Broker) error { return b.Purge(s.withUser(ctx), name) })
}

// Pause stops the deliveries of a queue, or lets them go on.
func (s *Session) Pause(ctx context.Context, name string, paused bool) error {
	do := "resume"
	if paused {
		do = "pause"
	}
	return s.onMaster(Operator, do, queue(name).String(), func(b *broker.Broker) error {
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

// A pause is who has paused a queue, as far as this node knows: the audit log of another one may have it.
type pauseRecord struct {
	by string
	at time.Time
}

func (m *Model) pausedBy(queue string) []string {
	if p, ok := m.pauses.Load(queue); ok {
		return []string{fmt.Sprintf("by %s, since %s", p.(pauseRecord).by, p.(pauseRecord).at.Format(time.RFC3339))}
	}
	return nil
}

// A handling is an operation on some messages of a queue.
type bulkOp func(*broker.Broker) (broker.Change, error)

func (s *Session) runBulkOp(do, name string, sel *broker.Selection, to string, fn bulkOp) (c broker.Change, err error) {
	err = s.onMaster(Operator, do, queue(name).String()+describeSelection(sel)+to, func(b *broker.Broker) (err error) {
		if chosen, err := selector.Parse(sel.Selector); err == nil && chosen == nil && sel.Selector != "" { // a slip must not mean the whole queue
			return fmt.Errorf("%w: the selector %q is blank", ErrBad, sel.Selector)
		}
		if c, err = fn(b); err != nil && c.Done > 0 { // who repeats a copy has these twice
			err = fmt.Errorf("%w; done before that: %d", err, c.Done)
		}
		return err
	})
	return c, err
}

// Remove removes messages of a queue.
func (s *Session) Remove(ctx context.Context, name string, sel broker.Selection) (broker.Change, error) {
	return s.runBulkOp("remove messages", name, &sel, "", func(b *broker.Broker) (broker.Change, error) { return b.Remove(s.withUser(ctx), name, sel) })
}

// Move moves messages of a queue to another destination.
func (s *Session) Move(ctx context.Context, name string, sel broker.Selection, to message.Destination) (broker.Change, error) {
	to = s.Typed(to)
	return s.runBulkOp("move messages", name, &sel, " to "+to.String(), func(b *broker.Broker) (broker.Change, error) { return b.Move(s.withUser(ctx), name, sel, to) })
}

// Copy sends copies of messages to another destination.
func (s *Session) Copy(ctx context.Context, name string, sel broker.Selection, to message.Destination) (broker.Change, error) {
	to = s.Typed(to)
	return s.runBulkOp("copy messages", name, &sel, " to "+to.String(), func(b *broker.Broker) (broker.Change, error) {
		if to == queue(name) { // a slip would double the queue
			return broker.Change{}, fmt.Errorf("%w: the messages are in %s already", ErrBad, to)
		}
		n, err := b.Copy(ctx, name, sel, to)
		return broker.Change{Done: n}, err
	})
}

// Retry sends dead letters back to where they died.
func (s *Session) Retry(ctx context.Context, name string, sel broker.Selection) (broker.Change, error) {
	return s.runBulkOp("retry", name, &sel, "", func(b *broker.Broker) (broker.Change, error) { return b.SendBack(s.withUser(ctx), name, sel) })
}

// about says in the audit log which messages were meant.
func describeSelection(sel *broker.Selection) string {
	switch {
	case sel.ID != "":
		return " " + sel.ID
	case len(sel.Places) == 1:
		return " " + string(sel.Places[0])
	case sel.Places != nil:
		return fmt.Sprintf(" %d messages", len(sel.Places))
	case sel.Selector != "":
		return " " + sel.Selector
	}
	return ""
}

// Send sends a message, and returns its id when it is confirmed.
func (s *Session) Send(ctx context.Context, m *message.Message) (id string, err error) {
	return s.post(ctx, Operator, m)
}

// SendAsClient is Send for /api/message, where a console user with the role "user" may send too.
// The broker has no permissions for such a user, so only an operator may remove scheduled messages.
func (s *Session) SendAsClient(ctx context.Context, m *message.Message) (id string, err error) {
	if s.User.Client && !s.User.OfBroker {
		return s.post(ctx, Nobody, m)
	}
	return s.Send(ctx, m)
}

func (s *Session) post(ctx context.Context, required Role, m *message.Message) (id string, err error) {
	err = s.onMaster(required, "send", m.Destination.String(), func(b *broker.Broker) (err error) {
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
		id, err = b.Post(s.withUser(ctx), m)
		return err
	})
	return id, err
}

// DropGroup takes a message group of a queue from its consumer; the empty name stands for all.
func (s *Session) DropGroup(ctx context.Context, name, group string) (n int, err error) {
	err = s.onMaster(Operator, "drop-group", queue(name).String()+" "+group, func(b *broker.Broker) (err error) {
		n, err = b.DropGroup(ctx, name, group)
		return err
	})
	return n, err
}

// Subscribe makes a durable subscription whose client has not come yet.
func (s *Session) Subscribe(ctx context.Context, sub store.Subscription) error {
	sub.Topic = s.Typed(message.Destination{Kind: message.Topic, Name: sub.Topic}).Name
	return s.onMaster(Admin, "create subscription", describeSubscription(sub.Client, sub.Name), func(b *broker.Broker) error { return b.CreateDurable(ctx, sub) })
}

// Unsubscribe deletes a durable subscription with all that waits for it.
func (s *Session) Unsubscribe(ctx context.Context, client, name string) error {
	return s.onMaster(Admin, "delete subscription", describeSubscription(client, name), func(b *broker.Broker) error { return b.DeleteDurable(s.withUser(ctx), client, name) })
}

func describeSubscription(client, name string) string {
	return fmt.Sprintf("%q of client %q", name, client)
}

// Disconnect ends a connection.
func (s *Session) Disconnect(id string) error {
	return s.onMaster(Admin, "disconnect", id, func(b *broker.Broker) error { return b.Disconnect(id) })
}

// RemoveJob removes a message that waits for its time.
func (s *Session) RemoveJob(ctx context.Context, id string) error {
	return s.onMaster(Operator, "remove-job", id, func(b *broker.Broker) error { return b.RemoveJob(ctx, id) })
}

// Reschedule has a message that waits for its time delivered at another one.
func (s *Session) Reschedule(ctx context.Context, id string, at time.Time) error {
	return s.onMaster(Operator, "move-job", id, func(b *broker.Broker) error { return b.Reschedule(ctx, id, at) })
}

// EndTransaction commits a prepared branch of a distributed transaction, or rolls it back.
func (s *Session) EndTransaction(ctx context.Context, name string, commit bool) error {
	do := "rollback-transaction"
	if commit {
		do = "commit-transaction"
	}
	return s.onMaster(Admin, do, name, func(b *broker.Broker) error { return b.EndBranch(ctx, name, commit) })
}

// HandOver hands the mastership to a node, or to the best slave.
func (s *Session) HandOver(ctx context.Context, to string) error {
	return s.change(Admin, "transfer", to, func() error { return s.Transfer(ctx, to) })
}

// ResetStatistics begins to count anew: for one destination, or for all with the zero one.
func (s *Session) ResetStatistics(d message.Destination) error {
	return s.onMaster(Operator, "reset statistics", d.String(), func(b *broker.Broker) error {
		b.ResetStatistics(d)
		return nil
	})
}
