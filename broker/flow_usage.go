package broker

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/message"
)

// Room is how many bytes senders may still put on disk. What is behind it is kept for
// the log, the index and acknowledgements, so that a full cluster can be drained.
type Room struct {
	Store int64  // for persistent messages, on the disks of a majority with this node's
	Temp  int64  // for the others, on this node's disk
	Where string // whose disk has least
}

// usage knows how much of each limit is used. The store is looked at once in
// usagePeriod, and more often when there is little room; memory is counted by the shards.
type usage struct {
	r            *master
	store        diskUsage
	temp         diskUsage
	memory       atomic.Int64
	inflow       inflow
	blockedCount atomic.Int32  // senders that are blocked now, by these or by the limits of a queue
	wake         chan struct{} // holds a token when a sender has begun to wait

	mu         sync.Mutex
	changed    chan struct{} // closed at the next look, if somebody waits
	lastLogged map[string]time.Time
	topHolders map[string]holdersCache
	blocked    map[*blockedSend]struct{}

	warned map[string]int64 // step of each limit; whoever looks has it
}

// A share is what messages may take of a disk.
type diskUsage struct {
	used atomic.Int64
	left atomic.Int64 // what the configured limit leaves
	disk atomic.Int64 // what the disk leaves; senders count it down until the next look
	full atomic.Bool  // the files take too much, though the messages do not
	node atomic.Value // whose disk that is, a string
}

// refuses reports whether a message of size bytes has to wait. The last one may go beyond
// the limit, but not beyond the disk.
func (s *diskUsage) refuses(size int64) bool {
	return s.left.Load() <= 0 || s.full.Load() || s.disk.Load() < max(size, 1)
}

// take counts what a sender is about to store. It is in the log still when it is in the
// index already, and so it takes twice its size until the next look.
func (u *usage) take(size int64) {
	size *= 2
	u.store.disk.Add(-size)
	u.inflow.sum.Add(size)
}

// inflow is what senders have stored. What a node says of its disk is a moment old when it
// is heard: what came since has to be taken off.
type inflow struct {
	sum   atomic.Int64
	marks []inflowMark // whoever looks has them
}

type inflowMark struct {
	at  time.Time
	sum int64
}

// roomAge is how old the room of another node may be.
const freeSpaceAge = 400 * time.Millisecond

// recent returns the bytes that came within roomAge, or since the look before.
func (f *inflow) recent() int64 {
	now := inflowMark{time.Now(), f.sum.Load()}
	f.marks = append(f.marks, now)
	old := 0
	for old+1 < len(f.marks) && now.at.Sub(f.marks[old+1].at) >= freeSpaceAge {
		old++
	}
	f.marks = slices.Delete(f.marks, 0, old)
	return now.sum - f.marks[0].sum
}

// A limit is one of the broker's limits that a sender ran into.
type limit struct {
	name      string
	title     string
	full      string // how ActiveMQ says that it is reached
	used, max int64
	why       string // why max is less than what was configured
	holders   func(*master) []holder
}

// String gives the limit as ActiveMQ's log has it.
func (l *limit) String() string {
	return fmt.Sprintf("%s, %d%% of %d", l.full, percent(l.used, l.max), l.max)
}

func percent(used, limit int64) int64 {
	if limit <= 0 {
		return 100
	}
	return int64(float64(used) / float64(limit) * 100)
}

func (u *usage) init(r *master) {
	u.r = r
	u.wake = make(chan struct{}, 1)
	u.lastLogged, u.topHolders, u.warned, u.blocked = map[string]time.Time{}, map[string]holdersCache{}, map[string]int64{}, map[*blockedSend]struct{}{}
	u.refresh()
}

// garbage is how many bytes the store's files may have beyond its limit: the room of
// consumed messages is free at once, and comes back to the disk a little later.
func garbageAllowance(limit int64) int64 { return limit/4 + 64<<20 }

