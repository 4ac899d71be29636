package master

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// Bin configures the recycle bin, which keeps purged, deleted and removed messages.
type Bin struct {
	Keep  time.Duration // how long messages can be restored; 0 disables the bin
	Bytes int64         // size limit for headers and bodies; 0 means a tenth of Limits.Store
}

// A Discard is an entry of the bin. It holds the messages of one purge or deletion, or the messages
// that were removed individually within one minute.
type Discard struct {
	ID          uint64
	Destination message.Destination // a queue, or the topic of a subscription
	Durable     *store.Subscription // nil for a queue; read-only
	How         store.How
	User        string // the user who requested the operation; empty if unknown
	At, Until   time.Time
	Messages    uint64
	Bytes       uint64
}

type userKey struct{}

// WithUser returns a context that names the user who requests a purge, deletion or removal.
func WithUser(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, userKey{}, name)
}

func userOf(ctx context.Context) string {
	name, _ := ctx.Value(userKey{}).(string)
	return name[:min(len(name), store.MaxName)]
}

// InBin returns the entries of the bin, the oldest first. Later removals go to new entries, and Forget
// refuses an entry that a running removal has enlarged since any call. Deleting an entry
// therefore does not destroy more than the caller has seen.
func (b *Broker) InBin() []Discard {
	ms := b.current()
	if ms == nil {
		return nil
	}
	shown := &ms.removalBins.shown
	shown.Lock() // an older listing must not drop the entries of a newer one
	defer shown.Unlock()
	all, earlier := ms.binEntries(), shown.entries
	shown.entries = make(map[uint64]shownCount, len(all))
	for _, d := range all {
		c, ok := earlier[d.ID]
		if !ok || d.Messages < c.listed {
			c.listed = d.Messages
		}
		shown.entries[d.ID] = c
	}
	return all
}

// shownCounts has the numbers of messages that operators may have seen for each bin entry. A later listing
// does not raise them, because it may come from another operator or a monitor.
type shownCounts struct {
	sync.Mutex
	entries map[uint64]shownCount
}

type shownCount struct {
	listed  uint64            // the lowest number in a listing
	refused map[string]uint64 // by user: the number in the last refusal
}

// checkGrowth refuses an entry that has grown since a listing, unless a refusal has shown its size to the user.
func (s *shownCounts) checkGrowth(op, user string, id, messages uint64) error {
	s.Lock()
	defer s.Unlock()
	c, ok := s.entries[id]
	if !ok || messages <= max(c.listed, c.refused[user]) {
		return nil
	}
	put(&c.refused, user, messages)
	s.entries[id] = c
	return broker.Errorf(broker.KindInUse, op, "entry %d has grown from %d to %d messages since a listing: repeat the request to destroy all of them", id, c.listed, messages)
}

func (ms *master) binEntries() (all []Discard) {
	limit, newer := ms.binLimit(), int64(0)
	entries := ms.cfg.Store.InBin()
	if len(entries) < maxBinEntries/10 { // frequent listings must not push old entries out of the bin
		ms.removalBins.closeAll()
	}
	for _, q := range slices.Backward(entries) {
		keep, size := ms.cfg.Bin.Keep, int64(q.Bytes)
		if newer+size > limit { // see expiredBinEntries
			keep = min(keep, binGrace)
		}
		if size <= limit {
			newer += size
		}
		if q.Depth > 0 {
			all = append(all, ms.discardOf(&q, keep))
		}
	}
	slices.Reverse(all)
	return all
}

// Discarded returns the bin entry with the given id, and reports whether it exists.
func (b *Broker) Discarded(id uint64) (Discard, bool) {
	ms := b.current()
	if ms == nil {
		return Discard{}, false
	}
	for _, d := range ms.binEntries() { // the expiry depends on the newer entries
		if d.ID == id {
			return d, true
		}
	}
	return Discard{}, false
}

func (ms *master) discardOf(q *store.QueueInfo, keep time.Duration) Discard {
	at := time.UnixMilli(q.Binned.Wall)
	d := Discard{
		ID: ms.queueNumber(q.ID), Destination: message.Destination{Kind: message.Queue, Name: q.Name}, How: q.Binned.How, User: q.Binned.User,
		At: at, Until: at.Add(keep), Messages: q.Depth, Bytes: q.Bytes,
	}
	if d.Durable = q.Subscription; d.Durable != nil {
		d.Destination = message.Topics(d.Durable.Topic)
	}
	return d
}

