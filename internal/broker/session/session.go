// Package session defines the stored state of an MQTT session, and the changes to that state.
//
// The log stores a session as notes, which are short strings under its client id:
//
//	owner USER
//	for SECONDS                                          the expiry interval of the last CONNECT
//	left MILLISECONDS SECONDS                            the disconnection, with its expiry interval
//	about QOS FIRSTID ID NOLOCAL ASPUBLISHED FILTER      a subscription
//	share QOS FILTER                                     the membership of a shared subscription
//	former QUEUE LAST QOS FILTER                         see Former
//	owed FILTER                                          retained messages are pending
//	owed #-FILTER                                        see Subscription.Ending
//	in ID CHECKSUM [doubtful]                            see Session.Received
//	owed #QUEUE SEQ ID                                   see Session.Sent
//	out QUEUE SEQ ID                                     see Session.Released
//	restored                                             see Session.Restored
//
// A shared subscription has the client ids of its members as notes under its filter.
package session

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
)

// ErrTopicRemoved is the cause of a refusal to create a topic that may have existed.
var ErrTopicRemoved = errors.New("usage.maxUnusedTopics or usage.maxDestinations may have removed the topic; 'quorate topic create' creates it permanently")

// A Session is the stored state of one client id. The zero value is no session.
type Session struct {
	Owner         string // the owner's note; empty without logins
	Expires       bool   // Expiry is set
	Expiry        uint32 // in seconds
	Left          *Departure
	Subscriptions map[string]Subscription // by filter

	// The unfinished QoS 2 exchanges.
	Received map[uint16]string // the notes of the client's messages that await PUBREL
	Sent     []Position        // the messages that await PUBREC
	Released []Position        // the messages that await PUBCOMP, in order
	Restored bool              // the client may hold any packet identifier; see AfterRestore
}

// A Departure is the end of a session's last connection. None is stored if the master fails first.
type Departure struct {
	At     int64  // in Unix milliseconds
	Expiry uint32 // in seconds
}

// A Subscription is the stored state of one topic filter.
type Subscription struct {
	QoS                  byte
	FirstID              uint16 // start of its range of packet identifiers, or 0
	ID                   uint32 // Subscription Identifier, or 0
	NoLocal, AsPublished bool
	Member               bool // the filter names a shared subscription
	MemberQoS            byte // the QoS with which the client has joined
	Former               []Former
	Ending               bool // a deletion in several steps was interrupted
	OwesRetained         bool
}

// A Former is an earlier QoS of a subscription. It applies to the sequence numbers up to Last.
type Former struct {
	Queue, Last uint64
	QoS         byte
}

// A Position is the queue and sequence number of a stored message, and its packet identifier. For a retained
// message, Queue is 0 and Seq is a checksum or 0.
type Position struct {
	Queue, Seq uint64
	ID         uint16
}

// ExpiresAt returns the end of the session in Unix milliseconds. offlineSince replaces a missing Departure.
func (s *Session) ExpiresAt(offlineSince int64) int64 {
	switch {
	case s.Left != nil:
		return s.Left.At + int64(s.Left.Expiry)*1000
	case s.Expires:
		return offlineSince + int64(s.Expiry)*1000
	}
	return math.MaxInt64
}

// Notes encodes the session.
func (s *Session) Notes() (notes []string) {
	if s.Owner != "" {
		notes = append(notes, s.Owner)
	}
	if s.Expires {
		notes = append(notes, fmt.Sprint("for ", s.Expiry))
	}
	if s.Left != nil {
		notes = append(notes, s.Left.Note())
	}
	if s.Restored {
		notes = append(notes, restoredNote)
	}
	for _, filter := range slices.Sorted(maps.Keys(s.Subscriptions)) {
		notes = append(notes, s.Subscriptions[filter].Notes(filter)...)
	}
	return append(notes, s.ExchangeNotes()...)
}

// ExchangeNotes encodes the unfinished QoS 2 exchanges.
func (s *Session) ExchangeNotes() []string {
	notes := slices.Sorted(maps.Values(s.Received))
	for _, p := range s.Sent {
		notes = append(notes, p.SentNote())
	}
	for _, p := range s.Released {
		notes = append(notes, p.ReleasedNote())
	}
	return notes
}

// Note encodes the departure.
func (d Departure) Note() string { return fmt.Sprintf("left %d %d", d.At, d.Expiry) }

// Notes encodes the subscription.
func (s Subscription) Notes(filter string) (notes []string) {
	for _, f := range s.Former {
		notes = append(notes, fmt.Sprintf("former %d %d %d %s", f.Queue, f.Last, f.QoS, filter))
	}
	if s.OwesRetained {
		notes = append(notes, RetainedNote(filter))
	}
	if s.HasOptions() {
		notes = append(notes, fmt.Sprintf("about %d %d %d %t %t %s", s.QoS, s.FirstID, s.ID, s.NoLocal, s.AsPublished, filter))
	}
	if s.Member {
		notes = append(notes, fmt.Sprintf("share %d %s", s.MemberQoS, filter))
	}
	return notes
}

