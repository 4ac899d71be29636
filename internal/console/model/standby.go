package model

import (
	"context"
	"errors"

	"github.com/quorate/quorate/internal/cluster/standby"
)

// A Follower is a Node of a standby site, which replicates from another cluster.
type Follower interface {
	// Promote turns the standby site into the primary cluster. Unless force is set, it fails while
	// the other cluster serves clients, or if messages are damaged.
	Promote(ctx context.Context, force bool) error
}

// A Successor is a Node whose cluster may have been promoted to replace another cluster.
type Successor interface {
	Succeeded() (*standby.Succession, error)
}

// Promote turns the standby site that this node belongs to into the primary cluster.
func (s *Session) Promote(ctx context.Context, force bool) error {
	return s.change(Admin, "promote the site", s.Status().Node+forceMark(force), func() error {
		f, ok := s.Node.(Follower)
		if !ok {
			return errors.New("cannot promote: this node is not a standby site")
		}
		return f.Promote(ctx, force)
	})
}

// Succeeded returns the point at which this cluster replaced another cluster, or nil if it was
// never promoted.
func (s *Session) Succeeded() (*standby.Succession, error) {
	n, ok := s.Node.(Successor)
	if !ok {
		return nil, nil
	}
	return n.Succeeded()
}
