package replica

import (
	"time"

	"github.com/quorate/quorate/wal"
)

// A chase measures for how long a slave has not had all that its leader had. It looks at the ends of the two
// logs now and then: a mark is set at the end of the leader's log, and when the slave has come there, the next one.
type lagTracker struct {
	mark     wal.Index
	markedAt time.Duration // when the mark was the end of the leader's log
	syncedAt time.Duration // the latest time of which the slave has everything
	lag      time.Duration
}

// look takes in where the two logs end now.
func (c *lagTracker) update(slave, leader wal.Index, now time.Duration) {
	switch {
	case slave >= leader || c.mark == 0 || c.mark > leader: // the last one after a change of the leader
		c.mark, c.markedAt, c.syncedAt = leader, now, now
	case slave >= c.mark:
		c.syncedAt = c.markedAt
		c.mark, c.markedAt = leader, now
	}
	c.lag = now - c.syncedAt
}
