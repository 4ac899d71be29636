package disturb

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// A programKind is a program below test/clients that runs applications.
type programKind int

const (
	plainJava  programKind = iota // one process for all its applications
	python                        // the same
	springBoot                    // one process for each application
)

const latestActiveMQ = "6.4.1"

// clientVersions are the versions of ActiveMQ's client. Spring Boot accepts only the last two, which use jakarta.jms.
var clientVersions = []string{"5.15.16", "5.19.13", "6.1.8", latestActiveMQ}

var smallJVM = []string{"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-Xms16m", "-Xmx128m"}

// client returns the version of ActiveMQ's client in the application, or "" if it uses another library.
func (a application) client(version string) string {
	switch {
	case a.program == springBoot:
		return clientVersions[2+slices.Index(clientVersions, version)%2]
	case a.dialect == tcp || a.dialect == failover:
		return version
	default:
		return ""
	}
}

// A program is a process with its applications.
type program struct {
	*proc.Node
	apps []application
}

// newPrograms returns the processes that run the applications, not yet started. They report to the ledger.
func newPrograms(t *testing.T, apps []application, version string, url func(application) string, l *ledger) []*program {
	var programs []*program
	byName := map[string]*program{}
	for _, a := range apps {
		name, argv := a.command(t, version)
		p := byName[name]
		if p == nil {
			// The transaction managers write their logs into the working directory.
			p = &program{Node: &proc.Node{Name: name, Prefix: []string{"env", "-C", t.TempDir()}, Binary: argv[0], Args: argv[1:], Log: logTo(t, name, l.report)}}
			p.Fell = func(err error) { t.Errorf("%s has exited: %v\n%s", name, err, p.Log.Tail(20)) }
			killAtEnd(t, p.Node)
			byName[name], programs = p, append(programs, p)
		}
		p.apps, p.Args = append(p.apps, a), append(p.Args, a.name, url(a))
	}
	return programs
}

// command returns the name and the command line of the application's process.
func (a application) command(t *testing.T, version string) (name string, argv []string) {
	java := append([]string{"java"}, smallJVM...)
	switch a.program {
	case springBoot:
		return a.name, slices.Concat(java, a.settings, []string{"-cp", classPath(t, a.client(version), "boot"), "Shop"})
	case plainJava:
		return "plain", append(java, "-cp", classPath(t, version, "plain"), "Application")
	default:
		script, err := filepath.Abs("../clients/plain/workers.py")
		must(t, err)
		return "workers", []string{"/usr/bin/python3", script}
	}
}

// classPath fetches and compiles a project below test/clients.
func classPath(t *testing.T, version, project string) string {
	cmd := exec.Command("../../scripts/jms.sh", version, project)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	must(t, err)
	return strings.TrimSpace(string(out))
}

// logTo returns a log that writes each line to an artifact of the test, and passes it to onLine unless that is nil.
func logTo(t *testing.T, name string, onLine func(string)) *proc.Lines {
	file, err := os.Create(filepath.Join(t.ArtifactDir(), name+".log"))
	must(t, err)
	t.Cleanup(func() { file.Close() })
	return proc.KeepLast(10000, func(line string) {
		fmt.Fprintln(file, time.Now().Format("15:04:05.000"), line)
		if onLine != nil {
			onLine(line)
		}
	})
}

func killAtEnd(t *testing.T, p *proc.Node) {
	t.Cleanup(func() {
		if p.Running() {
			must(t, p.Kill())
		}
	})
}
