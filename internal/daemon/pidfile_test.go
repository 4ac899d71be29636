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

	"github.com/quorate/quorate/config"
)

// takePIDFile writes this process's id, or says who runs already.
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
	if err := os.WriteFile(path, []byte("1\n"), 0o644); err != nil { // left behind; process 1 lives
		t.Fatal(err)
	}
	if pid, running := RunningPID(path); running {
		t.Errorf("process %d is taken for a node", pid)
	}
	p, err := takePIDFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if pid, running := RunningPID(path); !running || pid != os.Getpid() {
		t.Errorf("got %d, %v", pid, running)
	}
	if _, err := takePIDFile(path); err == nil || !strings.Contains(err.Error(), "running already") {
		t.Errorf("taken twice: %v", err)
	}
	p.Release()
	if _, err := os.Stat(path); err == nil {
		t.Error("the file is left behind")
	}
}

// TestForeignNumber has a node that hangs before its socket is there, and that wrote the
// number of another process: as in a container, with its data directory on a volume.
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
		t.Errorf("its own number: %d, %v", pid, err)
	}
	if err := os.WriteFile(cfg.PIDFile, []byte(strconv.Itoa(unrelated.Process.Pid)+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if pid, err := FindProcess(context.Background(), cfg); !errors.Is(err, ErrNotVisible) {
		t.Errorf("another's number: %d, %v", pid, err)
	}
}
