package test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// TestBesideActiveMQ runs the programs in test/clients/compare against a real ActiveMQ and against
// a node with the same activemq.xml. Their output must be equal except for the lines in
// differences.txt, which docs/reference/activemq.md explains. QUORATE_PARTS is a pattern that selects the
// sections to run.
func TestBesideActiveMQ(t *testing.T) {
	if os.Getenv("QUORATE_COMPAT") == "" {
		t.Skip("make suite NAME=compat runs this")
	}
	ctx := timeout(t, 20*time.Minute)
	path, err := exec.Command("../scripts/compare.sh").Output()
	if err != nil {
		t.Fatalf("ActiveMQ cannot be fetched: %v", err)
	}
	classes := strings.TrimSpace(string(path))
	var theirs, ours []section
	var both sync.WaitGroup
	use := func(b comparedBroker, parts *[]section) func() {
		return func() {
			out, err := jmsProgram(ctx, classes, "compare.Compare", b.url, b.limited, os.Getenv("QUORATE_PARTS")).Output()
			if err != nil {
				t.Errorf("the client of %s: %v", b.url, err)
			}
			*parts = parseSections(string(out))
		}
	}
	both.Go(use(startActiveMQ(ctx, t, classes), &theirs))
	both.Go(use(startNode(ctx, t), &ours))
	both.Wait()
	wanted, err := os.ReadFile("clients/compare/differences.txt")
	if err != nil {
		t.Fatal(err)
	}
	expected := parseSections(string(wanted))
	listed := 0
	for i, p := range theirs {
		if i >= len(ours) || ours[i].name != p.name {
			t.Fatalf("the program did not reach section %q", p.name)
		}
		got, want := p.diff(ours[i]), linesOf(expected, p.name)
		if !slices.Equal(got, want) {
			t.Errorf("== %s\n%s\nlisted differences: %q\noutput with ActiveMQ: %q", p.name, strings.Join(got, "\n"), want, p.lines)
		}
		listed += len(want)
	}
	t.Logf("%d sections, %d lines of intended differences", len(theirs), listed)
}

// A section is a named part of the programs' output.
type section struct {
	name  string
	lines []string
}

// parseSections splits text into sections. Lines that begin with # are comments.
func parseSections(text string) []section {
	var all []section
	for line := range strings.Lines(text) {
		line = strings.TrimSuffix(line, "\n")
		if name, ok := strings.CutPrefix(line, "== "); ok {
			all = append(all, section{name: name})
		} else if len(all) > 0 && line != "" && line[0] != '#' {
			last := &all[len(all)-1]
			last.lines = append(last.lines, line)
		}
	}
	return all
}

func linesOf(all []section, name string) []string {
	for _, p := range all {
		if p.name == name {
			return p.lines
		}
	}
	return nil
}

// diff returns the lines that are only in p, prefixed with <, and the lines that are only in o,
// prefixed with >.
func (p section) diff(o section) []string {
	var diff []string
	left := slices.Clone(o.lines)
	for _, line := range p.lines {
		if i := slices.Index(left, line); i >= 0 {
			left = slices.Delete(left, i, i+1)
		} else {
			diff = append(diff, "< "+line)
		}
	}
	for _, line := range left {
		diff = append(diff, "> "+line)
	}
	if len(diff) == 0 && !slices.Equal(p.lines, o.lines) {
		diff = []string{"the same lines, in another order"}
	}
	return diff
}

// A comparedBroker is one of the two brokers. Both use the same configuration.
type comparedBroker struct {
	file, dir    string
	stomp        string // host:port
	url, limited string // URLs of the connectors for Java clients
}

func newComparedBroker(t *testing.T) comparedBroker {
	t.Helper()
	ports, err := proc.Ports(3)
	if err != nil {
		t.Fatal(err)
	}
	xml, err := os.ReadFile("clients/compare/activemq.xml")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	text := strings.NewReplacer("DATA", dir, "OPENWIRE", fmt.Sprint(ports[0]), "LIMITED", fmt.Sprint(ports[1]), "STOMP", fmt.Sprint(ports[2])).Replace(string(xml))
	b := comparedBroker{file: filepath.Join(dir, "activemq.xml"), dir: dir, stomp: fmt.Sprintf("127.0.0.1:%d", ports[2]),
		url: fmt.Sprintf("tcp://127.0.0.1:%d", ports[0]), limited: fmt.Sprintf("tcp://127.0.0.1:%d", ports[1])}
	if err := os.WriteFile(b.file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return b
}

// startActiveMQ starts an ActiveMQ broker.
func startActiveMQ(ctx context.Context, t *testing.T, classes string) comparedBroker {
	t.Helper()
	b := newComparedBroker(t)
	cmd := jmsProgram(ctx, classes, "compare.Broker", b.file)
	in, out := startPiped(t, cmd)
	t.Cleanup(func() {
		in.Close()
		_ = cmd.Wait() // the exit status does not matter
	})
	lines := bufio.NewScanner(out)
	for lines.Scan() && lines.Text() != "started" {
	}
	if lines.Text() != "started" {
		t.Fatal("ActiveMQ does not start")
	}
	go func() { _, _ = io.Copy(io.Discard, out) }()
	return b
}

// startNode starts a Quorate node.
func startNode(ctx context.Context, t *testing.T) comparedBroker {
	t.Helper()
	b := newComparedBroker(t)
	c := &proc.Cluster{T: t, Nodes: []*proc.Node{{Name: "quorate", Dir: b.dir, Stomp: b.stomp, Args: []string{"console", "--config", b.file}}}}
	proc.Cleanup(t, c.Nodes)
	c.Start()
	c.Master(ctx)
	return b
}
