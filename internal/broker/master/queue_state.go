package master

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// queueState is a replicated key-value table for each queue. It holds the state that must survive a
// failover and has no field in the store, such as redelivery delays and cached selectors.
//
// Each record is stored as a note (session_notes.go) with the owner stateOwner and the name
// "<queue id> <value> <key>".
//
// Changes take effect in memory at once and never block. One goroutine writes them to the log.
type queueState struct {
	master *master
	wake   chan struct{}

	mu       sync.Mutex
	queues   map[store.QueueID]map[string]*stateRecord
	changed  []*stateRecord
	obsolete []store.Pos   // notes that a newer note has replaced
	waiters  []func(error) // called after the changes have been written
	stopped  bool
}

// stateOwner is the owner name of the notes that hold queue state. It contains a NUL, so it cannot
// collide with the client id of an MQTT client [MQTT 3.1.1 §1.5.3]. It starts with SharedPrefix,
// so its notes never expire as an abandoned session.
const stateOwner = broker.SharedPrefix + "\x00queue"

// brokerRecords is the queue id of the records that belong to no queue.
const brokerRecords = store.QueueID(math.MaxUint64)

// The size of one batch of records.
const (
	stateBatchRecords = 1000
	stateBatchBytes   = 200 << 10
)

// maxStateRecord limits the bytes of a key and its value, so that their note fits into a message header.
const maxStateRecord = store.MaxHeader - 1<<10

type stateRecord struct {
	queue   store.QueueID
	key     string
	value   string    // contains no space; empty: the record is deleted
	pos     store.Pos // position of the note in the store; zero: none
	changed bool      // the record is in queueState.changed
}

func (q *queueState) init(ms *master) {
	q.master, q.wake, q.queues = ms, make(chan struct{}, 1), map[store.QueueID]map[string]*stateRecord{}
}

func (rec *stateRecord) note() *message.Message {
	return noteOf(stateOwner, fmt.Sprintf("%d %s %s", rec.queue, rec.value, rec.key))
}

// parseStateRecord decodes the name of a note. It returns nil if the name is malformed.
func parseStateRecord(name string) *stateRecord {
	number, rest, _ := strings.Cut(name, " ")
	value, key, _ := strings.Cut(rest, " ")
	id, err := strconv.ParseUint(number, 10, 64)
	if err != nil || value == "" || key == "" {
		return nil
	}
	return &stateRecord{queue: store.QueueID(id), key: key, value: value}
}

// load adds a note from the store, and reports whether the note is a record. Notes are loaded in
// the order of the log.
func (q *queueState) load(m *message.Message, pos store.Pos) bool {
	if m.Destination != (message.Destination{Kind: message.TempQueue, Name: stateOwner}) {
		return false
	}
	rec := parseStateRecord(m.ID)
	if rec == nil {
		return true // keep the unrecognized note, because a later version may have written it
	}
	_, exists := q.master.cfg.Store.Queue(rec.queue)
	q.mu.Lock()
	defer q.mu.Unlock()
	old := q.queues[rec.queue][rec.key]
	switch {
	case !exists && rec.queue != brokerRecords && !isSelectorKey(rec.key): // see selectorCache.queueDeleted
		q.obsolete = append(q.obsolete, pos)
	case old == nil:
		rec.pos = pos
		q.addLocked(rec)
	default:
		if old.pos != (store.Pos{}) {
			q.obsolete = append(q.obsolete, old.pos)
		}
		if old.pos = pos; !old.changed {
			old.value = rec.value
		}
	}
	return true
}

func (q *queueState) addLocked(rec *stateRecord) {
	if q.queues[rec.queue] == nil {
		q.queues[rec.queue] = map[string]*stateRecord{}
	}
	q.queues[rec.queue][rec.key] = rec
}

// awaitLoaded waits until the records of earlier masters are known. It returns false if the
// broker has stopped.
func (q *queueState) awaitLoaded() bool {
	<-q.master.retained.loaded // also closed when the broker stops
	return q.master.ctx.Err() == nil
}

// get returns the value of a key, or the empty string.
func (q *queueState) get(queue store.QueueID, key string) string {
	q.mu.Lock()
	defer q.mu.Unlock()
	if rec := q.queues[queue][key]; rec != nil {
		return rec.value
	}
	return ""
}

// list returns copies of the records whose key has a prefix.
func (q *queueState) list(prefix string) (all []stateRecord) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, records := range q.queues {
		for key, rec := range records {
			if rec.value != "" && strings.HasPrefix(key, prefix) {
				all = append(all, *rec)
			}
		}
	}
	return all
}

