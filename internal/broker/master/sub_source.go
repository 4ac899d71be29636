package master

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/selector"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// A source connects a subscription to one mailbox from which it consumes. Most subscriptions have
// one source. A subscription to a pattern or a list has several, which share its credit.
type source struct {
	sub      *subscription
	box      *mailbox
	consumer *queue.Consumer
	closed   atomic.Bool // the source has ended, but may still be in lists
	added    bool        // the consumer was added to the machine; only the shard uses it
	replays  bool        // the replay selector applies instead of the normal one; only the shard uses it
	aborted  bool        // see abortAtOverrun; only the shard uses it
	declined *declined   // nil until the consumer declines a message; only the shard uses it

	nearer []*selector.Selector // the replay selectors of the bridges with a shorter route; only the shard uses it
}

// newSource creates a source for a mailbox.
func (s *subscription) newSource(box *mailbox) *source {
	l := &source{sub: s, box: box}
	l.consumer = &queue.Consumer{Value: l, Room: s.room, Resumable: s.conn.relayed()}
	if s.selector != nil && box.durable == nil && !box.isTopicSubscriber() {
		l.consumer.Selector = s.selector.String()
		l.consumer.Match = box.matcher(s.selector)
	}
	l.consumer.Pool = s.pool
	return l
}

// attach starts consuming from a source. It reports false if the subscription has ended or already
// consumes from that mailbox.
func (s *subscription) attach(l *source) bool {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	if s.Closed() {
		return false
	}
	if _, exists := s.boxes[l.box]; exists {
		return false
	}
	if s.boxes == nil {
		s.boxes = map[*mailbox]struct{}{}
	}
	s.boxes[l.box] = struct{}{}
	if s.pool == nil {
		l.consumer.Credit = s.currentPrefetch
	}
	s.sources = append(s.sources, l) // appending is safe, because concurrent readers do not look beyond the length of their slice
	l.box.addConsumer(l)
	l.box.shard.inbox.post(event{kind: evFunc, box: l.box, call: func() {
		l.consumer.Exclusive, l.consumer.Priority = l.rank() // on the shard, so that no reload is missed
		l.box.open().Add(l.consumer)
		l.added = true
		if s.conn.isPermittedMigration() { // it would take a delayed dispatch for an empty queue
			l.box.machine.RestoreStarted()
		}
	}})
	return true
}

// removeSource undoes attach. It reports false if the source was already removed.
func (s *subscription) removeSource(l *source) bool {
	s.Mu.Lock()
	i := slices.Index(s.sources, l)
	if i >= 0 {
		s.sources = slices.Delete(slices.Clone(s.sources), i, i+1)
		delete(s.boxes, l.box)
	}
	s.Mu.Unlock()
	if i >= 0 {
		l.detach(queue.Seen)
	}
	return i >= 0
}

// queueDeleted handles the deletion of the source's queue. Only two kinds of subscription can have
// a source on a deleted queue. A wildcard subscription drops the source. A subscription that
// attached during the deletion creates the queue again and attaches to it, or loses its connection.
// The shard calls queueDeleted.
func (l *source) queueDeleted() {
	s, ms := l.sub, l.sub.conn.master
	if !s.removeSource(l) {
		return // the subscription has ended, or is looking up the queue itself
	}
	ms.registry.mu.RLock()
	watches := s.watching(l.box.dest)
	ms.registry.mu.RUnlock()
	if watches || !l.isNamed() { // after a reload, a pattern may no longer see the deleted queue
		return
	}
	ms.wg.Go(func() {
		if err := s.takeFrom(l.box.dest); err != nil && s.conn.Ctx.Err() == nil && !ms.handover.sealed.Load() && !s.isClosed() {
			ms.logFailure(err, "A consumer receives no messages: its queue was deleted and cannot be created again", "queue", l.box.name, "client", s.conn.name())
			s.conn.Fail(err)
		}
	})
}

// detach permanently removes a source from its mailbox. why determines how its outstanding messages
// are returned.
func (l *source) detach(why queue.Reason) {
	box := l.box
	if box.isTopicSubscriber() {
		box.shard.inbox.post(event{kind: evFunc, call: func() { box.shard.forget(box, ledger.SubscriberClosed) }})
		return
	}
	box.lastUse.use(l.sub.conn.master.now())
	box.removeConsumer(l)
	box.shard.inbox.post(event{kind: evFunc, box: box, call: func() {
		if box.machine != nil {
			box.machine.Leave(l.consumer, why)
			box.shard.releaseHeld(box)
		}
	}})
	// The shard handles the event above before the next consumer's attach event, so the
	// subscription can be released to that consumer at once.
	if c := l.sub.conn; box.release(c.interrupted()) {
		c.master.deleteShared(box)
	}
}

