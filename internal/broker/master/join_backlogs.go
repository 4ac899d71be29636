package master

import (
	"cmp"
	"container/heap"
	"errors"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

// A backlogReader copies to a backfill the persistent messages that other durable subscriptions have not
// acknowledged. That matches ActiveMQ, whose store keeps one message list for each topic. The backlogs are
// merged by log index, which is the order of publication.
type backlogReader struct {
	master *master
	sub    *subscription // the consumer that has created the subscription
	box    *mailbox      // the new subscription
	from   []*mailbox    // the subscriptions whose backlogs are copied
	to     *backfill     // nil in a dry run, which only collects keys

	read    map[sourceLane]store.Seq // the last message that was read
	cursors cursors

	// copied holds the contentDigest of each copied message. The log index alone cannot detect
	// duplicates, because an earlier backfill may have stored the same message under another index.
	// copied is nil if there is only one source.
	copied  map[[16]byte]struct{}
	keys    keySet            // the messages that the subscription has; shared with the backfill
	retried map[[16]byte]bool // digests of the first keys of the retried messages among them
	late    *lateTopics       // nil unless a wildcard subscription has several sources
}

// prepare is the dry run before the first catchUp. It also collects r.late.
func (r *backlogReader) prepare() (keySet, error) {
	if r.box.wildcard && len(r.from) > 1 {
		r.late = new(lateTopics)
		defer func() { r.late.first = nil }()
	}
	return r.dryRun()
}

// dryRun returns the keys of the messages that r would copy now. r may be nil.
func (r *backlogReader) dryRun() (keySet, error) {
	if r == nil {
		return nil, nil
	}
	plan := &backlogReader{master: r.master, sub: r.sub, box: r.box, from: r.from, keys: keySet{}, late: r.late}
	return plan.keys, plan.catchUp()
}

// catchUp continues to read the backlogs, up to the log entry that is the last one now. r may be nil.
func (r *backlogReader) catchUp() error {
	if r == nil {
		return nil
	}
	end, _, _ := r.master.cfg.Store.Applied()
	if err := r.open(); err != nil {
		return err
	}
	// Subscriptions have the same log index and header for their copies of a message.
	var previous wal.Index
	seen := map[[16]byte]*mailbox{}
	for len(r.cursors) > 0 && r.cursors[0].page[0].Index <= end && !r.box.removed.Load() {
		c := r.cursors[0]
		st := &c.page[0]
		if st.Index != previous {
			clear(seen)
		}
		previous = st.Index
		put(&r.read, sourceLane{c.from, st.Lane}, st.Seq)
		if err := r.copy(c.from, st, seen); err != nil {
			return err
		}
		if err := r.advance(); err != nil {
			return err
		}
	}
	return nil
}

// open makes a cursor for each lane that has unread messages.
func (r *backlogReader) open() error {
	r.cursors = nil
	for _, from := range r.from {
		for lane := store.Lane(0); lane <= topPriority; lane++ {
			page, err := from.walk().seek(store.Pos{Lane: lane, Seq: r.read[sourceLane{from, lane}]}).page(1, 1)
			if err != nil {
				return err
			}
			if len(page) == 0 {
				break
			}
			if page[0].Lane == lane {
				r.cursors = append(r.cursors, &cursor{from: from, depth: from.pending(), page: page})
			} else {
				lane = page[0].Lane - 1
			}
		}
	}
	if r.copied == nil && len(r.from) > 1 {
		r.copied = map[[16]byte]struct{}{}
	}
	heap.Init(&r.cursors)
	return nil
}

// advance moves the first cursor to its next message.
func (r *backlogReader) advance() (err error) {
	c := r.cursors[0]
	at := c.page[0].Pos
	if c.page = c.page[1:]; len(c.page) == 0 {
		n := len(r.cursors)
		if c.page, err = c.from.walk().seek(at).page(max(backfillMessages/n, 1), max(backfillBytes/n, 1)); err != nil {
			return err
		}
	}
	if len(c.page) == 0 || c.page[0].Lane != at.Lane {
		heap.Pop(&r.cursors)
	} else {
		heap.Fix(&r.cursors, 0)
	}
	return nil
}

// copy passes a message to the backfill if the subscription selects it and has no copy of it yet. seen has the
// sources of the headers that were copied from the current log entry.
func (r *backlogReader) copy(from *mailbox, st *store.Stored, seen map[[16]byte]*mailbox) error {
	m, err := message.DecodeHeader(st.Header)
	if err != nil {
		return err
	}
	key := backfillDigest(st.Header)
	if first := seen[key]; first != nil && first != from { // equal headers in one source belong to different messages
		return nil
	}
	if !r.selects(from, m) || isReplayedCopy(m) {
		return nil
	}
	if r.repeatsRetry(from, m) {
		return nil
	}
	if r.sub.spec.NoLocal && r.sub.conn.sameClient(r.master.senderOf(m)) {
		return nil
	}
	if r.to == nil {
		r.keys.addIfRoom(m)
		return r.collectLate(from, st, m)
	}
	m, header := r.flaggedIfDoubtful(from, m, st.Header)
	if found, err := r.loadBody(from, st, m); !found {
		return err
	}
	seen[key] = from
	if r.repeatsContent(m) {
		return nil
	}
	r.keys.addIfRoom(m)
	if m, header, err = r.recorded(m, header); err != nil {
		return err
	}
	r.to.add(m, header)
	return r.to.flushIfFull()
}

// selects reports whether a message of another subscription is still valid, and matches the new one.
func (r *backlogReader) selects(from *mailbox, m *message.Message) bool {
	expired := m.Expiration != 0 && m.Expiration <= r.master.now()
	return !expired && r.takes(from, m) && r.box.matcher(r.box.selector)(&queue.Entry{Value: m})
}

// takes reports whether the subscription has the topic of a message in another one. Without a record, the topic of a
// routed message is a guess from the current rules, so the user must be permitted to read all topics of the source.
func (r *backlogReader) takes(from *mailbox, m *message.Message) bool {
	sent, _ := m.Destination.Split() // the send has checked the list
	wanted := func(to message.Destination, recorded bool) bool {
		if to.Kind != message.Topic || !r.box.subscribesTo(to.Name) {
			return false
		}
		certain := recorded || slices.Contains(sent, to) && from.subscribesTo(to.Name)
		return certain || r.sub.conn.auth().mayReadStored(from.dest) == nil
	}
	return wanted(from.destination(m), false) || // one copy may belong to several topics
		slices.ContainsFunc(from.topicsOf(m), func(name string) bool { return wanted(message.Topics(name), m.Blank&message.ReachedKnown != 0) })
}

// isReplayedCopy reports whether another backfill has stored m as a retained or buffered message. A further copy
// could follow the newer retained message.
func isReplayedCopy(m *message.Message) bool {
	record, _ := m.Property(broker.PropRetain)
	replayed, _ := m.Property(propRetained)
	return replayed == true && record == m.Destination.String() || !m.Persistent
}

// repeatsContent reports whether a message with the content of m was copied, and records that m is.
func (r *backlogReader) repeatsContent(m *message.Message) bool {
	if r.copied == nil || m.Key() == "" { // different messages without an id may be equal
		return false
	}
	digest := contentDigest(m)
	_, again := r.copied[digest]
	if len(r.copied) < backfillDigests {
		r.copied[digest] = struct{}{}
	}
	return again
}

// repeatsRetry reports whether m and an earlier copy are one message, which an operator has retried for another subscription.
func (r *backlogReader) repeatsRetry(from *mailbox, m *message.Message) bool {
	first := m.OriginIn(from.destination(m)).Key
	if first == m.Key() && r.retried == nil {
		return false
	}
	digest := backfillDigest([]byte(first))
	if r.retried[digest] || first == m.Key() {
		return r.retried[digest]
	}
	if len(r.retried) < backfillDigests {
		put(&r.retried, digest, true)
	}
	_, has := r.keys[digest]
	return has
}

// flaggedIfDoubtful sets the redelivered flag of a retried message that has lost its origin with its expiration.
// Another source may have the original.
func (r *backlogReader) flaggedIfDoubtful(from *mailbox, m *message.Message, header []byte) (*message.Message, []byte) {
	if len(r.from) > 1 && strings.HasPrefix(m.Identity, message.CopyPrefix) && m.OriginIn(from.destination(m)).Key == m.Key() {
		flagged := asResent(m)
		if h := flagged.AppendHeader(nil); len(h) <= store.MaxHeader {
			return flagged, h
		}
	}
	return m, header
}

// loadBody sets the body of m. A message that was acknowledged in the meantime is not found.
func (r *backlogReader) loadBody(from *mailbox, st *store.Stored, m *message.Message) (found bool, err error) {
	if st.BodySize > 0 {
		if m.Body, err = from.sharedBody(r.master.ctx, st); errors.Is(err, budget.ErrCanceled) {
			return false, broker.NotServing()
		}
	}
	return err == nil, ignoreMissing(err)
}

// holds reports whether the subscription of c has a copy of st. The cursor must be at the log entry of st.
func (r *backlogReader) holds(c *cursor, st *store.Stored) (_ bool, err error) {
	if c.entry != st.Index {
		c.entry, c.headers = st.Index, map[[16]byte]bool{}
		for page := c.page; len(page) > 0 && page[0].Index == st.Index && err == nil; {
			c.headers[backfillDigest(page[0].Header)] = true
			at := page[0].Pos
			if page = page[1:]; len(page) == 0 {
				page, err = c.from.walk().seek(at).page(len(c.headers), backfillBytes)
			}
		}
	}
	return c.headers[backfillDigest(st.Header)], err
}

type sourceLane struct {
	from *mailbox
	lane store.Lane
}

// A cursor reads one lane of a subscription. Its page is never empty.
type cursor struct {
	from  *mailbox
	depth uint64 // the pending messages of from when the cursor was made
	page  []store.Stored

	entry   wal.Index         // the log entry that backlogReader.holds has last read
	headers map[[16]byte]bool // the digests of its messages
}

// cursors is a heap with the oldest message first. Within one log entry, the longest backlog determines the order,
// because the others may lack the entry's first messages.
type cursors []*cursor

func (h cursors) Less(i, j int) bool {
	return cmp.Or(cmp.Compare(h[i].page[0].Index, h[j].page[0].Index), cmp.Compare(h[j].depth, h[i].depth)) < 0
}

func (h cursors) Len() int      { return len(h) }
func (h cursors) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *cursors) Push(c any)   { *h = append(*h, c.(*cursor)) }

func (h *cursors) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

// at returns the cursors whose next message is in the log entry of the first one. They form the top of the heap.
func (h cursors) at(index wal.Index) (all []*cursor) {
	for next := []int{0}; len(next) > 0; next = next[1:] {
		if i := next[0]; i < len(h) && h[i].page[0].Index == index {
			all, next = append(all, h[i]), append(next, 2*i+1, 2*i+2)
		}
	}
	return all
}
