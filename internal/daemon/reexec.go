package daemon

import (
	"fmt"
	"os"

	"github.com/quorate/quorate/internal/platform"
)

// again makes this process begin anew, with the same arguments, environment,
// output and id: whoever started it notices nothing. It returns only an error.
func Reexec() error {
	bin, err := Executable()
	if err != nil {
		return err
	}
	return fmt.Errorf("start again: %w", platform.Reexec(bin))
}

// self is the path of this binary, to run it again.
func Executable() (string, error) {
	path, err := os.Executable()
	if err != nil {
		return "", fmt.Errorf("find this binary: %w", err)
	}
	return path, nil
}
