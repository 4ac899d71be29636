package permissions

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
)

// withConsumerQueues returns a fixture in which ann has all permissions for the queues below "Consumer". Of the
// virtual topics, she may read only VirtualTopic.news.
func withConsumerQueues(t *testing.T, options ...func(*master.Config)) *fixture {
	f, g, public := newFixture(t, "public", options...), guardWith("public"), []string{"public"}
	g.Permissions.Entries = append(g.Permissions.Entries,
		access.Entry{Kind: access.Queue, Pattern: "Consumer.>", Read: public, Write: public, Admin: public},
		access.Entry{Kind: access.Topic, Pattern: "VirtualTopic.news", Read: public})
	f.guard.Store(g)
	return f
}

func (f *fixture) exists(name string) bool {
	_, exists := f.Broker.Destination(queue(name))
	return exists
}

func TestConsumerQueueNeedsItsTopic(t *testing.T) {
	for way, create := range map[string]func(broker.FullConn, message.Destination) error{
		"create": broker.FullConn.Create,
		"subscribe": func(c broker.FullConn, d message.Destination) error {
			_, err := c.Subscribe(broker.Spec{Destination: d})
			return err
		},
		"send": func(c broker.FullConn, d message.Destination) error {
			return c.Send(broker.Producer{}, &message.Message{ID: "1", Destination: d}, nil, func(error) {})
		},
	} {
		t.Run(way, func(t *testing.T) {
			f := withConsumerQueues(t)
			c := f.connect("ann", broker.ConnInfo{})
			f.must(create(c, queue("Consumer.a.VirtualTopic.news")))
			if err := create(c, queue("Consumer.a.VirtualTopic.pay")); broker.KindOf(err) != broker.KindSecurity {
				t.Errorf("the forbidden topic: got %v", err)
			}
			for _, name := range []string{"Consumer.a.VirtualTopic.>", "Consumer.a.*.pay", "Consumer.>", "Consumer.*.VirtualTopic.pay", "Consumer.a.VirtualTopic.pay"} {
				if err := create(c, queue(name)); f.exists(name) { // a pattern is accepted if it only matches other queues
					t.Errorf("%s was created (%v)", name, err)
				}
			}
			if !f.exists("Consumer.a.VirtualTopic.news") {
				t.Error("the queue of the permitted topic is missing")
			}
		})
	}
}

func TestMQTTSessionNeedsItsVirtualTopic(t *testing.T) {
	f := withConsumerQueues(t)
	f.virtualTopics = true
	d := f.connectMQTT("ann", wire.Connect{ClientID: "till"}, math.MaxUint32)
	d.ask(&wire.Subscribe{ID: 1, Filters: []wire.Filter{{Topic: "news", QoS: 1}, {Topic: "pay", QoS: 1}, {Topic: "#", QoS: 1}}})
	for name, want := range map[string]bool{"news": true, "pay": false, ">": false} {
		if got := f.exists("Consumer.till:AT_LEAST_ONCE.VirtualTopic." + name); got != want {
			t.Errorf("the queue for %s exists: %t", name, got)
		}
	}
}

func TestExistingConsumerQueueStaysAndIsListed(t *testing.T) {
	const exposed = "Consumer.a.VirtualTopic.pay"
	f := withConsumerQueues(t)
	for _, name := range []string{exposed, "Consumer.a.VirtualTopic.news"} {
		f.must(f.Broker.Create(f.context(), queue(name)))
	}
	f.post(message.Message{Destination: topic("VirtualTopic.pay")})
	if n := len(f.messages(exposed)); n != 1 {
		t.Errorf("the queue has %d messages", n)
	}
	_, err := f.connect("ann", broker.ConnInfo{}).Subscribe(broker.Spec{Destination: queue(exposed)})
	f.must(err)
	if got := f.Broker.ExposedQueues(); !slices.Equal(got, []string{exposed}) {
		t.Errorf("the exposed queues are %q", got)
	}
	f.setGroupsOfAnn("public") // without the entries for consumer queues
	if got := f.Broker.ExposedQueues(); got != nil {
		t.Errorf("after a change of the permissions, the exposed queues are %q", got)
	}
}

// The name of an individual dead letter queue can be that of a consumer queue.
func TestDeadLetterCreatesNoExposedQueue(t *testing.T) {
	f := withConsumerQueues(t, func(cfg *master.Config) {
		p := policy.Default()
		p.DeadLetter.Kind, p.DeadLetter.QueuePrefix = policy.DeadLetterIndividual, "Consumer.dead."
		p.ExpirePeriod = 10 * time.Millisecond
		cfg.Policies.Default = &policy.Entry{Policy: p}
	})
	for source, dlq := range map[string]string{"VirtualTopic.pay": "Consumer.dead.Quorate.Overflow", "VirtualTopic.news": "Consumer.dead.VirtualTopic.news"} {
		f.post(message.Message{Destination: queue(source), Expiration: time.Now().UnixMilli() + 1})
		f.await("the dead letter in "+dlq, func() bool { return len(f.messages(dlq)) == 1 })
	}
	if f.exists("Consumer.dead.VirtualTopic.pay") {
		t.Error("a dead letter has created the queue of a forbidden topic")
	}
}
