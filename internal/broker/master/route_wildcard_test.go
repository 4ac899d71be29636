package master

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
)

func virtualTopicRules(name, prefix string) Rules {
	return Rules{Virtual: policy.Virtual{Topics: []policy.VirtualTopic{{Name: name, Prefix: prefix}}}}
}

func queuesRead(s *subscription) (names []string) {
	for _, l := range s.currentSources() {
		names = append(names, l.box.name)
	}
	slices.Sort(names)
	return names
}

// A reload is refused until the consumer closes, or the consumer equals one that subscribes afterwards.
func TestReloadLeavesNoConsumerWithOldVirtualTopics(t *testing.T) {
	for _, c := range []struct {
		before, after, consumer, existing string
		refused                           bool
	}{
		{"P.>", "O.>", "C.a.O.>", "", true},
		{"O.>", "P.>", "C.a.O.>", "", true},
		{"P.>", "O.>", "q,C.a.O.eu.>", "", true},
		{"P.>", "O.>", "C.*.O.y", "", true},
		{"P.>", "O.>", "C.a.O.y", "C.a.O.>", true},
		{"O.>", "P.>", "C.a.O.y", "C.a.O.>", true},
		{"P.>", "O.>", ">", "C.a.O.>", true},
		{"O.>", "P.>", ">", "C.a.O.>", true},
		{"P.>", "O.>", ">", "C.a.O.y", false},
		{"O.>", "P.>", ">", "", false},
		{"O.>", "P.>", "C.*.O.y", "", false},
		{"P.>", "O.>", "C.a.>", "", false},
		{"P.>", "O.>", "C.a.O.y", "", false},
		{"O.eu.>", "O.>", "C.a.O.>", "C.a.O.y", false},
		{"P.>", "O.>", "other.>", "C.a.O.>", false},
	} {
		simulate(t, fmt.Sprint(c), func(t *testing.T) {
			r := newRig(t, func(cfg *Config) { cfg.Virtual = virtualTopicRules(c.before, "C.*.").Virtual })
			if c.existing != "" {
				r.b.current().registry.createDestinations([]message.Destination{queueNamed(c.existing)})
			}
			spec, next := broker.Spec{Destination: queueNamed(c.consumer)}, virtualTopicRules(c.after, "C.*.")
			early := r.connect("").subscribe(spec)
			if c.refused {
				wantKind(t, r.b.CheckReload(next), broker.KindInUse)
				wantKind(t, r.b.Reload(next), broker.KindInUse)
				r.must(wait(t, early.Close))
				r.reload(next)
				return
			}
			next.Destinations = []message.Destination{queueNamed("C.a.O.*"), queueNamed("C.a.O.z")}
			r.reload(next)
			if got, want := queuesRead(early), queuesRead(r.connect("").subscribe(spec)); !slices.Equal(got, want) {
				t.Errorf("the consumer reads %q, but a new one reads %q", got, want)
			}
		})
	}
}

func TestReloadGivesAConsumerNoUncheckedAlias(t *testing.T) {
	r, q := newRig(t, withPermissions), queueNamed("t.a.V/secret")
	r.login("root").sends(q, 1, 1)
	r.cfg.Virtual.PathSeparators = "/"
	r.failover()
	r.login("r").subscribe(broker.Spec{Destination: q})
	next := virtualTopicRules("V.>", "t.*.")
	next.Virtual.PathSeparators = "/"
	wantKind(t, r.b.Reload(next), broker.KindInUse)
}

// The permission check for the missing topic waits for the destinations of the first reload.
func TestSubscribeRepeatsItsChecksAfterAReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withPermissions)
		m, a, opened := r.b.current(), r.login("r"), make(chan error, 1)
		first, err := m.reloader.nextRules(Rules{})
		r.must(err)
		first.declared = make(chan struct{})
		r.must(m.reloader.install(first))
		r.login("root").sends(queueNamed("t.full"), 1, 1)
		go func() { opened <- a.trySubscribe(broker.Spec{Destination: queueNamed("t.full,t.a.V.>,topic://t.new")}) }()
		synctest.Wait()
		next := virtualTopicRules("V.>", "t.*.")
		next.Destinations = []message.Destination{topicNamed("t.new")}
		r.reload(next)
		close(first.declared)
		wantKind(t, await(t, opened), broker.KindSecurity)
		if a.nothing(r); len(m.registry.pinned) != 0 {
			t.Errorf("%d subscriptions are still pinned", len(m.registry.pinned))
		}
	})
}
