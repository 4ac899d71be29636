package master

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
)

const (
	maxPageBytes = 4 << 20                // approximate size limit of a Page; the Page ends with the message that exceeds the limit
	maxPageTime  = 200 * time.Millisecond // time limit for the search for one Page
)

// A Question is a query for the pending messages of a queue.
type Question struct {
	Filter
	After   Place // Page.Next of the previous page; empty: start at the first message
	UpTo    Place // Page.UpTo of the first page, to exclude later messages; empty: no limit
	Most    int   // maximum number of messages; 0 means 100
	Patient bool  // continue the search until a message is found or the queue ends
	Bare    bool  // omit the bodies of stored messages, unless the filter needs them

	counts bool // see Count
}

// accepts reports whether m satisfies the filter, except for the selector, which the browser applies.
func (q *Question) accepts(m *message.Message) bool { return q.matchesIDs(m) && q.matchesText(m) }

// A Seen is a pending message that Browse has found.
type Seen struct {
	Place       Place
	Message     *message.Message // read-only
	Count       int              // failed deliveries
	Redelivered bool
	Losses      int           // connections that were lost in this term while their consumers may have been processing the message
	Consumer    *subscription // the consumer that holds the message, or nil
	Due         time.Time     // time of a delayed redelivery; zero if there is none
	Parked      bool          // the message waits for the owner of its group
	Job         *Job          // set for a scheduled message; in the bin, the job has no ID and no plan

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
	Gap      Gap   // the next page may repeat some IDs; only the last page has Gap.WithoutID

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
	mark, err := q.UpTo.parse(op)
	if err := cmp.Or(err, b.checkPlace(op, q.UpTo, "the list would be incomplete")); err != nil {
		return Page{}, err
	}
	if q.Most <= 0 {
		q.Most = browsePage
	}
	c := ms.newConn(broker.ConnInfo{Protocol: "broker"}, broker.DiscardOutlet{})
	c.Ctx, c.Cancel = ms.ctx, func() {}
	v := &browseQuery{Question: q, start: after, mark: mark, done: make(chan browseResult, 1), until: time.Now().Add(timing.Timeout(maxPageTime))}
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
		if a.err == nil && a.page.Next == "" && q.ID == "" {
			a.err = storeError(op, a.page.Gap.addHeadless(b))
		}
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
	mark    queue.Place // UpTo, parsed
	until   time.Time   // the search stops at this time if it has made any progress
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
	if v.UpTo != "" && e.Since(v.mark) || !v.accepts(m) {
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
			s.Losses = now.Losses()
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

// Count counts the messages that match a Question. It reads bodies only if the Question has a
// Text. A long count returns early and sets Page.Next. The Page contains no messages.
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
