package world

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/cluster/peers"
	"github.com/quorate/quorate/replica"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/wal"
)

// A host is a simulated machine with a network name, a disk and at most one process.
type host struct {
	w            *World
	n            int
	name         string
	mem          *vfs.MemFS
	process      *process  // nil if no process is running
	durableIndex wal.Index // highest index that the store has reported as durable
}

func newHost(w *World, n int) *host {
	return &host{w: w, n: n, name: fmt.Sprintf("h%d", n), mem: vfs.NewCrashableMem()}
}

func (h *host) address() string { return h.name + ":1" }

// A process is one run of a node on a host.
type process struct {
	h        *host
	slot     int // identifies the process in calls of Control
	disk     *disk
	store    *store.Store
	node     *replica.Node
	tenure   *masterTerm // nil unless the process serves as master
	cancel   context.CancelFunc
	dead     chan struct{} // closed when the process has ended
	killed   bool
	stopped  bool // paused, as by SIGSTOP
	resumed  time.Time
	storeErr error
	failed   chan error // receives the store's fatal error
}

// start starts a process on the host's disk, unless one is running.
func (h *host) start() {
	w := h.w
	if h.process != nil {
		return
	}
	w.processCount++
	l := &process{
		h: h, slot: w.processCount % 4096, dead: make(chan struct{}), failed: make(chan error, 1),
		disk: &disk{FS: h.mem, story: w.story, host: uint64(h.n), maxFlushTime: w.flush, fileReadTime: w.fileReadTime, rng: rand.New(rand.NewPCG(w.rng.Uint64(), 2))},
	}
	h.process = l
	ctx, cancel := context.WithCancel(context.Background())
	l.cancel = cancel
	w.story.logf(h.name, "starts")
	go func() {
		w.Enter(l.slot)
		runtime.Gosched()
		err := l.run(ctx)
		if !l.killed {
			w.story.logf(h.name, "has ended: %v", err)
			l.killed = true
			close(l.dead)
			h.mem = h.mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: w.rng})
			if h.process == l {
				h.process = nil
			}
		}
	}()
}

func (l *process) run(ctx context.Context) error {
	if err := l.open(); err != nil {
		if !l.disk.faulted && !l.killed && ctx.Err() == nil {
			l.h.w.checker.violation("%s cannot open its data: %v", l.h.name, err)
		}
		return err
	}
	driver := peers.New(peers.Config{
		Replica: l.node, Peers: l.h.w.addresses(), Self: l.h.address(), Replicas: l.h.w.nodes, Logger: l.h.w.story.logger(l.h.name),
	})
	var wg sync.WaitGroup
	var end error
	wg.Go(func() { end = l.node.Run(ctx); l.cancel() })
	wg.Go(func() { _ = driver.Run(ctx) })
	l.watchRole(ctx)
	wg.Wait()
	return errors.Join(end, l.store.Close())
}

func (l *process) open() (err error) {
	h, w := l.h, l.h.w
	o := w.options
	o.FS, o.Logger, o.Fatal = l.disk, w.story.logger(h.name), func(err error) { l.storeErr = err; l.failed <- err }
	if l.store, err = store.Open("/data/store", o); err != nil {
		return err
	}
	if at, _, _ := l.store.Applied(); at < h.durableIndex {
		w.checker.violation("%s: the store reopened at entry %d, but entry %d was durable", h.name, at, h.durableIndex)
	}
	m := &checkedStore{Store: l.store, l: l, checker: w.checker}
	m.begin()
	l.node, err = replica.Open(replica.Config{
		Dir: "/data", FS: l.disk, Seat: h.address(), Replicas: w.nodes, Token: "secret",
		Bind: h.address(), Network: network{w.net.Host(h.name), w.story, uint64(h.n)}, Machine: m,
		Logger: w.story.logger(h.name), Limits: w.limits,
	})
	if err != nil {
		return errors.Join(err, l.store.Close())
	}
	l.store.SetLog(replicated{l.node, 0})
	return nil
}

// kill ends the process as SIGKILL does. keep is the percentage of unflushed data that survives; a
// value below 100 simulates a power cut.
func (h *host) kill(keep int) {
	l := h.process
	if l == nil {
		return
	}
	h.w.story.logf(h.name, "is killed, %d%% of unflushed data survives", keep)
	l.killed = true
	h.process = nil
	close(l.dead)
	h.w.net.Kill(h.name)
	h.mem = h.mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: keep, RNG: h.w.rng})
	h.w.Continue(l.slot)
	l.disk.heal()
	l.disk.failing = true // the remaining goroutines must not write
	l.cancel()
}

// up reports whether a process is running and not paused.
func (h *host) up() bool { return h.process != nil && !h.process.stopped && h.process.node != nil }

// stop pauses the process. It does nothing if the process was resumed very recently, because a
// master cannot detect requests that have become stale over a series of short pauses.
func (h *host) stop() {
	if l := h.process; l != nil && !l.stopped && time.Since(l.resumed) > 2*streamTimeout {
		h.w.story.logf(h.name, "is paused")
		l.stopped = true
		h.w.Stop(l.slot)
	}
}

func (h *host) resume() {
	if l := h.process; l != nil && l.stopped {
		h.w.story.logf(h.name, "is resumed")
		l.stopped, l.resumed = false, time.Now()
		h.w.Continue(l.slot)
	}
}

func (w *World) addresses() (all []string) {
	for _, h := range w.hosts {
		all = append(all, h.address())
	}
	return all
}

// do runs f in the process and waits until f returns, the process ends or the timeout expires. It
// reports whether f returned in a live process.
func (l *process) do(timeout time.Duration, f func()) bool {
	done := make(chan struct{})
	go func() {
		l.h.w.Enter(l.slot)
		runtime.Gosched()
		f()
		close(done)
	}()
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-done:
		return !l.killed
	case <-l.dead:
	case <-timer.C:
	}
	return false
}