// reopened restarts dispatch to all subscriptions of the connection, because its write budget has
// space again.
func (c *localConn) reopened() {
	c.opened.Add(1)
	for _, s := range c.subscriptions() {
		s.reopened()
	}
}

func (s *subscription) reopened() {
	if s.pool != nil {
		s.pool.Reopened()
		return
	}
	s.Mu.Lock()
	sources := s.sources
	s.Mu.Unlock()
	for _, l := range sources {
		l.box.shard.inbox.post(event{kind: evFunc, box: l.box, call: func() {
			if l.box.machine != nil {
				l.box.machine.Wake(l.consumer)
			}
		}})
	}
	if s.browser != nil {
		s.browser.post(func() {})
	}
}

// creditGranted restarts dispatch from a mailbox whose consumer has received a credit from its
// pool.
func creditGranted(c *queue.Consumer) {
	box := c.Value.(*source).box
	box.shard.inbox.post(event{kind: evFunc, box: box, call: func() {}}) // the following dispatch uses the credit
}

// watchers holds the wildcard subscriptions by the literal prefix of their pattern, so that a new
// destination is compared only with patterns that can match. The registry's lock guards it.
type watchers map[string]map[*subscription]struct{}

// watchKey returns the prefix under which a subscription is listed.
func (s *subscription) watchKey() string {
	if len(s.pattern) != 1 {
		return ""
	}
	return wildcard.Prefix(s.pattern[0].Name)
}

func (w watchers) add(s *subscription) {
	key := s.watchKey()
	if w[key] == nil {
		w[key] = map[*subscription]struct{}{}
	}
	w[key][s] = struct{}{}
}

func (w watchers) remove(s *subscription) {
	key := s.watchKey()
	if delete(w[key], s); len(w[key]) == 0 {
		delete(w, key)
	}
}

// candidates returns the subscriptions whose pattern may match a name, each one once.
func (w watchers) candidates(name string) iter.Seq[*subscription] {
	return func(yield func(*subscription) bool) {
		if hasWildcard(name) && !strings.HasPrefix(name, broker.AdvisoryPrefix) {
			for _, list := range w {
				for s := range list {
					if !yield(s) {
						return
					}
				}
			}
			return
		}
		for i := 0; i <= len(name) && len(w) > 0; i++ {
			if i > 0 && i < len(name) && name[i] != '.' {
				continue
			}
			for s := range w[name[:i]] {
				if !yield(s) {
					return
				}
			}
		}
	}
}

// withSingleTail applies wildcard.SingleTail to each part of d. It must precede the permission check.
func withSingleTail(d message.Destination) message.Destination {
	if d.Kind.IsTemp() || !strings.Contains(d.Name, ">.>") {
		return d
	}
	all, err := d.Split()
	if err != nil {
		return d // the request reports the error
	}
	for i := range all {
		all[i].Name = wildcard.SingleTail(all[i].Name)
	}
	return broker.Rejoin(all)
}

func (s *subscription) SetNoLocal(on bool) {
	box := s.storedMailbox()
	if box == nil {
		return
	}
	var differs bool
	if box.durable != nil {
		changed := on != box.durable.NoLocal
		differs = box.noLocalChanged.Swap(changed) != changed
	} else {
		var client *string
		if on {
			client = new(string)
			*client = s.conn.Info().ClientID
		}
		differs = (box.omitsClient.Swap(client) != nil) != on
	}
	if differs {
		reg := &s.conn.master.registry
		reg.mu.Lock()
		reg.generation.Add(1) // cached routes depend on the setting
		reg.mu.Unlock()
	}
}

