package password

import (
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"
)

func TestResetReplacesEveryEarlierPassword(t *testing.T) {
	var none Record
	first, one := none.Another()
	second, other := none.Another()
	both := one.Merge(other).Merge(one).Merge(none)
	if !both.Accepts(first) || !both.Accepts(second) || len(both.Hashes) != 2 {
		t.Errorf("two passwords of one generation give %v", both)
	}
	if both.Accepts("") || both.Accepts(both.Hashes[0]) || strings.Contains(both.String(), first) {
		t.Errorf("%v reveals a login", both)
	}
	now := time.Now()
	_, reset := both.Replacement(now)
	_, withSlowClock := reset.Replacement(now.Add(-time.Hour))
	_, uninformed := none.Replacement(now.Add(time.Second))
	for _, later := range []Record{withSlowClock, uninformed} {
		if !both.Merge(reset).Merge(later).Equal(later) || !later.Merge(reset).Merge(both).Equal(later) {
			t.Errorf("%v does not replace %v", later, reset)
		}
	}
}

func TestFile(t *testing.T) {
	dir, want := t.TempDir(), File{Cluster: 7}
	want.Password, want.Known = want.Known.Another()
	if got, err := Load(dir); got.Password != "" || err != nil {
		t.Errorf("without a file: %v, %v", got, err)
	}
	path := filepath.Join(dir, FileName)
	if err := os.WriteFile(path, []byte(`{"password": "cut`), 0o644); err != nil {
		t.Fatal(err)
	}
	if got, err := Load(dir); got.Password != "" || err == nil {
		t.Errorf("with a damaged file: %v, %v", got, err)
	}
	if err := want.Save(dir); err != nil {
		t.Fatal(err)
	}
	if got, err := Load(dir); !reflect.DeepEqual(got, want) || err != nil {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
	if info, err := os.Stat(path); err != nil || runtime.GOOS != "windows" && info.Mode().Perm() != 0o600 {
		t.Errorf("others can read the file: %v, %v", info, err)
	}
}

func FuzzParseRecord(f *testing.F) {
	f.Add("")
	f.Add(`{"generation":1,"hashes":["00"]}`)
	f.Fuzz(func(t *testing.T, text string) {
		r, _ := ParseRecord(text)
		if again, err := ParseRecord(r.String()); err != nil || again.String() != r.String() {
			t.Errorf("%v becomes %v, %v", r, again, err)
		}
	})
}
