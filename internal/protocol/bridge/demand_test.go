package bridge

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
)

// A scenario feeds consumer events of the target broker into a demand table.
type scenario struct {
	terms Terms
	table table
}

func newScenario(change func(*Terms)) *scenario {
	s := &scenario{terms: Terms{MessageTTL: 1, ConsumerTTL: 1, Conduit: true, Temporary: true}}
	if change != nil {
		change(&s.terms)
	}
	s.table = newTable(&s.terms, "near", "near-id", func(*wire.ConsumerInfo, message.Destination) bool { return true })
	return s
}

// addConsumer adds a consumer. The destination has the form "queue://a selector", or
// "topic://a/=name" for a durable subscriber. The path lists the brokers that the consumer's
// advisory has passed.
func (s *scenario) addConsumer(number int64, dest string, path ...string) {
	name, selector, _ := strings.Cut(dest, " ")
	name, durable, _ := strings.Cut(name, "/=")
	d, err := message.ParseDestination(name)
	if err != nil {
		panic(err)
	}
	to := protocolDestination(d)
	info := &wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: "c", Value: number}, Destination: &to, Selector: selector, SubscriptionName: durable, ClientID: "client"}
	for _, id := range path {
		info.BrokerPath, info.NetworkSubscription = append(info.BrokerPath, &wire.BrokerID{Value: id}), true
	}
	s.table.add(info)
}

func (s *scenario) removeConsumer(number int64) {
	s.table.remove(wire.ConsumerID{ConnectionID: "c", Value: number})
}

// refusePattern records that the source has refused the first demand with a wildcard.
func (s *scenario) refusePattern() {
	s.table.patterns[0].refused = true
	s.table.split(s.table.patterns[0])
}

// wanted returns the active demands as sorted text.
func (s *scenario) wanted() string {
	var all []string
	for d := range s.table.each() {
		if d.wanted() {
			text := destination(d.info.Destination).String()
			if d.info.Selector != "" {
				text += " " + d.info.Selector
			}
			if d.durable() {
				text += "=" + d.info.SubscriptionName
			}
			all = append(all, text)
		}
	}
	slices.Sort(all)
	return strings.Join(all, ", ")
}

