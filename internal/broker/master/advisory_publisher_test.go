package master

import (
	"fmt"
	"slices"
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
)

// Every subscriber has the advisory for a temporary destination before TempDestination returns. A
// Java client refuses to reply to a destination that no advisory has announced.
func TestTemporaryDestinationIsAnnouncedAtOnce(t *testing.T) {
	r := newRig(t, nil)
	var watchers []*client
	for _, name := range []string{"ActiveMQ.Advisory.TempQueue,ActiveMQ.Advisory.TempTopic", "ActiveMQ.Advisory.TempQueue.>,ActiveMQ.Advisory.TempTopic.>"} {
		w := r.connect("")
		w.subscribe(broker.Spec{Destination: topicNamed(name), Prefetch: 1000})
		watchers = append(watchers, w)
	}
	owner := r.connect("")
	for i := range 50 {
		d, err := owner.c.TempDestination([]message.Kind{message.TempQueue, message.TempTopic}[i%2], "")
		if err != nil {
			t.Fatal(err)
		}
		for n, w := range watchers {
			if len(w.got) != 1 {
				t.Fatalf("subscriber %d has %d advisories when %s is created, want 1", n, len(w.got), d)
			}
			if got, _ := await(t, w.got).Message.Property("orignalDestination"); got != d.String() {
				t.Fatalf("subscriber %d has an advisory for %v, want %s", n, got, d)
			}
		}
	}
}

// A subscriber that acknowledges no advisory does not block the creation of temporary destinations.
func TestStalledAdvisorySubscriberDoesNotBlockCreation(t *testing.T) {
	r := newRig(t, nil)
	w, owner := r.connect(""), r.connect("")
	w.subscribe(broker.Spec{Destination: topicNamed("ActiveMQ.Advisory.TempQueue"), Prefetch: 1})
	for range 5 {
		if _, err := owner.c.TempDestination(message.TempQueue, ""); err != nil {
			t.Fatal(err)
		}
	}
	if len(w.got) != 1 {
		t.Errorf("the subscriber has %d advisories, want 1", len(w.got))
	}
}

// A new advisory subscriber receives one advisory for each consumer, whether the consumer was
// created just before or just after the subscription.
func TestReplayAnnouncesEachConsumerOnce(t *testing.T) {
	r := newRig(t, nil)
	r.connect("").subscribe(broker.Spec{Destination: topicNamed("ActiveMQ.Advisory.Consumer.Queue.other"), Prefetch: 1})
	consumers, w := r.connect(""), r.connect("")
	for round := range 20 {
		name := fmt.Sprintf("q%d", round)
		var want []string
		for range 10 {
			want = append(want, consumers.subscribe(broker.Spec{Destination: queueNamed(name), Prefetch: 1}).ID())
		}
		w.subscribe(broker.Spec{Destination: topicNamed("ActiveMQ.Advisory.Consumer.Queue." + name), Prefetch: 100})
		if len(w.got) != len(want) {
			t.Fatalf("the subscriber has %d advisories when Subscribe returns, want %d", len(w.got), len(want))
		}
		want = append(want, consumers.subscribe(broker.Spec{Destination: queueNamed(name), Prefetch: 1}).ID())
		var got []string
		for range want {
			id, _ := await(t, w.got).Message.Property("consumerId")
			got = append(got, fmt.Sprint(id))
		}
		slices.Sort(got)
		if slices.Sort(want); !slices.Equal(got, want) {
			t.Fatalf("advisories for the consumers %v, want %v", got, want)
		}
	}
}
