package leveldb

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"

	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

// The types of collections.
const (
	typeUnknown      = 0 // the collection's record is lost
	typeQueue        = 1
	typeTopic        = 2
	typeBranch       = 3
	typeSubscription = 4
)

// A collection is a container of entries in ActiveMQ's index: a queue, a topic, a prepared XA
// branch or a durable subscription.
type collection struct {
	kind    int64
	meta    []byte
	removed bool
	entries map[int64]content.Ref // messages by sequence
	acks    map[int64][]byte      // acknowledgements of an XA branch, by sequence number; a value is nil if the index has lost its details

	// ActiveMQ logs the messages of a transaction in any order, and a restart continues after the last number in the log.
	// New messages then replace pending ones in the index, which the broker still delivers from its memory.
	displaced map[entry]content.Ref
	reusedAt  int64 // position of the first message that has displaced another

	topic   int64 // the key of a subscription's topic
	acked   int64 // the last acknowledged sequence of a subscription
	selects bool  // a subscription has a selector
	history ackHistory

	sends     int  // for a topic, the number of its messages in the log; for a subscription, that number at its removal
	uncertain bool // the log has removed this subscription, but ActiveMQ may have missed that
}

// An entry identifies a message of a queue, even if its sequence number was used again.
type entry struct{ seq, position int64 }

// A state is the index with the log applied.
type state struct {
	collections map[int64]*collection
	lastLog     int64  // start position of the newest log file at the time of the snapshot
	sealed      bool   // the index has the clean marker, which is ActiveMQ's last write before a snapshot
	logRefs     []byte // a serialized map from the start position of a log file to its number of messages

	// staleRemovals holds the keys of the collections whose last log record before the snapshot is
	// a removal. A slave's snapshot can still contain these collections, because ActiveMQ's replay
	// misreads removals.
	staleRemovals map[int64]bool

	restored map[[2]int64]bool // the acknowledgements whose details come from the log, by branch key and sequence number

	subscribers map[int64]map[*collection]bool // the subscriptions, by the key of their topic
	gapEnd      int64                          // log position after the last missing log file

	audit
	fields content.Fields
}

func newState() *state {
	return &state{audit: newAudit(0), collections: map[int64]*collection{}, staleRemovals: map[int64]bool{}, restored: map[[2]int64]bool{}, subscribers: map[int64]map[*collection]bool{}}
}

func newCollection() *collection {
	return &collection{entries: map[int64]content.Ref{}, acks: map[int64][]byte{}, displaced: map[entry]content.Ref{}}
}

func (s *state) collection(key int64) *collection {
	c := s.collections[key]
	if c == nil {
		c = newCollection()
		s.collections[key] = c
	}
	return c
}

// load applies one key-value write from the index snapshot to the state.
func (s *state) load(key, value []byte) error {
	if string(key) == ":logs" && len(value) >= 8 { // the value is a serialized list of the start positions of the log files
		s.lastLog = int64(binary.BigEndian.Uint64(value[len(value)-8:]))
	}
	if string(key) == ":log-refs" {
		s.logRefs = bytes.Clone(value)
	}
	if string(key) == ":dirty" {
		s.sealed = string(value) == "false"
	}
	if len(key) < 9 || key[0] != 'c' && key[0] != 'e' {
		return nil
	}
	if err := s.fields.Parse(value); err != nil {
		return err
	}
	c := s.collection(int64(binary.BigEndian.Uint64(key[1:])))
	switch {
	case key[0] == 'c' && value == nil:
		c.removed = true
	case key[0] == 'c':
		s.define(c, &s.fields)
	case value == nil:
		c.remove(key[9:])
	default:
		c.remove(key[9:]) // a compaction drops the deletion between a send and an acknowledgement with the same key
		c.put(key[9:], &s.fields, false)
	}
	return nil
}

func (s *state) define(c *collection, f *content.Fields) {
	c.kind, c.meta, c.removed = f[2].Int, bytes.Clone(f[3].Bytes), false
	var sub content.Fields
	if c.topic = 0; c.kind != typeSubscription || sub.Parse(c.meta) != nil {
		return
	}
	if c.topic, c.selects = sub[1].Int, len(sub[4].Bytes) > 0; s.subscribers[c.topic] == nil {
		s.subscribers[c.topic] = map[*collection]bool{}
	}
	s.subscribers[c.topic][c] = true
}

func (c *collection) remove(key []byte) {
	if len(key) == 8 {
		seq := int64(binary.BigEndian.Uint64(key))
		delete(c.entries, seq)
		delete(c.acks, seq)
	}
}

// take removes a message of a queue. If no displaced message has the position, the sequence number decides.
func (c *collection) take(e entry) (ref content.Ref, found bool) {
	if ref, found = c.displaced[e]; found {
		delete(c.displaced, e)
	} else if ref, found = c.entries[e.seq]; found {
		delete(c.entries, e.seq)
	}
	return ref, found
}

