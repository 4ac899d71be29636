package master

import (
	"math/bits"
	"slices"
	"sync/atomic"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
)

// account updates the memory usage of a mailbox, its pool and the broker.
func (s *shard) account(box *mailbox) {
	s.setUsage(box, box.machine.Bytes(), box.machine.Backlogged())
	box.stats.memory.Store(int64(box.bytes))
	box.countGroups(box.machine.GroupBytes())
	box.chargeMachine(box.stats.volatile.Load() > 0 && box.stats.consumers.Load() == 0)
}

// chargeMachine sets whether the mailbox pays for its machine. A consumer's charge includes one, but
// non-persistent messages keep a machine without any consumer.
func (b *mailbox) chargeMachine(pays bool) {
	switch objects := b.shard.master.registry.resources.objects; {
	case pays && !b.paysMachine:
		objects.add(limits.MachineBytes)
	case b.paysMachine && !pays:
		objects.add(-limits.MachineBytes)
	}
	b.paysMachine = pays
}

func (s *shard) setUsage(box *mailbox, bytes int, backlogged bool) {
	s.master.usage.memory.Add(int64(bytes - box.bytes))
	s.pool.bytes.Add(int64(bytes - box.bytes))
	recount(&s.pool.backlogged, box.backlogged, backlogged)
	recount(&s.pool.users, box.backlogged || box.bytes > 0, backlogged || bytes > 0)
	box.bytes, box.backlogged = bytes, backlogged
}

// recount updates the number of mailboxes that have a property, after it may have changed for one of them.
func recount(n *atomic.Int64, before, now bool) {
	switch {
	case now && !before:
		n.Add(1)
	case before && !now:
		n.Add(-1)
	}
}

// checkMemory shrinks the windows of all mailboxes of a pool while the pool exceeds its part of the
// memory limit. Stored messages are then evicted from memory, and non-persistent messages spill.
func (s *shard) checkMemory() {
	if s.pool.update() {
		for _, other := range s.pool.shards {
			if other != s { // an idle shard would otherwise keep its windows
				other.inbox.post(event{kind: evFunc, call: other.followPool})
			}
		}
	}
	s.followPool()
}

// followPool applies the state of the pool to the mailboxes of this shard.
func (s *shard) followPool() {
	window := int(s.pool.lowWindow.Load())
	if window == s.lowWindow {
		return
	}
	s.lowWindow = window
	for box := range s.boxes {
		box.lowWindow = window
		box.machine.SetLimits(box.limits())
		s.account(box)
	}
}

// setSharers records how many subscribers of the shard receive the same messages as the mailbox. Each of them counts the
// whole size of a message that is in memory only once, so each gets a larger window while memory is low.
func (b *mailbox) setSharers(n int) {
	if shift := uint8(bits.Len(uint(n)) - 1); shift != b.sharersLog {
		if b.sharersLog = shift; b.lowWindow > 0 && b.machine != nil {
			b.machine.SetLimits(b.limits())
		}
	}
}

// exceedsLowWindow reports whether memory is too low for a delivered non-persistent message, even if it is the only one.
func (b *mailbox) exceedsLowWindow() bool {
	ownsMessages := b.sharersLog == 0 && b.shard.master.cfg.Spill != nil
	return b.lowWindow > 0 && ownsMessages && b.machine.Bytes() > 2*b.lowWindow
}

// maxOpensPerScan limits how many mailboxes of shard.unscanned get a machine in one call of
// shard.scan.
const maxOpensPerScan = 1000

// listUnscanned collects the mailboxes that may have messages from earlier masters. Their expired
// messages must be found even if no consumer attaches. A stalled mailbox opens at once, because its senders wait.
func (s *shard) listUnscanned() {
	d := &s.master.registry
	d.mu.RLock()
	defer d.mu.RUnlock()
	for _, box := range d.queues {
		s.unscanned = append(s.unscanned, box)
	}
	for _, box := range d.subs {
		s.unscanned = append(s.unscanned, box)
	}
	s.unscanned = slices.DeleteFunc(s.unscanned, func(box *mailbox) bool {
		if box.shard == s && box.intake.stalled.Load() {
			s.inbox.post(event{kind: evFunc, box: box, call: func() { box.open() }})
		}
		return box.shard != s || box.tail == 0 || box.policy().ExpirePeriod <= 0
	})
}

