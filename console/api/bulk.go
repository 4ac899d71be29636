package api

import (
	"context"
	"fmt"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/console/model"
	"github.com/quorate/quorate/message"
)

// handle does something with some messages of a queue: here, or with those that have somewhere to go, there.
func (c *call) runBulkOp(hasTarget bool, inPlace func(context.Context, string, broker.Selection) (broker.Change, error),
	withTarget ...func(context.Context, string, broker.Selection, message.Destination) (broker.Change, error)) (any, error) {
	var s Selection
	if err := c.read(&s); err != nil {
		return nil, err
	}
	sel, err := s.selection()
	if err != nil {
		return nil, err
	}
	var done broker.Change
	if hasTarget {
		to, err := message.ParseDestination(s.To)
		if err != nil {
			return nil, fmt.Errorf("%w: to: %w", model.ErrBad, err)
		}
		done, err = withTarget[0](c.Context(), c.PathValue("name"), sel, to)
		return Change(done), err
	}
	if s.To != "" {
		return nil, fmt.Errorf("%w: to is for move and copy", model.ErrBad)
	}
	done, err = inPlace(c.Context(), c.PathValue("name"), sel)
	return Change(done), err
}

// selection refuses one that says nothing: a slip must not mean a whole queue.
func (s *Selection) selection() (broker.Selection, error) {
	some := s.Places != nil || s.ID != "" || s.Selector != ""
	if some == s.All {
		return broker.Selection{}, fmt.Errorf("%w: want places, id or selector, or else all: true", model.ErrBad)
	}
	if s.Most < 0 {
		return broker.Selection{}, fmt.Errorf("%w: most: want a number from 0", model.ErrBad)
	}
	sel := broker.Selection{ID: s.ID, Selector: s.Selector, UpTo: broker.Place(s.UpTo), Most: s.Most}
	for _, p := range s.Places {
		sel.Places = append(sel.Places, broker.Place(p))
	}
	if s.Places != nil && sel.Places == nil {
		sel.Places = []broker.Place{}
	}
	return sel, nil
}
