package master

import (
	"fmt"
	"slices"
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
)

// A new queue or subscription drops the routes that lead to it, and no others.
func TestChangeDropsOnlyAffectedRoutes(t *testing.T) {
	r := newRig(t, func(c *Config) {
		for i := range 20 { // enough for an index
			c.Virtual.Composites = append(c.Virtual.Composites, policy.Composite{
				Destination: queueNamed(fmt.Sprint("composite", i)), Forward: []policy.Forward{{Destination: topicNamed(fmt.Sprint("t.", i))}}})
		}
	})
	a, reg := r.connect("a"), &r.b.current().registry
	all := []message.Destination{queueNamed("q"), queueNamed("composite1"), topicNamed("t.1"), topicNamed("t.2"), topicNamed("*.2"),
		topicNamed("VirtualTopic.A"), topicNamed("VirtualTopic.B")}
	for i, c := range []struct {
		from    message.Destination
		dropped []string
	}{
		{queueNamed("other"), nil},
		{queueNamed("t.1"), nil},
		{topicNamed("q"), nil},
		{queueNamed("Consumer.x.VirtualTopic.A"), []string{"VirtualTopic.A"}},
		{queueNamed("Consumer.x.VirtualTopic.>"), []string{"*.2", "VirtualTopic.A", "VirtualTopic.B"}},
		{topicNamed("*.1"), []string{"composite1", "t.1"}},
		{topicNamed("u.2,VirtualTopic.B"), []string{"*.2", "VirtualTopic.B"}},
	} {
		for _, d := range all {
			a.sends(d, 1, 2) // the first message can create the destination
		}
		spec := broker.Spec{Destination: c.from, Selector: "FALSE"}
		if c.from.Kind == message.Topic {
			spec.DurableName = fmt.Sprint(i)
		}
		a.subscribe(spec)
		for _, d := range all {
			if dropped := reg.cachedRoute(d) == nil; dropped != slices.Contains(c.dropped, d.Name) {
				t.Errorf("after a subscription to %s, the route of %s is dropped: %v", c.from, d, dropped)
			}
		}
	}
}

// A route is built without the lock, so a change can fall between its planning and its caching.
func TestRouteIsCachedUnlessAChangeHasAffectedIt(t *testing.T) {
	r := newRig(t, nil)
	ms, to := r.b.current(), topicNamed("VirtualTopic.A")
	consumer, other := []message.Destination{queueNamed("Consumer.x.VirtualTopic.A")}, []message.Destination{queueNamed("other")}
	for _, c := range []struct {
		name    string
		changes []message.Destination
		cached  bool
	}{
		{"a consumer queue", slices.Concat(other, consumer, other), false},
		{"a subscription", []message.Destination{topicNamed("a,*.A")}, false},
		{"a reload", []message.Destination{{}}, false},
		{"a forgotten change", slices.Concat(consumer, slices.Repeat(other, len(routeCache{}.changes))), false},
		{"another queue", other, true},
	} {
		rt, _, err := ms.router.planRoute("send", to)
		r.must(err)
		ms.registry.mu.Lock()
		for _, d := range c.changes {
			ms.registry.invalidateRoutes(d)
		}
		ms.registry.mu.Unlock()
		if ms.registry.cacheRoute(rt); (ms.registry.cachedRoute(to) != nil) != c.cached {
			t.Errorf("after %s, the route is cached: %v", c.name, !c.cached)
		}
	}
}