// spareMachines is the number of machines that a shard may open before it looks for idle ones.
const spareMachines = 1024

// hasRequests reports whether a browser, a pull or an operator's request depends on the machine of the mailbox.
func (b *mailbox) hasRequests() bool {
	return len(b.browsers) > 0 || b.pulls.Len() > 0 || b.selections.Load() != 0
}

// releaseIdle releases the idle machines. It runs at each scan, and when the number of machines has
// doubled, so that a wave of short connections does not leave a machine for each of them.
func (s *shard) releaseIdle() {
	for box := range s.boxes {
		if box.machine.Idle() && !box.dirty && !box.hasRequests() {
			box.countGroups(0)
			s.setUsage(box, 0, false)
			box.chargeMachine(false)
			box.machine = nil
			box.released.Add(1)
			delete(s.boxes, box)
			s.alarms.at(box, 0)
		} else if box.excessGroupBytes() > 0 {
			s.mark(box) // a queue without traffic must give up groups too
		}
	}
	s.kept = len(s.boxes)
}

// scan releases idle machines. It also creates machines for some of the mailboxes in s.unscanned,
// so that their expired messages are found.
func (s *shard) scan() {
	s.releaseIdle()
	n := min(len(s.unscanned), maxOpensPerScan)
	for _, box := range s.unscanned[:n] {
		if box.machine == nil && !box.deleted.Load() {
			if info, ok := s.master.cfg.Store.Queue(box.id); ok && info.Depth > 0 {
				box.open()
				s.mark(box)
			}
		}
	}
	if s.unscanned = s.unscanned[n:]; len(s.unscanned) == 0 {
		s.unscanned = nil
	}
}

// expireLater sets an alarm that opens a mailbox without a machine for an expiry scan. The alarms for
// the copies of one message are spread over an ExpirePeriod, so that few machines are open at once.
func (s *shard) expireLater(box *mailbox, expiration, now int64) {
	const year = 365 * 24 * 3600 * 1000 // a later alarm could overflow the timer
	if period := box.policy().ExpirePeriod.Milliseconds(); expiration != 0 && period > 0 && !box.deleted.Load() {
		s.alarms.at(box, queue.Earliest(box.alarm, min(max(expiration, now), now+year)+int64(box.id)%period))
	}
}

// expire starts an expiry scan of a mailbox once per ExpirePeriod, and more often while many
// messages are expired.
func (s *shard) expire(box *mailbox, now int64) {
	period := box.policy().ExpirePeriod.Milliseconds()
	if period <= 0 {
		return
	}
	if box.expiry == 0 {
		box.expiry = now + period
	}
	if box.machine.Overdue() {
		box.expiry = min(box.expiry, now+period/30)
	}
	if now >= box.expiry {
		box.expiry = now + period
		box.machine.Expire(now)
	}
}

// excess returns the messages and bytes by which a queue with OverflowDropOldest exceeds its
// limits.
func (b *mailbox) excess() (n, bytes int) {
	p := b.policy()
	if b.noteLimit(p); !p.DropsOldest() || b.isTopicSubscriber() {
		return 0, 0
	}
	v := b.droppable(b.volume().over(p))
	return int(v.messages), int(v.bytes)
}

// lastCounted returns the last Seq that an excess of bytes can include, or 0 without such an excess.
func (b *mailbox) lastCounted(excessBytes int) uint64 {
	if excessBytes <= 0 || b.id == 0 {
		return 0
	}
	info, _ := b.shard.master.cfg.Store.Queue(b.id)
	return uint64(info.Last)
}