// Forget permanently deletes an entry of the bin. It refuses an entry that is being filled or restored. It refuses
// an entry that has grown since InBin once for each user.
func (b *Broker) Forget(ctx context.Context, id uint64) error {
	const op = "forget"
	ms, q, err := b.lookupBinEntry(op, id)
	if err != nil {
		return err
	}
	if !ms.removalBins.closeIdle(q.ID) {
		return broker.Errorf(broker.KindInUse, op, "a running request is still filling or restoring entry %d: list the bin again after it has ended", id)
	}
	now, _ := ms.cfg.Store.Discarded(q.ID) // a removal may have ended since the lookup
	if err := ms.removalBins.shown.checkGrowth(op, userOf(ctx), id, now.Depth); err != nil {
		return err
	}
	if err := ReviewOf(ctx).proceed(int64(now.Depth), true); err != nil {
		return err
	}
	var batch store.Batch
	batch.DeleteQueue(q.ID)
	_, err = ms.proposeAndWait(ctx, op, &batch, nil)
	return err
}

func (b *Broker) lookupBinEntry(op string, id uint64) (*master, *store.QueueInfo, error) {
	ms := b.current()
	if ms == nil {
		return nil, nil, &broker.Error{Kind: broker.KindNotMaster, Op: op, Detail: "this node is not the master"}
	}
	if q, ok := ms.cfg.Store.Discarded(store.QueueID(id - ms.queueNumber(0))); ok && q.Depth > 0 {
		return ms, &q, nil
	}
	return nil, nil, broker.Errorf(broker.KindNotFound, op, "the bin has no entry %s", strconv.FormatUint(id, 10))
}

// removalBins tracks the bin entries that collect individually removed messages. Each queue and
// user has one entry per minute. The lock is not held while the log creates an entry, because that
// blocks for as long as there is no quorum.
type removalBins struct {
	sync.Mutex
	all  map[removalKey]*removalBin
	busy []store.QueueID // the entry of each running removal or restore

	shown    shownCounts
	arriving atomic.Int64 // bytes that running requests are moving to the bin
}

type removalKey struct {
	queue store.QueueID
	user  string
}

type removalBin struct {
	since   time.Time
	created chan struct{} // closed when the log has returned the outcome
	id      store.QueueID // valid after created is closed; 0 if the creation failed
}

// removalBinAge is the longest time for which removed messages go to the same bin entry.
const removalBinAge = time.Minute

// find returns the bin entry for messages that are removed now. It creates the entry in the log if
// necessary. Broker.Forget refuses the entry until the caller has called release.
func (p *removalBins) find(ctx context.Context, ms *master, box *mailbox) (store.QueueID, error) {
	return p.findOrCreate(ctx, ms, box.id, func(user string, wall int64) (store.QueueID, error) {
		var b store.Batch
		b.Bin(box.id, store.HowRemoved, user, wall)
		out, err := ms.proposeAndWait(ctx, "remove", &b, nil)
		return out.Bin, queueOpError("remove", box, out, err)
	})
}

// findForJobs is find for scheduled messages. A bin entry takes its name from a queue, so a queue with
// the name removedJobs exists for a moment.
func (p *removalBins) findForJobs(ctx context.Context, ms *master) (store.QueueID, error) {
	return p.findOrCreate(ctx, ms, 0, func(user string, wall int64) (store.QueueID, error) {
		for {
			var create, b store.Batch
			create.CreateQueue(store.KindQueue, removedJobs, nil)
			out, err := ms.proposeAndWait(ms.ctx, "remove job", &create, nil)
			if err != nil {
				return 0, err
			}
			b.Bin(out.Queue, store.HowRemoved, user, wall)
			b.DeleteIdle(out.Queue)
			if out, err = ms.proposeAndWait(ms.ctx, "remove job", &b, nil); err != nil || out.Bin != 0 {
				return out.Bin, err
			}
		}
	})
}

