package api

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/console/model"
)

// TestEveryRouteHasAnEquivalent makes the author of a new route decide which restrictions apply to it.
func TestEveryRouteHasAnEquivalent(t *testing.T) {
	found := 0
	for _, r := range routes {
		if strings.HasPrefix(r.path, previewPrefix) {
			continue // a preview has the restrictions of its route
		}
		audited := r.role > model.Monitor && !strings.HasSuffix(r.path, "/consumed") // such a read writes its own record
		if e, listed := equivalents[r.method+" "+r.path]; !listed || (e.Do != "") != audited || e.Page == "" && e.Operation == "" && !e.Own {
			t.Errorf("%s %s needs the role %s; its entry in equivalents is %+v", r.method, r.path, r.role, e)
		} else {
			found++
		}
	}
	if found != len(equivalents) {
		t.Errorf("%d routes have %d equivalents", found, len(equivalents))
	}
}
