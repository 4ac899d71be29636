package test

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// Without a token, a node on a new disk gets nothing until an operator runs the command that its status shows.
func TestNewDiskWaitsForApproval(t *testing.T) {
	t.Parallel()
	forEachDriver(t, func(t *testing.T, setup proc.Setup) {
		setup.NoApprovals, setup.LongTimeouts = true, true
		ctx, c := timeout(t, 3*time.Minute), proc.New(t, setup)
		master := startComplete(ctx, t, c)
		if err := send(master.Stomp, "/queue/payroll", 0, 1, 100); err != nil {
			t.Fatal(err)
		}
		lost, slave := c.Others(master)[0], c.Others(master)[1]
		kill(t, lost)
		if err := os.RemoveAll(lost.Dir); err != nil {
			t.Fatal(err)
		}
		c.Start(lost)
		var key string
		eventually(ctx, t, "both sides show the key", func() error {
			st, err := lost.Status(ctx)
			if key = st.Key; err != nil || !st.Fault || !strings.HasSuffix(st.Reason, "quorate cluster approve "+key) {
				return fmt.Errorf("%+v, %v", st, err)
			}
			if out, _ := quorate(ctx, "cluster", "status", "--data", slave.Dir); !strings.Contains(out, "quorate cluster approve "+key) {
				return fmt.Errorf("the slave prints %s", out)
			}
			return nil
		})
		for _, command := range [][]string{{"queue", "list"}, {"queue", "purge", "payroll", "--yes"}, {"cluster", "approve", key}} {
			if out, err := quorate(ctx, append(command, "--data", lost.Dir)...); err == nil {
				t.Errorf("%v succeeds on a node that is not approved: %s", command, out)
			}
		}
		if out, err := quorate(ctx, "cluster", "approve", key, "--data", slave.Dir); err != nil || !strings.Contains(out, "approved the key") {
			t.Fatalf("%v: %s", err, out)
		}
		waitVoter(ctx, t, c, lost)
		if depths, err := c.Depths(ctx); err != nil || depths["queue://payroll"] != 1 {
			t.Errorf("%v, %v", depths, err)
		}
	})
}
