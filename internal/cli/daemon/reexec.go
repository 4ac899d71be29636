package daemon

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"

	"github.com/quorate/quorate/internal/base/platform"
)

// Reexec restarts this process in place, with the same arguments, environment, output and PID, so
// that its parent does not notice. It returns only if it fails.
func Reexec() error {
	bin, err := Program()
	if err != nil {
		return err
	}
	return fmt.Errorf("restart the process: %w", platform.Reexec(bin))
}

// Program returns the path under which this program was started, as the first call has found it. Unlike Executable, it
// leads to the new binary after an upgrade has renamed the old one or has changed a symbolic link.
var Program = sync.OnceValues(func() (string, error) {
	bin, err := Executable()
	if err != nil {
		return "", err
	}
	named, err := exec.LookPath(os.Args[0])
	if err != nil || !isSameFile(named, bin) {
		return bin, nil
	}
	return filepath.Abs(named)
})

func isSameFile(a, b string) bool {
	x, errX := os.Stat(a)
	y, errY := os.Stat(b)
	return errX == nil && errY == nil && os.SameFile(x, y)
}

// Executable returns the path of this program's binary.
func Executable() (string, error) {
	path, err := os.Executable()
	if err != nil {
		return "", fmt.Errorf("find this binary: %w", err)
	}
	return path, nil
}
