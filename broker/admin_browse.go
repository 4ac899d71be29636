package broker

import (
	"context"
	"time"

	"github.com/quorate/quorate/broker/queue"
	"github.com/quorate/quorate/message"
)

const (
	maxPageBytes = 4 << 20                // of one answer, about: the message that exceeds it is the last
	maxPageTime  = 200 * time.Millisecond // for the search of one answer
)

// A Question asks for messages of a queue, as they stand there.
type Question struct {
	After    Place                       // where an earlier answer ended; empty: from the first
	Most     int                         // messages; 0: 100
	Selector string                      //
	ID       string                      // the JMSMessageID; empty: any
	Match    func(*message.Message) bool // beside the Selector, with the body; nil: all
	Patient  bool                        // search until there is something to answer, or nothing more
	Bare     bool                        // the bodies of stored messages are not needed

	counts bool // see Count
}

// A Seen message is one that stands in a queue.
type Seen struct {
	Place       Place
	Message     *message.Message // not to be changed
	Count       int              // failed deliveries
	Redelivered bool
	Consumer    *Subscription // that has it; nil: nobody does
	Due         time.Time     // of its redelivery; zero: it does not wait for that
	Parked      bool          // it waits for the consumer of its group
}

// entry gives a seen message as a Selection looks at it.
func (s *Seen) entry(op string) (*queue.Entry, error) {
	at, err := s.Place.parse(op)
	return &queue.Entry{Place: at, Value: s.Message, Count: uint32(s.Count), Redelivered: s.Redelivered}, err
}

// Identifier gives what a name in a selector stands for.
func (s *Seen) Identifier(name string) any {
	switch name {
	case "JMSRedelivered":
		return s.Redelivered
	case "JMSXDeliveryCount":
		return int32(s.Count) + 1
	}
	return identifier(s.Message, name)
}

// A Page is what was seen of a queue.
type Page struct {
	Messages []Seen
	Next     Place // where the next Question goes on; empty: that was all
	UpTo     Place // for a Selection that means what was there by now
	Looked   int   // messages of the store that were looked at

	counted int // see Count
}

// Browse looks at a part of a queue. Nobody is kept from the messages, and a queue of any length
// costs no more than the answer: a search that takes long ends in the middle, with Next.
func (b *Broker) Browse(ctx context.Context, name string, q Question) (Page, error) {
	const op = "browse"
	r, box, err := b.lookupQueue(op, name)
	if err != nil {
		return Page{}, err
	}
	return r.browse(ctx, op, box, q)
}

// BrowseDurable is Browse for a durable subscription.
func (b *Broker) BrowseDurable(ctx context.Context, client, name string, q Question) (Page, error) {
	const op = "browse"
	r, box, err := b.lookupDurable(op, client, name)
	if err != nil {
		return Page{}, err
	}
	return r.browse(ctx, op, box, q)
}

func (r *master) browse(ctx context.Context, op string, box *mailbox, q Question) (Page, error) {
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
	c := newConn(&connection{r: r, info: ConnInfo{Protocol: "broker"}, out: discardOutlet{}})
	c.ctx, c.cancel = r.ctx, func() {}
	v := &browseQuery{Question: q, start: after, done: make(chan browseResult, 1), until: time.Now().Add(maxPageTime)}
	v.browser = newBrowser(&Subscription{conn: c, spec: Spec{Destination: box.dest, Browser: true, Prefetch: q.Most}, selector: sel, box: box}, []*mailbox{box})
	v.browser.cursor, v.browser.query = after, v
	box.shard.inbox.post(event{kind: evFunc, box: box, call: func() {
		v.browser.start()
		if box.machine != nil {
			v.page.UpTo = placeOf(box.machine.Mark())
		}
	}})
	select {
	case a := <-v.done:
		return a.page, a.err
	case <-ctx.Done():
		box.shard.inbox.post(event{kind: evFunc, box: box, call: v.browser.stop})
		return Page{}, &Error{Kind: KindInternal, Op: op, Err: ctx.Err()}
	case <-r.ctx.Done():
		return Page{}, &Error{Kind: KindNotMaster, Op: op, Detail: "the broker stops"}
	}
}

// A viewing is a browser that answers a Question instead of a client. Its shard has it.
type browseQuery struct {
	Question
	browser *browser
	start   queue.Place
	until   time.Time // it looks no further, if it has come forward at all
	bytes   int
	page    Page
	done    chan browseResult
}

type browseResult struct {
	page Page
	err  error
}

// see takes a message that the browser has come to.
func (v *browseQuery) add(e *queue.Entry) {
	m := e.Value.(*message.Message)
	if v.ID != "" && !hasID(m, v.ID) || v.Match != nil && !v.Match(m) {
		return
	}
	if v.counts {
		v.page.counted++
		return
	}
	s := Seen{Place: placeOf(e.Place), Message: m, Count: int(e.Count), Redelivered: e.Redelivered}
	if machine := v.browser.at.Load().machine; machine != nil {
		if now := machine.Find(e.Place); now != nil {
			s.Count, s.Redelivered, s.Parked = int(now.Count), now.Redelivered, now.State() == queue.Parked
			if due := now.Due(); due > 0 {
				s.Due = time.UnixMilli(due)
			}
			if c := now.With(); c != nil {
				s.Consumer = c.Value.(*source).sub
			}
		}
	}
	v.page.Messages = append(v.page.Messages, s)
	v.bytes += e.Size
	v.browser.credit--
}

// full reports whether the answer is to be given now, though there is more.
func (v *browseQuery) full() bool {
	late := v.browser.cursor != v.start && time.Now().After(v.until) && !(v.Patient && len(v.page.Messages) == 0)
	return v.browser.credit <= 0 || v.bytes >= maxPageBytes || late
}

// end answers; next is where there is more.
func (v *browseQuery) end(next Place, err error) {
	v.page.Next = next
	v.done <- browseResult{v.page, err}
}

// countTime is how long one Count takes at most, about.
const countTime = time.Second

// Count counts the messages that a Question finds, without a look at their bodies if it has no Match. Where that takes
// long it ends in the middle, with the Next of the Page, which has no messages.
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
