package store

import (
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// compactions says when Pebble may compact: as many at a time as it asks for
// itself, like its own scheduler, but none before allow was called. One that
// began within an Open that then failed would go on without the database, and
// panic [pebble.CompactionScheduler].
type compactionScheduler struct {
	db pebble.DBForCompaction
	mu struct {
		sync.Mutex
		allowed bool
		running int
		until   time.Time // none begins before it
	}
	wake chan struct{}
	stop chan struct{}
	done chan struct{}
}

// compactionsTick is how often a waiting compaction is looked for besides the
// moments at which one ends or more are allowed.
const compactionsTick = 100 * time.Millisecond

func newCompactionScheduler() *compactionScheduler {
	return &compactionScheduler{wake: make(chan struct{}, 1), stop: make(chan struct{}), done: make(chan struct{})}
}

// Register tells the database, which is not open yet.
func (c *compactionScheduler) Register(_ int, db pebble.DBForCompaction) { c.db = db }

// start is called when the database is open. Unregister, which closing it calls,
// ends what it starts.
func (c *compactionScheduler) start() { go c.run() }

// allow lets compactions begin.
func (c *compactionScheduler) allow() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.allowed = true
}

// noRoomPause is how long no compaction begins after one that found no room: Pebble
// would try the same one at once.
const noSpacePause = time.Second

// rest keeps compactions from beginning for a while.
func (c *compactionScheduler) pause() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.until = time.Now().Add(noSpacePause)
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

// Unregister returns when nothing will be asked of the database any more.
func (c *compactionScheduler) Unregister() {
	c.mu.Lock()
	c.mu.allowed = false
	c.mu.Unlock()
	close(c.stop)
	<-c.done
}

// reserve takes a place for one compaction if there is one.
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

// TrySchedule is asked by the database when it has something to compact.
func (c *compactionScheduler) TrySchedule() (bool, pebble.CompactionGrantHandle) {
	if !c.reserve() {
		return false, nil
	}
	return true, c
}

// UpdateGetAllowedWithoutPermission says that more may be allowed now.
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

// The rest of a grant is of no interest here.

func (c *compactionScheduler) Started()                                          {}
func (c *compactionScheduler) MeasureCPU(pebble.CompactionGoroutineKind)         {}
func (c *compactionScheduler) CumulativeStats(pebble.CompactionGrantHandleStats) {}
