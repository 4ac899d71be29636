package kahadb

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

// The kinds of destinations. Higher values denote temporary destinations.
const kindQueue, kindTopic = 0, 1

type name struct {
	kind int64
	name string
}

// A messageID is a hash of a message id. Storing the hash instead of the id keeps the memory per
// message small.
type messageID [2]uint64

type entry struct {
	seq int64
	at  location
}

type destination struct {
	name
	messages      map[messageID]entry
	next          int64
	subscriptions map[string]*subscription
	commits       map[location]location // of the messages that transactions have sent; filled only with topicsOnly
	restored      bool                  // some messages have lost their sequence numbers, so the journal gives the order
}

type subscription struct {
	content.Target
	since    location // the location of the latest subscription record
	old      bool     // that record has no field for noLocal
	pending  map[int64]struct{}
	restored map[int64]bool // pending messages that only the journal lists; they may be resends of consumed ones
	dangling int            // pending messages that the index lists and does not store; old versions always list one
}

// An operation adds, updates or removes one message.
type operation struct {
	command      byte
	destination  name
	id           messageID
	subscription string // the key of the acknowledging subscription
	at           location
}

type transaction struct {
	xid        *wire.XATransactionID // nil for a local transaction
	operations []operation
	prepared   location // the prepare record, or 0
}

// A state is the contents of the index, with the journal applied. After a crash, the index may
// already include some records after its checkpoint, so applying a record twice must have the same
// result as applying it once.
type state struct {
	checkpoint   location // the index includes all records up to this location
	firstOpen    location // the first record of a transaction that was open at the checkpoint
	destinations map[name]*destination
	transactions map[string]*transaction // by the encoded id, because the schema of a local id is ambiguous
	seeds        [2]maphash.Seed
	hasJobs      bool // the journal has records of a scheduler
	topicsOnly   bool // the messages of queues are ignored
}

func newState() *state {
	return &state{destinations: map[name]*destination{}, transactions: map[string]*transaction{}, seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}}
}

func (s *state) hash(id []byte) messageID {
	return messageID{maphash.Bytes(s.seeds[0], id), maphash.Bytes(s.seeds[1], id)}
}

// start returns the location of the first record that the replay needs.
func (s *state) start() location {
	if s.firstOpen != 0 {
		return min(s.firstOpen, s.checkpoint)
	}
	return s.checkpoint
}

func (s *state) destination(n name) *destination {
	d := s.destinations[n]
	if d == nil {
		d = &destination{name: n, messages: map[messageID]entry{}, commits: map[location]location{}, subscriptions: map[string]*subscription{}}
		s.destinations[n] = d
	}
	return d
}

func parseName(b []byte) (name, error) {
	var f content.Fields
	if err := f.Parse(b); err != nil || len(f[2].Bytes) == 0 {
		return name{}, cmp.Or(err, errors.New("the record has no destination"))
	}
	return name{f[1].Int, f[2].Text()}, nil
}

// parseXid decodes the XA id of a transaction. It returns nil for a local transaction.
func parseXid(info []byte) *wire.XATransactionID {
	var f content.Fields
	if f.Parse(info) != nil || !f[2].Set || f.Parse(f[2].Bytes) != nil {
		return nil
	}
	return &wire.XATransactionID{FormatID: int32(f[1].Int), BranchQualifier: f[2].Text(), GlobalTransactionID: f[3].Text()}
}

// apply applies a journal record to the state. A record that the index already includes changes no
// destination, and only updates the state of its transaction.
func (s *state) apply(r record) error {
	s.hasJobs = s.hasJobs || r.command == cmdAddJob
	if r.command > cmdRewrittenFile {
		return fmt.Errorf("the command %d is unknown", r.command)
	}
	if r.command == 0 || r.command > cmdSubscription && r.command != cmdUpdate {
		return nil
	}
	var f content.Fields
	err := f.Parse(r.data)
	if err == nil && r.command == cmdUpdate {
		err = f.Parse(f[1].Bytes)
	}
	if err != nil {
		return err
	}
	indexed := s.checkpoint != 0 && (r.at <= s.checkpoint || r.copied)
	switch r.command {
	case cmdAdd, cmdRemove, cmdUpdate:
		return s.applyOperation(r, &f, indexed)
	case cmdPrepare, cmdCommit, cmdRollback:
		s.applyOutcome(r, f[1].Text(), indexed)
		return nil
	}
	n, err := parseName(f[1].Bytes)
	switch {
	case err != nil || indexed:
		return err
	case r.command == cmdRemoveDestination:
		delete(s.destinations, n)
	case f[4].Set:
		return s.destination(n).applySubscription(f[2].Text(), f[4].Bytes, f[3].Int != 0, r.at)
	default:
		d := s.destination(n)
		if delete(d.subscriptions, f[2].Text()); len(d.subscriptions) == 0 {
			delete(s.destinations, n)
		}
	}
	return nil
}

