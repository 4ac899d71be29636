package master

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

const (
	browsePage      = 100     // messages per page
	browseBytes     = 1 << 20 // bytes per page
	browseScanLimit = 2000    // messages that are scanned for one page with a selector
	browseRetries   = 20      // consecutive failed reads that a client's browser repeats
	countPage       = 1000    // messages per page for a count or a filtered browse; larger than browsePage because few of the messages are kept
)

// A browser iterates once over a list of queues, each in queue order. For each queue it returns the
// messages that had arrived when the browser reached that queue and are still pending, including
// those delivered to consumers.
//
// The browser looks up its position again for each page, and holds no messages between pages. It
// reads a page from the store, then from the spill, and merges both with the messages that are only
// in memory. Only the shard of the current queue uses the browser.
type browser struct {
	sub      *subscription
	at       atomic.Pointer[mailbox]
	rest     []*mailbox            // the queues after the current one
	matches  []message.Destination // the queues that a wildcard has selected; constant
	credit   int
	cursor   queue.Place // place of the last message visited
	end      uint64      // highest Seq to return
	busy     bool        // a page is being read
	stopped  bool
	failures int          // failed reads since the last progress
	query    *browseQuery // if not nil, receives the messages instead of the client
}

func newBrowser(s *subscription, all []*mailbox, matches ...message.Destination) *browser {
	b := &browser{sub: s, rest: all[1:], matches: matches, credit: s.spec.Prefetch}
	b.at.Store(all[0])
	return b
}

// post runs call on the shard of the browser's current queue. The following dispatch advances the
// browser.
func (b *browser) post(call func()) {
	box := b.at.Load()
	box.shard.inbox.post(event{kind: evFunc, box: box, call: func() {
		if b.at.Load() == box {
			call()
		} else {
			b.post(call) // the browser has moved to another queue
		}
	}})
}

func (b *browser) start() {
	box := b.at.Load()
	switch {
	case b.stopped:
	case box.deleted.Load():
		b.finish()
	default:
		b.end = box.open().Tail()
		box.browsers = append(box.browsers, b)
	}
}

func (b *browser) stop() {
	b.stopped = true
	b.leave()
}

// leave removes the browser from its current queue.
func (b *browser) leave() {
	box := b.at.Load()
	if i := slices.Index(box.browsers, b); i >= 0 {
		box.browsers = slices.Concat(box.browsers[:i], box.browsers[i+1:]) // the old array would keep the browser and its page in memory
	}
}

func (b *browser) grant(n int) { b.credit += n }

// advance requests the next page if the client has credit and its connection can take more
// deliveries.
func (b *browser) advance() {
	if b.stopped || b.busy {
		return
	}
	if ended := b.endIfFull(); ended || b.credit <= 0 || b.sub.room.Full() {
		return
	}
	b.busy = true
	if b.at.Load().id == 0 {
		b.readSpill(&page{end: true})
		return
	}
	b.read(queue.Stored, b.readSpill)
}

// read requests a page from the store or from a spill list.
func (b *browser) read(s queue.Source, then func(*page)) {
	box := b.at.Load()
	q := &queue.Query{Source: s, After: b.cursor, N: min(b.credit, browsePage), Bytes: browseBytes}
	if room := b.sub.conn.room; room != nil && b.query == nil {
		q.Bytes, q.Wanted = min(q.Bytes, int(room.Limit())), func() bool { return !b.sub.room.Full() }
	}
	if v := b.query; v != nil {
		q.Header, q.Lost = (v.Bare || v.counts) && v.Text == "", v.page.Gap.add
		if v.counts || v.Text != "" {
			q.N = countPage
		}
	}
	if sel := b.sub.selector; sel != nil {
		q.Look = browseScanLimit
		q.Match = box.matcher(sel)
	}
	if v := b.query; v != nil && v.hasIDs() {
		match := box.matcher(b.sub.selector)
		q.Look, q.Text = browseScanLimit, v.headerText()
		q.Match = func(e *queue.Entry) bool { return v.matchesIDs(e.Value.(*message.Message)) && match(e) }
	}
	box.shard.loader.inbox.post(request{box: box, query: q, key: box.list(s), keep: true, small: b.query == nil, then: then})
}

// readSpill reads the spilled and offloaded messages that correspond to a page of stored messages.
func (b *browser) readSpill(stored *page) {
	b.readList(queue.Spilled, stored, func(spilled *page) {
		b.readList(queue.Offloaded, stored, func(offloaded *page) { b.deliverPages(stored, spilled, offloaded) })
	})
}

