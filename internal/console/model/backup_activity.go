package model

import (
	"context"
	"errors"
	"fmt"

	"github.com/quorate/quorate/internal/cluster/backup"
)

// keeper returns the node's backup source, or nil if the node cannot be backed up.
func (m *Model) keeper() *backup.Keeper {
	n, ok := m.Node.(Copied)
	if !ok {
		return nil
	}
	k, _ := n.Copies().(*backup.Keeper)
	return k
}

// LatestBackup returns the cluster's latest backup, or nil.
func (m *Model) LatestBackup() *backup.Receipt {
	if k := m.keeper(); k != nil {
		return k.Latest()
	}
	return nil
}

// Backups returns the cluster's latest backup, and the backups and standby sites that read this node's log.
func (m *Model) Backups() (backup.Activity, error) {
	if k := m.keeper(); k != nil {
		return k.Activity()
	}
	return backup.Activity{Readers: []backup.LogReader{}}, nil
}

// RecordBackup records that a backup of this node is complete.
func (s *Session) RecordBackup(ctx context.Context, r backup.Receipt) error {
	return s.changeAs(Admin, "complete a backup", fmt.Sprintf("%.200s", r.Location), func() error {
		if err := s.May(Admin, "complete a backup"); err != nil {
			return err
		}
		k := s.keeper()
		if k == nil {
			return errors.New("this node is not a cluster member, so it has no backups")
		}
		err := k.Record(ctx, r)
		if errors.Is(err, backup.ErrReceipt) {
			err = fmt.Errorf("%w: %w", ErrBad, err)
		}
		return err
	})
}
