package master

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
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
	blockedBytes atomic.Int64  // see overBlockedLimit
	wake         chan struct{} // holds a token when a sender has become blocked

	// See subscriptionLimit and checkOffline.
	subscriptionTotal, subscriptionFree atomic.Int64 // bytes of the store; senders decrement the free bytes
	discarding                          atomic.Bool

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
}

// refuses reports whether a message of size bytes must wait for disk space. The message that
// reaches the configured limit is still accepted, but a message never exceeds the free disk space.
func (s *diskUsage) refuses(size int64) bool {
	return s.left.Load() <= 0 || s.full.Load() || s.disk.Load() < max(size, 1)
}

// take subtracts a message that is about to be stored from the free disk space. The message is in
// both the log and the index for a while, so its size counts twice until the next refresh.
func (u *usage) take(size int64) {
	u.subscriptionFree.Add(-size)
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
	st := cfg.Store.Usage()
	u.store.set(st.Used+u.master.branches.storedBytes.Load(), l.Store, free.Store-u.inflow.recent(), free.Where)
	if size := u.refusedSize.Load(); size <= u.store.disk.Load() {
		u.refusedSize.CompareAndSwap(size, 0)
	}
	u.store.full.Store(st.Disk-st.Bin-garbageAllowance(l.Store) > l.Store)
	u.noteSpace()
	u.warn(u.storeLimit())
	if cfg.Spill != nil {
		u.temp.set(cfg.Spill.Usage(), l.Temp, free.Temp, "this node")
		u.warn(u.tempLimit())
	}
	u.measureSubscriptionSpace()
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
			period := usagePeriod
			if u.blockedCount.Load() > 0 || u.store.scarce() || u.master.cfg.Spill != nil && u.temp.scarce() {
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

// scarce reports whether senders could use up the remaining space before the next refresh.
func (s *diskUsage) scarce() bool { return min(s.left.Load(), s.disk.Load()) < 256<<20 }

func (u *usage) wait() <-chan struct{} {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.changed == nil {
		u.changed = make(chan struct{})
	}
	return u.changed
}

// RefusedSize returns the bytes of the last send for which the disks had no space. It returns 0 once they have that space.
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
			return &limit{"memory", "Memory", "Usage Manager Memory Limit reached", n, cfg.Limits.Memory, "", volatileHolders}
		}
	default:
		if u.temp.refuses(size) {
			return u.tempFull()
		}
		return u.spillLimit(u.master.admission.limit / 4)
	}
	return nil
}

