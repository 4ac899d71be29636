package queue

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/quorate/quorate/internal/testkit/seed"
)

var runs = flag.Uint64("runs", 36, "number of random runs")

// TestModel drives a machine with random events and with a store, spill, loader and log that
// respond late. It checks these rules:
//
//   - A delivered message matches the consumer's selector, is due, and is the first message that
//     the consumer could receive.
//   - No consumer exceeds its prefetch.
//   - A group is delivered in order, to one consumer at a time.
//   - When no event is pending, no consumer with credit lacks a message that it could receive.
//   - In the end, every message was consumed, discarded, purged or dead-lettered exactly once.
func TestModel(t *testing.T) {
	seed.Each(t, *runs, func(t *testing.T, n uint64) { newModel(t, n).run(1500) })
}

// TestModelSharedScans checks the rules of TestModel with many selectors over a backlog, so that
// most messages are found by shared scans.
func TestModelSharedScans(t *testing.T) {
	seed.Each(t, *runs/2, func(t *testing.T, n uint64) {
		w := newModel(t, n)
		w.features.kinds, w.features.scans, w.features.topic = true, true, false
		l := w.m.limits
		l.MaxWaiting = -1
		for range 60 {
			n := w.message()
			w.add(n)
			w.see(n)
		}
		w.m = New(l, w.seq, true)
		w.run(1000)
	})
}

// A modelMessage is a message in the model. It is also the Value of its Entry.
type modelMessage struct {
	at       Place
	volatile bool
	kind     string
	group    string
	last     bool // ends its group
	expires  int64
	failed   uint32
	due      int64 // earliest redelivery time after a failure
	purged   bool  // it has left the store while a consumer held it
}

// A model simulates the environment of one machine.
type model struct {
	t   *testing.T
	rnd *rand.Rand
	m   *Machine
	now int64

	features struct { // enabled in this run
		lanes, groups, kinds, expiry, exclusive, priorities, pull, trim, topic bool

		scans bool // more consumers and more kinds, and every consumer has a selector
	}
	log       []func()        // store changes that are proposed but not applied; each posts events
	posted    []func()        // events of applied changes that are not in the inbox yet
	inbox     []func()        // events that the machine has not seen
	loader    []func()        // pending reads and spill writes
	store     []*modelMessage // pending in the store, in order
	spill     []*modelMessage // in the spill, in order
	locked    []*modelMessage // have a place but must not be delivered yet
	seq       uint64
	visible   []*modelMessage // known to the machine and not held by a consumer
	consumers []*modelConsumer
	pool      *Pool
	lent      int  // pool credit in use minus the pool's size
	flow      int  // deliveries requested through the pool
	woken     bool // the pool has lent a credit since the last Dispatch
	skipped   bool // the last read has skipped an unreadable message
	held      []delivery
	out       map[Place]delivery // delivered, or acknowledged and not settled
	ended     map[Place]string
	sent      int
	trims     int
	mark      Place // for the next purge
}

// A modelConsumer is a consumer in the model.
type modelConsumer struct {
	c        *Consumer
	prefetch int
	owed     int // deliveries that count against the prefetch
	pulls    int // deliveries requested
	list     []delivery
}

type delivery struct {
	n    *modelMessage
	e    *Entry
	d    *modelConsumer
	owed bool // counts against the prefetch

	tried bool // its acknowledgement was undone
}

