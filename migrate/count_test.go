package migrate

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/openwire/wire"
)

func TestActiveMQHoldsFewBytes(t *testing.T) {
	const size = 300_000
	from, ctx := start(t, broker.Config{}), testContext(t)
	from.pending("a", "s", "large")
	for range 20 {
		from.send(text(topic("large"), strings.Repeat("x", size)))
	}
	from.Broker = from.asActiveMQ("old")
	r, err := (&Subscription{Name: "s", Topic: "large"}).open(ctx, from.client("a"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := r.nextBatch(ctx); err != nil || r.info.PrefetchSize*size > heldBytes {
		t.Errorf("prefetch %d, error %v", r.info.PrefetchSize, err)
	}
}

func TestSurveyReportsFullMemory(t *testing.T) {
	from := start(t, broker.Config{}).screenMessages(func(m *wire.Message) string {
		if m.Destination.Kind == wire.TypeTempQueue {
			return "javax.jms.ResourceAllocationException"
		}
		return ""
	})
	if p, err := Survey(testContext(t), Options{From: from}); err != nil || len(p.Left) != 1 {
		t.Errorf("plan %+v, error %v", p, err)
	}
}
