package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/cluster/recovery"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// A single node with a damaged log must not start with an empty store. It reports the damage, and
// continues with the readable data after the operator has run cluster recover.
func TestDamagedLogOfSingleNode(t *testing.T) {
	ports, err := proc.Ports(1)
	if err != nil {
		t.Fatal(err)
	}
	address := "127.0.0.1:" + strconv.Itoa(ports[0])
	data := filepath.Join(t.TempDir(), "data")
	defer quorate(t, "stop", "--data", data) // in case the test fails early
	start := []string{"start", "--wait", "2m", "--data", data, "--stomp", address}
	must(t, start...)
	for _, text := range []string{"the first", "the second", "the third"} {
		must(t, "producer", "-q", "--broker-url", "stomp://"+address, "--destination", "/queue/q", "--count", "1", "--message", text)
	}
	must(t, "stop", "--data", data)
	corruptLog(t, filepath.Join(data, "store"), "the second")

	quorate(t, append(start, "--wait", "1ms")...)
	reported := func() bool {
		out, _, _ := quorate(t, "status", "--data", data)
		return strings.Contains(out, "quorate cluster recover")
	}
	if !waitUntil(t.Context(), 2*time.Minute, reported) {
		t.Fatal("the status of a node with a damaged log does not mention cluster recover")
	}
	must(t, "stop", "--data", data)
	if out := must(t, "cluster", "recover", data, "--yes"); !strings.Contains(out, "has 1 messages") || !strings.Contains(out, missingSubscriptions) {
		t.Errorf("unexpected report:\n%s", out)
	}
	must(t, start...)
	if got := must(t, "consumer", "--broker-url", "stomp://"+address, "--destination", "/queue/q", "--count", "1", "--print"); got != "the first\n" {
		t.Errorf("the recovered message is %q", got)
	}
}

// The store with the most readable entries is chosen, even if the rest of its log is damaged.
func TestRecoverComparesDamagedLogs(t *testing.T) {
	table := &membership.Table{Cluster: membership.NewCluster(), Replicas: 3, Version: 1, Members: []membership.Member{{Name: "a", ID: 1}, {Name: "b", ID: 2}, {Name: "c", ID: 3}}}
	var dirs []string
	for i, last := range []wal.Index{12, 20, 15} {
		dir := filepath.Join(t.TempDir(), "leveldb")
		makeStore(t, dir, table, last)
		identity := membership.Identity{Cluster: table.Cluster, ID: table.Members[i].ID, MemberName: table.Members[i].Name}
		if err := identity.Save(vfs.Default, dir); err != nil {
			t.Fatal(err)
		}
		if i > 0 {
			corruptLog(t, dir, fmt.Sprintf("entry %d", last))
		}
		dirs = append(dirs, dir)
	}
	out := must(t, append([]string{"cluster", "recover", "--json"}, dirs...)...)
	var p recovery.Report
	if err := json.Unmarshal([]byte(out), &p); err != nil {
		t.Fatal(err)
	}
	if p.Best != dirs[1] || p.Stores[1].Entry != 19 || p.Stores[2].Entry != 14 {
		t.Errorf("unexpected report:\n%s", out)
	}
}

// makeStore creates a store whose index ends at entry 9 and whose log ends at entry last.
func makeStore(t *testing.T, dir string, table *membership.Table, last wal.Index) {
	t.Helper()
	s, err := store.Open(filepath.Join(dir, disk.StateDir), store.Options{})
	if err != nil {
		t.Fatal(err)
	}
	s.Settle(9, 3, append([]byte{1, 0}, table.Append(nil)...))                     // see replica.encodeMembership
	if _, _, _, err := s.Checkpoint(filepath.Join(t.TempDir(), "x")); err != nil { // flushes the state to the index
		t.Fatal(err)
	}
	log, err := wal.Open(filepath.Join(dir, disk.LogDir), wal.Options{})
	if err := errors.Join(err, s.Close()); err != nil {
		t.Fatal(err)
	}
	if err := log.Reset(9, 3); err != nil {
		t.Fatal(err)
	}
	for i := wal.Index(10); i <= last; i++ {
		if err := log.Append(nil, []wal.Entry{{Index: i, Term: 3, Kind: 2, Data: fmt.Appendf(nil, "entry %d", i)}}); err != nil {
			t.Fatal(err)
		}
	}
	if err := log.Close(); err != nil {
		t.Fatal(err)
	}
}

// corruptLog flips one bit of text in the log of a store.
func corruptLog(t *testing.T, dir, text string) {
	t.Helper()
	segments, err := filepath.Glob(filepath.Join(dir, disk.LogDir, "*.wal"))
	if err != nil || len(segments) != 1 {
		t.Fatal(segments, err)
	}
	raw, err := os.ReadFile(segments[0])
	if err != nil {
		t.Fatal(err)
	}
	raw[bytes.Index(raw, []byte(text))] ^= 1
	if err := os.WriteFile(segments[0], raw, 0o644); err != nil {
		t.Fatal(err)
	}
}
