// Package model is a reference model of the guarantees in docs/guarantees.md. Its inputs are what
// clients see: requests, replies and deliveries. It shares no code with the broker.
//
// A [Request] is an atomic set of sends and acknowledgements. A request without a reply may or may
// not have taken effect, until the delivery of one of its messages decides that.
//
// The caller must report events in the order in which the broker wrote them to its clients. A Model
// is not safe for concurrent use.
package model

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"
)

// A Model holds the allowed states of all messages.
type Model struct {
	// Fail is called for each violated guarantee.
	Fail func(format string, args ...any)
	// Crashes means that a master may fail, and lose what it holds only in memory.
	Crashes bool
	// Takeovers means that a login ends the client's previous connection at once. If the master then fails
	// without logging that, its successor executes the acknowledgements that an edge still holds.
	Takeovers bool

	messages []*Message
}

// A Mailbox holds one copy of each message that is sent to it. It stands for a queue or a
// subscription, together with the queues to which the broker may move its messages.
type Mailbox struct {
	Name    string
	Ordered bool // it has one consumer at a time, which receives each stream in order
	Moved   bool // operators move its messages, which clears the redelivered flag
	Repeats bool // a consumed message may return, for example from the bin
	Limited bool // it refuses sends; an edge repeats a send if a failover loses the refusal
	Deleted bool // it has ended with its connection

	latest map[lane]*Message
}

// A lane is the part of a stream with one delivery mode. JMS keeps the order only within a lane
// [JMS 1.1 §4.4.10.2]. The model is stricter: a non-persistent message may overtake a persistent one
// only in a limited mailbox.
type lane struct {
	stream     string
	persistent bool
}

// overtaker returns a delivered message that should have followed m, or nil.
func (b *Mailbox) overtaker(m *Message) *Message {
	for _, persistent := range []bool{m.Persistent && b.Limited, m.Persistent} {
		if latest := b.latest[lane{m.Stream, persistent}]; latest != nil && latest.number > m.number {
			return latest
		}
	}
	return nil
}

// A Message is one message of a producer.
type Message struct {
	Stream     string // messages with the same stream keep their order
	Persistent bool
	Size       int       // bytes of the body after the message's number
	Due        time.Time // earliest delivery

	number  int
	request *Request
	copies  []*Copy
}

func (m *Message) String() string {
	return fmt.Sprintf("message %d (stream %s, persistent %v)", m.number, m.Stream, m.Persistent)
}

// Body returns the bytes that the producer sends. They identify the message.
func (m *Message) Body() []byte {
	b := fmt.Appendf(make([]byte, 0, m.Size+12), "%d ", m.number)
	r := rand.NewPCG(uint64(m.number), 0)
	for range m.Size {
		b = append(b, byte(r.Uint64()))
	}
	return b
}

// A Copy is a message in one mailbox.
type Copy struct {
	*Message
	box         *Mailbox
	source      string // of the last delivery
	delivered   bool
	acks        []*Request // since the last delivery
	consumer    *Request   // the acknowledgement that has taken effect
	firstUnseen bool       // it was delivered, but only with the redelivered flag
	at          time.Time  // of the last delivery
}

func (c *Copy) String() string { return fmt.Sprintf("%v in %s", c.Message, c.box.Name) }

// Release records that the consumer has returned the copy as unread. Its next delivery needs no
// redelivered flag.
func (c *Copy) Release() { c.source = "" }

type state string

const (
	open       state = "not committed"
	unanswered state = "unanswered"
	effective  state = "confirmed"
	refused    state = "refused"
)

// A Request is a send, an acknowledgement or a transaction.
type Request struct {
	model *Model
	state state
	sends []*Message
	acks  []*Copy
}

// Begin returns an empty request. It must have no effect until Submit is called.
func (m *Model) Begin() *Request { return &Request{model: m, state: open} }

// Send adds a message for some mailboxes to the request.
func (r *Request) Send(m *Message, to ...*Mailbox) {
	m.number, m.request = len(r.model.messages), r
	for _, box := range to {
		m.copies = append(m.copies, &Copy{Message: m, box: box})
	}
	r.model.messages, r.sends = append(r.model.messages, m), append(r.sends, m)
}

