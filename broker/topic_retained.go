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
const retainedStoreName = "shelf"

var retainedSubscription = store.Subscription{Name: retainedStoreName, Topic: "ActiveMQ.Shelf"}

// The properties that retain a message, and mark a retained one, as in ActiveMQ.
const (
	propRetain   = "ActiveMQ.Retain"
	propRetained = "ActiveMQ.Retained"
)

// maxRetained bounds the topics that have a retained message: each costs memory of the master.
const maxRetained = 250_000

// A shelf is the index of what is kept.
type retainedStore struct {
	r      *master
	loaded chan struct{} // closed when what earlier masters have left is known

	state     queueState
	selectors selectorCache

	mu           sync.Mutex
	complete     bool // likewise
	box          *mailbox
	topics       map[string]*retainedEntry            // the latest message of each that was retained
	last         store.Pos                            // of all that came
	older        map[string]int                       // how many others the store has that were sent to a topic
	notes        map[string]map[string]*retainedEntry // by owner and name
	claims       map[[2]string]chan struct{}          // notes on their way into the log with a message; closed when their outcome is known
	pendingNotes map[string]*pendingNotes             // others, by owner
}

// A kept message is one that the shelf has.
type retainedEntry struct {
	pos     store.Pos // zero: only in memory
	expires int64
	topics  []string // that it was sent to
	names   int      // that it is the latest for
	cleared bool     // it says that there is none any more
}

// count counts a retained message that was added (n is 1) or dropped (n is -1). The names of all its topics
// stay in memory until it is dropped.
func (ret *retainedStore) count(e *retainedEntry, n int64) {
	const header = 16 // of a string
	bytes := cap(e.topics) * header
	for _, name := range e.topics {
		bytes += len(name)
	}
	rs := &ret.r.registry.resources
	rs.retained.Add(n)
	rs.retainedNames.Add(n * int64(bytes))
}

func (ret *retainedStore) init(r *master) {
	ret.r, ret.loaded = r, make(chan struct{})
	ret.topics, ret.older, ret.notes, ret.claims = map[string]*retainedEntry{}, map[string]int{}, map[string]map[string]*retainedEntry{}, map[[2]string]chan struct{}{}
	ret.pendingNotes = map[string]*pendingNotes{}
	ret.state.init(r)
	ret.selectors.init(r)
}

// found takes the queue of the shelf, which is in the store.
func (ret *retainedStore) attach(id store.QueueID) *mailbox {
	box := ret.r.mailbox(message.Destination{Kind: message.Topic, Name: retainedSubscription.Topic}, id, &retainedSubscription)
	box.name, box.retained = subscriptionName(subscriber{"", retainedStoreName}), ret
	policy := *box.policy
	policy.Prioritized = false // the latest has the highest place
	box.policy = &policy
	ret.box = box
	return box
}

// load reads what earlier masters have left.
func (ret *retainedStore) load() {
	defer close(ret.loaded)
	ret.r.wg.Go(ret.state.run)
	ret.r.wg.Go(ret.selectors.run)
	ret.r.wg.Go(ret.r.pruneDelays)
	if ret.box == nil {
		return
	}
	st := ret.r.cfg.Store
	for after := (store.Pos{}); ret.r.ctx.Err() == nil; {
		list, err := st.Load(ret.box.id, after, 1000, 1<<20)
		if err != nil {
			ret.r.logFailure(err, "cannot read the retained messages")
		}
		if len(list) == 0 {
			break
		}
		for i := range list {
			m, err := message.DecodeHeader(list[i].Header)
			if err != nil {
				ret.r.logFailure(err, "cannot read a retained message")
				continue
			}
			if !ret.state.load(m, list[i].Pos) {
				ret.arrived(m, list[i].Pos, list[i].BodySize)
			}
		}
		after = list[len(list)-1].Pos
	}
	ret.mu.Lock()
	defer ret.mu.Unlock()
	ret.complete = true
	var obsolete []store.Pos
	for name := range ret.topics {
		obsolete = ret.dropIfCleared(name, obsolete)
	}
	ret.remove(obsolete)
}

