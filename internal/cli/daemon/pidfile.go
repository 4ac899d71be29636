package daemon

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/base/platform"
)

// A PIDFile is a PID file that this process has locked. The lock ensures that a stale file, or a
// PID that another process has reused, is not mistaken for a running node.
type PIDFile struct{ f *os.File }

// A RunningError reports that a node is already running.
type RunningError struct {
	PID  int
	Path string
}

// Error implements error.
func (e *RunningError) Error() string {
	return fmt.Sprintf("a node is already running, process %d (%s)", e.PID, e.Path)
}

// CopyPID writes the PID of this process to the file that ActiveMQ's tools read, and returns a
// function that removes the file. It fails if the file belongs to a running ActiveMQ.
func CopyPID(path string) (remove func(), err error) {
	if raw, err := os.ReadFile(path); err == nil {
		pid := strings.TrimSpace(string(raw))
		line, err := os.ReadFile(filepath.Join("/proc", filepath.Base("/"+pid), "cmdline"))
		if err == nil && strings.Contains(string(line), "activemq.jar") {
			return nil, fmt.Errorf("ActiveMQ is running with this data directory, process %s (%s): stop it first", pid, path)
		}
	}
	text := strconv.Itoa(os.Getpid()) + "\n"
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		return nil, fmt.Errorf("pid file: %w", err)
	}
	return func() {
		if raw, err := os.ReadFile(path); err == nil && string(raw) == text {
			os.Remove(path)
		}
	}, nil
}

// LockPIDFile creates and locks the PID file, so that no other node can start with it. It returns a
// *RunningError if a node is already running.
func LockPIDFile(path string) (*PIDFile, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, fmt.Errorf("pid file: %w", err)
	}
	f, err := lockFile(path)
	if errors.Is(err, platform.ErrLocked) {
		if pid, running := RunningPID(path); running {
			return nil, &RunningError{pid, path}
		}
	}
	if err != nil {
		return nil, fmt.Errorf("pid file: %w", err)
	}
	return &PIDFile{f}, nil
}

// Write replaces the contents of the file with the PID of this process.
func (p *PIDFile) Write() error {
	if err := errors.Join(p.f.Truncate(0), writeAll(p.f, strconv.Itoa(os.Getpid())+"\n")); err != nil {
		return fmt.Errorf("pid file: %w", err)
	}
	return nil
}

// lockFile opens and locks a file. It retries if the previous owner removed the file between those
// two steps, because the lock would then be on a deleted file.
func lockFile(path string) (*os.File, error) {
	for {
		f, err := platform.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o644)
		if err != nil {
			return nil, err
		}
		if err := platform.Lock(f); err != nil {
			f.Close()
			return nil, fmt.Errorf("lock %s: %w", path, err)
		}
		opened, errOpened := f.Stat()
		named, errNamed := os.Stat(path)
		if errOpened == nil && errNamed == nil && os.SameFile(opened, named) {
			return f, nil
		}
		f.Close()
	}
}

func writeAll(f *os.File, text string) error {
	_, err := f.WriteAt([]byte(text), 0)
	return err
}

// Release removes the file and then releases the lock.
func (p *PIDFile) Release() {
	os.Remove(p.f.Name())
	p.f.Close()
}

// RunningPID returns the PID in the file, and reports whether the process that wrote it is still
// running.
func RunningPID(path string) (pid int, running bool) {
	f, err := platform.OpenFile(path, os.O_RDONLY, 0)
	if err != nil {
		return 0, false
	}
	defer f.Close()
	if err := platform.LockShared(f); err == nil {
		return 0, false
	}
	raw := make([]byte, 32)
	n, _ := f.ReadAt(raw, 0)
	pid, err = strconv.Atoi(strings.TrimSpace(string(raw[:n])))
	return pid, err == nil && pid > 0
}
