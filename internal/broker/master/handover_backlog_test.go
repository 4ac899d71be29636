package master

import (
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
)

// withUnresumableConsumer runs a test for a topic and for a temporary queue, whose consumer cannot resume them.
func withUnresumableConsumer(t *testing.T, test func(*testing.T, *rig, *client, message.Destination)) {
	for _, kind := range []string{"topic", "temporary queue"} {
		simulate(t, kind, func(t *testing.T) {
			r := newRig(t, nil)
			c, d := r.connect(""), topicNamed("t")
			if kind != "topic" {
				d = c.temp(message.TempQueue, "")
			}
			c.subscribe(broker.Spec{Destination: d})
			test(t, r, c, d)
		})
	}
}

func (r *rig) finishHandover(c *client) HandoverReport {
	r.t.Helper()
	c.c.PrepareDisconnect(r.t.Context())
	c.c.Close()
	report, err := r.b.HandOver(r.t.Context())
	r.must(err)
	return report
}

func TestUnacknowledgedMessagesCountEverywhere(t *testing.T) {
	withUnresumableConsumer(t, func(t *testing.T, r *rig, c *client, d message.Destination) {
		c.sendVolatile(d, "held")
		c.expect("held")
		watch := r.b.WatchHandover()
		watch()
		c.sendVolatile(d, "overtakes")
		ack(t, c.expect("overtakes")[0], false)
		advance(inFlightAge + time.Millisecond)
		_, watched := watch()
		if _, complete := r.b.HandoverSize(); complete || watched {
			t.Errorf("a single check gives %v, and the watch %v", complete, watched)
		}
		r.b.BeginHandover(t.Context(), HandoverOptions{Lossless: true})
		if report := r.finishHandover(c); report != (HandoverReport{Discarded: 1}) {
			t.Errorf("got %+v", report)
		}
	})
}

func TestBusyConsumerFailsNoTransfer(t *testing.T) {
	withUnresumableConsumer(t, func(t *testing.T, r *rig, c *client, d message.Destination) {
		c.sendVolatile(d, "before")
		held := c.expect("before")[0]
		time.AfterFunc(time.Second, func() {
			c.sendVolatile(d, "during")
			ack(t, held, false)
		})
		r.b.BeginHandover(t.Context(), HandoverOptions{Lossless: true})
		if report := r.finishHandover(c); report != (HandoverReport{Missed: 1}) {
			t.Errorf("got %+v", report)
		}
	})
}