// mailbox returns that of the shelf, made in the log if there is none.
func (ret *retainedStore) mailbox(ctx context.Context, op string) (*mailbox, error) {
	select {
	case <-ret.loaded:
	case <-ctx.Done():
		return nil, &Error{Kind: KindNotMaster, Op: op, Err: ctx.Err()}
	}
	ret.mu.Lock()
	box := ret.box
	ret.mu.Unlock()
	if box != nil {
		return box, nil
	}
	var b store.Batch
	sub := retainedSubscription
	b.CreateQueue(store.KindSubscription, subscriptionName(subscriber{"", retainedStoreName}), &sub)
	out, err := ret.r.proposeAndWait(ctx, op, &b, nil)
	if err != nil {
		return nil, err
	}
	ret.mu.Lock()
	defer ret.mu.Unlock()
	if ret.box == nil {
		ret.attach(out.Queue)
	}
	return ret.box, nil
}

// noteOf returns the message that stands for a note.
func noteOf(owner, name string) *message.Message {
	return &message.Message{Destination: message.Destination{Kind: message.TempQueue, Name: owner}, ID: name, Persistent: true}
}

// arrived takes up a message that the store has at a place, in whatever order they are told.
func (ret *retainedStore) arrived(m *message.Message, p store.Pos, body int) {
	e := &retainedEntry{pos: p, expires: m.Expiration, cleared: body == 0}
	ret.mu.Lock()
	defer ret.mu.Unlock()
	if ret.last.Less(p) {
		ret.last = p
	}
	var obsolete []store.Pos
	if m.Destination.Kind == message.TempQueue {
		e.cleared = false
		obsolete = setLatest(ret.notesFor(m.Destination.Name, m.ID), m.ID, e, obsolete)
	} else if all, err := m.Destination.Split(); err == nil {
		for _, d := range all {
			e.topics = append(e.topics, strings.Clone(d.Name)) // the name may be part of a larger buffer
		}
		slices.Sort(e.topics)
		e.topics = slices.Compact(e.topics)
		ret.count(e, 1)
		obsolete = ret.retain(e, obsolete)
	}
	ret.remove(obsolete)
}

// retain makes e the latest message of its topics, where no later one is known. What has to leave the store is added to gone.
func (ret *retainedStore) retain(e *retainedEntry, obsolete []store.Pos) []store.Pos {
	var idle []*retainedEntry // all are known before the first is dropped, which looks at what is older
	for _, name := range e.topics {
		old := ret.topics[name]
		if old != nil && e.pos.Less(old.pos) {
			ret.older[name]++
			continue
		}
		ret.topics[name] = e
		e.names++
		if old != nil {
			ret.older[name]++
			if old.names--; old.names == 0 {
				idle = append(idle, old)
			}
		}
	}
	if e.names == 0 {
		idle = append(idle, e)
	}
	for _, old := range idle {
		obsolete = ret.drop(old, obsolete)
	}
	for _, name := range e.topics {
		obsolete = ret.dropIfCleared(name, obsolete)
	}
	return obsolete
}

// outdate notes that e is not the latest message of a topic any more.
func (ret *retainedStore) outdate(e *retainedEntry, name string, obsolete []store.Pos) []store.Pos {
	ret.older[name]++
	if e.names--; e.names == 0 {
		return ret.drop(e, obsolete)
	}
	return obsolete
}

// drop has a message leave the store that is the latest of no topic.
func (ret *retainedStore) drop(e *retainedEntry, obsolete []store.Pos) []store.Pos {
	obsolete = append(obsolete, e.pos)
	ret.count(e, -1)
	for _, name := range e.topics {
		if ret.older[name]--; ret.older[name] == 0 {
			delete(ret.older, name)
			obsolete = ret.dropIfCleared(name, obsolete)
		}
	}
	return obsolete
}

// tidy forgets a topic that was cleared, unless the store still has an older message that was sent to it and to others:
// without the later one the next master would take that for the latest.
func (ret *retainedStore) dropIfCleared(name string, obsolete []store.Pos) []store.Pos {
	e := ret.topics[name]
	if e == nil || !e.cleared || !ret.complete || ret.older[name] > 0 {
		return obsolete
	}
	delete(ret.topics, name)
	return ret.outdate(e, name, obsolete)
}

// take makes e the latest for a name, unless a later one is known, and returns what has no name any more with the others.
func setLatest(all map[string]*retainedEntry, name string, e *retainedEntry, obsolete []store.Pos) []store.Pos {
	old := all[name]
	if old != nil && e.pos.Less(old.pos) {
		if e.names == 0 {
			obsolete = append(obsolete, e.pos)
		}
		return obsolete
	}
	all[name] = e
	e.names++
	if old != nil {
		if old.names--; old.names == 0 && old.pos != (store.Pos{}) {
			obsolete = append(obsolete, old.pos)
		}
	}
	return obsolete
}

