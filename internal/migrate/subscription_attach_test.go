package migrate

import (
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// watchAttachments returns a function that lists the topics that were created before a durable subscription was last
// opened. Without keepDurableSubsActive, ActiveMQ stores the subscription with only these topics.
func (s *testBroker) watchAttachments() func() []string {
	ctx, conn := testContext(s.t), s.client("")
	r, err := conn.subscribe(ctx, &wire.ConsumerInfo{Destination: topic("ActiveMQ.Advisory.Topic,ActiveMQ.Advisory.TempQueue,ActiveMQ.Advisory.Consumer.>"), PrefetchSize: 1 << 30})
	if err != nil {
		s.t.Fatal(err)
	}
	return func() (attached []string) {
		last, err := conn.createTemp(ctx, wire.TypeTempQueue)
		if err != nil {
			s.t.Fatal(err)
		}
		for state := newBrokerState(); !state.destinations[*last]; {
			d, err := r.next(ctx)
			if err != nil {
				s.t.Fatal(err)
			}
			state.apply(d.Message)
			if c, ok := d.Message.DataStructure.(*wire.ConsumerInfo); ok && c.SubscriptionName != "" {
				attached = state.topics()
			}
		}
		return attached
	}
}

func TestSubscriptionIsAttachedBeforeMessagesLeave(t *testing.T) {
	delay := wire.Property{Name: propDelay, Value: int64(3_600_000)}
	for name, c := range map[string]struct {
		pattern, step, want string
		messages            []*wire.Message
	}{
		"empty":     {pattern: "t.*.x.>", want: "t.QuorateMigration.x.QuorateMigration"},
		"backlog":   {"t.>", "sent", "t.a t.b", []*wire.Message{text(topic("t.a"), "1"), text(topic("t.b"), "2")}},
		"scheduled": {"t.>", "held", "t.QuorateMigration t.a", []*wire.Message{text(topic("t.a"), "1", delay)}},
	} {
		t.Run(name, func(t *testing.T) {
			from, to, o := startBrokers(t)
			o.asActiveMQ = true
			from.pending("c", "s", c.pattern)
			from.send(c.messages...)
			attached := to.watchAttachments()
			runUntilKilled(t, o, c.step, 1)
			if got := attached(); !slices.Equal(got, strings.Fields(c.want)) {
				t.Errorf("the subscription is attached to %q, want %q", got, c.want)
			}
		})
	}
}

func TestWildcardSubscriptionNeedsItsOwner(t *testing.T) {
	from, to, o := startBrokers(t)
	o.asActiveMQ, o.To.User = true, "admin"
	from.pending("c", "s", "t.>")
	from.pending("c", "plain", "u")
	from.send(text(topic("t.a"), "1"), text(topic("u"), "2"))
	if p := move(t, o); len(p.Left) != 1 || !strings.Contains(p.Left[0].Why, "subscribe once") {
		t.Fatalf("Plan.Left = %v, want a refusal of the wildcard subscription", p.Left)
	}
	state, err := to.client("").readAdvisories(testContext(t))
	if err != nil || !slices.Contains(state.topics(), "t.a") {
		t.Fatalf("t.a does not exist before the owner subscribes (%v)", err)
	}
	if all, err := (&mover{opt: &o}).targetSubscriptions(testContext(t)); err != nil || len(all) != 1 || all[0].Name != "plain" {
		t.Fatalf("the new broker has the subscriptions %v (%v), want only the plain one", all, err)
	}
	to.pending("c", "s", "t.>")
	if p := move(t, o); len(p.Left) > 0 {
		t.Fatalf("Plan.Left = %v after the owner has subscribed", p.Left)
	}
	to.expectPending("c", "s", "t.>", "1")
}

func TestWildcardSubscriptionIsNotRecreated(t *testing.T) {
	from, to, o := startBrokers(t)
	o.asActiveMQ, o.To.User = true, "admin"
	from.pending("c", "early", "t.a")
	from.send(text(topic("t.a"), "1"))
	from.pending("c", "s", "t.>")
	to.pending("c", "s", "t.>")
	if p := move(t, o); len(p.Left) == 0 || !strings.Contains(p.Left[0].Why, "may not read") {
		t.Fatalf("Plan.Left = %v, want a refusal to recreate the wildcard subscription", p.Left)
	}
	o.AllowCopies = true
	move(t, o)
	to.expectPending("c", "s", "t.>", "1")
}

func TestRollbackWithLoginResumesAndSendsNoProbe(t *testing.T) {
	from, to, o := startBrokers(t)
	var warnings []string
	o.asActiveMQ, o.To.User, o.Say = true, "admin", func(text string) { warnings = append(warnings, text) }
	to.send(text(topic("t.a"), ""), text(topic("t.other"), ""))
	from.pending("c", "s", "t.>")
	to.pending("c", "s", "t.>")
	var probed atomic.Bool
	o.To.URL = proxy(to, func(near, far net.Conn) {
		client, server := openWireEnd(solo.Foreign(near)), openWireEnd(far)
		go client.relay(server, func(d wire.Data) []wire.Data {
			if m, ok := d.(*wire.Message); ok && m.Destination.Name == "t.other" {
				probed.Store(true)
			}
			return []wire.Data{d}
		})
		server.relay(client, func(d wire.Data) []wire.Data { return []wire.Data{d} })
	})
	from.send(text(topic("t.a"), "1"))
	if !runUntilKilled(t, o, "sent", 1) {
		t.Fatal("no batch was sent")
	}
	from.send(text(topic("t.a"), "2"))
	if left := move(t, o).Left; len(left) > 0 || probed.Load() {
		t.Errorf("left %v, probed another topic: %v", left, probed.Load())
	}
	to.expectPending("c", "s", "t.>", "1", "2")
	if !strings.Contains(strings.Join(warnings, "\n"), "could not read") {
		t.Errorf("warnings: %q", warnings)
	}
}
