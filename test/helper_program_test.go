package test

import (
	"bufio"
	"context"
	"io"
	"os/exec"
	"sync"
	"testing"
)

// A program is a client that tells line by line what happens to it. A line that it gets makes it
// go on.
type program struct {
	t      *testing.T
	cmd    *exec.Cmd
	in     io.WriteCloser
	onLine func(line string)
	ended  chan struct{}
	err    error // how it ended; set before ended is closed

	mu      sync.Mutex    // held while heard runs, and while a condition of until does
	changed chan struct{} // closed with the next line
}

// begin starts a process, and returns what it reads and what it writes.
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

// start starts a program. It hands each line to heard, one at a time.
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

// look looks at what was heard, while nothing more is.
func (p *program) locked(at func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	at()
}

// until waits until a condition holds, which every line may change.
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
			p.t.Fatalf("the client ended before %s: %v", label, p.err)
		case <-ctx.Done():
			p.t.Fatalf("the client did not come to %s: %v", label, ctx.Err())
		}
	}
}

// next lets the program go on.
func (p *program) next() {
	if _, err := io.WriteString(p.in, "\n"); err != nil {
		p.t.Errorf("the client takes no line: %v", err)
	}
}

// kill ends the program as a crash does.
func (p *program) kill() {
	_ = p.cmd.Process.Kill() // or it has ended
	<-p.ended
}

// end tells the program that no more lines come, and waits for its end.
func (p *program) end() {
	p.t.Helper()
	if err := p.in.Close(); err != nil {
		p.t.Error(err)
	}
	if <-p.ended; p.err != nil {
		p.t.Errorf("the client: %v", p.err)
	}
}
