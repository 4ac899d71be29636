package audit

import (
	"bufio"
	"bytes"
	"encoding/json"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

var quiet = slog.New(slog.NewTextHandler(io.Discard, nil))

// readRecords returns the records in a file. It fails the test if a line is incomplete.
func readRecords(t *testing.T, path string) (all []Record) {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for s := bufio.NewScanner(bytes.NewReader(data)); s.Scan(); {
		var r Record
		if err := json.Unmarshal(s.Bytes(), &r); err != nil {
			t.Fatalf("%s: %v", s.Bytes(), err)
		}
		all = append(all, r)
	}
	return all
}

// Rotation limits the size and number of files, and keeps the records in order.
func TestRotation(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	const records, size = 200, 1000
	l := Open(path, size, quiet)
	for i := range records {
		l.Write(Record{Time: time.UnixMilli(int64(i)).UTC(), User: "ann", Source: "10.1.2.3:4", What: "login"})
	}
	l.Close()
	files, err := filepath.Glob(path + "*")
	if err != nil || len(files) != maxRotatedFiles+1 {
		t.Fatalf("the files are %v, %v; want %d", files, err, maxRotatedFiles+1)
	}
	slices.Reverse(files)                    // the oldest first
	next := records - countRecords(t, files) // the oldest record that was kept
	for _, f := range files {
		if info, err := os.Stat(f); err != nil || info.Size() > size || info.Mode().Perm() != 0o600 {
			t.Errorf("%s: %v, %v", f, info, err)
		}
		for _, r := range readRecords(t, f) {
			if r.Time.UnixMilli() != int64(next) || r.User != "ann" || r.Lost != 0 {
				t.Fatalf("%s has %+v where record %d should be", f, r, next)
			}
			next++
		}
	}
}

func countRecords(t *testing.T, files []string) (n int) {
	for _, f := range files {
		n += len(readRecords(t, f))
	}
	return n
}

// While the file cannot be written, writes do not block and the error is logged once. The next
// record in the file has the number of lost records.
func TestMissingDirectory(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "mount")
	path := filepath.Join(dir, "audit.log")
	var logged strings.Builder
	l := Open(path, 1000, slog.New(slog.NewTextHandler(&logged, nil)))
	l.append(Record{What: "1"})
	l.append(Record{What: "2"})
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	l.append(Record{What: "3"})
	l.append(Record{What: "4"})
	l.Close()
	got := readRecords(t, path)
	if len(got) != 2 || got[0].What != "3" || got[0].Lost != 2 || got[1].Lost != 0 {
		t.Errorf("the file has %+v", got)
	}
	if n := strings.Count(logged.String(), "cannot be written"); n != 1 {
		t.Errorf("the error was logged %d times, want 1: %s", n, &logged)
	}
}

// A full disk loses only the record whose write failed.
func TestDiskIsFull(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	if err := os.Symlink("/dev/full", path); err != nil {
		t.Fatal(err)
	}
	l := Open(path, 1000, quiet)
	l.append(Record{What: "1"})
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	l.append(Record{What: "2"})
	l.Close()
	if got := readRecords(t, path); len(got) != 1 || got[0].What != "2" || got[0].Lost != 1 {
		t.Errorf("the file has %+v", got)
	}
}

func TestLongTextIsNotQueued(t *testing.T) {
	l := &Log{records: make(chan Record, 1)}
	l.Write(Record{On: strings.Repeat("a", 4<<20)})
	if r := <-l.records; r.On != strings.Repeat("a", maxWrittenText)+"…" {
		t.Errorf("the record keeps %d bytes", len(r.On))
	}
}

// Write drops and counts the records that do not fit into the queue.
func TestWriteDoesNotWait(t *testing.T) {
	l := &Log{records: make(chan Record, 1)}
	for range 3 {
		l.Write(Record{})
	}
	if n := l.lost.Load(); n != 2 {
		t.Errorf("%d records were lost, want 2", n)
	}
}

func TestRecordAfterCrashStartsANewLine(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	if err := os.WriteFile(path, []byte(`{"time":"20`), 0o600); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		l := Open(path, 1000, quiet)
		l.Write(Record{What: "purge"})
		l.Close()
	}
	if page, err := Read(path, Query{Limit: 10}); err != nil || len(page.Records) != 2 || page.Skipped != 1 {
		t.Errorf("got %+v, %v", page, err)
	}
}

// With copytruncate, logrotate empties the open file. A needless rotation would delete the oldest copy.
func TestEmptiedFileIsNotRotated(t *testing.T) {
	l := &Log{path: filepath.Join(t.TempDir(), "audit.log"), maxSize: 100, log: quiet}
	for range 2 {
		l.append(Record{What: "purge"})
		if err := os.Truncate(l.path, 0); err != nil {
			t.Fatal(err)
		}
	}
	l.file.Close()
	if _, err := os.Stat(l.path + ".1"); err == nil {
		t.Error("the empty file was rotated")
	}
}
