package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"time"
)

// startTimeout is how long a third-party broker may take to start on a busy machine.
const startTimeout = 3 * time.Minute

// A notInstalledError reports that a broker is not installed. Its text explains how to install the
// broker.
type notInstalledError string

func (a notInstalledError) Error() string { return string(a) }

// processes is a set of server processes that exit with the benchmark.
type processes struct{ cmds []*exec.Cmd }

// start runs a command in a process group of its own; its output goes to log.
func (c *processes) start(log string, env []string, argv ...string) error {
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Env = append(os.Environ(), env...)
	return c.startCommand(cmd, log)
}

// startCommand is like start. It keeps the standard output that cmd already has.
func (c *processes) startCommand(cmd *exec.Cmd, log string) error {
	f, err := os.Create(log)
	if err != nil {
		return err
	}
	defer f.Close()
	if cmd.Stderr = f; cmd.Stdout == nil {
		cmd.Stdout = f
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	started := make(chan error, 1)
	go func() {
		// Pdeathsig fires when the forking thread exits, so keep the thread for the life of the
		// child.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		started <- err
		if err == nil {
			_, _ = cmd.Process.Wait() // the exit status is irrelevant because Stop kills the process
		}
	}()
	if err := <-started; err != nil {
		return err
	}
	c.cmds = append(c.cmds, cmd)
	return nil
}

// Stop kills the process groups that were started, and nothing else.
func (c *processes) Stop() {
	for _, cmd := range c.cmds {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
	}
	for _, cmd := range c.cmds {
		waitExit(cmd.Process.Pid, 10*time.Second)
	}
	c.cmds = nil
}

func (c *processes) Pids() []int {
	var p []int
	for _, cmd := range c.cmds {
		p = append(p, cmd.Process.Pid)
	}
	return p
}

// waitExit waits up to d for a killed process to exit and release its resources.
func waitExit(pid int, d time.Duration) {
	for deadline := time.Now().Add(d); time.Now().Before(deadline); {
		if errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) {
			return
		}
		<-time.After(10 * time.Millisecond)
	}
}

// waitPort waits up to d for addr to accept connections.
func waitPort(addr string, d time.Duration) error {
	deadline := time.Now().Add(d)
	for time.Now().Before(deadline) {
		if c, err := net.Dial("tcp", addr); err == nil {
			return c.Close()
		}
		<-time.After(50 * time.Millisecond)
	}
	return fmt.Errorf("%s does not accept connections after %v", addr, d)
}

func runCommand(argv ...string) error {
	out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(argv, " "), err, out)
	}
	return nil
}
