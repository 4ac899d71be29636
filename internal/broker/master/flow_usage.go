package master

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/wording"
)

// FreeSpace is the free disk space that senders may use, in bytes. The remaining space is reserved for
// the log, the index and acknowledgements, so that consumers can drain a full cluster.
type FreeSpace struct {
	Store int64  // for persistent messages, on the disks of a majority that includes this node
	Temp  int64  // for non-persistent messages, on this node's disk
	Where string // the node with the least free space

	Elsewhere bool // a quorum of other nodes has the space to continue without this one
}

// usage tracks the usage of each limit. The store is measured once per usagePeriod, and more often
// when space is scarce. The shards count the memory.
type usage struct {
	master       *master
	store        diskUsage
	temp         diskUsage
	memory       atomic.Int64
	inflow       inflow
	blockedCount atomic.Int32  // senders that are blocked by these limits or by the limits of a queue
	wake         chan struct{} // holds a token when a sender has become blocked

	retroactiveBytes, retroactiveTopics atomic.Int64 // of the retroactive buffers that have messages

	discarding atomic.Bool // see checkOffline

	// These sums only grow. They count the bytes for the store that requests have claimed, the part that
	// the log has answered, and the part of that which the last measurement has seen.
	claimed, applied, measured atomic.Int64

	jobBytes  atomic.Int64 // of the scheduled messages, at the last measurement
	shortage  atomic.Int64 // when the store became tight, in nanoseconds since 1970; 0 unless it is tight
	claiming  sync.Mutex   // held by a claim near a limit
	measuring sync.Mutex   // held by measureStore

	usedWithSpace atomic.Int64 // the usage of the store when a disk became full, or the current one; see mayCopy
	backfills     atomic.Int64 // bytes that backfills have proposed, until the log has applied them
	refusedSize   atomic.Int64 // see RefusedSize

	mu         sync.Mutex
	changed    chan struct{} // closed at the next refresh; nil unless a sender is waiting
	topHolders map[string]holdersCache
	blocked    map[*blockedSend]struct{}

	// Only refresh uses these fields.
	warned   map[string]int64 // last warning threshold of each limit
	diskFull bool
}

// A diskUsage is the used and the available disk space of the store or the spill.
type diskUsage struct {
	used atomic.Int64
	left atomic.Int64 // bytes until the configured limit is reached
	disk atomic.Int64 // free bytes on the disk; senders decrement it between refreshes
	full atomic.Bool  // the files on disk exceed the limit, although the pending messages in them do not
	node atomic.Value // name of the node that disk refers to, as a string

	files                atomic.Int64 // bytes by which the files may grow until full is set
	reserve, diskReserve atomic.Int64 // the parts of the limit and of the disk that are kept for small backlogs
}

// refuses reports whether a message of size bytes must wait for disk space, however small the backlog of its
// destination is. A message never exceeds the free disk space.
func (s *diskUsage) refuses(size int64) bool {
	return s.left.Load() <= 0 || s.full.Load() || s.disk.Load() < max(size, 1)
}

// take subtracts a message that is about to be stored from the free disk space. The message is in
// both the log and the index for a while, so its size counts twice until the next refresh.
func (u *usage) take(size int64) {
	size *= 2
	u.store.disk.Add(-size)
	u.inflow.sum.Add(size)
}

// inflow tracks the bytes that senders have stored recently. The free space that another node
// reports is slightly outdated, so these bytes are subtracted from it.
type inflow struct {
	sum   atomic.Int64
	marks []inflowMark // only refresh uses them
}

type inflowMark struct {
	at  time.Time
	sum int64
}

// freeSpaceAge is the maximum age of the free space that another node has reported.
const freeSpaceAge = 400 * time.Millisecond

// recent returns the bytes stored within the last freeSpaceAge, or since the previous call if that
// call was earlier.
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

// A limit is the blockReason for the broker's store, temp or memory limit.
type limit struct {
	name      string
	title     string
	full      string // ActiveMQ's text for reaching the limit
	used, max int64
	why       string // why max is lower than the configured value
	holders   func(*master) []holder
	draining  *mailbox // see drained
}

// String formats the limit as in ActiveMQ's log.
func (l *limit) String() string {
	return fmt.Sprintf("%s, %d%% of %d", l.full, percent(l.used, l.max), l.max)
}

func percent(used, limit int64) int64 {
	if limit <= 0 {
		return 100
	}
	return int64(float64(used) / float64(limit) * 100)
}

func (u *usage) init(ms *master) {
	u.master = ms
	u.wake = make(chan struct{}, 1)
	u.topHolders, u.warned, u.blocked = map[string]holdersCache{}, map[string]int64{}, map[*blockedSend]struct{}{}
	u.refresh()
}

// garbageAllowance returns the bytes by which the store's files may exceed the limit. Consumed
// messages stop counting at once, but their disk space is reclaimed later.
func garbageAllowance(limit int64) int64 { return limit/4 + 64<<20 }

