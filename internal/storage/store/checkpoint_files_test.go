package store

import (
	"io"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/wal"
)

// TestNewerThanPurge checks that NewerThan finds jobs and messages enqueued after a purge, and ignores
// messages in the bin.
func TestNewerThanPurge(t *testing.T) {
	fs := vfs.NewMem()
	s, _, q := newRig(t, fs, Options{})
	do := func(fill func(*Batch)) Outcome {
		t.Helper()
		b := &Batch{}
		fill(b)
		return propose(t, s, b)[0]
	}
	send := func(b *Batch) { b.Enqueue(Enqueue{Targets: []Target{{q, 0}}, Header: []byte("h")}) }
	schedule := func(b *Batch) { b.Schedule(Schedule{Due: 1}) }
	purge := func(b *Batch) { b.Bin(q, HowPurged, "", 1) }
	do(func(b *Batch) { b.Level(branchVersion) })
	do(func(b *Batch) {
		b.CreateQueue(KindSubscription, "internal", &Subscription{Name: "internal", Topic: "t"})
	})
	do(send)
	do(purge)
	do(send)
	last := do(purge).Bin
	do(schedule)
	at, _, _ := s.Applied()
	do(send)
	do(schedule)
	do(func(b *Batch) { b.DeleteQueue(last) })
	if _, _, _, err := s.Checkpoint("checkpoint"); err != nil {
		t.Fatal(err)
	}
	for than, jobs := range map[wal.Index]uint64{0: 2, at: 1} {
		got, err := NewerThan(t.Context(), fs, "checkpoint", than)
		if want := []Newer{{"q", 1}, {"the scheduler", jobs}}; err != nil || !slices.Equal(got, want) {
			t.Errorf("newer than %d: %v, %v, want %v", than, got, err, want)
		}
	}
	if sum, err := Summarize(t.Context(), fs, "checkpoint", true, io.Discard); err != nil || sum.Queues != 1 || sum.Subscriptions != 0 || sum.Messages != 1 {
		t.Errorf("%+v, %v", sum, err)
	}
}

func TestNewerThanCountsPreparedSends(t *testing.T) {
	s, _ := openAtLatestLevel(t, Options{})
	var at wal.Index
	for _, name := range []string{"older", "newer"} {
		at, _, _ = s.Applied()
		var b Batch
		b.Enqueue(Enqueue{Targets: []Target{{1, 0}}, Header: []byte("h")})
		b.Schedule(Schedule{Due: 1})
		b.Prepare(Xid{Global: name}, 1)
		do(t, s, &b)
	}
	if _, _, _, err := s.Checkpoint("checkpoint"); err != nil {
		t.Fatal(err)
	}
	got, err := NewerThan(t.Context(), s.fs, "checkpoint", at)
	if want := []Newer{{"prepared XA transactions of any age", 4}}; err != nil || !slices.Equal(got, want) {
		t.Errorf("%v, %v, want %v", got, err, want)
	}
}
