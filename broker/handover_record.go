package broker

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/quorate/quorate/broker/queue"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/varint"
)

// A handoverRecord is the volatile state of a master. Numbers are varints, and strings and lists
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
// messages. Release 0.3 skips that entry.
type handoverRecord struct {
	termIndex uint64 // log index of the term record of the master that wrote the record
	queues    []*carriedQueue
	clients   []*carriedClient
	wills     []*carriedWill
}

const handoverVersion = 1

// A carriedQueue has the non-persistent messages of a queue or a durable subscription.
type carriedQueue struct {
	id store.QueueID
	backlog
}

// A carriedClient has the objects of one connection.
type carriedClient struct {
	id, user, userRecord string
	temps                []*carriedTemp
	subs                 []*carriedSub
}

type carriedTemp struct {
	dest message.Destination
	backlog
}

// A carriedSub is a non-durable topic subscription. Its spec has only the fields of detachedSpec.
type carriedSub struct {
	spec Spec
	backlog
}

// A backlog lists the volatile messages of one mailbox, in order. Each Value is a *message.Message.
type backlog struct {
	messages []queue.Carried
	partial  bool // some messages were discarded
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

func (w *recordWriter) backlog(b *backlog) {
	w.length(len(b.messages))
	for i := range b.messages {
		c := &b.messages[i]
		m := c.Value.(*message.Message)
		w.numbers(uint64(c.Lane), c.Seq, c.Sub)
		w.flag(c.Redelivered)
		w.numbers(uint64(c.Count), uint64(c.Attempts), uint64(c.Due))
		w.header = m.AppendHeader(w.header[:0])
		w.bytes(w.header)
		w.bytes(m.Body)
	}
}

func (w *recordWriter) temps(all []*carriedTemp) {
	var entries []*carriedTemp
	for _, t := range all {
		if entries = append(entries, t); t.partial {
			entries = append(entries, &carriedTemp{dest: t.dest})
		}
	}
	w.length(len(entries))
	for _, t := range entries {
		w.destination(t.dest)
		w.backlog(&t.backlog)
	}
}

// encode returns the bytes of the record. size is an estimate of their number.
func (h *handoverRecord) encode(size int) []byte {
	w := recordWriter{buf: make([]byte, 0, size)}
	w.numbers(handoverVersion, h.termIndex)
	w.length(len(h.queues))
	for _, q := range h.queues {
		w.numbers(uint64(q.id))
		w.backlog(&q.backlog)
	}
	w.length(len(h.clients))
	for _, c := range h.clients {
		w.strings(c.id, c.user, c.userRecord)
		w.temps(c.temps)
		w.length(len(c.subs))
		for _, s := range c.subs {
			w.strings(s.spec.ID)
			w.destination(s.spec.Destination)
			w.strings(s.spec.Selector)
			w.flag(s.spec.NoLocal)
			w.length(s.spec.MaxWaiting)
			w.flag(!s.partial)
			w.backlog(&s.backlog)
		}
	}
	w.length(len(h.wills))
	for _, c := range h.wills {
		w.will(c)
	}
	return w.buf
}

var errHandoverRecord = errors.New("the record is incomplete or malformed")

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
		c := queue.Carried{Place: queue.Place{Lane: uint8(r.Uvarint()), Seq: r.Uvarint(), Sub: r.Uvarint()}}
		c.Redelivered, c.Count, c.Attempts, c.Due = r.flag(), uint32(r.Uvarint()), uint32(r.Uvarint()), int64(r.Uvarint())
		m, err := message.DecodeHeader(r.Bytes())
		if err != nil || c.Sub == 0 || c.Lane > topPriority {
			r.Bad = true
			return c
		}
		m.Body = append([]byte(nil), r.Bytes()...) // a copy, so that one message does not keep the whole record in memory
		c.Value = m
		return c
	})
}

func (r *recordReader) subscription() *carriedSub {
	s := &carriedSub{spec: Spec{ID: r.string(), Destination: r.destination(), Selector: r.string(), NoLocal: r.flag(), MaxWaiting: int(r.Uvarint())}}
	s.partial, s.messages = !r.flag(), r.messages()
	return s
}

func (r *recordReader) client() *carriedClient {
	c := &carriedClient{id: r.string(), user: r.string(), userRecord: r.string()}
	for _, t := range readList(r, 3, func() *carriedTemp { return &carriedTemp{r.destination(), backlog{messages: r.messages()}} }) {
		if last := len(c.temps) - 1; last >= 0 && c.temps[last].dest == t.dest {
			c.temps[last].partial = true
		} else {
			c.temps = append(c.temps, t)
		}
	}
	c.subs = readList(r, 8, r.subscription)
	return c
}

// decodeHandover decodes the result of encode. It refuses a record that was written only in part.
func decodeHandover(b []byte) (*handoverRecord, error) {
	r := &recordReader{varint.Reader{B: b}}
	if v := r.Uvarint(); v != handoverVersion && !r.Bad {
		return nil, fmt.Errorf("the record has version %d, and this node reads version %d", v, handoverVersion)
	}
	h := &handoverRecord{termIndex: r.Uvarint()}
	h.queues = readList(r, 2, func() *carriedQueue {
		return &carriedQueue{store.QueueID(r.Uvarint()), backlog{messages: r.messages()}}
	})
	h.clients = readList(r, 5, r.client)
	h.wills = readList(r, 7, r.will)
	if r.Bad || len(r.B) > 0 {
		return nil, errHandoverRecord
	}
	return h, nil
}
