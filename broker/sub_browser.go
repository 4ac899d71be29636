package broker

import (
	"errors"
	"math"
	"slices"
	"sync/atomic"

	"github.com/quorate/quorate/broker/queue"
	"github.com/quorate/quorate/message"
)

const (
	browsePage      = 100     // messages of one page
	browseBytes     = 1 << 20 // bytes of one page
	browseScanLimit = 2000    // messages that one page with a selector looks at
	countPage       = 1000    // messages of one page whose reader keeps few of them
)

// A browser looks through queues once, one after the other and each in order: what is pending,
// delivered messages included, up to what had arrived when it began with the queue. It seeks by key for
// each page and holds nothing of the queue between two pages. A page comes from
// the store, then from the spill, and is merged with what only memory has. All
// of it belongs to the shard of the queue that it is at.
type browser struct {
	sub     *Subscription
	at      atomic.Pointer[mailbox]
	rest    []*mailbox // after that one
	credit  int
	cursor  queue.Place // of the last one seen
	end     uint64      // last Seq to be seen
	busy    bool        // a page is being read
	stopped bool
	query   *browseQuery // who gets what is seen instead of the client; nil: nobody
}

func newBrowser(s *Subscription, all []*mailbox) *browser {
	b := &browser{sub: s, rest: all[1:], credit: s.spec.Prefetch}
	b.at.Store(all[0])
	return b
}

// tell has call done on the shard of the queue that the browser is at; the dispatch that follows
// advances it.
func (b *browser) post(call func()) {
	box := b.at.Load()
	box.shard.inbox.post(event{kind: evFunc, box: box, call: func() {
		if b.at.Load() == box {
			call()
		} else {
			b.post(call) // it has gone on meanwhile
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

// leave ends that its queue knows of it.
func (b *browser) leave() {
	box := b.at.Load()
	if i := slices.Index(box.browsers, b); i >= 0 {
		box.browsers = append(box.browsers[:i:i], box.browsers[i+1:]...)
	}
}

func (b *browser) grant(n int) { b.credit += n }

// advance asks for the next page if the client can take it and has taken what
// it got so far.
func (b *browser) advance() {
	if b.stopped || b.busy || b.endIfFull() || b.credit <= 0 || b.sub.room.Full() {
		return
	}
	b.busy = true
	if b.at.Load().id == 0 {
		b.readSpill(&page{end: true})
		return
	}
	b.read(queue.Stored, b.readSpill)
}

// read asks for a page of one source.
func (b *browser) read(s queue.Source, then func(*page)) {
	box := b.at.Load()
	q := &queue.Query{Source: s, After: b.cursor, N: min(b.credit, browsePage), Bytes: browseBytes}
	if v := b.query; v != nil {
		q.Header = v.Bare || v.counts && v.Match == nil
		if v.counts || v.Match != nil {
			q.N = countPage
		}
	}
	if sel := b.sub.selector; sel != nil {
		q.Look = browseScanLimit
		q.Match = func(e *queue.Entry) bool { return selectsEntry(sel, e) }
	}
	if v := b.query; v != nil && v.ID != "" {
		sel := b.sub.selector
		q.Look, q.Text = browseScanLimit, []byte(v.ID)
		q.Match = func(e *queue.Entry) bool { return e.Value.(*message.Message).ID == v.ID && selectsEntry(sel, e) }
	}
	box.shard.loader.inbox.post(request{box: box, query: q, key: box.list(s), keep: true, then: then})
}

// readSpill asks for the spilled messages that go with a page of stored ones.
func (b *browser) readSpill(stored *page) {
	b.readList(queue.Spilled, stored, func(spilled *page) {
		b.readList(queue.Offloaded, stored, func(offloaded *page) { b.deliverPages(stored, spilled, offloaded) })
	})
}

// readList reads a page of a spill list. The page is empty if there is no need for it.
func (b *browser) readList(s queue.Source, stored *page, then func(*page)) {
	if b.stopped || stored.err != nil || b.at.Load().list(s) == 0 {
		then(&page{end: true})
		return
	}
	b.read(s, then)
}

// pendingOffloaded returns the entries of a page of offloaded messages that are not acknowledged.
func (b *browser) pendingOffloaded(p *page) []*queue.Entry {
	m := b.at.Load().machine
	return slices.DeleteFunc(p.entries, func(read *queue.Entry) bool {
		if m == nil {
			return true
		}
		e := m.Find(read.Place)
		if e == nil || e.State() == queue.Held {
			return true
		}
		read.Redelivered, read.Count = e.Redelivered, e.Count
		return false
	})
}

// show delivers three pages merged, with the volatile messages between their
// places.
func (b *browser) deliverPages(stored, spilled, offloaded *page) {
	b.busy = false
	if b.stopped {
		return
	}
	if err := errors.Join(stored.err, spilled.err, offloaded.err); err != nil {
		b.fail(err)
		return
	}
	if !b.sub.conn.r.cfg.Leased() {
		return // the next dispatch asks again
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
		if b.credit <= 0 || b.query != nil && b.query.full() {
			b.endIfFull()
			return // acknowledgements bring it on
		}
		again := e.Place == b.cursor // read back from the spill meanwhile
		b.cursor = e.Place
		if e.Seq <= b.end && !again {
			b.deliver(e)
		}
	}
	if stored.end && spilled.end && offloaded.end || upTo.Seq > b.end && !b.at.Load().hasPriorityLanes() {
		b.finish()
		return
	}
	b.cursor = upTo
	b.advance()
}

// volatile gives what only memory has, up to a place.
func (b *browser) volatile(upTo queue.Place) []*queue.Entry {
	m := b.at.Load().machine
	if m == nil {
		return nil
	}
	all := m.Volatile(b.cursor, upTo)
	if b.sub.selector == nil {
		return all
	}
	var some []*queue.Entry
	for _, e := range all {
		if selectsEntry(b.sub.selector, e) {
			some = append(some, e)
		}
	}
	return some
}

// first takes the entry with the first place from the lists, nil if none is left
// up to a place.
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
	m := e.Value.(*message.Message)
	d := &Delivery{Sub: b.sub, Message: m, Destination: b.at.Load().destination(m), Redelivered: e.Redelivered, Count: e.Count}
	if room := b.sub.conn.room; room != nil {
		d.size = int64(e.Size)
		room.Fill(d.size)
	}
	if !b.sub.push(d) {
		d.Written()
	}
}

// finish goes on with the next queue, or tells the client that it has seen all.
func (b *browser) finish() {
	if b.query != nil {
		b.stop()
		b.query.end("", nil)
		return
	}
	b.leave()
	if len(b.rest) > 0 {
		b.cursor = queue.Place{}
		next := b.rest[0]
		b.rest = b.rest[1:]
		b.at.Store(next) // from here on it is not this shard's any more
		b.post(b.start)
		return
	}
	b.stopped = true
	b.sub.push(&Delivery{Sub: b.sub, End: true})
}

// fail ends a browser that cannot read its queue.
func (b *browser) fail(err error) {
	if b.query == nil {
		b.finish()
		return
	}
	b.stop()
	b.query.end("", &Error{Kind: KindInternal, Op: "browse", Err: err})
}

// rests ends a viewing that has enough, and reports whether it has.
func (b *browser) endIfFull() bool {
	if b.query == nil || !b.query.full() {
		return false
	}
	b.stop()
	b.query.end(placeOf(b.cursor), nil)
	return true
}
