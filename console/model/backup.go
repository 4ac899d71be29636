package model

import (
	"errors"

	"github.com/quorate/quorate/backup"
)

// Copied is a Node of which copies can be made.
type Copied interface{ Copies() backup.Source }

// Copies returns what is copied from, for a user who may see every message.
func (s *Session) Copies() (backup.Source, error) {
	var from backup.Source
	if n, ok := s.Node.(Copied); ok {
		from = n.Copies()
	}
	if from == nil {
		return nil, errors.New("this node is no member of a cluster: copy one that is")
	}
	return from, s.May(Admin, "copy the store")
}

// BeginCopy makes a checkpoint to copy, and notes it in the audit log.
func (s *Session) BeginCopy(begin func(backup.Source) error) error {
	return s.change(Admin, "copy the store", s.Status().Node, func() error {
		from, err := s.Copies()
		if err != nil {
			return err
		}
		return begin(from)
	})
}
