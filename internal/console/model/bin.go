package model

import (
	"context"
	"fmt"
	"strconv"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/storage/store"
)

// withUser returns a context that carries the user's name, which the broker records in bin entries and in the trace.
// It also carries a review, which gives the request a bin entry of its own.
func (s *Session) withUser(ctx context.Context) context.Context {
	return master.WithUser(master.WithReview(ctx, master.ReviewOf(ctx)), s.User.Name)
}

// RestoreFromBin restores purged, removed or deleted messages from the bin. If the restore has to
// recreate a queue or a subscription, the user needs the role admin.
func (s *Session) RestoreFromBin(ctx context.Context, id string) (c master.Change, err error) {
	err = s.changeBinEntry("bring back", id, func(b *master.Scope, n uint64) error {
		restore := func(ctx context.Context, b *master.Scope) (master.Change, error) {
			return b.RestoreFromBin(s.withUser(ctx), n)
		}
		c, err = bulkOp(restore).complete(ctx, b)
		return err
	})
	return c, err
}

// Forget permanently deletes an entry of the bin.
func (s *Session) Forget(ctx context.Context, id string) error {
	return s.changeBinEntry("empty the bin", id, func(b *master.Scope, n uint64) error { return b.Forget(s.withUser(ctx), n) })
}

func (s *Session) changeBinEntry(do, id string, fn func(*master.Scope, uint64) error) error {
	if err := s.May(Operator, do); err != nil {
		return s.changeAs(Operator, do, id, nil)
	}
	b, err := s.Serving()
	if err != nil {
		return s.Elsewhere(err)
	}
	n, parseErr := strconv.ParseUint(id, 10, 64)
	d, exists := b.Discarded(n)
	if parseErr != nil || !exists {
		return fmt.Errorf("%w: the bin has no entry %q", ErrMissing, id)
	}
	subject := OriginOf(&d)
	if d.Durable != nil {
		subject = "the subscription " + describeSubscription(d.Durable.Client, d.Durable.Name)
	}
	return s.changeAs(RoleFor(b, &d), do, fmt.Sprintf("%s: %d messages, %s", subject, d.Messages, d.How), func() error { return fn(b, d.ID) })
}

// OriginOf names the destination from which the messages of a bin entry came.
func OriginOf(d *master.Discard) string {
	if d.Jobs {
		return "scheduled messages"
	}
	return d.Destination.String()
}

// RoleFor returns the role that may restore or delete a bin entry.
func RoleFor(b *master.Scope, d *master.Discard) Role {
	if d.Jobs || d.How == store.HowDeleted || !originExists(b, d) {
		return Admin
	}
	return Operator
}

// originExists reports whether the queue or durable subscription of a bin entry exists.
func originExists(b *master.Scope, d *master.Discard) bool {
	if d.Durable == nil {
		_, exists := b.Destination(d.Destination)
		return exists
	}
	s, exists := b.Durable(d.Durable.Client, d.Durable.Name)
	return exists && *s.Durable == *d.Durable
}
