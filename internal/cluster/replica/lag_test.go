package replica

import (
	"testing"
	"time"

	"github.com/quorate/quorate/internal/storage/wal"
)

func TestLagTracker(t *testing.T) {
	var c lagTracker
	for _, step := range []struct {
		at            int // seconds
		slave, leader wal.Index
		late          int
		reason        string
	}{
		{1, 10, 10, 0, "the slave has the whole log"},
		{2, 10, 20, 1, "the slave had the whole log a second ago"},
		{3, 12, 30, 2, "the slave advances but has not reached the mark"},
		{4, 21, 40, 2, "the slave has the log as of second 2"},
		{5, 39, 50, 3, "the slave has not reached the next mark"},
		{6, 50, 50, 0, "the slave has the whole log again"},
		{9, 50, 50, 0, "the log is idle"},
	} {
		c.update(step.slave, step.leader, time.Duration(step.at)*time.Second)
		if want := time.Duration(step.late) * time.Second; c.lag != want {
			t.Errorf("at %d s the lag is %s, want %s: %s", step.at, c.lag, want, step.reason)
		}
	}
}
