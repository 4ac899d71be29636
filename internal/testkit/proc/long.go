package proc

import (
	"os"
	"testing"
)

// Long is true in make suite NAME=e2e-long.
var Long = os.Getenv("QUORATE_E2E") == "long"

// OnlyIfLong skips a test outside make suite NAME=e2e-long, so that make check stays within its time.
func OnlyIfLong(t testing.TB) {
	t.Helper()
	if !Long {
		t.Skip("see make suite NAME=e2e-long")
	}
}
