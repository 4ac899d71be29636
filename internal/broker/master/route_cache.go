package master

import (
	"iter"
	"slices"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// A routeCache holds routes until a change of the registry affects them. The registry's lock guards it.
type routeCache struct {
	all    map[message.Destination]*route
	weight int    // of all routes
	lastID uint64 // of a route in the indexes

	byQueue, byTopic wildcard.Index[*route] // the routes by their dependencies

	// changes has the names that the latest generations have changed, at the generation modulo its length. A route is built
	// without the lock, so it must be compared with the changes since its beginning. The zero value stands for all names.
	changes [256]message.Destination
}

// dependencies returns the names and patterns of the queues and topics that the route would differ without.
func (rt *route) dependencies() iter.Seq[message.Destination] {
	return func(yield func(message.Destination) bool) {
		for _, pattern := range rt.consumerQueues {
			if !yield(message.Destination{Kind: message.Queue, Name: pattern}) {
				return
			}
		}
		for _, legs := range [...][]leg{rt.legs, rt.passed} {
			for i := range legs {
				if isConsumerQueue := legs[i].box != nil; !isConsumerQueue && !yield(legs[i].to) {
					return
				}
			}
		}
	}
}

// dependsOn reports whether a change in routeCache.changes affects the route.
func (rt *route) dependsOn(changed message.Destination) bool {
	for d := range rt.dependencies() {
		if d.Kind == changed.Kind && wildcard.Overlap(d.Name, changed.Name) {
			return true
		}
	}
	return changed.IsZero()
}

// maxRoutes limits the total weight of the cached routes. The limit is needed because a client can
// combine a few queues into any number of comma-separated names, each with its own route.
const maxRoutes = 50000

// weight returns the size of a route in the cache: one for the route, one for each target, and one
// for each 64 bytes of the destination name. The targets count for at most a quarter of the cache, so
// that a wide fan-out and the other routes do not keep evicting each other.
func (rt *route) weight() int {
	return 1 + min(max(len(rt.legs)+len(rt.passed), len(rt.targets)+len(rt.topics)), maxRoutes/4) + len(rt.to.Name)/64
}

func (c *routeCache) index(kind message.Kind) *wildcard.Index[*route] {
	if kind == message.Queue {
		return &c.byQueue
	}
	return &c.byTopic
}

// add adds or replaces a route. It clears a full cache first.
func (c *routeCache) add(rt *route) {
	if old := c.all[rt.to]; old != nil {
		c.remove(old)
	}
	if c.weight+rt.weight() > maxRoutes {
		c.clear()
	}
	c.lastID++
	rt.id = c.lastID
	put(&c.all, rt.to, rt)
	c.weight += rt.weight()
	for d := range rt.dependencies() {
		c.index(d.Kind).Add(d.Name, rt.id, rt)
	}
}

func (c *routeCache) remove(rt *route) {
	delete(c.all, rt.to)
	c.weight -= rt.weight()
	for d := range rt.dependencies() {
		c.index(d.Kind).Delete(d.Name, rt.id)
	}
}

func (c *routeCache) clear() {
	clear(c.all)
	c.weight, c.byQueue, c.byTopic = 0, wildcard.Index[*route]{}, wildcard.Index[*route]{}
}

// cachedRoute returns the route of a destination, or nil if the cache has none.
func (reg *registry) cachedRoute(to message.Destination) *route {
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	return reg.routes.all[to]
}

// cacheRoute adds a route to the cache, unless a change has affected it since its planning began.
func (reg *registry) cacheRoute(rt *route) {
	if slices.ContainsFunc(rt.legs, func(l leg) bool { return l.to.Kind.IsTemp() }) {
		return // deleting a temporary destination invalidates no route
	}
	reg.mu.Lock()
	defer reg.mu.Unlock()
	changes, now := &reg.routes.changes, reg.generation.Load()
	if now-rt.generation > uint64(len(changes)) {
		return
	}
	for g := now; g > rt.generation; g-- {
		if rt.dependsOn(changes[g%uint64(len(changes))]) {
			return
		}
	}
	reg.routes.add(rt)
}

// invalidateRoutes begins a new generation, and drops the routes that depend on a queue or on topics. The name may be
// a pattern or a list. The zero destination drops all routes. The write lock is held.
func (reg *registry) invalidateRoutes(changed message.Destination) {
	c := &reg.routes
	if reg.master.separators.unconverted(changed.Name) { // it has an alias, or keeps the target of a rule from being converted
		changed = message.Destination{}
	}
	c.changes[reg.generation.Add(1)%uint64(len(c.changes))] = changed
	if changed.IsZero() {
		c.clear()
		return
	}
	for _, rt := range c.index(changed.Kind).Overlapping(changed.Name) {
		c.remove(rt)
	}
}

// invalidateRoutesTo is invalidateRoutes for a queue or a durable subscription.
func (reg *registry) invalidateRoutesTo(b *mailbox) {
	if b.durable == nil {
		reg.invalidateRoutes(b.dest)
	} else {
		reg.invalidateRoutes(message.Destination{Kind: message.Topic, Name: b.durable.Topic})
	}
}
