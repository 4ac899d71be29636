package daemon

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/config"
)

// takePIDFile locks the PID file and writes the PID of this process to it.
func takePIDFile(path string) (*PIDFile, error) {
	p, err := LockPIDFile(path)
	if err != nil {
		return nil, err
	}
	if err := p.Write(); err != nil {
		p.f.Close()
		return nil, err
	}
	return p, nil
}

func TestPIDFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "sub", "quorate.pid")
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte("1\n"), 0o644); err != nil { // a stale file whose PID belongs to a live process
		t.Fatal(err)
	}
	if pid, running := RunningPID(path); running {
		t.Errorf("process %d was mistaken for a node", pid)
	}
	p, err := takePIDFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if pid, running := RunningPID(path); !running || pid != os.Getpid() {
		t.Errorf("got %d, %v", pid, running)
	}
	if _, err := takePIDFile(path); err == nil || !strings.Contains(err.Error(), "already running") {
		t.Errorf("second lock: %v", err)
	}
	p.Release()
	if _, err := os.Stat(path); err == nil {
		t.Error("Release did not remove the file")
	}
}

// TestForeignPID simulates a node that hangs before it opens its socket, and whose PID file holds
// the PID of an unrelated process. This happens if the node runs in a container with its data
// directory on a volume.
func TestForeignPID(t *testing.T) {
	unrelated := exec.Command("sleep", "600")
	if err := unrelated.Start(); err != nil {
		t.Fatal(err)
	}
	defer unrelated.Wait()
	defer unrelated.Process.Kill()
	cfg := &config.Config{PIDFile: filepath.Join(t.TempDir(), "quorate.pid"), AdminSocket: filepath.Join(t.TempDir(), "quorate.sock")}
	held, err := takePIDFile(cfg.PIDFile)
	if err != nil {
		t.Fatal(err)
	}
	defer held.Release()
	if pid, err := FindProcess(context.Background(), cfg); err != nil || pid != os.Getpid() {
		t.Errorf("the node's own PID: %d, %v", pid, err)
	}
	if err := os.WriteFile(cfg.PIDFile, []byte(strconv.Itoa(unrelated.Process.Pid)+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if pid, err := FindProcess(context.Background(), cfg); !errors.Is(err, ErrNotVisible) {
		t.Errorf("the PID of another process: %d, %v", pid, err)
	}
}
