package master

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/broker/trace"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

const (
	maxPageBytes = 4 << 20                // approximate size limit of a Page; the Page ends with the message that exceeds the limit
	maxPageTime  = 200 * time.Millisecond // time limit for the search for one Page
)

// A Question is a query for the pending messages of a queue.
type Question struct {
	After    Place                       // Page.Next of the previous page; empty: start at the first message
	Most     int                         // maximum number of messages; 0 means 100
	Selector string                      // a JMS selector; empty: all messages
	ID       string                      // the JMSMessageID; empty: any
	Match    func(*message.Message) bool // a filter in addition to Selector, which also sees the body; nil: all
	Patient  bool                        // continue the search until a message is found or the queue ends
	Bare     bool                        // omit the bodies of stored messages

	counts bool // see Count
}

// accepts reports whether m satisfies ID and Match. The browser applies Selector.
func (q *Question) accepts(m *message.Message) bool {
	if q.ID != "" && !trace.HasID(m, q.ID) {
		return false
	}
	return q.Match == nil || q.Match(m)
}

// A Seen is a pending message that Browse has found.
type Seen struct {
	Place       Place
	Message     *message.Message // read-only
	Count       int              // failed deliveries
	Redelivered bool
	Consumer    *subscription // the consumer that holds the message, or nil
	Due         time.Time     // time of a delayed redelivery; zero if there is none
	Parked      bool          // the message waits for the owner of its group

	at       queue.Place // Place, parsed
	bodySize int
	busy     bool // see queue.Entry.Busy
}

// entry converts the message to the form that a Selection matches.
func (s *Seen) entry() *queue.Entry {
	return &queue.Entry{Place: s.at, Value: s.Message, Count: uint32(s.Count), Redelivered: s.Redelivered}
}

// Identifier returns the value of a selector identifier for the message.
func (s *Seen) Identifier(name string) any {
	switch name {
	case "JMSRedelivered":
		return s.Redelivered
	case "JMSXDeliveryCount":
		return int32(s.Count) + 1
	}
	return identifier(s.Message, name)
}

// A Page is the result of one call of Browse.
type Page struct {
	Messages []Seen
	Next     Place // After for the next Question; empty at the end of the queue
	UpTo     Place // the current end of the queue, for Selection.UpTo
	Looked   int   // number of stored messages that were scanned

	counted int // see Count
	bytes   int
}

// Browse returns one page of a queue's messages. It does not block consumers, and its cost does not
// depend on the length of the queue. A long search returns early and sets Page.Next.
func (b *Broker) Browse(ctx context.Context, name string, q Question) (Page, error) {
	const op = "browse"
	_, box, err := b.lookupQueue(op, name)
	if err != nil {
		return Page{}, err
	}
	return box.browse(ctx, op, q)
}

// BrowseDurable is Browse for a durable subscription.
func (b *Broker) BrowseDurable(ctx context.Context, client, name string, q Question) (Page, error) {
	const op = "browse"
	_, box, err := b.lookupDurable(op, client, name)
	if err != nil {
		return Page{}, err
	}
	return box.browse(ctx, op, q)
}

func (b *mailbox) browse(ctx context.Context, op string, q Question) (Page, error) {
	ms := b.shard.master
	sel, err := parseSelector(op, q.Selector)
	if err != nil {
		return Page{}, err
	}
	after, err := q.After.parse(op)
	if err != nil {
		return Page{}, err
	}
	if q.Most <= 0 {
		q.Most = browsePage
	}
	c := ms.newConn(broker.ConnInfo{Protocol: "broker"}, broker.DiscardOutlet{})
	c.Ctx, c.Cancel = ms.ctx, func() {}
	v := &browseQuery{Question: q, start: after, done: make(chan browseResult, 1), until: time.Now().Add(timing.Timeout(maxPageTime))}
	v.browser = newBrowser(&subscription{conn: c, spec: broker.Spec{Destination: b.dest, Browser: true, Prefetch: q.Most}, selector: sel, box: b, serial: lastSubSerial.Add(1)}, []*mailbox{b})
	v.browser.cursor, v.browser.query = after, v
	b.shard.inbox.post(event{kind: evFunc, box: b, call: func() {
		v.browser.start()
		if b.machine != nil {
			v.page.UpTo = b.place(b.mark())
		}
	}})
	select {
	case a := <-v.done:
		return a.page, a.err
	case <-ctx.Done():
		b.shard.inbox.post(event{kind: evFunc, box: b, call: v.browser.stop})
		return Page{}, &broker.Error{Kind: broker.KindInternal, Op: op, Err: ctx.Err()}
	case <-ms.ctx.Done():
		return Page{}, &broker.Error{Kind: broker.KindNotMaster, Op: op, Detail: "the broker is stopping"}
	}
}

