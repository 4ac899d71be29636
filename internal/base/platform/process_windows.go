package platform

import (
	"errors"
	"math"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/windows"
)

// Signal terminates the process for every signal but 0, because Windows has no signals.
func Signal(pid int, sig syscall.Signal) error {
	access := uint32(windows.SYNCHRONIZE)
	if sig != 0 {
		access |= windows.PROCESS_TERMINATE
	}
	h, err := windows.OpenProcess(access, false, uint32(pid))
	if errors.Is(err, windows.ERROR_INVALID_PARAMETER) {
		return syscall.ESRCH
	}
	if err != nil {
		return err
	}
	defer windows.CloseHandle(h)
	if state, err := windows.WaitForSingleObject(h, 0); err == nil && state == windows.WAIT_OBJECT_0 {
		return syscall.ESRCH // the process has exited, and another process still has a handle to it
	}
	if sig == 0 {
		return nil
	}
	return windows.TerminateProcess(h, 1)
}

// Detached starts the child without a console.
func Detached() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{CreationFlags: windows.CREATE_NEW_PROCESS_GROUP | windows.DETACHED_PROCESS}
}

// Supervised leaves the child in its parent's process group, because Ctrl-C is the only way to stop
// the child gracefully on Windows.
func Supervised() *syscall.SysProcAttr { return nil }

// Reexec runs the program as a child and exits with its status, because Windows has no exec.
func Reexec(program string) error {
	signal.Notify(make(chan os.Signal, 1), os.Interrupt) // the child receives Ctrl-C, too, and handles it
	cmd := exec.Command(program)
	cmd.Args, cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Args, os.Stdin, os.Stdout, os.Stderr
	if err := cmd.Run(); cmd.ProcessState == nil {
		return err
	}
	os.Exit(cmd.ProcessState.ExitCode())
	return nil
}

// SetUser is not supported.
func SetUser(_, _ int, _ []int) error { return errors.ErrUnsupported }

// CPUTime returns the user and kernel time of this process.
func CPUTime() time.Duration {
	var created, exited, kernel, user windows.Filetime
	if windows.GetProcessTimes(windows.CurrentProcess(), &created, &exited, &kernel, &user) != nil {
		return 0
	}
	span := func(t windows.Filetime) time.Duration {
		return time.Duration(int64(t.HighDateTime)<<32|int64(t.LowDateTime)) * 100
	}
	return span(kernel) + span(user)
}

// MaxOpenFiles reports no limit.
func MaxOpenFiles() int { return math.MaxInt32 }

// Uptime reads GetTickCount64, which includes sleep and hibernation.
func Uptime() (time.Duration, error) { return windows.DurationSinceBoot(), nil }