// measureStored sets the stored size of a new message. It omits the header, whose encoding takes time, unless the message
// may be oversized. The size in memory is the larger one.
func measureStored(p *policy.Policy, e *queue.Entry, m *message.Message) {
	if e.Stored = max(len(m.Body), e.Missing); p.QueueBytes > 0 && int64(e.Size) > p.QueueBytes {
		e.Stored = storedSize(m, e.Stored)
	}
}

// oversized reports whether OverflowDropOldest drops a message because it alone exceeds QueueBytes.
func oversized(p *policy.Policy, e *queue.Entry) bool {
	if p.Overflow != policy.OverflowDropOldest || p.QueueBytes <= 0 {
		return false
	}
	size := int64(e.Stored)
	if m, loaded := e.Value.(*message.Message); e.Volatile || loaded && int64(e.Size) > p.QueueBytes {
		size = pendingVolume(e, m).bytes // measureStored may have omitted the header under an earlier policy
	}
	return size > p.QueueBytes
}

// forget releases a mailbox that has ended. Its non-persistent messages exit with the given reason.
func (s *shard) forget(box *mailbox, reason ledger.Reason) {
	box.deleted.Store(true)
	(&exit{box: box, reason: reason}).countVolatile(box.stats.volatile.Load())
	s.releaseHeld(box)
	box.gate.open()
	s.clearSpill(box)
	box.startReads()
	s.dropOffloaded(box)
	s.alarms.at(box, 0)
	box.cancelPulls()
	for z := range box.waitingOps {
		z.taken(nil, 0, true) // its next step finds the deletion
	}
	if box.machine == nil {
		return
	}
	s.setUsage(box, 0, false)
	box.chargeMachine(false)
	box.endUnusedTurns()
	if box.binned.Load() {
		box.markSeen(box.machine.Returned())
	}
	box.forgetAssignments()
	box.machine.Close()
	box.machine = nil
	delete(s.boxes, box)
}

// maxMemoryPools is the number of equal parts into which Limits.Memory is divided. It does not grow
// with the number of shards, so one busy queue can use the same memory on every machine.
const maxMemoryPools = 4

// maxLowWindow is the largest window, in bytes, while memory is low.
const maxLowWindow = 64 << 10

// A memoryPool is one part of Limits.Memory, which one or more shards share.
type memoryPool struct {
	shards    []*shard
	limit     int64
	readAhead func() int // the queue.Limits.ReadAhead of all machines

	bytes      atomic.Int64 // memory of the machines of all these shards
	backlogged atomic.Int64 // machines that have consumers, and messages to read
	users      atomic.Int64 // machines that are backlogged or have messages in memory

	// lowWindow is the bytes of each window while memory is low, and otherwise 0. Memory is low when bytes has
	// exceeded limit, and until it has fallen below half of it.
	lowWindow atomic.Int64
}

// assignPools divides the memory for messages, and distributes the shards over the parts.
func assignPools(shards []*shard, memory int64) {
	pools := make([]memoryPool, min(len(shards), maxMemoryPools))
	for i := range pools {
		p := &pools[i]
		p.limit = memory / int64(len(pools))
		p.readAhead = func() int { return int(max(p.limit/2/max(p.backlogged.Load(), 1), 1)) }
	}
	for i, s := range shards {
		s.pool = &pools[i%len(pools)]
		s.pool.shards = append(s.pool.shards, s)
	}
}

// update sets lowWindow, and reports whether this call has changed it. A change visits all machines, so the window
// follows their number only in large steps.
func (p *memoryPool) update() bool {
	old, bytes := p.lowWindow.Load(), p.bytes.Load()
	if old == 0 && bytes <= p.limit {
		return false
	}
	window := min(max(p.limit/4/max(p.users.Load(), 1), 1), maxLowWindow)
	switch {
	case bytes < p.limit/2:
		window = 0
	case window > old/2 && window < 2*old:
		return false
	}
	return window != old && p.lowWindow.CompareAndSwap(old, window)
}
