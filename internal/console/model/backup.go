package model

import (
	"errors"

	"github.com/quorate/quorate/internal/cluster/backup"
)

// Copied is implemented by a Node that can be backed up.
type Copied interface{ Copies() backup.Source }

// Copies returns the node's backup source. A backup contains every message, so the user needs the
// role admin.
func (s *Session) Copies() (backup.Source, error) {
	if err := s.May(Admin, "copy the store"); err != nil {
		return nil, err
	}
	var from backup.Source
	if n, ok := s.Node.(Copied); ok {
		from = n.Copies()
	}
	if from == nil {
		return nil, errors.New("this node is not a cluster member: back up a node that is a member")
	}
	return from, nil
}

// BeginCopy creates a checkpoint for a backup, and records the operation in the audit log.
func (s *Session) BeginCopy(begin func(backup.Source) error) error {
	return s.changeAs(Admin, "copy the store", s.Status().Node, func() error {
		from, err := s.Copies()
		if err != nil {
			return err
		}
		return begin(from)
	})
}
