package broker

import (
	"fmt"
	"strings"
	"testing"
)

// The number of shards changes neither the memory that one queue may use nor the total.
func TestMemoryLimitIsIndependentOfShards(t *testing.T) {
	const limit, size = 1 << 20, 50 << 10
	body := strings.Repeat("x", size)
	for _, shards := range []int{1, 4, 6, 16} {
		t.Run(fmt.Sprint(shards), func(t *testing.T) {
			r, _ := spillRig(t, 4<<20, func(c *Config) { c.Limits.Memory, c.Shards = limit, shards })
			o := r.connect("o")
			send := func(queue string) {
				o.send(volatileMessage(queueNamed(queue), body), nil)
				r.quiet()
				r.syncShards()
			}
			for range 4 { // less than a quarter of the limit, but more than a sixteenth
				send("busy")
			}
			if used := r.b.Usage().Memory; used < 4*size {
				t.Errorf("one queue keeps only %d of its %d bytes in memory", used, 4*size)
			}
			for i := range 100 {
				send(fmt.Sprint("q.", i))
				if used := r.b.Usage().Memory; used > limit+maxMemoryPools*2*size {
					t.Fatalf("%d queues hold %d bytes, and the limit is %d", i+2, used, limit)
				}
			}
		})
	}
}
