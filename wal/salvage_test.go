package wal

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	testseed "github.com/quorate/quorate/internal/testkit/seed"
)

// With one corrupt byte in the log, Salvage recovers all entries before it. It also recovers the
// entries after it if the caller already has the corrupt entry.
func TestSalvage(t *testing.T) {
	files, all, _ := buildSampleLog(t, true)
	rng := rand.New(rand.NewPCG(testseed.Of(t), 0))
	salvaged := func(fs *vfs.MemFS, after Index) []Entry {
		t.Helper()
		must(t, fs.RemoveAll("new"))
		term := uint64(0)
		if after > 0 {
			term = all[after-1].Term
		}
		last, err := Salvage(fs, "wal", "new", after, term)
		must(t, err)
		l, err := Open("new", Options{FS: fs})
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
	whole, partly := 0, 0
	for name := range files {
		for range 10 {
			corrupted := map[string][]byte{}
			for n, b := range files {
				corrupted[n] = bytes.Clone(b)
			}
			corrupted[name][rng.IntN(len(corrupted[name]))] ^= 1
			fs := newDisk(t, corrupted)
			got := salvaged(fs, 0)
			if !same(got, all) {
				t.Fatalf("the %d salvaged entries differ from the written ones", len(got))
			}
			if missing := Index(len(got) + 1); int(missing) <= len(all) { // the corrupt entry
				partly++
				if rest := salvaged(fs, missing); len(rest) != 0 && !same(rest, all[missing:]) {
					t.Fatalf("the entries salvaged after entry %d differ from the written ones", missing)
				} else if len(rest) == len(all)-int(missing) {
					whole++
				}
			}
		}
	}
	if partly == 0 || whole < partly/2 {
		t.Errorf("only %d of %d logs were salvaged past the corruption", whole, partly)
	}
}
