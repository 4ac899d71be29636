package master

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
)

func (r *rig) wantSenders(d message.Destination, want ...string) {
	r.t.Helper()
	synctest.Wait()
	got := describe(r.b.SendersOf(d), func(s SenderStats) string {
		return fmt.Sprintf("%s at %s to %s: %d, %.0f/s, %.0f B/s", s.ClientID, s.Remote, s.To.Name, s.Messages, s.Rate, s.ByteRate)
	})
	if !slices.Equal(got, want) {
		r.t.Errorf("the senders of %s are %q, want %q", d, got, want)
	}
}

func TestSendersOfAQueue(t *testing.T) {
	simulate(t, "", func(t *testing.T) {
		r := newRig(t, nil)
		q, virtual := queueNamed("Consumer.a.VirtualTopic.t"), topicNamed("VirtualTopic.t")
		if err := r.b.Create(t.Context(), q); err != nil {
			t.Fatal(err)
		}
		pooled, publisher, transacted := r.connect("pooled"), r.connect("publisher"), r.connect("transacted")
		pooled.c.AddProducer("anonymous", message.Destination{})
		for range 20 {
			for range 5 {
				pooled.send(persistent(q, "xx"), nil)
				pooled.send(persistent(queueNamed("other"), "x"), nil)
			}
			for port := range 3 {
				once := r.connectAs(broker.ConnInfo{Protocol: "test", Remote: fmt.Sprint("10.0.0.1:", 4000+port)})
				once.send(volatileMessage(q, "x"), nil)
				once.c.Close()
			}
			publisher.send(persistent(virtual, "x"), nil)
			publisher.send(persistent(virtual, "x"), nil)
			for _, end := range []func(broker.Tx, func(error)){broker.Tx.Commit, broker.Tx.Rollback} {
				tx, err := transacted.c.Begin()
				r.must(err)
				transacted.send(persistent(q, "x"), tx)
				r.must(wait(t, func(done func(error)) { end(tx, done) }))
			}
			time.Sleep(time.Second)
		}
		r.wantSenders(q, "pooled at r to "+q.Name+": 100, 5/s, 10 B/s", " at 10.0.0.1 to "+q.Name+": 60, 3/s, 3 B/s",
			"publisher at r to VirtualTopic.t: 40, 2/s, 2 B/s", "transacted at r to "+q.Name+": 20, 1/s, 1 B/s")
		if n := r.b.SenderCount(q); n != 2 {
			t.Errorf("%d open connections have sent to the queue itself, want 2", n)
		}

		pooled.c.Close()
		transacted.c.Close()
		time.Sleep(goneSenderAge + time.Second)
		r.wantSenders(q, "publisher at r to VirtualTopic.t: 40, 0/s, 0 B/s")
	})
}

func TestManySendersHideNoFlooder(t *testing.T) {
	simulate(t, "", func(t *testing.T) {
		r := newRig(t, nil)
		flooded := queueNamed("flooded")
		flooder, device := r.connect("flooder").local(), r.connect("device").local()
		for i := range 3 * maxSendMeters {
			flooder.countSend(persistent(flooded, ""))
			device.countSend(persistent(topicNamed(fmt.Sprint("t.", i)), ""))
		}
		r.wantSenders(flooded, "flooder at r to flooded: 12288, 12288/s, 0 B/s")
		if n := len(r.b.current().senders.meters()); n > maxSendMeters {
			t.Errorf("%d meters are kept, want at most %d", n, maxSendMeters)
		}
	})
}
