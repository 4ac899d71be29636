package store

import (
	"strings"
	"testing"
)

func TestEachCodeHasItsOwnName(t *testing.T) {
	seen := map[string]bool{}
	for c := Done; c <= NoBranch+1; c++ {
		name := c.String()
		if seen[name] || strings.HasPrefix(name, "code(") != (c > NoBranch) {
			t.Errorf("code %d has the name %q", uint8(c), name)
		}
		seen[name] = true
	}
}
