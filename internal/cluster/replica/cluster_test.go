package replica

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/testkit/memdisk"
	"github.com/quorate/quorate/internal/testkit/memnet"
	"github.com/quorate/quorate/internal/testkit/seed"
)

var verbose = flag.Bool("lines", false, "print the nodes' log lines")

// testDisk makes the flushes of files fail, hang or be slow.
type testDisk struct {
	files        vfs.FS
	mode         atomic.Int32
	once         sync.Once
	free         chan struct{} // closed to release flushes that hang
	slow         atomic.Int64  // duration of a flush, as a time.Duration
	left         atomic.Int64  // countdown to the first failing flush; 0 means never
	failRemovals atomic.Int64  // number of removals that will fail
}

// failAfter lets n more flushes succeed.
func (d *testDisk) failAfter(n int) { d.left.Store(int64(n) + 1) }

const (
	diskGood = iota
	diskFails
	diskHangs
)

func newDisk(fs vfs.FS) *testDisk { return &testDisk{files: fs, free: make(chan struct{})} }

func (d *testDisk) release() { d.once.Do(func() { close(d.free) }) }

func (d *testDisk) inject(op errorfs.Op) error {
	if op.Kind == errorfs.OpRemove && d.failRemovals.Load() > 0 && d.failRemovals.Add(-1) >= 0 {
		return errors.New("device or resource busy")
	}
	if op.Kind != errorfs.OpFileSync && op.Kind != errorfs.OpFileSyncData {
		return nil
	}
	if info, err := d.files.Stat(op.Path); err == nil && info.IsDir() {
		return nil
	}
	if t := time.Duration(d.slow.Load()); t > 0 {
		<-time.After(t)
	}
	if d.left.Load() > 0 && d.left.Add(-1) <= 0 {
		d.left.Store(1)
		return errors.New("input/output error")
	}
	switch d.mode.Load() {
	case diskFails:
		return errors.New("input/output error")
	case diskHangs:
		<-d.free
		return errors.New("input/output error")
	}
	return nil
}

// lines collects log lines.
type lines struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if *verbose {
		_, _ = os.Stderr.Write(p)
	}
	return l.buf.Write(p)
}

func (l *lines) has(s string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return bytes.Contains(l.buf.Bytes(), []byte(s))
}

func (l *lines) count(s string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return bytes.Count(l.buf.Bytes(), []byte(s))
}

// host is a simulated machine with a disk and possibly a running node.
type host struct {
	c          *cluster
	name       string
	mem        *memdisk.FS
	disk       *testDisk
	lines      *lines
	node       *Node                // for the test's goroutine
	live       atomic.Pointer[Node] // for other goroutines
	toy        *toy
	stop       context.CancelFunc
	done       chan struct{}
	lazy       bool // never starts an election
	tweak      func(*Config)
	ownChecker *checker // checks a history separate from the cluster's; nil to use the cluster's checker
}

func (h *host) checker() *checker {
	if h.ownChecker != nil {
		return h.ownChecker
	}
	return h.c.checker
}

type cluster struct {
	t       *testing.T
	net     *memnet.Net
	checker *checker
	hosts   []*host
	rng     *rand.Rand
	size    int
	token   string
	count   int
	lost    *host // the host that most recently lost its disk
	wipes   int
}

func newCluster(t *testing.T, seed uint64, hosts int) *cluster {
	c := &cluster{t: t, net: memnet.New(seed), checker: newChecker(), rng: rand.New(rand.NewPCG(seed, 2)), size: hosts, token: "secret"}
	for i := range hosts {
		c.hosts = append(c.hosts, &host{c: c, name: fmt.Sprintf("h%d", i), mem: memdisk.New(), lines: &lines{}})
	}
	t.Cleanup(func() {
		for _, w := range c.checker.violations {
			t.Error(w)
		}
	})
	return c
}

func (c *cluster) addresses(except *host) []string {
	var out []string
	for _, h := range c.hosts {
		if h != except {
			out = append(out, h.name+":1")
		}
	}
	return out
}

