package broker

import (
	"context"
	"iter"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/quorate/quorate/internal/limits"
	"github.com/quorate/quorate/internal/wildcard"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// What is kept beside the messages of queues: the retained message of each topic, and notes of protocols. Both stand in one
// durable subscription that no client can have and no topic feeds. The master knows which of its messages is the latest
// for what, and removes the others; a master of an earlier version leaves them alone.
const shelfName = "shelf"

var shelfOf = store.Subscription{Name: shelfName, Topic: "ActiveMQ.Shelf"}

// The properties that retain a message, and mark a retained one, as in ActiveMQ.
const (
	retain   = "ActiveMQ.Retain"
	retained = "ActiveMQ.Retained"
)

// maxRetained bounds the topics that have a retained message: each costs memory of the master.
const maxRetained = 250_000

// A shelf is the index of what is kept.
type shelf struct {
	r      *reign
	loaded chan struct{} // closed when what earlier masters have left is known

	state     queueState
	selectors selectorCache

	mu       sync.Mutex
	complete bool // likewise
	box      *mailbox
	topics   map[string]*kept            // the latest message of each that was retained
	last     store.Pos                   // of all that came
	older    map[string]int              // how many others the store has that were sent to a topic
	notes    map[string]map[string]*kept // by owner and name
	claims   map[[2]string]chan struct{} // notes on their way into the log with a message; closed when their outcome is known
	underway map[string]*underway        // others, by owner
}

// A kept message is one that the shelf has.
type kept struct {
	pos     store.Pos // zero: only in memory
	expires int64
	topics  []string // that it was sent to
	names   int      // that it is the latest for
	cleared bool     // it says that there is none any more
}

// count counts a retained message that was added (n is 1) or dropped (n is -1). The names of all its topics
// stay in memory until it is dropped.
func (sh *shelf) count(e *kept, n int64) {
	const header = 16 // of a string
	bytes := cap(e.topics) * header
	for _, name := range e.topics {
		bytes += len(name)
	}
	rs := &sh.r.directory.resources
	rs.retained.Add(n)
	rs.retainedNames.Add(n * int64(bytes))
}

func (sh *shelf) init(r *reign) {
	sh.r, sh.loaded = r, make(chan struct{})
	sh.topics, sh.older, sh.notes, sh.claims = map[string]*kept{}, map[string]int{}, map[string]map[string]*kept{}, map[[2]string]chan struct{}{}
	sh.underway = map[string]*underway{}
	sh.state.init(r)
	sh.selectors.init(r)
}

// found takes the queue of the shelf, which is in the store.
func (sh *shelf) found(id store.QueueID) *mailbox {
	box := sh.r.mailbox(message.Destination{Kind: message.Topic, Name: shelfOf.Topic}, id, &shelfOf)
	box.name, box.shelf = subscriptionName(subscriber{"", shelfName}), sh
	policy := *box.policy
	policy.Prioritized = false // the latest has the highest place
	box.policy = &policy
	sh.box = box
	return box
}

// load reads what earlier masters have left.
func (sh *shelf) load() {
	defer close(sh.loaded)
	sh.r.wg.Go(sh.state.run)
	sh.r.wg.Go(sh.selectors.run)
	sh.r.wg.Go(sh.r.pruneDelays)
	if sh.box == nil {
		return
	}
	st := sh.r.cfg.Store
	for after := (store.Pos{}); sh.r.ctx.Err() == nil; {
		list, err := st.Load(sh.box.id, after, 1000, 1<<20)
		if err != nil {
			sh.r.complain(err, "cannot read the retained messages")
		}
		if len(list) == 0 {
			break
		}
		for i := range list {
			m, err := message.DecodeHeader(list[i].Header)
			if err != nil {
				sh.r.complain(err, "cannot read a retained message")
				continue
			}
			if !sh.state.load(m, list[i].Pos) {
				sh.arrived(m, list[i].Pos, list[i].BodySize)
			}
		}
		after = list[len(list)-1].Pos
	}
	sh.mu.Lock()
	defer sh.mu.Unlock()
	sh.complete = true
	var gone []store.Pos
	for name := range sh.topics {
		gone = sh.tidy(name, gone)
	}
	sh.remove(gone)
}

// mailbox returns that of the shelf, made in the log if there is none.
func (sh *shelf) mailbox(ctx context.Context, op string) (*mailbox, error) {
	select {
	case <-sh.loaded:
	case <-ctx.Done():
		return nil, &Error{Kind: KindNotMaster, Op: op, Err: ctx.Err()}
	}
	sh.mu.Lock()
	box := sh.box
	sh.mu.Unlock()
	if box != nil {
		return box, nil
	}
	var b store.Batch
	sub := shelfOf
	b.CreateQueue(store.KindSubscription, subscriptionName(subscriber{"", shelfName}), &sub)
	out, err := sh.r.logged(ctx, op, &b, nil)
	if err != nil {
		return nil, err
	}
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if sh.box == nil {
		sh.found(out.Queue)
	}
	return sh.box, nil
}

// noteOf returns the message that stands for a note.
func noteOf(owner, name string) *message.Message {
	return &message.Message{Destination: message.Destination{Kind: message.TempQueue, Name: owner}, ID: name, Persistent: true}
}

// arrived takes up a message that the store has at a place, in whatever order they are told.
func (sh *shelf) arrived(m *message.Message, p store.Pos, body int) {
	e := &kept{pos: p, expires: m.Expiration, cleared: body == 0}
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if sh.last.Less(p) {
		sh.last = p
	}
	var gone []store.Pos
	if m.Destination.Kind == message.TempQueue {
		e.cleared = false
		gone = take(sh.notesFor(m.Destination.Name, m.ID), m.ID, e, gone)
	} else if all, err := m.Destination.Split(); err == nil {
		for _, d := range all {
			e.topics = append(e.topics, strings.Clone(d.Name)) // the name may be part of a larger buffer
		}
		slices.Sort(e.topics)
		e.topics = slices.Compact(e.topics)
		sh.count(e, 1)
		gone = sh.retain(e, gone)
	}
	sh.remove(gone)
}

// retain makes e the latest message of its topics, where no later one is known. What has to leave the store is added to gone.
func (sh *shelf) retain(e *kept, gone []store.Pos) []store.Pos {
	var idle []*kept // all are known before the first is dropped, which looks at what is older
	for _, name := range e.topics {
		old := sh.topics[name]
		if old != nil && e.pos.Less(old.pos) {
			sh.older[name]++
			continue
		}
		sh.topics[name] = e
		e.names++
		if old != nil {
			sh.older[name]++
			if old.names--; old.names == 0 {
				idle = append(idle, old)
			}
		}
	}
	if e.names == 0 {
		idle = append(idle, e)
	}
	for _, old := range idle {
		gone = sh.drop(old, gone)
	}
	for _, name := range e.topics {
		gone = sh.tidy(name, gone)
	}
	return gone
}

// outdate notes that e is not the latest message of a topic any more.
func (sh *shelf) outdate(e *kept, name string, gone []store.Pos) []store.Pos {
	sh.older[name]++
	if e.names--; e.names == 0 {
		return sh.drop(e, gone)
	}
	return gone
}

// drop has a message leave the store that is the latest of no topic.
func (sh *shelf) drop(e *kept, gone []store.Pos) []store.Pos {
	gone = append(gone, e.pos)
	sh.count(e, -1)
	for _, name := range e.topics {
		if sh.older[name]--; sh.older[name] == 0 {
			delete(sh.older, name)
			gone = sh.tidy(name, gone)
		}
	}
	return gone
}

// tidy forgets a topic that was cleared, unless the store still has an older message that was sent to it and to others:
// without the later one the next master would take that for the latest.
func (sh *shelf) tidy(name string, gone []store.Pos) []store.Pos {
	e := sh.topics[name]
	if e == nil || !e.cleared || !sh.complete || sh.older[name] > 0 {
		return gone
	}
	delete(sh.topics, name)
	return sh.outdate(e, name, gone)
}

// take makes e the latest for a name, unless a later one is known, and returns what has no name any more with the others.
func take(all map[string]*kept, name string, e *kept, gone []store.Pos) []store.Pos {
	old := all[name]
	if old != nil && e.pos.Less(old.pos) {
		if e.names == 0 {
			gone = append(gone, e.pos)
		}
		return gone
	}
	all[name] = e
	e.names++
	if old != nil {
		if old.names--; old.names == 0 && old.pos != (store.Pos{}) {
			gone = append(gone, old.pos)
		}
	}
	return gone
}

// remove has messages leave the store, all or none. What is left because the reign ends is found by the next master.
func (sh *shelf) remove(gone []store.Pos) {
	if len(gone) == 0 {
		return
	}
	var b store.Batch
	for _, p := range gone {
		b.Remove(sh.box.id, p)
	}
	sh.r.cfg.Store.Propose(&b, func(store.Result, error) {})
}

// retains reports whether a message is to be its topic's retained one. JMS has the property as a boolean, STOMP as text.
func retains(m *message.Message) bool {
	if m.Destination.Kind != message.Topic {
		return false
	}
	v, ok := m.Property(retain)
	if !ok {
		return false
	}
	text, _ := v.(string)
	return v == true || strings.EqualFold(text, "true")
}

// shelve adds the shelf to where a message goes that is to be retained.
func (s *sending) shelve(ctx context.Context, op string, r *reign) error {
	box, err := r.shelf.mailbox(ctx, op)
	if err != nil {
		return err
	}
	if err := r.shelf.mayRetain(op, s.msg.Destination.Name); err != nil {
		return err
	}
	s.boxes = append([]*mailbox{box}, s.boxes...)
	s.stored++
	return nil
}

// mayRetain returns an error if a retained message for a topic would exceed a limit. A message that replaces
// or clears another one is always accepted.
func (sh *shelf) mayRetain(op, topic string) error {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	rs := &sh.r.directory.resources
	switch most := rs.quotas.RetainedNameBytes; {
	case sh.topics[topic] != nil:
		return nil
	case len(sh.topics) >= maxRetained:
		return errorf(KindResourceLimit, op, "%d topics have a retained message, which is the limit", maxRetained)
	case rs.retainedNames.Load()+int64(len(topic)) > int64(most):
		return errorf(KindResourceLimit, op, "the names of topics with a retained message have reached the limit of %d bytes, which grows with broker.memory", most)
	}
	return rs.checkMemory(op, limits.RetainedBytes+len(topic))
}

// A Retained message is the latest of its topic that was sent to be kept. It is not to be changed.
type Retained struct {
	*message.Message
	// Recent: it came after Retained was called. Every live subscription to its topic that was there then gets it anyway.
	Recent bool
}

// Retained gives the retained messages of the topics that match a name with or without wildcards and that the user
// may read, in the order of the names; nil if there are none. Each is read from the store when its turn comes.
func (c *Conn) Retained(d message.Destination) iter.Seq2[Retained, error] {
	sh := &c.r.shelf
	select {
	case <-sh.loaded:
	case <-c.ctx.Done():
		return func(yield func(Retained, error) bool) { yield(Retained{}, c.usable("read retained messages")) }
	}
	names, last := sh.topicsOf(d.Name)
	if len(names) == 0 {
		return nil
	}
	return func(yield func(Retained, error) bool) {
		for _, name := range names {
			topic := message.Destination{Kind: message.Topic, Name: name}
			if c.mayRead(topic, false) != nil {
				continue
			}
			m, at, err := sh.read(name)
			if err == nil && m == nil {
				continue
			}
			if m != nil {
				m.Destination = topic
			}
			if !yield(Retained{m, last.Less(at)}, err) || err != nil {
				return
			}
		}
	}
}

// topicsOf returns the topics that have a retained message and match a name, in order, and the last place that was taken.
func (sh *shelf) topicsOf(pattern string) (names []string, last store.Pos) {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if !wildcard.IsPattern(pattern) {
		if sh.topics[pattern] != nil {
			names = []string{pattern}
		}
		return names, sh.last
	}
	for name := range sh.topics {
		if Match(pattern, name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, sh.last
}

// read returns the retained message of a topic and its place, nil if there is none.
func (sh *shelf) read(topic string) (*message.Message, store.Pos, error) {
	for {
		sh.mu.Lock()
		e := sh.topics[topic]
		if e != nil && e.expires != 0 && e.expires <= sh.r.now() {
			if sh.older[topic] == 0 {
				delete(sh.topics, topic)
				sh.remove(sh.outdate(e, topic, nil))
			}
			e = nil
		}
		sh.mu.Unlock()
		if e == nil || e.cleared {
			return nil, store.Pos{}, nil
		}
		st := sh.r.cfg.Store
		list, err := st.Load(sh.box.id, store.Pos{Lane: e.pos.Lane, Seq: e.pos.Seq - 1}, 1, math.MaxInt)
		if err != nil {
			return nil, e.pos, storeError("read a retained message", err)
		}
		if len(list) == 0 || list[0].Pos != e.pos {
			continue // another one has come
		}
		m, err := message.DecodeHeader(list[0].Header)
		if err == nil {
			m.Body, err = st.Body(sh.box.id, &list[0])
		}
		if err != nil {
			return nil, e.pos, &Error{Kind: KindInternal, Op: "read a retained message", Err: err}
		}
		return m, e.pos, nil
	}
}
