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

func (s *Session) audit(do, on string, err error) { s.record(console.Change{Do: do, On: on, Err: err}) }

// record writes an audit record in the name of the session's user.
func (s *Session) record(c console.Change) {
	if errors.Is(c.Err, master.ErrDryRun) {
		return
	}
	s.audited.Add(1)
	c.User, c.Source = s.User.Name, s.User.Source
	s.Changed(c)
}

// forceMark ends the object of an audit record if the user has overridden a check.
func forceMark(force bool) string {
	if force {
		return " (forced)"
	}
	return ""
}
