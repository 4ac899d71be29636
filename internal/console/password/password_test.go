package password

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"
)

func TestResetReplacesEveryEarlierPassword(t *testing.T) {
	var none Record
	first, second := none.Another(), none.Another()
	both := first.Record().Merge(second.Record()).Merge(first.Record()).Merge(Secret{}.Record())
	if !both.Accepts(first.Password) || !both.Accepts(second.Password) || len(both.Hashes) != 2 {
		t.Errorf("two passwords of one generation give %v", both)
	}
	if both.Accepts("") || both.Accepts(both.Hashes[0]) || strings.Contains(both.String(), first.Password) {
		t.Errorf("%v reveals a login", both)
	}
	now := time.Now()
	reset := both.Replacement(now)
	for name, later := range map[string]Secret{
		"a node with a slow clock":          reset.Record().Replacement(now.Add(-time.Hour)),
		"a node that has missed the resets": none.Replacement(now.Add(time.Second)),
	} {
		for _, r := range []Record{both.Merge(reset.Record()).Merge(later.Record()), later.Record().Merge(reset.Record()).Merge(both)} {
			if !r.Accepts(later.Password) || len(r.Hashes) != 1 {
				t.Errorf("a reset by %s gives %v", name, r)
			}
		}
	}
}

func TestFile(t *testing.T) {
	dir, want := t.TempDir(), Record{Generation: 7}.Another()
	if got, err := Load(dir); got != (Secret{}) || err != nil {
		t.Errorf("without a file: %v, %v", got, err)
	}
	path := filepath.Join(dir, fileName)
	if err := os.WriteFile(path, []byte(`{"password": "cut`), 0o644); err != nil {
		t.Fatal(err)
	}
	if got, err := Load(dir); got != (Secret{}) || err == nil {
		t.Errorf("with a damaged file: %v, %v", got, err)
	}
	if err := want.Save(dir); err != nil {
		t.Fatal(err)
	}
	if got, err := Load(dir); got != want || err != nil {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
	if info, err := os.Stat(path); err != nil || runtime.GOOS != "windows" && info.Mode().Perm() != 0o600 {
		t.Errorf("others can read the file: %v, %v", info, err)
	}
}

func FuzzParseRecord(f *testing.F) {
	f.Add("")
	f.Add(Record{Generation: 1}.Another().Record().String())
	f.Fuzz(func(t *testing.T, text string) {
		r, _ := ParseRecord(text)
		if again, err := ParseRecord(r.String()); err != nil || again.String() != r.String() {
			t.Errorf("%v becomes %v, %v", r, again, err)
		}
	})
}