// readList reads a page of a spill list. The page is empty if the read is unnecessary.
func (b *browser) readList(s queue.Source, stored *page, then func(*page)) {
	if b.stopped || stored.err != nil || b.at.Load().list(s) == 0 {
		then(&page{end: true})
		return
	}
	b.read(s, then)
}

// pendingOffloaded returns the entries of a page of offloaded messages that are not acknowledged. An operator's query
// gets all that are not settled, because it must count every message that a request may change or skip.
func (b *browser) pendingOffloaded(p *page) []*queue.Entry {
	m := b.at.Load().machine
	return slices.DeleteFunc(p.entries, func(read *queue.Entry) bool {
		if m == nil {
			return true
		}
		e := m.Find(read.Place)
		if e == nil || e.State() == queue.Held && b.query == nil {
			return true
		}
		read.Redelivered, read.Count = e.Redelivered, e.Count
		return false
	})
}

// deliverPages merges three pages with the non-persistent messages in memory, and delivers the
// result in queue order.
func (b *browser) deliverPages(stored, spilled, offloaded *page) {
	b.busy = false
	if b.stopped {
		return
	}
	if err := errors.Join(stored.err, spilled.err, offloaded.err); err != nil {
		b.fail(err)
		return
	}
	if !b.sub.conn.master.cfg.Leased() {
		return // the next dispatch requests the pages again
	}
	if b.query != nil {
		b.query.page.Looked += stored.scanned
	}
	upTo := queue.Place{Lane: math.MaxUint8, Seq: math.MaxUint64, Sub: math.MaxUint64}
	for _, p := range []*page{stored, spilled, offloaded} {
		if !p.end && p.last.Less(upTo) {
			upTo = p.last
		}
	}
	lists := [][]*queue.Entry{stored.entries, spilled.entries, b.pendingOffloaded(offloaded), b.volatile(upTo)}
	for {
		e := popFirst(lists, upTo)
		if e == nil {
			break
		}
		if ended := b.endIfFull(); ended || b.credit <= 0 || b.sub.room.Full() {
			return // the browser continues when acknowledgements return credit, or when its connection has space
		}
		again := e.Place == b.cursor // the message was read back from the spill in the meantime
		before := b.cursor
		b.cursor = e.Place
		switch {
		case e.Seq > b.end || again:
		case b.query == nil && e.Bare:
			for _, p := range []*page{stored, spilled, offloaded} {
				if from := p.request; slices.Contains(p.entries, e) {
					b.busy = true
					b.sub.conn.master.wg.Go(func() { b.deliverLarge(from, e, before) })
					return
				}
			}
			b.deliver(e)
		default:
			b.deliver(e)
		}
	}
	exhausted := stored.end && spilled.end && offloaded.end
	pastEnd := upTo.Seq > b.end && !b.at.Load().hasPriorityLanes()
	if exhausted || pastEnd {
		b.finish()
		return
	}
	b.cursor, b.failures = upTo, 0
	b.advance()
}

// volatile returns the messages up to a place that are only in memory.
func (b *browser) volatile(upTo queue.Place) []*queue.Entry {
	m := b.at.Load().machine
	if m == nil {
		return nil
	}
	list := m.Volatile
	if b.query != nil { // see pendingOffloaded
		list = m.Unsettled
	}
	all := list(b.cursor, upTo)
	if b.sub.selector == nil {
		return all
	}
	var some []*queue.Entry
	match := b.at.Load().matcher(b.sub.selector)
	for _, e := range all {
		if match(e) {
			some = append(some, e)
		}
	}
	return some
}

// popFirst removes and returns the entry with the lowest place in the lists. It returns nil if no
// entry is at or before upTo.
func popFirst(lists [][]*queue.Entry, upTo queue.Place) *queue.Entry {
	best := -1
	for i, l := range lists {
		if len(l) > 0 && (best < 0 || l[0].Place.Less(lists[best][0].Place)) {
			best = i
		}
	}
	if best < 0 || upTo.Less(lists[best][0].Place) {
		return nil
	}
	e := lists[best][0]
	lists[best] = lists[best][1:]
	return e
}

