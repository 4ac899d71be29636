package test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// TestCompare runs store verify --compare on two copies of a store. The copies must be equal until
// they are written to, and must differ after each has received a slightly different message.
func TestCompare(t *testing.T) {
	t.Parallel()
	ctx := timeout(t, 2*time.Minute)
	ports, err := proc.Ports(1)
	if err != nil {
		t.Fatal(err)
	}
	url := fmt.Sprintf("stomp://127.0.0.1:%d", ports[0])
	send := func(data, body string) {
		t.Helper()
		for _, args := range [][]string{
			{"start", "--wait", "2m", "--data", data, "--stomp", url},
			{"producer", "--broker-url", "failover:(" + url + ")", "--destination", "/queue/q", "--message", body, "--count", "1"},
			{"stop", "--data", data},
		} {
			if out, err := quorate(ctx, args...); err != nil {
				t.Fatalf("quorate %s: %v\n%s", strings.Join(args, " "), err, out)
			}
		}
	}
	a, b := filepath.Join(t.TempDir(), "a"), filepath.Join(t.TempDir(), "b")
	send(a, "first")
	if err := os.CopyFS(b, os.DirFS(a)); err != nil {
		t.Fatal(err)
	}
	compare := func() (string, error) {
		return quorate(ctx, "store", "verify", "--compare", filepath.Join(a, "store"), filepath.Join(b, "store"))
	}
	if out, err := compare(); err != nil || !strings.Contains(out, "the same state") {
		t.Errorf("copies: %v\n%s", err, out)
	}
	send(a, "second")
	send(b, "zecond")
	padLog(t, a)
	padLog(t, b)
	if out, err := compare(); err == nil || !strings.Contains(out, "the stores differ") {
		t.Errorf("after different messages: %v\n%s", err, out)
	}
	if left, _ := filepath.Glob(filepath.Join(a, "store", "compare-*")); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}

// padLog extends the log of a stopped node to a fixed length with empty entries. Stores are compared
// at a common entry, but the number of entries that a node writes depends on timing.
func padLog(t *testing.T, data string) {
	t.Helper()
	const length = 100
	l, err := wal.Open(filepath.Join(data, "store", "log"), wal.Options{})
	if err != nil {
		t.Fatal(err)
	}
	state := l.State()
	var empty []wal.Entry
	for i := l.LastIndex() + 1; i <= length; i++ {
		empty = append(empty, wal.Entry{Index: i, Term: state.Term})
	}
	if err := errors.Join(l.Append(&state, empty), l.Sync(), l.Close()); err != nil {
		t.Fatal(err)
	}
}
