package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// javaWorkloads use ActiveMQ's Java client with its default settings.
var javaWorkloads = []workload{
	javaWorkload("java-send-1", "one thread sends, one listener consumes", "send", 1),
	javaWorkload("java-send-16", "16 threads send, one listener consumes", "send", 16),
	javaWorkload("java-commit-1", "one session receives, sends and commits", "commit", 1),
	javaWorkload("java-commit-16", "16 sessions receive, send and commit", "commit", transactedConnections),
	javaWorkload("java-request", "8 requesters, persistent", "request", requesters),
	javaWorkload("java-request-np", "8 requesters, non-persistent", "request-np", requesters),
	javaWorkload("java-stream", "a non-persistent stream through a queue", "stream", 1),
	javaWorkload("java-topic", "a non-persistent topic with 20 subscribers, deliveries", "topic", 20),
	javaWorkload("java-connect", "a connection for each message", "connect", 1),
	javaWorkload(javaFill, "200 threads send, nobody consumes", "fill", synchronousConnections),
}

// javaFill is workload h with the Java client.
const javaFill = "java-fill-200"

// javaWorkload returns a workload that Workloads.java knows by its kind.
func javaWorkload(name, title, kind string, clients int) workload {
	return workload{name, title, func(s system, l load) ([]result, error) {
		b, ok := s.(broker)
		if !ok {
			return nil, unsupportedError("no OpenWire")
		}
		if strings.HasPrefix(b.addresses(openWire)[0], tlsPrefix) {
			return nil, unsupportedError("the benchmark's Java client has no TLS")
		}
		url := "failover:(tcp://" + strings.Join(b.addresses(openWire), ",tcp://") + ")?randomize=false"
		command := fmt.Sprintln(url, name, kind, clients, l.size, l.warmUp.Milliseconds(), l.time.Milliseconds(), l.limit.Milliseconds())
		return l.java.run(s, name, command, l)
	}}
}

// A javaClient runs the program java/Workloads.java, whose comment describes how the two programs
// cooperate. One JVM runs all workloads until Stop is called.
type javaClient struct {
	processes
	dir       string // for the classes, the message bodies and the log
	classPath string // empty until the program is compiled
	program   *javaProgram
}

// run gives the JVM the command for a workload, and measures that workload.
func (j *javaClient) run(s system, work, command string, l load) ([]result, error) {
	if j.program == nil {
		if err := j.launch(); err != nil {
			return nil, err
		}
	}
	// The deadline ends the wait for a JVM whose broker no longer responds.
	err := j.program.reports.SetReadDeadline(time.Now().Add(startTimeout + 10*(l.warmUp+l.time+l.limit)))
	if err != nil {
		return nil, err
	}
	rs, err := j.program.measure(s, work, command, l)
	if err != nil {
		j.Stop()
		printed, readErr := os.ReadFile(j.log())
		return nil, errors.Join(fmt.Errorf("%w; the Java program printed: %.2000s", err, bytes.TrimSpace(printed)), readErr)
	}
	return rs, nil
}

func (j *javaClient) log() string { return filepath.Join(j.dir, "out.log") }

func (j *javaClient) bodies() string { return filepath.Join(j.dir, "bodies") }

func (j *javaClient) compile() error {
	root, err := proc.Root()
	if err != nil {
		return err
	}
	jars, err := activemqClassPath()
	if err != nil {
		return err
	}
	if err := runCommand("javac", "-proc:none", "-cp", jars, "-d", j.dir, filepath.Join(root, "test", "bench", "java", "Workloads.java")); err != nil {
		return err
	}
	if err := os.WriteFile(j.bodies(), bodyPool(), 0o644); err != nil {
		return err
	}
	j.classPath = j.dir + ":" + jars
	return nil
}

// launch starts the JVM.
func (j *javaClient) launch() error {
	if j.classPath == "" {
		if err := j.compile(); err != nil {
			return err
		}
	}
	cmd := exec.Command("java", "-Xmx1g", "-cp", j.classPath, "Workloads", j.bodies())
	commands, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	reports, stdout, err := os.Pipe()
	if err != nil {
		return errors.Join(err, commands.Close())
	}
	defer stdout.Close()
	cmd.Stdout = stdout
	if err := j.startCommand(cmd, j.log()); err != nil {
		return errors.Join(err, commands.Close(), reports.Close())
	}
	j.program = &javaProgram{commands, reports, bufio.NewReader(reports), cmd.Process.Pid}
	return nil
}

// Stop ends the JVM. The next workload starts a new one.
func (j *javaClient) Stop() {
	j.processes.Stop()
	if j.program != nil {
		j.program.in.Close()
		j.program.reports.Close()
		j.program = nil
	}
}

// A javaProgram is a running instance of Workloads.java.
type javaProgram struct {
	in      io.WriteCloser
	reports *os.File
	out     *bufio.Reader // reads from reports
	pid     int
}

func (p *javaProgram) measure(s system, work, command string, l load) ([]result, error) {
	if _, err := io.WriteString(p.in, command); err != nil {
		return nil, err
	}
	if err := p.expect("ready"); err != nil {
		return nil, err
	}
	m := beginMeasurement(s, work, l)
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
