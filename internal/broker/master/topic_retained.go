package master

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/storage/store"
)

// retainedStoreName is the name of the internal durable subscription that stores the retained
// message of each topic, and the notes (session state) of protocols. No client can open this
// subscription, and no topic feeds it. The master tracks the latest message for each topic or note,
// and removes the older ones.
const retainedStoreName = "shelf"

var retainedSubscription = store.Subscription{Name: retainedStoreName, Topic: "ActiveMQ.Shelf"}

func isRetainedQueue(q *store.QueueInfo) bool {
	return q.Subscription != nil && *q.Subscription == retainedSubscription
}

// maxRetained limits the topics that have a retained message, because each one takes memory on the
// master.
const maxRetained = 250_000

// A retainedStore is the in-memory index of the retained messages and notes.
type retainedStore struct {
	master *master
	loaded chan struct{} // closed when the records of earlier masters are loaded
	failed chan struct{} // closed when a read of those records has failed

	reading sync.WaitGroup // see readStored

	state     queueState
	selectors selectorCache
	keys      keysRecords

	spellings map[string][]string // the retaining topics from before the path separator, by converted name; constant after load

	// publishing is held while a retained message enters the index and reaches its subscribers. It is
	// taken before the registry's lock.
	publishing sync.Mutex
	replays    map[*retainedReplay]struct{} // the running replays; guarded by publishing

	mu           sync.Mutex
	complete     bool // the records of earlier masters are loaded
	box          *mailbox
	topics       map[string]*retainedEntry            // the latest retained message of each topic
	names        wildcard.Index[struct{}]             // the keys of topics
	last         store.Pos                            // highest position of any record
	older        map[string]int                       // for each topic, the number of outdated messages that are still stored
	notes        map[string]map[string]*retainedEntry // by owner and name
	claims       map[[2]string]chan struct{}          // notes that are proposed with a message; closed when the outcome is known
	pendingNotes map[string]*pendingNotes             // other note changes in flight, by owner
}

// A retainedEntry is a retained message or a note in the index.
type retainedEntry struct {
	pos     store.Pos // zero: only in memory
	expires int64
	topics  []string // the topics that the message has reached
	names   int      // number of topics for which it is the latest message
	cleared bool     // the message has no body and clears the retained message
}

func (e *retainedEntry) expired(now int64) bool { return e.expires != 0 && e.expires <= now }

// count counts a retained message that was added (n is 1) or dropped (n is -1). The names of all its topics
// stay in memory until it is dropped.
func (ret *retainedStore) count(e *retainedEntry, n int64) {
	const header = 16 // size of a string header
	bytes := cap(e.topics) * header
	for _, name := range e.topics {
		bytes += len(name)
	}
	ret.master.registry.resources.objects.add(n * int64(limits.RetainedBytes+bytes))
}

func (ret *retainedStore) init(ms *master) {
	ret.master, ret.loaded, ret.failed = ms, make(chan struct{}), make(chan struct{})
	ret.topics, ret.older, ret.notes, ret.claims = map[string]*retainedEntry{}, map[string]int{}, map[string]map[string]*retainedEntry{}, map[[2]string]chan struct{}{}
	ret.pendingNotes = map[string]*pendingNotes{}
	ret.state.init(ms)
	ret.selectors.init(ms)
}

// attach creates the mailbox for the store's queue of retained messages.
func (ret *retainedStore) attach(id store.QueueID) *mailbox {
	box := ret.master.registry.newMailbox(message.Destination{Kind: message.Topic, Name: retainedSubscription.Topic}, id, &retainedSubscription)
	box.name, box.retained = subscriptionName(subscriber{"", retainedStoreName}), ret
	box.prioritized = false // the latest message must have the highest position
	ret.box = box
	return box
}

// readStored begins to read the records that earlier masters have stored, while the registry loads the subscriptions.
func (ret *retainedStore) readStored() {
	if q, ok := ret.master.internalQueue(retainedSubscription); ok {
		ret.attach(q.ID)
		ret.reading.Go(ret.loadRecords)
	}
}

