package manual

import (
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/testkit/foreign"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// examples maps each language to the source file of its example program.
var examples = map[string]string{
	"java":   "test/clients/examples/Orders.java",
	"python": "test/clients/examples/orders.py",
	"js":     "test/clients/examples/orders.js",
	"go":     "test/manual/testdata/orders.go",
}

// javaClient is the version of ActiveMQ's client in test/clients/examples/pom.xml.
const javaClient = "6.4.1"

// exampleCommands builds the examples and returns their command lines without the queue name. It
// omits an example whose library is not installed.
func exampleCommands(t *testing.T, c *proc.Cluster) map[string][]string {
	url := "failover:(tcp://" + strings.Join(c.OpenWire(), ",tcp://") + ")"
	stomp := strings.Join(c.Addrs(), ",")

	commands := map[string][]string{"go": {buildGoExample(t), url}}

	installed := foreign.Clients(t)
	if argv := installed["stomp.py"]; argv != nil {
		commands["python"] = []string{argv[0], filepath.Join(root, examples["python"]), stomp}
	}
	if argv := installed["stompit"]; argv != nil {
		modules := filepath.Join(filepath.Dir(argv[1]), "node_modules")
		commands["js"] = []string{"env", "NODE_PATH=" + modules, argv[0], filepath.Join(root, examples["js"]), stomp}
	}

	var stderr strings.Builder
	compile := exec.Command(root+"/scripts/jms.sh", javaClient, "examples")
	compile.Stderr = &stderr
	switch classes, err := compile.Output(); {
	case err == nil:
		commands["java"] = []string{"java", "-XX:TieredStopAtLevel=1", "-cp", strings.TrimSpace(string(classes)), "Orders", url}
	case exists(".cache/examples/" + javaClient + "/jars"):
		t.Errorf("compile the Java example: %v\n%s", err, &stderr)
	default:
		t.Logf("skipping the Java example because Maven cannot fetch its libraries: %v\n%s", err, &stderr)
	}
	return commands
}

// TestExamplesSurviveFailover has each example send and receive a message before and after the
// master is killed.
func TestExamplesSurviveFailover(t *testing.T) {
	t.Parallel()
	c := proc.New(t, proc.Setup{Nodes: 3, OpenWire: true, LongTimeouts: true})
	commands := exampleCommands(t, c)
	for _, n := range c.Nodes {
		n.Args = append(n.Args, "--console=off")
	}
	c.Start()
	ctx := testContext(t)
	for _, n := range c.Others(c.Master(ctx)) {
		c.Attached(ctx, n, 0)
	}

	inputs, programs := map[string]io.WriteCloser{}, map[string]*process{}
	for language, argv := range commands {
		cmd := exec.CommandContext(ctx, argv[0], append(argv[1:], "orders."+language)...)
		// With unbuffered output, Python's print writes the text and the newline separately, so the
		// lines of two threads can merge.
		cmd.Env = append(os.Environ(), "PYTHONUNBUFFERED=")
		inputs[language] = must(cmd.StdinPipe())
		programs[language] = start(t, cmd)
	}
	t.Logf("running the examples %v", slices.Sorted(maps.Keys(programs)))
	exchange := func(body string) {
		t.Helper()
		for _, input := range inputs {
			fmt.Fprintln(input, body) // expect reports a program that has exited
		}
		for _, p := range programs {
			p.expect(ctx, t, "sent "+body+"\nreceived "+body)
		}
	}
	exchange("order 1")
	if err := c.Master(ctx).Kill(); err != nil {
		t.Fatal(err)
	}
	exchange("order 2")

	// The examples must have acknowledged their messages.
	eventually(ctx, t, func() error {
		depths, err := c.Depths(ctx)
		if err != nil {
			return err
		}
		for language := range programs {
			if n, ok := depths["queue://orders."+language]; !ok || n > 0 {
				return fmt.Errorf("the queue of the %s example is missing or not empty: %v", language, depths)
			}
		}
		return nil
	})
	for language, p := range programs {
		inputs[language].Close()
		if err := p.wait(); err != nil {
			t.Errorf("%s: %v\n%s", language, err, p.output())
		}
	}
}
