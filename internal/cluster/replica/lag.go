package replica

import (
	"time"

	"github.com/quorate/quorate/internal/storage/wal"
)

// A lagTracker measures a slave's replication lag as a duration. It remembers the leader's last
// index as a mark, together with the time. When the slave reaches the mark, the slave is known to
// be up to date as of that time, and the tracker sets a new mark.
type lagTracker struct {
	mark     wal.Index
	markedAt time.Duration // when mark was the leader's last index
	syncedAt time.Duration // the slave has every entry that the leader had at this time
	lag      time.Duration
}

// update records the current last index of the slave and of the leader.
func (c *lagTracker) update(slave, leader wal.Index, now time.Duration) {
	switch {
	case slave >= leader || c.mark == 0 || c.mark > leader: // the mark can exceed the leader's log after a change of leader
		c.mark, c.markedAt, c.syncedAt = leader, now, now
	case slave >= c.mark:
		c.syncedAt = c.markedAt
		c.mark, c.markedAt = leader, now
	}
	c.lag = now - c.syncedAt
}
