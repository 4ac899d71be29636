package master

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
)

// The route cache stays bounded, even if a client sends to very many different comma-separated
// lists of the same few queues.
func TestRoutesAreBounded(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("")
	const length = 255                              // of a queue's name; long names fill the cache with fewer routes
	const fit = maxRoutes / (3 + (13*length+12)/64) // each list has 13 names of two queues
	first, second := strings.Repeat("a", length), strings.Repeat("b", length)
	names := strings.NewReplacer("0", first+",", "1", second+",")
	for i := range fit + 10 {
		name := names.Replace(fmt.Sprintf("%011b1", i)) + first
		if err := a.c.Send(broker.Producer{}, volatileMessage(queueNamed(name), ""), nil, nil); err != nil {
			t.Fatal(err)
		}
	}
	reg := &r.b.current().registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	if n := len(reg.routes.all); n == 0 || n > fit {
		t.Fatalf("%d routes are cached", n)
	}
	sum := 0
	for _, rt := range reg.routes.all {
		sum += rt.weight()
	}
	if sum != reg.routes.weight {
		t.Fatalf("the routes weigh %d, but the cache counts %d", sum, reg.routes.weight)
	}
}

// clique returns n composite queues that all forward to each other.
func clique(n int, selector string) (all []policy.Composite) {
	for i := range n {
		c := policy.Composite{Destination: queueNamed(fmt.Sprint(i))}
		for k := range n {
			if k != i {
				c.Forward = append(c.Forward, policy.Forward{Destination: queueNamed(fmt.Sprint(k)), Selector: selector})
			}
		}
		all = append(all, c)
	}
	return all
}

// When composite destinations forward to each other, the number of forwarding paths is very large.
// The router still visits each destination only once.
func TestCompositesThatForwardToEachOther(t *testing.T) {
	const n = 12
	r := newRig(t, func(c *Config) { c.Virtual.Composites = clique(n, "") })
	a := r.connect("")
	a.sends(queueNamed("0"), 1, 1)
	for i := range n {
		if d := r.depth(queueNamed(fmt.Sprint(i))); d != 1 {
			t.Errorf("queue %d has %d messages, want 1", i, d)
		}
	}
}

// When composite destinations forward to each other through filters, each path has its own
// condition and must be visited separately. The router refuses the send when it reaches
// maxRevisits.
func TestFiltersThatForwardToEachOther(t *testing.T) {
	r := newRig(t, func(c *Config) { c.Virtual.Composites = clique(12, "x = 1") })
	a := r.connect("")
	wantKind(t, a.trySend(persistent(queueNamed("0"), "1"), nil), broker.KindInvalidDestination)
}

// Each delivery of a wide fan-out can need its route, so another destination must not evict it.
func TestWideRouteSharesTheCache(t *testing.T) {
	var reg registry
	reg.cacheRoute(&route{to: queueNamed("before")})
	reg.cacheRoute(&route{to: queueNamed("wide"), targets: make([]target, 2*maxRoutes)})
	reg.cacheRoute(&route{to: queueNamed("after")})
	if len(reg.routes.all) != 3 {
		t.Errorf("the cache has %d of 3 routes", len(reg.routes.all))
	}
}

func TestVirtualSourcesFollowChainsToTopics(t *testing.T) {
	rule := func(from, to message.Destination) policy.Composite {
		return policy.Composite{Destination: from, Forward: []policy.Forward{{Destination: to}}}
	}
	ms := newRig(t, func(c *Config) {
		c.Virtual.Composites = []policy.Composite{
			rule(topicNamed("self"), topicNamed("self,t")), rule(queueNamed("link"), topicNamed("t")), rule(queueNamed("waits"), queueNamed("link")),
			rule(topicNamed("chain"), queueNamed("waits")), rule(topicNamed("other"), queueNamed("q")),
		}
	}).b.current()
	got := ms.rules().virtualSources(topicNamed("t"), func(message.Destination) bool { return true })
	if want := []message.Destination{topicNamed("self"), queueNamed("link"), topicNamed("chain")}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
