// Package test runs whole clusters of the real binary, with a real ZooKeeper
// and with clients that this project did not write.
package test

import (
	"context"
	"os/exec"
	"time"

	quorateclient "github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// patient are the options of clients that give a busy machine time.
var patientOptions = quorateclient.Options{Login: "app", Passcode: "secret", DialTimeout: 30 * time.Second, HeartBeat: [2]time.Duration{10 * time.Second, 10 * time.Second}}

// quorate runs a command of the binary and gives what it printed.
func quorate(ctx context.Context, args ...string) (string, error) {
	bin, err := proc.Binary()
	if err != nil {
		return "", err
	}
	out, err := exec.CommandContext(ctx, bin, args...).CombinedOutput()
	return string(out), err
}
