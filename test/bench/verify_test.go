package main

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestVerification(t *testing.T) {
	for _, c := range []struct {
		name     string
		received []stamp
		want     error
	}{
		{"all messages, in any order", []stamp{30, 0, 10, 20}, nil},
		{"a lost message", []stamp{0, 10, 20}, errMismatch},
		{"a duplicate", []stamp{0, 10, 20, 30, 30}, errMismatch},
		{"a duplicate in place of a lost message", []stamp{0, 10, 20, 20}, errMismatch},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tally, received := newTally(), make(chan error)
				for _, s := range c.received {
					tally.add(s)
				}
				go func() {
					<-tally.done
					received <- nil
				}()
				if err := tally.await(total{3, 60}.plus(1), time.Second, received); !errors.Is(err, c.want) {
					t.Errorf("got %v, want %v", err, c.want)
				}
			})
		})
	}
}

// A stall of the broker must appear in the latency of every message that was due during the stall.
func TestPacedQuotaKeepsItsSchedule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, q := time.Now(), newQuota(time.Second, 0).paced(100)
		<-time.After(2 * time.Second)
		for i := 1; i <= 100; i++ {
			want := began.Add(time.Duration(i) * 10 * time.Millisecond)
			if at, ok := q.take(); !ok || !at.Equal(want) {
				t.Fatalf("message %d: got %v, %t, want %v", i, at, ok, want)
			}
		}
		if _, ok := q.take(); ok {
			t.Error("the quota permits more than 100 messages")
		}
	})
}

func TestRatiosPairTheRounds(t *testing.T) {
	var all []result
	for round, rates := range [][2]float64{{100, 50}, {300, 100}, {200, 200}} {
		all = append(all, result{id: "quorate", work: "a", round: round, rate: rates[0]}, result{id: "nats", work: "a", round: round, rate: rates[1]})
	}
	if got, want := roundRatios(all, "a", "quorate", "nats", rateOf).String(), "2.00 (1.00–3.00)"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	all[5].absent = "failed the verification"
	if got, want := roundRatios(all, "a", "quorate", "nats", rateOf).String(), "2.50 (2.00–3.00), reference failed in 1 of 3 rounds"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	all[0].absent = "failed the verification"
	if got := roundRatios(all, "a", "quorate", "nats", rateOf).String(); got != "failed" {
		t.Errorf("with a failed round: got %s, want failed", got)
	}
}
