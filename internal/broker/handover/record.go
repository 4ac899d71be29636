// Package handover encodes the volatile state that a master passes to its successor in a planned
// transfer. Released versions read and write this format.
package handover

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/internal/base/varint"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
)

// A Record is the volatile state of a master. Numbers are varints, and strings and lists
// start with their length:
//
//	record       = version termIndex [queue] [client] [will]
//	queue        = id [message]
//	client       = connectionID user userRecord [temporary] [subscription]
//	temporary    = kind name [message]
//	subscription = id kind name selector noLocal maxWaiting complete [message]
//	message      = lane seq sub redelivered count attempts due header body
//	will         = clientID userRecord delay due graceEnd header body
//
// A temporary queue that has lost messages is followed by a second entry with the same name and no
// messages. Likewise, a lost client is followed by a second entry with the same id and no objects.
type Record struct {
	TermIndex uint64 // log index of the term record of the master that wrote the record
	Queues    []*Queue
	Clients   []*Client
	Wills     []*Will
}

const (
	version = 1
	maxLane = 9 // one lane for each JMS priority
)

// A Queue has the non-persistent messages of a queue or a durable subscription.
type Queue struct {
	ID uint64
	Backlog
}

// A Client has the objects of one connection.
type Client struct {
	ID, User, UserRecord string
	Temps                []*Temp
	Subs                 []*Subscription
	Lost                 bool // the connection had ended before the transfer, so its client may have crashed
}

// A Temp is a temporary destination.
type Temp struct {
	Dest message.Destination
	Backlog
}

// A Subscription is a non-durable topic subscription.
type Subscription struct {
	Spec broker.Spec // a result of CarriedSpec
	Backlog
}

// CarriedSpec returns the part of a Spec that outlives the subscription's connection. A Record stores only that part.
func CarriedSpec(id string, s *broker.Spec) broker.Spec {
	return broker.Spec{ID: id, Destination: s.Destination, Selector: s.Selector, NoLocal: s.NoLocal, MaxWaiting: s.MaxWaiting}
}

// A Backlog lists the volatile messages of one mailbox, in order. Each Value is a *message.Message.
type Backlog struct {
	Messages []queue.Carried
	Partial  bool // some messages were discarded
}

// A Will is the pending will of a closed connection in a Record. The times are Unix
// milliseconds.
type Will struct {
	Client, UserRecord string
	Delay              time.Duration
	Due, GraceEnd      int64
	Message            *message.Message
}

// A recordWriter appends the values that varint.Reader reads.
type recordWriter struct{ buf, header []byte }

func (w *recordWriter) numbers(all ...uint64) {
	for _, n := range all {
		w.buf = binary.AppendUvarint(w.buf, n)
	}
}

func (w *recordWriter) length(n int) { w.numbers(uint64(n)) }

func (w *recordWriter) flag(set bool) {
	if set {
		w.numbers(1)
	} else {
		w.numbers(0)
	}
}

func (w *recordWriter) strings(all ...string) {
	for _, s := range all {
		w.length(len(s))
		w.buf = append(w.buf, s...)
	}
}

func (w *recordWriter) bytes(b []byte) {
	w.length(len(b))
	w.buf = append(w.buf, b...)
}

func (w *recordWriter) destination(d message.Destination) {
	w.numbers(uint64(d.Kind))
	w.strings(d.Name)
}

func (w *recordWriter) backlog(b *Backlog) {
	w.length(len(b.Messages))
	for i := range b.Messages {
		c := &b.Messages[i]
		m := c.Value.(*message.Message)
		w.numbers(uint64(c.Lane), c.Seq, c.Sub)
		w.flag(c.Redelivered)
		w.numbers(uint64(c.Count), uint64(c.Attempts), uint64(c.Due))
		w.header = m.AppendHeader(w.header[:0])
		w.bytes(w.header)
		w.bytes(m.Body)
	}
}

func (w *recordWriter) temps(all []*Temp) {
	var entries []*Temp
	for _, t := range all {
		if entries = append(entries, t); t.Partial {
			entries = append(entries, &Temp{Dest: t.Dest})
		}
	}
	w.length(len(entries))
	for _, t := range entries {
		w.destination(t.Dest)
		w.backlog(&t.Backlog)
	}
}

func (w *recordWriter) clients(all []*Client) {
	var entries []*Client
	for _, c := range all {
		if entries = append(entries, c); c.Lost {
			entries = append(entries, &Client{ID: c.ID, User: c.User, UserRecord: c.UserRecord})
		}
	}
	w.length(len(entries))
	for _, c := range entries {
		w.strings(c.ID, c.User, c.UserRecord)
		w.temps(c.Temps)
		w.length(len(c.Subs))
		for _, s := range c.Subs {
			w.subscription(s)
		}
	}
}

func (w *recordWriter) subscription(s *Subscription) {
	w.strings(s.Spec.ID)
	w.destination(s.Spec.Destination)
	w.strings(s.Spec.Selector)
	w.flag(s.Spec.NoLocal)
	w.length(s.Spec.MaxWaiting)
	w.flag(!s.Partial)
	w.backlog(&s.Backlog)
}

