package test

import (
	"crypto/sha256"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// TestUpgradeRetainedLog checks that a cluster retains log segments only when no node of an earlier
// version is left, that such a node still gets a snapshot, and that the downgrade procedure works.
func TestUpgradeRetainedLog(t *testing.T) {
	earlier := os.Getenv("QUORATE_RELEASED")
	if earlier == "" || !releasedBefore03() {
		t.Skip("make suite NAME=upgrade runs this for versions before 0.3")
	}
	current, err := proc.LabBinary()
	if err != nil {
		t.Fatal(err)
	}
	ctx := timeout(t, 10*time.Minute)
	c := proc.New(t, proc.Setup{Nodes: 3, Extra: burstSizes})
	keepRetained(c.Nodes...)
	old, upgraded := c.Nodes[0], c.Nodes[1:]
	old.Binary, upgraded[0].Binary, upgraded[1].Binary = earlier, current, current
	c.Start()
	b := &bursts{t: t, ctx: ctx, c: c}
	waitVoter(ctx, t, c, upgraded[0])
	replace(ctx, t, c, old, earlier) // an upgraded node becomes the master
	b.sendWithoutRetention(upgraded...)

	replace(ctx, t, c, old, current)
	b.sendRetained(c.Nodes...)
	b.must(old.Stop(ctx))
	b.wantRefused(old, earlier)

	// The earlier version rejoins without its store. The other nodes still retain segments.
	b.wipe(old)
	old.Binary = earlier
	b.rejoinBySnapshot(old)
	b.awaitNoneRetained(upgraded...)

	replace(ctx, t, c, old, current)
	b.sendRetained(c.Nodes...)
	for _, n := range c.Nodes { // the procedure in docs/operations.md
		args := n.Args
		n.Args = append(slices.Clip(args), "--retained-log-size=0")
		replace(ctx, t, c, n, current)
		b.awaitNoneRetained(n)
		n.Args = args
		replace(ctx, t, c, n, earlier)
	}
	b.drain(b.sent)
}

// wantRefused checks that a binary refuses the store of a stopped node and leaves its data unchanged.
func (b *bursts) wantRefused(n *proc.Node, binary string) {
	b.t.Helper()
	before := b.dataSums(n)
	out, err := exec.CommandContext(b.ctx, binary, n.Args...).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "written by a later version") {
		b.t.Fatalf("the earlier version with retained segments: %v\n%s", err, out)
	}
	b.command("store", "verify", storeOf(n))
	if after := b.dataSums(n); !maps.Equal(before, after) {
		b.t.Errorf("the earlier version changed the store:\nbefore %v\nafter  %v", slices.Sorted(maps.Keys(before)), slices.Sorted(maps.Keys(after)))
	}
}

// dataSums returns the checksums of the log segments and retained segments of a stopped node.
// It leaves out the index's metadata and tables, which Pebble may rewrite when it opens the index.
func (b *bursts) dataSums(n *proc.Node) map[string][sha256.Size]byte {
	b.t.Helper()
	sums := map[string][sha256.Size]byte{}
	for _, part := range []string{disk.LogDir, disk.StateDir} {
		b.must(filepath.WalkDir(filepath.Join(storeOf(n), part), func(path string, d fs.DirEntry, err error) error {
			if err != nil || filepath.Ext(path) != ".wal" && filepath.Ext(path) != ".seg" {
				return err
			}
			data, err := os.ReadFile(path)
			sums[path] = sha256.Sum256(data)
			return err
		}))
	}
	return sums
}
