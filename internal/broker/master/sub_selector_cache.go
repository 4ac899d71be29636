package master

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/selector"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/store"
)

// SelectorCache configures ActiveMQ's virtualSelectorCacheBrokerPlugin. With the cache, a queue of a
// selector-aware virtual topic also receives the messages that match the selectors of its former consumers.
type SelectorCache struct {
	Enabled         bool
	SingleSelector  bool // a new selector replaces the cached selectors of its queue
	IgnoreWildcards bool // selectors with a wildcard in a LIKE pattern are not cached
}

const (
	maxQueueSelectors = 1000 // selectors of one queue
	// selectorGrace is how long a selector applies after a change of master, after the broker has disconnected one of its
	// consumers, or after a bridge's subscription has closed. It covers an outage of one minute and a bridge's reconnect delay.
	selectorGrace = 2 * time.Minute
)

// A selector is stored as a record of the queueState. The key is "s<text>", and the value is
// selectorCached or selectorActive.
const (
	selectorPrefix = "s"
	selectorCached = "cached" // the selector outlives its consumers
	selectorActive = "active" // a consumer has the selector
)

func isSelectorKey(key string) bool { return strings.HasPrefix(key, selectorPrefix) }

// selectorCache tracks the selectors of the queues of selector-aware virtual topics.
type selectorCache struct {
	master *master
	memory *sharedAccount
	loaded chan struct{} // closed when the selectors of earlier masters are known

	mu      sync.Mutex
	queues  map[store.QueueID]*queueSelectors
	deleted map[store.QueueID]struct{} // see queueDeleted
}

// queueSelectors are the selectors of one queue.
type queueSelectors struct {
	queue    store.QueueID
	byText   map[string]*knownSelector // the empty text matches every message
	bySource map[*source]*knownSelector
	// kept lists the selectors that apply without a consumer, and is nil if no selector is known. Senders read it without a lock.
	kept atomic.Pointer[[]*selector.Selector]
}

type knownSelector struct {
	selector  *selector.Selector
	consumers int
	cached    bool
	graceEnd  time.Time // the selector applies until then even without a consumer; zero outside a selectorGrace
}

func (c *selectorCache) init(ms *master) {
	c.master, c.loaded, c.queues = ms, make(chan struct{}), map[store.QueueID]*queueSelectors{}
	c.memory = ms.memory.open(budget.Objects, neededPart)
}

// run loads the stored selectors and ends each selectorGrace.
func (c *selectorCache) run() {
	c.master.retained.state.awaitLoaded()
	c.load()
	close(c.loaded)
	for wait := selectorGrace; timing.Sleep(c.master.ctx, wait) == nil && !c.master.stopping.Load(); { // the next master needs the selectors
		wait = max(c.endGrace(), time.Second)
	}
}

func (c *selectorCache) load() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, rec := range c.master.retained.state.list(selectorPrefix) {
		text := strings.TrimPrefix(rec.key, selectorPrefix)
		sel, err := selector.Parse(text)
		if err != nil {
			c.master.logFailure(err, "Cannot parse a cached selector; it matches every message")
		}
		k := &knownSelector{selector: sel, cached: rec.value == selectorCached && c.master.cfg.SelectorCache.Enabled}
		if !k.cached {
			k.graceEnd = time.Now().Add(selectorGrace)
		}
		c.ofLocked(rec.queue).byText[text] = k
		c.memory.add(int64(sel.Size()))
	}
	for id, q := range c.queues {
		if _, exists := c.master.cfg.Store.Queue(id); !exists {
			put(&c.deleted, id, struct{}{})
		}
		c.updateLocked(q)
	}
}

// endGrace ends the grace periods that are over, and returns the time until the next one can end.
func (c *selectorCache) endGrace() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	now, next := time.Now(), selectorGrace
	for _, q := range c.queues {
		ended := false
		for _, k := range q.byText {
			if k.graceEnd.After(now) {
				next = min(next, k.graceEnd.Sub(now))
			} else if !k.graceEnd.IsZero() {
				k.graceEnd, ended = time.Time{}, true
			}
		}
		if ended {
			c.updateLocked(q)
		}
	}
	return next
}

