package broker

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/message"
)

// Many queues with one message each and no consumers stay within the memory limit, and all messages
// are still delivered.
func TestManyQueuesRespectTheMemoryLimit(t *testing.T) {
	const limit, queues = 1 << 20, 200
	body := strings.Repeat("x", 50<<10)
	for name, compose := range map[string]func(message.Destination, string) *message.Message{"persistent": persistent, "non-persistent": volatileMessage} {
		t.Run(name, func(t *testing.T) {
			r, _ := spillRig(t, 4<<20, func(c *Config) { c.Limits.Memory = limit })
			o := r.connect("o")
			for i := range queues {
				o.send(compose(queueNamed(fmt.Sprint("q.", i)), body), nil)
				r.quiet()
			}
			if used := r.b.Usage().Memory; used > 2*limit {
				t.Errorf("the queues hold %d bytes, and the limit is %d", used, limit)
			}
			o.subscribe(Spec{Destination: queueNamed("q.>"), Prefetch: 10})
			for range queues {
				d := await(t, o.got)
				if string(d.Message.Body) != body {
					t.Fatalf("a body of %d bytes", len(d.Message.Body))
				}
				ack(t, d, false)
			}
			o.nothing(r)
		})
	}
}
