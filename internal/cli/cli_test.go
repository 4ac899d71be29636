package cli

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/node"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// asBinary is the environment variable that makes the test binary act as quorate, so that tests can
// run commands as real processes.
const asBinary = "TEST_AS_QUORATE"

func TestMain(m *testing.M) {
	defaultsDir = "/nonexistent" // Debian's ActiveMQ package may be installed, and its settings would switch the user
	timing.Extend()
	if os.Getenv(asBinary) != "" {
		os.Exit(Main(context.Background(), os.Args[1:], os.Stdout, os.Stderr))
	}
	for _, v := range os.Environ() { // the binary would warn about variables that only tests use
		if name, _, _ := strings.Cut(v, "="); strings.HasPrefix(name, "QUORATE_") {
			_ = os.Unsetenv(name)
		}
	}
	if os.Getenv("GORACE") == "" {
		_ = os.Setenv("GORACE", "atexit_sleep_ms=10") // by default, the race detector delays each exit by one second
	}
	os.Exit(m.Run())
}

// quorate runs a command, and returns its output and its exit status. Only a command that starts or
// stops a node runs in a child process.
func quorate(t *testing.T, args ...string) (stdout, stderr string, code int) {
	t.Helper()
	var out, errs bytes.Buffer
	if len(args) > 0 && !slices.Contains([]string{"console", "start", "restart", "stop", "demo"}, args[0]) {
		code = Main(t.Context(), args, &out, &errs)
		return out.String(), errs.String(), code
	}
	bin, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), bin, args...)
	cmd.Env = append(os.Environ(), asBinary+"=1")
	cmd.Stdout, cmd.Stderr = &out, &errs
	err = cmd.Run()
	var exited *exec.ExitError
	if err != nil && !errors.As(err, &exited) {
		t.Fatal(err)
	}
	return out.String(), errs.String(), cmd.ProcessState.ExitCode()
}

func golden(t *testing.T, file, got string) {
	t.Helper()
	if *update {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("%s differs (go test -update writes it); got:\n%s", file, got)
	}
}

func TestCommands(t *testing.T) {
	dir := t.TempDir()
	for name, c := range map[string]struct {
		args           []string
		stdout, stderr string // substrings of the output
		code           int
	}{
		"no command":                        {nil, "cluster", "", 0},
		"help":                              {[]string{"help", "start"}, "--broker-name", "", 0},
		"version":                           {[]string{"version"}, "quorate " + Version, "", 0},
		"--version":                         {[]string{"--version"}, "quorate " + Version, "", 0},
		"unknown command":                   {[]string{"strat"}, "", "start", 2},
		"unknown flag":                      {[]string{"start", "--replica=3"}, "", "unknown flag: --replica; see quorate start --help", 2},
		"no flags for secrets":              {[]string{"start", "--security-token=x"}, "", "unknown flag", 2},
		"stray argument":                    {[]string{"console", "activemq"}, "", "the path of an activemq.xml", 2},
		"two files":                         {[]string{"console", "-c", "a", "xbean:file:b"}, "", "already given", 2},
		"bad definition":                    {[]string{"console", "-Dx"}, "", "-Dname=value", 2},
		"no file":                           {[]string{"start", "--config", "nowhere.xml"}, "", "nowhere.xml", 1},
		"bad value":                         {[]string{"start", "--data", dir, "--replicas", "many"}, "", `refused: --replicas=many: "many" is not a whole number`, 1},
		"not running":                       {[]string{"status", "--data", dir}, "not running", "", 1},
		"nothing to stop":                   {[]string{"stop", "--data", dir}, "", "no node is running", 1},
		"backup of a stopped node":          {[]string{"backup", "-", "--data", dir}, "", "--store", 1},
		"no node responds":                  {[]string{"cluster", "status", "--data", dir}, "", "no node is running here", 1},
		"restore without --store":           {[]string{"restore", dir, "--data", dir}, "", "--store DIR", 2},
		"not a store":                       {[]string{"store", "verify", dir}, "", "not a store directory", 1},
		"bad base port":                     {[]string{"demo", "--base-port", "99999"}, "", "--base-port 99999", 2},
		"bad URL":                           {[]string{"producer", "--broker-url", "http://h"}, "", "stomp://host:61613", 1},
		"durable without client ID":         {[]string{"consumer", "--durable", "d"}, "", "--client-id", 2},
		"bad header":                        {[]string{"producer", "--header", "x"}, "", "name:value", 2},
		"explain without a name":            {[]string{"explain", "queue"}, "", "an argument is missing", 2},
		"a bad selector":                    {[]string{"config", "check", "../node/testdata/selector.xml"}, `selector.xml:8: refused: <filteredDestination queue="b">`, "", 1},
		"a bad selector prevents the start": {[]string{"console", "--data", dir, "-c", "../node/testdata/selector.xml"}, "", "selector.xml:8: refused", 1},
		"refused, with the line":            {[]string{"start", "xbean:file:../config/testdata/refused.xml"}, "", "refused.xml:20: refused: <myPlugin>", 1},
	} {
		t.Run(name, func(t *testing.T) {
			stdout, stderr, code := quorate(t, c.args...)
			if code != c.code || !strings.Contains(stdout, c.stdout) || !strings.Contains(stderr, c.stderr) {
				t.Errorf("exit code %d, want %d\nstdout: %s\nstderr: %s", code, c.code, stdout, stderr)
			}
		})
	}
}

