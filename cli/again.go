package cli

import (
	"fmt"

	"github.com/quorate/quorate/internal/platform"
)

// again makes this process begin anew, with the same arguments, environment,
// output and id: whoever started it notices nothing. It returns only an error.
func again() error {
	bin, err := self()
	if err != nil {
		return err
	}
	return fmt.Errorf("start again: %w", platform.Reexec(bin))
}