func newModel(t *testing.T, seed uint64) *model {
	w := &model{t: t, rnd: rand.New(rand.NewPCG(seed, 1)), out: map[Place]delivery{}, ended: map[Place]string{}, now: 1000}
	for _, f := range []*bool{
		&w.features.lanes, &w.features.groups, &w.features.kinds, &w.features.expiry, &w.features.exclusive, &w.features.priorities, &w.features.pull, &w.features.trim,
	} {
		*f = w.rnd.IntN(3) == 0
	}
	w.features.topic = w.rnd.IntN(10) == 0
	w.pool = NewPool(1+w.rnd.IntN(5), nil, func(*Consumer) { w.woken = true })
	w.lent = -w.pool.Free()
	backlog := w.rnd.IntN(2) * w.rnd.IntN(30)
	if w.features.topic {
		backlog = 0
	}
	for range backlog {
		n := w.message()
		w.add(n)
		w.see(n)
	}
	l := w.limits()
	l.MaxRedeliveries = 1 + w.rnd.IntN(3)
	if w.rnd.IntN(2) == 0 {
		l.RedeliveryDelay, l.RedeliveryBackOff = int64(1+w.rnd.IntN(20)), 2
	}
	l.StrictOrder = w.rnd.IntN(6) == 0
	if w.rnd.IntN(8) == 0 {
		l.ConsumersBeforeDispatch, l.TimeBeforeDispatch = 2, 50
	}
	l.Groups, l.Aside = 1+w.rnd.IntN(4), 1+w.rnd.IntN(20)
	l.MaxWaiting = -1
	if w.features.topic {
		l.MaxWaiting = w.rnd.IntN(6)
		l.Evict = Eviction(w.rnd.IntN(3))
		l.Rank = func(v any) int { return int(v.(*modelMessage).kind[0]) }
		l.Key = func(v any) any { return v.(*modelMessage).kind }
	}
	w.m = New(l, w.seq, backlog > 0)
	return w
}

// limits returns the current limits with new random values for those that may change at run time.
func (w *model) limits() Limits {
	var l Limits
	if w.m != nil {
		l = w.m.limits
	}
	l.Messages, l.Bytes, l.Pending, l.ExpirePage = 1+w.rnd.IntN(12), 50+w.rnd.IntN(200), 30+w.rnd.IntN(100), 1+w.rnd.IntN(4)
	if l.OnDemand, l.ReadAhead = false, nil; w.rnd.IntN(3) == 0 {
		part := 1 + w.rnd.IntN(40)
		l.ReadAhead = func() int { return part }
		if l.OnDemand = w.rnd.IntN(2) == 0; l.OnDemand {
			l.Bytes, l.Pending = part, part
		}
	}
	return l
}

func (w *model) message() *modelMessage {
	w.sent++
	n := &modelMessage{kind: string(rune('a' + w.rnd.IntN(3)))}
	if w.features.scans {
		n.kind = string(rune('a' + w.rnd.IntN(8)))
	}
	if w.features.groups && w.rnd.IntN(3) > 0 {
		n.group = string(rune('x' + w.rnd.IntN(3)))
		n.last = w.rnd.IntN(8) == 0
	}
	if w.features.lanes {
		n.at.Lane = uint8(w.rnd.IntN(3))
	}
	if w.features.expiry && w.rnd.IntN(4) == 0 {
		n.expires = w.now + int64(w.rnd.IntN(300))
	}
	return n
}

func (n *modelMessage) entry() *Entry {
	e := &Entry{
		Place: n.at, Size: 10, Value: n, Group: n.group, Expires: n.expires, Count: n.failed, Redelivered: n.failed > 0,
		Volatile: n.volatile,
	}
	if n.last {
		e.GroupSeq = -1
	}
	return e
}

func byPlace(a, b *modelMessage) int { return a.at.Compare(b.at) }

func put(list []*modelMessage, n *modelMessage) []*modelMessage {
	i, dup := slices.BinarySearchFunc(list, n, byPlace)
	if dup {
		return list
	}
	return slices.Insert(slices.Clone(list), i, n)
}

func cut(list []*modelMessage, n *modelMessage) []*modelMessage {
	return slices.DeleteFunc(slices.Clone(list), func(o *modelMessage) bool { return o == n })
}

func (w *model) add(n *modelMessage) {
	w.seq++
	n.at.Seq = w.seq
	w.store = put(w.store, n)
}

func (w *model) see(n *modelMessage) {
	if w.ended[n.at] == "" {
		w.visible = put(w.visible, n)
	}
}

func (w *model) run(steps int) {
	for range steps {
		w.step(w.rnd.IntN(100))
		check(w.t, w.m)
	}
	w.drain()
}

