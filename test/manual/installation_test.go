package manual

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/quorate/quorate/internal/testkit/hosts"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// scriptsOf returns the n shell scripts in a section of a page.
func scriptsOf(t *testing.T, page, heading string, n int) (scripts []string) {
	t.Helper()
	for _, b := range parseFile(page).blocks {
		if b.heading == heading && b.language == "sh" {
			scripts = append(scripts, b.text())
		}
	}
	if len(scripts) != n {
		t.Fatalf("%s has %d scripts under %q, want %d", page, len(scripts), heading, n)
	}
	return scripts
}

// A site has three hosts with an unpacked archive each, and the operator's machine. The hosts' addresses replace the
// names in the manual, and cp replaces scp.
type site struct {
	t        *testing.T
	nodes    []shell
	operator shell
	names    *strings.Replacer
	homes    string // has the home directory of each host, under its address
}

func newSite(t *testing.T) *site {
	s := &site{t: t, homes: t.TempDir()}
	// A node finds its installation by the real path of the program, so each directory gets a copy.
	// The copies are written before other tests run, because a concurrent fork would inherit the
	// open file and cause "text file busy".
	program := must(os.ReadFile(must(proc.LabBinary())))
	unpack := func(name string) string {
		dir := filepath.Join(s.homes, name)
		if err := errors.Join(os.MkdirAll(dir+"/bin", 0o755), os.Mkdir(dir+"/conf", 0o755), os.WriteFile(dir+"/bin/quorate", program, 0o755)); err != nil {
			t.Fatal(err)
		}
		return dir
	}
	var names []string
	for i, host := range hosts.New(t, 3).Hosts {
		names = append(names, fmt.Sprint("node", i+1), host.IP)
		s.nodes = append(s.nodes, shell{dir: unpack(host.IP), prefix: host.Prefix})
	}
	s.operator, s.names = shell{dir: unpack("operator")}, strings.NewReplacer(names...)
	return s
}

func (s *site) run(ctx context.Context, on shell, script string) (string, error) {
	return on.run(ctx, fmt.Sprintf("PATH=~/bin:$PATH\nscp() { cp -r \"$2\" '%s'/\"${3%%:}\"; }\n%s", s.homes, s.names.Replace(script)))
}

// operate runs a script on the operator's machine, and requires the texts in its output.
func (s *site) operate(ctx context.Context, script string, want ...string) string {
	s.t.Helper()
	out, err := s.run(ctx, s.operator, script)
	if err != nil {
		s.t.Fatal(err)
	}
	for _, text := range want {
		if !strings.Contains(out, text) {
			s.t.Errorf("%s: the output lacks %q:\n%s", script, text, out)
		}
	}
	return out
}

func (s *site) onEachNode(ctx context.Context, script string) {
	var running sync.WaitGroup
	for _, n := range s.nodes {
		running.Go(func() {
			if _, err := s.run(ctx, n, script); err != nil {
				s.t.Error(err)
			}
		})
	}
	if running.Wait(); s.t.Failed() {
		s.t.FailNow()
	}
}

// TestClusterSetup follows docs/installation.md from empty hosts to a Spring Boot application, and then renews the
// certificate as docs/access.md says.
func TestClusterSetup(t *testing.T) {
	steps := scriptsOf(t, "docs/installation.md", "With TLS and logins", 6)
	write, distribute, install, check, send, examine := steps[0], steps[1], steps[2], steps[3], steps[4], steps[5]
	renewal := scriptsOf(t, "docs/access.md", "Renew or revoke a certificate", 2)
	s := newSite(t)
	t.Parallel()
	ctx := testContext(t)

	printed := s.operate(ctx, write)
	command := func(name string) string {
		return strings.Join(regexp.MustCompile(`(?m)^ +`+name+` .*\n`).FindAllString(printed, -1), "")
	}
	s.operate(ctx, command("scp"))
	t.Cleanup(func() { s.onEachNode(context.Background(), "! quorate status || quorate stop") })
	s.onEachNode(ctx, install)
	eventually(ctx, t, func() error {
		_, err := s.run(ctx, s.operator, check)
		return err
	})
	s.operate(ctx, check+send, "1 acknowledged")
	s.operate(ctx, check+strings.TrimSpace(examine)+" --skip disk,memory,files,clocks,network", "all is well") // these depend on the test's machine
	s.onEachNode(ctx, `quorate config check --strict conf/activemq.xml; [ -z "$(find conf -type f -perm /077)" ]`)

	const asApplication = `QUORATE_URL_USER=app QUORATE_URL_PASSWORD=$(sed -n 's/.*password=//p' quorate-cluster/client/application.properties)`
	s.operate(ctx, check+asApplication+"\n! quorate queue list", "has no console role")

	if proc.Long {
		classes := strings.TrimSpace(string(must(exec.Command(root+"/scripts/jms.sh", "6.4.1", "boot").Output())))
		java := strings.NewReplacer("java ", must(exec.LookPath("java"))+" ", "-jar application.jar", "-cp '"+classes+"' BootFeatures")
		for _, script := range []string{command("java"), scriptsOf(t, "docs/installation.md", "Connect a Spring Boot application", 1)[0]} {
			s.operate(ctx, java.Replace(script), "reply: price of tea", "\ntopic: 42", "virtual topic: 42", "advisory: Advisory")
		}
	}

	s.operate(ctx, renewal[0]+distribute)
	s.onEachNode(ctx, renewal[1])
	for _, n := range s.nodes {
		eventually(ctx, t, func() error {
			_, err := n.run(ctx, "grep 'Reloaded the certificates' data/activemq.log")
			return err
		})
	}
	s.operate(ctx, check+send, "1 acknowledged")
}