func TestDemand(t *testing.T) {
	for name, c := range map[string]struct {
		terms func(*Terms)
		steps func(*scenario)
		want  string
	}{
		"consumers share one":  {steps: func(s *scenario) { s.addConsumer(1, "queue://a"); s.addConsumer(2, "queue://a x=1") }, want: "queue://a"},
		"a queue with a name":  {steps: func(s *scenario) { s.addConsumer(1, "queue://a/=s") }, want: "queue://a"},
		"one consumer remains": {steps: func(s *scenario) { s.addConsumer(1, "queue://a"); s.addConsumer(2, "queue://a"); s.removeConsumer(1) }, want: "queue://a"},
		"distant consumer is announced twice": {terms: func(t *Terms) { t.ConsumerTTL = 2 }, steps: func(s *scenario) {
			s.addConsumer(1, "queue://a", "third")
			s.addConsumer(1, "queue://a", "third")
		}, want: "queue://a"},
		"unshared consumer is announced twice": {terms: func(t *Terms) { t.Conduit = false }, steps: func(s *scenario) {
			s.addConsumer(1, "queue://a")
			s.addConsumer(1, "queue://a")
			s.addConsumer(2, "queue://a")
		}, want: "queue://a, queue://a"},
		"no consumer remains": {steps: func(s *scenario) {
			s.addConsumer(1, "queue://a")
			s.addConsumer(2, "queue://a")
			s.removeConsumer(2)
			s.removeConsumer(1)
		}},
		"wider queue demand is not shared": {steps: func(s *scenario) { s.addConsumer(1, "queue://a.>"); s.addConsumer(2, "queue://a.b") }, want: "queue://a.>, queue://a.b"},
		"wider demand is refused": {steps: func(s *scenario) {
			s.addConsumer(1, "queue://a.>,queue://a.c")
			s.addConsumer(2, "queue://a.b")
			s.refusePattern()
			s.addConsumer(3, "queue://a.d")
		}, want: "queue://a.>, queue://a.b, queue://a.c, queue://a.d"},
		"refused demand ends": {steps: func(s *scenario) {
			s.addConsumer(1, "topic://a.>/=wide")
			s.addConsumer(2, "topic://a.b/=d")
			s.addConsumer(3, "topic://a.c")
			s.refusePattern()
			s.table.removeSubscriber(subscriber{"client", "wide"})
		}, want: "topic://a.b=NC-DS_near_a.b, topic://a.c"},
		"durable demand is refused": {steps: func(s *scenario) {
			s.addConsumer(1, "topic://a.>/=d")
			s.addConsumer(2, "topic://a.>")
			s.refusePattern()
		}, want: "topic://a.>, topic://a.>=NC-DS_near_a.>"},
		"wildcard beyond the lists": {terms: func(t *Terms) { t.Included = append(topics("a.b.>", "a.c", "b.>"), queue("q.*.x")) }, steps: func(s *scenario) {
			s.addConsumer(1, "topic://a.>/=d")
			s.addConsumer(2, "queue://*.eu.>")
		}, want: "topic://a.b.>=NC-DS_near_a.b.>, topic://a.c=NC-DS_near_a.c"},
		"offline bridge has widened its subscription": {terms: func(t *Terms) { t.DynamicOnly, t.ConsumerTTL = true, 2 }, steps: func(s *scenario) {
			stored := func(topic string) *wire.ConsumerInfo {
				return &wire.ConsumerInfo{Destination: &wire.Destination{Kind: wire.TypeTopic, Name: topic}, SubscriptionName: durablePrefix + "near_" + topic}
			}
			s.table.restore(stored("a.b"))
			s.table.list([]*wire.ConsumerInfo{stored("a.>"), stored("b.>")}, "near")
		}, want: "topic://a.>=NC-DS_near_a.>"},
		"refusal keeps a distant consumer": {terms: func(t *Terms) { t.ConsumerTTL, t.ConduitQueue = 2, true }, steps: func(s *scenario) {
			s.addConsumer(1, "queue://a.>")
			s.addConsumer(2, "queue://a.>", "third")
			s.refusePattern()
			s.removeConsumer(1)
		}, want: "queue://a.>"},
		"static wildcard serves ordinary queues": {terms: func(t *Terms) { t.Static = []message.Destination{queue("a.>")} }, steps: func(s *scenario) {
			s.table.ordinary = func(name string, _ bool) bool { return name == "a.ordinary" }
			s.table.addStatic(0, queue("a.>"))
			for i, name := range []string{"a.ordinary", "a.replayed", "a.*"} {
				s.addConsumer(int64(i), "queue://"+name)
			}
		}, want: "queue://a.*, queue://a.>, queue://a.replayed"},
		"reload ends an ordinary queue": {terms: func(t *Terms) { t.Static = []message.Destination{queue("a.>")} }, steps: func(s *scenario) {
			s.table.ordinary = func(string, bool) bool { return true }
			s.table.addStatic(0, queue("a.>"))
			s.addConsumer(1, "queue://a.b")
			s.table.ordinary = nil
			s.table.rejoin()
		}, want: "queue://a.>, queue://a.b"},
		"static demand serves no bridge": {terms: func(t *Terms) {
			t.ConsumerTTL, t.ConduitQueue, t.Static = 2, true, []message.Destination{queue("a")}
		}, steps: func(s *scenario) {
			s.table.addStatic(0, queue("a"))
			s.addConsumer(1, "queue://a", "third")
		}, want: "queue://a, queue://a"},
		"narrower is not shared": {steps: func(s *scenario) { s.addConsumer(1, "queue://a.*"); s.addConsumer(2, "queue://a.>") },
			want: "queue://a.*, queue://a.>"},
		"composite": {steps: func(s *scenario) {
			s.table.foreignTarget = true
			s.addConsumer(1, "queue://a,topic://b,queue://c?consumer.priority=2")
		}, want: "queue://a, queue://c, topic://b"},
		"question mark at Quorate": {steps: func(s *scenario) { s.addConsumer(1, "queue://secret?.*") }, want: "queue://secret?.*"},
		"composite closes":         {steps: func(s *scenario) { s.addConsumer(1, "queue://a,topic://b"); s.removeConsumer(1) }},
		"no conduit":               {terms: func(t *Terms) { t.Conduit = false }, steps: func(s *scenario) { s.addConsumer(1, "queue://a x=1"); s.addConsumer(2, "queue://a") }, want: "queue://a, queue://a x=1"},
		"selectors": {steps: func(s *scenario) {
			for i, selector := range []string{"x=1", "x=2", "x=1"} {
				s.addConsumer(int64(i), "queue://a "+selector)
			}
		}, want: "queue://a x=1, queue://a x=2"},
		"ignored selectors":                   {terms: func(t *Terms) { t.IgnoreSelectors = true }, steps: func(s *scenario) { s.addConsumer(1, "queue://a x=1"); s.addConsumer(2, "queue://a x=2") }, want: "queue://a"},
		"selector that only ActiveMQ applies": {steps: func(s *scenario) { s.table.foreignTarget = true; s.addConsumer(1, "queue://a XPATH '/a'") }, want: "queue://a"},
		"no conduit, topic": {terms: func(t *Terms) { t.Conduit = false }, steps: func(s *scenario) { s.addConsumer(1, "topic://a x=1"); s.addConsumer(2, "topic://a") },
			want: "topic://a"},
		"durable subscriber remains": {steps: func(s *scenario) { s.addConsumer(1, "topic://a/=d"); s.removeConsumer(1) }, want: "topic://a=NC-DS_near_a"},
		"durable demand is shared":   {steps: func(s *scenario) { s.addConsumer(1, "topic://a/=d"); s.addConsumer(2, "topic://a") }, want: "topic://a=NC-DS_near_a"},
		"durable needs its own demand": {steps: func(s *scenario) { s.addConsumer(1, "topic://a"); s.addConsumer(2, "topic://a/=d") },
			want: "topic://a, topic://a=NC-DS_near_a"},
		"durable is deleted": {steps: func(s *scenario) {
			s.addConsumer(1, "topic://a/=d")
			s.table.removeSubscriber(subscriber{"client", "d"})
		}},
		"beyond consumerTTL":   {steps: func(s *scenario) { s.addConsumer(1, "queue://a", "third") }},
		"within consumerTTL":   {terms: func(t *Terms) { t.ConsumerTTL = 2 }, steps: func(s *scenario) { s.addConsumer(1, "queue://a", "third") }, want: "queue://a"},
		"path contains source": {terms: func(t *Terms) { t.ConsumerTTL = -1 }, steps: func(s *scenario) { s.addConsumer(1, "queue://a", "third", "near-id") }},
		"one demand per distant broker": {terms: func(t *Terms) { t.ConsumerTTL = 2 }, steps: func(s *scenario) { s.addConsumer(1, "queue://a", "third"); s.addConsumer(2, "queue://a", "fourth") },
			want: "queue://a, queue://a"},
		"nearer subscriber": {terms: func(t *Terms) { t.ConsumerTTL = 3 }, steps: func(s *scenario) { s.addConsumer(1, "topic://a", "third"); s.addConsumer(2, "topic://a") },
			want: "topic://a, topic://a"},
		"narrower topics share over several hops": {terms: func(t *Terms) { t.ConsumerTTL = 3 }, steps: func(s *scenario) {
			for i, dest := range []string{"queue://a.>", "queue://a.b", "topic://a.>/=wide", "topic://a.b/=narrow", "topic://a.c"} {
				s.addConsumer(int64(i), dest)
			}
		}, want: "queue://a.>, queue://a.b, topic://a.>=NC-DS_near_a.>"},
		"more distant subscriber": {terms: func(t *Terms) { t.ConsumerTTL = 3 }, steps: func(s *scenario) {
			s.addConsumer(1, "topic://a", "third")
			s.addConsumer(2, "topic://a", "fourth", "third")
		}, want: "topic://a"},
		"subscribers at many spokes": {terms: func(t *Terms) { t.ConsumerTTL = 3 }, steps: func(s *scenario) {
			for i := range int64(5) {
				s.addConsumer(i, "topic://a", fmt.Sprint("spoke", i))
			}
		}, want: "topic://a, topic://a"},
		"exclusion covers a part": {terms: func(t *Terms) { t.Excluded = topics("t.*") }, steps: func(s *scenario) { s.addConsumer(1, "topic://t.>") }, want: "topic://t.>"},
		"temporary disabled":      {terms: func(t *Terms) { t.Temporary = false }, steps: func(s *scenario) { s.addConsumer(1, "temp-queue://a") }},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScenario(c.terms)
			c.steps(s)
			if got := s.wanted(); got != c.want {
				t.Errorf("got  %s\nwant %s", got, c.want)
			}
		})
	}
}

