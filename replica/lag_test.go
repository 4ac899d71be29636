package replica

import (
	"testing"
	"time"

	"github.com/quorate/quorate/wal"
)

func TestLagTracker(t *testing.T) {
	var c lagTracker
	for _, step := range []struct {
		at            int // seconds
		slave, leader wal.Index
		late          int
		reason        string
	}{
		{1, 10, 10, 0, "it has everything"},
		{2, 10, 20, 1, "it had everything a second ago"},
		{3, 12, 30, 2, "it moves, but not as far as the log was then"},
		{4, 21, 40, 2, "it has what there was at 2"},
		{5, 39, 50, 3, "it has not come to the next mark"},
		{6, 50, 50, 0, "it has everything again"},
		{9, 50, 50, 0, "nothing is sent"},
	} {
		c.update(step.slave, step.leader, time.Duration(step.at)*time.Second)
		if want := time.Duration(step.late) * time.Second; c.lag != want {
			t.Errorf("at %d s it is late by %s, want %s: %s", step.at, c.lag, want, step.reason)
		}
	}
}