func (p *removalBins) findOrCreate(ctx context.Context, ms *master, from store.QueueID, create func(user string, wall int64) (store.QueueID, error)) (store.QueueID, error) {
	const op = "remove"
	key := removalKey{from, userOf(ctx)}
	for {
		entry, owned := p.claim(key, ms.cfg.Now())
		if owned {
			id, err := create(key.user, entry.since.UnixMilli())
			if err != nil {
				id = 0
			}
			p.complete(key, entry, id)
			return id, err
		}
		select {
		case <-entry.created:
			if _, exists := ms.cfg.Store.Discarded(entry.id); exists && p.join(key, entry) {
				return entry.id, nil
			}
			p.forget(key, entry) // the entry was closed or deleted in the meantime, or its creation failed
		case <-ctx.Done():
			return 0, &broker.Error{Kind: broker.KindUnknown, Op: op, Err: ctx.Err()}
		}
	}
}

// claim returns the current entry for a key. If owned is true, the entry is new and the caller must
// create it in the log.
func (p *removalBins) claim(key removalKey, now time.Time) (entry *removalBin, owned bool) {
	p.Lock()
	defer p.Unlock()
	for k, old := range p.all {
		if age := now.Sub(old.since); age < 0 || age >= removalBinAge {
			delete(p.all, k)
		}
	}
	if known := p.all[key]; known != nil {
		return known, false
	}
	entry = &removalBin{since: now, created: make(chan struct{})}
	if p.all == nil {
		p.all = map[removalKey]*removalBin{}
	}
	p.all[key] = entry
	return entry, true
}

// closeAll makes later requests create new entries. A running request keeps its entry.
func (p *removalBins) closeAll() {
	p.Lock()
	defer p.Unlock()
	clear(p.all)
}

// join adds a removal to an entry, unless the entry has been closed.
func (p *removalBins) join(key removalKey, entry *removalBin) bool {
	p.Lock()
	defer p.Unlock()
	if p.all[key] != entry {
		return false
	}
	p.busy = append(p.busy, entry.id)
	return true
}

// hold makes Broker.Forget refuse an entry until release.
func (p *removalBins) hold(id store.QueueID) {
	p.Lock()
	defer p.Unlock()
	p.busy = append(p.busy, id)
}

// release ends a removal or restore. It ignores the id 0.
func (p *removalBins) release(id store.QueueID) {
	p.Lock()
	defer p.Unlock()
	if i := slices.Index(p.busy, id); i >= 0 {
		p.busy = slices.Delete(p.busy, i, i+1)
	}
}

// closeIdle keeps later removals out of an entry, and reports whether no removal or restore is still using it.
func (p *removalBins) closeIdle(id store.QueueID) bool {
	p.Lock()
	defer p.Unlock()
	maps.DeleteFunc(p.all, func(_ removalKey, entry *removalBin) bool { return entry.id == id })
	return !slices.Contains(p.busy, id)
}

func (p *removalBins) forget(key removalKey, entry *removalBin) {
	p.Lock()
	defer p.Unlock()
	if p.all[key] == entry {
		delete(p.all, key)
	}
}

// complete records the result of creating an entry, and wakes the goroutines that wait for it.
func (p *removalBins) complete(key removalKey, entry *removalBin, id store.QueueID) {
	p.Lock()
	defer p.Unlock()
	if id != 0 {
		entry.id, p.busy = id, append(p.busy, id)
	} else if p.all[key] == entry {
		delete(p.all, key)
	}
	close(entry.created)
}

// countInBin returns the failed deliveries that the bin records for a message. The store has no
// redelivered flag, so a message that a consumer may have seen counts at least one.
func countInBin(e *queue.Entry) uint32 {
	if e.Redelivered || e.Purged() {
		return max(e.Count, 1)
	}
	return e.Count
}

// markSeen is countInBin for delivered messages that a purge or deletion has taken. The shard calls it.
func (b *mailbox) markSeen(list []*queue.Entry) {
	for _, e := range list {
		if !e.Volatile {
			b.shard.logCount(b.id, b.pos(e), max(e.Count, 1))
			b.shard.mark(b)
		}
	}
}

// awaitCounts waits until the bin has the counts of the messages that have left a mailbox of this name.
func (b *mailbox) awaitCounts(ctx context.Context) error {
	if err := b.shard.master.syncLog(ctx); err != nil { // a move into the bin causes its count
		return err
	}
	if err := b.shard.runAndWait(ctx, b.shard.flushCounts); err != nil {
		return err
	}
	return b.shard.master.syncLog(ctx)
}

// removedJobs is the queue name of the bin entries for scheduled messages. The comma keeps clients from
// creating such a queue. The last two properties of each message are the job's due time and its spec.
const removedJobs = "scheduled,removed"