func (w *model) step(n int) {
	switch {
	case n < 13:
		w.enqueue()
	case n < 14:
		w.lock()
	case n < 20:
		w.inbox = append(w.inbox, w.volatile(w.message()))
	case n < 32:
		w.next(&w.log)
	case n < 43:
		w.next(&w.posted)
	case n < 56:
		w.next(&w.inbox)
	case n < 63:
		w.next(&w.loader)
	case n < 66:
		w.join()
	case n < 68:
		w.leave(w.randomConsumer())
	case n < 69:
		w.reselect(w.randomConsumer())
	case n < 79:
		w.ack()
	case n < 83:
		w.giveBack()
	case n < 85:
		w.finish(w.rnd.IntN(2) == 0)
	case n < 86:
		w.rare(w.rnd.IntN(10))
	case n < 88:
		w.now += int64(w.rnd.IntN(20))
	case n < 89:
		w.pull()
	case n < 90:
		w.credits(w.rnd.IntN(3))
	case n < 91 && w.rnd.IntN(2) == 0:
		w.retry()
	case n < 92 && w.rnd.IntN(2) == 0:
		w.quiesce()
	default:
		w.dispatch()
	}
}

func (w *model) rare(n int) {
	switch {
	case n < 3:
		w.m.SetLimits(w.limits())
	case n < 4:
		w.m.Pause(w.rnd.IntN(2) == 0)
	case n < 5:
		w.m.DropGroups()
	case n < 6 && w.features.trim:
		w.trims += 3
		w.m.Trim(1+w.rnd.IntN(3)+w.m.trimmedCount, 0)
	case n < 7:
		w.m.DropGroup("x")
	case n < 8:
		w.purge()
	default:
		w.m.Expire(w.now)
	}
	w.perform()
}

// purge empties the store while reads are pending. No volatile message may be dropped.
func (w *model) purge() {
	for len(w.log)+len(w.posted)+len(w.inbox) > 0 {
		w.next(&w.log)
		w.next(&w.posted)
		w.next(&w.inbox)
	}
	for _, n := range w.store {
		if n.purged = true; w.out[n.at].n == nil {
			w.end(n, "purged")
		}
	}
	w.store = nil
	w.m.PurgeStored(w.mark)
	w.mark = w.m.Mark()
}

func (w *model) next(list *[]func()) {
	if len(*list) > 0 {
		f := (*list)[0]
		*list = (*list)[1:]
		f()
		w.perform()
	}
}

func (w *model) dispatch() {
	w.woken = false
	w.m.Dispatch(w.now)
	w.perform()
}

func (w *model) enqueue() {
	if w.features.topic {
		return
	}
	n := w.message()
	w.log = append(w.log, func() {
		w.add(n)
		w.posted = append(w.posted, func() {
			w.inbox = append(w.inbox, func() {
				if w.out[n.at].n == nil {
					w.see(n)
				}
				w.m.Arrive(n.entry())
			})
		})
	})
}

// lock adds a locked message to the store, or unlocks one.
func (w *model) lock() {
	if w.features.topic {
		return
	}
	if w.rnd.IntN(2) == 0 {
		w.unlock()
		return
	}
	n := w.message()
	w.log = append(w.log, func() {
		w.seq++
		n.at.Seq = w.seq
		w.locked = append(w.locked, n)
	})
}

func (w *model) unlock() {
	if len(w.locked) == 0 {
		return
	}
	n := w.locked[0]
	w.locked = w.locked[1:]
	w.log = append(w.log, func() {
		w.store = put(w.store, n)
		w.posted = append(w.posted, func() {
			w.inbox = append(w.inbox, func() {
				if w.out[n.at].n == nil {
					w.see(n)
				}
				w.m.Restore(n.at)
			})
		})
	})
}

func (w *model) volatile(n *modelMessage) func() {
	n.volatile = true
	return func() {
		e := n.entry()
		w.m.ArriveVolatile(e)
		n.at = e.Place
		w.see(n)
	}
}