// load completes the work of readStored.
func (ret *retainedStore) load() {
	defer close(ret.loaded)
	ret.master.wg.Go(ret.state.run)
	ret.master.wg.Go(ret.selectors.run)
	ret.master.wg.Go(ret.pruneDelays)
	ret.master.wg.Go(ret.master.branches.pruneEnded)
	ret.reading.Wait()
	if err := ret.reviseSessions(); err != nil {
		ret.master.logFailure(err, "Cannot adapt the MQTT sessions to the restored store")
	}
	ret.mu.Lock()
	defer ret.mu.Unlock()
	ret.complete = true
	var obsolete []store.Pos
	for name := range ret.topics {
		obsolete = ret.dropIfCleared(name, obsolete)
		if ret.master.separators.unconverted(name) {
			converted := ret.master.separators.dottedTopics(name)
			put(&ret.spellings, converted, append(ret.spellings[converted], name))
		}
	}
	ret.remove(obsolete)
	ret.master.wg.Go(ret.expiryLoop)
}

// retainedExpiryPeriod is the time between two scans for expired retained messages.
const retainedExpiryPeriod = time.Minute

// expiryLoop removes the expired messages that no subscriber reads, because they count toward the limits.
func (ret *retainedStore) expiryLoop() {
	for timing.Sleep(ret.master.ctx, retainedExpiryPeriod) == nil {
		var obsolete []store.Pos
		now := ret.master.now()
		ret.mu.Lock()
		for name, e := range ret.topics {
			if e.expired(now) {
				obsolete = ret.dropExpired(name, obsolete)
			}
		}
		ret.remove(obsolete)
		ret.mu.Unlock()
	}
}

// The times for which a planned transfer may run while the notes are unreadable. The master then ends its term and
// loses the non-persistent messages, because the transfer may be waiting for the notes.
const (
	importPatience = 2 * time.Second
	exportPatience = 20 * time.Second // longer than a handover, unless an unforced export is slow
)

// loadRecords indexes the stored records, until the last one or the end of the term.
func (ret *retainedStore) loadRecords() {
	failed := sync.OnceFunc(func() { close(ret.failed) })
	for w := ret.box.walk(); ; {
		list := ret.loadPage(w, failed)
		if len(list) == 0 {
			return
		}
		for i := range list {
			m, err := message.DecodeHeader(list[i].Header)
			if err != nil {
				ret.master.logFailure(err, "Cannot decode a retained message")
				continue
			}
			if !ret.state.load(m, list[i].Pos) {
				ret.arrived(m, list[i].Pos, list[i].BodySize)
			}
		}
	}
}

// loadPage repeats a failed read until the term ends, because routes and permissions depend on the notes.
func (ret *retainedStore) loadPage(w *walk, failed func()) []store.Stored {
	ms := ret.master
	for served := time.Now(); ms.ctx.Err() == nil; {
		list, err := w.page(1000, 1<<20)
		if err == nil {
			return list
		}
		failed()
		ms.logFailure(err, "Cannot read the retained messages")
		if !ms.stopping.Load() && !ms.importing.Load() {
			served = time.Now()
		}
		if ret.giveUp(time.Since(served)) {
			ms.abort(broker.ErrUnknown)
		}
		_ = timing.Sleep(ms.ctx, loadRetry) // the loop checks the context
	}
	return nil
}

// giveUp reports whether the term must end, because a transfer has waited too long for unreadable notes. It then
// also cancels a running import.
func (ret *retainedStore) giveUp(waited time.Duration) bool {
	if ret.master.demoted.Load() {
		return true
	}
	if waited <= importPatience {
		return false
	}
	wasImporting := ret.master.importing.Swap(false)
	return wasImporting || waited > exportPatience
}

var errNotesUnreadable = errors.New("the retained messages and notes are unreadable")

// awaitReadable waits for load, but not for the repetition of a failed read.
func (ret *retainedStore) awaitReadable() error {
	select {
	case <-ret.loaded:
	case <-ret.failed:
	}
	select {
	case <-ret.loaded:
		return ret.master.ctx.Err()
	default:
		return errNotesUnreadable
	}
}

// mailbox returns the mailbox of the retained message store, and creates it in the log if
// necessary.
func (ret *retainedStore) mailbox(ctx context.Context, op string) (*mailbox, error) {
	select {
	case <-ret.loaded:
	case <-ctx.Done():
		return nil, &broker.Error{Kind: broker.KindNotMaster, Op: op, Err: ctx.Err()}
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
	out, err := ret.master.proposeAndWait(ctx, op, &b, nil)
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

// records returns the number of stored retained messages and notes, which no consumer is waiting for.
func (ret *retainedStore) records() uint64 {
	ret.mu.Lock()
	box := ret.box
	ret.mu.Unlock()
	if box == nil {
		return 0
	}
	return box.pending()
}

// noteOf returns the message that represents a note in the store.
func noteOf(owner, name string) *message.Message {
	return &message.Message{Destination: message.Destination{Kind: message.TempQueue, Name: owner}, ID: name, Persistent: true}
}

// arrived adds a message that is stored at p to the index. Messages may arrive in any order.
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
	} else {
		e.topics = retainingTopics(m)
		ret.count(e, 1)
		obsolete = ret.retain(e, obsolete)
	}
	ret.remove(obsolete)
}