func (c *selectorCache) ofLocked(queue store.QueueID) *queueSelectors {
	q := c.queues[queue]
	if q == nil {
		q = &queueSelectors{queue: queue, byText: map[string]*knownSelector{}, bySource: map[*source]*knownSelector{}}
		c.queues[queue] = q
	}
	return q
}

// updateLocked drops the unused selectors of a queue, and publishes and stores the others.
func (c *selectorCache) updateLocked(q *queueSelectors) {
	var kept []*selector.Selector
	for text, k := range q.byText {
		value := selectorActive
		switch {
		case k.cached:
			value, kept = selectorCached, append(kept, k.selector)
		case !k.graceEnd.IsZero():
			kept = append(kept, k.selector)
		case k.consumers == 0:
			value = ""
			delete(q.byText, text)
			c.memory.add(-int64(k.selector.Size()))
		}
		c.master.retained.state.set(q.queue, selectorPrefix+text, value)
	}
	if len(q.byText) == 0 {
		q.kept.Store(nil)
	} else {
		q.kept.Store(&kept)
	}
}

// condition returns the condition under which a queue receives a message of a selector-aware virtual topic.
func (c *selectorCache) condition(box *mailbox) condition {
	c.mu.Lock()
	q := c.ofLocked(box.id)
	c.mu.Unlock()
	return func(m *message.Message, from *localConn) bool {
		if box.selected(m, from) {
			return true
		}
		kept := q.kept.Load()
		if from == c.master.scheduler.c {
			noneCached := kept == nil && c.master.cfg.SelectorCache.Enabled // a stored import can lack the mark
			if _, scheduled := m.Property(propJob); scheduled && (m.Blank&anySelector != 0 || noneCached) {
				return true
			}
		}
		return kept != nil && slices.ContainsFunc(*kept, func(sel *selector.Selector) bool { return selects(sel, m) })
	}
}

// tracks reports whether a mailbox is a queue that a selector-aware virtual topic can feed.
func (c *selectorCache) tracks(box *mailbox) bool {
	return box.dest.Kind == message.Queue && slices.ContainsFunc(c.master.rules().Virtual.Topics, func(v policy.VirtualTopic) bool {
		return v.SelectorAware && v.Feeds(box.name)
	})
}

// consumerAdded records the selector of a new consumer. A migration or an import wants no future messages.
func (c *selectorCache) consumerAdded(l *source) {
	if !c.tracks(l.box) || l.sub.conn.Migrates() {
		return
	}
	cfg, sel := &c.master.cfg.SelectorCache, l.sub.selector
	text := broker.PortableSelector(sel.String())
	if text == "" {
		sel = nil
	}
	// A cached selector keeps its hop filters, or the queue would receive copies that the bridge cannot forward.
	own := broker.WithoutHopFilters(text)
	cache := cfg.Enabled && !(cfg.IgnoreWildcards && hasLikeWildcard(own))
	c.mu.Lock()
	defer c.mu.Unlock()
	if l.box.removed.Load() || l.closed.Load() {
		return
	}
	q := c.ofLocked(l.box.id)
	if q.bySource[l] != nil { // a reload adds the existing consumers again
		return
	}
	// With SingleSelector, the new selector replaces the cached ones, unless it belongs to a
	// wildcard consumer of many queues.
	single := cache && cfg.SingleSelector
	if single && own != "" && l.isNamed() {
		for other, k := range q.byText {
			if k.cached {
				other = broker.WithoutHopFilters(other)
				k.cached = other == "" || other == own
			}
		}
	}
	if q.byText[text] == nil && (len(q.byText) >= maxQueueSelectors || !c.memory.fits(sel.Size())) {
		text, sel = "", nil // the cache is full: match every message instead, because ignoring the selector would lose messages
		if k := q.byText[""]; cache && (k == nil || !k.cached) {
			c.master.cfg.Logger.Warn("The selector cache is full: the queue now receives every message of its virtual topic",
				"queue", l.box.name, "selectors", len(q.byText), "limit", maxQueueSelectors, "bytes", c.memory.bytes.Load(), "limitBytes", c.memory.limit())
		}
	}
	k := q.byText[text]
	if k == nil {
		k = &knownSelector{selector: sel}
		q.byText[text] = k
		c.memory.add(int64(sel.Size()))
	}
	k.consumers++
	k.cached = k.cached || cache
	q.bySource[l] = k
	c.updateLocked(q)
}

