package daemon

import (
	"fmt"
	"os"

	"github.com/quorate/quorate/internal/base/platform"
)

// Reexec restarts this process in place, with the same arguments, environment, output and PID, so
// that its parent does not notice. It returns only if it fails.
func Reexec() error {
	bin, err := Executable()
	if err != nil {
		return err
	}
	return fmt.Errorf("restart the process: %w", platform.Reexec(bin))
}

// Executable returns the path of this program's binary.
func Executable() (string, error) {
	path, err := os.Executable()
	if err != nil {
		return "", fmt.Errorf("find this binary: %w", err)
	}
	return path, nil
}
