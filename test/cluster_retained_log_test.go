package test

import (
	"bytes"
	"context"
	"encoding/binary"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/storage/disk"
	laborders "github.com/quorate/quorate/internal/testkit/lab/orders"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/wire"
)

// TestRetainedLog checks that the bodies in retained log segments survive a snapshot, a crash of all
// nodes, a recovery, and a backup with its restore. A limit of 0 must release the segments.
func TestRetainedLog(t *testing.T) {
	proc.OnlyIfLong(t)
	t.Parallel()
	ctx := timeout(t, 10*time.Minute)
	c := proc.New(t, proc.Setup{Nodes: 3, LongTimeouts: true, Extra: burstSizes + ` retainedLogSize="1 gb"`})
	keepRetained(c.Nodes...)
	c.Start()
	b := &bursts{t: t, ctx: ctx, c: c}
	master := c.Master(ctx)
	waitVoter(ctx, t, c, master)
	b.sendRetained(c.Nodes...)

	backups := filepath.Join(t.TempDir(), "backup")
	b.command("backup", backups, "--data", master.Dir, "--rate", "0")
	first := segmentFiles(t, backups)
	if len(first) == 0 {
		t.Fatal("the backup has no retained segment")
	}

	b.send()
	b.command("backup", backups, "--data", master.Dir, "--rate", "0")
	b.command("backup", "check", "--digest", backups)
	backedUp := b.sent
	linked := func(f segmentFile) bool { return f.path != first[0].path && os.SameFile(f.FileInfo, first[0].FileInfo) }
	if !slices.ContainsFunc(segmentFiles(t, backups), linked) {
		t.Errorf("the second backup does not reuse %s", first[0].path)
	}

	wiped := c.Others(master)[0]
	kill(t, wiped)
	b.wipe(wiped)
	b.rejoinBySnapshot(wiped)
	if wiped.Log.Find(0, ".seg") == "" {
		t.Error("the snapshot has no retained segment")
	}
	b.send() // the log now reuses the files of old segments, unless the index links to them

	master = c.Master(ctx)
	for _, n := range c.Nodes {
		kill(t, n)
	}
	b.command("store", "verify", storeOf(wiped))
	b.command("backup", filepath.Join(t.TempDir(), "stopped"), "--store", storeOf(wiped), "--rate", "0")
	recovered := proc.New(t, proc.Setup{Nodes: 1, LongTimeouts: true})
	b.must(os.CopyFS(storeOf(recovered.Nodes[0]), os.DirFS(storeOf(master))))
	c.Start()
	b.drain(b.sent)
	for _, n := range c.Nodes {
		kill(t, n)
	}

	b.c = recovered
	b.command("cluster", "recover", "--yes", storeOf(recovered.Nodes[0]))
	recovered.Start()
	b.drain(b.sent)

	restored := proc.New(t, proc.Setup{Nodes: 1, LongTimeouts: true, Extra: burstSizes + ` retainedLogSize="0"`})
	b.c = restored
	b.command("restore", backups, "--config", restored.Nodes[0].Dir+".xml")
	keepRetained(restored.Nodes...)
	restored.Start()
	restored.Master(ctx)
	b.awaitNoneRetained(restored.Nodes...)
	b.drain(backedUp)
	b.sendWithoutRetention(restored.Nodes...)
}

// keepRetained makes retention independent of the speed of the machine. It affects only the lab binary.
func keepRetained(nodes ...*proc.Node) {
	for _, n := range nodes {
		n.Env = append(n.Env, laborders.KeepRetained+"=1")
	}
}

const (
	// burstSizes makes a generation just large enough to be retained. The log is short and reuses its files.
	burstSizes = `generationSize="18 mb" logSize="4 mb" logLimit="16 mb"`

	burstQueue    = "/queue/burst"
	burstBodySize = 256 << 10
	burstMessages = 80 // a little more than one generation

	// fastBurst is the duration of a burst that is several times as fast as the store requires.
	fastBurst = time.Second
)

// bursts sends large messages to one queue of a cluster, and checks them.
type bursts struct {
	t    *testing.T
	ctx  context.Context
	c    *proc.Cluster
	sent int
}

// burstBody returns the body of message n.
func burstBody(n int) []byte {
	var seed [32]byte
	binary.BigEndian.PutUint64(seed[:], uint64(n))
	body := make([]byte, burstBodySize)
	_, _ = rand.NewChaCha8(seed).Read(body) // never fails
	return body
}

func (b *bursts) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b *bursts) command(args ...string) {
	b.t.Helper()
	b.must(succeeds(b.ctx, args...))
}

// send sends one burst and waits for its confirmation.
func (b *bursts) send() {
	b.t.Helper()
	c, err := wire.DialClient(b.c.Master(b.ctx).Stomp)
	b.must(err)
	defer c.Leave(b.ctx)
	for range burstMessages - 1 {
		b.must(c.Post("SEND", burstBody(b.sent), "destination", burstQueue, "persistent", "true"))
		b.sent++
	}
	b.must(c.Do(b.ctx, "SEND", burstBody(b.sent), "destination", burstQueue, "persistent", "true"))
	b.sent++
}

