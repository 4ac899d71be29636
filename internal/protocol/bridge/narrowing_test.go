package bridge

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/quorate/quorate/client"
	wire "github.com/quorate/quorate/internal/codec/openwire"
)

func TestCutOff(t *testing.T) {
	stored := []Durable{{Name: "NC-DS_near_t.>", Topic: "t.>"}, {Name: "ann", Topic: "local,other"}}
	type changes = []func(*Terms)
	to := func(address string, change ...func(*Terms)) Connector {
		return connector(&testBroker{address: address}, append(changes{twoHops}, change...)...)
	}
	exclude := func(names ...string) func(*Terms) { return func(t *Terms) { t.Excluded = topics(names...) } }
	include := func(names ...string) func(*Terms) { return func(t *Terms) { t.Included = topics(names...) } }
	hops := func(n int) func(*Terms) { return func(t *Terms) { t.MessageTTL = n } }
	renamed := func(t *Terms) { t.Name = "renamed" }
	forced := func(t *Terms) { t.Included, t.ForceDurable = topics("f"), topics("f") }
	check := func(name, want string, old Connector, next ...Connector) {
		t.Helper()
		if got := strings.Join(old.CutOff(next, stored), " "); got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
		if got := old.CutOff([]Connector{old}, stored); got != nil {
			t.Errorf("%s: the unchanged connector cuts off %q", name, got)
		}
	}
	check("lower messageTTL", "t.>", to("a"), to("a", hops(1)))
	check("first messageTTL", "t.>", to("a", hops(-1)), to("a", hops(9)))
	check("no messageTTL", "", to("a"), to("a", hops(-1)))
	check("lower consumerTTL", "t.>", to("a"), to("a", func(t *Terms) { t.ConsumerTTL = 1 }))
	check("excluded part", "t.>", to("a"), to("a", exclude("t.x")))
	check("excluded whole", "t.>", to("a"), to("a", exclude(">")))
	check("unrelated exclusion", "", to("a"), to("a", exclude("local")))
	check("smaller exclusion", "", to("a", exclude("t.x.>")), to("a", exclude("t.x.y")))
	check("repeated tail", "", to("a", include("t.x"), exclude("t.>.>")), to("a"))
	check("narrower inclusion", "t.>", to("a", include("t.>")), to("a", include("t.*")))
	check("wider inclusion", "", to("a", include("t.*")), to("a", include("t.>")))
	check("removed inclusion", "t.b", to("a", include("t.a", "t.b")), to("a", include("t.a")))
	check("moved inclusion", "", to("a", include("t.a", "t.b")), to("a", include("t.a")), to("a", include("t.b"), renamed))
	check("inclusion for another broker", "t.b", to("a", include("t.a", "t.b")), to("a", include("t.a")), to("b", include("t.b"), renamed))
	check("one hop", "", to("a", hops(1)), to("a", hops(1), exclude("t.x")))
	check("removed", "t.>", to("a"))
	check("renamed", "t.>", to("a"), to("a", renamed, hops(1)))
	check("renamed and moved", "t.>", to("a"), to("b", renamed, hops(1)))
	check("only renamed", "", to("a"), to("a", renamed))
	check("only moved", "t.>", to("a"), to("b"))
	check("removed broker", "t.>", Connector{to("a").Terms, append(to("a").Brokers, to("b").Brokers...)}, to("a"))
	check("shorter than its sibling", "t.>", to("a"), to("a", hops(1)), to("a", renamed))
	check("shorter sibling", "", to("a"), to("a", renamed, hops(1)), to("a"))
	static := func(t *Terms) { t.StaticOnly, t.Static = true, topics("t.>") }
	check("static", "t.>", to("a"), to("a", static))
	check("static and durable", "", to("a"), to("a", static, func(t *Terms) { t.ForceDurable = t.Static }))
	check("no longer static", "", to("a", static), to("a"))
	always := func(t *Terms) { t.Static, t.ForceDurable = topics("t.>"), topics("t.>") }
	check("no virtual demand", "t.>", to("a", virtualDemand), to("a"))
	check("virtual demand at a sibling", "t.>", to("a", virtualDemand), to("a"), to("a", renamed, virtualDemand))
	check("no inward virtual demand", "> local other t.>", to("a", duplex, virtualDemand), to("a", duplex))
	check("static instead of virtual demand", "", to("a", virtualDemand), to("a", always))
	check("dynamic instead of static", "t.>", to("a", always), to("a", always, func(t *Terms) { t.Included, t.Static = t.Static, nil }))
	check("duplex", "other", to("a", duplex), to("a", duplex, exclude("other")))
	check("no longer duplex", "local other t.>", to("a", duplex), to("a"))
	check("forceDurable", "f", to("a", duplex, forced), to("a", duplex, forced, hops(1)))
}

