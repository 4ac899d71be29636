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
	for client, name := range map[string]string{"a": "large", "b": "large", "c": "small", "d": "large", "e": "large", "f": "large"} {
		from.pending(client, "s", name)
	}
	for range 20 {
		from.send(text(topic("large"), strings.Repeat("x", size)))
	}
	from.fill(topic("small"), 10)
	from.Broker = from.asActiveMQ("old")
	p, err := Survey(ctx, Options{From: from.Broker, CountSubscriptions: true})
	if err != nil {
		t.Fatal(err)
	}
	held := 0
	for _, s := range p.Subscriptions {
		small := s.Topic == "small"
		if exact := s.Counted && !s.More; exact != small || small && s.Messages != 10 {
			t.Errorf("wrong count: %+v", s)
		}
		if !small {
			held += s.Messages * size
		}
	}
	if held > heldBytes+size {
		t.Errorf("the counts hold %d bytes", held)
	}
	r, err := p.Subscriptions[0].open(ctx, from.client("a"))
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
