package master

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/storage/store"
)

const (
	topHolders = 3           // number of destinations that an error names
	holdersAge = time.Second // how long the list of the largest destinations is cached
)

// A holder is a destination with its share of a limit.
type holder struct {
	name  string
	n     uint64
	bytes bool // n counts bytes instead of messages
}

func (h holder) String() string {
	unit := "messages"
	if h.bytes {
		unit = "bytes"
	}
	return fmt.Sprintf("%s (%d %s)", h.name, h.n, unit)
}

// A holdersCache caches the description of the largest holders of a limit.
type holdersCache struct {
	text string
	at   time.Time
}

// heldBy describes the destinations that use most of a limit. The result is cached for holdersAge,
// so that blocked senders share one scan.
func (u *usage) heldBy(l *limit) string {
	u.mu.Lock()
	h, ok := u.topHolders[l.name]
	u.mu.Unlock()
	if ok && time.Since(h.at) < holdersAge {
		return h.text
	}
	list := largestHolders(l.holders(u.master))
	words := make([]string, len(list))
	for i, h := range list {
		words[i] = h.String()
	}
	h = holdersCache{strings.Join(words, ", "), time.Now()}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.topHolders[l.name] = h
	return h.text
}

// largestHolders returns the topHolders largest holders, in descending order.
func largestHolders(all []holder) []holder {
	all = slices.DeleteFunc(all, func(h holder) bool { return h.n == 0 })
	slices.SortFunc(all, func(a, b holder) int {
		switch {
		case a.n > b.n:
			return -1
		case a.n < b.n:
			return 1
		}
		return strings.Compare(a.name, b.name)
	})
	return all[:min(len(all), topHolders)]
}

// storeHolders returns the store usage of each queue, of each durable subscription, and of the
// scheduled messages.
func storeHolders(ms *master) []holder {
	var all []holder
	for _, q := range ms.cfg.Store.Queues() {
		name := "queue://" + q.Name
		if q.Kind == store.KindSubscription {
			name = durableName(q.Subscription)
		}
		all = append(all, holder{name, q.Bytes, true})
	}
	return append(all, holder{"scheduled messages", ms.cfg.Store.Usage().JobBytes, true})
}

func durableName(s *store.Subscription) string {
	return fmt.Sprintf("the durable subscription %q of client %q", s.Name, s.Client)
}

func (b *mailbox) holderName() string {
	if b.durable != nil {
		return durableName(b.durable)
	}
	return b.dest.String()
}

// volatileHolders returns the number of non-persistent messages of each mailbox.
func volatileHolders(ms *master) []holder {
	return ms.usage.holders(func(c *counters) holder { return holder{n: uint64(max(c.volatile.Load(), 0))} })
}

// spillHolders returns the spilled bytes of each mailbox.
func spillHolders(ms *master) []holder {
	return ms.usage.holders(func(c *counters) holder { return holder{n: uint64(max(c.spilled.Load(), 0)), bytes: true} })
}

// holders applies measure to all mailboxes, including those of non-durable topic subscriptions, and
// returns the non-zero results.
func (u *usage) holders(measure func(*counters) holder) []holder {
	var all []holder
	add := func(b *mailbox, name func() string) {
		if h := measure(&b.stats); h.n > 0 {
			h.name = name()
			all = append(all, h)
		}
	}
	for _, b := range u.master.registry.boxes() {
		add(b, b.holderName)
	}
	for _, c := range u.master.conns.list() {
		for _, s := range c.subscriptions() {
			for _, l := range s.currentSources() {
				if l.box.isTopicSubscriber() {
					add(l.box, func() string { return fmt.Sprintf("a subscription of %s to %s", c.name(), s.spec.Destination) })
				}
			}
		}
	}
	return all
}

// subscriptions returns the subscriptions of a connection.
func (c *localConn) subscriptions() []*subscription {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := make([]*subscription, 0, len(c.mu.subs))
	for s := range c.mu.subs {
		all = append(all, s)
	}
	return all
}

// currentSources returns the sources of a subscription. The caller must not modify the slice.
func (s *subscription) currentSources() []*source {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	return s.sources
}
