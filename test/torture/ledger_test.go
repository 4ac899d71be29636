package main

import (
	"testing"
	"time"
)

func TestLedger(t *testing.T) {
	at := time.Date(2026, 12, 17, 6, 0, 0, 0, time.UTC)
	text := ""
	for i, r := range []record{
		{at, "aaaaaaa", "peers", 3, 1, time.Hour, 10, 2, 0},
		{at.Add(time.Hour), "aaaaaaa", "peers", 5, 1 << 63, 30 * time.Minute, 5, 1, 1},
		{at.Add(2 * time.Hour), "bbbbbbb+", "zookeeper", 3, 7, time.Minute, 1, 1, 0},
	} {
		back, err := parseRecord(r.String())
		if err != nil || back != r {
			t.Errorf("record %d is parsed as %v, %v", i, back, err)
		}
		text += r.String() + "\n"
	}
	sums, err := sum(text)
	if err != nil || len(sums) != 2 {
		t.Fatalf("sums: %v, %v", sums, err)
	}
	if s := sums[0]; s.revision != "bbbbbbb+" || s.nodes != 1 {
		t.Errorf("want the latest revision first, got %v", s)
	}
	if s := sums[1]; s.nodes != 2 || s.took != 90*time.Minute || s.confirmed != 15 || s.faults != 3 || s.violations != 1 {
		t.Errorf("want the sum of both runs of the first revision, got %v", s)
	}
	if _, err := sum("nonsense\n"); err == nil {
		t.Error("a malformed line was accepted")
	}
}
