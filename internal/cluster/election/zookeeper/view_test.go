package zookeeper

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
)

// After a resize, the warning about too many members uses the cluster size in the member table,
// not the configured size.
func TestTooManyMembersAfterResize(t *testing.T) {
	for _, c := range []struct {
		configured, actual int
		warns              bool
	}{{3, 5, false}, {5, 3, true}} {
		var log strings.Builder
		d := New(Config{Replicas: c.configured, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		d.logMembers(&replica.Status{Table: &membership.Table{Replicas: c.actual}}, &roster{members: make([]Member, 5)})
		if strings.Contains(log.String(), "Too many cluster members") != c.warns {
			t.Errorf("%+v: with 5 members, the log is %q", c, log.String())
		}
	}
}
