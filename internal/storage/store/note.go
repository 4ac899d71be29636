package store

import (
	"encoding/binary"
	"sync/atomic"

	"github.com/quorate/quorate/internal/base/varint"
	"github.com/quorate/quorate/internal/storage/wal"
)

// A Note says when, why and for whom the following operations of a batch happen. It has no outcome, and changes no
// state except for Store.LastErasure. The store passes it to its Recorder.
//
//	uvarint  time
//	byte     reason
//	byte     flags: 1 hidden, 2 a client follows, 4 a cause follows, 8 erases
//	uvarint  number of the actor
//	[string  the client's five strings] [string cause]
type Note struct {
	At     int64  // by the master's clock, in milliseconds since 1970
	Actor  *Actor // nil for the broker itself
	Reason uint8  // why messages leave their queue; opaque, except for ReasonConsumed
	Hidden bool   // the messages that leave must not be shown
	Erases bool   // the messages and jobs that leave are erased; needs ErasureLevel
	Cause  string
}

// ReasonConsumed is the Reason for a message that a consumer has acknowledged.
const ReasonConsumed = 1

const (
	noteHidden = 1 << iota
	noteClient
	noteCause
	noteErases
)

// maxNoteText is the number of bytes that a note keeps of each text.
const maxNoteText = 512

// A Client identifies a connection. An operator has only User. The zero value is the broker itself.
type Client struct {
	Connection, ClientID, User, Protocol, Remote string
}

func (c *Client) append(b []byte) []byte {
	for _, s := range [...]string{c.Connection, c.ClientID, c.User, c.Protocol, c.Remote} {
		b = appendNoteText(b, s)
	}
	return b
}

func appendNoteText(b []byte, s string) []byte {
	s = s[:min(len(s), maxNoteText)]
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// DecodeClient decodes Remark.Client.
func DecodeClient(b []byte) Client {
	r := varint.Reader{B: b}
	return Client{r.Text(), r.Text(), r.Text(), r.Text(), r.Text()}
}

// An Actor is a client that notes name. The log spells the client out once in each ActorRenewal, and otherwise has only the
// number. An Actor must not be copied, or used in another term.
type Actor struct {
	Client
	Number  uint64 // unique within the term; with 0, every note spells the client out
	spelled atomic.Int64
}

// ActorRenewal is the time in milliseconds for which a note can refer to an actor that an earlier note has spelled out.
const ActorRenewal = 10_000

func (a *Actor) isKnown(at int64) bool {
	age := at - a.spelled.Load()
	return a.Number != 0 && max(age, -age) < ActorRenewal
}

// batchNotes is the part of a Batch that concerns its notes.
type batchNotes struct {
	current Note
	due     bool   // current precedes the next operation
	count   int    // of the notes among Batch.ends
	spelled *Actor // the last actor that the batch spells out
}

// Note sets the note for the operations that follow. It needs format level 8.
func (b *Batch) Note(n Note) {
	if n != b.notes.current {
		b.notes.current, b.notes.due = n, true
	}
}

// addNote writes the current note, and reserves space for an operation of n bytes.
func (b *Batch) addNote(n int) {
	var space [32]byte
	note, flags, number := &b.notes.current, bit(b.notes.current.Hidden), uint64(0)
	if a := note.Actor; a != nil {
		if b.prepare == nil { // a prepared branch can outlive the term
			number = a.Number
		}
		if number == 0 || a != b.notes.spelled && !a.isKnown(note.At) {
			flags |= noteClient
		}
	}
	if note.Cause != "" {
		flags |= noteCause
	}
	if note.Erases {
		flags, b.version = flags|noteErases, max(b.version, ErasureLevel)
	}
	p := binary.AppendUvarint(space[:0], uint64(note.At))
	p = binary.AppendUvarint(append(p, note.Reason, flags), number)
	if flags&noteClient != 0 {
		client := note.Actor.append(nil)
		p = append(binary.AppendUvarint(p, uint64(len(client))), client...)
		if number != 0 {
			b.notes.spelled = note.Actor
		}
	}
	if flags&noteCause != 0 {
		p = appendNoteText(p, note.Cause)
	}
	if b.notes.due = false; b.buf == nil {
		b.allocate(3 + len(p) + n)
	}
	b.begin(opNote, len(p))
	b.buf = append(b.buf, p...)
	b.end()
	b.notes.count++
}

// proposed lets later batches refer to the actor that a batch spells out. They follow it in the log, or are refused too.
func (n *batchNotes) proposed() {
	if n.spelled != nil {
		n.spelled.spelled.Store(n.current.At)
	}
}

// applyNote applies a note. Store.mu is held.
func (s *Store) applyNote(at wal.Index, o *op) {
	if s.recording.note(o); s.recording.event.Remark.Erases {
		s.applyErase(at, new(Erasure))
	}
}

// A Remark is a Note as the log has it. Operations without a note have the zero value.
type Remark struct {
	At     int64
	Actor  uint64 // see Actor.Number
	Client []byte // see DecodeClient; empty for the broker, and if an earlier note has spelled out the Actor
	Reason uint8
	Hidden bool
	Erases bool
	Cause  []byte
}

// decode reads the payload of a note. A malformed one leaves fields empty, in the same way on every node.
func (m *Remark) decode(payload []byte) {
	r := varint.Reader{B: payload}
	*m = Remark{At: int64(r.Uvarint()), Reason: r.Byte()}
	flags := r.Byte()
	m.Hidden, m.Erases, m.Actor = flags&noteHidden != 0, flags&noteErases != 0, r.Uvarint()
	if flags&noteClient != 0 {
		m.Client = r.Bytes()
	}
	if flags&noteCause != 0 {
		m.Cause = r.Bytes()
	}
}
