package master

import (
	"cmp"
	"slices"
	"sync"

	"github.com/quorate/quorate/internal/base/ordered"
	"github.com/quorate/quorate/internal/message"
)

// A catalog keeps objects in the order in which operators list them, so that a page costs only its own items.
// It is safe for concurrent use, and takes no other lock.
type catalog[T ordered.Element[T]] struct {
	mu     sync.Mutex
	list   ordered.List[T]
	loaded []T // not nil during load
}

// load speeds up the filling of a new catalog. Until the caller calls done, it may only add objects. done leaves the
// sorting to a goroutine of wg, for which the users of the catalog wait.
func (c *catalog[T]) load(wg *sync.WaitGroup) (done func()) {
	c.loaded = []T{}
	return func() {
		c.mu.Lock()
		wg.Go(func() {
			defer c.mu.Unlock()
			c.list, c.loaded = *ordered.New(c.loaded), nil
		})
	}
}

func (c *catalog[T]) add(v T) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.loaded != nil {
		c.loaded = append(c.loaded, v)
	} else {
		c.list.Add(v)
	}
}

func (c *catalog[T]) remove(v T) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.list.Delete(v)
}

func (c *catalog[T]) has(v T) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, found := c.list.Find(v)
	return found
}

func (c *catalog[T]) len() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.list.Len()
}

func (c *catalog[T]) all() []T {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.list.Slice()
}

// page returns a part of the items that keep selects, and the number of all those items. A nil keep selects all.
func (c *catalog[T]) page(l Listing, keep func(T) bool) (items []T, total int) {
	if keep != nil {
		return partOf(l, slices.DeleteFunc(c.all(), func(v T) bool { return !keep(v) }))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for v := range c.list.Skip(l.Offset) {
		if len(items) == l.Limit {
			break
		}
		items = append(items, v)
	}
	return items, c.list.Len()
}

// A Listing selects one page of a list. Offset and Limit must not be negative.
type Listing struct {
	Offset, Limit int
	Matches       func(texts ...string) bool // selects an item by its names; nil selects all
}

func (l Listing) matches(texts ...string) bool { return l.Matches == nil || l.Matches(texts...) }

// partOf returns the page of all that l selects, and the length of all.
func partOf[T any](l Listing, all []T) (page []T, total int) {
	from := min(l.Offset, len(all))
	return all[from:][:min(l.Limit, len(all)-from)], len(all)
}

// unlessAll returns keep, or nil if neither the search nor the user's permissions can omit an item.
func unlessAll[T any](s *Scope, l Listing, keep func(T) bool) func(T) bool {
	if s.user == nil && l.Matches == nil {
		return nil
	}
	return keep
}

func describe[T, S any](items []T, stats func(T) S) []S {
	all := make([]S, len(items))
	for i, v := range items {
		all[i] = stats(v)
	}
	return all
}

// DestinationPage lists queues or topics by name. It also returns the length of the whole list, as the other pages do.
func (s *Scope) DestinationPage(kind message.Kind, l Listing) (page []Found, total int) {
	ms := s.b.current()
	if ms == nil {
		return nil, 0
	}
	list := &ms.registry.listed.queues
	if kind == message.Topic {
		list = &ms.registry.listed.topics
	}
	return list.page(l, unlessAll(s, l, func(f Found) bool { return l.matches(f.Destination().Name) && s.sees(f.Destination()) }))
}

// DurablePage lists durable subscriptions by topic. It searches their client ids, names and topics.
func (s *Scope) DurablePage(l Listing) (page []Found, total int) {
	ms := s.b.current()
	if ms == nil {
		return nil, 0
	}
	keep := func(f Found) bool {
		d := f.q.durable
		return !f.q.inBackfill() && l.matches(d.Client, d.Name, d.Topic) && s.sees(f.q.dest)
	}
	if !ms.registry.hasBackfill() {
		keep = unlessAll(s, l, keep)
	}
	return ms.registry.listed.durables.page(l, keep)
}

func (reg *registry) hasBackfill() bool {
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	return len(reg.backfilling) > 0
}

// ConsumerPage lists consumers in the order of Consumers. It searches their connection ids and destinations.
func (s *Scope) ConsumerPage(l Listing) (page []ConsumerStats, total int) {
	ms := s.b.current()
	if ms == nil {
		return nil, 0
	}
	found, total := ms.conns.consumers.page(l, unlessAll(s, l, func(sub *subscription) bool {
		return l.matches(sub.conn.ID(), sub.spec.Destination.String()) && s.sees(sub.spec.Destination)
	}))
	return describe(found, (*subscription).stats), total
}

// ConnectionPage lists connections, the oldest first. It searches their ids, client ids, users, addresses and nodes.
func (s *Scope) ConnectionPage(l Listing) (page []ConnStats, total int) {
	ms := s.b.current()
	if ms == nil {
		return nil, 0
	}
	var keep func(*localConn) bool
	if l.Matches != nil {
		keep = func(c *localConn) bool {
			info := c.Info()
			return l.Matches(info.ID, info.ClientID, info.User, info.Remote, info.Node)
		}
	}
	found, total := ms.conns.all.page(l, keep)
	return describe(found, (*localConn).status), total
}

// Compare orders connections by age.
func (c *localConn) Compare(o *localConn) int { return cmp.Compare(c.id, o.id) }

// Compare orders consumers by their connections, and then by age.
func (s *subscription) Compare(o *subscription) int {
	return cmp.Or(s.conn.Compare(o.conn), cmp.Compare(s.number, o.number))
}

// enlist shows s to operators, until unlist is called.
func (t *connTable) enlist(s *subscription) {
	if t.consumers.add(s); s.spec.Browser {
		t.browsers.add(s)
	}
}

func (t *connTable) unlist(s *subscription) {
	if t.consumers.remove(s); s.spec.Browser {
		t.browsers.remove(s)
	}
}

// addSubscription makes s a consumer of the connection. It reports false if the connection has been closed.
func (c *localConn) addSubscription(s *subscription) bool {
	if c.id != 0 { // operators do not see internal connections
		c.master.conns.enlist(s) // first, because the connection may end s as soon as it has it
	}
	if own(c, &c.mu.subs, s) {
		return true
	}
	c.master.conns.unlist(s)
	return false
}

// removeSubscription undoes addSubscription.
func (c *localConn) removeSubscription(s *subscription) {
	disown(c, &c.mu.subs, s)
	c.master.conns.unlist(s)
}
