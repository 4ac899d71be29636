package node

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/cluster/election"
	"github.com/quorate/quorate/internal/cluster/election/zookeeper"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
)

// readFlags loads a configuration from command-line flags.
func readFlags(t *testing.T, flags map[string]string) (*config.Config, *config.Report) {
	t.Helper()
	cfg, report, err := config.Load(config.Sources{Flags: flags})
	if err != nil {
		t.Fatal(err)
	}
	return cfg, report
}

// A replaceAfter setting that disables replacement (empty or zero) must not select package
// replica's default of ten minutes.
func TestReplaceAfter(t *testing.T) {
	for value, want := range map[string]time.Duration{"": -1, "0": -1, "0s": -1, "10m": 10 * time.Minute} {
		flags := map[string]string{"data": t.TempDir()}
		if value != "" {
			flags["replace-after"] = value
		}
		cfg, _ := readFlags(t, flags)
		if got := replicaLimits(cfg).Surplus; got != want {
			t.Errorf("replaceAfter=%q: a member is replaced after %v, want %v", value, got, want)
		}
	}
}

// A cluster member refuses to start standalone, because it would wait forever for peers that it
// cannot find. After the recovery that the error recommends, it starts with its own data.
func TestClusterStoreIsNotStartedAlone(t *testing.T) {
	t.Parallel()
	n := runPeers(t, 3, World{}, nil)[1]
	n.Stop()
	<-n.Done()
	flags := map[string]string{"data": filepath.Dir(n.cfg.Store.Dir), "stomp": "127.0.0.1:0"}
	cfg, report := readFlags(t, flags)
	alone, err := New(World{}, cfg, report, slog.New(slog.DiscardHandler), "test")
	if err != nil {
		t.Fatal(err)
	}
	if err := alone.Run(t.Context()); !errors.Is(err, errNoPeers) {
		t.Errorf("Run returned %v, want errNoPeers", err)
	}
	refound(t, cfg.Store.Dir)
	runNode(t, World{}, config.Sources{Flags: flags}).awaitReady()
}

// refound makes a stopped store the start of a new cluster, as a restore does.
func refound(t *testing.T, dir string) {
	t.Helper()
	identity, err := membership.LoadIdentity(vfs.Default, dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(filepath.Join(dir, "IDENTITY")); err != nil {
		t.Fatal(err)
	}
	if err := replica.Refound(vfs.Default, dir, identity.Cluster); err != nil {
		t.Fatal(err)
	}
}

// A standby site replaces its data when a restored node offers a log that is not stale.
func TestLogOfRestoredNodeIsStale(t *testing.T) {
	t.Parallel()
	n := runPeers(t, 3, World{}, nil)[1]
	restore := func() {
		n.Stop()
		<-n.Done()
		refound(t, n.cfg.Store.Dir)
		n.start()
	}
	stateIsRestored := func(console.Status) bool {
		_, _, membership := n.store.Applied()
		cluster, err := replica.ClusterOf(membership)
		return err == nil && cluster == n.replica.Table().Cluster
	}
	restore()
	n.await("its state names the new cluster", stateIsRestored)
	if n.caughtUp() {
		t.Error("the log is current, although the former cluster serves the clients")
	}
	if _, err := n.Copies().Begin(t.Context()); err == nil {
		t.Error("a backup has begun, which would replace those of the former cluster")
	}

	n.sources.Flags = map[string]string{"data": n.cfg.DataDir, "stomp": "127.0.0.1:0", "console": "off"}
	restore()
	if st := n.await("its log is current", func(console.Status) bool { return n.caughtUp() }); !stateIsRestored(st) {
		t.Error("the log is current, although a checkpoint would belong to the former cluster")
	}

	restore()
	n.awaitReady()
	if _, err := n.Copies().Begin(t.Context()); err != nil {
		t.Errorf("back up a standalone node that serves: %v", err)
	}
}

// After a data loss, nodes that started empty may have elected a master. In that case the advice
// from whyChosen must not claim that nothing was lost.
func TestWhyChosen(t *testing.T) {
	for kin, want := range map[bool]string{true: "may have messages that they lack", false: "does not have its messages"} {
		if got := whyChosen(&replica.Status{Strangers: []replica.Stranger{{MemberName: "b", Kin: kin}}}); !strings.Contains(got, want) {
			t.Errorf("Kin = %v: got %s", kin, got)
		}
	}
}

// oneMember is a driver that has found node 1 in ZooKeeper.
type oneMember struct{ *zookeeper.Driver }

func (oneMember) Members() []zookeeper.Member {
	return []zookeeper.Member{{Node: election.NodeText(1)}}
}

func TestOtherClusterNotes(t *testing.T) {
	n := &Node{driver: oneMember{}}
	notes := n.otherClusterNotes(&replica.Status{Strangers: []replica.Stranger{{ID: 1, MemberName: "a", Address: "a:1"}, {ID: 2, MemberName: "unrelated"}}})
	if len(notes) != 2 || notes[0] != "a at a:1 has the store of another cluster" || !strings.Contains(notes[1], "compare their queues") {
		t.Errorf("got %q", notes)
	}
	if notes = n.otherClusterNotes(&replica.Status{Strangers: []replica.Stranger{{ID: 2, Kin: true, Settled: true}}}); len(notes) != 1 {
		t.Errorf("got %q for a former node", notes)
	}
}