// sendRetained sends until the nodes retain segments. See keepRetained. A node reads the versions of the members
// twice a second and retains nothing before that, so the first burst can come too early.
func (b *bursts) sendRetained(nodes ...*proc.Node) {
	b.t.Helper()
	if b.send(); !b.retainedWithin(3*time.Second, nodes) {
		b.send()
	}
	for _, n := range nodes {
		awaitStatus(b.ctx, b.t, n, "segments are retained", func(st console.Status) bool { return st.Store.RetainedLogBytes > 0 })
	}
}

// sendUntilRetained replaces sendRetained for a released binary, which retains only a fast burst.
// It skips the test on a machine that is too slow or has too little disk space for that.
func (b *bursts) sendUntilRetained(nodes ...*proc.Node) {
	b.t.Helper()
	const attempts = 12
	fast := 0
	for range attempts {
		began := time.Now()
		b.send()
		if time.Since(began) < fastBurst {
			fast++
		}
		if b.retainedWithin(time.Second, nodes) {
			return
		}
	}
	if free, ok := disk.DiskUsage(vfs.Default, nodes[0].Dir); fast < attempts || ok && free.AvailBytes < 2<<30 {
		b.t.Skipf("no segments are retained: %d of %d bursts were fast, and %d MB are free", fast, attempts, free.AvailBytes>>20)
	}
	b.t.Fatalf("no segments are retained after %d bursts", attempts)
}

// retainedWithin waits until all nodes retain segments, because a store writes a generation in the background.
func (b *bursts) retainedWithin(limit time.Duration, nodes []*proc.Node) bool {
	wait, cancel := context.WithTimeout(b.ctx, limit)
	defer cancel()
	return pollUntil(wait, func() bool { return !slices.ContainsFunc(nodes, func(n *proc.Node) bool { return b.retained(n) == 0 }) })
}

// sendWithoutRetention sends several bursts, and checks that the nodes retain no segments.
func (b *bursts) sendWithoutRetention(nodes ...*proc.Node) {
	b.t.Helper()
	for range 4 {
		b.send()
		for _, n := range nodes {
			if size := b.retained(n); size > 0 {
				b.t.Fatalf("%s retains %d bytes, want none", n.Name, size)
			}
		}
	}
}

func (b *bursts) retained(n *proc.Node) int64 {
	b.t.Helper()
	return statusOf(b.ctx, b.t, n).Store.RetainedLogBytes
}

// awaitNoneRetained waits until the nodes report no retained segments.
func (b *bursts) awaitNoneRetained(nodes ...*proc.Node) {
	b.t.Helper()
	for _, n := range nodes {
		awaitStatus(b.ctx, b.t, n, "no segments are retained", func(st console.Status) bool { return st.Ready && st.Store.RetainedLogBytes == 0 })
	}
}

// drain consumes the first count messages and compares their bodies.
func (b *bursts) drain(count int) {
	b.t.Helper()
	c, err := wire.DialClient(b.c.Master(b.ctx).Stomp)
	b.must(err)
	defer c.Leave(b.ctx)
	b.must(c.Do(b.ctx, "SUBSCRIBE", nil, "id", "s", "destination", burstQueue, "ack", "client-individual", "activemq.prefetchSize", "32"))
	for n := range count {
		f, err := c.Next(b.ctx, "s")
		b.must(err)
		if !bytes.Equal(f.Body, burstBody(n)) {
			b.t.Fatalf("message %d of %d has the wrong body (%d bytes)", n, count, len(f.Body))
		}
		if n < count-1 {
			b.must(c.Post("ACK", nil, "id", f.Headers["ack"]))
		} else {
			b.must(c.Do(b.ctx, "ACK", nil, "id", f.Headers["ack"]))
		}
	}
}

func storeOf(n *proc.Node) string { return filepath.Join(n.Dir, "leveldb") }

func (b *bursts) wipe(n *proc.Node) {
	b.t.Helper()
	b.must(os.RemoveAll(storeOf(n)))
}

// rejoinBySnapshot starts a node, and waits until it has installed a snapshot and is a voter.
func (b *bursts) rejoinBySnapshot(n *proc.Node) {
	b.t.Helper()
	mark := n.Log.Mark()
	restart(b.ctx, b.c, n)
	waitVoter(b.ctx, b.t, b.c, n)
	if n.Log.Find(mark, "Slave requested: MANIFEST") == "" {
		b.t.Fatalf("%s has caught up without a snapshot", n.Name)
	}
}

// A segmentFile is a retained log segment on disk.
type segmentFile struct {
	fs.FileInfo
	path string
}

// segmentFiles returns the retained segments below a directory that no process is changing.
func segmentFiles(t *testing.T, dir string) (all []segmentFile) {
	t.Helper()
	err := filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if filepath.Ext(path) == ".seg" {
			all = append(all, segmentFile{info, path})
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}
