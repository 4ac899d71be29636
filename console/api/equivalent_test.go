package api

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/console/model"
)

// TestEveryChangeHasAnEquivalent makes the author of a new route decide which restrictions apply to it.
func TestEveryChangeHasAnEquivalent(t *testing.T) {
	changes := 0
	for _, r := range routes {
		if strings.HasPrefix(r.path, previewPrefix) {
			continue // a preview has the restrictions of its route
		}
		if _, listed := equivalents[r.method+" "+r.path]; listed != (r.role > model.Monitor) {
			t.Errorf("%s %s needs the role %s; listed in equivalents: %v", r.method, r.path, r.role, listed)
		} else if listed {
			changes++
		}
	}
	if changes != len(equivalents) {
		t.Errorf("%d routes have %d equivalents", changes, len(equivalents))
	}
}
