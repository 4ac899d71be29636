package master

import (
	"bytes"
	"cmp"
	"errors"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

const (
	scanFirst = 64                   // headers in the first read of a scan, which may be enough to fill the page
	scanBatch = 512                  // maximum headers per read of a scan
	scanTests = 512                  // selector evaluations after which a scan checks its time
	scanBytes = 1 << 20              // bytes per read of a scan
	scanTime  = 5 * time.Millisecond // a scan returns its partial result after this time
)

// A loader reads pages for one shard, so that the shard never waits for the
// disk.
type loader struct {
	s         *shard
	inbox     inbox[request]
	unwritten unwrittenMessages
	unhandled admission // bytes of the pages that the shard has yet to dispatch; the next read waits while there are too many
}

// A request is a read or a spill operation for the loader.
type request struct {
	box   *mailbox
	query *queue.Query
	then  func(*page)  // receives the page for a browser or a move; if nil, the machine receives it
	retry bool         // retry a failed read instead of passing the error to then
	key   spillKey     // the spill list
	keep  bool         // do not remove the messages that are read from the spill
	small bool         // end the page with the first message that has a large body, and omit that body
	spill *queue.Entry // entry to append to the spill list
	drop  bool         // delete the spill list
	erase *queue.Entry // to be removed from the list; only its Place is read
}

// A page is the result of a read request.
type page struct {
	request
	entries []*queue.Entry
	last    queue.Place // all messages up to this place were scanned
	end     bool        // no messages follow last
	err     error
	skipped error // why a message is missing from a page that is otherwise valid; see takeUnreadable, Query.SkipUnreadable and Query.StopAfter
	bytes   int
	scanned int
	lost    int64 // messages that the spill could not read back

	began   time.Time // start of the read
	checkAt int       // value of Query.Tests at which the time is checked next
	late    bool      // the scan has used up scanTime
}

func (l *loader) init(s *shard) {
	l.s = s
	l.inbox.init()
	l.unhandled.limit = s.master.cfg.Limits.Memory / 4 / int64(s.master.cfg.Shards)
	l.unwritten.init(&s.master.admission)
}

func (l *loader) run() {
	var requests []request
	for {
		select {
		case <-l.s.master.ctx.Done():
			return
		case <-l.unwritten.timer.C:
			l.retrySpill()
			continue
		case <-l.inbox.wake:
		}
		requests = l.inbox.take(requests)
		for i := range requests {
			if l.s.master.ctx.Err() != nil {
				return
			}
			l.serve(&requests[i])
		}
		clear(requests)
	}
}

func (l *loader) serve(q *request) {
	switch {
	case q.spill != nil:
		l.write(q)
		return
	case q.erase != nil:
		l.erase(q.key, q.erase.Place)
		return
	case q.drop:
		q.box.stats.spilled.Store(0)
		l.drop(q.key)
		return
	case q.query.Source == queue.Spilled && !q.keep && l.s.master.handover.fenced.Load():
		return // the export would find the page's messages neither in the window nor in the spill
	}
	l.unhandled.awaitRoom(l.s.master.ctx)
	p := &page{request: *q, last: q.query.After, began: time.Now(), checkAt: scanTests}
	switch {
	case q.query.Wanted != nil && !q.query.Wanted():
	case q.query.Entries != nil:
		p.err = l.entries(p)
	case q.query.Source != queue.Stored:
		p.err = l.spilled(p)
	default:
		switch p.err = l.stored(p); {
		case p.err == nil:
		case q.query.StopAfter(p.last):
			p.skipped, p.err = p.err, nil
		case p.last != q.query.After:
			p.err = nil // the page ends before the unreadable message, and the next read reports the error
		}
	}
	l.unhandled.take(int64(p.bytes))
	l.s.inbox.post(event{kind: evLoaded, box: p.box, page: p})
}

// full reports whether the page has reached a limit of its query.
func (p *page) full() bool {
	q := p.query
	filled := len(p.entries) >= q.N || p.bytes >= q.Bytes
	scannedEnough := q.Look > 0 && p.scanned >= q.Look || p.late
	return filled || scannedEnough || q.Satisfied()
}

// matches reports whether the query selects e. A scan for many consumers may evaluate many selectors
// for each message, so matches also checks the time of the scan.
func (p *page) matches(e *queue.Entry) bool {
	q := p.query
	if q.Match == nil {
		return true
	}
	ok := q.Match(e)
	if n := q.Tests(); n >= p.checkAt {
		p.checkAt, p.late = n+scanTests, time.Since(p.began) > scanTime
	}
	return ok
}

// next returns the limits for the next read, in messages and bytes.
func (p *page) next() (n, bytes int) {
	q := p.query
	if q.Match == nil {
		return q.N - len(p.entries), q.Bytes - p.bytes
	}
	n = scanBatch
	if p.scanned == 0 && q.Transient {
		n = max(q.N, scanFirst)
	}
	return min(q.Look-p.scanned, n, scanBatch), scanBytes
}

func (p *page) take(e *queue.Entry) {
	p.entries = append(p.entries, e)
	p.bytes += e.Size
}

// stored reads from the store until the page is full or the queue ends. The store's byte limit
// counts headers only, while the page's limit includes bodies. A scan selects by header, and reads
// the bodies of the matching messages.
func (l *loader) stored(p *page) error {
	var scratch scratchEntry
	for w := p.box.walk().seek(storePos(p.last)); !p.full(); {
		list, err := w.readablePage(p.next())
		if err != nil {
			return err
		}
		if len(list) == 0 {
			p.end = true
			return nil
		}
		for i := range list {
			before := p.last
			if err := l.consider(p, &list[i], &scratch); err != nil {
				p.last = before
				return err
			}
			if p.full() {
				return nil
			}
		}
		if p.query.Match != nil && time.Since(p.began) > scanTime {
			return nil
		}
	}
	return nil
}

// takeUnreadable adds e, whose read has failed with err, to a page for the machine, so that the
// other messages of the query are still read. Other requesters need every message, so for them
// takeUnreadable returns err.
func (p *page) takeUnreadable(e *queue.Entry, err error) error {
	if p.then != nil {
		return err
	}
	e.Bare, p.skipped = true, err
	p.take(e)
	return nil
}

// A scratchEntry is the memory that a scan reuses for each message that it examines.
type scratchEntry struct {
	headers message.HeaderScanner
	entry   queue.Entry
}

// examine returns the entry for a stored message, without its body. For a transient query, the
// entry is valid only until the next call.
func (l *loader) examine(p *page, st *store.Stored, scratch *scratchEntry) (*queue.Entry, error) {
	if !p.query.Transient {
		return l.entry(p.box, st)
	}
	m, err := scratch.headers.Decode(st.Header)
	if err != nil {
		return nil, err
	}
	return &scratch.entry, l.initEntry(&scratch.entry, p.box, st, m)
}

// keep returns a copy of the entry for st that shares no memory with the scratch entry.
func (s *scratchEntry) keep(st *store.Stored) (*queue.Entry, error) {
	m, err := message.DecodeHeader(st.Header)
	if err != nil {
		return nil, err
	}
	e := s.entry
	e.Value, e.Group = m, strings.Clone(e.Group)
	return &e, nil
}

// consider adds a stored message to the page if it matches the query.
func (l *loader) consider(p *page, st *store.Stored, scratch *scratchEntry) error {
	if text := p.query.Text; text != nil && !bytes.Contains(st.Header, text) {
		p.last = storedPlace(st.Pos)
		p.scanned++
		return nil
	}
	e, err := l.examine(p, st, scratch)
	if err != nil {
		return err
	}
	p.last = e.Place
	p.scanned++
	if st.Locked && p.then == nil {
		return nil // only browsers see locked messages
	}
	e.Missing = int(st.BodySize)
	if !p.matches(e) {
		return nil
	}
	if p.query.Transient {
		if e, err = scratch.keep(st); err != nil {
			return err
		}
	}
	if p.small && e.Missing > browseBytes {
		e.Bare, e.Size = true, e.Size+e.Missing
	} else if e.Bare = p.query.Header && st.BodySize > 0; !p.query.Header {
		e.Missing = 0
		switch err := l.readBody(p.box, e, st); {
		case errors.Is(err, store.ErrLost) && p.query.Lost != nil:
			p.query.Lost(e)
			return nil
		case ignoreMissing(err) != nil && p.query.SkipUnreadable(e):
			p.skipped = err
			return nil
		case err != nil:
			return ignoreMissing(err) // the message may have been consumed after its header was read
		}
	}
	p.take(e)
	return nil
}

// readAt reads the stored messages at the places of want. Adjacent messages are read together.
func (l *loader) readAt(p *page, want []*queue.Entry) error {
	for len(want) > 0 {
		list, err := p.box.walk().seek(posBefore(want[0].Place)).readablePage(len(want), scanBytes)
		if err != nil {
			if err := p.takeUnreadable(&queue.Entry{Place: want[0].Place}, err); err != nil {
				return err
			}
			want = want[1:]
			continue
		}
		for i := range list {
			st := &list[i]
			for len(want) > 0 && storePos(want[0].Place).Less(st.Pos) {
				want = want[1:] // the message is no longer in the store
			}
			if len(want) == 0 || storePos(want[0].Place) != st.Pos {
				break
			}
			if err := l.readOne(p, want[0].Place, st); err != nil {
				return err
			}
			want = want[1:]
		}
		if len(list) == 0 {
			return nil
		}
	}
	return nil
}

// readOne adds the stored message st to the page, with its body.
func (l *loader) readOne(p *page, at queue.Place, st *store.Stored) error {
	e, err := l.entry(p.box, st)
	if err != nil {
		return p.takeUnreadable(&queue.Entry{Place: at}, err)
	}
	ok, err := l.body(p.box, e, st)
	if err != nil {
		return p.takeUnreadable(e, err)
	}
	if ok {
		p.take(e)
	}
	return nil
}

// entry creates the entry for a stored message, without its body.
func (l *loader) entry(box *mailbox, st *store.Stored) (*queue.Entry, error) {
	m, err := message.DecodeHeader(st.Header)
	if err != nil {
		return nil, err
	}
	e := new(queue.Entry)
	return e, l.initEntry(e, box, st, m)
}

// initEntry overwrites e with the entry for the stored message st, whose decoded header is m.
func (l *loader) initEntry(e *queue.Entry, box *mailbox, st *store.Stored, m *message.Message) error {
	box.initEntry(e, storedPlace(st.Pos), m)
	e.Count, e.Stored = st.Count, len(st.Header)+int(st.BodySize)
	e.Inherited = st.Count == 0 && (e.Inherited || l.s.master.marks.mayHaveDelivered(st))
	e.Redelivered = st.Count > 0 || e.Inherited
	if e.Count > 0 || e.Redelivered && e.Expires != 0 { // an earlier master may have stored a record for the message
		if err := l.s.master.retained.awaitReadable(); err != nil {
			return err // a wait would stop all queues of the shard
		}
	}
	box.restoreDelay(e)
	box.restorePin(e)
	box.restoreRejection(e)
	return nil
}

// body loads the body of an entry. It reports false if the message is no longer in the store.
func (l *loader) body(box *mailbox, e *queue.Entry, st *store.Stored) (bool, error) {
	err := l.readBody(box, e, st)
	return err == nil, ignoreMissing(err)
}

// readBody is body for a caller that needs to know why a message is missing.
func (l *loader) readBody(box *mailbox, e *queue.Entry, st *store.Stored) error {
	if st.BodySize == 0 {
		return nil
	}
	m := e.Value.(*message.Message)
	body, err := box.sharedBody(l.s.master.ctx, st)
	if err != nil {
		return err
	}
	m.Body, e.Size = body, e.Size+len(body)
	return nil
}

// loaded passes a page to its requester.
func (s *shard) loaded(box *mailbox, p *page) {
	if err := cmp.Or(p.err, p.skipped); err != nil && s.master.ctx.Err() == nil {
		s.master.cfg.Logger.Error("Cannot read pending messages", "destination", box.dest.String(), "err", err)
	}
	if p.lost > 0 && p.key == box.spill { // if the spill list has changed, a purge or deletion has already counted the lost messages
		(&exit{box: box, reason: ledger.SpillLost}).countVolatile(p.lost)
	}
	switch {
	case p.then != nil && (p.err == nil || !p.retry):
		p.then(p)
	case p.err != nil:
		if p.retry { // a damaged message must not hold up the other dead letters
			box.endRead(p.query.Entries[0])
		}
		s.failed = append(s.failed, p)
	case box.machine != nil:
		if len(p.entries) > 0 { // each subscriber reads its own copies
			box.setSharers(1)
		}
		box.machine.Loaded(p.query, p.entries, p.last, p.end)
		if p.skipped != nil {
			p.entries = nil
			s.failed = append(s.failed, p)
		}
	}
}

// retryFailed retries the page reads that failed and the moves that the log refused.
func (s *shard) retryFailed() {
	for _, p := range s.failed {
		if p.box.deleted.Load() {
			continue
		}
		switch {
		case p.retry:
			p.box.reads.waiting = append(p.box.reads.waiting, p.request)
			p.box.startReads()
		case p.box.machine == nil:
		case p.err == nil:
			p.box.machine.ResumeScans()
			s.mark(p.box)
		default:
			p.box.machine.LoadFailed(p.query)
			s.mark(p.box)
		}
	}
	s.failed = nil
	s.moves.retry(s)
}
