package imports

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/testkit/oldstore"
	"github.com/quorate/quorate/internal/testkit/proc"
)

var (
	messages = flag.Int("messages", 0, "how many messages TestSpeed imports")
	stores   = flag.String("stores", "", "`directory` in which TestSpeed keeps its stores for the next run")
)

// A node is a single Quorate process.
type node struct {
	binary, data, url string
	cmd               *exec.Cmd
}

func startNode(t *testing.T) *node {
	binary, err := proc.Binary()
	check(t, err)
	data, err := os.MkdirTemp("", "import") // short enough for the path of a socket
	check(t, err)
	n := &node{binary: binary, data: data, url: fmt.Sprintf("tcp://127.0.0.1:%d", freePort(t))}
	check(t, os.WriteFile(data+"/activemq.xml", fmt.Appendf(nil, `<broker xmlns="http://activemq.apache.org/schema/core" dataDirectory=%q>
<transportConnectors><transportConnector name="openwire" uri=%q/></transportConnectors></broker>`, data, n.url), 0o644))
	n.cmd = exec.Command(binary, "console", "--config", data+"/activemq.xml")
	n.cmd.Env = append(os.Environ(), "QUORATE_CONSOLE=off")
	check(t, n.cmd.Start())
	t.Cleanup(func() {
		n.stop()
		check(t, os.RemoveAll(data))
	})
	eventually(t, "the node", func() bool { return exec.Command(binary, "queue", "list", "--data", data).Run() == nil })
	return n
}

func (n *node) stop() {
	_ = n.cmd.Process.Kill() // the process may have exited
	_ = n.cmd.Wait()
}

// run imports a directory completely.
func (n *node) run(t *testing.T, dir string) (imported, before int, state *os.ProcessState) {
	cmd := exec.CommandContext(t.Context(), n.binary, "import", dir, "--data", n.data, "--json", "--quiet")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	check(t, err)
	var r struct{ Imported, Before int }
	check(t, json.Unmarshal(out, &r))
	return r.Imported, r.Before, cmd.ProcessState
}

func usage(s *os.ProcessState) (cpu time.Duration, megabytes int64) {
	return (s.UserTime() + s.SystemTime()).Round(100 * time.Millisecond), s.SysUsage().(*syscall.Rusage).Maxrss * 1024 / 1e6
}

// TestSpeed imports messages of 1 KiB that ActiveMQ 5.15.3 has stored.
func TestSpeed(t *testing.T) {
	if *messages == 0 {
		t.Skip("make bench NAME=import runs this")
	}
	for _, format := range []string{"leveldb", "kahadb"} {
		t.Run(format, func(t *testing.T) {
			dir := filepath.Join(*stores, fmt.Sprintf("%s-%d", format, *messages))
			if *stores == "" {
				dir = filepath.Join(t.TempDir(), "data")
			}
			if _, err := os.Stat(dir); err != nil {
				check(t, os.RemoveAll(dir+".new"))
				startActiveMQ(t, "5.15.3", "bulk", format, dir+".new", *messages).stop(t)
				check(t, os.Rename(dir+".new", dir))
			}
			n, began := startNode(t), time.Now()
			imported, _, state := n.run(t, dir)
			took := time.Since(began).Round(100 * time.Millisecond)
			n.stop()
			cpu, memory := usage(state)
			nodeCPU, nodeMemory := usage(n.cmd.ProcessState)
			t.Logf("%d messages in %v; command: %v CPU, %d MB peak; node: %v CPU, %d MB peak", imported, took, cpu, memory, nodeCPU, nodeMemory)
			if imported != *messages || *messages <= 1_000_000 && (took > 2*time.Minute || memory > 400) {
				t.Error("the target for one million messages is two minutes and 400 MB")
			}
		})
	}
}

// TestKilledImport kills the command each time the queue has grown, until a run completes.
func TestKilledImport(t *testing.T) {
	if !*withActiveMQ {
		t.Skip("make suite NAME=import runs this")
	}
	const total = 20_000
	dir := filepath.Join(t.TempDir(), "data")
	startActiveMQ(t, "5.15.3", "bulk", "leveldb", dir, total).stop(t)
	n := startNode(t)
	list := func() string {
		out, err := exec.Command(n.binary, "queue", "list", "--data", n.data).Output()
		check(t, err)
		_, row, _ := strings.Cut(string(out), "bulk")
		return strings.Join(strings.Fields(row + " 0")[:1], "")
	}
	for range 3 {
		before, cmd := list(), exec.Command(n.binary, "import", dir, "--data", n.data)
		check(t, cmd.Start())
		eventually(t, "progress", func() bool { now := list(); return now != before || now == fmt.Sprint(total) })
		_ = cmd.Process.Kill() // the process may have exited
		_ = cmd.Wait()
	}
	imported, before, _ := n.run(t, dir)
	t.Logf("%d messages were imported before the last run, and %d by it", before, imported)
	c := oldstore.Connect(t, n.url, "")
	defer c.Close()
	all := c.Drain(&wire.ConsumerInfo{Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "bulk"}}, nil)
	for i, m := range all {
		if m.MessageID.ProducerSequenceID != int64(i+1) {
			t.Fatalf("message %d is %s", i+1, m.MessageID)
		}
	}
	if len(all) != total {
		t.Errorf("%d of %d messages", len(all), total)
	}
}
