package replica

import (
	"time"

	"github.com/quorate/quorate/wal"
)

// A chase measures for how long a slave has not had all that its leader had. It looks at the ends of the two
// logs now and then: a mark is set at the end of the leader's log, and when the slave has come there, the next one.
type chase struct {
	mark   wal.Index
	marked time.Duration // when the mark was the end of the leader's log
	had    time.Duration // the latest time of which the slave has everything
	late   time.Duration
}

// look takes in where the two logs end now.
func (c *chase) look(slave, leader wal.Index, now time.Duration) {
	switch {
	case slave >= leader || c.mark == 0 || c.mark > leader: // the last one after a change of the leader
		c.mark, c.marked, c.had = leader, now, now
	case slave >= c.mark:
		c.had = c.marked
		c.mark, c.marked = leader, now
	}
	c.late = now - c.had
}
