package model

import (
	"testing"
	"time"
)

func TestFirstSampleOfAMasterCoversOnlyItsTerm(t *testing.T) {
	now := time.Now()
	for since, want := range map[time.Time]time.Duration{
		{}:                         5 * time.Second,
		now.Add(-time.Hour):        5 * time.Second,
		now.Add(-2 * time.Second):  2 * time.Second,
		now.Add(-time.Millisecond): time.Second,
		now.Add(time.Hour):         time.Second, // the clock was set back
	} {
		if got := timeAsMaster(5*time.Second, now, since); got != want {
			t.Errorf("master since %v: got %v, want %v", since, got, want)
		}
	}
}
