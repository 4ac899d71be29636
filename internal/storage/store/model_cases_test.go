package store

import (
	"errors"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/testkit/memdisk"
)

// TestRareSequences compares the store with the model in sequences that a short random run seldom
// produces. Queue a starts with two messages, and queue b is empty. The power fails after each step.
func TestRareSequences(t *testing.T) {
	t.Parallel()
	const a, b = QueueID(1), QueueID(2)
	xid, header := Xid{Global: "g"}, []byte("h")
	for name, steps := range map[string][]func(*Batch){
		"acknowledgement after a purge": {
			func(x *Batch) { x.Bin(a, HowPurged, "u", 1) },
			func(x *Batch) { x.Remove(a, Pos{Seq: 1}) },
		},
		"empty queue leaves nothing in the bin": {
			func(x *Batch) { x.Bin(b, HowPurged, "u", 1); x.Bin(b, HowDeleted, "u", 1) },
		},
		"queue with messages is not idle": {
			func(x *Batch) { x.DeleteIdle(a) },
		},
		"branch with a reused XID": {
			func(x *Batch) {
				x.Move(a, Pos{Seq: 1}, b, 0, header)
				x.Schedule(Schedule{Due: 1, Header: header, Body: []byte("job")})
				x.CreateQueue(KindSubscription, "s", &Subscription{Client: "c", Topic: "t"})
				x.Prepare(xid, 1)
			},
			func(x *Batch) { x.CommitBranch(xid, false, 2) },
			func(x *Batch) { x.Remove(a, Pos{Seq: 2}); x.Prepare(xid, 3) },
			func(x *Batch) { x.RollbackBranch(xid, true, 4) },
			func(x *Batch) { x.ForgetBranch(xid) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			disk := memdisk.New()
			x := newRetainRig(t, disk)
			x.limit.Store(0)
			x.send(2, a)
			for _, step := range steps {
				var batch Batch
				step(&batch)
				propose(t, x.s, &batch)
				x.expect(0)
				disk = disk.Cut(memdisk.Loss{})
				if err := x.s.Close(); err != nil {
					t.Fatal(err)
				}
				x.s = x.log.open(t, disk, "store", retainAll(x.limit))
				x.expect(0)
			}
		})
	}
}

// An invalid operation keeps its whole batch out of the log.
func TestInvalidOperationRefusesBatch(t *testing.T) {
	s, log, q := newRig(t, memdisk.New(), Options{})
	first, long, header := Pos{Seq: 1}, Xid{Global: strings.Repeat("x", MaxXid+1)}, make([]byte, MaxHeader+1)
	for name, add := range map[string]func(*Batch){
		"message ID":       func(b *Batch) { b.Enqueue(Enqueue{Targets: []Target{{q, 0}}, ID: strings.Repeat("x", MaxSentID+1)}) },
		"queue kind":       func(b *Batch) { b.CreateQueue(99, "", nil) },
		"moved header":     func(b *Batch) { b.Move(q, first, q, 0, header) },
		"shifted header":   func(b *Batch) { b.Shift(q, first, q, 0, 0, header) },
		"lane of a move":   func(b *Batch) { b.Move(q, first, q, Lanes, nil) },
		"lane of a shift":  func(b *Batch) { b.Shift(q, first, q, Lanes, 0, nil) },
		"lane of a count":  func(b *Batch) { b.SetCount(q, Pos{Lanes, 1}, 1) },
		"reason for a bin": func(b *Batch) { b.Bin(q, 99, "u", 1) },
		"prepared XID":     func(b *Batch) { b.Prepare(long, 1) },
		"committed XID":    func(b *Batch) { b.CommitBranch(long, false, 1) },
		"forgotten XID":    func(b *Batch) { b.ForgetBranch(long) },
	} {
		var b Batch
		b.Pause(q, true)
		add(&b)
		var refusal error
		before := len(log.entries)
		s.Propose(&b, func(_ Result, err error) { refusal = err })
		if !errors.Is(refusal, ErrInvalid) && !errors.Is(refusal, ErrTooLarge) || len(log.entries) != before {
			t.Errorf("%s: %v, and %d new log entries", name, refusal, len(log.entries)-before)
		}
	}
}
