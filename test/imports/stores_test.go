package imports

import (
	"bufio"
	"flag"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/migrate"
	"github.com/quorate/quorate/internal/migrate/amqstore"
	"github.com/quorate/quorate/internal/testkit/oldstore"
)

var (
	withActiveMQ = flag.Bool("activemq", false, "run the tests that need real ActiveMQ brokers")
	record       = flag.Bool("record", false, "write small stores into the testdata of package oldstore")
)

// javaOptions let 5.15.3's LevelDB run on Java 17.
const javaOptions = "-XX:+UseSerialGC -Xmx512m --add-opens=java.base/jdk.internal.ref=ALL-UNNAMED --add-opens=java.base/sun.nio.ch=ALL-UNNAMED --add-opens=java.base/java.nio=ALL-UNNAMED"

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func classPath(t testing.TB, version string) string {
	t.Helper()
	cmd := exec.Command("../../scripts/imports.sh", version)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	check(t, err)
	return strings.TrimSpace(string(out))
}

// An activeMQ is a running OldStore program.
type activeMQ struct {
	url   string
	cmd   *exec.Cmd
	input io.WriteCloser
	lines *bufio.Scanner
	log   strings.Builder
}

func startActiveMQ(t testing.TB, version, mode, format, dir string, count int) *activeMQ {
	t.Helper()
	args := append(strings.Fields(javaOptions), "-XX:TieredStopAtLevel=1", "-cp", classPath(t, version), "OldStore", mode, format, dir, strconv.Itoa(count))
	a := &activeMQ{cmd: exec.CommandContext(t.Context(), "java", args...)}
	a.cmd.Stderr = &a.log
	out, err := a.cmd.StdoutPipe()
	check(t, err)
	a.input, err = a.cmd.StdinPipe()
	check(t, err)
	check(t, a.cmd.Start())
	t.Cleanup(a.kill)
	a.lines = bufio.NewScanner(out)
	a.await(t)
	return a
}

func (a *activeMQ) await(t testing.TB) {
	t.Helper()
	for a.lines.Scan() {
		if _, a.url, _ = strings.Cut(a.lines.Text(), "ready "); a.url != "" {
			return
		}
	}
	t.Fatalf("ActiveMQ: %v\n%s", a.cmd.Wait(), &a.log)
}

func (a *activeMQ) kill() {
	_ = a.cmd.Process.Kill() // the process may have exited
	_ = a.cmd.Wait()
}

func (a *activeMQ) stop(t testing.TB) {
	t.Helper()
	check(t, a.input.Close())
	check(t, a.cmd.Wait())
}

func copyOf(t testing.TB, dir string) string {
	t.Helper()
	to := filepath.Join(t.TempDir(), "data")
	check(t, os.CopyFS(to, os.DirFS(dir)))
	return to
}

// A storeCase describes how ActiveMQ writes a store. The field end is "stop" for a clean stop,
// "kill" for a kill during traffic, or "image". An image is a copy of the files of an idle broker,
// as kill -9 would leave them. The expected contents of an image come from the same broker after a
// clean stop, because ActiveMQ cannot replay the deletion of a destination from a LevelDB log.
type storeCase struct {
	version, format, end string
	recorded             bool
}

var storeCases = []storeCase{
	{"5.15.3", "leveldb", "stop", false},
	{"5.15.3", "leveldb", "kill", false},
	{"5.15.3", "leveldb", "image", true},
	{"5.15.3", "leveldb-native", "stop", true},
	{"5.15.3", "kahadb", "stop", false},
	{"5.15.3", "kahadb", "kill", true},
	{"5.15.3", "mkahadb", "kill", false},
	{"5.18.3", "kahadb", "stop", false},
	{"5.18.3", "kahadb", "kill", false},
	{"5.18.3", "mkahadb", "kill", true},
	{"6.1.8", "kahadb", "stop", true},
	{"6.1.8", "kahadb", "kill", false},
	{"6.1.8", "mkahadb", "stop", false},
}

// TestStores has ActiveMQ write a store, and imports the store. The imported messages must equal
// the messages that the same ActiveMQ version delivers from a copy of the store.
func TestStores(t *testing.T) {
	if !*withActiveMQ {
		t.Skip("make suite NAME=import runs this")
	}
	for _, c := range storeCases {
		if name := c.format + "-" + c.version + "-" + c.end; c.recorded || !*record {
			t.Run(name, func(t *testing.T) {
				data, want := c.write(t)
				if *record {
					oldstore.Pack(t, "../../internal/testkit/oldstore/testdata/"+name+".tar.gz", data, want)
				}
				oldstore.Compare(t, imported(t, data), want)
			})
		}
	}
}

