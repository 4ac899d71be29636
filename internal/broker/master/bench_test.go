package master

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker"
)

// BenchmarkPath measures one message of 1 KiB from the send to the applied acknowledgement, with a
// log that applies at once. One variant also checks permissions.
func BenchmarkPath(b *testing.B) {
	for _, kind := range []string{"persistent", "non-persistent", "non-persistent with permissions"} {
		b.Run(kind, func(b *testing.B) {
			r := newRig(b, func(c *Config) {
				if c.Limits.InFlight = 8 << 20; strings.HasSuffix(kind, "permissions") {
					withPermissions(c)
				}
			})
			d := queueNamed("t.q")
			o := &acker{left: b.N, done: make(chan struct{})}
			var err error
			o.c, err = r.b.Connect(broker.ConnInfo{User: "rwa", Password: "pw"}, o)
			if err != nil {
				b.Fatal(err)
			}
			sender := r.login("rwa")
			if _, err := o.c.Subscribe(broker.Spec{Destination: d}); err != nil {
				b.Fatal(err)
			}
			body := strings.Repeat("x", 1024)
			b.ReportAllocs()
			b.ResetTimer()
			for range b.N {
				m := persistent(d, body)
				m.ID, m.Persistent = "ID:bench-1", kind == "persistent"
				if err := sender.c.Send(broker.Producer{}, m, nil, nil); err != nil {
					b.Fatal(err)
				}
			}
			<-o.done
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "msgs/s")
		})
	}
}

// An acker acknowledges every delivery. It needs no lock, because the deliveries of one queue come
// from one goroutine.
type acker struct {
	c    broker.FullConn
	left int
	done chan struct{}
}

func (o *acker) Deliver(d *broker.Delivery) {
	d.Message = nil
	d.Written()
	d.Sub.Ack(d, false, nil, nil)
	if o.left--; o.left == 0 {
		close(o.done)
	}
}

func (o *acker) Close(error) {}
