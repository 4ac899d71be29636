package model

import (
	"errors"
	"net/http"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console"
)

// Attempt runs a request that may change something, and ensures that a refusal is audited.
// Operations normally write their own audit record. If the request is refused for lack of
// permission before any operation has written a record, Attempt writes one. Every console interface
// passes its changes through Attempt.
func (s *Session) Attempt(do, on string, request func() error) error {
	before := s.audited.Load()
	err := request()
	if Status(err) == http.StatusForbidden && s.audited.Load() == before {
		s.audit(do, on, err)
	}
	return err
}

func (s *Session) audit(do, on string, err error) {
	if errors.Is(err, master.ErrDryRun) {
		return
	}
	s.audited.Add(1)
	s.Changed(console.Change{User: s.User.Name, Source: s.User.Source, Do: do, On: on, Err: err})
}

// forceMark ends the object of an audit record if the user has overridden a check.
func forceMark(force bool) string {
	if force {
		return " (forced)"
	}
	return ""
}
