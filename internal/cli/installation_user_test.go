package cli

import (
	"os"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/config"
)

func TestUserAppliesToEveryConfiguration(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("only root changes its user")
	}
	for _, src := range []config.Sources{{}, {File: "other.xml"}, {Flags: map[string]string{"peers": "a:1"}}} {
		src.Environ = []string{"ACTIVEMQ_USER=no-such-user"}
		if _, err := applyInstallation(&src); err == nil || !strings.Contains(err.Error(), "ACTIVEMQ_USER") {
			t.Errorf("%+v: got %v, want an attempt to change the user", src, err)
		}
	}
}
