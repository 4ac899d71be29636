package load

import (
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/testkit/checker"
)

// period is the interval between the copies of a repeating scheduled message.
const period = 300 * time.Millisecond

// maxTracked is the number of messages per producer whose copies are tracked.
const maxTracked = 10_000

// copies distinguishes the copies of a repeating message by the message ids that the broker
// assigns. The producer reserves one sequence number for each copy, and the body contains the first
// of these numbers.
type copies struct {
	mu  sync.Mutex
	ids map[checker.Key][]string
}

// key returns the key of the copy with the given message id. most is the expected number of copies.
func (c *copies) key(k checker.Key, id string, most int) checker.Key {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ids == nil {
		c.ids = map[checker.Key][]string{}
	}
	n := 0
	for n < len(c.ids[k]) && c.ids[k][n] != id {
		n++
	}
	if len(c.ids[k]) == 0 {
		delete(c.ids, checker.Key{Producer: k.Producer, Seq: k.Seq - maxTracked*most})
	}
	if n == len(c.ids[k]) {
		c.ids[k] = append(c.ids[k], id)
	}
	if n >= most {
		k.Producer = fmt.Sprintf("%s copy %d of", k.Producer, n+1) // an extra copy gets a key that was never sent, so the checker reports it
		return k
	}
	k.Seq += n
	return k
}

// repeatHeaders returns the headers that schedule n copies of a message.
func repeatHeaders(n int) []string {
	return []string{"AMQ_SCHEDULED_PERIOD", strconv.FormatInt(period.Milliseconds(), 10), "AMQ_SCHEDULED_REPEAT", strconv.Itoa(n - 1)}
}
