package model

import (
	"context"
	"errors"

	"github.com/quorate/quorate/internal/security/protection"
)

// A Lifter is a Node that can change which protections its cluster requires.
type Lifter interface {
	// Lift lets nodes without the given protections serve clients. With undo, the cluster requires them again.
	Lift(ctx context.Context, kinds protection.Set, undo bool) error
}

// The actions of Lift in the audit log.
const (
	LiftAction     = "lift the requirement"
	UndoLiftAction = "restore the requirement"
)

// Lift lifts or restores the cluster's requirement of the given protections.
func (s *Session) Lift(ctx context.Context, kinds protection.Set, undo bool) error {
	do := LiftAction
	if undo {
		do = UndoLiftAction
	}
	return s.change(Admin, do, kinds.String(), func() error {
		l, ok := s.Node.(Lifter)
		if !ok {
			return errors.New("this node cannot change the requirements of the cluster")
		}
		return l.Lift(ctx, kinds, undo)
	})
}
