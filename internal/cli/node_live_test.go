package cli

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// must runs a command and returns its standard output. It fails the test unless the command
// succeeds.
func must(t *testing.T, args ...string) string {
	t.Helper()
	out, errs, code := quorate(t, args...)
	if code != 0 {
		t.Fatalf("quorate %s: exit code %d\n%s%s", strings.Join(args, " "), code, out, errs)
	}
	return out
}

func statusOf(t *testing.T, data string) console.Status {
	t.Helper()
	var st console.Status
	if err := json.Unmarshal([]byte(must(t, "status", "--json", "--data", data)), &st); err != nil {
		t.Fatal(err)
	}
	return st
}

// TestLiveNode starts one node in the background and runs operator commands against it.
func TestLiveNode(t *testing.T) {
	ports, err := proc.Ports(1)
	if err != nil {
		t.Fatal(err)
	}
	address := "127.0.0.1:" + strconv.Itoa(ports[0])
	url := "stomp://" + address
	data := filepath.Join(t.TempDir(), "data")
	must(t, "start", "--wait", "2m", "--data", data, "--broker-name", "orders", "--stomp", address, "--stop-timeout", "5m")
	defer quorate(t, "stop", "--data", data) // in case the test fails early

	t.Run("a second node cannot start with the same socket", func(t *testing.T) {
		other := t.TempDir()
		cfg := &config.Config{DataDir: other, PIDFile: filepath.Join(other, "pid"), AdminSocket: filepath.Join(data, "quorate.sock")}
		if err := start(t.Context(), os.Stdout, cfg, []string{"--help"}, startWait); err == nil || !strings.Contains(err.Error(), "already running") {
			t.Errorf("start returns %v", err)
		}
	})

	t.Run("a message that cannot be printed stays in the queue", func(t *testing.T) {
		must(t, "producer", "-q", "--broker-url", url, "--destination", "/queue/q", "--count", "3", "--message", "hello")
		full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
		if err != nil {
			t.Skip(err)
		}
		defer full.Close()
		bin, err := os.Executable()
		if err != nil {
			t.Fatal(err)
		}
		consume := func(out *os.File) (string, error) {
			var errs strings.Builder
			cmd := exec.CommandContext(t.Context(), bin, "consumer", "--broker-url", url, "--destination", "/queue/q", "--count", "3", "--print")
			cmd.Env = append(os.Environ(), asBinary+"=1")
			cmd.Stdout, cmd.Stderr = out, &errs
			err := cmd.Run()
			return errs.String(), err
		}
		if output, err := consume(full); err == nil || !strings.Contains(output, "no space left") {
			t.Errorf("printing to a full disk: %v\n%s", err, output)
		}
		file, err := os.Create(filepath.Join(t.TempDir(), "bodies"))
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		output, err := consume(file)
		got, _ := os.ReadFile(file.Name())
		if err != nil || string(got) != "hello\nhello\nhello\n" {
			t.Errorf("second attempt: %v, the file has %q\n%s", err, got, output)
		}
	})

	t.Run("an empty text sends an empty body", func(t *testing.T) {
		must(t, "producer", "-q", "--broker-url", url, "--destination", "queue:empty", "--count", "1", "--message", "")
		if got := must(t, "consumer", "--broker-url", url, "--destination", "queue/empty", "--count", "1", "--print"); got != "\n" {
			t.Errorf("the body is %q", got)
		}
		if _, errs, code := quorate(t, "queue", "groups", "nowhere", "--data", data); code != 1 || !strings.Contains(errs, "nowhere") || strings.Contains(errs, "json") {
			t.Errorf("groups of an unknown queue: %d, %s", code, errs)
		}
	})

	t.Run("message commands", func(t *testing.T) {
		want := func(text string, args ...string) {
			t.Helper()
			if out := must(t, append(args, "--data", data)...); !strings.Contains(out, text) {
				t.Errorf("%s printed %q, want %q", strings.Join(args, " "), out, text)
			}
		}
		want("queue://in exists now", "queue", "create", "in")
		want("ID:", "message", "send", "in", "one", "--property", "color=red")
		want("ID:", "message", "send", "queue://in", "two", "--property", "color=blue")
		want("two", "message", "list", "in", "--selector", "color = 'blue'")
		want(`"color": "red"`, "message", "list", "in", "--json", "--count", "1")
		want("moved 1 message", "message", "move", "in", "out", "--selector", "color = 'red'")
		want("copied 1 message", "message", "copy", "in", "topic://news", "--all")
		want("the queue has no consumers", "queue", "why", "out")
		want("removed 1 message", "message", "remove", "out", "--all")
		want("ID:", "message", "send", "out", "caf\xe9")
		want(`"base64": "Y2Fm6Q=="`, "message", "list", "out", "--json")
		want("removed 1 message", "message", "remove", "out", "--all")
		want("topic://news exists", "topic", "create", "news")
		want("subscription s of client c exists now", "subscription", "create", "c", "s", "news")
		want("offline", "subscription", "list")
		want("deleted the subscription s of client c", "subscription", "delete", "c", "s")
		want("news", "topic", "list", "ne*s")
		want("PROTOCOL", "connection", "list")
		if _, errs, code := quorate(t, "message", "remove", "in", "--data", data); code != 2 || !strings.Contains(errs, "--all") {
			t.Errorf("remove without a selection: exit code %d, %s", code, errs)
		}
	})

	t.Run("a store that root restores belongs to the node's user", func(t *testing.T) {
		const nobody = 65534
		dir, home := t.TempDir(), t.TempDir()
		if err := os.Chown(home, nobody, nobody); err != nil {
			t.Skip(err)
		}
		must(t, "backup", dir, "--data", data)
		must(t, "restore", dir, "--store", filepath.Join(home, "leveldb"))
		volume, link := filepath.Join(home, "volume"), filepath.Join(t.TempDir(), "link")
		if err := errors.Join(os.Mkdir(volume, 0o750), os.Chown(volume, nobody, nobody), os.Symlink(volume, link)); err != nil {
			t.Fatal(err)
		}
		must(t, "restore", dir, "--store", link)
		err := filepath.WalkDir(home, func(path string, _ fs.DirEntry, err error) error {
			var st syscall.Stat_t
			if err = errors.Join(err, syscall.Lstat(path, &st)); err == nil && st.Uid != nobody {
				t.Errorf("%s belongs to %d", path, st.Uid)
			}
			return err
		})
		if err != nil {
			t.Error(err)
		}
	})

	t.Run("the log is rotated", func(t *testing.T) {
		log := filepath.Join(data, "quorate.log")
		if err := os.Rename(log, log+".1"); err != nil {
			t.Fatal(err)
		}
		if err := syscall.Kill(statusOf(t, data).PID, syscall.SIGHUP); err != nil {
			t.Fatal(err)
		}
		written := func() bool {
			raw, err := os.ReadFile(log)
			return err == nil && strings.Contains(string(raw), "reopened the log file")
		}
		if !waitUntil(t.Context(), 2*time.Minute, written) {
			t.Error("the node did not write to the new log file")
		}
	})

	t.Run("restart keeps the flags of start", func(t *testing.T) {
		before := statusOf(t, data)
		must(t, "restart", "--wait", "2m", "--data", data, "--log-level", "DEBUG")
		after := statusOf(t, data)
		if after.PID == before.PID || after.Broker != "orders" || len(after.Connectors) != 1 || after.Connectors[0].Address != address {
			t.Errorf("before the restart: %+v; after: %+v", before, after)
		}
	})

	t.Run("stop uses the timeout of start unless it has its own", func(t *testing.T) {
		for flag, want := range map[string]time.Duration{"": 5 * time.Minute, "--stop-timeout=1s": time.Second} {
			s := settingsOf(&cobra.Command{})
			if err := s.set.Parse([]string{"--data", data, flag}); err != nil {
				t.Fatal(err)
			}
			if cfg, err := s.locate(nil); err != nil || cfg.StopTimeout != want {
				t.Errorf("with %q, the timeout is not %v: %v", flag, want, err)
			}
		}
	})

	// The PID in a node's PID file may belong to another process in a different PID namespace, so
	// stop must work without the file.
	t.Run("stop without a PID file", func(t *testing.T) {
		if err := os.Remove(filepath.Join(data, "quorate.pid")); err != nil {
			t.Fatal(err)
		}
		if out := must(t, "stop", "--data", data); !strings.Contains(out, "stopped") {
			t.Error(out)
		}
	})
}