func (w *recordWriter) will(c *Will) {
	w.strings(c.Client, c.UserRecord)
	w.numbers(uint64(c.Delay), uint64(c.Due), uint64(c.GraceEnd))
	w.header = c.Message.AppendHeader(w.header[:0])
	w.bytes(w.header)
	w.bytes(c.Message.Body)
}

// Encode returns the bytes of the record. size is an estimate of their number.
func (h *Record) Encode(size int) []byte {
	w := recordWriter{buf: make([]byte, 0, size)}
	w.numbers(version, h.TermIndex)
	w.length(len(h.Queues))
	for _, q := range h.Queues {
		w.numbers(q.ID)
		w.backlog(&q.Backlog)
	}
	w.clients(h.Clients)
	w.length(len(h.Wills))
	for _, c := range h.Wills {
		w.will(c)
	}
	return w.buf
}

var errMalformed = errors.New("the record is incomplete or malformed")

// A recordReader reads the values that recordWriter appends.
type recordReader struct{ varint.Reader }

func (r *recordReader) flag() bool     { return r.Uvarint() != 0 }
func (r *recordReader) string() string { return string(r.Bytes()) }

func (r *recordReader) destination() message.Destination {
	return message.Destination{Kind: message.Kind(r.Uvarint()), Name: r.string()}
}

// readList reads a list whose elements have at least minSize bytes.
func readList[T any](r *recordReader, minSize int, element func() T) (all []T) {
	for n := r.Count(minSize); n > 0 && !r.Bad; n-- {
		all = append(all, element())
	}
	return all
}

func (r *recordReader) messages() []queue.Carried {
	return readList(r, 9, func() queue.Carried {
		c := queue.Carried{Lane: uint8(r.Uvarint()), Seq: r.Uvarint(), Sub: r.Uvarint()}
		c.Redelivered, c.Count, c.Attempts, c.Due = r.flag(), uint32(r.Uvarint()), uint32(r.Uvarint()), int64(r.Uvarint())
		m, err := message.DecodeHeader(r.Bytes())
		if err != nil || c.Sub == 0 || c.Lane > maxLane {
			r.Bad = true
			return c
		}
		m.Body = append([]byte(nil), r.Bytes()...) // a copy, so that one message does not keep the whole record in memory
		c.Value = m
		return c
	})
}

func (r *recordReader) subscription() *Subscription {
	s := &Subscription{Spec: broker.Spec{ID: r.string(), Destination: r.destination(), Selector: r.string(), NoLocal: r.flag(), MaxWaiting: int(r.Uvarint())}}
	s.Partial, s.Messages = !r.flag(), r.messages()
	return s
}

func (r *recordReader) client() *Client {
	c := &Client{ID: r.string(), User: r.string(), UserRecord: r.string()}
	for _, t := range readList(r, 3, func() *Temp { return &Temp{r.destination(), Backlog{Messages: r.messages()}} }) {
		if last := len(c.Temps) - 1; last >= 0 && c.Temps[last].Dest == t.Dest {
			c.Temps[last].Partial = true
		} else {
			c.Temps = append(c.Temps, t)
		}
	}
	c.Subs = readList(r, 8, r.subscription)
	return c
}

func (r *recordReader) clients() (all []*Client) {
	for _, c := range readList(r, 5, r.client) {
		repeats := len(all) > 0 && all[len(all)-1].ID == c.ID
		if repeats && len(c.Temps)+len(c.Subs) == 0 {
			all[len(all)-1].Lost = true
		} else {
			all = append(all, c)
		}
	}
	return all
}

func (r *recordReader) will() *Will {
	c := &Will{Client: r.string(), UserRecord: r.string(), Delay: time.Duration(r.Uvarint()), Due: int64(r.Uvarint()), GraceEnd: int64(r.Uvarint())}
	m, err := message.DecodeHeader(append([]byte(nil), r.Bytes()...)) // copies, so that a will does not keep the whole record in memory
	if err != nil {
		r.Bad = true
		return c
	}
	c.Message, m.Body = m, append([]byte(nil), r.Bytes()...)
	return c
}

// Decode decodes the result of Encode. It refuses a record that was written only in part.
func Decode(b []byte) (*Record, error) {
	r := &recordReader{varint.Reader{B: b}}
	if v := r.Uvarint(); v != version && !r.Bad {
		return nil, fmt.Errorf("the record has version %d, and this node reads version %d", v, version)
	}
	h := &Record{TermIndex: r.Uvarint()}
	h.Queues = readList(r, 2, func() *Queue {
		return &Queue{r.Uvarint(), Backlog{Messages: r.messages()}}
	})
	h.Clients = r.clients()
	h.Wills = readList(r, 7, r.will)
	if r.Bad || len(r.B) > 0 {
		return nil, errMalformed
	}
	return h, nil
}
