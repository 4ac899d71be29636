package test

import (
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"testing"
)

// A daemon is a program that a test runs beside it. It ends with the test, and with the test's process, however that ends.
type daemon struct {
	cmd    *exec.Cmd
	exited chan struct{}
}

// background starts a program whose words go to a file. The end of the file is logged if the test fails.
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
	go func() { // ends with the program
		runtime.LockOSThread() // Pdeathsig follows the thread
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
			t.Logf("%s says last\n%s", cmd.Path, text[max(len(text)-most, 0):])
		}
	})
	return d
}

// end signals the program, and waits for its end.
func (d *daemon) stop(s syscall.Signal) {
	_ = d.cmd.Process.Signal(s) // it may have ended
	<-d.exited
}