// binnedVolume returns an upper bound for the size of a job in the bin.
func binnedVolume(j *store.Job) volume {
	const added = 64 // the two properties of binJob, without the spec
	return volume{1, int64(len(j.Header) + j.BodySize + len(j.Spec) + added)}
}

// binJob adds the move of a job into a bin entry to a batch.
func binJob(ctx context.Context, op string, b *store.Batch, j *store.Job, bin store.QueueID) error {
	var header []byte
	if m, err := message.DecodeHeader(j.Header); err == nil {
		m.Properties = append(m.Properties, message.Property{Name: propDue, Value: j.Due}, message.Property{Name: "QuorateSpec", Value: j.Spec})
		header = m.AppendHeader(nil)
	}
	if header == nil || len(header) > store.MaxHeader {
		if !ReviewOf(ctx).Force {
			return broker.Errorf(broker.KindResourceLimit, op, "the header of %s is damaged or too long for the bin: --force destroys the job", jobName(j.ID))
		}
		b.Unschedule(j.ID)
		return nil
	}
	b.Fire(store.Fire{Job: j.ID, Due: j.Due, Header: header, Targets: []store.Target{{Queue: bin}}})
	return nil
}

// restoreJobs schedules the messages of a bin entry again, with their due times and new job ids.
func (ms *master) restoreJobs(ctx context.Context, op string, from *store.QueueInfo) (c Change, err error) {
	if err := ReviewOf(ctx).proceed(int64(from.Depth), false); err != nil {
		return c, err
	}
	jobs := walkQueue(ms.cfg.Store, from.ID)
	space, added := storeClaim{keepFree: binMinFreeSpace}, 1
	if from.Binned == nil {
		added = 0 // the messages of a queue already count against the store limit
	}
	ctx, turn := ms.takeTurns(ctx, op)
	defer turn.end(&err)
	for range from.Depth {
		if err := turn.next(true); err != nil {
			return c, err
		}
		st, err := jobs.next()
		if st == nil {
			return c, err
		}
		turn.keep(st.BodySize)
		job, err := ms.binnedJob(from.ID, st)
		switch {
		case errors.Is(err, store.ErrLost):
			c.Left++
			continue
		case errors.Is(err, store.ErrNotFound): // another restore has taken it
			continue
		case err != nil:
			return c, &broker.Error{Kind: broker.KindInternal, Op: op, Err: err}
		}
		if err := space.take(ctx, ms, len(job.Header)+len(job.Body), added); err != nil {
			return c, err
		}
		var b store.Batch
		b.Schedule(job)
		b.Remove(from.ID, st.Pos)
		out, err := ms.proposeAndWait(ctx, op, &b, func(out store.Outcome, err error) {
			if err == nil && out.Code == store.Done {
				ms.scheduler.arrived(store.JobPos{Due: job.Due, ID: out.Job})
			}
		})
		if err != nil {
			return c, err
		}
		if out.Code == store.Done {
			c.Done++
		}
	}
	return c, nil
}

// binnedJob is the inverse of binJob. The duplicate id keeps concurrent restores from doubling the job.
func (ms *master) binnedJob(bin store.QueueID, st *store.Stored) (job store.Schedule, err error) {
	m, err := message.DecodeHeader(st.Header)
	if err != nil {
		return job, err
	}
	if n := len(m.Properties) - 2; n >= 0 {
		job.Due, _ = m.Properties[n].Value.(int64) // the store refuses a job without a due time
		job.Spec, _ = m.Properties[n+1].Value.([]byte)
		m.Properties = m.Properties[:n]
	}
	job.Header, job.ID = m.AppendHeader(nil), fmt.Sprint("bin ", bin, " ", st.Seq)
	job.Body, err = ms.cfg.Store.Body(bin, st)
	return job, err
}

const (
	binPeriod       = time.Second // shortest time between two scans of the bin
	binScanFactor   = 50          // the pause between scans is at least this multiple of the last scan's duration, because the bin may have many entries
	binMinFreeSpace = 64 << 20    // the bin is emptied when the disks have fewer free bytes for clients for binFullWait
	maxBinEntries   = 100_000     // limit on bin entries, which every node keeps in memory; a script that deletes queues can create this many
)

