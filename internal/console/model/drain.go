package model

import (
	"cmp"
	"context"
	"errors"
)

// A Drainer is a Node that can move the clients of a member to the other members.
type Drainer interface {
	// Drain starts to drain the named member, or this node if member is empty. With undo, the
	// member accepts clients again. Drain returns once the member has received the request.
	Drain(ctx context.Context, member string, undo bool) error
}

// Drain starts or undoes the drain of a member, or of this node if member is empty.
func (s *Session) Drain(ctx context.Context, member string, undo bool) error {
	do := "drain"
	if undo {
		do = "undo drain"
	}
	return s.changeAs(Admin, do, cmp.Or(member, s.Status().Node), func() error {
		d, ok := s.Node.(Drainer)
		if !ok {
			return errors.New("cannot drain: this node accepts no clients")
		}
		return d.Drain(ctx, member, undo)
	})
}