func (b *browser) deliver(e *queue.Entry) {
	if b.query != nil {
		b.query.add(e)
		return
	}
	b.credit--
	b.failures = 0
	m := e.Value.(*message.Message)
	d := b.sub.newDelivery(broker.Delivery{Message: m, Destination: b.at.Load().destination(m), Redelivered: e.Redelivered, Count: e.Count})
	d.address(b.sub.conn.master)
	if room := b.sub.conn.room; room != nil {
		d.size = int64(e.Size)
		room.Fill(d.size)
	}
	if !b.sub.push(d) {
		d.Written()
	}
}

// deliverLarge reads the large body that a page has omitted, within the node's budget, and keeps that memory
// until the message is written. It runs on its own goroutine, while the browser is busy. before
// is the place of the previous message.
func (b *browser) deliverLarge(from request, e *queue.Entry, before queue.Place) {
	c, size := b.sub.conn, e.Missing
	h := c.Budget().Hold(budget.Browse, c.Ctx.Done())
	defer h.Release()
	body, err := h.Share(fmt.Sprint(from.box.id, from.key, e.Place), nil, func() (any, error) {
		if err := h.Resize(size); err != nil {
			return nil, err
		}
		return readAgain(from, e.Place)
	})
	delivered := make(chan uint64, 1)
	b.post(func() {
		opened := c.opened.Load()
		switch b.busy = false; {
		case b.stopped || c.Ctx.Err() != nil:
		case err == nil:
			e.Value.(*message.Message).Body = body.([]byte)
			b.deliver(e)
		case !errors.Is(err, store.ErrNotFound):
			b.cursor = before
			b.fail(err)
		case e.Volatile:
			b.cursor = before // the message may have moved from the spill into memory
		}
		delivered <- opened
	})
	select {
	case opened := <-delivered:
		h.Watch(func() { c.Fail(&broker.Error{Kind: broker.KindResourceLimit, Op: "browse", Err: budget.ErrStalled}) })
		h.Expect(size)
		b.sub.awaitWritten(opened, browseBytes)
	case <-c.Ctx.Done():
	}
}

// readAgain returns the body of a message that an earlier request has found.
func readAgain(q request, at queue.Place) ([]byte, error) {
	after, loaded := at, make(chan *page, 1)
	if q.query.Source == queue.Stored {
		after.Seq--
	} else {
		after.Sub--
	}
	q.query = &queue.Query{Source: q.query.Source, After: after, N: 1, Bytes: browseBytes}
	q.small, q.then = false, func(p *page) { loaded <- p }
	q.box.shard.loader.inbox.post(q)
	select {
	case p := <-loaded:
		if len(p.entries) == 0 || p.entries[0].Place != at {
			return nil, cmp.Or(p.err, store.ErrNotFound)
		}
		return p.entries[0].Value.(*message.Message).Body, nil
	case <-q.box.shard.master.ctx.Done():
		return nil, broker.NotServing()
	}
}

// finish moves to the next queue, or sends the end marker to the client.
func (b *browser) finish() {
	if b.query != nil {
		b.stop()
		b.query.end("", nil)
		return
	}
	b.leave()
	if len(b.rest) > 0 {
		b.cursor, b.failures = queue.Place{}, 0
		next := b.rest[0]
		b.rest = b.rest[1:]
		b.at.Store(next) // the next queue's shard owns the browser from here on
		b.post(b.start)
		return
	}
	b.stopped = true
	b.sub.push(b.sub.newDelivery(broker.Delivery{End: true}))
}

// fail handles a read error. An end marker would tell a client that it has seen the whole queue.
// The browser of a client therefore waits for a repair, and then ends the connection with the error.
func (b *browser) fail(err error) {
	if c := b.sub.conn; b.query == nil {
		b.busy = true
		b.failures++
		givesUp := b.failures > browseRetries
		c.master.wg.Go(func() {
			if givesUp {
				c.Fail(&broker.Error{Kind: broker.KindInternal, Op: "browse", Err: err})
			} else if timing.Sleep(c.Ctx, loadRetry) == nil {
				b.post(func() { b.busy = false })
			}
		})
		return
	}
	b.stop()
	b.query.end("", &broker.Error{Kind: broker.KindInternal, Op: "browse", Err: err})
}

// endIfFull completes a browseQuery whose page is full, and reports whether it did.
func (b *browser) endIfFull() bool {
	if b.query == nil || !b.query.full() {
		return false
	}
	b.stop()
	b.query.end(placeOf(b.cursor), nil)
	return true
}
