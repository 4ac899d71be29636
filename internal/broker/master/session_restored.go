package master

import (
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/storage/store"
)

// recoveryPrefix and a Config.RecoveryID form the key of the record of a restore. Its value is the last job number before it,
// and its time.
const recoveryPrefix = "recovery "

// reviseSessions applies session.AfterRestore to each session, once after each restore of the cluster. It runs before
// any client can read its notes.
func (ret *retainedStore) reviseSessions() error {
	ms := ret.master
	defer ms.scheduler.ids.loadEndings()
	key, value := recoveryPrefix+ms.cfg.RecoveryID, fmt.Sprintf("%d,%d", ms.scheduler.ids.lastAtStart, ms.now())
	if ms.cfg.RecoveryID == "" || ret.state.get(brokerRecords, key) != "" || ms.ctx.Err() != nil {
		return nil
	}
	if ret.box == nil { // there are no sessions
		ret.state.set(brokerRecords, key, value)
		return nil
	}
	changes := map[string]session.Change{}
	ret.mu.Lock()
	for owner, notes := range ret.notes {
		if !strings.HasPrefix(owner, broker.SharedPrefix) { // its notes are the client ids of its members
			changes[owner] = session.AfterRestore(slices.Collect(maps.Keys(notes)), ms.now())
		}
	}
	ret.mu.Unlock()

	b := &sessionBatch{c: ms.scheduler.c}
	for _, owner := range slices.Sorted(maps.Keys(changes)) {
		b.forget(owner, changes[owner].Remove...)
		if b.note(owner, changes[owner].Add...); b.batch.Len() >= stateBatchRecords {
			if err := b.logNow(); err != nil {
				return err
			}
			b = &sessionBatch{c: ms.scheduler.c}
		}
	}
	// The record must precede the notes of all clients, or the next master would revise those too.
	record := (&stateRecord{queue: brokerRecords, key: key, value: value}).note()
	b.batch.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: ret.box.id}}, Header: record.AppendHeader(nil)})
	b.then(func(out *store.Outcome) {
		if len(out.Seqs) > 0 {
			ret.state.load(record, store.Pos{Seq: out.Seqs[0]})
		}
	})
	return b.logNow()
}

// precedesRestore reports whether a time in Unix milliseconds precedes the cluster's last restore. The former cluster may then
// have delivered a job that was due, or committed a branch that was prepared.
func (ms *master) precedesRestore(at int64) bool {
	if ms.cfg.RecoveryID == "" {
		return false
	}
	<-ms.retained.loaded // also closed when the broker stops
	return ms.scheduler.ids.hasEnding(func(e jobEnding) bool { return at < e.since })
}

// queueNumber returns the number of a stored queue in bin ids and message positions. A restored cluster reuses the
// store's numbers for other data, so each restore shifts them. The result stays below 2^53, the limit of JavaScript's integers.
func (ms *master) queueNumber(id store.QueueID) uint64 {
	if ms.cfg.RecoveryID == "" {
		return uint64(id)
	}
	return uint64(id) + (1+uint64(crc32.ChecksumIEEE([]byte(ms.cfg.RecoveryID)))%999_999)*1e9
}

// logNow proposes the batch of an internal connection, and waits until it is applied.
func (b *sessionBatch) logNow() error {
	return b.c.master.proposeThen(b.c.master.ctx, sessionOp, &b.batch, func(res store.Result, err error) {
		if err == nil {
			b.applied(res.Ops)
		}
	})
}
