package cli

import (
	"bytes"
	"context"
	"crypto/sha3"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// A copy of a running node can have an intact index and an intact log, but lack the entries between them.
func TestVerifyFindsGap(t *testing.T) {
	for dropped, want := range map[wal.Index]int{1: 0, 2: 1} {
		dir := t.TempDir()
		state, stateErr := store.Open(filepath.Join(dir, "store"), store.Options{})
		log, logErr := wal.Open(filepath.Join(dir, "log"), wal.Options{})
		if err := errors.Join(stateErr, logErr); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(state.Close(), log.Reset(dropped, 1), log.Close()); err != nil {
			t.Fatal(err)
		}
		if out, errs, got := quorate(t, "store", "verify", dir); got != want {
			t.Errorf("the log starts after entry %d: status %d, want %d\n%s%s", dropped, got, want, out, errs)
		}
	}
}

// A node and a copy of it receive different messages in the same term.
func TestDivergedStore(t *testing.T) {
	ports, err := proc.Ports(2)
	if err != nil {
		t.Fatal(err)
	}
	stomp, openwire := fmt.Sprint("127.0.0.1:", ports[0]), fmt.Sprint("127.0.0.1:", ports[1])
	a, b := filepath.Join(t.TempDir(), "a"), filepath.Join(t.TempDir(), "b")
	storeA, storeB := filepath.Join(a, "store"), filepath.Join(b, "store")
	run := func(data string, work func()) {
		defer quorate(t, "stop", "--data", data)
		must(t, "start", "--wait", "2m", "--data", data, "--stomp", stomp, "--openwire", openwire, "--console", "off")
		work()
	}
	send := func(text string, flags ...string) {
		must(t, append([]string{"producer", "-q", "--broker-url", "stomp://" + stomp, "--destination", "/queue/q", "--count", "1", "--message", text}, flags...)...)
	}
	expect := func(code int, text string, args ...string) string {
		t.Helper()
		out, errs, got := quorate(t, args...)
		if got != code || !strings.Contains(out+errs, text) {
			t.Fatalf("%v: status %d, want %d and %q\n%s%s", args, got, code, text, out, errs)
		}
		return errs
	}
	run(a, func() { send("both") })
	if err := os.CopyFS(storeB, os.DirFS(storeA)); err != nil {
		t.Fatal(err)
	}
	run(a, func() {
		send("a1")
		send("a2")
		must(t, "subscription", "create", "c", "recipient", "VirtualTopic.>", "--data", a)
		must(t, "subscription", "create", "c", "routed", "other", "--data", a)
		must(t, "queue", "create", "Consumer.A.VirtualTopic.t", "--data", a)
		send("later", "--destination", "/topic/VirtualTopic.t", "--header", "AMQ_SCHEDULED_DELAY:3600000")
	})
	run(b, func() { send("b1") })

	after := regexp.MustCompile(`--after \d+-\w+`).FindString(expect(1, "have diverged", "store", "verify", "--compare", storeA, storeB))
	expect(2, "--after", "store", "salvage", storeA)
	expect(2, "does not identify", "store", "salvage", storeA, "--after", "3")
	salvage := append([]string{"store", "salvage", storeA}, strings.Fields(after)...)
	expect(0, "3 messages after", salvage...)
	expect(0, "may need them", salvage...)
	run(b, func() {
		expect(0, "3 imported now", append(salvage, "--to", "tcp://"+openwire)...)
		expect(0, "0 imported now, 3 imported before", append(salvage, "--to", "tcp://"+openwire)...)
		expect(0, "Consumer.A.VirtualTopic.t", "queue", "list", "--data", b)
		if list, _, _ := quorate(t, "subscription", "list", "--data", b); !strings.Contains(list, "recipient") || !strings.Contains(list, "routed") {
			t.Errorf("want every subscription that a routing rule may feed:\n%s", list)
		}
		summary := expect(0, "both\nb1\na1\na2\n", "consumer", "--broker-url", "stomp://"+stomp, "--destination", "/queue/q", "--count", "4", "--print")
		if !strings.Contains(summary, "2 redelivered") {
			t.Errorf("the salvaged messages lack the redelivered flag: %s", summary)
		}
	})

	if err := os.WriteFile(filepath.Join(storeB, "DIVERGED"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if out, errs, _ := quorate(t, "cluster", "recover", storeB); !strings.Contains(out, "This store has diverged") {
		t.Errorf("the recovery does not warn:\n%s%s", out, errs)
	}
	if err := os.Remove(filepath.Join(storeB, "DIVERGED")); err != nil {
		t.Fatal(err)
	}

	unchecked := filepath.Join(t.TempDir(), "store")
	if err := errors.Join(os.CopyFS(unchecked, os.DirFS(storeA)), os.Remove(filepath.Join(unchecked, "WATERMARK"))); err != nil {
		t.Fatal(err)
	}
	expect(1, "may be incomplete", "store", "salvage", unchecked, "--after", "0")

	logOnly := filepath.Join(t.TempDir(), "store")
	if err := errors.Join(os.CopyFS(logOnly, os.DirFS(storeA)), os.RemoveAll(filepath.Join(logOnly, "store"))); err != nil {
		t.Fatal(err)
	}
	expect(1, "is missing", "store", "verify", logOnly)

	replaced := t.TempDir() // like a directory in store.replaced, it has no identity
	for _, part := range []string{"log", "store"} {
		if err := os.CopyFS(filepath.Join(replaced, part), os.DirFS(filepath.Join(storeA, part))); err != nil {
			t.Fatal(err)
		}
	}
	kept, _ := filepath.Glob(filepath.Join(replaced, "log", "*.wal"))
	raw, err := os.ReadFile(kept[len(kept)-1])
	if err = errors.Join(err, os.WriteFile(kept[len(kept)-1], bytes.ReplaceAll(raw, []byte("recipient"), []byte("Recipient")), 0o600)); err != nil {
		t.Fatal(err)
	}
	expect(1, "may be incomplete", "store", "salvage", replaced, "--after", "0")
	expect(1, "3 messages after", "store", "salvage", replaced, "--after", "0")

	segments, _ := filepath.Glob(filepath.Join(storeA, "log", "*.wal"))
	if err := errors.Join(os.Truncate(segments[0], 400), os.Truncate(filepath.Join(storeB, "IDENTITY"), 30)); err != nil {
		t.Fatal(err)
	}
	expect(1, "had been flushed", "store", "verify", storeA)
	expect(1, "IDENTITY", "store", "verify", storeB)
}

// The entry of one message and the body of another are damaged.
func TestSalvageAroundLostMessages(t *testing.T) {
	data := t.TempDir()
	t.Setenv("QUORATE_DATA", data)
	start := []string{"start", "--wait=2m", "--console=off", fmt.Sprint("--stomp=127.0.0.1:", freePort(t)), fmt.Sprint("--openwire=127.0.0.1:", freePort(t))}
	block := func(i int) []byte { return fmt.Appendf(nil, "%x", sha3.SumSHAKE128([]byte{byte(i)}, 20_000)) }
	defer quorate(t, "stop")
	must(t, start...)
	for i := range 5 {
		must(t, "message", "send", "q", string(block(i)), "--property", "p="+string(block(10+i)))
	}
	must(t, "cluster", "verify") // writes the tables
	must(t, "stop")
	newLog := wal.Report{First: 1} // of a node that has lost its log and its identity
	if err := verifyIndex(io.Discard, data+"/store", newLog); err == nil || !strings.Contains(err.Error(), "the log is empty") {
		t.Errorf("beside an empty log: %v", err)
	}
	tables, _ := filepath.Glob(data + "/store/store/*/*.sst")
	for _, path := range tables {
		raw, err := os.ReadFile(path)
		for _, i := range []int{1, 13} {
			if at := bytes.Index(raw, block(i)[20:30]); at >= 0 {
				raw[at]++
			}
		}
		if err = errors.Join(err, os.WriteFile(path, raw, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	salvage := func(when string) {
		out, errs, code := quorate(t, "store", "salvage", data+"/store", "--after", "0")
		if code != 1 || !strings.Contains(out, "3 messages after") || !strings.Contains(out, "unreadable pending messages: 2") {
			t.Errorf("%s the repair, status %d: %s%s", when, code, out, errs)
		}
	}
	salvage("before")
	must(t, start...)
	quorate(t, "cluster", "verify")
	if !waitUntil(t.Context(), time.Minute, func() bool { return strings.Contains(must(t, "status", "--json"), "2 messages have no good copy") }) {
		t.Fatal(must(t, "status", "--json"))
	}
	must(t, "stop")
	salvage("after")
	if out, errs, _ := quorate(t, "cluster", "recover", data+"/store"); !strings.Contains(out, "selected; ") || !strings.Contains(out, "index of this store is damaged") {
		t.Errorf("the recovery hides the damage: %s%s", out, errs)
	}
	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	for _, args := range [][]string{{"store", "salvage", "--after=0"}, {"cluster", "recover", "--yes"}} {
		var out bytes.Buffer
		code := Main(interrupted, append(args, data+"/store"), &out, &out)
		if left, _ := filepath.Glob(data + "/store/compare-*"); code == 0 || len(left) > 0 || strings.Contains(out.String(), "messages") {
			t.Errorf("%v ignores an interrupt: status %d, left %v: %s", args, code, left, &out)
		}
	}
	if err := os.RemoveAll(data + "/store/log"); err != nil {
		t.Fatal(err)
	}
	salvage("without a log after")
	if _, errs, _ := quorate(t, "store", "salvage", data, "--after=0"); !strings.Contains(errs, "not a store directory") {
		t.Errorf("the parent of a store: %s", errs)
	}
}

// A reader such as head closes the output. The remaining clone would keep the space of all tables.
func TestSalvageWithClosedOutput(t *testing.T) {
	dir := t.TempDir()
	bin, binErr := os.Executable()
	reader, writer, pipeErr := os.Pipe()
	if err := errors.Join(binErr, pipeErr, reader.Close(), os.Mkdir(dir+"/log", 0o750), os.Mkdir(dir+"/store", 0o750)); err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	cmd := exec.CommandContext(t.Context(), bin, "store", "salvage", dir, "--after=0")
	cmd.Env, cmd.Stdout = append(os.Environ(), asBinary+"=1"), writer
	err := cmd.Run()
	if left, _ := filepath.Glob(dir + "/compare-*"); err == nil || len(left) > 0 {
		t.Errorf("left %v: %v", left, err)
	}
}
