package master

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/selector"
	"github.com/quorate/quorate/internal/message/wildcard"
)

const (
	maxTaps    = 8  // the number of taps that can be open
	tapDivisor = 20 // a tap keeps at most this part of the budget and one larger message, because its reader is less important than any client
)

// taps are the open taps of a master. Without one, an arrival costs one atomic load.
type taps struct {
	mu   sync.Mutex // held while open is replaced
	open atomic.Pointer[[]*Tap]
}

// A Tap collects the messages that enter a queue, for one reader. The shard only appends a reference, and counts a
// message as skipped if the tap is full. The reader evaluates the selector, and reads any missing body.
//
// A Tap follows the name of its queue, so the queue need not exist. It ends with the master's term.
type Tap struct {
	master   *master
	queue    message.Destination
	selector *selector.Selector
	memory   *budget.Account
	limit    int // bytes
	ready    chan struct{}

	mu struct {
		sync.Mutex
		waiting tapBatch
		read    tapBatch // the last result of Next, which the reader still uses
		closed  bool
	}
}

type tapBatch struct {
	arrivals []Arrival
	skipped  int
	bytes    int
	large    int // the bytes of the one message beyond Tap.limit
}

// An Arrival is a message that has entered a tapped queue.
type Arrival struct {
	Message *message.Message // read-only
	Bare    bool             // the body is only in the store; see Load

	box *mailbox
	at  queue.Place
}

// Tap opens a tap on a queue. The caller must close it.
func (b *Broker) Tap(name, selector string) (*Tap, error) {
	const op = "tap"
	ms, box, _ := b.lookupQueue(op, name)
	if ms == nil {
		return nil, broker.NotServing()
	}
	t := &Tap{master: ms, queue: asQueue(name), memory: b.Budget().Account(budget.Management), limit: int(b.Budget().Size() / tapDivisor), ready: make(chan struct{}, 1)}
	if box == nil && (wildcard.IsPattern(name) || t.queue.Composite()) {
		return nil, broker.Errorf(broker.KindInvalidArgument, op, "%s is a pattern or a list: name one queue", t.queue)
	}
	var err error
	if t.selector, err = parseSelector(op, selector); err != nil {
		return nil, err
	}
	if !ms.taps.add(t) {
		return nil, broker.Errorf(broker.KindResourceLimit, op, "%d taps are open, which is the limit: end one of them", maxTaps)
	}
	return t, nil
}

func (all *taps) list() []*Tap {
	if open := all.open.Load(); open != nil {
		return *open
	}
	return nil
}

func (all *taps) add(t *Tap) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	if len(all.list()) == maxTaps {
		return false
	}
	all.open.Store(new(append(slices.Clone(all.list()), t)))
	return true
}

func (all *taps) remove(t *Tap) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.open.Store(new(slices.DeleteFunc(slices.Clone(all.list()), func(open *Tap) bool { return open == t })))
}

// arrived passes a committed message to the taps of its mailbox. at matters only if the message is bare.
func (all *taps) arrived(box *mailbox, m *message.Message, at queue.Place, bare bool) {
	for _, t := range all.list() {
		if t.queue == box.dest {
			t.offer(Arrival{m, bare, box, at})
		}
	}
}

// drop removes messages that the readers have yet to get.
func (all *taps) drop(selects func(Arrival) bool) {
	for _, t := range all.list() {
		t.mu.Lock()
		waiting := slices.Clone(t.mu.waiting.arrivals)
		t.mu.Unlock()
		selected := map[Arrival]bool{}
		for _, a := range waiting { // without the lock, which the shards need
			selected[a] = selects(a)
		}
		t.mu.Lock()
		t.mu.waiting.arrivals = slices.DeleteFunc(t.mu.waiting.arrivals, func(a Arrival) bool { return selected[a] })
		t.mu.Unlock()
	}
}

func (t *Tap) offer(a Arrival) {
	size := a.Message.Size()
	t.mu.Lock()
	defer t.mu.Unlock()
	w, read := &t.mu.waiting, &t.mu.read
	fits, isOnlyLarge := read.bytes+w.bytes+size <= t.limit, size > t.limit/2 && read.large+w.large == 0
	switch {
	case t.mu.closed:
		return
	case !fits && !isOnlyLarge, !t.memory.Take(int64(size)):
		w.skipped++
	case fits:
		w.arrivals, w.bytes = append(w.arrivals, a), w.bytes+size
	default:
		w.arrivals, w.large = append(w.arrivals, a), size
	}
	select {
	case t.ready <- struct{}{}:
	default:
	}
}

// Next returns the selected messages that have arrived since its last call, and the number of messages that found the
// tap full, whether they match the selector or not. It waits for an arrival for at most patience. The messages count
// as the tap's memory until the next call.
func (t *Tap) Next(ctx context.Context, patience time.Duration) (arrivals []Arrival, skipped int, err error) {
	t.mu.Lock()
	t.release(&t.mu.read)
	t.mu.Unlock()
	select {
	case <-t.ready:
	case <-time.After(patience):
	case <-ctx.Done():
		return nil, 0, context.Cause(ctx)
	case <-t.master.ctx.Done():
	}
	if t.master.ctx.Err() != nil { // also if another case was ready
		return nil, 0, broker.NotServing()
	}
	t.mu.Lock()
	batch := t.mu.waiting
	t.mu.read, t.mu.waiting = batch, tapBatch{}
	t.mu.Unlock()
	arrivals = slices.DeleteFunc(batch.arrivals, func(a Arrival) bool { return !selects(t.selector, a.Message) })
	for i := range arrivals {
		arrivals[i].Message = withoutRecordedTopics(arrivals[i].Message)
	}
	return arrivals, batch.skipped, nil
}

func (t *Tap) release(b *tapBatch) {
	t.memory.Give(int64(b.bytes + b.large))
	*b = tapBatch{}
}

// Close ends the tap, and frees its memory.
func (t *Tap) Close() {
	t.master.taps.remove(t)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.closed = true
	t.release(&t.mu.read)
	t.release(&t.mu.waiting)
}

// Load returns a bare arrival with its body. The result is still bare if the message has left the queue, or cannot be read.
func (a Arrival) Load(ctx context.Context) Arrival {
	if !a.Bare {
		return a
	}
	page, err := a.box.browse(ctx, "tap", Question{After: placeOf(a.at.Before()), Most: 1})
	if err == nil && len(page.Messages) == 1 && page.Messages[0].at == a.at {
		a.Message, a.Bare = page.Messages[0].Message, false
	}
	return a
}
