// Package test contains end-to-end tests. They run clusters of the real binary with a real
// ZooKeeper and third-party clients.
//
// File names start with their subject, such as cluster_, clients_, messaging_, ops_ or security_.
// The helper_ files contain shared fixtures.
//
// The tests run in parallel. They set proc.Setup.LongTimeouts, unless their subject is failure
// detection or the shipped binary.
package test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	quorateclient "github.com/quorate/quorate/client"
	laborders "github.com/quorate/quorate/internal/testkit/lab/orders"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// patientOptions are client options with timeouts that suit a busy machine.
var patientOptions = quorateclient.Options{Login: "app", Passcode: "secret", DialTimeout: 30 * time.Second, HeartBeat: [2]time.Duration{10 * time.Second, 10 * time.Second}}

// quorate runs the binary and returns its combined output.
func quorate(ctx context.Context, args ...string) (string, error) {
	if args[0] == "backup" { // it would lower its priority, and starve on a busy machine
		return patiently(ctx, args...)
	}
	bin, err := proc.Binary()
	if err != nil {
		return "", err
	}
	out, err := exec.CommandContext(ctx, bin, args...).CombinedOutput()
	return string(out), err
}

// patiently is like quorate, but the command has long timeouts and keeps its priority.
func patiently(ctx context.Context, args ...string) (string, error) {
	bin, err := proc.LabBinary()
	if err != nil {
		return "", err
	}
	cmd := exec.CommandContext(ctx, bin, args...)
	cmd.Env = append(os.Environ(), laborders.LongTimeouts+"=1")
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// succeeds runs a command with long timeouts. If the command fails, the error contains its output.
func succeeds(ctx context.Context, args ...string) error {
	if out, err := patiently(ctx, args...); err != nil {
		return fmt.Errorf("quorate %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return nil
}