func TestConfigCheck(t *testing.T) {
	for file, code := range map[string]int{
		"../config/testdata/article.xml": 0,
		"../config/testdata/refused.xml": 1,
		"../../conf/activemq.xml":        0,
		"../../conf/peers.xml":           0,
		"../../conf/messaging.xml":       0,
	} {
		t.Run(filepath.Base(file), func(t *testing.T) {
			if filepath.Base(file) == "peers.xml" {
				t.Setenv("QUORATE_SELF", "node1:61619") // this machine is not in the file's list of peers
			}
			stdout, stderr, got := quorate(t, "config", "check", file)
			if got != code || stderr != "" {
				t.Errorf("exit code %d, want %d; %s", got, code, stderr)
			}
			root, err := filepath.Abs("../..")
			if err != nil {
				t.Fatal(err)
			}
			golden(t, filepath.Join("testdata", "check-"+filepath.Base(file)+".golden"), strings.ReplaceAll(stdout, root, "ROOT"))
		})
	}
}

func TestExplain(t *testing.T) {
	for name, args := range map[string][]string{
		"queue":   {"queue", "orders.eu"},
		"topic":   {"topic", "events.created", "--temp-usage", "1gb"},
		"all":     {"tempQueue", "reply", "--all"},
		"json":    {"queue", "in", "--json"},
		"default": {"queue", "Consumer.A.VirtualTopic.T"},
	} {
		args = append([]string{"explain"}, args...)
		if name != "default" {
			args = append(args, "-c", "../node/testdata/messaging.xml")
		}
		stdout, stderr, code := quorate(t, args...)
		if code != 0 || stderr != "" {
			t.Errorf("%s: exit code %d: %s", name, code, stderr)
		}
		golden(t, filepath.Join("testdata", "explain-"+name+".golden"), stdout)
	}
}

func TestReference(t *testing.T) {
	stdout, _, code := quorate(t, "config", "reference")
	page, err := os.ReadFile("../../docs/reference/configuration.md")
	if err != nil || code != 0 {
		t.Fatal(code, err)
	}
	if stdout != string(page) {
		t.Error("docs/reference/configuration.md differs from the output of config reference")
	}
}

// TestEveryCommandIsExplained checks that each top-level command has a summary without a final
// period.
func TestEveryCommandIsExplained(t *testing.T) {
	for _, c := range New(node.World{}).Commands() {
		if c.Short == "" || strings.HasSuffix(c.Short, ".") {
			t.Errorf("%s: invalid summary %q", c.Name(), c.Short)
		}
	}
}
