package test

import (
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"testing"
)

// A daemon is a background process of a test. It is killed when the test ends or the test process
// dies.
type daemon struct {
	cmd    *exec.Cmd
	exited chan struct{}
}

// startDaemon starts a program and writes its output to the file log. The end of the file is logged
// if the test fails.
func startDaemon(t *testing.T, cmd *exec.Cmd, log string) *daemon {
	t.Helper()
	out, err := os.OpenFile(log, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	cmd.Stdout, cmd.Stderr = out, out
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	d := &daemon{cmd, make(chan struct{})}
	started := make(chan error, 1)
	go func() { // returns when the program exits
		runtime.LockOSThread() // Pdeathsig fires when the starting thread exits
		defer runtime.UnlockOSThread()
		defer close(d.exited)
		err := cmd.Start()
		started <- err
		if err == nil {
			_ = cmd.Wait()
		}
	}()
	if err := <-started; err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		d.stop(syscall.SIGKILL)
		const most = 3000
		if text, err := os.ReadFile(log); err == nil && t.Failed() {
			t.Logf("last output of %s:\n%s", cmd.Path, text[max(len(text)-most, 0):])
		}
	})
	return d
}

// stop sends a signal to the program and waits for it to exit.
func (d *daemon) stop(s syscall.Signal) {
	_ = d.cmd.Process.Signal(s) // the process may have exited
	<-d.exited
}