// isNamed reports whether the subscription names the source's queue, and does not merely match it.
func (l *source) isNamed() bool {
	all, _ := l.sub.spec.Destination.Split() // Subscribe has reported the error
	return slices.Contains(all, l.box.dest) && !l.sub.conn.virtualTopics().watches(l.box.dest)
}

// consumerRemoved updates the cache after a consumer has closed.
func (c *selectorCache) consumerRemoved(l *source) {
	c.mu.Lock()
	defer c.mu.Unlock()
	q := c.queues[l.box.id]
	if q == nil || q.bySource[l] == nil {
		return
	}
	k := q.bySource[l]
	delete(q.bySource, l)
	k.consumers--
	switch {
	case l.sub.spec.Via != "", l.sub.conn.interrupted(): // the consumers behind a bridge may remain
		k.graceEnd = time.Now().Add(selectorGrace)
	case c.master.cfg.SelectorCache.SingleSelector && l.sub.selector == nil:
		for _, other := range q.byText { // as in ActiveMQ, drop the match-all selector if a real selector is cached
			k.cached = k.cached && (!other.cached || broker.WithoutHopFilters(other.selector.String()) == "")
		}
	}
	c.updateLocked(q)
}

// queueDeleted keeps the selectors of a deleted queue for as long as the bin has its messages. Without
// them, a restored queue would miss new messages until a consumer connects.
func (c *selectorCache) queueDeleted(queue store.QueueID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.master.cfg.Bin.Keep <= 0 {
		c.dropLocked(queue)
	} else if c.queues[queue] != nil {
		put(&c.deleted, queue, struct{}{})
	}
}

// prune drops the selectors of the deleted queues that have no entry in the bin.
func (c *selectorCache) prune() {
	c.mu.Lock()
	unused := maps.Clone(c.deleted)
	c.mu.Unlock()
	if len(unused) == 0 {
		return
	}
	for _, entry := range c.master.cfg.Store.InBin() {
		delete(unused, entry.Binned.Queue)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for queue := range unused {
		c.dropLocked(queue)
	}
}

func (c *selectorCache) dropLocked(queue store.QueueID) {
	if q := c.queues[queue]; q != nil {
		for _, k := range q.byText {
			c.memory.add(-int64(k.selector.Size()))
		}
	}
	delete(c.queues, queue)
	delete(c.deleted, queue)
	c.master.retained.state.clear(queue, selectorPrefix)
}

// restore passes the cached selectors of a deleted queue to its successor, and waits until they are in the log.
func (c *selectorCache) restore(op string, from store.QueueID, to *mailbox) error {
	if from == to.id || !c.master.cfg.SelectorCache.Enabled {
		return nil
	}
	<-c.loaded // also closed when the broker stops
	if !c.move(from, to) {
		return nil
	}
	return c.master.retained.state.sync(op)
}

// move reports whether the deleted queue had selectors to pass on.
func (c *selectorCache) move(from store.QueueID, to *mailbox) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	old := c.queues[from]
	if old == nil || to.removed.Load() {
		return false
	}
	q := c.ofLocked(to.id)
	replaced := c.master.cfg.SelectorCache.SingleSelector && len(q.byText) > 0
	for text, k := range old.byText {
		if !k.cached || replaced {
			continue
		}
		sel := k.selector
		if q.byText[text] == nil && len(q.byText) >= maxQueueSelectors {
			text, sel = "", nil // as in consumerAdded
		}
		if q.byText[text] == nil {
			q.byText[text] = &knownSelector{selector: sel}
			c.memory.add(int64(sel.Size()))
		}
		q.byText[text].cached = true
	}
	c.updateLocked(q)
	c.dropLocked(from)
	return true
}

var likePattern = regexp.MustCompile(`(?i)\bLIKE\s*'((?:[^']|'')*)'(?:\s*ESCAPE\s*'(.)')?`)

// hasLikeWildcard reports whether a selector has a LIKE pattern with an unescaped % or _.
func hasLikeWildcard(text string) bool {
	for _, match := range likePattern.FindAllStringSubmatch(text, -1) {
		escaped := false
		for _, r := range match[1] {
			switch {
			case escaped:
				escaped = false
			case string(r) == match[2]:
				escaped = true
			case r == '%' || r == '_':
				return true
			}
		}
	}
	return false
}