// A browseQuery collects the messages of a browser into a Page instead of delivering them to a
// client. Only the shard uses it.
type browseQuery struct {
	Question
	browser *browser
	start   queue.Place
	until   time.Time // the search stops at this time if it has made any progress
	page    Page
	done    chan browseResult
}

type browseResult struct {
	page Page
	err  error
}

// add adds a message from the browser to the page, if the message matches.
func (v *browseQuery) add(e *queue.Entry) {
	m := e.Value.(*message.Message)
	if !v.accepts(m) {
		return
	}
	if v.counts {
		v.page.counted++
		return
	}
	s := Seen{Place: v.browser.at.Load().place(e.Place), Message: withoutRecordedTopics(m), Count: int(e.Count), Redelivered: e.Redelivered, at: e.Place, bodySize: max(len(m.Body), e.Missing)}
	if machine := v.browser.at.Load().machine; machine != nil {
		if now := machine.Find(e.Place); now != nil {
			s.Count, s.Redelivered, s.Parked = int(now.Count), now.Redelivered, now.State() == queue.Parked
			s.busy = now.Busy()
			if due := now.Due(); due > 0 {
				s.Due = time.UnixMilli(due)
			} else if held := &v.browser.at.Load().held; now.State() == queue.Held && slices.Contains(held.entries, now) {
				s.Due = time.UnixMilli(held.until)
			}
			if c := now.With(); c != nil {
				s.Consumer = c.Value.(*source).sub
			}
		}
	}
	v.page.Messages = append(v.page.Messages, s)
	v.page.bytes += e.Size
	v.browser.credit--
}

// full reports whether the page must be returned although the queue has more messages.
func (v *browseQuery) full() bool {
	awaitsFirst := v.Patient && len(v.page.Messages) == 0
	late := v.browser.cursor != v.start && time.Now().After(v.until) && !awaitsFirst
	return v.browser.credit <= 0 || v.page.bytes >= maxPageBytes || late
}

// end returns the page to the caller. next is the place at which the next page continues.
func (v *browseQuery) end(next Place, err error) {
	v.page.Next = next
	v.done <- browseResult{v.page, err}
}

// countTime is the approximate time limit of one call of Count.
const countTime = time.Second

// Count counts the messages that match a Question. It reads bodies only if the Question has a Match
// function. A long count returns early and sets Page.Next. The Page contains no messages.
func (b *Broker) Count(ctx context.Context, name string, q Question) (n int, page Page, err error) {
	q.Most, q.counts = 1<<30, true
	for began := time.Now(); time.Since(began) < countTime; {
		next, err := b.Browse(ctx, name, q)
		if err != nil {
			return n, page, err
		}
		if page.UpTo == "" {
			page.UpTo = next.UpTo
		}
		n += next.counted
		if q.After, page.Next = next.Next, next.Next; next.Next == "" {
			break
		}
	}
	return n, page, nil
}

// A Place is the position of a message in its queue, in text form. It is stable while the message
// is pending, but for a non-persistent message only until the master changes. It allows a direct lookup
// in a queue of any length. The empty Place precedes the first message.
type Place string

func placeOf(p queue.Place) Place { return Place(fmt.Sprintf("%d-%d-%d", p.Lane, p.Seq, p.Sub)) }

// place is placeOf with a suffix that identifies the numbering. Stored messages are numbered from 1 in each
// new queue of a name, and non-persistent messages in each new machine.
func (b *mailbox) place(at queue.Place) Place {
	p := fmt.Sprintf("%s.%d", placeOf(at), b.shard.master.queueNumber(b.id))
	if at.Sub > 0 {
		p += fmt.Sprintf("-%d-%d", b.shard.master.cfg.Store.TermIndex(), b.released.Load())
	}
	return Place(p)
}

// keepPlaces keeps the numbering until end is called, because a request can wait long for its turn.
func (b *mailbox) keepPlaces() (end func()) {
	b.selections.Add(1)
	return func() { b.selections.Add(-1) }
}