func (s *state) applyOperation(r record, f *content.Fields, indexed bool) error {
	n, err := parseName(f[2].Bytes)
	if err != nil || s.topicsOnly && n.kind != kindTopic {
		return err
	}
	op := operation{command: r.command, destination: n, id: s.hash(javaText(f[3].Bytes)), at: r.at}
	if r.command == cmdRemove {
		op.subscription = f[5].Text()
	}
	if !f[1].Set || r.command == cmdUpdate {
		if !indexed {
			s.execute(op, r.at)
		}
		return nil
	}
	tx := s.transactions[string(f[1].Bytes)]
	if tx == nil {
		tx = &transaction{xid: parseXid(f[1].Bytes)}
		s.transactions[f[1].Text()] = tx
	}
	tx.operations = append(tx.operations, op)
	return nil
}

// javaText converts UTF-8 to the modified UTF-8 of the index.
func javaText(b []byte) []byte {
	if bytes.ContainsFunc(b, func(r rune) bool { return r == 0 || r > 0xffff }) {
		return wire.AppendText(nil, b)[4:]
	}
	return b
}

func (s *state) applyOutcome(r record, id string, indexed bool) {
	tx := s.transactions[id]
	if tx == nil {
		return
	}
	if r.command == cmdPrepare {
		tx.prepared = r.at
		return
	}
	delete(s.transactions, id)
	if r.command == cmdCommit && !indexed {
		for _, op := range tx.operations {
			s.execute(op, r.at)
		}
	}
}

// execute applies op to its destination. now is the journal location at which op takes effect; for
// a transaction, this is the location of the commit.
func (s *state) execute(op operation, now location) {
	if op.command == cmdRemove {
		if d := s.destinations[op.destination]; d != nil {
			d.remove(op)
		}
		return
	}
	d := s.destination(op.destination)
	e, known := d.messages[op.id]
	switch {
	case known && op.command == cmdUpdate:
		d.messages[op.id] = entry{e.seq, op.at}
		return
	case known && e.at != op.at, d.kind == kindTopic && len(d.subscriptions) == 0:
		return
	case !known:
		e = entry{d.next, op.at}
		d.messages[op.id] = e
		d.next++
		if s.topicsOnly && now != op.at {
			d.commits[op.at] = now
		}
	}
	for _, sub := range d.subscriptions {
		if sub.since < now {
			sub.pending[e.seq] = struct{}{}
		}
	}
}

func (d *destination) remove(op operation) {
	e, known := d.messages[op.id]
	if !known {
		return
	}
	if sub := d.subscriptions[op.subscription]; sub != nil {
		delete(sub.pending, e.seq)
	}
	for _, sub := range d.subscriptions {
		if _, needed := sub.pending[e.seq]; needed && op.subscription != "" {
			return
		}
	}
	delete(d.messages, op.id)
	delete(d.commits, e.at)
}

// subscribe adds the durable subscription with the given key and returns it. If the subscription
// exists, subscribe updates its definition and keeps its pending messages.
func (d *destination) subscribe(key string, encoded []byte) (*subscription, error) {
	info, err := content.Command[*wire.SubscriptionInfo](encoded)
	if err != nil {
		return nil, fmt.Errorf("subscription %q: %w", key, err)
	}
	sub := d.subscriptions[key]
	if sub == nil {
		sub = &subscription{pending: map[int64]struct{}{}}
		d.subscriptions[key] = sub
	}
	_, err = wire.Decode(encoded[4:], wire.Options{Version: 11}, wire.Default())
	sub.old = err != nil
	sub.Target = content.Target{Client: info.ClientID, Name: info.SubscriptionName, Topic: d.name.name, Selector: info.Selector, NoLocal: info.NoLocal}
	if info.SubscribedDestination != nil {
		sub.Topic = info.SubscribedDestination.Name
	}
	return sub, nil
}

// applySubscription applies a subscription record. The subscription may already exist, because
// ActiveMQ repeats these records at checkpoints.
func (d *destination) applySubscription(key string, encoded []byte, retroactive bool, at location) error {
	repeated := d.subscriptions[key] != nil
	sub, err := d.subscribe(key, encoded)
	if err != nil {
		return err
	}
	if sub.since = at; retroactive && !repeated {
		for _, other := range d.subscriptions {
			maps.Copy(sub.pending, other.pending)
		}
	}
	return nil
}