func (h *host) open() error {
	prev := h.disk
	h.disk = newDisk(h.mem)
	if prev != nil {
		h.disk.slow.Store(prev.slow.Load())
	}
	// The toy Machine bypasses the slow disk wrapper, because it holds its lock during a flush, and
	// virtual time does not advance while a goroutine waits for a lock.
	m, err := openToy(h.mem, "/store", h.name, h.checker())
	if err != nil {
		return err
	}
	level := slog.LevelInfo
	if *verbose {
		level = slog.LevelDebug
	}
	cfg := Config{
		Dir: "/node", FS: h.mem.WithFaults(errorfs.InjectorFunc(h.disk.inject)), MemberName: h.name, Replicas: h.c.size, Token: h.c.token,
		Bind: h.name + ":1", Network: h.c.net.Host(h.name), Machine: m,
		Logger: slog.New(slog.NewTextHandler(h.lines, &slog.HandlerOptions{Level: level})).With("host", h.name),
	}
	if h.tweak != nil {
		h.tweak(&cfg)
	}
	n, err := Open(cfg)
	if err != nil {
		return err
	}
	h.node, h.toy = n, m
	return nil
}

func (h *host) start() {
	h.c.t.Helper()
	if err := h.open(); err != nil {
		h.c.t.Fatalf("open %s: %v", h.name, err)
	}
	n := h.node
	n.SetAddresses(h.c.addresses(h))
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan struct{})
	h.stop, h.done = stop, done
	h.live.Store(n)
	rng := rand.New(rand.NewPCG(h.c.rng.Uint64(), 3))
	var wg sync.WaitGroup
	wg.Go(func() { _ = n.Run(ctx) })
	if !h.lazy {
		wg.Go(func() { drive(ctx, n, rng) })
	}
	go func() {
		wg.Wait()
		close(done)
	}()
}

// drive is a minimal election driver. A node without a reachable leader starts an election after a
// random delay. The driver checks twice that the leader is missing, because a change of leader
// leaves a brief gap without one.
func drive(ctx context.Context, n *Node, rng *rand.Rand) {
	for alone := false; ; {
		timeout := 100*time.Millisecond + time.Duration(rng.Int64N(int64(300*time.Millisecond)))
		if alone {
			timeout = 20 * time.Millisecond
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(timeout):
		}
		st := n.Status()
		if !st.Founded || st.Role == Leader || st.Role == Learner || st.Unfit != st.Damage || st.Failed != nil {
			if st.Role == Learner && st.Leader != 0 && leaderLost(st) {
				n.ForgetLeader()
			}
			alone = false
			continue
		}
		lost := st.Leader == 0 || leaderLost(st)
		if lost && alone {
			n.Campaign()
		}
		alone = lost && !alone
	}
}

// leaderLost reports whether the connection to the leader is broken or silent.
func leaderLost(st Status) bool {
	for _, p := range st.Peers {
		if p.ID == st.Leader {
			return !p.Up || p.Heard > time.Second
		}
	}
	return true
}

// kill stops a host as SIGKILL and a power cut would. Part of the unflushed data is lost.
func (h *host) kill(keepPercent int) {
	if h.node == nil {
		return
	}
	h.live.Store(nil)
	h.c.net.Kill(h.name)
	crashed := h.mem.Cut(memdisk.Loss{Journal: h.c.rng.IntN(2) == 0, Kept: keepPercent, RNG: h.c.rng})
	h.disk.release()
	h.stop()
	<-h.done
	h.mem, h.node = crashed, nil
}

// close shuts a host down cleanly.
func (h *host) close() {
	if h.node == nil {
		return
	}
	h.live.Store(nil)
	h.disk.release()
	h.stop()
	<-h.done
	h.node = nil
}

func (h *host) wipe() { h.mem = memdisk.New() }

func (c *cluster) closeAll() {
	for _, h := range c.hosts {
		h.close()
	}
}

// table returns a bootstrap table for the given running hosts. The remaining members are vacant.
func (c *cluster) table(hosts ...*host) []byte {
	t := &membership.Table{Cluster: [16]byte{1, 2, 3}, Replicas: c.size, Version: 1}
	for _, h := range hosts {
		t.Members = append(t.Members, membership.Member{Name: h.name, ID: uint64(h.node.Status().ID), Address: h.name + ":1", Incarnation: 1})
	}
	for i := len(hosts); i < c.size; i++ {
		t.Members = append(t.Members, membership.Member{Name: fmt.Sprintf("vacant%d", i), ID: c.rng.Uint64(), Vacant: true})
	}
	t.Trust = &membership.Trust{Secret: [32]byte{4}, Openings: c.size - len(hosts), OpenUntil: time.Now().Add(membership.OpenTime).Unix()}
	for _, h := range hosts {
		t.Trust.Pins = append(t.Trust.Pins, membership.Pin{Key: h.node.Key().Public(), Node: uint64(h.node.Status().ID)})
	}
	return t.Append(nil)
}