func (u *usage) refresh() {
	cfg := u.r.cfg
	l, room := &cfg.Limits, Room{Store: math.MaxInt64, Temp: math.MaxInt64}
	if cfg.Room != nil {
		room = cfg.Room()
	}
	st := cfg.Store.Usage()
	u.store.set(st.Used, l.Store, room.Store-u.inflow.recent(), room.Where)
	u.store.full.Store(st.Disk-st.Bin-garbageAllowance(l.Store) > l.Store)
	u.warn(u.storeLimit())
	if cfg.Spill != nil {
		u.temp.set(cfg.Spill.Usage(), l.Temp, room.Temp, "this node")
		u.warn(u.tempLimit())
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.changed != nil {
		close(u.changed)
		u.changed = nil
	}
}

func (s *diskUsage) set(used, limit, disk int64, node string) {
	s.used.Store(used)
	s.left.Store(limit - used)
	s.disk.Store(disk)
	s.node.Store(node)
}

func (u *usage) run(ctx context.Context) func() {
	return func() {
		t := time.NewTimer(usagePeriod)
		defer t.Stop()
		looked := time.Now()
		for {
			select {
			case <-ctx.Done():
				return
			case <-u.wake:
			case <-t.C:
				u.refresh()
				looked = time.Now()
			}
			period := usagePeriod
			if u.blockedCount.Load() > 0 || u.store.scarce() || u.r.cfg.Spill != nil && u.temp.scarce() {
				period = scarcePeriod
			}
			t.Reset(period - time.Since(looked)) // however many senders hurry
		}
	}
}

// scarce reports whether senders may fill what is left before the next look.
func (s *diskUsage) scarce() bool { return min(s.left.Load(), s.disk.Load()) < 256<<20 }

func (u *usage) wait() <-chan struct{} {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.changed == nil {
		u.changed = make(chan struct{})
	}
	return u.changed
}

// full gives the limit that a send of size bytes runs into, nil if none.
func (u *usage) full(stored bool, size int64) *limit {
	cfg := u.r.cfg
	switch {
	case stored:
		if u.store.refuses(size) {
			return u.storeLimit()
		}
	case cfg.Spill == nil:
		if n := u.memory.Load(); n >= cfg.Limits.Memory {
			return &limit{"memory", "Memory", "Usage Manager Memory Limit reached", n, cfg.Limits.Memory, "", volatileHolders}
		}
	default:
		if u.temp.refuses(size) {
			return u.tempLimit()
		}
	}
	return nil
}

func (u *usage) storeLimit() *limit {
	return u.store.limit(&limit{name: "store", title: "Persistent store", full: "Persistent store is Full", max: u.r.cfg.Limits.Store, holders: storeHolders})
}

func (u *usage) tempLimit() *limit {
	return u.temp.limit(&limit{name: "temp", title: "Temp Store", full: "Temp Store is Full", max: u.r.cfg.Limits.Temp, holders: spillHolders})
}

// limit fills in how much is used, and lowers the limit to what there is room for.
func (s *diskUsage) limit(l *limit) *limit {
	l.used = s.used.Load()
	switch disk := max(s.disk.Load(), 0); {
	case disk < s.left.Load():
		l.max, l.why = l.used+disk, fmt.Sprintf("the disk of %s has room for %d bytes more", s.node.Load(), disk)
	case s.full.Load():
		l.why = "the room of messages that are consumed is being given back"
	}
	return l
}

// warnings are the percentages at which the log tells of a limit on disk before
// it stops anybody.
var warnings = [...]int64{70, 85, 95}

// warn tells once that a limit has come to one of the steps, and again after
// its usage has fallen well below it.
func (u *usage) warn(l *limit) {
	if l.used == 0 {
		return // a full disk is not its affair
	}
	now := percent(l.used, l.max)
	last := u.warned[l.name]
	step := int64(0)
	for _, w := range warnings {
		if now >= w {
			step = w
		}
	}
	switch {
	case step > last:
		u.r.cfg.Logger.Warn(fmt.Sprintf("%s is at %d%% of %d: %s", l.title, now, l.max, l.describeUsage(u.r)))
		u.warned[l.name] = step
	case now < last-10:
		u.warned[l.name] = step
	}
}

// room blocks while the limit for a message of size bytes to dest is reached, for
// SendTimeout at most.
func (u *usage) awaitSpace(ctx context.Context, c *Conn, stored bool, size int64, dest message.Destination) error {
	l := u.full(stored, size)
	if l == nil {
		return nil
	}
	b := u.block(c, dest, l)
	defer b.end()
	for {
		changed := u.wait()
		if l = u.full(stored, size); l == nil {
			return nil
		}
		b.why = l
		if err := b.wait(ctx, changed, nil); err != nil {
			return err
		}
	}
}
