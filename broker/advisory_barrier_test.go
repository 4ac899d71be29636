package broker

import (
	"testing"

	"github.com/quorate/quorate/message"
)

// Every subscriber has the advisory for a temporary destination before TempDestination returns. A
// Java client refuses to reply to a destination that no advisory has announced.
func TestTemporaryDestinationIsAnnouncedAtOnce(t *testing.T) {
	r := newRig(t, nil)
	var watchers []*client
	for _, name := range []string{"ActiveMQ.Advisory.TempQueue,ActiveMQ.Advisory.TempTopic", "ActiveMQ.Advisory.TempQueue.>,ActiveMQ.Advisory.TempTopic.>"} {
		w := r.connect("")
		w.subscribe(Spec{Destination: topicNamed(name), Prefetch: 1000})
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
	w.subscribe(Spec{Destination: topicNamed("ActiveMQ.Advisory.TempQueue"), Prefetch: 1})
	for range 5 {
		if _, err := owner.c.TempDestination(message.TempQueue, ""); err != nil {
			t.Fatal(err)
		}
	}
	if len(w.got) != 1 {
		t.Errorf("the subscriber has %d advisories, want 1", len(w.got))
	}
}
