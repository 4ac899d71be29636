package manual

import (
	"bufio"
	"context"
	"fmt"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/lab/orders"
)

// testContext returns a context with a deadline that only a hanging test reaches.
func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// eventually calls try until it succeeds.
func eventually(ctx context.Context, t *testing.T, try func() error) {
	t.Helper()
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for err := try(); err != nil; err = try() {
		select {
		case <-tick.C:
		case <-ctx.Done():
			t.Fatal(err)
		}
	}
}

// A shell runs scripts in a directory, with a minimal environment. Nodes of the lab binary get long
// timeouts, so that a busy machine causes no election.
type shell struct {
	dir    string
	prefix []string // enters a network namespace; may be empty
}

func (s shell) command(ctx context.Context, script string) *exec.Cmd {
	argv := append(append([]string{}, s.prefix...), "sh", "-ec", script)
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Dir, cmd.Env = s.dir, []string{"HOME=" + s.dir, "PATH=/usr/bin:/bin", orders.LongTimeouts + "=1"}
	cmd.WaitDelay = 10 * time.Second // a child of the shell may keep the output open
	return cmd
}

// run returns the output of a script.
func (s shell) run(ctx context.Context, script string) (string, error) {
	out, err := s.command(ctx, script).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", script, err, out)
	}
	return string(out), err
}

// A process is a background program whose output the test reads.
type process struct {
	cmd   *exec.Cmd
	ended chan struct{} // closed at the end of the output

	mu  sync.Mutex
	out strings.Builder
}

// start starts a command whose context ends with the test.
func start(t *testing.T, cmd *exec.Cmd) *process {
	t.Helper()
	p := &process{cmd: cmd, ended: make(chan struct{})}
	pipe := must(cmd.StdoutPipe())
	cmd.Stderr = cmd.Stdout
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	started := make(chan error)
	go func() {
		// The kernel sends Pdeathsig when the starting thread exits, and hosts.Net.On terminates
		// the threads that it uses. Locking this thread keeps it alive for the lifetime of the
		// program.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		defer close(p.ended)
		started <- cmd.Start()
		for lines := bufio.NewScanner(pipe); lines.Scan(); {
			p.mu.Lock()
			fmt.Fprintln(&p.out, lines.Text())
			p.mu.Unlock()
		}
	}()
	if err := <-started; err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.wait() }) // the error reports the kill
	return p
}

func (p *process) wait() error {
	<-p.ended
	return p.cmd.Wait()
}

func (p *process) output() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.out.String()
}

// expect waits until the output contains the lines of want, as containsLines defines it.
func (p *process) expect(ctx context.Context, t *testing.T, want string) {
	t.Helper()
	eventually(ctx, t, func() error {
		select {
		case <-p.ended:
			if err := containsLines(p.output(), want); err != nil {
				t.Fatalf("%v has exited (%v): %v", p.cmd, p.wait(), err)
			}
			return nil
		default:
			return containsLines(p.output(), want)
		}
	})
}
