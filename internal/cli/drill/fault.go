package drill

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/base/platform"
	"github.com/quorate/quorate/internal/base/timing"
)

// A Fault is the disruption that a drill injects while the Canary runs.
type Fault struct {
	Name         string        // as recorded in Score.Fault
	Plan         string        // describes the fault to the operator
	Duration     time.Duration // 0 if the fault is brief or its duration is unknown
	DurationNote string        // text shown after the drill's estimated duration if the fault's duration is unknown
	StopsNode    bool          // the cluster needs one node more than its quorum to survive the fault
	Inject       func(ctx context.Context) error
}

// Transfer returns a fault that transfers leadership away from master by calling transfer.
func Transfer(master string, transfer func(context.Context) error) *Fault {
	return &Fault{Name: "transfer", Plan: "transfer leadership from " + master + " to the best slave", Inject: transfer}
}

// Restart returns a fault that runs a shell command and then waits until the function complete
// reports that all nodes have rejoined the cluster. If the wait times out, the fault's error
// includes the last error from complete. The fault passes the command's output and its own progress
// messages to report.
func Restart(command string, complete func(context.Context) (bool, error), report func(string)) *Fault {
	inject := func(ctx context.Context) error {
		cmd := exec.CommandContext(ctx, "sh", "-c", command)
		cmd.WaitDelay = time.Second // a background process of the command may keep the output open
		out, err := cmd.CombinedOutput()
		if text := strings.TrimSpace(string(out)); text != "" {
			report(text)
		}
		if err != nil && !errors.Is(err, exec.ErrWaitDelay) {
			return fmt.Errorf("%s: %w", command, err)
		}
		report("the command has finished; waiting until all nodes have rejoined")
		for {
			ok, err := complete(ctx)
			if ok {
				return nil
			}
			if timing.Sleep(ctx, 200*time.Millisecond) != nil {
				return errors.Join(errors.New("not all nodes have rejoined the cluster"), err)
			}
		}
	}
	return &Fault{Name: "restart", Plan: fmt.Sprintf("run %q and wait until all nodes have rejoined", command),
		DurationNote: ", plus the time for the restart", StopsNode: true, Inject: inject}
}

// Kill returns a fault that sends SIGKILL to the process of a node. It passes its progress to report.
func Kill(pid int, node, role string, report func(string)) *Fault {
	inject := func(context.Context) error {
		if err := platform.Signal(pid, syscall.SIGKILL); err != nil {
			return fmt.Errorf("kill process %d: %w", pid, err)
		}
		report(fmt.Sprintf("%s was killed; start it again unless a supervisor restarts it", node))
		return nil
	}
	return &Fault{Name: "kill", Plan: fmt.Sprintf("kill -9 process %d, %s (%s)", pid, node, role), StopsNode: true, Inject: inject}
}

// Watch returns a fault that only waits for d, while the operator disrupts the cluster by hand.
func Watch(d time.Duration) *Fault {
	return &Fault{Name: "watch", Plan: "wait while you restart, kill or disconnect a node", Duration: d,
		Inject: func(ctx context.Context) error { return timing.Sleep(ctx, d) }}
}

// None returns a fault that does nothing. It is the default for a cluster of one node.
func None() *Fault {
	return &Fault{Name: "none", Plan: "inject no fault, because a single node cannot transfer leadership",
		Inject: func(context.Context) error { return nil }}
}
