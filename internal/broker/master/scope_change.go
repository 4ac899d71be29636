package master

import (
	"cmp"
	"context"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/history"
	"github.com/quorate/quorate/internal/storage/store"
)

// This file has the methods of Scope that change the broker. Each needs the permissions with which a client could
// cause the same effect.

func (s *Scope) Create(ctx context.Context, d message.Destination) error {
	if s.user != nil {
		name := s.user.master.dotted(d)
		if err := cmp.Or(s.user.mayAll(access.Create, name), s.user.mayCreate(name)); err != nil {
			return err
		}
	}
	return s.b.Create(ctx, d)
}

func (s *Scope) Delete(ctx context.Context, name string) error {
	if err := s.mayManage(asQueue(name)); err != nil {
		return err
	}
	return s.endingHistory(ctx, "delete", history.Query{Queue: name}, nil, func(ctx context.Context) error { return s.b.Delete(ctx, name) })
}

func (s *Scope) DeleteTopic(ctx context.Context, name string) error {
	topic := message.Destination{Kind: message.Topic, Name: name}
	if err := s.mayManage(topic); err != nil {
		return err
	}
	if review := ReviewOf(ctx); review.EndsHistory && hasWildcard(name) {
		review.EndsHistory, review.HistoryStays = false, "the name would select that of other topics too"
	}
	return s.endingHistory(ctx, "delete", history.Query{Pattern: topic}, nil, func(ctx context.Context) error { return s.b.DeleteTopic(ctx, name) })
}

// CreateDurable needs the permissions of a subscriber. The subscription has no owner until a client opens it.
func (s *Scope) CreateDurable(ctx context.Context, want store.Subscription) error {
	if err := s.mayCreateDurable(&want); err != nil {
		return err
	}
	return s.b.CreateDurable(ctx, want)
}

func (s *Scope) mayCreateDurable(want *store.Subscription) error {
	if s.user == nil {
		return nil
	}
	topics := s.user.master.dotted(message.Destination{Kind: message.Topic, Name: want.Topic})
	return cmp.Or(s.user.mayAll(access.Read, topics), s.user.mayCreateAll(topics), s.user.mayAddDurable(want))
}

func (s *Scope) DeleteDurable(ctx context.Context, client, name string) error {
	if s.user != nil {
		_, box, err := s.b.lookupDurable("unsubscribe", client, name)
		if err == nil && s.mayManage(box.dest) != nil {
			err = s.user.mayUseMailbox(box)
		}
		if err != nil {
			return err
		}
	}
	past := history.Query{Client: client, Subscription: name}
	return s.endingHistory(ctx, "unsubscribe", past, nil, func(ctx context.Context) error { return s.b.DeleteDurable(ctx, client, name) })
}

func (s *Scope) Purge(ctx context.Context, name string) error {
	if err := s.mayControl(asQueue(name)); err != nil {
		return err
	}
	return s.endingHistory(ctx, "purge", history.Query{Queue: name}, nil, func(ctx context.Context) error { return s.b.Purge(ctx, name) })
}

func (s *Scope) Pause(ctx context.Context, name string) error {
	if err := s.mayControl(asQueue(name)); err != nil {
		return err
	}
	return s.b.Pause(ctx, name)
}

func (s *Scope) Resume(ctx context.Context, name string) error {
	if err := s.mayControl(asQueue(name)); err != nil {
		return err
	}
	return s.b.Resume(ctx, name)
}

func (s *Scope) DropGroup(ctx context.Context, name, group string) (int, error) {
	if err := s.mayControl(asQueue(name)); err != nil {
		return 0, err
	}
	return s.b.DropGroup(ctx, name, group)
}

func (s *Scope) DeleteCachedSelectors(ctx context.Context, queue, text string) (int, error) {
	if err := s.mayControl(asQueue(queue)); err != nil {
		return 0, err
	}
	return s.b.DeleteCachedSelectors(ctx, queue, text)
}

func (s *Scope) ResetStatistics(d message.Destination) error {
	err := s.mayControl(cmp.Or(d, everything))
	if err == nil {
		s.b.ResetStatistics(d)
	}
	return err
}

// Post checks the message like a client's.
func (s *Scope) Post(ctx context.Context, m *message.Message) (id string, err error) {
	if s.user != nil {
		if err := s.user.maySendNamed(m.Destination); err != nil {
			return "", err
		}
	}
	return s.b.Post(s.into(ctx), m)
}