// checkPlaces refuses the places of another numbering, which may belong to newer messages now.
// A place without a suffix names no numbering, and is accepted.
func (s *Selection) checkPlaces(op string, box *mailbox) error {
	for _, p := range append(slices.Clip(s.Places), s.UpTo) {
		if at, err := p.parse(op); err != nil {
			return err
		} else if p != "" && p != placeOf(at) && p != box.place(at) {
			return broker.Errorf(broker.KindInvalidArgument, op, "nothing was changed, because the position %.100q is out of date: list the messages of %s again", string(p), box.dest)
		}
	}
	return nil
}

func (p Place) parse(op string) (at queue.Place, err error) {
	if p == "" {
		return at, nil
	}
	position, _, _ := strings.Cut(string(p), ".")
	if _, err := fmt.Sscanf(position, "%d-%d-%d", &at.Lane, &at.Seq, &at.Sub); err != nil || placeOf(at) != Place(position) {
		return queue.Place{}, broker.Errorf(broker.KindInvalidArgument, op, "%q is not a valid message position: use a value from an earlier response, such as 0-17-0", string(p))
	}
	return at, nil
}

// Before returns the place to use as Question.After so that the message at p is the first result.
func (p Place) Before() (Place, error) {
	at, err := p.parse("browse")
	if err != nil {
		return "", err
	}
	return placeOf(at.Before()), nil
}

// A Found is a destination in a listing. Its statistics are computed only on request.
type Found struct {
	q        *mailbox // exactly one of q and t is set
	t        *topic
	inFlight map[*counters]int
}

// Destination returns the destination. For a durable subscription, it returns the topic.
func (f *Found) Destination() message.Destination {
	if f.t != nil {
		return f.t.dest
	}
	return f.q.dest
}

// Durable reports whether f is a durable subscription.
func (f *Found) Durable() bool { return f.q != nil && f.q.durable != nil }

// Stats returns the statistics of the destination.
func (f *Found) Stats() DestinationStats {
	if f.t != nil {
		return f.t.withDurables(f.Counted(), f.inFlight)
	}
	return f.q.status(f.inFlight[&f.q.stats])
}

// Counted is like Stats, but omits the values that must be read from the store: Pending and Bytes
// of persistent messages, Paused and DeadLetters. Counted is therefore much cheaper than Stats for
// a sum over 100,000 queues. For such a sum, a topic also omits the deliveries of its durable subscriptions.
func (f *Found) Counted() DestinationStats {
	if f.t != nil {
		return f.t.master.topicStatus(f.t, f.inFlight[&f.t.stats])
	}
	return f.q.counted(f.inFlight[&f.q.stats])
}

// compare orders by kind and name, and durable subscriptions of one topic by their names.
func (f *Found) compare(o *Found) int {
	a, b := f.Destination(), o.Destination()
	if a.Kind != b.Kind {
		return cmp.Compare(a.Kind.String(), b.Kind.String())
	}
	if c := cmp.Compare(a.Name, b.Name); c != 0 || !f.Durable() || !o.Durable() {
		return c
	}
	return cmp.Compare(f.q.name, o.q.name)
}

// A listing is the sorted list of all destinations except temporary ones. It is valid until a
// destination is added or removed.
type listing struct {
	generation uint64
	all        []Found
}

// Find returns the destinations for which keep returns true, sorted by kind and name. A nil keep
// selects all. Find returns nil if this node is not the master.
func (b *Broker) Find(keep func(*Found) bool) []Found {
	ms := b.current()
	if ms == nil {
		return nil
	}
	inFlight := ms.conns.inFlight()
	out := []Found{}
	for _, some := range [][]Found{ms.registry.listed(), ms.registry.temporary()} {
		for i := range some {
			if keep == nil || keep(&some[i]) {
				f := some[i]
				f.inFlight = inFlight
				out = append(out, f)
			}
		}
	}
	return out
}

// Each calls fn with the statistics of each destination, in the order of Find. The argument is
// valid only until fn returns.
func (b *Broker) Each(fn func(*DestinationStats)) {
	var s DestinationStats // reused, because there may be 100,000 destinations
	b.Walk(func(f *Found) bool {
		s = f.Stats()
		fn(&s)
		return true
	})
}

// Walk calls fn for each destination, in the order of Find, until fn returns false. The argument is
// valid only until fn returns.
func (b *Broker) Walk(fn func(*Found) bool) {
	ms := b.current()
	if ms == nil {
		return
	}
	inFlight := ms.conns.inFlight()
	var f Found
	for _, some := range [][]Found{ms.registry.listed(), ms.registry.temporary()} {
		for i := range some {
			f = some[i]
			f.inFlight = inFlight
			if !fn(&f) {
				return
			}
		}
	}
}

