package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// javaClients is a broker that is measured with ActiveMQ's Java client. The program in
// java/Workloads.java runs the workloads, and its comment describes how the two programs cooperate.
type javaClients struct {
	system
	addresses func() []string // returns the OpenWire addresses; valid after Start
	classPath string
	bodies    string // file that contains the pool of message bodies
}

func quorateJava(q *quorate) system {
	return &javaClients{system: q, addresses: func() []string { return q.openwire }}
}

func activemqJava() system {
	a := &activemq{}
	return &javaClients{system: a, addresses: func() []string { return []string{a.openwire} }}
}

func (j *javaClients) Name() string { return j.system.Name() + ", Java client" }

// Start starts the broker and compiles the Java program.
func (j *javaClients) Start(dir string) error {
	if _, err := exec.LookPath("javac"); err != nil {
		return notInstalledError("no javac; run make deps")
	}
	root, err := proc.Root()
	if err != nil {
		return err
	}
	if err := j.system.Start(dir); err != nil {
		return err
	}
	fetch := exec.Command(filepath.Join(root, "scripts", "activemq.sh"))
	fetch.Stderr = os.Stderr
	jars, err := fetch.Output()
	if err != nil {
		return notInstalledError(fmt.Sprintf("scripts/activemq.sh cannot fetch ActiveMQ's client: %v", err))
	}
	classes := filepath.Join(dir, "classes")
	j.classPath, j.bodies = classes+":"+strings.TrimSpace(string(jars)), filepath.Join(dir, "bodies")
	if err := os.WriteFile(j.bodies, bodyPool(), 0o644); err != nil {
		return err
	}
	return runCommand("javac", "-proc:none", "-cp", j.classPath, "-d", classes, filepath.Join(root, "bench", "java", "Workloads.java"))
}

// run runs a workload in a new JVM.
func (j *javaClients) run(work string, l load) ([]result, error) {
	clients, ok := map[string]int{"h": synchronousConnections, "i": transactedConnections, "j": requesters}[work]
	if !ok {
		return nil, unsupportedError("the Java client runs only workloads h, i and j")
	}
	// The timeout ends a JVM that waits for a broker that no longer responds.
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout+10*(l.time+l.limit))
	defer cancel()
	url := "failover:(tcp://" + strings.Join(j.addresses(), ",tcp://") + ")?randomize=false"
	cmd := exec.CommandContext(ctx, "java", "-Xmx512m", "-cp", j.classPath, "Workloads", url, work, fmt.Sprint(clients),
		j.bodies, fmt.Sprint(l.size), fmt.Sprint(l.time.Milliseconds()), fmt.Sprint(l.limit.Milliseconds()))
	var stderr bytes.Buffer
	cmd.Stderr, cmd.SysProcAttr = &stderr, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	runtime.LockOSThread() // Pdeathsig fires when the forking thread exits
	defer runtime.UnlockOSThread()
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr); err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	rs, err := j.measure(&javaProgram{in, bufio.NewReader(out), cmd.Process.Pid}, work, l)
	cancel()
	_ = cmd.Wait() // the program has reported its outcome, and cancel has killed it
	if err != nil {
		return nil, fmt.Errorf("%w; the Java program printed: %.2000s", err, stderr.Bytes())
	}
	return rs, nil
}

func (j *javaClients) measure(p *javaProgram, work string, l load) ([]result, error) {
	if err := p.expect("ready"); err != nil {
		return nil, err
	}
	m := beginMeasurement(j, work, l)
	before := usageOf([]int{p.pid}).cpu
	var n, bodies int64
	err := p.proceed("done", &n, &bodies)
	used := usageOf([]int{p.pid}).cpu - before
	rs, err := m.end(n, bodies, err)
	if err != nil {
		return nil, err
	}
	r := &rs[0]
	r.clientCPU = used * 1e5 / float64(n)
	var p50, p99, p999 int64
	if err := p.proceed("verified", &p50, &p99, &p999); err != nil {
		return nil, err
	}
	r.p50, r.p99, r.p999 = time.Duration(p50), time.Duration(p99), time.Duration(p999)
	return rs, nil
}

// A javaProgram is a running instance of Workloads.java.
type javaProgram struct {
	in  io.Writer
	out *bufio.Reader
	pid int
}

// proceed starts the program's next phase and waits for its report.
func (p *javaProgram) proceed(word string, numbers ...any) error {
	if _, err := fmt.Fprintln(p.in); err != nil {
		return err
	}
	return p.expect(word, numbers...)
}

// expect reads a report that consists of the word and the numbers.
func (p *javaProgram) expect(word string, numbers ...any) error {
	line, err := p.out.ReadString('\n')
	if err != nil {
		return fmt.Errorf("wait for the report %q: %w", word, err)
	}
	if reason, ok := strings.CutPrefix(line, "mismatch "); ok {
		return fmt.Errorf("%w: %s", errMismatch, strings.TrimSpace(reason))
	}
	if _, err := fmt.Sscanf(line, word+strings.Repeat(" %d", len(numbers))+"\n", numbers...); err != nil {
		return fmt.Errorf("read the report %q from %q: %w", word, line, err)
	}
	return nil
}
