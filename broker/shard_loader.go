package broker

import (
	"bytes"
	"time"

	"github.com/quorate/quorate/broker/queue"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

const (
	scanBatch = 512                  // headers per read of a scan
	scanBytes = 1 << 20              // bytes per read of a scan
	scanTime  = 5 * time.Millisecond // a scan returns its partial result after this time
)

// A loader reads pages for one shard, so that the shard never waits for the
// disk.
type loader struct {
	s         *shard
	inbox     inbox[request]
	unwritten unwrittenMessages
}

// A request is a read or a spill operation for the loader.
type request struct {
	box   *mailbox
	query *queue.Query
	then  func(*page)  // receives the page for a browser or a move; if nil, the machine receives it
	retry bool         // retry a failed read instead of passing the error to then
	key   spillKey     // the spill list
	keep  bool         // do not remove the messages that are read from the spill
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
	bytes   int
	scanned int
	lost    int64 // messages that the spill could not read back
}

func (l *loader) init(s *shard) {
	l.s = s
	l.inbox.init()
	l.unwritten.init()
}

func (l *loader) run() {
	var requests []request
	for {
		select {
		case <-l.s.r.ctx.Done():
			return
		case <-l.unwritten.timer.C:
			l.retrySpill()
			continue
		case <-l.inbox.wake:
		}
		requests = l.inbox.take(requests)
		for i := range requests {
			if l.s.r.ctx.Err() != nil {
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
	}
	p := &page{request: *q, last: q.query.After}
	switch {
	case q.query.Entries != nil:
		p.err = l.entries(p)
	case q.query.Source != queue.Stored:
		p.err = l.spilled(p)
	default:
		p.err = l.stored(p)
	}
	l.s.inbox.post(event{kind: evLoaded, box: p.box, page: p})
}

// full reports whether the page has reached a limit of its query.
func (p *page) full() bool {
	q := p.query
	return len(p.entries) >= q.N || p.bytes >= q.Bytes || q.Look > 0 && p.scanned >= q.Look
}

// next returns the limits for the next read, in messages and bytes.
func (p *page) next() (n, bytes int) {
	q := p.query
	if q.Match == nil {
		return q.N - len(p.entries), q.Bytes - p.bytes
	}
	return min(q.Look-p.scanned, scanBatch), scanBytes
}

func (p *page) take(e *queue.Entry) {
	p.entries = append(p.entries, e)
	p.bytes += e.Size
}

// stored reads from the store until the page is full or the queue ends. The store's byte limit
// counts headers only, while the page's limit includes bodies. A scan selects by header, and reads
// the bodies of the matching messages.
func (l *loader) stored(p *page) error {
	st := l.s.r.cfg.Store
	began := time.Now()
	for !p.full() {
		n, bytes := p.next()
		list, err := st.Load(p.box.id, storePos(p.last), n, bytes)
		if err != nil {
			return err
		}
		if len(list) == 0 {
			p.end = true
			return nil
		}
		for i := range list {
			if err := l.consider(p, &list[i]); err != nil {
				return err
			}
			if p.full() {
				return nil
			}
		}
		if p.query.Match != nil && time.Since(began) > scanTime {
			return nil
		}
	}
	return nil
}

// consider adds a stored message to the page if it matches the query.
func (l *loader) consider(p *page, st *store.Stored) error {
	if text := p.query.Text; text != nil && !bytes.Contains(st.Header, text) {
		p.last = queue.Place{Lane: uint8(st.Pos.Lane), Seq: uint64(st.Pos.Seq)}
		p.scanned++
		return nil
	}
	e, err := l.entry(p.box, st)
	if err != nil {
		return err
	}
	p.last = e.Place
	p.scanned++
	if st.Locked && p.then == nil {
		return nil // only browsers see locked messages
	}
	e.Missing = int(st.BodySize)
	if p.query.Match != nil && !p.query.Match(e) {
		return nil
	}
	if e.Bare = p.query.Header && st.BodySize > 0; !p.query.Header {
		e.Missing = 0
		if ok, err := l.body(p.box, e, st); !ok || err != nil {
			return err // nil if the message was consumed after its header was read
		}
	}
	p.take(e)
	return nil
}

// readAt reads the stored messages at the places of want. Adjacent messages are read together.
func (l *loader) readAt(p *page, want []*queue.Entry) error {
	for len(want) > 0 {
		list, err := l.s.r.cfg.Store.Load(p.box.id, posBefore(want[0].Place), len(want), scanBytes)
		if err != nil {
			return err
		}
		for i := range list {
			st := &list[i]
			for len(want) > 0 && storePos(want[0].Place).Less(st.Pos) {
				want = want[1:] // the message is no longer in the store
			}
			if len(want) == 0 || storePos(want[0].Place) != st.Pos {
				break
			}
			want = want[1:]
			e, err := l.entry(p.box, st)
			if err != nil {
				return err
			}
			if ok, err := l.body(p.box, e, st); err != nil {
				return err
			} else if ok {
				p.take(e)
			}
		}
		if len(list) == 0 {
			return nil
		}
	}
	return nil
}

// storePos returns the store position of p. For a non-persistent message, that is the position that
// precedes it.
func storePos(p queue.Place) store.Pos {
	return store.Pos{Lane: store.Lane(p.Lane), Seq: store.Seq(p.Seq)}
}

// posBefore returns the position to pass to Store.Load so that the message at p is the first
// result.
func posBefore(p queue.Place) store.Pos {
	pos := storePos(p)
	pos.Seq--
	return pos
}

// entry creates the entry for a stored message, without its body.
func (l *loader) entry(box *mailbox, st *store.Stored) (*queue.Entry, error) {
	m, err := message.DecodeHeader(st.Header)
	if err != nil {
		return nil, err
	}
	e := box.entryAt(queue.Place{Lane: uint8(st.Pos.Lane), Seq: uint64(st.Pos.Seq)}, m)
	e.Count = st.Count
	e.Inherited = st.Count == 0 && st.Index < l.s.r.cfg.Store.ReignIndex()
	e.Redelivered = st.Count > 0 || e.Inherited
	box.restoreDelay(e)
	box.restorePin(e)
	return e, nil
}

// body loads the body of an entry. It reports false if the message is no longer in the store.
func (l *loader) body(box *mailbox, e *queue.Entry, st *store.Stored) (bool, error) {
	if st.BodySize == 0 {
		return true, nil
	}
	m := e.Value.(*message.Message)
	body, err := l.s.r.cfg.Store.Body(box.id, st)
	if err != nil {
		return false, ignoreMissing(err)
	}
	m.Body, e.Size = body, e.Size+len(body)
	return true, nil
}

// loaded passes a page to its requester.
func (s *shard) loaded(box *mailbox, p *page) {
	if p.err != nil && s.r.ctx.Err() == nil {
		s.r.cfg.Logger.Error("Cannot read pending messages", "destination", box.dest.String(), "err", p.err)
	}
	if p.lost > 0 && p.key == box.spill { // if the spill list has changed, a purge or deletion has already counted the lost messages
		(&exit{box: box, reason: ReasonSpillLost}).countVolatile(p.lost)
	}
	switch {
	case p.then != nil && (p.err == nil || !p.retry):
		p.then(p)
	case p.err != nil:
		s.failed = append(s.failed, p)
	case box.machine != nil:
		box.machine.Loaded(p.query, p.entries, p.last, p.end)
	}
}

// retryFailed retries the page reads that failed and the moves that the log refused.
func (s *shard) retryFailed() {
	for _, p := range s.failed {
		if p.box.deleted.Load() {
			continue
		}
		if p.retry {
			s.loader.inbox.post(p.request)
		} else if p.box.machine != nil {
			p.box.machine.LoadFailed(p.query)
			s.mark(p.box)
		}
	}
	s.failed = nil
	s.moves.retry(s)
}
