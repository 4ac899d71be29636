package model

import (
	"context"
	"errors"

	"github.com/quorate/quorate/backup/site"
)

// A Follower is a Node that follows another cluster.
type Follower interface {
	// Promote makes it lead. Unless forced it refuses while the other cluster serves clients.
	Promote(ctx context.Context, force bool) error
}

// A Successor is a Node whose cluster may have taken the place of another one.
type Successor interface {
	Succeeded() (*site.Succession, error)
}

// Promote makes a node that follows another cluster lead.
func (s *Session) Promote(ctx context.Context, force bool) error {
	return s.change(Admin, "promote the site", s.Status().Node, func() error {
		f, ok := s.Node.(Follower)
		if !ok {
			return errors.New("this node follows no other cluster: there is nothing to promote")
		}
		return f.Promote(ctx, force)
	})
}

// Succeeded returns where this cluster took the place of another one, nil if it did not.
func (s *Session) Succeeded() (*site.Succession, error) {
	n, ok := s.Node.(Successor)
	if !ok {
		return nil, nil
	}
	return n.Succeeded()
}