// The copies of a message share one header. If the topics that retain the message are not those that its
// sender has named, the header records them in PropRetain, as recordedPrefix and a comma-separated list.
// No sender can forge the record, because the broker removes that property before it retains a message.
const recordedPrefix = "topic://"

// recordedTopics returns the list in the record of m, if m has one.
func recordedTopics(m *message.Message) (list string, ok bool) {
	v, _ := m.Property(broker.PropRetain)
	text, _ := v.(string)
	return strings.CutPrefix(text, recordedPrefix)
}

// withoutRecordedTopics returns m as clients and operators see it.
func withoutRecordedTopics(m *message.Message) *message.Message {
	if m = withoutFed(m); !reachedOnlyNamed(m) { // the mark alone is invisible, and not worth a copy
		m = withoutTopics(m)
	}
	if _, ok := recordedTopics(m); ok {
		return m.Without(broker.PropRetain)
	}
	return m
}

// retainingTopics returns the sorted topics that retain a stored message.
func retainingTopics(m *message.Message) (names []string) {
	if list, ok := recordedTopics(m); ok {
		return strings.Split(strings.Clone(list), ",")
	}
	all, _ := m.Destination.Split() // the router has reported the error
	return topicNames(all)
}

// topicNames returns the sorted names of the topics among some destinations.
func topicNames(all []message.Destination) (names []string) {
	for _, d := range all {
		if d.Kind == message.Topic {
			names = append(names, strings.Clone(d.Name)) // the name may be part of a larger buffer
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// retain makes e the latest message of each of its topics that has no later message. It appends the
// positions of the messages to remove to obsolete.
func (ret *retainedStore) retain(e *retainedEntry, obsolete []store.Pos) []store.Pos {
	var idle []*retainedEntry // collected before the first drop, because drop needs the final counts in older
	for _, name := range e.topics {
		old := ret.topics[name]
		if old != nil && e.pos.Less(old.pos) {
			ret.older[name]++
			continue
		}
		ret.topics[name] = e
		ret.names.Add(name, 0, struct{}{}) // replaces an existing name, so that the index shares the string of e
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

// outdate records that e is no longer the latest message of a topic.
func (ret *retainedStore) outdate(e *retainedEntry, name string, obsolete []store.Pos) []store.Pos {
	ret.older[name]++
	if e.names--; e.names == 0 {
		return ret.drop(e, obsolete)
	}
	return obsolete
}

// drop appends a message that is not the latest of any topic to obsolete.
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

// dropIfCleared removes a topic from the index if its retained message was cleared by a message
// without a body. That empty message must stay stored while the store has an older message that was
// sent to this topic and is still retained for other topics. Otherwise the next master would take
// the older message for this topic's retained message.
func (ret *retainedStore) dropIfCleared(name string, obsolete []store.Pos) []store.Pos {
	e := ret.topics[name]
	mayHideOlder := !ret.complete || ret.older[name] > 0
	if e == nil || !e.cleared || mayHideOlder {
		return obsolete
	}
	delete(ret.topics, name)
	ret.names.Delete(name, 0)
	return ret.outdate(e, name, obsolete)
}

// dropExpired removes a topic whose retained message has expired from the index. The message stays while it
// hides an older one, which may be from before the path separator.
func (ret *retainedStore) dropExpired(name string, obsolete []store.Pos) []store.Pos {
	if ret.older[name] > 0 || slices.ContainsFunc(ret.spellings[name], func(older string) bool { return ret.topics[older] != nil }) {
		return obsolete
	}
	e := ret.topics[name]
	delete(ret.topics, name)
	ret.names.Delete(name, 0)
	return ret.outdate(e, name, obsolete)
}

// setLatest makes e the latest entry for a name, unless a later one exists. It appends the position
// of the entry that is no longer needed to obsolete.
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

// remove deletes messages from the store, in order: a message precedes the empty one that has cleared it. If a
// failover interrupts the removal, the next master repeats it.
func (ret *retainedStore) remove(obsolete []store.Pos) {
	slices.SortFunc(obsolete, func(a, b store.Pos) int { return cmp.Compare(a.Seq, b.Seq) }) // the store then reads each block once
	for part := range slices.Chunk(obsolete, maxBatchOps) {
		var b store.Batch
		for _, p := range part {
			b.Remove(ret.box.id, p)
		}
		ret.master.cfg.Store.Propose(&b, func(store.Result, error) {})
	}
}

// retains reports whether a message asks to become the retained message of its topics. JMS sets the
// property as a boolean, and STOMP as a string. For a queue that leads to no topic, the property is data.
func (ret *retainedStore) retains(m *message.Message) bool {
	if !asksToRetain(m) {
		return false
	}
	if m.Destination.Kind != message.Queue {
		return m.Destination.Kind == message.Topic
	}
	rt, err := ret.master.router.plannedRoute(m.Destination)
	return err == nil && slices.ContainsFunc(rt.toTopics, func(l leg) bool { return l.takes(m) })
}

func asksToRetain(m *message.Message) bool {
	v, _ := m.Property(broker.PropRetain)
	text, _ := v.(string)
	return v == true || strings.EqualFold(text, "true")
}

// checkRetainable refuses a list that begins with a temporary destination. The retained store would take its message
// for the state of an MQTT session, which has such a destination.
func checkRetainable(m *message.Message) error {
	if m.Destination.Kind.IsTemp() && m.Destination.HasKind(message.Topic) && asksToRetain(m) {
		return broker.Errorf(broker.KindInvalidDestination, "send", "%s: the list of a retained message must not begin with a temporary destination", m.Destination)
	}
	return nil
}

// addRetainedTarget adds the retained message store to the targets of a routed message. As in ActiveMQ,
// each topic that the message reaches retains it.
func (s *outgoing) addRetainedTarget(ctx context.Context, op string, ms *master) error {
	reached := make([]message.Destination, len(s.topics))
	for i, t := range s.topics {
		reached[i] = t.topic.dest
	}
	s.msg = withoutRecordedTopics(s.msg) // the record of an earlier route
	topics := topicNames(reached)
	if len(topics) == 0 {
		return nil
	}
	box, err := ms.retained.mailbox(ctx, op)
	if err != nil {
		return err
	}
	if err := ms.retained.mayRetain(op, topics); err != nil {
		return err
	}
	if older := ms.retained.olderSpellings(s.msg, topics); len(older) > 0 {
		topics = topicNames(append(reached, older...))
	}
	if !slices.Equal(topics, retainingTopics(s.msg)) {
		s.msg = s.msg.With(broker.PropRetain, recordedPrefix+strings.Join(topics, ","))
		if n := len(s.msg.AppendHeader(nil)); n > store.MaxHeader {
			return broker.Errorf(broker.KindResourceLimit, op, "the header and the names of the topics that retain the message have %d bytes, and the limit is %d", n, store.MaxHeader)
		}
	}
	s.boxes = append([]*mailbox{box}, s.boxes...)
	s.stored++
	return nil
}

// olderSpellings returns the topics from before the path separator that m clears along with its own, because no send
// reaches them. The index is loaded.
func (ret *retainedStore) olderSpellings(m *message.Message, topics []string) (older []message.Destination) {
	if len(m.Body) > 0 {
		return nil
	}
	for _, topic := range topics {
		for _, name := range ret.spellings[topic] {
			if d := (message.Destination{Kind: message.Topic, Name: name}); ret.position(name) != (store.Pos{}) && ret.master.dotted(d) != d {
				older = append(older, d)
			}
		}
	}
	return older
}

// mayRetain returns an error if a retained message for some topics would exceed a limit. A message that
// replaces or clears the message of one topic, or one for the same topics, is always accepted.
func (ret *retainedStore) mayRetain(op string, topics []string) error {
	ret.mu.Lock()
	defer ret.mu.Unlock()
	if old := ret.topics[topics[0]]; old != nil && (len(topics) == 1 || slices.Equal(old.topics, topics)) {
		return nil
	}
	added, bytes := 0, 0
	for _, name := range topics {
		if bytes += len(name); ret.topics[name] == nil {
			added++
		}
	}
	if len(ret.topics)+added > maxRetained {
		return broker.Errorf(broker.KindResourceLimit, op, "the broker has reached its limit of %d topics with a retained message", maxRetained)
	}
	return ret.master.registry.resources.objects.check(op, limits.RetainedBytes+bytes)
}