// perform carries out the effects that the machine has requested.
func (w *model) perform() {
	for _, f := range w.m.Take(nil) {
		switch f.Action {
		case Deliver:
			w.deliver(f.Entry, f.Consumer)
		case Load:
			w.loader = append(w.loader, func() { w.read(f.Query) })
		case Spill:
			w.loader = append(w.loader, func() { w.spill = put(w.spill, f.Entry.Value.(*modelMessage)) })
		case Count:
			w.noteAt(f.Entry.Place).failed = f.Entry.Count
		case DeadLetter:
			w.deadLetter(f.Entry, f.Cause)
		case Discard:
			w.end(f.Entry.Value.(*modelMessage), "discarded")
		}
	}
}

func (w *model) noteAt(p Place) *modelMessage {
	for _, list := range [][]*modelMessage{w.store, w.spill, w.visible} {
		if i, ok := slices.BinarySearchFunc(list, &modelMessage{at: p}, byPlace); ok {
			return list[i]
		}
	}
	if h, ok := w.out[p]; ok {
		return h.n
	}
	w.t.Fatalf("no message at %v", p)
	return nil
}

// end records that a message has left the queue permanently.
func (w *model) end(n *modelMessage, how string) {
	if earlier := w.ended[n.at]; earlier != "" {
		w.t.Fatalf("%v is %s, but was already %s", n.at, how, earlier)
	}
	w.ended[n.at] = how
	w.visible = cut(w.visible, n)
}

func (w *model) deadLetter(e *Entry, cause Cause) {
	n := w.noteAt(e.Place)
	switch cause {
	case Expired:
		if n.expires == 0 || w.now < n.expires {
			w.t.Fatalf("%v expired at %d, but its expiration is %d", e.Place, w.now, n.expires)
		}
	case Overflow:
		if w.trims--; w.trims < 0 {
			w.t.Fatalf("%v was dropped without a Trim", e.Place)
		}
		for _, o := range w.visible { // the window may lack the later ones
			if o.at.Compare(n.at) < 0 && cmp.Or(cmp.Compare(o.at.Seq, n.at.Seq), cmp.Compare(o.at.Sub, n.at.Sub)) < 0 {
				w.t.Fatalf("%v was dropped, but %v is older", e.Place, o.at)
			}
		}
	}
	w.consume(delivery{n: n, e: e}, cause.String())
}

// consume logs the removal of a message. The machine is notified later.
func (w *model) consume(h delivery, how string) {
	w.end(h.n, how)
	settle := func() {
		w.inbox = append(w.inbox, func() {
			delete(w.out, h.n.at)
			w.m.Settle(h.e)
		})
	}
	if h.n.volatile || h.n.purged {
		settle()
		return
	}
	w.log = append(w.log, func() {
		if !slices.Contains(w.store, h.n) {
			w.t.Fatalf("%v was removed twice", h.n.at)
		}
		w.store = cut(w.store, h.n)
		w.posted = append(w.posted, settle)
	})
}

// read simulates the loader: it returns a complete or partial page for q, or reports a failure.
func (w *model) read(q *Query) {
	if w.rnd.IntN(10) == 0 {
		w.inbox = append(w.inbox, func() { w.m.LoadFailed(q) })
		return
	}
	w.skipped = false
	page, at, end := w.found(q)
	skipped := w.skipped
	answer := func() {
		for _, e := range page {
			if i, known := w.m.window.find(e.Place); !e.Bare && (!known || w.m.window.list[i].state.waiting()) {
				w.see(e.Value.(*modelMessage))
			}
		}
		w.m.Loaded(q, page, at, end)
		if skipped {
			w.posted = append(w.posted, w.m.ResumeScans)
		}
	}
	// Other events may arrive between the read and its answer.
	post := func() { w.inbox = append(w.inbox, answer) }
	w.loader = append([]func(){post}, w.loader...)
}