// write has ActiveMQ write a data directory. It returns the directory and ActiveMQ's inventory of
// the contents.
func (c storeCase) write(t *testing.T) (data, inventory string) {
	mode, rounds := "write", 15
	if c.end == "kill" {
		mode = "busy"
	}
	if *record {
		rounds = 2
	}
	reference := filepath.Join(t.TempDir(), "data")
	a := startActiveMQ(t, c.version, mode, c.format, reference, rounds)
	if _, err := amqstore.Open(t.Context(), []string{reference}, amqstore.Options{}); err == nil || !strings.Contains(err.Error(), "running ActiveMQ") {
		t.Errorf("the store of a running broker: %v", err)
	}
	switch c.end {
	case "image":
		data = copyOf(t, reference)
		a.stop(t)
	case "kill":
		a.kill()
		data = copyOf(t, reference)
	default:
		a.stop(t)
		data = copyOf(t, reference)
	}
	inventory = c.delivered(t, c.version, reference)
	if c.version == "5.15.3" && strings.HasSuffix(c.format, "kahadb") {
		inventory = addLostMessages(t, inventory, c.delivered(t, "5.18.3", copyOf(t, data)))
	}
	return data, inventory
}

// addLostMessages corrects the inventory of a KahaDB of 5.15.3 with the inventory that 5.18.3 delivers from the same
// files. 5.15.3 loses pending messages of durable subscriptions in two ways:
//
//   - It treats a message that does not match the selector as an acknowledgement of all earlier messages ("even").
//   - At startup it replays the journal from the oldest prepared branch, and each replayed acknowledgement lowers the
//     message's reference count a second time. It thus deletes messages that only one of two subscriptions has
//     acknowledged ("wild:card").
func addLostMessages(t *testing.T, inventory, reference string) string {
	section := func(name string) *regexp.Regexp { return regexp.MustCompile(`subscription "` + name + `".*\n( .*\n)*`) }
	even, wildcard := section("even"), section("wild:card")
	pendingElsewhere := even.FindString(reference) + section("all").FindString(reference)
	delivered, lost := wildcard.FindString(inventory), 0
	var expected strings.Builder
	for line := range strings.Lines(wildcard.FindString(reference)) {
		if strings.Contains(delivered, line) || strings.Contains(pendingElsewhere, " "+strings.Fields(line)[0]+" ") {
			expected.WriteString(line)
		} else {
			lost++
		}
	}
	if t.Logf("5.15.3 has lost %d messages of the wildcard subscription", lost); delivered != expected.String() {
		t.Error("the wildcard subscription differs between 5.15.3 and 5.18.3 in messages that no other subscription has acknowledged")
	}
	inventory = even.ReplaceAllLiteralString(inventory, even.FindString(reference))
	return wildcard.ReplaceAllLiteralString(inventory, wildcard.FindString(reference))
}

func (c storeCase) delivered(t *testing.T, version, dir string) string {
	a := startActiveMQ(t, version, "serve", c.format, dir, 0)
	defer a.kill()
	if version != "5.15.3" {
		return oldstore.Inventory(t, a.url)
	}
	// Without a restart, LevelDB does not deliver all messages of a recovered branch that has ended. Neither does
	// the mKahaDB of 5.15.3: it releases the acknowledged messages of a branch only in the store that it recovered first.
	// Its KahaDB delivers the messages of a rolled-back branch in a random order until it is restarted.
	return oldstore.RestartedInventory(t, a.url, func() string {
		_, err := a.input.Write([]byte{'\n'})
		check(t, err)
		a.await(t)
		return a.url
	})
}

// imported imports a data directory into a new broker, and returns that broker's inventory.
func imported(t *testing.T, data string) string {
	source, err := amqstore.Open(t.Context(), []string{data}, amqstore.Options{})
	check(t, err)
	defer source.Close()
	for _, s := range source.Stores {
		if t.Logf("%s: %d messages, warnings %q", s.Format, s.Messages(), s.Warnings); len(s.Damage) > 0 {
			t.Errorf("damage: %v", s.Damage)
		}
	}
	url := oldstore.Target(t, master.Config{})
	results, err := migrate.Import(t.Context(), migrate.ImportOptions{To: migrate.Broker{URL: url}, Stores: source.Stores})
	check(t, err)
	for _, r := range results {
		if !r.Complete() {
			t.Errorf("%+v", r)
		}
	}
	return oldstore.Inventory(t, url)
}
