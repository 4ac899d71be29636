package master

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
)

// pages returns functions that read one page of each list, and return the length of the list.
func pages(s *Scope, l Listing) map[string]func() int {
	return map[string]func() int{
		"queues":        func() int { _, n := s.DestinationPage(message.Queue, l); return n },
		"topics":        func() int { _, n := s.DestinationPage(message.Topic, l); return n },
		"subscriptions": func() int { _, n := s.DurablePage(l); return n },
		"consumers":     func() int { _, n := s.ConsumerPage(l); return n },
		"connections":   func() int { _, n := s.ConnectionPage(l); return n },
	}
}

// addClients connects clients that each have a queue and a durable subscription to a topic of their own.
func (r *rig) addClients(from, to int) (all []*client) {
	for i := from; i < to; i++ {
		name := fmt.Sprintf("n%02d", i)
		c := r.connect(name)
		c.subscribe(broker.Spec{Destination: queueNamed(name)})
		c.subscribe(broker.Spec{Destination: topicNamed(name), DurableName: "s"})
		all = append(all, c)
	}
	return all
}

func TestListsFollowTheBroker(t *testing.T) {
	r := newRig(t, nil)
	s, clients := &Scope{b: r.b}, r.addClients(0, 12)
	clients[3].c.Close()
	r.must(r.b.Delete(t.Context(), "n03"))
	r.must(r.b.DeleteDurable(t.Context(), "n03", "s"))
	for name, want := range map[string]int{"queues": 11, "topics": 12, "subscriptions": 11, "consumers": 22, "connections": 11} {
		if got := pages(s, Listing{Limit: 1})[name](); got != want {
			t.Errorf("the list of %s has %d items, want %d", name, got, want)
		}
	}
	hasOne := func(texts ...string) bool { return strings.Contains(texts[0], "1") }
	for _, c := range []struct {
		listing Listing
		want    []string
	}{
		{Listing{Offset: 2, Limit: 2}, []string{"n02", "n04"}},
		{Listing{Offset: 10, Limit: 5}, []string{"n11"}},
		{Listing{Offset: 50, Limit: 5}, nil},
		{Listing{Offset: 1, Limit: 5, Matches: hasOne}, []string{"n10", "n11"}},
		{Listing{Offset: 50, Limit: 5, Matches: hasOne}, nil},
	} {
		page, _ := s.DurablePage(c.listing)
		if got := describe(page, func(f Found) string { return f.Stats().Durable.Client }); !slices.Equal(got, c.want) {
			t.Errorf("the page at %d has %v, want %v", c.listing.Offset, got, c.want)
		}
	}
}

func TestSubscribersOfAQueueIncludeItsBrowsers(t *testing.T) {
	r := newRig(t, nil)
	s, c := &Scope{b: r.b}, r.connect("")
	for _, name := range []string{"a.b", "a.>", "other"} {
		c.subscribe(broker.Spec{Destination: queueNamed(name), Browser: true})
	}
	_, browsers := s.SubscribersOf(queueNamed("a.b"))
	if got := describe(browsers, func(c ConsumerStats) string { return c.Spec.Destination.Name }); !slices.Equal(got, []string{"a.b", "a.>"}) {
		t.Errorf("the queue has the subscribers %v, want the two browsers that match it", got)
	}
	c.c.Close()
	if _, left := s.SubscribersOf(queueNamed("a.b")); len(left) > 0 {
		t.Errorf("the queue has %d subscribers after their connection has closed, want none", len(left))
	}
}

type countedItem struct {
	n        int
	compared *int
}

func (c countedItem) Compare(o countedItem) int { *c.compared++; return c.n - o.n }

// A change does not make the next page sort the list.
func TestPageAfterAChangeComparesFewItems(t *testing.T) {
	var c catalog[countedItem]
	var compared int
	for n := range 10_000 {
		c.add(countedItem{2 * n, &compared})
	}
	compared = 0
	c.add(countedItem{9001, &compared})
	if page, total := c.page(Listing{Offset: 4501, Limit: 1}, nil); total != 10_001 || page[0].n != 9001 || compared > 20 {
		t.Errorf("the page has item %d of %d after %d comparisons, want the new one after at most 20", page[0].n, total, compared)
	}
}

// miscountedInFlight returns a mailbox whose count of unacknowledged deliveries differs from those of the consumers, or nil.
func (ms *master) miscountedInFlight() *mailbox {
	held := map[*mailbox]int64{}
	boxes := ms.registry.boxes()
	for _, box := range boxes {
		for _, l := range box.consumers() {
			l.sub.Mu.Lock()
			for d := range l.sub.outstanding() {
				if d.Tx() == nil && d.source == l {
					held[box]++
				}
			}
			l.sub.Mu.Unlock()
		}
		if box.stats.inFlight.Load() != held[box] {
			return box
		}
	}
	return nil
}