func (reg *registry) listed() []Found {
	generation := reg.generation.Load() + reg.topicsCreated.Load()
	if l := reg.listing.Load(); l != nil && l.generation == generation {
		return l.all
	}
	reg.mu.RLock()
	all := make([]Found, 0, len(reg.queues)+len(reg.subs)+len(reg.topics))
	for _, q := range reg.queues {
		all = append(all, Found{q: q})
	}
	for _, q := range reg.subs {
		all = append(all, Found{q: q})
	}
	for _, t := range reg.topics {
		all = append(all, Found{t: t})
	}
	reg.mu.RUnlock()
	slices.SortFunc(all, func(a, b Found) int { return a.compare(&b) })
	reg.listing.Store(&listing{generation, all})
	return all
}

// temporary returns the temporary destinations, sorted by kind and name.
func (reg *registry) temporary() (all []Found) {
	for _, x := range reg.allTemps() {
		f := Found{}
		f.q, _ = x.(*mailbox)
		f.t, _ = x.(*topic)
		all = append(all, f)
	}
	slices.SortFunc(all, func(a, b Found) int { return a.compare(&b) })
	return all
}

// check runs the checks of an operation on selected messages. It also ends the dry run of an
// operation that has a target.
func (z *bulkOp) check(ctx context.Context, op string, s *Selection) error {
	review := ReviewOf(ctx)
	if err := review.checkInternal(op, z.box); err != nil && !z.copies {
		return err
	}
	if err := z.box.shard.master.admin.checkDamageStays(op, review); err != nil && !z.copies {
		return err
	}
	if err := s.checkPlaces(op, z.box); err != nil {
		return err
	}
	if err := z.checkSelector(ctx, op, s); err != nil || !review.DryRun || z.to == nil {
		return err
	}
	v, _, err := z.survey(ctx, op, s)
	if err != nil {
		return err
	}
	return review.proceed(v.messages, false)
}

// checkSelector refuses a selector that selects a message only by ActiveMQ's comparison of missing
// values. The usual cause is a string without its quotes.
func (z *bulkOp) checkSelector(ctx context.Context, op string, s *Selection) error {
	sel, err := parseSelector(op, s.Selector)
	strict := sel.Strict()
	if err != nil || strict == sel {
		return err
	}
	return z.eachSelected(ctx, op, s, true, func(_ context.Context, page []Seen) error {
		for i := range page {
			if !z.box.matcher(strict)(page[i].entry()) {
				return broker.Errorf(broker.KindInvalidSelector, op, "nothing was changed: the selector %q matches message %s only because it compares with a missing property; "+
					"put a string in single quotes, as in color = 'red', or use IS NULL", s.Selector, page[i].Message.ID)
			}
		}
		return nil
	})
}

// eachSelected calls fn with each page of the messages that z would examine. It sets s.UpTo, so that
// a later pass includes no newer messages.
func (z *bulkOp) eachSelected(ctx context.Context, op string, s *Selection, bare bool, fn func(context.Context, []Seen) error) (err error) {
	ms := z.box.shard.master
	match, after, last, err := s.matcher(op, z.box)
	if err != nil || s.Places != nil && len(s.Places) == 0 {
		return err
	}
	q, left := Question{Most: bulkStepSize, Selector: s.Selector, ID: s.ID, Bare: bare}, cmp.Or(max(s.Most, 0), math.MaxInt)
	if after.Seq != 0 {
		q.After = placeOf(after)
	}
	locked := z.box.lockedPlaces() // the machine lacks those of an earlier master
	defer z.box.keepPlaces()()
	ctx, turn := ms.admin.takeTurns(ctx, op)
	defer turn.end(&err)
	for {
		if err := turn.next(!bare || z.box.stats.spilled.Load() > 0); err != nil {
			return err
		}
		page, err := z.box.browse(ctx, op, q)
		if err != nil {
			return err
		}
		turn.keep(page.bytes)
		if ms.handover.begun.Load() {
			return transferError(op)
		}
		if z.box.emptying.Load() > 0 { // the page may lack messages
			return broker.Errorf(broker.KindInvalidDestination, op, "%s is being deleted", z.box.dest)
		}
		if _, exists := ms.cfg.Store.Queue(z.box.id); !exists { // the browser takes a deletion for the end of the queue
			return broker.Errorf(broker.KindInvalidDestination, op, "%s was deleted", z.box.dest)
		}
		s.UpTo = cmp.Or(s.UpTo, page.UpTo)
		mark, err := s.UpTo.parse(op)
		if err != nil {
			return err
		}
		var selected []Seen
		for _, m := range page.Messages {
			m.busy = m.busy || locked[m.at]
			if left > 0 && z.selects(m.entry(), mark, match) {
				if selected = append(selected, m); z.copies || !m.busy {
					left--
				}
			}
		}
		if err := fn(ctx, selected); err != nil || left == 0 || page.Next == "" {
			return err
		}
		if at, err := page.Next.parse(op); err != nil || last.Seq != 0 && last.Less(at) {
			return err
		}
		q.After = page.Next
	}
}