// HasOptions reports whether the subscription needs the note "about".
func (s Subscription) HasOptions() bool {
	if !s.Member || s.QoS != s.MemberQoS {
		return true
	}
	hasIDs, hasFlags := s.FirstID != 0 || s.ID != 0, s.NoLocal || s.AsPublished
	return hasIDs || hasFlags
}

// RetainedNote encodes Subscription.OwesRetained.
func RetainedNote(filter string) string { return "owed " + filter }

// ReceivedNote encodes an element of Session.Received.
func ReceivedNote(id uint16, checksum uint32) string { return fmt.Sprintf("in %d %08x", id, checksum) }

// SentNote encodes an element of Session.Sent.
func (p Position) SentNote() string { return fmt.Sprintf("owed #%d %d %d", p.Queue, p.Seq, p.ID) }

// ReleasedNote encodes an element of Session.Released.
func (p Position) ReleasedNote() string { return fmt.Sprintf("out %d %d %d", p.Queue, p.Seq, p.ID) }

// Parse decodes notes that are in log order, and skips malformed ones. The store may have two
// notes for one fact. The later note then applies, or the longer expiry interval.
func Parse(notes []string) Session {
	var s Session
	for _, n := range notes {
		s.parse(n)
	}
	for _, n := range notes {
		s.parseDetail(n)
	}
	if len(s.Released)+len(s.Sent) > 1 {
		seen := map[uint16]bool{}
		s.Released = lastOfEachID(s.Released, seen)
		s.Sent = lastOfEachID(s.Sent, seen)
	}
	return s
}

func (s *Session) parse(note string) {
	r := fields{rest: note}
	switch r.word() {
	case "owner":
		s.Owner = note
	case restoredNote:
		s.Restored = true
	case "for":
		if seconds := uint32(r.number(math.MaxUint32)); !r.bad {
			s.Expires, s.Expiry = true, max(s.Expiry, seconds)
		}
	case "left":
		if d := (Departure{int64(r.number(1 << 62)), uint32(r.number(math.MaxUint32))}); !r.bad && (s.Left == nil || d.At >= s.Left.At) {
			s.Left = &d
		}
	case "about":
		sub := Subscription{QoS: byte(r.number(2)), FirstID: r.id(), ID: uint32(r.number(math.MaxUint32)), NoLocal: r.word() == "true", AsPublished: r.word() == "true"}
		if old := s.Subscriptions[r.rest]; !r.bad && r.rest != "" {
			sub.Member, sub.MemberQoS = old.Member, old.MemberQoS
			put(&s.Subscriptions, r.rest, sub)
		}
	case "share":
		if qos := byte(r.number(2)); !r.bad && r.rest != "" {
			sub, known := s.Subscriptions[r.rest]
			if sub.Member, sub.MemberQoS = true, qos; !known {
				sub.QoS = qos
			}
			put(&s.Subscriptions, r.rest, sub)
		}
	case "in":
		if id := r.id(); !r.bad {
			put(&s.Received, id, note)
		}
	case "out":
		if p := r.position(); !r.bad {
			s.Released = append(s.Released, p)
		}
	}
}

// parseDetail decodes a note that depends on the subscriptions.
func (s *Session) parseDetail(note string) {
	r := fields{rest: note}
	switch r.word() {
	case "former":
		f := Former{r.number(math.MaxUint64), r.number(math.MaxUint64), byte(r.number(2))}
		if sub, ok := s.Subscriptions[r.rest]; ok && !r.bad {
			sub.Former = append(sub.Former, f)
			s.Subscriptions[r.rest] = sub
		}
	case "owed":
		if filter, ending := strings.CutPrefix(r.rest, "#-"); ending {
			if sub, ok := s.Subscriptions[filter]; ok {
				sub.Ending = true
				s.Subscriptions[filter] = sub
			}
		} else if len(r.rest) > 1 && r.rest[0] == '#' {
			r.rest = r.rest[1:]
			if p := r.position(); !r.bad {
				s.Sent = append(s.Sent, p)
			}
		} else if sub, ok := s.Subscriptions[r.rest]; ok {
			sub.OwesRetained = true
			s.Subscriptions[r.rest] = sub
		}
	}
}

func lastOfEachID(all []Position, seen map[uint16]bool) (kept []Position) {
	for _, p := range slices.Backward(all) {
		if !seen[p.ID] {
			kept, seen[p.ID] = append(kept, p), true
		}
	}
	slices.Reverse(kept)
	return kept
}

func put[K comparable, V any](m *map[K]V, k K, v V) {
	if *m == nil {
		*m = map[K]V{}
	}
	(*m)[k] = v
}

// fields reads the words of a note.
type fields struct {
	rest string
	bad  bool
}

func (r *fields) word() (w string) {
	w, r.rest, _ = strings.Cut(r.rest, " ")
	return w
}

func (r *fields) number(limit uint64) uint64 {
	n, err := strconv.ParseUint(r.word(), 10, 64)
	r.bad = r.bad || err != nil || n > limit
	return n
}

func (r *fields) id() uint16 { return uint16(r.number(math.MaxUint16)) }

func (r *fields) position() Position {
	return Position{r.number(math.MaxUint64), r.number(math.MaxUint64), r.id()}
}