// fullFor is full for a routed message.
func (u *usage) fullFor(s *outgoing, size int64) *limit {
	if l := u.full(s.logged(), size); l != nil {
		return l
	}
	return cmp.Or(u.subscriptionLimit(s), u.volatileCopyLimit(s))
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
func (u *usage) mayCopy() bool {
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

// blocks reports whether a limit blocks a routed message in a request of size bytes. A duplicate needs
// only disk space for its log entry.
func (u *usage) blocks(s *outgoing, size int64) bool {
	return u.fullFor(s, size) != nil && (u.store.disk.Load() < size || !u.master.duplicates.drops(s))
}

func (u *usage) storeLimit() *limit {
	return u.store.limit(&limit{name: "store", title: "Persistent store", full: "Persistent store is Full", max: u.master.cfg.Limits.Store, holders: storeHolders})
}

func (u *usage) tempLimit() *limit {
	return u.temp.limit(&limit{name: "temp", title: "Temp Store", full: "Temp Store is Full", max: u.master.cfg.Limits.Temp, holders: spillHolders})
}

// tempFull is tempLimit for a blocked send. Its usage includes the writes since the last refresh, if they block the send.
func (u *usage) tempFull() *limit {
	l := u.tempLimit()
	if left := u.temp.left.Load(); left <= 0 {
		l.used = u.master.cfg.Limits.Temp - left
	}
	return l
}

// limit sets the usage in l, and lowers its maximum if the disk has less free space.
func (s *diskUsage) limit(l *limit) *limit {
	l.used = s.used.Load()
	switch disk := max(s.disk.Load(), 0); {
	case disk < s.left.Load():
		l.max, l.why = l.used+disk, fmt.Sprintf("the disk of %s has %d bytes available", s.node.Load(), disk)
	case s.full.Load():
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

const (
	topHolders = 3           // number of destinations that an error names
	holdersAge = time.Second // how long the list of the largest destinations is cached
)

// A holder is a destination with its share of a limit.
type holder struct {
	name  string
	n     uint64
	bytes bool // n counts bytes instead of messages
}

func (h holder) String() string {
	unit := "messages"
	if h.bytes {
		unit = "bytes"
	}
	return fmt.Sprintf("%s (%d %s)", h.name, h.n, unit)
}

// A holdersCache caches the description of the largest holders of a limit.
type holdersCache struct {
	text string
	at   time.Time
}

// heldBy describes the destinations that use most of a limit. The result is cached for holdersAge,
// so that blocked senders share one scan.
func (u *usage) heldBy(l *limit) string {
	u.mu.Lock()
	h, ok := u.topHolders[l.name]
	u.mu.Unlock()
	if ok && time.Since(h.at) < holdersAge {
		return h.text
	}
	list := largestHolders(l.holders(u.master))
	words := make([]string, len(list))
	for i, h := range list {
		words[i] = h.String()
	}
	h = holdersCache{strings.Join(words, ", "), time.Now()}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.topHolders[l.name] = h
	return h.text
}

// largestHolders returns the topHolders largest holders, in descending order.
func largestHolders(all []holder) []holder {
	all = slices.DeleteFunc(all, func(h holder) bool { return h.n == 0 })
	slices.SortFunc(all, func(a, b holder) int {
		switch {
		case a.n > b.n:
			return -1
		case a.n < b.n:
			return 1
		}
		return strings.Compare(a.name, b.name)
	})
	return all[:min(len(all), topHolders)]
}

// storeHolders returns the store usage of each queue, of each durable subscription, and of the
// scheduled messages.
func storeHolders(ms *master) []holder {
	var all []holder
	for _, q := range ms.cfg.Store.Queues() {
		name := "queue://" + q.Name
		if q.Kind == store.KindSubscription {
			name = durableName(q.Subscription)
		}
		all = append(all, holder{name, q.Bytes, true})
	}
	return append(all, holder{"scheduled messages", ms.cfg.Store.Usage().JobBytes, true})
}

func durableName(s *store.Subscription) string {
	return fmt.Sprintf("the durable subscription %q of client %q", s.Name, s.Client)
}

// volatileHolders returns the number of non-persistent messages of each mailbox.
func volatileHolders(ms *master) []holder {
	return ms.usage.holders(func(c *counters) holder { return holder{n: uint64(max(c.volatile.Load(), 0))} })
}

// spillHolders returns the spilled bytes of each mailbox.
func spillHolders(ms *master) []holder {
	return ms.usage.holders(func(c *counters) holder { return holder{n: uint64(max(c.spilled.Load(), 0)), bytes: true} })
}

// holders applies measure to all mailboxes, including those of non-durable topic subscriptions, and
// returns the non-zero results.
func (u *usage) holders(measure func(*counters) holder) []holder {
	var all []holder
	add := func(b *mailbox, name func() string) {
		if h := measure(&b.stats); h.n > 0 {
			h.name = name()
			all = append(all, h)
		}
	}
	for _, b := range u.master.registry.boxes() {
		if b.durable != nil {
			add(b, func() string { return durableName(b.durable) })
		} else {
			add(b, b.dest.String)
		}
	}
	for _, c := range u.master.conns.list() {
		for _, s := range c.subscriptions() {
			for _, l := range s.currentSources() {
				if l.box.isTopicSubscriber() {
					add(l.box, func() string { return fmt.Sprintf("a subscription of %s to %s", c.name(), s.spec.Destination) })
				}
			}
		}
	}
	return all
}

// subscriptions returns the subscriptions of a connection.
func (c *localConn) subscriptions() []*subscription {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := make([]*subscription, 0, len(c.mu.subs))
	for s := range c.mu.subs {
		all = append(all, s)
	}
	return all
}

// currentSources returns the sources of a subscription. The caller must not modify the slice.
func (s *subscription) currentSources() []*source {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	return s.sources
}

// A subscriber that never returns must not use up the space that the publishers of other topics need. Its
// non-persistent messages are discarded. Its persistent messages are confirmed, so their publishers are
// blocked before all others.

// The thresholds, in percent of a limit.
const (
	discardFrom   = 60 // usage at which offline subscriptions lose non-persistent messages
	discardDownTo = 20 // their share that is never discarded
	largeFrom     = 80 // usage of the store from which no subscription may exceed the free space
	offlineFrom   = 95 // usage of the store from which no offline backlog may grow
)

// outlivesSubscriber reports whether the mailbox collects the messages of topics for an offline client.
func (b *mailbox) outlivesSubscriber() bool {
	return b.durable != nil && b.retained == nil || b.durable == nil && session.IsQueue(b.name)
}

// subscriptionLimit returns the store limit if a target of s must leave the remaining space to others.
func (u *usage) subscriptionLimit(s *outgoing) *limit {
	total := u.subscriptionTotal.Load()
	free := u.subscriptionFree.Load()
	usage := percent(total-free, total)
	if usage < largeFrom {
		return nil
	}
	targets := s.boxes[:s.stored]
	if s.scheduled != nil { // the last firing of a job ignores this limit
		targets = u.master.router.plannedSubscriptions(s.msg)
	}
	for _, box := range targets {
		if !box.outlivesSubscriber() {
			continue
		}
		q, _ := u.master.cfg.Store.Queue(box.id)
		if q.Depth > 0 && (int64(q.Bytes) > free || usage >= offlineFrom && box.stats.consumers.Load() == 0) {
			l := u.storeLimit()
			l.why = fmt.Sprintf("the subscription %s has a backlog of %d bytes, and the remaining space is reserved for other destinations", broker.Clip(box.name), q.Bytes)
			return l
		}
	}
	return nil
}

// plannedSubscriptions returns the durable subscriptions and consumer queues that would store m now. It does not block.
func (r *router) plannedSubscriptions(m *message.Message) (all []*mailbox) {
	rt, err := r.plannedRoute(m.Destination)
	if err != nil || !m.Persistent && !rt.persistent {
		return nil
	}
	for _, l := range rt.legs {
		switch {
		case !l.takes(m):
		case l.box != nil:
			all = append(all, l.box)
		case l.to.Kind == message.Topic:
			all = append(all, r.master.registry.durablesOf(l.to.Name)...)
		}
	}
	return slices.DeleteFunc(all, func(b *mailbox) bool { return !b.accepts(m, nil) })
}

// volatileLimit returns the usage and the limit of the space for non-persistent messages.
func (u *usage) volatileLimit() (used, limit int64) {
	if u.master.cfg.Spill == nil {
		return u.memory.Load(), u.master.cfg.Limits.Memory
	}
	l := u.tempLimit()
	return l.used + u.master.admission.unspilled.Load(), l.max
}

// measureSubscriptionSpace also subtracts the messages that the store does not have yet.
func (u *usage) measureSubscriptionSpace() {
	l := u.storeLimit()
	u.subscriptionTotal.Store(l.max)
	u.subscriptionFree.Store(l.max - l.used - u.master.admission.inFlight())
}

// checkOffline starts discardOffline if it is needed.
func (u *usage) checkOffline() {
	if used, limit := u.volatileLimit(); used > 0 && percent(used, limit) >= discardFrom && u.discarding.CompareAndSwap(false, true) {
		u.master.wg.Go(func() {
			defer u.discarding.Store(false)
			u.master.usage.discardOffline(limit / 100 * discardDownTo)
		})
	}
}

// discardOffline halves the largest non-persistent backlogs of offline subscriptions, until all of them
// together have at most keep bytes. It discards the oldest messages.
func (u *usage) discardOffline(keep int64) {
	ms := u.master
	var all []relaywire.Pair[*mailbox, int64]
	excess := -keep
	for _, box := range ms.registry.boxes() {
		if n := box.stats.volatileBytes.Load(); n > 0 && box.stats.consumers.Load() == 0 && box.outlivesSubscriber() {
			all, excess = append(all, relaywire.PairOf(box, n)), excess+n
		}
	}
	slices.SortFunc(all, func(a, b relaywire.Pair[*mailbox, int64]) int {
		return cmp.Or(cmp.Compare(b.B, a.B), cmp.Compare(a.A.id, b.A.id))
	})
	for _, p := range all {
		box := p.A
		if excess <= 0 || p.B < all[0].B/2 || ms.ctx.Err() != nil {
			return // the next measurement continues
		}
		if excess -= p.B / 2; box.stats.consumers.Load() == 0 {
			half := Selection{Most: int(box.stats.volatile.Load()/2 + 1)}
			z := &bulkOp{box: box, reason: ledger.OfflineSubscriber, memory: true, urgent: true}
			_, _ = z.run(ms.ctx, "discard", half) // fails only if the mailbox or the term ends
		}
	}
}
