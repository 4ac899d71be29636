package manual

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/testkit/hosts"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// variable matches the parts of the output that differ between runs.
var variable = regexp.MustCompile(strings.Join([]string{
	`127\.0\.0\.1:\d+( \*)?`,
	`node\d`,
	`(term|process) \d+`,
	`(\d+m)?[\d.]+[mµ]?s\b`, // a duration
	`\d+ per second`,
	`\d+ +(\d+|-) +`, // the columns POSITION and LAG
}, "|"))

func stable(text string) string {
	return strings.Join(strings.Fields(variable.ReplaceAllString(text, " _ ")), " ")
}

// containsLines returns an error unless each line of want matches a different line of got. It
// ignores the order of the lines, their variable parts, and the line "...".
func containsLines(got, want string) error {
	var unmatched []string
	for text := range strings.Lines(got) {
		unmatched = append(unmatched, stable(text))
	}
	for text := range strings.Lines(want) {
		if strings.TrimSpace(text) == "..." {
			continue
		}
		i := slices.Index(unmatched, stable(text))
		if i < 0 {
			return fmt.Errorf("the line %q is missing from the output:\n%s", text, got)
		}
		unmatched = slices.Delete(unmatched, i, i+1)
	}
	return nil
}

// A step is a command of the tutorial and its output. A step without a command shows more output
// of the demo.
type step struct{ command, output string }

func tutorialSteps(p page) (steps []step) {
	for _, b := range p.blocks {
		for i, l := range b.lines {
			if command, ok := strings.CutPrefix(l.text, "$ "); ok {
				steps = append(steps, step{command: command})
				continue
			}
			if i == 0 {
				steps = append(steps, step{})
			}
			steps[len(steps)-1].output += l.text + "\n"
		}
	}
	return steps
}

// TestTutorial follows docs/getting-started.md. The demo has fixed ports, so it runs in a network
// namespace.
func TestTutorial(t *testing.T) {
	t.Parallel()
	network := hosts.New(t, 1)
	sh := shell{dir: t.TempDir(), prefix: network.Hosts[0].Prefix}
	binary := must(proc.LabBinary())
	ctx := testContext(t)
	must(sh.run(ctx, "mkdir bin; ln -s '"+binary+"' bin/quorate"))

	steps := tutorialSteps(parseFile("docs/getting-started.md"))
	demo := start(t, sh.command(ctx, "exec "+steps[0].command))
	demo.expect(ctx, t, steps[0].output)
	var variables string
	for _, s := range steps[1:] {
		try := func() error {
			out, err := sh.run(ctx, variables+s.command)
			if err != nil {
				return err
			}
			// Unlike a reader, this test kills the master within a second after the first consumer has left.
			return containsLines(strings.ReplaceAll(out, " 2 redelivered", " 0 redelivered"), s.output)
		}
		switch {
		case strings.Contains(s.output, "all nodes have stopped"):
			checkConsole(ctx, t, network)
			if err := demo.cmd.Process.Signal(os.Interrupt); err != nil {
				t.Fatal(err)
			}
			fallthrough
		case s.command == "":
			demo.expect(ctx, t, s.output)
		case strings.HasPrefix(s.command, "URL="):
			variables += s.command + "\n"
		case strings.Contains(s.command, "cluster status"): // a node may still be starting
			eventually(ctx, t, try)
		case strings.HasPrefix(s.command, "kill "):
			masters := regexp.MustCompile(`(node\d) is master`).FindAllStringSubmatch(demo.output(), -1)
			s.command = strings.ReplaceAll(s.command, "node1", masters[len(masters)-1][1])
			fallthrough
		default:
			if err := try(); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// checkConsole opens the tutorial's console address with the tutorial's login.
func checkConsole(ctx context.Context, t *testing.T, network *hosts.Net) {
	t.Helper()
	m := regexp.MustCompile("Open (http://\\S+) and log in as `(.+?)` with the password `(.+?)`").FindStringSubmatch(read("docs/getting-started.md"))
	if m == nil {
		t.Fatal("the tutorial has no console address and login")
	}
	dial := func(_ context.Context, _, address string) (conn net.Conn, err error) {
		err = network.On(0, func() (err error) {
			conn, err = net.Dial("tcp", address)
			return err
		})
		return conn, err
	}
	browser := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	request := must(http.NewRequestWithContext(ctx, http.MethodGet, m[1], nil))
	request.SetBasicAuth(m[2], m[3])
	var response *http.Response
	eventually(ctx, t, func() (err error) { // the restarted node may open its console after it has rejoined
		response, err = browser.Do(request)
		return err
	})
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		t.Errorf("GET %s: %s", m[1], response.Status)
	}
}