func (u *usage) refresh() {
	cfg := u.master.cfg
	l, free := &cfg.Limits, FreeSpace{Store: math.MaxInt64, Temp: math.MaxInt64}
	if cfg.Room != nil {
		free = cfg.Room()
	}
	u.measureStore()
	u.store.setDisk(free.Store-u.inflow.recent(), free.Where)
	if size := u.refusedSize.Load(); size <= u.store.disk.Load() {
		u.refusedSize.CompareAndSwap(size, 0)
	}
	u.noteSpace()
	u.warn(u.storeLimit())
	if cfg.Spill != nil {
		u.temp.set(cfg.Spill.Usage(), l.Temp, noLimit)
		u.temp.setDisk(free.Temp, "this node")
		u.warn(u.tempLimit())
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.changed != nil {
		close(u.changed)
		u.changed = nil
	}
}

// measureStore reads the usage of the store.
func (u *usage) measureStore() {
	u.measuring.Lock()
	defer u.measuring.Unlock()
	applied, limit := u.applied.Load(), u.master.cfg.Limits.Store
	st := u.master.cfg.Store.Usage()
	u.jobBytes.Store(int64(st.JobBytes))
	u.store.set(st.Used+u.master.branches.storedBytes.Load(), limit, min(limit, noLimit)+garbageAllowance(limit)-(st.Disk-st.Bin))
	u.measured.Store(applied) // last, so that no message is missing from both
	if u.store.margins(0).tight() {
		u.beginShortage()
	} else {
		u.shortage.Store(0)
	}
}

func (s *diskUsage) set(used, limit, files int64) {
	s.used.Store(used)
	s.left.Store(limit - used)
	s.reserve.Store(limit / reserveDivisor)
	s.files.Store(files)
	s.full.Store(files < 0)
}

func (s *diskUsage) setDisk(free int64, node string) {
	s.disk.Store(free)
	s.diskReserve.Store(diskReserve(s.used.Load(), free))
	s.node.Store(node)
}

func (u *usage) run(ctx context.Context) func() {
	return func() {
		t := time.NewTimer(usagePeriod)
		defer t.Stop()
		looked := time.Now()
		for {
			period := usagePeriod
			if u.blockedCount.Load() > 0 || u.scarce() {
				period = scarcePeriod
			}
			t.Reset(period - time.Since(looked)) // wake-ups do not postpone the next refresh
			select {
			case <-ctx.Done():
				return
			case <-u.wake:
			case <-t.C:
				u.refresh()
				u.checkOffline()
				looked = time.Now()
			}
		}
	}
}

// scarce reports whether the space of the store or the spill is scarce.
func (u *usage) scarce() bool {
	return u.store.scarce() || u.master.cfg.Spill != nil && u.temp.scarce()
}

// scarce reports whether senders could use up the remaining space before the next refresh.
func (s *diskUsage) scarce() bool {
	return min(s.left.Load()-s.reserve.Load(), s.disk.Load()-s.diskReserve.Load()) < 256<<20
}

func (u *usage) wait() <-chan struct{} {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.changed == nil {
		u.changed = make(chan struct{})
	}
	return u.changed
}

// RefusedSize returns the free bytes that the last send needed for which the disks had no space. It returns 0 once they have that space.
func (b *Broker) RefusedSize() int64 {
	if ms := b.current(); ms != nil {
		return ms.usage.refusedSize.Load()
	}
	return 0
}

// full returns the limit that blocks a send of size bytes, or nil.
func (u *usage) full(stored bool, size int64) *limit {
	cfg := u.master.cfg
	switch {
	case stored:
		if u.store.refuses(size) {
			if u.store.disk.Load() < size {
				u.refusedSize.Store(size)
			}
			return u.storeLimit()
		}
	case cfg.Spill == nil:
		if n := u.memory.Load(); n >= cfg.Limits.Memory {
			return &limit{name: "memory", title: "Memory", full: "Usage Manager Memory Limit reached", used: n, max: cfg.Limits.Memory, holders: volatileHolders}
		}
	default:
		if u.temp.refuses(size) {
			return u.tempFull()
		}
		return u.spillLimit(u.master.admission.limit / 4)
	}
	return nil
}

// fullFor returns the limit that blocks a routed message in a request of size bytes, or nil.
func (u *usage) fullFor(s *outgoing, size int64) *limit {
	if l := u.exhausted(s, size); l != nil {
		return l
	}
	_, stored := u.storeReserve(s, size)
	_, spilled := u.spillReserve(s, size, 0)
	return cmp.Or(stored, spilled)
}

// exhausted is fullFor without the reserves.
func (u *usage) exhausted(s *outgoing, size int64) *limit {
	if !s.logged() && u.withinOverdraft(size) {
		return nil
	}
	return cmp.Or(u.full(s.logged(), size), u.volatileCopyLimit(s))
}

// volatileCopyLimit returns the limit for the copies of a logged message that may spill, or nil.
func (u *usage) volatileCopyLimit(s *outgoing) *limit {
	subscribed := func(t topicTarget) bool { // subscribers can join between a prepare and its commit
		return s.prepared() || t.topic.subscribers.Load() != nil || hasWildcard(t.topic.dest.Name)
	}
	if !s.logged() || s.stored == len(s.boxes) && !slices.ContainsFunc(s.topics, subscribed) {
		return nil
	}
	return u.spillOverrun()
}

// spillOverrun is the last limit of the spill, which non-persistent sends alone do not reach. It applies a quarter
// above tempUsage, and before refused messages use up the allowance of admission.fits.
func (u *usage) spillOverrun() *limit {
	if u.temp.left.Load() < -u.master.cfg.Limits.Temp/4 {
		return u.tempFull()
	}
	return u.spillLimit(u.master.admission.limit / 2)
}

// fanOutWeight returns the bytes in flight for the copies of non-durable subscribers. They share one message in memory, but
// each one spills separately. They take the share of the in-flight limit that they could take of the spill's margin (see
// spillOverrun), so a large spill does not slow a wide topic down. One request leaves half of the limit to other senders.
func (u *usage) fanOutWeight(topics []topicTarget, size, earlier int64) int64 {
	var n int64
	for _, t := range topics {
		n += int64(t.topic.recipients().len())
	}
	if n <= 1 || u.master.cfg.Spill == nil {
		return 0
	}
	inFlight, margin := u.master.admission.limit, min(u.master.cfg.Limits.Temp/4, u.temp.disk.Load())
	return min(n*size/max(margin/inFlight, 1), inFlight/2-earlier)
}

// reserveForJobs is the part of the disks' reserve that the copies of due jobs may use.
const reserveForJobs = 64 << 20

// mayCopy reports whether the store takes the further copies of a job's last firing. They may exceed its limits a little, because
// jobs that have filled the store would otherwise never fire. A slave reports no deficit, so mayCopy watches the store's growth.
// Within the reserve of storeUsage, the copies wait until their targets have consumed a large backlog.
func (u *usage) mayCopy(s *outgoing) bool {
	if m := u.store.margins(u.unmeasured())[0]; !m.spares(s.copyBytes()) {
		if b := u.storeBacklog(s); b.bytes > 0 && !m.admits(s.copyBytes(), b) {
			return false
		}
	}
	return u.store.left.Load() >= -u.master.cfg.Limits.Store/4 && u.store.used.Load() < u.usedWithSpace.Load()+reserveForJobs
}

// noteSpace follows the store's usage until the first refresh that finds a disk full.
func (u *usage) noteSpace() {
	if !u.diskFull || u.store.disk.Load() > 0 {
		u.usedWithSpace.Store(u.store.used.Load())
	}
	u.diskFull = u.store.disk.Load() <= 0
}

// spillLimit returns a limit if the spill has refused more than the given number of bytes, or nil.
func (u *usage) spillLimit(allowed int64) *limit {
	if u.master.admission.unspilled.Load() <= allowed {
		return nil
	}
	l := u.tempLimit()
	l.max, l.why = l.used, "the temporary store cannot be written"
	return l
}

// blocks reports whether an exhausted limit blocks a routed message in a request of size bytes. A duplicate needs
// only disk space for its log entry.
func (u *usage) blocks(s *outgoing, size int64) bool {
	return u.exhausted(s, size) != nil && (u.store.disk.Load() < size || !u.master.duplicates.drops(s))
}

func (u *usage) storeLimit() *limit {
	return u.store.limit(&limit{name: "store", title: "Persistent store", full: wording.StoreFull, max: u.master.cfg.Limits.Store, holders: storeHolders})
}

func (u *usage) tempLimit() *limit {
	return u.temp.limit(&limit{name: "temp", title: "Temp Store", full: "Temp Store is Full", max: u.master.cfg.Limits.Temp, holders: spillHolders})
}

// tempFull is tempLimit for a blocked send. Its usage includes the writes since the last refresh.
func (u *usage) tempFull() *limit {
	l := u.tempLimit()
	l.used = u.master.cfg.Limits.Temp - u.temp.left.Load()
	return l
}

// limit sets the usage in l, and lowers its maximum if the disk has less free space.
func (s *diskUsage) limit(l *limit) *limit {
	l.used = s.used.Load()
	switch disk := max(s.disk.Load(), 0); {
	case disk < s.left.Load():
		l.max, l.why = l.used+disk, fmt.Sprintf("the disk of %s has %d bytes available", s.node.Load(), disk)
	case s.full.Load(), s.files.Load() < min(s.left.Load(), s.reserve.Load()):
		l.why = "the disk space of consumed messages is being reclaimed"
	}
	return l
}

// warnings are the usage percentages of a disk limit at which a warning is logged.
var warnings = [...]int64{70, 85, 95}

// warn logs once when the usage of a limit reaches a threshold. It logs the same threshold again
// only after the usage has dropped well below it.
func (u *usage) warn(l *limit) {
	if l.used == 0 {
		return // no messages are stored, so any lack of disk space has another cause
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
		u.master.cfg.Logger.Warn(fmt.Sprintf("%s is at %d%% of %d: %s", l.title, now, l.max, l.describeUsage(u.master)))
		u.warned[l.name] = step
	case now < last-10:
		u.warned[l.name] = step
	}
}
