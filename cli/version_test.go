package cli

import (
	"runtime/debug"
	"testing"
)

// The version comes from the Makefile, or from the module that "go install" has fetched.
func TestVersionOf(t *testing.T) {
	for _, c := range []struct{ set, module, want string }{
		{"v1.2.3", "v1.0.0", "v1.2.3"}, {"dev", "v1.0.0", "v1.0.0"}, {"dev", "(devel)", "dev"}, {"dev", "", "dev"},
	} {
		if v := versionOf(c.set, &debug.BuildInfo{Main: debug.Module{Version: c.module}}); v != c.want {
			t.Errorf("%q and %q: %q", c.set, c.module, v)
		}
	}
}
