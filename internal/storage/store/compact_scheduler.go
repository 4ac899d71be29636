package store

import (
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// compactionScheduler implements [pebble.CompactionScheduler]. Like Pebble's own scheduler, it runs
// as many concurrent compactions as the database allows. Unlike that scheduler, it runs none until
// allow is called, because a compaction that started during a failing Open would outlive the
// database and panic.
type compactionScheduler struct {
	db pebble.DBForCompaction
	mu struct {
		sync.Mutex
		allowed bool
		running int
		until   time.Time // no compaction starts before this time
	}
	wake chan struct{}
	stop chan struct{}
	done chan struct{}
}

// compactionsTick is the polling interval for waiting compactions. The scheduler also checks when a
// compaction ends or the concurrency limit rises.
const compactionsTick = 100 * time.Millisecond

func newCompactionScheduler() *compactionScheduler {
	return &compactionScheduler{wake: make(chan struct{}, 1), stop: make(chan struct{}), done: make(chan struct{})}
}

// Register records the database, which is not open yet.
func (c *compactionScheduler) Register(_ int, db pebble.DBForCompaction) { c.db = db }

// start starts the scheduler's goroutine once the database is open. Closing the database calls
// Unregister, which stops the goroutine.
func (c *compactionScheduler) start() { go c.run() }

// allow lets compactions begin.
func (c *compactionScheduler) allow() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.allowed = true
}

// noSpacePause is the delay after a compaction has run out of disk space. Without it, Pebble would
// retry the same compaction immediately.
const noSpacePause = time.Second

// pause prevents compactions from starting for noSpacePause.
func (c *compactionScheduler) pause() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.until = time.Now().Add(noSpacePause)
}

// paused reports whether a compaction has recently run out of disk space.
func (c *compactionScheduler) paused() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Now().Before(c.mu.until)
}

func (c *compactionScheduler) run() {
	defer close(c.done)
	t := time.NewTicker(compactionsTick)
	defer t.Stop()
	for {
		select {
		case <-t.C:
		case <-c.wake:
		case <-c.stop:
			return
		}
		for c.grant() {
		}
	}
}

// Unregister stops the scheduler. After it returns, the scheduler makes no more calls to the
// database.
func (c *compactionScheduler) Unregister() {
	c.mu.Lock()
	c.mu.allowed = false
	c.mu.Unlock()
	close(c.stop)
	<-c.done
}

// reserve takes a compaction slot and reports whether one was free.
func (c *compactionScheduler) reserve() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.mu.allowed || c.db.GetAllowedWithoutPermission() <= c.mu.running || time.Now().Before(c.mu.until) {
		return false
	}
	c.mu.running++
	return true
}

func (c *compactionScheduler) release() {
	c.mu.Lock()
	c.mu.running--
	c.mu.Unlock()
}

// grant begins a waiting compaction and reports whether there was one.
func (c *compactionScheduler) grant() bool {
	if !c.reserve() {
		return false
	}
	if waiting, _ := c.db.GetWaitingCompaction(); waiting && c.db.Schedule(c) {
		return true
	}
	c.release()
	return false
}

// TrySchedule is called by the database when it has a compaction to run.
func (c *compactionScheduler) TrySchedule() (bool, pebble.CompactionGrantHandle) {
	if !c.reserve() {
		return false, nil
	}
	return true, c
}

// UpdateGetAllowedWithoutPermission signals that the concurrency limit may have risen.
func (c *compactionScheduler) UpdateGetAllowedWithoutPermission() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// Done ends a compaction that was granted.
func (c *compactionScheduler) Done() {
	c.release()
	c.UpdateGetAllowedWithoutPermission()
}

// The remaining methods of the grant handle are no-ops.

func (c *compactionScheduler) Started()                                          {}
func (c *compactionScheduler) MeasureCPU(pebble.CompactionGoroutineKind)         {}
func (c *compactionScheduler) CumulativeStats(pebble.CompactionGrantHandleStats) {}
