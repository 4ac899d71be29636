package model

import (
	"context"

	"github.com/quorate/quorate/internal/broker/master"
)

// CachedSelectors lists the cached selectors of a queue of a selector-aware virtual topic.
func (m *Model) CachedSelectors(ctx context.Context, queue string) ([]string, error) {
	b, err := m.Serving()
	if err != nil {
		return nil, m.Elsewhere(err)
	}
	return b.CachedSelectors(ctx, queue)
}

// DeleteCachedSelectors deletes one cached selector of a queue, or all of them if selector is empty.
// It returns the number of deleted selectors.
func (s *Session) DeleteCachedSelectors(ctx context.Context, name, selector string) (n int, err error) {
	err = s.onMaster(Admin, "drop-selector", queue(name).String()+" "+selector, func(b *master.Scope) (err error) {
		n, err = b.DeleteCachedSelectors(ctx, name, selector)
		return err
	})
	return n, err
}
