package wal

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/quorate/quorate/internal/testkit/memdisk"
)

const lentSegmentSize = 2 << 20

func lentData(i Index) []byte { return bytes.Repeat([]byte{byte(i), kindEntry}, int(i*i%3000)) }

// lendingLog returns a log whose first two segments are full, lent and dropped.
func lendingLog(t *testing.T) (*memdisk.FS, *Log, []Index) {
	t.Helper()
	fsys := memdisk.New()
	l, err := Open("log", Options{FS: fsys, SegmentSize: lentSegmentSize, Recycle: true})
	for i := Index(1); err == nil && len(l.Files()) < 3; i++ {
		err = l.Append(&State{Term: 1, Commit: i}, []Entry{{Index: i, Term: 1, Data: lentData(i)}})
	}
	if err := errors.Join(err, fsys.MkdirAll("lent", 0o750)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	lent, err := l.Lender().Lend(l.LastIndex(), "lent")
	if err := errors.Join(err, l.TruncateFront(l.LastIndex())); err != nil || len(lent) != 3 || l.w.spare.size > 0 {
		t.Fatalf("lent %v, spare %+v: %v", lent, l.w.spare, err)
	}
	return fsys, l, lent
}

func TestDamageHidesOneLentEntry(t *testing.T) {
	fsys, _, lent := lendingLog(t)
	if err := fsys.Damage("lent/"+LentName(lent[0]), memdisk.FlipBit, lentSegmentSize/2); err != nil {
		t.Fatal(err)
	}
	s, err := OpenLent(fsys, "lent", lent[0])
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	shuffled := rand.New(rand.NewPCG(1, 2)).Perm(int(lent[1] - 1))
	for _, order := range [][]int{shuffled, slices.Sorted(slices.Values(shuffled))} {
		hidden := 0
		for _, n := range order {
			if data, err := s.Entry(Index(n + 1)); errors.Is(err, ErrCorrupt) {
				hidden++
			} else if err != nil || !bytes.Equal(data, lentData(Index(n+1))) {
				t.Fatalf("entry %d has %d bytes: %v", n+1, len(data), err)
			}
		}
		if _, err := s.Entry(lent[1]); hidden != 1 || err == nil {
			t.Errorf("%d entries are hidden, and one of the next segment gives %v", hidden, err)
		}
	}
}

func TestReturnedSegmentIsRecycled(t *testing.T) {
	fsys, l, lent := lendingLog(t)
	if err := l.Lender().Return(lent[0], "lent", false); err != nil || l.w.spare.size > 0 {
		t.Fatalf("spare %+v: %v", l.w.spare, err)
	}
	if err := l.Lender().Return(lent[1], "lent", true); err != nil || !l.w.spare.ready {
		t.Fatalf("spare %+v: %v", l.w.spare, err)
	}
	if names, _ := fsys.List("lent"); len(names) != 1 {
		t.Errorf("the borrower still has %q", names)
	}
}