// bootstrap starts all hosts and bootstraps the cluster.
func (c *cluster) bootstrap() {
	c.t.Helper()
	for _, h := range c.hosts {
		h.start()
	}
	c.eventually("links", func() bool {
		for _, h := range c.hosts {
			if len(h.node.up()) != len(c.hosts)-1 {
				return false
			}
		}
		return true
	})
	if err := c.hosts[0].node.FoundAll(c.table(c.hosts...)); err != nil {
		c.t.Fatal(err)
	}
}

// eventually waits up to a minute of virtual time for ok to return true.
func (c *cluster) eventually(desc string, ok func() bool) {
	c.t.Helper()
	c.within(time.Minute, desc, ok)
}

func (c *cluster) within(d time.Duration, desc string, ok func() bool) {
	c.t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); {
		if ok() {
			return
		}
		<-time.After(50 * time.Millisecond)
	}
	for _, h := range c.hosts {
		if h.node != nil {
			c.t.Logf("%s: %+v", h.name, h.node.Status())
		}
	}
	c.t.Fatalf("timed out waiting for: %s", desc)
}

func (c *cluster) leader() *host {
	c.t.Helper()
	var found *host
	c.eventually("a leader with a lease", func() bool {
		for _, h := range c.hosts {
			if h.node != nil && h.node.Leased() {
				found = h
				return true
			}
		}
		return false
	})
	return found
}

// leads reports whether the role in the Status of n is Leader. It is much cheaper than Status.
func leads(n *Node) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.view.role == Leader && n.mu.failed == nil
}

// put proposes batches and returns the outcome of the last.
func (h *host) put(batches ...string) (any, error) {
	type outcome struct {
		v   any
		err error
	}
	done := make(chan outcome, len(batches))
	for _, b := range batches {
		h.node.Propose([]byte(b), func(v any, err error) {
			h.checker().outcome(b, err)
			done <- outcome{v, err}
		})
	}
	var last outcome
	for range batches {
		last = <-done
	}
	return last.v, last.err
}

func (c *cluster) batch() string {
	c.count++
	return fmt.Sprintf("b%d", c.count)
}

// converge waits until all running hosts have applied the whole log, and checks that their states
// are equal.
func (c *cluster) converge() {
	c.t.Helper()
	c.eventually("all machines at the same index", func() bool {
		l := c.leader()
		want := l.node.Status()
		for _, h := range c.hosts {
			if h.node == nil || h.node.Status().Failed != nil {
				continue
			}
			if h.toy.snapshot().Index != want.LastIndex {
				return false
			}
		}
		return want.Commit == want.LastIndex
	})
	want := c.leader().toy.snapshot()
	for _, h := range c.hosts {
		if h.node == nil || h.node.Status().Failed != nil {
			continue
		}
		if got := h.toy.snapshot(); got.Index == want.Index && got.Sum != want.Sum {
			c.checker.violation("%s differs from the leader at index %d", h.name, got.Index)
		}
	}
	c.checker.final()
}

// inCluster runs f in virtual time with the given number of hosts, which are not started yet.
func inCluster(t *testing.T, hosts int, f func(t *testing.T, c *cluster)) {
	t.Helper()
	bubble(t, func(t *testing.T) {
		c := newCluster(t, seed.Of(t), hosts)
		defer c.closeAll()
		f(t, c)
	})
}

// withLeader runs f in virtual time, with a cluster of three and its leader.
func withLeader(t *testing.T, f func(t *testing.T, c *cluster, l *host)) {
	t.Helper()
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		c.bootstrap()
		f(t, c, c.leader())
	})
}

// bubble runs a test in virtual time.
func bubble(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	synctest.Test(t, f)
}

// search runs a random test with a few seeds and steps. If QUORATE_SEARCH is set, it uses that many
// seeds and longSteps.
func search(t *testing.T, seeds uint64, steps, longSteps int, f func(t *testing.T, seed uint64, steps int)) {
	t.Helper()
	if s := os.Getenv("QUORATE_SEARCH"); s != "" {
		n, err := strconv.ParseUint(s, 10, 64)
		if err != nil {
			t.Fatalf("QUORATE_SEARCH: %v", err)
		}
		seeds, steps = n, longSteps
	}
	seed.Each(t, seeds, func(t *testing.T, n uint64) {
		bubble(t, func(t *testing.T) { f(t, n, steps) })
	})
}

func others(c *cluster, except *host) []*host {
	var out []*host
	for _, h := range c.hosts {
		if h != except {
			out = append(out, h)
		}
	}
	return out
}

func TestMain(m *testing.M) {
	flag.Parse()
	useClock()
	os.Exit(m.Run())
}