// remove has messages leave the store, all or none. What is left because the reign ends is found by the next master.
func (ret *retainedStore) remove(obsolete []store.Pos) {
	if len(obsolete) == 0 {
		return
	}
	var b store.Batch
	for _, p := range obsolete {
		b.Remove(ret.box.id, p)
	}
	ret.r.cfg.Store.Propose(&b, func(store.Result, error) {})
}

// retains reports whether a message is to be its topic's retained one. JMS has the property as a boolean, STOMP as text.
func retains(m *message.Message) bool {
	if m.Destination.Kind != message.Topic {
		return false
	}
	v, ok := m.Property(propRetain)
	if !ok {
		return false
	}
	text, _ := v.(string)
	return v == true || strings.EqualFold(text, "true")
}

// shelve adds the shelf to where a message goes that is to be retained.
func (s *outgoing) addRetainedTarget(ctx context.Context, op string, r *master) error {
	box, err := r.retained.mailbox(ctx, op)
	if err != nil {
		return err
	}
	if err := r.retained.mayRetain(op, s.msg.Destination.Name); err != nil {
		return err
	}
	s.boxes = append([]*mailbox{box}, s.boxes...)
	s.stored++
	return nil
}

// mayRetain returns an error if a retained message for a topic would exceed a limit. A message that replaces
// or clears another one is always accepted.
func (ret *retainedStore) mayRetain(op, topic string) error {
	ret.mu.Lock()
	defer ret.mu.Unlock()
	rs := &ret.r.registry.resources
	switch maximum := rs.quotas.RetainedNameBytes; {
	case ret.topics[topic] != nil:
		return nil
	case len(ret.topics) >= maxRetained:
		return errorf(KindResourceLimit, op, "%d topics have a retained message, which is the limit", maxRetained)
	case rs.retainedNames.Load()+int64(len(topic)) > int64(maximum):
		return errorf(KindResourceLimit, op, "the names of topics with a retained message have reached the limit of %d bytes, which grows with broker.memory", maximum)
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
	ret := &c.r.retained
	select {
	case <-ret.loaded:
	case <-c.ctx.Done():
		return func(yield func(Retained, error) bool) { yield(Retained{}, c.usable("read retained messages")) }
	}
	names, last := ret.topicsOf(d.Name)
	if len(names) == 0 {
		return nil
	}
	return func(yield func(Retained, error) bool) {
		for _, name := range names {
			topic := message.Destination{Kind: message.Topic, Name: name}
			if c.mayRead(topic, false) != nil {
				continue
			}
			m, at, err := ret.read(name)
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
func (ret *retainedStore) topicsOf(pattern string) (names []string, last store.Pos) {
	ret.mu.Lock()
	defer ret.mu.Unlock()
	if !wildcard.IsPattern(pattern) {
		if ret.topics[pattern] != nil {
			names = []string{pattern}
		}
		return names, ret.last
	}
	for name := range ret.topics {
		if Match(pattern, name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, ret.last
}

// read returns the retained message of a topic and its place, nil if there is none.
func (ret *retainedStore) read(topic string) (*message.Message, store.Pos, error) {
	for {
		ret.mu.Lock()
		e := ret.topics[topic]
		if e != nil && e.expires != 0 && e.expires <= ret.r.now() {
			if ret.older[topic] == 0 {
				delete(ret.topics, topic)
				ret.remove(ret.outdate(e, topic, nil))
			}
			e = nil
		}
		ret.mu.Unlock()
		if e == nil || e.cleared {
			return nil, store.Pos{}, nil
		}
		st := ret.r.cfg.Store
		list, err := st.Load(ret.box.id, store.Pos{Lane: e.pos.Lane, Seq: e.pos.Seq - 1}, 1, math.MaxInt)
		if err != nil {
			return nil, e.pos, storeError("read a retained message", err)
		}
		if len(list) == 0 || list[0].Pos != e.pos {
			continue // another one has come
		}
		m, err := message.DecodeHeader(list[0].Header)
		if err == nil {
			m.Body, err = st.Body(ret.box.id, &list[0])
		}
		if err != nil {
			return nil, e.pos, &Error{Kind: KindInternal, Op: "read a retained message", Err: err}
		}
		return m, e.pos, nil
	}
}
