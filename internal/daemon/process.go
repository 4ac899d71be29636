package daemon

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/internal/platform"
)

// errElsewhere says that a node runs and its process cannot be reached from here.
var ErrNotVisible = errors.New("the node's process cannot be seen from here, as when it runs in a container: run the command there")

// processOf returns the process of the node that cfg leads to, by the number that it has
// here. The number in the node's own files means another process where the node runs in a
// container, so it counts only if that process holds the file. The error is
// console.ErrNotRunning if there is no node, and errElsewhere if it cannot be seen.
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
	pid, running := RunningPID(cfg.PIDFile) // a node that has not come as far as its socket, or has left it
	if !running && Unreachable(err) {
		return 0, fmt.Errorf("whether a node runs is unknown: %w", err)
	}
	if !running {
		return 0, fmt.Errorf("%w (%s)", console.ErrNotRunning, cfg.DataDir)
	}
	if !hasOpen(pid, cfg.PIDFile) {
		return 0, ErrNotVisible
	}
	return pid, nil
}

// unreachable reports whether an error of the management socket leaves open whether a node runs.
func Unreachable(err error) bool {
	return errors.Is(err, os.ErrPermission) || errors.Is(err, context.DeadlineExceeded)
}

// holds reports whether a process has a file open. Without /proc it is taken for true.
func hasOpen(pid int, file string) bool {
	if _, err := os.Stat("/proc/self/fd"); err != nil {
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

// ended reports whether a process is gone, or only waits for its parent to ask for its end.
func Exited(pid int) bool {
	if errors.Is(platform.Signal(pid, 0), syscall.ESRCH) {
		return true
	}
	stat, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "stat"))
	if err != nil {
		return false
	}
	_, state, ok := strings.Cut(string(stat), ") ") // the name before it may hold anything
	return ok && strings.HasPrefix(state, "Z")
}