// diskNeedsBinSpace reports whether the disks are too full to keep the bin after a write of further bytes. It uses
// the measured space, because the estimate of flow control can be gigabytes too low after a move of large messages.
func (ms *master) diskNeedsBinSpace(further int64) bool {
	return ms.cfg.Room != nil && ms.cfg.Room().Store < binMinFreeSpace+further
}

// binFullWait is the time for a node with free space to restart, or for an operator to free space.
const binFullWait = 10 * time.Minute

// disksStayFull reports whether the cluster has needed the space of the bin at every scan for binFullWait.
// It keeps the time of the first such scan in since.
func (ms *master) disksStayFull(since *time.Time) bool {
	if !ms.diskNeedsBinSpace(0) || ms.cfg.Room().Elsewhere {
		*since = time.Time{}
		return false
	}
	now := ms.cfg.Now()
	if since.IsZero() {
		*since = now
	}
	return now.Sub(*since) >= binFullWait
}

// binExpiryLoop deletes bin entries that have expired or whose space is needed, until the node
// stops being master.
func (ms *master) binExpiryLoop() {
	var fullSince time.Time
	t := time.NewTimer(binPeriod)
	defer t.Stop()
	for {
		select {
		case <-ms.ctx.Done():
			return
		case <-t.C:
			began := time.Now()
			batch := ms.binExpiry(ms.cfg.Store.InBin(), ms.disksStayFull(&fullSince))
			ms.retained.selectors.prune()
			pause := max(binPeriod, binScanFactor*time.Since(began))
			if batch.Len() > 0 {
				if _, err := ms.proposeAndWait(ms.ctx, "empty the bin", batch, nil); err != nil {
					ms.logFailure(err, "Cannot delete expired bin entries")
				}
			}
			t.Reset(pause)
		}
	}
}

// binExpiry returns the batch that deletes the expired entries among all. An entry that was empty stays
// if a message reaches it first, because the message has not had its time in the bin.
func (ms *master) binExpiry(all []store.QueueInfo, disksFull bool) *store.Batch {
	batch, ids := new(store.Batch), ms.expiredBinEntries(all, disksFull)
	for i := 0; len(ids) > 0 && batch.Len() < maxBatchOps; i++ { // the next scan finds the rest
		if all[i].ID != ids[0] {
			continue
		}
		if ids = ids[1:]; all[i].Depth == 0 {
			batch.DeleteIdle(all[i].ID)
		} else {
			batch.DeleteQueue(all[i].ID)
		}
	}
	return batch
}

// binLimit returns the size limit of the bin in bytes, or 0 if the bin is disabled.
func (ms *master) binLimit() int64 {
	switch n := ms.cfg.Bin.Bytes; {
	case ms.cfg.Bin.Keep <= 0:
		return 0
	case n > 0:
		return n
	}
	return ms.cfg.Limits.Store / 10
}

// expiredBinEntries selects the bin entries to delete from all, which is sorted oldest first, and
// keeps that order. An entry that by itself exceeds the size limit of the bin is deleted, and does not
// cause the deletion of other entries.
//
// Messages can arrive after a request has checked the limit. The entries of the last binGrace may
// therefore exceed the limit, by at most the size of the store.
func (ms *master) expiredBinEntries(all []store.QueueInfo, disksFull bool) (ids []store.QueueID) {
	limit := ms.binLimit()
	total, sum, early := int64(0), int64(0), uint64(0)
	for i := range all {
		total += int64(all[i].Bytes)
		if n := int64(all[i].Bytes); n <= limit {
			sum += n
		}
	}
	now := ms.cfg.Now()
	for i := range all {
		q := &all[i]
		age := now.Sub(time.UnixMilli(q.Binned.Wall))
		late := age >= ms.cfg.Bin.Keep || q.Depth == 0 && age >= 2*removalBinAge
		due := late || disksFull || len(all)-i > maxBinEntries
		switch {
		case !due && age < binGrace && total-limit <= ms.cfg.Limits.Store:
			continue
		case int64(q.Bytes) > limit:
		case due || sum > limit:
			sum -= int64(q.Bytes)
		default:
			continue
		}
		total -= int64(q.Bytes)
		if ids = append(ids, q.ID); !late {
			early += q.Depth
		}
	}
	if early > 0 {
		ms.cfg.Logger.Warn("Deleting messages from the bin before binTime: the bin or the disk is full", "messages", early, "binLimit", limit)
	}
	return ids
}