// PostBatch is like Post.
func (s *Scope) PostBatch(ctx context.Context, batch Batch) (int, error) {
	if s.user != nil {
		if err := s.user.maySendNamed(batch.To); err != nil {
			return 0, err
		}
	}
	return s.b.PostBatch(s.into(ctx), batch)
}

// UserID returns the JMSXUserID that Post gives to the messages of a request.
func (s *Scope) UserID(ctx context.Context) string { return s.b.userID(ctx) }

// Remove, Move, Copy and SendBack also accept a wildcard; see inQueues. Even Remove needs the read permission, because
// the count for a selector reveals the content of messages.

func (s *Scope) Remove(ctx context.Context, name string, sel Selection) (c Change, err error) {
	past := history.Query{Queue: name}
	if ms := s.b.current(); ms != nil && s.IsQueuePattern(name) {
		past = history.Query{Pattern: ms.dotted(asQueue(name))}
	}
	err = s.endingHistory(ctx, "remove", past, &sel, func(ctx context.Context) (err error) {
		c, err = s.inQueues(ctx, "remove", name, sel, message.Destination{}, s.b.Remove)
		return err
	})
	return c, err
}

func (s *Scope) Move(ctx context.Context, name string, sel Selection, to message.Destination) (Change, error) {
	if err := s.maySend(to); err != nil {
		return Change{}, err
	}
	return s.inQueues(ctx, "move", name, sel, to, func(ctx context.Context, name string, sel Selection) (Change, error) {
		return s.b.Move(ctx, name, sel, to)
	})
}

func (s *Scope) Copy(ctx context.Context, name string, sel Selection, to message.Destination) (int, error) {
	if err := s.maySend(to); err != nil {
		return 0, err
	}
	c, err := s.inQueues(ctx, "copy", name, sel, to, func(ctx context.Context, name string, sel Selection) (Change, error) {
		n, err := s.b.Copy(ctx, name, sel, to)
		return Change{Done: n}, err
	})
	return c.Done, err
}

// SendBack skips the dead letters to whose original destinations the user may not send.
func (s *Scope) SendBack(ctx context.Context, name string, sel Selection) (Change, error) {
	return s.inQueues(s.into(ctx), "retry", name, sel, message.Destination{}, s.b.SendBack)
}

// RestoreFromBin needs the write permission, and the permissions for creating a queue or subscription that is missing.
func (s *Scope) RestoreFromBin(ctx context.Context, id uint64) (Change, error) {
	if s.user != nil {
		d, err := s.binEntry("restore from the bin", id)
		if err == nil {
			err = s.mayRestore(&d)
		}
		if err != nil {
			return Change{}, err
		}
	}
	return s.b.RestoreFromBin(ctx, id)
}

func (s *Scope) mayRestore(d *Discard) error {
	if err := s.user.mayAll(access.Write, d.source()); err != nil {
		return err
	}
	switch {
	case d.Durable == nil:
		return s.user.mayCreateAll(d.source())
	case s.user.master.registry.recipient(d.Durable.Client, d.Durable.Name) == nil: // the new subscription has no owner
		return cmp.Or(s.mayManage(d.Destination), s.mayCreateDurable(d.Durable))
	}
	return nil
}

func (s *Scope) Forget(ctx context.Context, id uint64) error {
	if s.user != nil {
		d, err := s.binEntry("empty the bin", id)
		if err == nil {
			err = s.mayControl(d.source())
		}
		if err != nil {
			return err
		}
	}
	return s.b.Forget(ctx, id)
}

func (s *Scope) binEntry(op string, id uint64) (Discard, error) {
	d, exists := s.Discarded(id)
	if !exists {
		return d, broker.Errorf(broker.KindNotFound, op, "the bin has no entry %d", id)
	}
	return d, nil
}

// RemoveJob, RemoveJobs and Reschedule need the permissions with which a client removes a job. RemoveJobs skips the other jobs.

func (s *Scope) RemoveJob(ctx context.Context, id string) error {
	return s.b.RemoveJob(s.into(ctx), id)
}

func (s *Scope) RemoveJobs(ctx context.Context, from, to int64) error {
	return s.b.RemoveJobs(s.into(ctx), from, to)
}

func (s *Scope) Reschedule(ctx context.Context, id string, due time.Time) error {
	return s.b.Reschedule(s.into(ctx), id, due)
}

func (s *Scope) EndBranch(ctx context.Context, name string, commit bool) error {
	return s.b.EndBranch(s.into(ctx), name, commit)
}