func TestNarrowedRelayWarns(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		sub := l.target.resume("ann", "t")
		for i, hops := range []int{2, 2, 3, 1} {
			var log strings.Builder
			l.owner().network.near.Logger = slog.New(slog.NewTextHandler(&log, nil))
			l.up(func(t *Terms) { t.MessageTTL = hops })
			mark := map[int]string{2: "_@h2_", 3: "_@h3_"}[hops]
			l.source.await("the subscription", func() bool {
				all := l.source.durables()
				return len(all) == 1 && strings.Contains(all[0].Name, mark)
			})
			l.source.sendNames("t")
			l.target.receive(sub, "t")
			l.down()
			if warned := strings.Contains(log.String(), "backlog of an earlier broker"); warned != (hops == 1) {
				t.Errorf("connection %d logs:\n%s", i, &log)
			}
		}
	})
}

func TestRelayThatBecomesStaticWarns(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		sub := l.target.resume("ann", "t")
		l.up(twoHops)
		l.source.await("the subscription", func() bool { return len(l.source.durables()) == 1 })
		l.down()
		var log strings.Builder
		l.owner().network.near.Logger = slog.New(slog.NewTextHandler(&log, nil))
		l.source.sendNames("t")
		l.up(twoHops, func(t *Terms) { t.StaticOnly, t.Static = true, topics("t") })
		l.target.receive(sub, "t")
		if l.down(); !strings.Contains(log.String(), "backlog of an earlier broker") {
			t.Errorf("the bridge logs:\n%s", &log)
		}
	})
}

func TestRelayWithALowerConsumerTTLWarns(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		l.target.subscribe(nextClient, "t", wire.ConsumerInfo{SubscriptionName: nextName})
		l.up(twoHops)
		l.source.awaitBridgeTopics("t")
		l.down()
		var log strings.Builder
		l.owner().network.near.Logger = slog.New(slog.NewTextHandler(&log, nil))
		l.up(twoHops, func(t *Terms) { t.ConsumerTTL = 1 })
		l.source.awaitBridgeTopics()
		if l.down(); !strings.Contains(log.String(), "backlog of an earlier broker") {
			t.Errorf("the bridge logs:\n%s", &log)
		}
	})
}

func TestNextConnectorWithOneHopIsReported(t *testing.T) {
	for mark, want := range map[string]bool{"_@0123abcd": true, "_@0123abcd_@h2": false, "": false} {
		t.Run(mark, func(t *testing.T) {
			forEachDirection(t, func(t *testing.T, l link) {
				var log strings.Builder
				l.owner().network.near.Logger = slog.New(slog.NewTextHandler(&log, nil))
				l.up(twoHops)
				l.target.consume(l.target.client(), client.Spec{Destination: "/queue/q"})
				l.source.awaitConsumers("queue://q", 1) // the bridge reads advisories
				l.target.subscribe(nextClient, "t", wire.ConsumerInfo{SubscriptionName: durablePrefix + "b" + mark + "_t",
					NetworkSubscription: true, BrokerPath: []*wire.BrokerID{{Value: "c"}}})
				l.source.awaitBridgeTopics("t")
				if l.down(); strings.Contains(log.String(), "allows only one hop") != want {
					t.Errorf("the bridge logs:\n%s", &log)
				}
			})
		})
	}
}