// survey returns the messages that z would process now, and those that it would skip. It records the
// latter in the review. If z has a target, ctx must be that of a dry run.
func (z *bulkOp) survey(ctx context.Context, op string, s *Selection) (v volume, skipped Change, err error) {
	review := ReviewOf(ctx)
	err = z.eachSelected(ctx, op, s, true, func(ctx context.Context, page []Seen) error {
		for i := range page {
			m := &page[i]
			if m.busy && !z.copies {
				skipped.Busy++
			} else if cause := z.plan(ctx, m); cause != "" {
				skipped.Left++
				review.Cause = cmp.Or(review.Cause, cause)
			} else {
				v = v.plus(volume{1, int64(storedSize(m.Message, m.bodySize))})
			}
		}
		return nil
	})
	if s.Most > 0 && v.messages == int64(s.Most) {
		skipped.Busy = 0
	}
	review.Expected = skipped
	return v, skipped, err
}

// A plannedTarget identifies a mailbox or its stand-in.
type plannedTarget struct {
	id   store.QueueID
	name string
}

// plan adds a message to the planned volumes of its targets, or returns why the message would stay.
func (z *bulkOp) plan(ctx context.Context, m *Seen) (cause string) {
	if z.to == nil {
		return ""
	}
	on, err := z.to(ctx, m.Message)
	if err != nil {
		return err.Error()
	}
	keeps := func(b *mailbox) bool { return b.id != 0 || !m.Message.Persistent }
	if on == nil || !z.copies && !slices.ContainsFunc(on.boxes, keeps) {
		return noTarget
	}
	if ReviewOf(ctx).DryRun {
		if err := z.claimSpace(ctx, on, m.bodySize, m.Message.Persistent); err != nil {
			return err.Error()
		}
	}
	var room reservation
	room.need(on.boxes, true, func() int { return storedSize(on.msg, m.bodySize) })
	if full := z.planRoom(room); full != nil {
		return full.explain()
	}
	return ""
}

// queueOrStandIn is queueFor, except in a dry run. There it returns an unregistered, empty mailbox in
// place of a missing queue.
func (a *admin) queueOrStandIn(ctx context.Context, op string, d message.Destination, by creator) (*mailbox, error) {
	ms := a.master
	if ReviewOf(ctx).DryRun && d.Kind == message.Queue {
		if _, err := ms.registry.lookupQueue(op, d.Name); err != nil {
			return ms.standIn(d, nil), ms.sessions.checkQueue(op, d, by)
		}
	}
	return ms.queueFor(ctx, op, d, by)
}

func (ms *master) standIn(d message.Destination, durable *store.Subscription) *mailbox {
	return (&mailbox{id: ^store.QueueID(0), name: d.Name, dest: d, durable: durable, shard: ms.shards[0]}).withPolicy(ms, d)
}

// lockedPlaces returns the places of the messages that prepared XA branches have locked.
func (b *mailbox) lockedPlaces() map[queue.Place]bool {
	locked := map[queue.Place]bool{}
	for _, branch := range b.holding() {
		for _, t := range b.shard.master.cfg.Store.Touches(branch.Xid) {
			if t.Queue == b.id {
				locked[storedPlace(t.Pos)] = true
			}
		}
	}
	return locked
}

// countLocked counts the matching messages among lockedPlaces. The scan of a bulk operation skips them.
func (b *mailbox) countLocked(match func(*queue.Entry) bool) (n int, err error) {
	for at := range b.lockedPlaces() {
		st, err := b.walk().at(storePos(at))
		if err != nil {
			return n, err
		}
		if st == nil {
			continue
		}
		m, err := message.DecodeHeader(st.Header)
		if err != nil {
			return n, err
		}
		if match(b.entryAt(at, m)) {
			n++
		}
	}
	return n, nil
}
