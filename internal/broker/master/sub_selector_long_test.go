package master

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/storage/store"
)

// padded returns a selector of n bytes that selects the region eu.
func padded(n int) string {
	const text = "region = 'eu'"
	return text + strings.Repeat(" ", n-len(text))
}

func TestLongSelectorOfADurableSubscription(t *testing.T) {
	simulate(t, "failover", func(t *testing.T) {
		r := newRig(t, nil)
		spec := broker.Spec{Destination: topicNamed("t"), DurableName: "d", Selector: padded(store.MaxSelector + 1)}
		a := r.connect("a")
		if _, err := a.c.Subscribe(spec); broker.KindOf(err) != broker.KindResourceLimit {
			t.Errorf("beyond the limit: %v", err)
		}
		spec.Selector = padded(store.MaxSelector)
		a.subscribe(spec)
		r.failover()
		a = r.connect("a")
		a.send(persistent(topicNamed("t"), "1").With("region", "us"), nil)
		a.send(persistent(topicNamed("t"), "2").With("region", "eu"), nil)
		a.subscribe(spec)
		a.expect("2")
	})
}

// The cache must not lose the messages of a selector that is too long to store.
func TestLongSelectorIsCachedAsEverything(t *testing.T) {
	r := cacheRig(t, SelectorCache{Enabled: true})
	r.visit(cachedQueue, padded(store.MaxHeader))
	r.failover()
	r.wantRegions(cachedQueue, "asia", "eu", "us")
}
