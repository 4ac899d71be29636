package api

import (
	"context"
	"fmt"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// runBulkOp applies an operation to the selected messages of a queue. If hasTarget is set, it calls
// withTarget[0] with the target destination (move and copy). Otherwise it calls inPlace.
func (c *call) runBulkOp(hasTarget bool, inPlace func(context.Context, string, master.Selection) (master.Change, error),
	withTarget ...func(context.Context, string, master.Selection, message.Destination) (master.Change, error)) (any, error) {
	var s Selection
	if err := c.read(&s); err != nil {
		return nil, err
	}
	sel, err := s.selection()
	if err != nil {
		return nil, err
	}
	var done master.Change
	if hasTarget {
		to, err := message.ParseDestination(s.To)
		if err != nil {
			return nil, model.BadField("to", "invalid field \"to\": %w", err)
		}
		if err := c.checkNoPattern(c.s.Typed(to)); err != nil {
			return nil, err
		}
		done, err = withTarget[0](c.Context(), c.PathValue("name"), sel, to)
		return Change(done), err
	}
	if s.To != "" {
		return nil, model.BadField("to", "the field \"to\" is allowed only for move and copy")
	}
	done, err = inPlace(c.Context(), c.PathValue("name"), sel)
	return Change(done), err
}

// checkNoPattern refuses a target with wildcards, unless a destination has that name. The messages would not go to the
// matching destinations, as the user expects, but create one that is named like the pattern.
func (c *call) checkNoPattern(to message.Destination) error {
	b, err := c.broker()
	if err != nil {
		return err
	}
	all, _ := to.Split() // the broker reports a malformed list
	for _, one := range all {
		if _, exists := b.Destination(one); !exists && wildcard.IsPattern(one.Name) {
			return model.BadField("to", "%s has a wildcard: name one queue or topic", one)
		}
	}
	return nil
}

// selection validates and converts s. It rejects an empty selection, so that a mistake cannot
// select the whole queue.
func (s *Selection) selection() (master.Selection, error) {
	some := s.Places != nil || s.Filter != (Filter{}) || s.DeadLetterGroup != ""
	if some == s.All {
		return master.Selection{}, fmt.Errorf("%w: specify either places, id, correlationId, selector, text or deadLetterGroup, or \"all\": true", model.ErrBad)
	}
	if s.Most < 0 {
		return master.Selection{}, model.BadField("most", "the field \"most\" must not be negative")
	}
	sel := master.Selection{Filter: master.Filter(s.Filter), UpTo: master.Place(s.UpTo), Most: s.Most, DeadLetterGroup: s.DeadLetterGroup}
	for _, p := range s.Places {
		sel.Places = append(sel.Places, master.Place(p))
	}
	if s.Places != nil && sel.Places == nil {
		sel.Places = []master.Place{}
	}
	return sel, nil
}
