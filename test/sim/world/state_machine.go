package world

import (
	"context"
	"errors"
	"time"

	"github.com/quorate/quorate/replica"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/wal"
)

// A witness is a store whose judge sees what is applied to it.
type checkedStore struct {
	*store.Store
	l       *process
	checker *checker
	sum     uint64 // of the entries up to the last settled one
	ready   string // the checkpoint that Prepare has read
}

// begin takes up the sum where the store stands.
func (m *checkedStore) begin() {
	at, _, _ := m.Applied()
	m.sum = m.checker.sumAt(at)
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
	m.l.h.durableIndex = max(m.l.h.durableIndex, m.Low())
	if d := m.l.h.w.digestInterval; d > 0 && uint64(index)%d == 0 {
		m.checker.checkDigest(m.l)
	}
}

// Prepare takes as long as the climate says: the stores here are small.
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
	m.ready = ""
	if err := m.Store.Restore(dir); err != nil {
		return err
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

// replicated is the replicated log as the store knows it, as node joins the two.
type replicated struct {
	*replica.Node
	term uint64 // of the only reign that it proposes in, 0: any
}

// Propose hands a batch to the log.
func (r replicated) Propose(batch []byte, done func(result any, err error)) {
	r.ProposeIn(r.term, batch, func(result any, err error) {
		switch {
		case errors.Is(err, replica.ErrUnknown):
			err = store.ErrUnknown
		case errors.Is(err, replica.ErrRefused):
			err = store.ErrRefused
		}
		done(result, err)
	})
}

// Entry reads a committed entry.
func (r replicated) Entry(i wal.Index) ([]byte, error) { return r.Node.Entry(i) }
