package world

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/node"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/memdisk"
)

// A host is a simulated machine with a network name, a disk and at most one process.
type host struct {
	w            *World
	n            int
	name         string
	mem          *memdisk.FS
	process      *process  // nil if no process is running
	durableIndex wal.Index // highest index that the store has reported as durable
	damaged      bool      // a file was damaged, and is not known to be repaired
	scrubDue     time.Time // a pass that ends later has seen the last damage
	verifiedAt   time.Time
	skew         time.Duration // how far the wall clock is ahead
}

func newHost(w *World, n int) *host {
	return &host{w: w, n: n, name: fmt.Sprintf("h%d", n), mem: memdisk.New()}
}

// ip returns the host's address, which ends with the host's number. It exists only in the simulation.
func (h *host) ip() string      { return fmt.Sprint("192.0.2.", 10+h.n) }
func (h *host) address() string { return h.ip() + ":1" }
func (h *host) socket() string  { return "/run/" + h.name }

// A process is one run of a node on a host.
type process struct {
	h      *host
	slot   int // identifies the process in calls of Control
	disk   *disk
	app    *node.Node
	store  *store.Store
	node   *replica.Node // nil until the log is open
	cancel context.CancelFunc
	dead   chan struct{} // closed when the process has ended
	killed bool

	electedAt int  // number of entries that were applied anywhere at its last election
	stopped   bool // paused, as by SIGSTOP
	draining  bool // it was asked to move its clients
	stopping  bool // it was asked to stop
	amnesic   bool // it has found neither its log nor its watermark
	installed bool // it has installed a snapshot
	storeErr  error
}

// start starts a process on the host's disk, unless one is running.
func (h *host) start() {
	w := h.w
	if h.process != nil {
		return
	}
	w.processCount++
	l := &process{
		h: h, slot: 1 + w.processCount%4095, dead: make(chan struct{}),
		disk: (&disk{story: w.story, host: uint64(h.n), maxFlushTime: w.flush, fileReadTime: w.fileReadTime, rng: rand.New(rand.NewPCG(w.rng.Uint64(), 2))}).mount(h.mem),
	}
	h.process = l
	ctx, cancel := context.WithCancel(context.Background())
	l.cancel = cancel
	w.story.logf(h.name, "starts")
	go func() {
		w.Enter(l.slot)
		runtime.Gosched()
		err := l.run(ctx)
		time.Sleep(50 * ms) // the last packets arrive
		w.Enter(0)
		l.exit(err)
	}()
}

func (l *process) run(ctx context.Context) error {
	cfg, report, err := config.Load(l.h.sources())
	if err != nil {
		return err
	}
	env := node.World{FS: l.disk, Now: l.h.now, OpenFiles: 1 << 16, ScrubPause: 3 * time.Second, StoreOptions: l.storeOptions, OpenReplica: l.openReplica}
	if l.app, err = node.New(env, cfg, report, newLogger(l), "simulated"); err != nil {
		return err
	}
	return l.app.Run(ctx)
}

// exit ends a process whose node has returned. It restarts the node on request, as the command does.
func (l *process) exit(err error) {
	if l.killed {
		return
	}
	h, again := l.h, errors.Is(err, node.ErrAgain)
	faulted := l.disk.faulted || l.node == nil && errors.Is(err, syscall.EBUSY) // only an open log outlasts a failed removal
	if h.w.story.logf(h.name, "has ended: %v", err); err != nil && !again && !faulted {
		h.w.checker.violation("%s has ended without a disk fault: %v", h.name, err)
	}
	if h.kill(100); again {
		h.start()
	}
}

// storeOptions makes the store small, so that a short run reaches its limits.
func (l *process) storeOptions(o *store.Options) {
	w, fatal, allowed := l.h.w, o.Fatal, o.RetainedLog
	p := &w.options
	o.GenerationMemory, o.GenerationLog, o.GenerationEntries, o.GenerationBodies = p.GenerationMemory, p.GenerationLog, p.GenerationEntries, p.GenerationBodies
	o.MemTable, o.Cache, o.Table, o.RetainTime, o.RetainMin = p.MemTable, p.Cache, p.Table, p.RetainTime, p.RetainMin
	o.RetainedLog = func() int64 { return min(allowed(), w.retainedLog) }
	o.Fatal = func(err error) { l.storeErr = err; fatal(err) }
}

// openReplica opens a small log whose applied entries are checked.
func (l *process) openReplica(cfg replica.Config) (_ *replica.Node, err error) {
	h, w := l.h, l.h.w
	l.store, cfg.Limits = cfg.Machine.(*store.Store), w.limits
	if at, _, _ := l.store.Applied(); at < h.durableIndex && !l.killed && !h.damaged {
		w.checker.violation("%s: the store reopened at entry %d, but entry %d was durable", h.name, at, h.durableIndex)
	}
	if h != w.remote {
		m := &checkedStore{Store: l.store, l: l, checker: w.checker}
		m.begin()
		cfg.Machine = m
	}
	old, _ := membership.LoadIdentity(l.disk, storeDir) // zero if there is none
	if l.node, err = replica.Open(cfg); err == nil && l.amnesic && uint64(l.node.Status().ID) == old.ID {
		w.checker.violation("%s may have lost acknowledged entries, but keeps its identity", h.name)
	}
	return l.node, err
}

// Write adds a line of the node's log to the trace, and reacts to a promotion.
func (l *process) Write(line []byte) (int, error) {
	if l.killed {
		return len(line), nil
	}
	w := l.h.w
	w.story.line(l.h.name, line[:len(line)-1])
	switch {
	case bytes.Contains(line, []byte("panicked")):
		w.checker.violation("%s has recovered from a panic", l.h.name)
	case bytes.Contains(line, []byte("store is damaged")):
		w.checker.checkDamageReport(l.h)
	case bytes.Contains(line, []byte("may have lost acknowledged entries")):
		l.amnesic = true
	case l.h == w.remote:
	case bytes.Contains(line, []byte("Promoted to master")):
		l.electedAt = len(w.checker.chain)
		time.AfterFunc(1, func() {
			if w.onElected != nil {
				w.onElected(l)
			}
		})
	case bytes.Contains(line, []byte("Clients are accepted")):
		w.checker.checkNewMaster(l)
	}
	return len(line), nil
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
	h.mem = h.mem.Cut(memdisk.Loss{Journal: h.w.rng.IntN(2) == 0, Kept: keep, RNG: h.w.rng})
	h.w.Continue(l.slot)
	l.disk.heal()
	l.disk.failing = true // the remaining goroutines must not write
	l.cancel()
}

// up reports whether a process is running and not paused.
func (h *host) up() bool { return h.process != nil && !h.process.stopped && h.process.node != nil }

// stop pauses the process.
func (h *host) stop() {
	if l := h.process; l != nil && !l.stopped {
		h.w.story.logf(h.name, "is paused")
		l.stopped = true
		h.w.Stop(l.slot)
	}
}

func (h *host) resume() {
	if l := h.process; l != nil && l.stopped {
		h.w.story.logf(h.name, "is resumed")
		l.stopped = false
		h.w.Continue(l.slot)
	}
}

// serves reports whether the host runs a broker and holds the lease.
func (h *host) serves() bool {
	l := h.process
	if !h.up() {
		return false
	}
	_, err := l.app.Serving()
	return err == nil && l.node.Leased()
}

// master returns the process that serves as the cluster's master, or nil.
func (w *World) master() *process {
	for _, h := range w.hosts {
		if h.serves() {
			return h.process
		}
	}
	return nil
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
