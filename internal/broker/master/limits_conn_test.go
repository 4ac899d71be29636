package master

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
)

// TestQuota reaches the consumer and producer limits of a connection. Advisory consumers count
// toward the limit but are never refused. Closing a consumer or producer frees its slot.
func TestQuota(t *testing.T) {
	r := newRig(t, nil)
	c := r.connectAs(broker.ConnInfo{MaxConsumers: 2, MaxProducers: 1}).c
	subscribe := func(d message.Destination) (broker.Subscription, error) {
		return c.Subscribe(broker.Spec{Destination: d})
	}
	if _, err := subscribe(topicNamed("ActiveMQ.Advisory.TempQueue")); err != nil {
		t.Fatal(err)
	}
	first, err := subscribe(queueNamed("a"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := subscribe(queueNamed("b")); !errors.Is(err, &broker.Error{Kind: broker.KindResourceLimit}) || !strings.Contains(err.Error(), "maximumConsumersAllowedPerConnection") {
		t.Errorf("a consumer beyond the limit: %v", err)
	}
	first.Close(nil)
	if _, err := subscribe(queueNamed("b")); err != nil {
		t.Errorf("after a consumer has closed: %v", err)
	}
	if _, err := subscribe(topicNamed("ActiveMQ.Advisory.Queue")); err != nil {
		t.Errorf("an advisory consumer: %v", err)
	}

	if err := c.MayProduce(queueNamed("a")); err != nil {
		t.Fatal(err)
	}
	c.AddProducer("p", queueNamed("a"))
	if err := c.MayProduce(message.Destination{}); !errors.Is(err, &broker.Error{Kind: broker.KindResourceLimit}) || !strings.Contains(err.Error(), "maximumProducersAllowedPerConnection") {
		t.Errorf("a producer beyond the limit: %v", err)
	}
	c.RemoveProducer("p")
	if err := c.MayProduce(message.Destination{}); err != nil {
		t.Error(err)
	}
}

func TestRefusedReplacementKeepsDurableSubscription(t *testing.T) {
	r, _ := limitedRig(t, limits.Quotas{Durables: 1})
	a, spec := r.connect("a"), broker.Spec{Destination: topicNamed("t"), DurableName: "d"}
	a.subscribe(spec).Close(nil)
	a.sends(spec.Destination, 1, 1)
	larger := spec
	larger.Selector = `REGEX('\pL', a)`
	wantLimit(t, a.trySubscribe(larger), "maxDurableSubscriptions")
	a.sends(spec.Destination, 2, 2)
	a.subscribe(spec)
	a.expect("1", "2")

	// The subscription is in use, so the change is refused. At the end of the test, the rig checks
	// that the refused request holds no quota.
	spec.Selector = "changed"
	if err := a.trySubscribe(spec); broker.KindOf(err) != broker.KindInUse {
		t.Errorf("got %v, want %v", err, broker.KindInUse)
	}
}

func TestBridgeWidensASubscriptionAtTheLimit(t *testing.T) {
	for key, quotas := range map[string]limits.Quotas{
		"maxDurableSubscriptions": {Durables: 1},
		"maxSubscriptionsPerUser": {UserSubscriptions: limits.PerUser{Default: 1}},
	} {
		r, _ := limitedRig(t, quotas)
		bridge := r.connectAs(broker.ConnInfo{User: "bridge", ClientID: "NC_b", Via: "b"})
		to := func(topic string) broker.Spec {
			return broker.Spec{Destination: topicNamed(topic), DurableName: bridgePrefix + topic}
		}
		bridge.subscribe(to("orders.eu"))
		wantLimit(t, bridge.trySubscribe(to("prices.>")), key)
		bridge.subscribe(to("orders.*"))
		wantLimit(t, bridge.trySubscribe(to("orders.>")), key)
	}
}

// browseScheduled schedules a message to a queue and asks for the scheduled messages.
func (o *client) browseScheduled(queue string, replyTo message.Destination) error {
	o.t.Helper()
	o.send(persistent(queueNamed(queue), "job").With(propDelay, int64(3_600_000)), nil)
	request := volatileMessage(topicNamed(broker.JobDestination), "").With(propAction, actionBrowse)
	request.ReplyTo = replyTo
	return o.trySend(request, nil)
}

func TestSchedulerRepliesObeyDestinationLimit(t *testing.T) {
	r, _ := limitedRig(t, limits.Quotas{Destinations: 1})
	wantLimit(t, r.connect("a").browseScheduled("q", queueNamed("new")), "maxDestinations")
}

func TestSchedulerRepliesConvertPathSeparators(t *testing.T) {
	r := newRig(t, func(c *Config) { c.Virtual.PathSeparators = "/" })
	a := r.connect("a")
	a.subscribe(broker.Spec{Destination: queueNamed("x/y")})
	if err := a.browseScheduled("q", queueNamed("x/y")); err != nil {
		t.Fatal(err)
	}
	a.expect("job")
}

func TestReplyToStatisticsNameNeedsAdminPermission(t *testing.T) {
	r := newRig(t, func(c *Config) {
		withStatisticsUsers(c)
		p := c.Access().Permissions
		p.Entries = append(p.Entries, access.Entry{Kind: access.Topic, Pattern: broker.JobDestination, Write: []string{"users"}, Admin: []string{"users"}})
	})
	o := r.login("monitor")
	if err := o.browseScheduled("replies", queueNamed("replies")); err != nil {
		t.Fatal(err)
	}
	wantSecurity(t, o.browseScheduled("replies", queueNamed(broker.BrokerStatistics)))
}

// Once proposed to the log, a queue is created even if its client disconnects. The queue therefore
// counts toward the user's quota.
func TestQueueOfADisconnectedClientIsCounted(t *testing.T) {
	const maximum = 3
	r, _ := limitedRig(t, limits.Quotas{UserDestinations: limits.PerUser{Default: maximum}})
	ann := r.connectAs(broker.ConnInfo{User: "ann"})
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for i := range 10 * maximum {
		q := queueNamed(fmt.Sprint("q", i))
		_, _ = ann.local().master.registry.queueFor(ended, "send", q, ann.local().creator())
		if finished, started := ann.local().master.registry.beginCreate(q.Name); started {
			ann.local().master.registry.endCreate(q.Name)
		} else {
			<-finished
		}
	}
	r.must(ann.local().awaitRequests())
	r.quiet()
	r.failover()
	if n := len(r.b.current().registry.boxes()); n != maximum {
		t.Errorf("%d queues are stored, want %d", n, maximum)
	}
}

// Each advisory topic that a client invents is attached to all its wildcard subscriptions.
func TestInventedAdvisoryTopicsAreLimited(t *testing.T) {
	for key, quotas := range map[string]limits.Quotas{"maxWildcardMatches": {WildcardMatches: 10}, "broker.memory": {}} {
		t.Run(key, func(t *testing.T) {
			r := newRig(t, func(c *Config) { c.Limits.Quotas, c.Limits.Budget = &quotas, budget.New(256<<10) })
			a := r.connect("a")
			for range 10 {
				a.subscribe(broker.Spec{Destination: topicNamed("ActiveMQ.Advisory.x.>"), Selector: "1 = 2"})
			}
			var err error
			for i := 0; i < 1000 && err == nil; i++ {
				err = a.trySend(volatileMessage(topicNamed(fmt.Sprint("ActiveMQ.Advisory.x.", i)), "m"), nil)
			}
			wantLimit(t, err, key)
			r.connect("java").subscribe(broker.Spec{Destination: topicNamed("ActiveMQ.Advisory.TempQueue,ActiveMQ.Advisory.TempTopic")})
		})
	}
}

// Advisory topics need no permission and are not counted, so that they displace no other destinations.
func TestAdvisoryTopicsLeaveRoomForDestinations(t *testing.T) {
	r, _ := limitedRig(t, limits.Quotas{Destinations: 2})
	r.connect("a").subscribe(broker.Spec{Destination: topicNamed("ActiveMQ.Advisory.a,ActiveMQ.Advisory.b")})
	b := r.connect("b")
	for _, name := range []string{"x", "y"} {
		if err := b.trySubscribe(broker.Spec{Destination: queueNamed(name)}); err != nil {
			t.Fatal(err)
		}
	}
	wantLimit(t, b.trySubscribe(broker.Spec{Destination: queueNamed("z")}), "maxDestinations")
}
