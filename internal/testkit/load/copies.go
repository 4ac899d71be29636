package load

import (
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/testkit/history"
)

// period is the time between two copies of a message that comes several times.
const period = 300 * time.Millisecond

// remembered is how many messages of a producer are remembered.
const maxTracked = 10_000

// copies tell the copies of a message apart, by the names that the broker gives
// them. A message takes as many numbers as it has copies, its body says the first.
type copies struct {
	mu  sync.Mutex
	ids map[history.Key][]string
}

// key gives the key of the copy that the broker calls id.
func (c *copies) key(k history.Key, id string, most int) history.Key {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ids == nil {
		c.ids = map[history.Key][]string{}
	}
	n := 0
	for n < len(c.ids[k]) && c.ids[k][n] != id {
		n++
	}
	if len(c.ids[k]) == 0 {
		delete(c.ids, history.Key{Producer: k.Producer, Seq: k.Seq - maxTracked*most})
	}
	if n == len(c.ids[k]) {
		c.ids[k] = append(c.ids[k], id)
	}
	if n >= most {
		k.Producer = fmt.Sprintf("%s copy %d of", k.Producer, n+1) // that nobody sent
		return k
	}
	k.Seq += n
	return k
}

// repetition gives the headers that ask for copies.
func repeatHeaders(n int) []string {
	return []string{"AMQ_SCHEDULED_PERIOD", strconv.FormatInt(period.Milliseconds(), 10), "AMQ_SCHEDULED_REPEAT", strconv.Itoa(n - 1)}
}