func (w *model) found(q *Query) (page []*Entry, at Place, end bool) {
	list := w.store
	if q.Source == Spilled {
		list = w.spill
	}
	if q.Entries != nil {
		for _, e := range q.Entries {
			if i, ok := slices.BinarySearchFunc(list, &modelMessage{at: e.Place}, byPlace); ok {
				page = append(page, w.reread(list[i]))
			}
		}
		return page, at, true
	}
	at = q.After
	limit, looks := min(q.N, 1+w.rnd.IntN(6)), 1+w.rnd.IntN(8)
	for _, n := range list {
		if !q.After.Less(n.at) {
			continue
		}
		if len(page) == limit || q.Satisfied() || q.Match != nil && looks == 0 {
			return page, at, false
		}
		if w.rnd.IntN(20) == 0 && q.StopAfter(at) {
			w.skipped = true
			return page, at, false
		}
		at = n.at
		looks--
		e := n.entry()
		if q.Match != nil && !q.Match(e) {
			continue
		}
		if w.rnd.IntN(10) == 0 && q.SkipUnreadable(e) {
			w.skipped = true
			continue
		}
		page = append(page, e)
		if q.Source == Spilled {
			w.spill = cut(w.spill, n)
		}
	}
	return page, at, true
}

// reread returns the entry for a message that is requested by its place. Sometimes the body or the
// header is unreadable.
func (w *model) reread(n *modelMessage) *Entry {
	e := n.entry()
	if w.rnd.IntN(6) == 0 {
		e.Bare, w.skipped = true, true
		if w.rnd.IntN(2) == 0 {
			e.Value = nil
		}
	}
	return e
}

func (w *model) join() {
	if len(w.consumers) >= 4 && !w.features.scans || len(w.consumers) >= 8 {
		return
	}
	d := &modelConsumer{prefetch: 1 + w.rnd.IntN(5)}
	d.c = &Consumer{Credit: d.prefetch, Value: fmt.Sprint(w.rnd.IntN(1000))}
	if w.features.scans || w.features.kinds && w.rnd.IntN(3) > 0 {
		d.selects(w.selector())
	}
	if w.features.priorities {
		d.c.Priority = w.rnd.IntN(3)
	}
	switch {
	case w.features.pull && w.rnd.IntN(3) == 0:
		d.c.Credit, d.prefetch = 0, 0
	case w.rnd.IntN(6) == 0:
		d.c.Credit, d.c.Pool = 0, w.pool
	}
	d.c.Exclusive = w.features.exclusive && w.rnd.IntN(4) == 0
	w.consumers = append(w.consumers, d)
	w.m.Add(d.c)
}

// selector returns a random selector, which is a list of kinds.
func (w *model) selector() string {
	if w.features.scans {
		return []string{"a", "b", "c", "d", "ab", "bc", "ade", "z"}[w.rnd.IntN(8)]
	}
	return []string{"a", "b", "ab", "bc"}[w.rnd.IntN(4)]
}

func (d *modelConsumer) selects(kinds string) {
	d.c.Selector = kinds
	d.c.Match = func(e *Entry) bool {
		for _, k := range kinds {
			if string(k) == e.Value.(*modelMessage).kind {
				return true
			}
		}
		return false
	}
}

// reselect gives a consumer a random new selector.
func (w *model) reselect(d *modelConsumer) {
	if d == nil || !w.features.kinds {
		return
	}
	if d.c.Match != nil && len(w.m.window.live())%3 == 0 { // the same messages, in another view
		w.m.Narrow(d.c, d.c.Selector+" ", d.c.Match)
		return
	}
	d.selects(w.selector())
	w.m.Reselect(d.c, d.c.Selector, d.c.Match)
}

// randomConsumer returns a random consumer, deterministically for a given seed.
func (w *model) randomConsumer() *modelConsumer {
	if len(w.consumers) == 0 {
		return nil
	}
	return w.consumers[w.rnd.IntN(len(w.consumers))]
}

func (w *model) leave(d *modelConsumer) {
	if d == nil {
		return
	}
	w.consumers = slices.DeleteFunc(slices.Clone(w.consumers), func(o *modelConsumer) bool { return o == d })
	reason := w.reason()
	for _, h := range d.list {
		w.returned(h, reason)
		w.releaseCredit(h)
	}
	d.list = nil
	w.m.Leave(d.c, reason)
	w.perform()
}

func (w *model) reason() Reason { return Reason(w.rnd.IntN(int(Failed) + 1)) }

