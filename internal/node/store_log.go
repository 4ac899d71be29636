package node

import (
	"errors"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

// storeLog adapts the replicated log to the interface that the store expects. Packages store and
// replica are in the same layer and do not import each other, so their errors are translated here.
type storeLog struct {
	*replica.Node
	term uint64 // proposals are accepted only in this term; 0 means any term
}

// The store detects this optional interface at run time, and is only slower without it.
var _ store.SegmentLog = storeLog{}

// Propose submits a batch to the log.
func (r storeLog) Propose(batch []byte, later bool, done store.Completion) {
	r.Submit(r.term, batch, later, storeWaiter(done))
}

// A storeWaiter is the replica.Waiter of the store's proposal. As a function type, it needs no allocation.
type storeWaiter store.Completion

func (w storeWaiter) Done(result any, err error) { store.Completion(w).Finish(result, storeError(err)) }

// Entry reads a committed entry. If the entry is damaged, another node takes over, and this one
// restarts to rebuild its log.
func (r storeLog) Entry(i wal.Index) ([]byte, error) {
	data, err := r.Node.Entry(i)
	return data, r.leaveIfDamaged(err)
}

// LocateEntry implements store.SegmentLog.
func (r storeLog) LocateEntry(i wal.Index) ([]byte, int64, error) {
	data, offset, err := r.Node.LocateEntry(i)
	return data, offset, r.leaveIfDamaged(err)
}

func (r storeLog) leaveIfDamaged(err error) error {
	if errors.Is(err, wal.ErrCorrupt) {
		r.Leave(err)
	}
	return err
}

// A termStore is the store as seen by the services of one term as master. It refuses proposals once
// that term has ended, so a goroutine that outlives the term cannot write in a later term.
type termStore struct {
	*store.Store
	log store.Log
}

func (n *Node) storeForTerm(term uint64) termStore {
	return termStore{n.store, storeLog{n.replica, term}}
}

// Propose submits a batch to the log. The batch is refused if the term has ended.
func (r termStore) Propose(b *store.Batch, done func(store.Result, error)) {
	r.ProposeTo(r.log, b, done)
}

func storeError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, replica.ErrUnknown):
		return store.ErrUnknown
	case errors.Is(err, replica.ErrRefused):
		return store.ErrRefused
	}
	return err
}
