package wal

import (
	"bytes"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	testseed "github.com/quorate/quorate/internal/testkit/seed"
)

// With one corrupt byte in the log, Salvage recovers all entries before it. It also recovers the
// entries after it if the caller already has the corrupt entry.
func TestSalvage(t *testing.T) {
	files, all, _ := buildSampleLog(t, true)
	salvaged := func(fs *vfs.MemFS, after Index) []Entry {
		t.Helper()
		must(t, fs.RemoveAll("new"))
		term := uint64(0)
		if after > 0 {
			term = all[after-1].Term
		}
		last, err := Salvage(fs, "wal", "new", after, term)
		must(t, err)
		l, err := Open("new", Options{FS: fs, FillAhead: -1})
		must(t, err)
		defer l.Close()
		if l.LastIndex() != last {
			t.Fatalf("Salvage returned %d, but the log ends with %d", last, l.LastIndex())
		}
		if last == after {
			return nil
		}
		es, err := l.Entries(after+1, last+1, 1<<20)
		must(t, err)
		return es
	}
	same := func(a, b []Entry) bool {
		for i := range a {
			if i >= len(b) || a[i].Index != b[i].Index || a[i].Term != b[i].Term || !bytes.Equal(a[i].Data, b[i].Data) {
				return false
			}
		}
		return true
	}
	if got := salvaged(newDisk(t, files), 0); len(got) != len(all) || !same(got, all) {
		t.Errorf("intact log with %d entries: salvaged %d", len(all), len(got))
	}
	const stride = 59 // shorter than an entry, so that every seed corrupts each entry
	first, lost := int(testseed.Of(t)%stride), map[Index]bool{}
	for name, b := range files {
		for at := first; at < len(b); at += stride {
			b[at] ^= 1
			fs := newDisk(t, files)
			b[at] ^= 1
			got := salvaged(fs, 0)
			if !same(got, all) {
				t.Fatalf("flip at %d of %s: the %d salvaged entries differ from the written ones", at, name, len(got))
			}
			if len(got) == len(all) {
				continue
			}
			missing := Index(len(got) + 1)
			lost[missing] = true
			// A corrupt header makes the whole segment unreadable.
			if rest, want := salvaged(fs, missing), all[missing:]; !same(rest, want) || at >= headerLen && len(rest) != len(want) {
				t.Fatalf("flip at %d of %s: the %d entries salvaged after entry %d differ from the %d written ones", at, name, len(rest), missing, len(want))
			}
		}
	}
	if len(lost) != len(all) {
		t.Errorf("only %d of %d entries were corrupted", len(lost), len(all))
	}
}