// returned records that the message of h has returned to the queue.
func (w *model) returned(h delivery, reason Reason) {
	delete(w.out, h.n.at)
	if h.n.purged {
		w.end(h.n, "purged")
	}
	if h.tried {
		reason = max(reason, Tried)
	}
	if reason == Failed {
		if int(h.e.Attempts) < w.m.limits.MaxRedeliveries {
			h.n.due = w.now + w.m.limits.Delay(h.e.Attempts+1)
		}
		if h.n.volatile && w.m.limits.RedeliveryDelay > 0 {
			h.n.failed = h.e.Attempts
		}
	}
	if h.n.volatile && (reason == Failed || reason == Tried) {
		h.n.failed++
	}
	w.see(h.n)
}

// releaseCredit records that a delivery has stopped counting against the prefetch.
func (w *model) releaseCredit(h delivery) {
	switch {
	case !h.owed:
	case h.d.c.Pool != nil:
		w.lent--
	default:
		h.d.owed--
	}
}

func (w *model) pull() {
	d := w.randomConsumer()
	if d == nil {
		return
	}
	asked := &d.pulls
	if d.c.Pool != nil {
		asked = &w.flow
	}
	switch n := w.rnd.IntN(3); {
	case w.rnd.IntN(5) == 0:
		w.m.Flow(d.c, n)
		*asked = n
	case w.rnd.IntN(5) == 0 && w.m.Unpull(d.c):
		*asked = 0
	case w.m.Pull(d.c):
		*asked = 1
	}
}

// credits returns one of a consumer's credits early, or changes its prefetch.
func (w *model) credits(n int) {
	d := w.randomConsumer()
	switch {
	case d == nil:
	case n == 0 && len(d.list) > 0:
		h := &d.list[w.rnd.IntN(len(d.list))]
		w.m.Extend(h.e, d.c)
		w.releaseCredit(*h)
		h.owed = false
	case n > 0:
		more := w.rnd.IntN(6) - min(d.prefetch, 3)
		w.m.Grant(d.c, more)
		if d.c.Pool != nil {
			w.lent -= more
		} else {
			d.prefetch += more
		}
	}
}

// retry makes a consumer fail to process a message and keep it.
func (w *model) retry() {
	if d := w.randomConsumer(); d != nil && len(d.list) > 0 {
		h := &d.list[w.rnd.IntN(len(d.list))]
		w.m.Retry(h.e, d.c)
		h.tried = false
		if h.n.volatile {
			h.n.failed++
		}
		w.perform()
	}
}

// takeDelivery removes and returns a random delivery of a random consumer.
func (w *model) takeDelivery() (h delivery, ok bool) {
	d := w.randomConsumer()
	if d == nil || len(d.list) == 0 {
		return h, false
	}
	i := w.rnd.IntN(len(d.list))
	h = d.list[i]
	d.list = slices.Delete(slices.Clone(d.list), i, i+1)
	w.releaseCredit(h)
	return h, true
}

func (w *model) ack() {
	h, ok := w.takeDelivery()
	if !ok {
		return
	}
	w.m.Ack(h.e, h.d.c)
	if w.rnd.IntN(3) == 0 {
		w.held = append(w.held, h)
		return
	}
	w.consume(h, "consumed")
}

func (w *model) giveBack() {
	if h, ok := w.takeDelivery(); ok {
		reason := w.reason()
		w.returned(h, reason)
		w.m.GiveBack(h.e, h.d.c, reason)
		w.perform()
	}
}

// finish commits or rolls back the pending acknowledgements.
func (w *model) finish(commit bool) {
	for _, h := range w.held {
		if commit {
			w.consume(h, "consumed")
			continue
		}
		switch {
		case w.rnd.IntN(2) == 0:
			w.returned(h, Failed)
			w.m.Return(h.e, h.d.c, true)
			continue
		case !slices.Contains(w.consumers, h.d):
			w.returned(h, Tried)
		default:
			h.tried = true
			h.d.list = append(h.d.list, h)
			switch {
			case !h.owed:
			case h.d.c.Pool != nil:
				w.lent++
			default:
				h.d.owed++
			}
		}
		w.m.Resume(h.e, h.d.c)
	}
	w.held = nil
	w.perform()
}
