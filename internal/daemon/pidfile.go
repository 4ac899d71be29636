package daemon

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/platform"
)

// A pidFile holds the id of the running process and is locked by it, so that a
// file left behind, or an id taken by another process, is not mistaken for a
// running node.
type PIDFile struct{ f *os.File }

// A runningError says that a node runs already.
type RunningError struct {
	PID  int
	Path string
}

// Error implements error.
func (e *RunningError) Error() string {
	return fmt.Sprintf("a node is running already, process %d (%s)", e.PID, e.Path)
}

// copyPID writes this process's id where ActiveMQ's tools look for it, and returns what
// removes it. A broker of ActiveMQ that runs there keeps its file.
func CopyPID(path string) (remove func(), err error) {
	if raw, err := os.ReadFile(path); err == nil {
		pid := strings.TrimSpace(string(raw))
		line, err := os.ReadFile(filepath.Join("/proc", filepath.Base("/"+pid), "cmdline"))
		if err == nil && strings.Contains(string(line), "activemq.jar") {
			return nil, fmt.Errorf("ActiveMQ itself runs with this data directory, process %s (%s): stop it first", pid, path)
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

// lockPIDFile keeps others from running here, or says who runs already.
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

func (p *PIDFile) Write() error {
	if err := errors.Join(p.f.Truncate(0), writeAll(p.f, strconv.Itoa(os.Getpid())+"\n")); err != nil {
		return fmt.Errorf("pid file: %w", err)
	}
	return nil
}

// lockFile opens and locks the file that has the name now: one that was
// removed by its owner between the two is not it any more.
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

// release removes the file, and then the lock.
func (p *PIDFile) Release() {
	os.Remove(p.f.Name())
	p.f.Close()
}

// runningPID gives the id in the file, if the process that wrote it still
// runs.
func RunningPID(path string) (pid int, running bool) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) || err != nil {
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
