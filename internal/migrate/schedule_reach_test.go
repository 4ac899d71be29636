package migrate

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

func forwarding(queue, filter, topic string) policy.Composite {
	return policy.Composite{Destination: message.Destination{Kind: message.Queue, Name: queue}, Forward: []policy.Forward{{Destination: message.Topics(topic), Selector: filter}}}
}

func TestReachFollowsEveryRule(t *testing.T) {
	t.Parallel()
	long := "JMSXUserID = '" + strings.Repeat("é", 5000) + "'"
	from, to := start(t, master.Config{}), start(t, master.Config{Virtual: policy.Virtual{Mirror: &policy.Mirror{Prefix: "VirtualTopic.Mirror."},
		Composites: []policy.Composite{forwarding("in.a", "FALSE", "VirtualTopic.t"), forwarding("Consumer.A.VirtualTopic.t", long, "end")}}})
	m := &mover{opt: &Options{}, from: from.client(""), to: to.client("")}
	for name, filters := range map[string]int{"in.a": 1, "in.*": 1, "q,topic://VirtualTopic.t": 1, "q": 0} {
		r, err := m.reachOf(testContext(t), queue(name))
		if err != nil || len(r.filters) != filters || slices.Contains(r.destinations, *topic("end")) != (filters > 0) {
			t.Errorf("%s: %.200v, %v", name, r, err)
		}
	}
	from.send(scheduledOrder(queue("in.a")))
	topics, err := m.jobTopics(testContext(t))
	if slices.Sort(topics); fmt.Sprint(topics) != "[VirtualTopic.Mirror.in.a VirtualTopic.t end]" {
		t.Errorf("the topics are %v; %v", topics, err)
	}
}

func TestJobStaysForAFilterOfAChangedHeader(t *testing.T) {
	t.Parallel()
	rules := policy.Virtual{Composites: []policy.Composite{forwarding("in", "JMSDeliveryMode = 'NON_PERSISTENT'", "t")}}
	from, to := start(t, master.Config{Name: "old", Virtual: rules}), start(t, master.Config{Name: "new"})
	from.send(scheduledOrder(queue("in")), scheduledOrder(queue("q")))
	if left := move(t, Options{From: from.Broker, To: to.asActiveMQ("new")}).Left; len(to.jobs()) != 1 || !strings.Contains(fmt.Sprint(left), "filteredDestination") {
		t.Errorf("left %v", left)
	}
	stored := text(queue("in"), "0")
	stored.Persistent = false
	o := ImportOptions{To: start(t, master.Config{Virtual: rules}).Broker, Stores: []*content.Store{{Reader: listStore{stored}, Jobs: []content.Job{{ID: "j"}}}}}
	for _, o.Merge = range []bool{false, true} {
		if all, err := Import(testContext(t), o); err != nil || all[0].Complete() != o.Merge {
			t.Errorf("merge %v: %+v, %v", o.Merge, all, err)
		}
	}
}

func TestJobStaysForASubscriptionBehindAFilter(t *testing.T) {
	t.Parallel()
	rules := policy.Virtual{Composites: []policy.Composite{forwarding("in", "JMSExpiration = 0", "t")}}
	for _, onlyNew := range []bool{false, true} {
		from, to := start(t, master.Config{Name: "old", Virtual: rules}), start(t, master.Config{Name: "new"})
		at, info := from, &wire.ConsumerInfo{Destination: topic("t"), SubscriptionName: "s"}
		if onlyNew {
			at, info.Selector = to, "JMSDeliveryMode = 'NON_PERSISTENT'"
		}
		at.texts(at.client("app"), info)
		from.send(scheduledOrder(queue("in")), scheduledOrder(queue("q")))
		o := Options{From: from.Broker, To: to.withProbes(to.asActiveMQ("new")), Takes: func(d string) bool { return d != "topic://t" }}
		if left := move(t, o).Left; len(to.jobs()) != 1 || len(left) != 1 {
			t.Errorf("only at the new broker: %v; left %v", onlyNew, left)
		}
	}
}
