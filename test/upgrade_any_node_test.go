package test

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// TestUpgradeToAllClients upgrades the slaves of an earlier release to clients="all". Their ports
// stay closed under the earlier master. They open under an upgraded master, whose log the remaining
// earlier node still applies, and close again when that node is the master.
func TestUpgradeToAllClients(t *testing.T) {
	earlier := os.Getenv("QUORATE_RELEASED")
	if earlier == "" || !releasedBefore03() {
		t.Skip("make suite NAME=upgrade runs this for versions before 0.3")
	}
	ctx := timeout(t, 5*time.Minute)
	c := proc.New(t, proc.Setup{Nodes: 3, Extra: `securityToken="test"`})
	for _, n := range c.Nodes {
		n.Binary = earlier
		n.Fell = func(err error) { t.Errorf("%s exited unexpectedly: %v", n.Name, err) }
	}
	closed := func(st console.Status) bool {
		return st.Ready && !st.InService() && slices.ContainsFunc(st.Notes, func(n string) bool { return strings.Contains(n, "runs an earlier version, which accepts clients only") })
	}
	c.Start()
	old := c.Master(ctx)
	upgraded := c.Others(old)
	for _, n := range upgraded {
		awaitStatus(ctx, t, n, "it follows the master", func(st console.Status) bool { return st.Ready })
		if err := n.Stop(ctx); err != nil {
			t.Fatal(err)
		}
		n.Binary, n.Args = "", append(n.Args, "--clients=all", "--hold-clients=2s")
		c.Start(n)
		if awaitStatus(ctx, t, n, "its ports are closed", closed); n.Accepts() {
			t.Errorf("%s accepts clients under the earlier master", n.Name)
		}
	}
	handOverTo(ctx, t, old, upgraded[0])
	c.Accepting(ctx, upgraded...)
	if err := send(upgraded[1].Stomp, "/queue/a", 0, 100, 10); err != nil {
		t.Fatal(err)
	}
	handOverTo(ctx, t, upgraded[0], old)
	for _, n := range upgraded {
		awaitStatus(ctx, t, n, "its ports are closed again", closed)
	}
	if err := receive(c.Master(ctx).Stomp, "/queue/a", 0, 100); err != nil {
		t.Error(err)
	}
}