// restoreNoLocal applies the options of an MQTT session whose client has not yet connected to this master.
func (ms *master) restoreNoLocal(ctx context.Context, client string) {
	select {
	case <-ms.retained.loaded:
	case <-ctx.Done():
		return
	}
	ms.retained.mu.Lock()
	stored := session.Parse(slices.Collect(maps.Keys(ms.retained.notes[client])))
	ms.retained.mu.Unlock()
	reg := &ms.registry
	reg.mu.Lock()
	defer reg.mu.Unlock()
	for _, box := range reg.clients[client] {
		_, filter, _ := strings.Cut(box.durable.Name, ":")
		if s, ok := stored.Subscriptions[session.UnescapeCommas(filter)]; ok && session.IsSubscription(box.durable.Name) && s.NoLocal != box.noLocal() {
			box.noLocalChanged.Store(s.NoLocal != box.durable.NoLocal)
			reg.generation.Add(1)
		}
	}
	for name := range reg.queueNames.withPrefix(session.QueuePrefix(client)) {
		if !session.IsQueueOf(name, client) {
			continue
		}
		_, topic, _ := strings.Cut(strings.TrimPrefix(name, session.QueuePrefix(client)), ".VirtualTopic.")
		if stored.Subscriptions[session.UnescapeCommas(session.SwapSeparators(topic))].NoLocal && reg.queues[name].omitsClient.Swap(&client) == nil {
			reg.generation.Add(1)
		}
	}
}

// fromOthers is the condition of a queue or durable subscription that omits the messages of one client.
func (b *mailbox) fromOthers(_ *message.Message, from *localConn) bool {
	client := b.omitsClient.Load()
	if b.durable != nil && b.noLocal() {
		client = &b.durable.Client
	}
	return client == nil || from == nil || *client != from.localClient()
}

// noLocal reports whether a durable subscription leaves out the messages of its own client.
func (b *mailbox) noLocal() bool { return b.durable.NoLocal != b.noLocalChanged.Load() }

// maxDeclined is the number of declined messages that a source remembers individually.
const maxDeclined = 10_000

// declined records which messages of one mailbox a consumer has declined because they are too large
// for its client. It needs a mutex because the shard's goroutine and the shard's loader both use
// it.
type declined struct {
	mu       sync.Mutex
	places   map[queue.Place]struct{} // nil after maxDeclined messages; any message at least as large as smallest then counts as declined
	smallest int                      // Message.Size of the smallest declined message
}

func (x *declined) add(p queue.Place, size int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.smallest = min(x.smallest, size)
	if len(x.places) >= maxDeclined {
		x.places = nil
	} else if x.places != nil {
		x.places[p] = struct{}{}
	}
}

func (x *declined) has(e *queue.Entry) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.places == nil {
		m := e.Value.(*message.Message)
		return m.Size()-len(m.Body)+max(len(m.Body), e.Missing) >= x.smallest
	}
	_, found := x.places[e.Place]
	return found
}

func (s *subscription) Decline(declined *broker.Delivery, cause string) {
	d := deliveryOf(declined)
	l := d.source
	if l == nil || l.box.isTopicSubscriber() {
		s.Settle(d.ID, d.ID, broker.Outcome{Skipped: true, Cause: cause}, nil, nil)
		return
	}
	if l.box.ofBridge() && d.Destination.Composite() && !s.conn.isTool() { // no other consumer will forward it
		s.Settle(d.ID, d.ID, broker.Outcome{Result: broker.Poisoned, Cause: "the bridge cannot forward the message with the list of its topics: " + cause}, nil, nil)
		return
	}
	l.box.shard.inbox.post(event{kind: evFunc, box: l.box, call: func() { l.decline(d.entry) }})
	s.Settle(d.ID, d.ID, broker.Outcome{Result: broker.Unread}, nil, nil)
}

// decline excludes a message from the selection of the source's consumer. The shard calls it.
func (l *source) decline(e *queue.Entry) {
	if l.box.machine == nil {
		return
	}
	if l.declined == nil {
		l.declined = &declined{places: map[queue.Place]struct{}{}, smallest: math.MaxInt}
	}
	// Consumers with the same selector text share a view of the queue. This consumer now selects different
	// messages than the others, so it needs a unique text. The start or end of a replay replaces that text.
	if text := fmt.Sprintf("\x00%d %d", l.sub.conn.id, l.sub.number); l.consumer.Selector != text {
		x, selects := l.declined, l.consumer.Match
		l.box.machine.Narrow(l.consumer, text, func(e *queue.Entry) bool { return !x.has(e) && (selects == nil || selects(e)) })
	}
	l.declined.add(e.Place, e.Size)
}
