package model

import (
	"context"
	"fmt"

	"github.com/quorate/quorate/internal/broker/master"
)

// describeGroup describes a dead letter group for the audit log. An ID does not reveal the group's
// origin and cause, so describeGroup looks up the first message. If that fails, the description has
// only the ID, and the operation itself reports the error.
func (s *Session) describeGroup(ctx context.Context, queue, id string) string {
	if id == "" {
		return ""
	}
	text := fmt.Sprintf(" dead letter group %.100s", id)
	b, err := s.Serving()
	if err != nil || s.May(Operator, "") != nil {
		return text
	}
	scan, err := b.DeadLetterGroups(ctx, queue, master.GroupQuery{Only: id, First: true})
	if err != nil || len(scan.Groups) == 0 {
		return text
	}
	g := &scan.Groups[0]
	if g.Original != "" {
		text += " from " + g.Original
	}
	if g.Subscription != "" {
		text += " subscription " + g.Subscription
	}
	if g.Cause != "" {
		text += ": " + g.Cause
	}
	return text
}
