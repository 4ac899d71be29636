package model

import (
	"context"
	"errors"
)

// A Restarter is a Node that can replace its process with a new one, which runs the program and reads the files as they are now.
type Restarter interface {
	// CheckRestart returns the reason why the node would not start again. Without force, it also refuses a restart that would
	// drop messages or end the quorum.
	CheckRestart(ctx context.Context, force bool) error
	// Restart returns at once, and begins the restart when ctx is done.
	Restart(ctx context.Context)
}

// The actions of a restart in the audit log.
const (
	RestartAction      = "restart"
	CheckRestartAction = "check a restart"
)

// CheckRestart returns the error with which Restart would be refused.
func (s *Session) CheckRestart(ctx context.Context, force bool) error {
	if err := s.May(Admin, CheckRestartAction); err != nil {
		return err
	}
	_, err := s.checkedRestarter(ctx, force)
	return err
}

// Restart restarts this node when the request has ended.
func (s *Session) Restart(ctx context.Context, force bool) error {
	return s.change(Admin, RestartAction, s.Status().Node+forceMark(force), func() error {
		r, err := s.checkedRestarter(ctx, force)
		if err == nil {
			r.Restart(ctx)
		}
		return err
	})
}

func (s *Session) checkedRestarter(ctx context.Context, force bool) (Restarter, error) {
	r, ok := s.Node.(Restarter)
	if !ok {
		return nil, errors.New("this node cannot restart itself")
	}
	return r, r.CheckRestart(ctx, force)
}
