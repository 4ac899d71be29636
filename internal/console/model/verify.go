package model

import (
	"context"
	"errors"

	"github.com/quorate/quorate/internal/console"
)

// A Verifier is a Node that can compare the replicas of its cluster.
type Verifier interface {
	// Verify makes every member check its files and hash its state, and waits for the results.
	Verify(ctx context.Context) (console.Verification, error)
}

// Verify compares the replicas. A difference is a result, not an error.
func (s *Session) Verify(ctx context.Context) (result console.Verification, err error) {
	err = s.changeAs(Admin, "verify", "the cluster", func() (err error) {
		v, ok := s.Node.(Verifier)
		if !ok {
			return errors.New("cannot verify: this node has no open store")
		}
		result, err = v.Verify(ctx)
		return err
	})
	return result, err
}
