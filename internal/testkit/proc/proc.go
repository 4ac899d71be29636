// Package proc runs the quorate binary in child processes for tests. A test can start, stop, kill,
// pause and resume each node.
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
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/lab/orders"
)

// A Node is one node of a cluster, running or not.
type Node struct {
	Name   string
	Dir    string   // data directory
	Stomp  string   // host:port of its STOMP connector
	Link   string   // host:port for replication connections
	Args   []string // command-line arguments
	Prefix []string // command prefix, such as "ip netns exec NAME"
	Binary string   // path of the program; if empty, the current source is built
	Log    *Lines

	OpenWire string // host:port of its OpenWire connector, or empty
	AMQP     string // host:port of its AMQP connector, or empty
	MQTT     string // host:port of its MQTT connector, or empty

	Lab    bool        // run the lab binary, which supports Disk, Clock and PowerCut
	Retain bool        // make a lab node retain log segments at any message rate
	Fell   func(error) // called when the process exits unexpectedly; may be nil

	InitialClock time.Duration // offset of a lab node's wall clock when the node starts
	LongTimeouts bool          // see Setup.LongTimeouts
	Env          []string      // additional environment variables, as NAME=VALUE

	control   controlConn // used by lab nodes only
	approvers []*Node     // see Setup.NoApprovals

	mu            sync.Mutex
	cmd           *exec.Cmd
	done          chan struct{}
	err           error
	exitRequested bool // SIGKILL or SIGTERM was sent
	startMark     int  // position in Log at the latest start

	unbalanced error // the wrong balances that were found so far
}

// Start starts the process. Its output goes to n.Log.
func (n *Node) Start() error {
	build := Binary
	if n.Lab || n.LongTimeouts && os.Getenv("QUORATE_BINARY") == "" {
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
	n.startMark = n.Log.Mark()
	argv := append(append(append([]string{}, n.Prefix...), bin), n.Args...)
	cmd := exec.Command(argv[0], argv[1:]...)
	// Kill the node when the test process exits for any reason.
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	cmd.Env = append(os.Environ(), n.Env...)
	if slices.Contains(n.Args, "--console") {
		cmd.Env = slices.Concat(ConsoleLogin, cmd.Env) // the last value of a variable applies
	}
	if n.LongTimeouts {
		cmd.Env = append(cmd.Env, orders.LongTimeouts+"=1")
	}
	if n.Lab {
		childEnd, err := n.control.connect(cmd, n.Dir)
		if err != nil {
			return err
		}
		defer childEnd.Close()
		cmd.Env = append(cmd.Env, orders.Clock+"="+n.InitialClock.String())
		if n.Retain {
			cmd.Env = append(cmd.Env, orders.Retain+"=1")
		}
	}
	r, w := io.Pipe()
	cmd.Stdout, cmd.Stderr = w, w
	refused := make(refusedKeys, 1)
	var echo io.Writer = refused
	if os.Getenv("QUORATE_ECHO") != "" {
		echo = io.MultiWriter(refused, prefixed{n.Name})
	}
	done, logRead := make(chan struct{}), make(chan struct{})
	started := make(chan error, 1)
	go func() {
		// Pdeathsig fires when the forking thread exits, so keep the thread for the life of the
		// child.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		started <- err
		if err != nil {
			return
		}
		err = cmd.Wait()
		w.Close()
		<-logRead // a log mark that is taken after the exit must follow the last line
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
	go func(log *Lines) {
		defer close(logRead)
		log.read(r, echo)
	}(n.Log)
	if err := <-started; err != nil {
		w.Close()
		return err
	}
	n.cmd, n.done, n.exitRequested = cmd, done, false
	go n.approveUntil(done, refused)
	return nil
}

type prefixed struct{ name string }

func (p prefixed) Write(b []byte) (int, error) {
	return fmt.Fprintf(os.Stderr, "%s: %s", p.name, b)
}

// Running reports whether the process has been started and has not exited.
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

// Pid returns the process id, or 0 if the node is not running.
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
		return fmt.Errorf("%s is not running", n.Name)
	}
	if s == syscall.SIGKILL || s == syscall.SIGTERM {
		n.exitRequested = true
	}
	return n.cmd.Process.Signal(s)
}

// Kill sends SIGKILL to simulate a crash and waits for the process to exit.
func (n *Node) Kill() error {
	if err := n.signal(syscall.SIGKILL); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	<-n.done
	return nil
}

// Pause sends SIGSTOP to simulate a hung machine. It returns when all threads of the process have
// stopped.
func (n *Node) Pause() error {
	if err := n.signal(syscall.SIGSTOP); err != nil {
		return err
	}
	return waitStopped(n.Pid())
}

// Resume continues a paused process.
func (n *Node) Resume() error { return n.signal(syscall.SIGCONT) }

// Stop sends SIGTERM and waits for the process to exit. It first checks the message balances. A
// wrong balance fails the test during its cleanup.
func (n *Node) Stop(ctx context.Context) error {
	n.auditBalances(ctx)
	if err := n.signal(syscall.SIGTERM); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	select {
	case <-n.done:
		n.mu.Lock()
		defer n.mu.Unlock()
		if n.terminatedDuringStartup() {
			return nil
		}
		return n.err
	case <-ctx.Done():
		return fmt.Errorf("%s did not stop: %w", n.Name, ctx.Err())
	}
}

// terminatedDuringStartup reports whether SIGTERM ended the process before it had installed its
// signal handler. The node opens its store only after that. The caller holds n.mu.
func (n *Node) terminatedDuringStartup() bool {
	if n.cmd.ProcessState == nil {
		return false
	}
	status, ok := n.cmd.ProcessState.Sys().(syscall.WaitStatus)
	return ok && status.Signaled() && status.Signal() == syscall.SIGTERM &&
		n.Log.Find(n.startMark, "Using Persistence Adapter") == ""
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

// RSS returns the resident memory in bytes.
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
		for _, n := range nodes { // check before any node is killed, because the master needs its quorum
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
				t.Logf("--- last log lines of %s\n%s", n.Name, n.Log.Tail(60))
			}
		}
	})
}

// ConsoleLogin has the variables that choose the console login admin/admin. Start sets them for a node with the flag --console.
var ConsoleLogin = []string{"ACTIVEMQ_WEB_USER=admin", "ACTIVEMQ_WEB_PASSWORD=admin"}