// matchAllSelector is how operators see the selector of a consumer that has none, as in ActiveMQ.
const matchAllSelector = "TRUE"

// describe returns the selectors of a queue as a JSON array for a migration, or "" if no job depends on them.
// matchAllSelector represents an empty cache, which admits every job; see condition. It also replaces selectors that
// are not loaded yet, or that the consumer advisories would not show to the reader.
func (c *selectorCache) describe(d message.Destination, reader *localConn) string {
	box, err := c.master.registry.lookupQueue("list cached selectors", d.Name)
	if err != nil || !c.tracks(box) {
		return ""
	}
	const hidden = `["` + matchAllSelector + `"]`
	select {
	case <-c.loaded:
	default:
		return hidden
	}
	if reader.auth().may(access.Read, advisoryTopic(&Event{Kind: ConsumerAdded, Destination: d})) != nil {
		return hidden
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	texts := []string{}
	if q := c.queues[box.id]; q != nil {
		for text := range q.byText {
			texts = append(texts, cmp.Or(broker.WithoutHopFilters(text), matchAllSelector))
		}
	}
	if len(texts) == 0 && c.master.cfg.SelectorCache.Enabled {
		return hidden
	}
	slices.Sort(texts)
	list, _ := json.Marshal(slices.Compact(texts)) // strings cannot fail
	return string(list)
}

// CachedSelectors returns, in sorted order, the selectors for which a queue of a selector-aware
// virtual topic receives messages even without a consumer.
func (b *Broker) CachedSelectors(ctx context.Context, queue string) ([]string, error) {
	texts := []string{}
	_, err := b.visitSelectors(ctx, "list cached selectors", queue, func(text string, _ *knownSelector) { texts = append(texts, text) })
	slices.Sort(texts)
	return slices.Compact(texts), err
}

// DeleteCachedSelectors deletes one cached selector of a queue, or all of them if text is empty. It
// returns the number of deleted selectors. Connected consumers continue to receive their messages.
func (b *Broker) DeleteCachedSelectors(ctx context.Context, queue, text string) (n int, err error) {
	const op = "delete cached selectors"
	ms, err := b.visitSelectors(ctx, op, queue, func(known string, k *knownSelector) {
		if text == "" || text == known {
			k.cached, k.graceEnd = false, time.Time{}
			n++
		}
	})
	if err != nil {
		return 0, err
	}
	return n, ms.retained.state.sync(op)
}

// visitSelectors calls visit for each cached selector of a queue. visit may change the selector's state.
func (b *Broker) visitSelectors(ctx context.Context, op, queue string, visit func(string, *knownSelector)) (*master, error) {
	ms, box, err := b.lookupQueue(op, queue)
	if err != nil {
		return nil, err
	}
	c := &ms.retained.selectors
	select {
	case <-c.loaded:
	case <-ctx.Done():
		return nil, &broker.Error{Kind: broker.KindNotMaster, Op: op, Err: ctx.Err()}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	q := c.queues[box.id]
	if q == nil {
		return ms, nil
	}
	for text, k := range q.byText {
		if text == "" {
			text = matchAllSelector
		}
		if k.cached || !k.graceEnd.IsZero() {
			visit(text, k)
		}
	}
	c.updateLocked(q)
	return ms, nil
}

// openRecorded is like open. If the consumer's queue belongs to a selector-aware virtual topic, it
// returns only after the consumer's selector is in the log.
func (s *subscription) openRecorded(all []message.Destination) error {
	ms := s.conn.master
	if slices.ContainsFunc(s.conn.virtualTopics(), func(v policy.VirtualTopic) bool { return v.SelectorAware }) {
		<-ms.retained.selectors.loaded
	}
	if err := s.open(all); err != nil {
		return err
	}
	s.Mu.Lock()
	sources := s.sources
	s.Mu.Unlock()
	// The current rules decide, because a reload may have ended before the consumer was attached.
	if !slices.ContainsFunc(sources, func(l *source) bool { return ms.retained.selectors.tracks(l.box) }) {
		return nil
	}
	return ms.retained.state.sync("subscribe")
}
