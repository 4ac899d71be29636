package wal

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/scrub"
)

// scrubbedLog returns a log of four segments with 1 MiB each.
func scrubbedLog(t *testing.T) *Log {
	l, err := Open("log", Options{FS: vfs.NewMem(), SegmentSize: 1 << 20, Recycle: true})
	for i := Index(1); i <= 16 && err == nil; i++ {
		err = l.Append(&State{Term: 1, Commit: i}, []Entry{{Index: i, Term: 1, Data: make([]byte, 256<<10)}})
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() }) // the files may be damaged
	return l
}

func TestScrubFindsDamagedSegments(t *testing.T) {
	l := scrubbedLog(t)
	want := []string{l.path(segmentName(1)), l.path(segmentName(3)), l.path(segmentName(4))}
	for i, offset := range []int64{20, 900_000} {
		f, err := l.fs.OpenReadWrite(want[1+i], vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.WriteAt([]byte{1}, offset); errors.Join(err, f.Close()) != nil {
			t.Fatal(err)
		}
	}
	var got []string
	pass := scrub.NewPass(t.Context(), 1<<40, func(path string, _ error) { got = append(got, path) })
	if err := errors.Join(l.fs.Remove(want[0]), l.Scrub(pass)); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, want %q: %v", got, want, err)
	}
}

func TestScrubKeepsItsRateAndSkipsDroppedSegments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := scrubbedLog(t)
		time.AfterFunc(400*time.Millisecond, func() {
			if err := l.TruncateFront(9); err != nil {
				t.Error(err)
			}
		})
		began := time.Now()
		if err := l.Scrub(scrub.NewPass(t.Context(), 1<<20, func(path string, err error) { t.Error(path, err) })); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took < 2400*time.Millisecond || took > 3*time.Second {
			t.Errorf("reading 2.5 MiB took %v", took)
		}
	})
}