// set changes the value of a key. The empty value deletes the key. The caller keeps the record below maxStateRecord.
func (q *queueState) set(queue store.QueueID, key, value string) {
	if size := len(key) + len(value); size > maxStateRecord { // the store would refuse the other records of its batch too
		q.master.logFailure(store.ErrTooLarge, "Cannot store a record of the broker's state", "key", broker.Clip(key), "bytes", size)
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	rec := q.queues[queue][key]
	if rec == nil {
		if value == "" {
			return
		}
		rec = &stateRecord{queue: queue, key: key}
		q.addLocked(rec)
	}
	if rec.value != value {
		rec.value = value
		q.markLocked(rec)
	}
}

// deleteIf deletes a key if it has the given value.
func (q *queueState) deleteIf(queue store.QueueID, key, value string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if rec := q.queues[queue][key]; rec != nil && rec.value == value {
		rec.value = ""
		q.markLocked(rec)
	}
}

// clear deletes the keys of a queue that have a prefix.
func (q *queueState) clear(queue store.QueueID, prefix string) {
	q.clearIf(queue, func(key string) bool { return strings.HasPrefix(key, prefix) })
}

func (q *queueState) clearIf(queue store.QueueID, match func(key string) bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for key, rec := range q.queues[queue] {
		if match(key) {
			rec.value = ""
			q.markLocked(rec)
		}
	}
}

func (q *queueState) markLocked(rec *stateRecord) {
	if !rec.changed {
		rec.changed = true
		q.changed = append(q.changed, rec)
	}
	q.signal()
}

func (q *queueState) signal() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// whenLogged calls done after a majority has flushed all earlier changes, or with the store's error
// if that fails. done must not block.
func (q *queueState) whenLogged(done func(error)) {
	q.mu.Lock()
	stopped := q.stopped
	if !stopped {
		q.waiters = append(q.waiters, done)
	}
	q.mu.Unlock()
	if stopped {
		done(store.ErrUnknown)
	}
	q.signal()
}

// sync is the blocking form of whenLogged.
func (q *queueState) sync(op string) error {
	result := make(chan error, 1)
	q.whenLogged(func(err error) { result <- err })
	return storeError(op, <-result)
}

// run writes changes to the log until the broker stops.
func (q *queueState) run() {
	q.awaitLoaded()
	for q.master.ctx.Err() == nil {
		var retry <-chan time.Time
		if err := q.flush(); err != nil {
			q.master.logFailure(err, "Cannot store redelivery delays and cached selectors; retrying")
			retry = time.After(loadRetry)
		}
		select {
		case <-q.wake:
		case <-retry:
		case <-q.master.ctx.Done():
		}
	}
	q.mu.Lock()
	waiters := q.waiters
	q.waiters, q.stopped = nil, true
	q.mu.Unlock()
	for _, done := range waiters {
		done(store.ErrUnknown)
	}
}

// flush writes the pending changes and calls the waiters.
func (q *queueState) flush() (err error) {
	q.mu.Lock()
	waiters, records, obsolete := q.waiters, len(q.changed), len(q.obsolete)
	q.waiters = nil
	q.mu.Unlock()
	for err == nil && (records > 0 || obsolete > 0) {
		var n int
		n, err = q.writeBatch()
		records, obsolete = records-n, obsolete-stateBatchRecords
	}
	for _, done := range waiters {
		done(err)
	}
	return err
}

// A stateWrite is one record in a batch.
type stateWrite struct {
	record *stateRecord
	op     int // index of the enqueue operation; -1: the record is deleted
}

// writeBatch writes the oldest changes, and returns the number of records among them.
func (q *queueState) writeBatch() (int, error) {
	box, err := q.master.retained.mailbox(q.master.ctx, "store queue state")
	if err != nil {
		return 0, err
	}
	var batch store.Batch
	writes, obsolete := q.fill(&batch, box.id)
	var res store.Result
	if batch.Len() > 0 {
		res, err = q.propose(&batch)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if err != nil {
		for _, w := range writes {
			if !w.record.changed {
				w.record.changed = true
				q.changed = append(q.changed, w.record)
			}
		}
		return 0, err
	}
	q.obsolete = q.obsolete[obsolete:]
	for _, w := range writes {
		rec := w.record
		rec.pos = store.Pos{}
		if w.op >= 0 && len(res.Ops[w.op].Seqs) > 0 {
			rec.pos.Seq = res.Ops[w.op].Seqs[0]
		}
		if rec.value == "" && !rec.changed {
			if delete(q.queues[rec.queue], rec.key); len(q.queues[rec.queue]) == 0 {
				delete(q.queues, rec.queue)
			}
		}
	}
	return len(writes), nil
}

// fill adds the oldest changes to a batch. A new note and the removal of the note that it replaces
// go into the same batch, so the replacement is atomic.
func (q *queueState) fill(batch *store.Batch, queueID store.QueueID) (writes []stateWrite, obsolete int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	obsolete = min(len(q.obsolete), stateBatchRecords)
	for _, pos := range q.obsolete[:obsolete] {
		batch.Remove(queueID, pos)
	}
	for len(q.changed) > 0 && len(writes) < stateBatchRecords && batch.Size() < stateBatchBytes {
		w := stateWrite{record: q.changed[0], op: -1}
		q.changed[0], q.changed, w.record.changed = nil, q.changed[1:], false
		if w.record.pos != (store.Pos{}) {
			batch.Remove(queueID, w.record.pos)
		}
		if w.record.value != "" {
			w.op = batch.Len()
			batch.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: queueID}}, Header: w.record.note().AppendHeader(nil)})
		}
		writes = append(writes, w)
	}
	return writes, obsolete
}

func (q *queueState) propose(batch *store.Batch) (store.Result, error) {
	type answer struct {
		res store.Result
		err error
	}
	answered := make(chan answer, 1)
	q.master.cfg.Store.Propose(batch, func(res store.Result, err error) { answered <- answer{res, err} })
	select {
	case a := <-answered:
		return a.res, a.err
	case <-q.master.ctx.Done():
		return store.Result{}, store.ErrUnknown
	}
}
