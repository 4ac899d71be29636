// Package proc runs nodes of the real binary as processes for tests: started,
// stopped, killed, paused and resumed by pid.
package proc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"time"
)

// A Node is one node of a cluster, running or not.
type Node struct {
	Name   string
	Dir    string   // its data directory
	Stomp  string   // host:port of its STOMP connector
	Link   string   // host:port of its links
	Args   []string // how it is started
	Prefix []string // a command to run it with, such as ip netns exec NAME
	Binary string   // the program; empty: today's
	Log    *Lines

	OpenWire string // host:port of its OpenWire connector; empty: it has none
	AMQP     string // likewise
	MQTT     string // likewise

	Lab  bool        // started in the laboratory, where its disk and clock can be set
	Fell func(error) // called when the process ends though nobody asked it to; may be nil

	control controlConn // for orders

	mu            sync.Mutex
	cmd           *exec.Cmd
	done          chan struct{}
	err           error
	exitRequested bool // to end

	unbalanced error // the wrong balances that were found so far
}

// Start starts the process. Its output goes to n.Log.
func (n *Node) Start() error {
	build := Binary
	if n.Lab {
		build = LabBinary
	}
	if n.Binary != "" {
		build = func() (string, error) { return n.Binary, nil }
	}
	bin, err := build()
	if err != nil {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.Log == nil {
		n.Log = newLines()
	}
	argv := append(append(append([]string{}, n.Prefix...), bin), n.Args...)
	cmd := exec.Command(argv[0], argv[1:]...)
	// A node outlives no test process, however that ends.
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	if n.Lab {
		childEnd, err := n.control.connect(cmd, n.Dir)
		if err != nil {
			return err
		}
		defer childEnd.Close()
	}
	r, w := io.Pipe()
	cmd.Stdout, cmd.Stderr = w, w
	var echo io.Writer
	if os.Getenv("QUORATE_ECHO") != "" {
		echo = prefixed{n.Name}
	}
	done := make(chan struct{})
	started := make(chan error, 1)
	go func() {
		// Pdeathsig follows the thread: keep it for the life of the child.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		started <- err
		if err != nil {
			return
		}
		err = cmd.Wait()
		w.Close()
		n.mu.Lock()
		n.err = err
		onExit := n.Fell
		if n.exitRequested {
			onExit = nil
		}
		n.mu.Unlock()
		if onExit != nil {
			onExit(err)
		}
		close(done)
	}()
	go n.Log.read(r, echo)
	if err := <-started; err != nil {
		w.Close()
		return err
	}
	n.cmd, n.done, n.exitRequested = cmd, done, false
	return nil
}

type prefixed struct{ name string }

func (p prefixed) Write(b []byte) (int, error) {
	return fmt.Fprintf(os.Stderr, "%s: %s", p.name, b)
}

// Running reports whether the process lives.
func (n *Node) Running() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.done == nil {
		return false
	}
	select {
	case <-n.done:
		return false
	default:
		return true
	}
}

// Pid gives the process, 0 when none runs.
func (n *Node) Pid() int {
	if !n.Running() {
		return 0
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.cmd.Process.Pid
}

func (n *Node) signal(s syscall.Signal) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.cmd == nil {
		return fmt.Errorf("%s does not run", n.Name)
	}
	if s == syscall.SIGKILL || s == syscall.SIGTERM {
		n.exitRequested = true
	}
	return n.cmd.Process.Signal(s)
}

// Kill ends the process as a crash does and waits for its end.
func (n *Node) Kill() error {
	if err := n.signal(syscall.SIGKILL); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	<-n.done
	return nil
}

// Pause stops the process as a machine that hangs: at its return nothing of it
// runs. Resume lets it go on.
func (n *Node) Pause() error {
	if err := n.signal(syscall.SIGSTOP); err != nil {
		return err
	}
	return waitStopped(n.Pid())
}

// Resume lets a paused process go on.
func (n *Node) Resume() error { return n.signal(syscall.SIGCONT) }

// Stop asks the process to end in order, and waits. It first checks the message balances,
// and a wrong one fails the test in its cleanup.
func (n *Node) Stop(ctx context.Context) error {
	n.auditBalances(ctx)
	if err := n.signal(syscall.SIGTERM); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	select {
	case <-n.done:
		n.mu.Lock()
		defer n.mu.Unlock()
		return n.err
	case <-ctx.Done():
		return fmt.Errorf("%s does not stop: %w", n.Name, ctx.Err())
	}
}

// Accepts reports whether the node's STOMP port accepts connections.
func (n *Node) Accepts() bool {
	c, err := net.DialTimeout("tcp", n.Stomp, time.Second)
	if err != nil {
		return false
	}
	c.Close()
	return true
}

// RSS gives the resident memory in bytes.
func (n *Node) RSS() (int64, error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", n.Pid()))
	if err != nil {
		return 0, err
	}
	var size, rss int64
	if _, err := fmt.Sscan(string(b), &size, &rss); err != nil {
		return 0, err
	}
	return rss * int64(os.Getpagesize()), nil
}

// Cleanup checks the message balances at the end of the test and kills the nodes. It shows
// the last lines of each log if the test failed.
func Cleanup(t testing.TB, nodes []*Node) {
	t.Cleanup(func() {
		for _, n := range nodes { // before any node is killed: the master needs its quorum
			if err := n.finalBalances(); err != nil {
				t.Error(err)
			}
		}
		for _, n := range nodes {
			if n.Running() {
				_ = n.Resume()
				_ = n.Kill()
			}
			if t.Failed() && n.Log != nil {
				t.Logf("--- the end of the log of %s\n%s", n.Name, n.Log.Tail(60))
			}
		}
	})
}
