package daemon

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/base/platform"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
)

// ErrNotVisible means that a node is running, but this process cannot see or signal the node's
// process.
var ErrNotVisible = errors.New("the node's process is not visible from here, for example because it runs in a container: run the command where the node runs")

// FindProcess returns the PID of the node that cfg describes, in the caller's PID namespace. If the
// node runs in a container, the PID in its PID file may belong to an unrelated process in the
// caller's namespace. FindProcess therefore uses that PID only if the process has the PID file
// open. The error is console.ErrNotRunning if no node is running, and ErrNotVisible if the node's
// process is not visible.
func FindProcess(ctx context.Context, cfg *config.Config) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	pid, err := console.NewClient(cfg.AdminSocket).Process(ctx)
	if err == nil && pid > 0 {
		return pid, nil
	}
	if err == nil {
		return 0, ErrNotVisible
	}
	pid, running := RunningPID(cfg.PIDFile) // the node may not have opened its socket yet, or may have closed it
	if !running && Unreachable(err) {
		return 0, fmt.Errorf("cannot determine whether a node is running: %w", err)
	}
	if !running {
		return 0, fmt.Errorf("%w (%s)", console.ErrNotRunning, cfg.DataDir)
	}
	if !hasOpen(pid, cfg.PIDFile) {
		return 0, ErrNotVisible
	}
	return pid, nil
}

// Unreachable reports whether an error from the management socket leaves it unknown whether a node
// is running.
func Unreachable(err error) bool {
	return errors.Is(err, os.ErrPermission) || errors.Is(err, context.DeadlineExceeded)
}

// hasOpen reports whether a process has a file open. It returns true on systems without /proc.
func hasOpen(pid int, file string) bool {
	if _, err := os.Stat("/proc/self/fd"); err != nil || runtime.GOOS != "linux" {
		return true
	}
	want, err := os.Stat(file)
	if err != nil {
		return false
	}
	open, err := filepath.Glob(filepath.Join("/proc", strconv.Itoa(pid), "fd", "*"))
	if err != nil {
		return false
	}
	for _, name := range open {
		if got, err := os.Stat(name); err == nil && os.SameFile(got, want) {
			return true
		}
	}
	return false
}

// Exited reports whether a process has exited. A zombie process counts as exited.
func Exited(pid int) bool {
	if errors.Is(platform.Signal(pid, 0), syscall.ESRCH) {
		return true
	}
	stat, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "stat"))
	if err != nil {
		return false
	}
	_, state, ok := strings.Cut(string(stat), ") ") // the state follows the process name, which may contain spaces
	return ok && strings.HasPrefix(state, "Z")
}
