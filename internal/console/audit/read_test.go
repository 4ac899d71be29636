package audit

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// writeNumbered writes records whose field On counts from first to last.
func writeNumbered(path string, fileSize int64, first, last int) {
	l := Open(path, fileSize, slog.New(slog.DiscardHandler))
	for i := first; i <= last; i++ {
		l.Write(Record{User: "ann", What: "purge", On: strconv.Itoa(i)})
	}
	l.Close()
}

func mustRead(t *testing.T, path string, q Query) Page {
	t.Helper()
	page, err := Read(path, q)
	if err != nil {
		t.Fatal(err)
	}
	return page
}

func TestReadPagesAcrossRotations(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	if page := mustRead(t, path, Query{Limit: 7}); page.Records != nil || page.Next != "" {
		t.Errorf("a missing log has %+v", page)
	}
	writeNumbered(path, 4096, 1, 100)
	want, written := 100, 100
	for q := (Query{Limit: 7}); ; {
		page := mustRead(t, path, q)
		for _, r := range page.Records {
			if r.On != strconv.Itoa(want) {
				t.Fatalf("got record %s, want %d", r.On, want)
			}
			want--
		}
		if q.Before = page.Next; page.Next == "" {
			break
		}
		writeNumbered(path, 4096, written+1, written+8) // rotates the log between some of the pages
		written += 8
	}
	if want != 0 {
		t.Errorf("the records up to %d are missing", want)
	}

	old := mustRead(t, path, Query{Limit: 1}).Next
	writeNumbered(path, 4096, 1000, 2000)
	if page := mustRead(t, path, Query{Before: old, Limit: 1}); page.Records != nil || page.Next != "" {
		t.Errorf("a position in a deleted file has %+v", page)
	}
	if _, err := Read(path, Query{Before: "yesterday"}); !errors.Is(err, ErrPosition) {
		t.Errorf("an invalid position: %v", err)
	}
	if _, err := Read(filepath.Dir(path), Query{}); err == nil {
		t.Error("a directory was read as a log")
	}
}

func TestReadIsBounded(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	text := `{"what":"purge","on":"` + strings.Repeat("é", readBlock) + `"}` + "\n" +
		strings.Repeat("x", maxLine+10) + "\nnot JSON\n" + `{"what":"login"}` + "\n" + `{"what":"cut o`
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	q := Query{Limit: 10, Match: func(r *Record) bool { return r.What == "purge" }}
	first := mustRead(t, path, q)
	if first.Records != nil || first.Next == "" || first.Skipped != 3 {
		t.Fatalf("the first page is %+v", first)
	}
	q.Before = first.Next
	second := mustRead(t, path, q)
	if len(second.Records) != 1 || second.Records[0].On != strings.Repeat("é", maxFieldText/2)+"…" || second.Next != "" {
		t.Errorf("the second page is %.200v", second)
	}
}

func FuzzRead(f *testing.F) {
	f.Add([]byte("{\"what\":\"login\"}\n\n{\"what\":\"purge\"}\n{"), "")
	f.Add([]byte("\n"), "e3b0c44298fc1c14-9")
	f.Fuzz(func(t *testing.T, content []byte, before string) {
		path := filepath.Join(t.TempDir(), "audit.log")
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		for range len(content) + 1 {
			page, err := Read(path, Query{Before: before, Limit: 1})
			if before = page.Next; err != nil || before == "" {
				return
			}
		}
		t.Error("the pages do not end")
	})
}
