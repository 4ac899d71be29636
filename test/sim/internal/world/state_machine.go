package world

import (
	"context"
	"time"

	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

// A checkedStore is a store that reports every applied entry to the checker.
type checkedStore struct {
	*store.Store
	l       *process
	checker *checker
	sum     uint64 // checksum of the entries up to the last settled one
	ready   string // the checkpoint that Prepare has read
}

// begin resumes the checksum at the store's applied index. A snapshot may bring the holes of its sender,
// which the host must then repair like its own damage.
func (m *checkedStore) begin() {
	at, _, _ := m.Applied()
	m.sum = m.checker.sumAt(at)
	if m.Damage().Missing > 0 && !m.l.killed {
		m.checker.checkDamageReport(m.l.h)
		m.l.h.damaged = true
	}
}

func (m *checkedStore) Apply(index wal.Index, term uint64, offset int, batch []byte) any {
	m.sum = mixed(m.sum, uint64(index), term, uint64(offset), checksum(batch))
	return m.Store.Apply(index, term, offset, batch)
}

func (m *checkedStore) Settle(index wal.Index, term uint64, membership []byte) {
	m.sum = mixed(m.sum, uint64(index), term, checksum(membership))
	m.Store.Settle(index, term, membership)
	if m.l.killed || m.Failed() != nil {
		return
	}
	m.checker.checkApplied(m.l.h, index, m.sum)
	m.l.h.w.lastErasure = max(m.l.h.w.lastErasure, m.LastErasure())
	if membership != nil {
		m.checker.changedAt = max(m.checker.changedAt, index)
	}
	m.l.h.durableIndex = max(m.l.h.durableIndex, m.Low())
	if d := m.l.h.w.digestInterval; d > 0 && uint64(index)%d == 0 || uint64(index) == m.checker.digestAt {
		m.checker.checkDigest(m.l)
	}
}

// Prepare adds the profile's installation time, because the simulated stores are too small to be
// slow.
func (m *checkedStore) Prepare(ctx context.Context, dir string) error {
	m.ready = ""
	select {
	case <-time.After(m.l.h.w.installTime):
	case <-ctx.Done():
		return ctx.Err()
	}
	err := m.Store.Prepare(ctx, dir)
	if err == nil {
		m.ready = dir
	}
	return err
}

func (m *checkedStore) Restore(dir string) error {
	if m.ready != dir {
		time.Sleep(m.l.h.w.installTime)
	}
	m.ready, m.l.installed = "", true // the edge can close its clients before Restore returns
	if w := m.l.h.w; m.LastErasure() < w.lastErasure {
		w.historyLost = true
	}
	if err := m.Store.Restore(dir); err != nil {
		return err
	}
	if m.Usage().Retained > 0 {
		m.l.h.w.story.count(WordSegmentSnapshots)
	}
	m.begin()
	return nil
}

func mixed(sum uint64, numbers ...uint64) uint64 {
	for _, n := range numbers {
		sum = (sum ^ n) * 0x9e3779b97f4a7c15
		sum ^= sum >> 29
	}
	return sum
}