func TestGrowingNodeKeepsItsStore(t *testing.T) {
	ports, err := proc.Ports(3)
	if err != nil {
		t.Fatal(err)
	}
	var peers []string
	for _, port := range ports {
		peers = append(peers, "127.0.0.1:"+strconv.Itoa(port))
	}
	data, old := t.TempDir(), filepath.Join(t.TempDir(), "old")
	must(t, "start", "--wait", "2m", "--data", data, "--store", old, "--stomp", "127.0.0.1:0")
	defer quorate(t, "stop", "--data", data) // in case the test fails early
	grown := func(args ...string) []string {
		return append(args, "--data", data, "--store", filepath.Join(data, "new"), "--stomp", "127.0.0.1:0", "--peers", strings.Join(peers, ","), "--bind", peers[0])
	}
	refused := func(store string, args ...string) {
		t.Helper()
		if out, errs, code := quorate(t, grown(args...)...); code != 1 || !strings.Contains(out+errs, "has a store in "+store) {
			t.Fatalf("%s: exit code %d: %s%s", args, code, out, errs)
		}
	}
	refused(old, "start", "--dry-run") // restart runs this check before it stops the node
	must(t, "stop", "--data", data)
	refused(old, "start", "--wait", "2m")
	must(t, append(grown("start", "--dry-run"), "--store", old)...)

	unrecorded := filepath.Join(data, "kahadb")
	if err := os.Rename(old, unrecorded); err != nil {
		t.Fatal(err)
	}
	refused(unrecorded, "start", "--dry-run")
	if err := os.Rename(unrecorded, unrecorded+".old"); err != nil {
		t.Fatal(err)
	}
	must(t, grown("start", "--dry-run")...)
}

func TestLogFileHasStartError(t *testing.T) {
	data := t.TempDir()
	log := filepath.Join(data, "own.log")
	out, _, code := quorate(t, "start", "--wait", "2m", "--data", data, "--log-file", log, "--store", filepath.Join(log, "store"), "--stomp", "127.0.0.1:0")
	text, err := os.ReadFile(log)
	if code != 1 || !strings.Contains(out, "log "+log) || !strings.Contains(string(text), "not a directory") {
		t.Errorf("exit code %d: %s\nlog (%v): %s", code, out, err, text)
	}
}
