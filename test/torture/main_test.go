package main

import (
	"os"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/hosts"
	"github.com/quorate/quorate/internal/testkit/proc"
)

func TestMain(m *testing.M) {
	if trialProcess() {
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// TestTorture checks the harness itself with a short run of quick faults. After a violation, the
// files are kept in the temporary directory.
func TestTorture(t *testing.T) {
	proc.OnlyIfLong(t)
	hosts.New(t, 0) // skips the test if virtual hosts are unavailable
	p := plan{clusters: 1, Driver: "peers", Nodes: 3, Seed: 1, For: 15 * time.Second, Rate: 150, Dir: os.TempDir(), OpenWire: 0.3, AMQP: 0.3,
		Faults: []string{"crash-master", "crash-majority", "power", "isolate-master", "one-link", "transfer", "wipe", "disk-sync"}}
	if p.run(t.Context()) != 0 {
		t.Error("the torture run failed: see the output above")
	}
}
