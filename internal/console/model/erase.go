package model

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/message/selector"
)

// EraseAction is the action of an erasure in the audit log.
const EraseAction = "erase messages"

// Erase destroys the selected messages in all their states. The error is ErrIncomplete if some of them remain.
// The audit log gets the counts, but no value of the filter, because that may be the very data to erase.
func (s *Session) Erase(ctx context.Context, e master.Erasure) (done master.Erased, err error) {
	b, err := s.servingAs(Admin, EraseAction)
	if err == nil {
		err = checkNotBlank(&e.Filter)
	}
	if err == nil {
		done, err = b.Erase(s.withUser(ctx), e)
	}
	if err == nil && len(done.Remaining) > 0 {
		err = fmt.Errorf("%w. %s", ErrIncomplete, strings.Join(done.Remaining, " "))
	}
	s.record(console.Change{Do: EraseAction, On: e.Place() + describeFields(&e.Filter), Result: describeErased(&done), Err: withoutSelector(err)})
	return done, err
}

// checkNotBlank refuses a selector that has only spaces, and would select all messages by accident.
func checkNotBlank(f *master.Filter) error {
	if chosen, err := selector.Parse(f.Selector); err == nil && chosen == nil && f.Selector != "" {
		return BadField("selector", "the selector %q is blank", f.Selector)
	}
	return nil
}

// withoutSelector replaces the error for an invalid selector, which quotes a part of it.
func withoutSelector(err error) error {
	if isSelectorError(err) {
		return errors.New("the selector is invalid")
	}
	return err
}

// describeFields names the fields of a filter that are set, without their values.
func describeFields(f *master.Filter) string {
	var names []string
	for _, field := range [][2]string{{"id", f.ID}, {"correlation id", f.CorrelationID}, {"selector", f.Selector}, {"text", f.Text}} {
		if field[1] != "" {
			names = append(names, field[0])
		}
	}
	if names == nil {
		return ""
	}
	return " by " + strings.Join(names, " and ")
}

// maxAuditedCounts limits the audit record of an erasure, whose wildcard can match 100,000 destinations.
const maxAuditedCounts = 100

func describeErased(done *master.Erased) string {
	parts := []string{fmt.Sprintf("%d messages erased", done.Messages())}
	for _, f := range done.Found[:min(len(done.Found), maxAuditedCounts)] {
		parts = append(parts, fmt.Sprintf("%s: %d %s", f.Place(), f.Messages, f.State))
	}
	if more := len(done.Found) - maxAuditedCounts; more > 0 {
		parts = append(parts, fmt.Sprintf("%d further counts", more))
	}
	return strings.Join(parts, "; ")
}
