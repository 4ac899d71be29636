package store

import (
	"errors"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// openAtLatestLevel opens a store whose format level supports XA branches.
func openAtLatestLevel(t *testing.T, o Options) (*Store, *memLog) {
	t.Helper()
	log := &memLog{t: t}
	s := log.open(t, vfs.NewMem(), "store", o)
	t.Cleanup(func() { s.Close() })
	var b Batch
	b.Level(branchVersion)
	b.CreateQueue(KindQueue, "q", nil)
	do(t, s, &b)
	return s, log
}

func do(t *testing.T, s *Store, b *Batch) []Outcome {
	t.Helper()
	var ops []Outcome
	s.Propose(b, func(r Result, err error) {
		if err != nil {
			t.Fatal(err)
		}
		ops = r.Ops
	})
	return ops
}

// The operations before a commit can exceed one log entry, and take effect together with it.
func TestOperationsBeforeACommit(t *testing.T) {
	s, _ := openAtLatestLevel(t, Options{})
	x := Xid{Format: 1, Global: "g"}
	var prepare, commit Batch
	prepare.Enqueue(Enqueue{Targets: []Target{{1, 0}}})
	prepare.Prepare(x, 7)
	do(t, s, &prepare)
	const n = 2 * maxBatch / PartSize
	for range n {
		commit.Enqueue(Enqueue{Targets: []Target{{1, 0}}, Body: make([]byte, PartSize)})
	}
	commit.CommitBranch(x, false, 8)
	outs := do(t, s, &commit)
	if len(outs) != n+2 || s.Branch(x).State != BranchCommitted {
		t.Fatalf("%d outcomes, want %d; the branch is %v", len(outs), n+2, s.Branch(x).State)
	}
	for i, out := range outs[:n+1] {
		if out.Code != Done || out.Seqs[0] != Seq(i+1) || out.Index != outs[n+1].Index {
			t.Errorf("outcome %d: %+v", i, out)
		}
	}
}

// TestLargeBranch checks that a large branch is staged in pieces and becomes prepared with the last
// piece.
func TestLargeBranch(t *testing.T) {
	s, log := openAtLatestLevel(t, Options{})
	x := Xid{Format: 1, Global: "g", Branch: "b"}
	before := len(log.entries)
	b := &Batch{}
	for i := range 5 {
		b.Enqueue(Enqueue{Targets: []Target{{1, 0}}, Header: fmt.Append(nil, i), Body: make([]byte, PartSize/2+i*PartSize/4)})
	}
	b.Prepare(x, 7)
	if out := do(t, s, b); len(out) != 1 || out[0].Code != Done {
		t.Fatalf("%+v", out)
	}
	if n := len(log.entries) - before; n < 3 {
		t.Errorf("%d entries", n)
	}
	if got, want := s.Branch(x), (Branch{Xid: x, State: BranchPrepared, Wall: 7, Sends: 5}); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
	if q, _ := s.Queue(1); q.Depth != 0 {
		t.Errorf("%d messages before the commit", q.Depth)
	}
	var commit Batch
	commit.CommitBranch(x, false, 8)
	if out := do(t, s, &commit); len(out) != 6 || out[5].Code != Done {
		t.Errorf("%+v", out)
	}
	if q, _ := s.Queue(1); q.Depth != 5 {
		t.Errorf("%d messages after the commit", q.Depth)
	}
}

// TestManyBranches checks the limits on prepared operations and on remembered outcomes.
func TestManyBranches(t *testing.T) {
	s, _ := openAtLatestLevel(t, Options{MaxPrepared: 3})
	s.mu.branchOutcomes.limit = 2
	prepare := func(i int) (err error) {
		b := &Batch{}
		for range 2 {
			b.Enqueue(Enqueue{Targets: []Target{{1, 0}}, Header: []byte("h")})
		}
		b.Prepare(Xid{Global: fmt.Sprint(i)}, 1)
		s.Propose(b, func(_ Result, e error) { err = e })
		return err
	}
	for i := range 4 {
		if err := prepare(i); err != nil {
			t.Fatal(err)
		}
		if err := prepare(99); !errors.Is(err, ErrTooLarge) {
			t.Errorf("prepare above the limit: got %v, want ErrTooLarge", err)
		}
		var b Batch
		b.CommitBranch(Xid{Global: fmt.Sprint(i)}, false, 2)
		do(t, s, &b)
	}
	for i, want := range []BranchState{BranchUnknown, BranchUnknown, BranchCommitted, BranchCommitted} {
		if got := s.Branch(Xid{Global: fmt.Sprint(i)}).State; got != want {
			t.Errorf("branch %d is %s, want %s", i, got, want)
		}
	}
}