// ActiveMQ can announce a durable subscriber without a client id. The demand table removes such a
// subscriber only if a new list of durable subscribers has no entry with the same subscription name
// and topic.
func TestPruneAnonymousSubscribers(t *testing.T) {
	s := newScenario(nil)
	s.table.foreignTarget = true
	announce := func(client, topic string) *wire.ConsumerInfo {
		return &wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: topic}, ClientID: client, SubscriptionName: "s", Destination: &wire.Destination{Kind: wire.TypeTopic, Name: topic}}
	}
	kept, deleted := announce("", "kept"), announce("", "deleted")
	for _, info := range []*wire.ConsumerInfo{kept, deleted, announce("", "newer")} {
		s.table.add(info)
	}
	s.table.prune(map[*wire.ConsumerInfo]bool{kept: true, deleted: true}, []*wire.ConsumerInfo{announce("ann", "kept")})
	if got, want := s.wanted(), "topic://kept=NC-DS_near_kept, topic://newer=NC-DS_near_newer"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestSubscriberBehindActiveMQsCompositeTopicLastsUntilItsDeletion(t *testing.T) {
	var log strings.Builder
	f, s := fakeActiveMQ(t, func(wire.Data) {}), newScenario(nil)
	f.to, f.near.Logger, s.table.foreignTarget = f.from, slog.New(slog.NewTextHandler(&log, nil)), true
	on := func(topic string) *wire.ConsumerInfo {
		return &wire.ConsumerInfo{ConsumerID: new(wire.ConsumerID), ClientID: "ann", SubscriptionName: "s", Destination: &wire.Destination{Kind: wire.TypeTopic, Name: topic}}
	}
	virtual := on("in")
	f.noteVirtual(virtual)
	s.table.add(virtual)
	s.table.remove(*virtual.ConsumerID)
	s.table.prune(map[*wire.ConsumerInfo]bool{virtual: true}, []*wire.ConsumerInfo{on("out")})
	if got := s.wanted(); got != "topic://in=NC-DS_near_in" || !strings.Contains(log.String(), "offline subscriber") {
		t.Errorf("the offline subscriber has the demand %q and the log %q", got, &log)
	}
	if s.table.prune(map[*wire.ConsumerInfo]bool{virtual: true}, nil); s.wanted() != "" {
		t.Errorf("the deleted subscriber has the demand %q", s.wanted())
	}
}