// Ack adds an acknowledgement to the request.
func (r *Request) Ack(c *Copy) { r.acks, c.acks = append(r.acks, c), append(c.acks, r) }

// Submit records that the request may take effect from now on.
func (r *Request) Submit() {
	if r.state == open {
		r.state = unanswered
	}
}

// Confirm records that the request has taken effect.
func (r *Request) Confirm() {
	r.state = effective
	for _, c := range r.acks {
		if c.consumer != nil && c.consumer != r && !c.box.Repeats {
			r.model.Fail("%v was consumed twice", c)
		}
		c.consumer = r
	}
}

// Refuse records that the broker has answered the request with an error.
func (r *Request) Refuse() {
	if r.state == effective {
		r.model.Fail("a refused request has taken effect: %v", r.sends)
	}
	r.state = refused
}

// Deliver checks a delivery. The source is the destination that the consumer reads. Deliver returns
// nil if the body was never sent to the mailbox.
func (m *Model) Deliver(box *Mailbox, source string, body []byte, redelivered bool) *Copy {
	c := m.find(box, body)
	if c == nil {
		m.Fail("%s has delivered %d bytes that were not sent to it: %.20q", box.Name, len(body), body)
		return nil
	}
	now, first := time.Now(), !c.delivered
	switch latest := box.overtaker(c.Message); {
	case c.request.state == open || c.request.state == refused:
		m.Fail("%v is delivered, but its send was %s", c, c.request.state)
	case now.Before(c.Due):
		m.Fail("%v is delivered %v early", c, c.Due.Sub(now))
	case c.consumer != nil && !box.Repeats:
		m.Fail("%v is delivered after it was consumed", c)
	case c.firstUnseen && now.Equal(c.at): // clients that read in the same instant can do so in any order
	case !first && !redelivered && source == c.source && !box.Moved:
		m.Fail("%v is delivered again without the redelivered flag", c)
	case first && box.Ordered && latest != nil:
		m.Fail("%v is delivered after %v", c, latest)
	case first && box.latest == nil:
		box.latest = map[lane]*Message{{c.Stream, c.Persistent}: c.Message}
	case first:
		box.latest[lane{c.Stream, c.Persistent}] = c.Message
	}
	c.at, c.source, c.delivered, c.firstUnseen = now, source, true, redelivered && (first || c.firstUnseen)
	if !box.Repeats && (!m.Takeovers || !m.Crashes) {
		c.acks = nil
	}
	c.request.Confirm()
	return c
}

// Overtaken accepts the first delivery of a message after its redeliveries, once. A frame for an ended
// subscription can arrive after the redelivery on another connection.
func (m *Model) Overtaken(box *Mailbox, body []byte) bool {
	c := m.find(box, body)
	if c == nil || !c.firstUnseen {
		return false
	}
	c.firstUnseen = false
	return true
}

func (m *Model) find(box *Mailbox, body []byte) *Copy {
	number, _, _ := bytes.Cut(body, []byte(" "))
	n, err := strconv.Atoi(string(number))
	if err != nil || n < 0 || n >= len(m.messages) || !bytes.Equal(body, m.messages[n].Body()) {
		return nil
	}
	for _, c := range m.messages[n].copies {
		if c.box == box {
			return c
		}
	}
	return nil
}

// Missing returns the copies that the broker must still deliver. They are lost if the broker is empty.
func (m *Model) Missing() (all []*Copy) {
	for _, message := range m.messages {
		for _, c := range message.copies {
			if c.request.state == effective && m.keeps(c) && c.consumer == nil && !slices.ContainsFunc(c.acks, m.mayBeEffective) {
				all = append(all, c)
			}
		}
	}
	return all
}

// keeps reports whether the broker must keep a copy until it is consumed.
func (m *Model) keeps(c *Copy) bool {
	return !c.box.Deleted && (!m.Crashes || c.Persistent)
}

// mayBeEffective reports whether a request can have taken effect without a sign.
func (m *Model) mayBeEffective(r *Request) bool {
	return r.state == unanswered && !slices.ContainsFunc(r.sends, func(sent *Message) bool { return slices.ContainsFunc(sent.copies, m.keeps) })
}
