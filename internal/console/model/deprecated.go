package model

import (
	"context"

	"github.com/quorate/quorate/internal/broker"
)

// BringBack is the former name of RestoreFromBin.
//
// Deprecated: Use RestoreFromBin.
func (s *Session) BringBack(ctx context.Context, id string) (c broker.Change, err error) {
	return s.RestoreFromBin(ctx, id)
}