// Two STOMP clients of ActiveMQ can choose the same subscription name, and their advisories have no client ID.
func TestAnonymousSubscribersOutliveAWiderOne(t *testing.T) {
	s := newScenario(nil)
	s.table.foreignTarget = true
	s.addConsumer(1, "topic://t.>/=wide")
	for _, topic := range topics("t.a", "t.b") {
		s.table.add(&wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: topic.Name}, SubscriptionName: "s", Destination: new(protocolDestination(topic))})
	}
	s.table.onDeleted(subscriber{"client", "wide"})
	s.table.evict(s.table.patterns[0])
	if got, want := s.wanted(), "topic://t.a=NC-DS_near_t.a, topic://t.b=NC-DS_near_t.b"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// As in ActiveMQ, excluded destinations take precedence over static ones, and static ones over
// dynamically included ones.
func TestPermits(t *testing.T) {
	s := newScenario(func(t *Terms) {
		t.Excluded = []message.Destination{queue("a.secret"), queue("b")}
		t.Static = []message.Destination{queue("b"), queue("c")}
		t.Included = []message.Destination{queue("a.>")}
	})
	got := ""
	for _, name := range []string{"a.x", "a.secret", "b", "c", "d"} {
		got += fmt.Sprintf("%s %v ", name, s.table.terms.permits(queue(name)))
	}
	if want := "a.x true a.secret false b false c true d false "; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestMigrationQueuesAreNotForwarded(t *testing.T) {
	s := newScenario(func(t *Terms) { t.Static = []message.Destination{queue(">")} })
	for name, want := range map[string]bool{"Quorate.Migration": false, "Quorate.Migration.Imported": false, "Quorate.Migrations": true, "ActiveMQ.Statistics.Broker": false, "activemq.scheduler.management": false} {
		if got := s.table.terms.permits(queue(name)); got != want {
			t.Errorf("permits(%s) = %v, want %v", name, got, want)
		}
	}
}

// A bridge receives the list of durable subscribers twice: at login, and after it subscribes to
// advisories. A subscriber can change its topics in between, so the later list replaces the earlier
// list.
func TestLaterListReplacesEarlierList(t *testing.T) {
	s := newScenario(nil)
	list := func(topics ...string) {
		var all []*wire.ConsumerInfo
		for _, name := range topics {
			all = append(all, &wire.ConsumerInfo{Destination: &wire.Destination{Kind: wire.TypeTopic, Name: name}, ClientID: "ann", SubscriptionName: "ann"})
		}
		s.table.list(all, "near")
	}
	list("old")
	list("a", "b")
	if got := s.wanted(); strings.Contains(got, "old") || !strings.Contains(got, "NC-DS_near_a") || !strings.Contains(got, "NC-DS_near_b") {
		t.Fatalf("wanted: %s", got)
	}
}

// A new subscription waits for an overlapping one that is ending, but not for one that has opened since.
func TestPredecessor(t *testing.T) {
	s := newScenario(nil)
	s.addConsumer(1, "queue://shop.*.orders")
	s.addConsumer(2, "queue://shop.eu.*")
	old, next := s.table.patterns[0], s.table.patterns[1]
	old.phase, old.number = draining, 5
	for awaits, want := range map[int64]*demand{5: old, 4: nil} {
		if next.awaits = awaits; s.table.predecessor(next) != want {
			t.Errorf("waiting for the subscriptions up to %d: the predecessor is not %v", awaits, want)
		}
	}
}

// The entry of staticallyIncludedDestinations is no subscriber, so it does not end the wait for one.
func TestStaticBacklogAwaitsASubscriber(t *testing.T) {
	s := newScenario(func(t *Terms) { t.Static, t.ForceDurable = topics("t"), topics("t") })
	s.table.addStatic(0, s.terms.Static[0])
	d := s.table.changed[0]
	if d.awaiting = true; d.reads() {
		t.Error("the backlog is read without a subscriber")
	}
	if s.addConsumer(1, "topic://t"); !d.reads() {
		t.Error("the backlog is not read for a subscriber")
	}
}

// A subscription with the path of a closed consumer would fetch messages that cannot reach the distant one.
func TestQueueDemandEndsWithItsNearestConsumer(t *testing.T) {
	s := newScenario(func(t *Terms) { t.ConsumerTTL, t.ConduitQueue = 2, true })
	s.addConsumer(1, "queue://q")
	s.addConsumer(2, "queue://q", "third")
	if s.removeConsumer(1); !s.table.changed[0].tooWide() {
		t.Error("the demand stays")
	}
}

func TestOmissions(t *testing.T) {
	for want, terms := range map[string]Terms{
		"":     {Excluded: topics("other"), Included: topics("t.>", "t.a")},
		"-t.x": {Excluded: topics("other", "t.x")},
		"+t.*": {Included: topics("other", "t.*")},
	} {
		if got := terms.omissions(topics("t.>")[0]); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// The target replaces a narrow subscription of its own bridge by a wider one, which the source does not accept.
func TestNarrowerSubscriptionStaysUntilTheWiderOneExists(t *testing.T) {
	for name, end := range map[string]func(s *scenario, wide *demand){
		"accepted": func(s *scenario, wide *demand) { wide.exists = true; s.table.invalidate(wide) },
		"deleted":  func(s *scenario, _ *demand) { s.table.removeSubscriber(subscriber{"client", durablePrefix + "wide"}) },
	} {
		t.Run(name, func(t *testing.T) {
			s := newScenario(func(t *Terms) { t.ConsumerTTL = 2 })
			s.addConsumer(1, "topic://a.b/="+durablePrefix+"narrow", "third")
			narrow := s.table.changed[0]
			narrow.exists = true
			needed := func() bool {
				for i := 0; i < len(s.table.changed); i++ {
					if d := s.table.changed[i]; d.stale {
						s.table.review(d)
					}
				}
				return narrow.needed
			}
			s.addConsumer(2, "topic://a.>/="+durablePrefix+"wide", "third")
			s.refusePattern()
			s.table.removeSubscriber(subscriber{"client", durablePrefix + "narrow"})
			if !needed() {
				t.Error("the narrower subscription is given up while no other stores its messages")
			}
			if end(s, s.table.patterns[0]); needed() {
				t.Error("the narrower subscription stays for ever")
			}
		})
	}
}

// A needless new subscription would let a younger consumer at the source take over, or move message groups.
func TestSharedDemandKeepsItsAge(t *testing.T) {
	for _, c := range []struct{ exclusive, routeFirst, kept bool }{{true, false, true}, {true, true, false}, {false, true, true}} {
		s := newScenario(nil)
		s.table.allExclusive = func(string) bool { return c.exclusive }
		s.addConsumer(1, "queue://a")
		s.addConsumer(2, "queue://other", "near-id")
		if c.routeFirst {
			s.addConsumer(3, "queue://*", "near-id")
		}
		s.addConsumer(4, "queue://a")
		s.addConsumer(5, "queue://a", "near-id")
		s.removeConsumer(1)
		if kept := !s.table.byName[protocolDestination(queue("a"))][0].tooWide(); kept != c.kept {
			t.Errorf("%+v: kept is %v", c, kept)
		}
	}
}
