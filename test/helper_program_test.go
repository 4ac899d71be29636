package test

import (
	"bufio"
	"context"
	"io"
	"os/exec"
	"sync"
	"testing"
)

// A program is a client process that prints one event per line. Writing a line to its standard
// input lets it continue.
type program struct {
	t      *testing.T
	cmd    *exec.Cmd
	in     io.WriteCloser
	onLine func(line string)
	ended  chan struct{}
	err    error // result of Wait; set before ended is closed

	mu      sync.Mutex    // held while onLine or a condition of until runs
	changed chan struct{} // closed when the next line arrives
}

// startPiped starts a process and returns pipes to its standard input and output.
func startPiped(t *testing.T, cmd *exec.Cmd) (in io.WriteCloser, out io.Reader) {
	t.Helper()
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err = cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return in, out
}

// startProgram starts a program and calls onLine for each line of its output, one at a time.
func startProgram(t *testing.T, cmd *exec.Cmd, onLine func(line string)) *program {
	t.Helper()
	p := &program{t: t, cmd: cmd, onLine: onLine, ended: make(chan struct{}), changed: make(chan struct{})}
	var out io.Reader
	p.in, out = startPiped(t, cmd)
	go func() {
		p.read(out)
		p.err = cmd.Wait()
		close(p.ended)
	}()
	t.Cleanup(p.kill)
	return p
}

func (p *program) read(out io.Reader) {
	for lines := bufio.NewScanner(out); lines.Scan(); {
		p.mu.Lock()
		p.onLine(lines.Text())
		close(p.changed)
		p.changed = make(chan struct{})
		p.mu.Unlock()
	}
}

// locked calls a function while onLine cannot run.
func (p *program) locked(at func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	at()
}

// until waits until cond is true. It evaluates cond again after each line of output.
func (p *program) until(ctx context.Context, label string, cond func() bool) {
	p.t.Helper()
	for {
		var held bool
		var changed chan struct{}
		p.locked(func() { held, changed = cond(), p.changed })
		if held {
			return
		}
		select {
		case <-changed:
		case <-p.ended:
			p.t.Fatalf("the client exited before %s: %v", label, p.err)
		case <-ctx.Done():
			p.t.Fatalf("the client did not reach %s: %v", label, ctx.Err())
		}
	}
}

// next lets the program continue.
func (p *program) next() {
	if _, err := io.WriteString(p.in, "\n"); err != nil {
		p.t.Errorf("write to the client: %v", err)
	}
}

// kill kills the program with SIGKILL and waits for it to exit.
func (p *program) kill() {
	_ = p.cmd.Process.Kill() // the process may have exited
	<-p.ended
}

// end closes the program's standard input and waits for it to exit.
func (p *program) end() {
	p.t.Helper()
	if err := p.in.Close(); err != nil {
		p.t.Error(err)
	}
	if <-p.ended; p.err != nil {
		p.t.Errorf("the client: %v", p.err)
	}
}