func (c *collection) put(key []byte, f *content.Fields, update bool) {
	if len(key) != 8 {
		if string(key) == "p" {
			c.acked = f[3].Int
		}
		return
	}
	seq := int64(binary.BigEndian.Uint64(key))
	ref, known := c.entries[seq]
	switch meta := (content.Cursor{Rest: f[6].Bytes}); {
	case f[4].Int == 0: // an acknowledgement, which has no message data
		c.acks[seq] = bytes.Clone(f[6].Bytes)
	case update && known: // the log does not record the redelivery count, so each update counts as one redelivery
		ref.Redeliveries++
		c.entries[seq] = ref
	case !update:
		if known && c.kind == typeQueue && ref.Position != f[3].Int {
			c.displaced[entry{seq, ref.Position}] = ref
			if ref.Position < f[3].Int { // otherwise the log is being applied again
				c.reusedAt = cmp.Or(c.reusedAt, f[3].Int)
			}
		}
		delete(c.displaced, entry{seq, f[3].Int})
		ref = content.Ref{Position: f[3].Int}
		if meta.Varint() == 1 {
			ref.Redeliveries = int32(meta.Varint())
		}
		c.entries[seq] = ref
	}
}

// apply applies a log record to the state. A record that precedes the snapshot is used only to
// correct the errors that ActiveMQ's replay has left in the snapshot.
func (s *state) apply(r record, beforeSnapshot bool) error {
	if r.kind == kindRemoveCollection {
		key, n := binary.Uvarint(r.data)
		switch {
		case n <= 0:
			return errors.New("the removal of a collection has no key")
		case beforeSnapshot:
			s.staleRemovals[int64(key)] = true
			delete(s.differs, int64(key))
			if c := s.collections[int64(key)]; c != nil && s.collections[c.topic] != nil {
				c.sends = s.collections[c.topic].sends
			}
		default:
			s.drop(int64(key))
		}
		for sub := range s.subscribers[int64(key)] {
			if sub.topic == int64(key) {
				sub.history = ackHistory{} // it has the messages of an earlier collection with the topic's key
			}
		}
		return nil
	}
	if r.kind != kindAddCollection && r.kind != kindAddEntry && r.kind != kindUpdateEntry && r.kind != kindRemoveEntry {
		return nil
	}
	f := &s.fields
	if err := f.Parse(r.data); err != nil {
		return err
	}
	defer s.follow(r.kind, f)
	if beforeSnapshot {
		s.compare(r.kind, f)
		s.correct(r.kind, f)
		return nil
	}
	c := s.collection(f[1].Int)
	switch r.kind {
	case kindAddCollection:
		s.drop(f[1].Int) // discard old entries, because ActiveMQ reuses collection keys after a restart
		s.define(c, f)
	case kindRemoveEntry:
		if c.kind == typeQueue && len(f[2].Bytes) == 8 {
			c.take(entry{int64(binary.BigEndian.Uint64(f[2].Bytes)), f[3].Int})
		} else {
			c.remove(f[2].Bytes)
		}
	default:
		// A new entry or position cancels the removal, because a broker whose replay missed the removal
		// continues to use the collection.
		if r.kind == kindAddEntry && c.kind != typeBranch || string(f[2].Bytes) == "p" {
			c.removed, c.uncertain = false, false
		}
		c.put(f[2].Bytes, f, r.kind == kindUpdateEntry)
	}
	return nil
}

// correct handles a log record that the snapshot already includes. It restores the details of
// acknowledgements in prepared XA branches, which are missing from an index that ActiveMQ built by
// replay. It keeps the details that the index has, because the record may belong to an earlier branch with the same key.
func (s *state) correct(kind byte, f *content.Fields) {
	delete(s.staleRemovals, f[1].Int)
	c := s.collections[f[1].Int]
	if c == nil || kind == kindAddCollection {
		return
	}
	if kind == kindAddEntry && len(f[2].Bytes) == 8 && f[6].Set {
		seq := int64(binary.BigEndian.Uint64(f[2].Bytes))
		id := [2]int64{f[1].Int, seq}
		if details, listed := c.acks[seq]; listed && (len(details) == 0 || s.restored[id]) {
			c.acks[seq], s.restored[id] = bytes.Clone(f[6].Bytes), true
		}
	}
}

func (s *state) drop(key int64) {
	c, empty := s.collection(key), newCollection()
	empty.kind, empty.meta, empty.topic, empty.removed = c.kind, c.meta, c.topic, true
	*c = *empty
}

// dropStale removes the collections in s.staleRemovals, which the snapshot may wrongly still
// contain. It only marks a subscription, because a subscriber can use one without any log record.
func (s *state) dropStale() {
	for key := range s.staleRemovals {
		if c := s.collection(key); c.kind == typeSubscription {
			c.uncertain = true
		} else {
			s.drop(key)
		}
		delete(s.staleRemovals, key)
	}
}
