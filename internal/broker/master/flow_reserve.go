package master

import (
	"context"
	"fmt"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
)

// The last part of the store, of the spill and of the disk is a reserve for destinations with small backlogs. A full
// store therefore stops only the destinations that have filled it. margin.admits is the rule.

const (
	reserveDivisor = 16 // the reserve is this fraction of a limit

	// maxDiskReserve keeps a disk's reserve below the free space at which the node removes history and old log segments.
	maxDiskReserve = 128 << 20
)

// A margin is the space below one limit, in bytes.
type margin struct {
	used, free, reserve int64
	overdraft           int64 // small backlogs with consumers may go this far beyond the limit; see usage.spillOverdraft
}

// spares reports whether a request of size bytes leaves the reserve alone. An almost empty store takes any
// request, because one that is larger than the limit would otherwise wait forever.
func (m margin) spares(size int64) bool { return m.free-size >= m.reserve || m.used <= m.reserve }

// admits reports whether a request of size bytes may add to a backlog. Within the reserve, a backlog grows to a quarter of
// the free space, and a request takes at most half, so each destination leaves space for the next one.
// The last quarter of the reserve is for destinations with consumers, which give the space back.
func (m margin) admits(size int64, b backlog) bool {
	usable := m.free + m.overdraft
	if b.unattended {
		usable = m.free - m.reserve/4
	}
	return m.spares(size) || 4*b.bytes+2*size <= usable
}

// margins are those of the configured limit, of the files and of the disk.
type margins [3]margin

// margins returns the margins that remain after bytes that the last measurement has not seen.
func (s *diskUsage) margins(unmeasured int64) margins {
	used, reserve := s.used.Load()+unmeasured, s.reserve.Load()
	return margins{
		{used: used, free: s.left.Load() - unmeasured, reserve: reserve},
		{used: used, free: s.files.Load(), reserve: reserve},
		{used: used, free: s.disk.Load(), reserve: s.diskReserve.Load()},
	}
}

func (all margins) spare(size int64) bool {
	return all[0].spares(size) && all[1].spares(size) && all[2].spares(size)
}

func (all margins) admit(size int64, b backlog) bool {
	return all[0].admits(size, b) && all[1].admits(size, b) && all[2].admits(size, b)
}

// tight reports whether little more than a reserve is free.
func (all margins) tight() bool {
	return slices.ContainsFunc(all[:], func(m margin) bool { return m.free < 2*m.reserve })
}

// diskReserve returns the reserve of a disk on which messages use some bytes, and may use the free ones.
func diskReserve(used, free int64) int64 {
	return min(used/reserveDivisor+max(free, 0)/reserveDivisor, maxDiskReserve)
}

// A backlog is the space that the targets of a message hold already.
type backlog struct {
	bytes      int64
	largest    *mailbox // nil if the message has no target yet
	unattended bool     // a target has no consumer
}

// copyCost is the least space that a further copy of a message takes, in bytes.
const copyCost = 64

// backlogOf returns the largest backlog among the mailboxes, with the messages on their way into it. The other mailboxes
// usually share their bodies with that one, and so count only with the number of their messages.
func backlogOf(boxes iter.Seq[*mailbox], held func(*mailbox) volume) (b backlog) {
	var copies int64
	for box := range boxes {
		v := box.intake.reserved.Load().orZero().plus(held(box)) // in this order, so that an arriving message counts at least once
		if copies += v.messages; b.largest == nil || v.bytes > b.bytes {
			b.bytes, b.largest = v.bytes, box
		}
		b.unattended = b.unattended || box.stats.consumers.Load() == 0
	}
	b.bytes += copies * copyCost
	return b
}

// stored returns the pending messages of the mailbox that are in the store.
func (b *mailbox) stored() volume {
	info, _ := b.shard.master.cfg.Store.Queue(b.id)
	return volume{int64(info.Depth), int64(info.Bytes)}
}

// heldInStore is stored with the prepared messages and the recent dead letters of the mailbox.
func (b *mailbox) heldInStore() volume {
	v := b.intake.prepared.Load().orZero().plus(b.stored())
	if d := b.intake.deadLetters.Load(); d != nil && d.shortage == b.shard.master.usage.shortage.Load() {
		v.bytes += min(d.bytes, d.in.stored().bytes)
	}
	return v
}

// heldInSpill returns the bytes of the mailbox that are in the spill, or wait to be written there.
func (b *mailbox) heldInSpill() volume {
	return volume{bytes: max(b.stats.spilled.Load(), b.stats.volatileBytes.Load()-b.stats.memory.Load(), 0)}
}

// recentDeadLetters are those that a mailbox has produced while the store has been tight. They count as its backlog.
// A queue whose messages all expire or fail would otherwise stay small, and fill the reserve.
type recentDeadLetters struct {
	shortage int64 // see usage.shortage
	bytes    int64
	in       *mailbox
}

// countDeadLetter records that the mailbox has moved a message of size bytes to a stored mailbox.
func (b *mailbox) countDeadLetter(to *mailbox, size int) {
	shortage := b.shard.master.usage.shortage.Load()
	if shortage == 0 {
		return
	}
	next := recentDeadLetters{shortage, int64(size), to}
	if d := b.intake.deadLetters.Load(); d != nil && d.shortage == shortage {
		next.bytes += d.bytes
	}
	b.intake.deadLetters.Store(&next)
}

// beginShortage records that the store is tight, unless that is known.
func (u *usage) beginShortage() {
	if u.shortage.Load() == 0 {
		u.shortage.CompareAndSwap(0, time.Now().UnixNano())
	}
}

// unmeasured returns the bytes of the admitted messages that the last measurement of the store has not seen.
func (u *usage) unmeasured() int64 { return u.claimed.Load() - u.measured.Load() }

// storeBacklog returns the backlog to which a logged message adds. All scheduled messages count as one destination.
func (u *usage) storeBacklog(s *outgoing) backlog {
	if s.scheduled == nil {
		return backlogOf(slices.Values(s.boxes[:s.stored]), (*mailbox).heldInStore)
	}
	b := backlogOf(slices.Values(u.master.router.plannedTargets(s.msg)), (*mailbox).heldInStore) // the last firing ignores the reserve
	return backlog{bytes: b.bytes + u.jobBytes.Load() + u.unmeasured(), unattended: true}
}

// plannedTargets returns the existing queues and durable subscriptions that would store m now. It does not block.
func (r *router) plannedTargets(m *message.Message) (all []*mailbox) {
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
		default:
			if box, _ := r.master.registry.find(l.to); box != nil {
				all = append(all, box)
			}
		}
	}
	return slices.DeleteFunc(all, func(b *mailbox) bool { return !b.accepts(m, nil) })
}

// unstoredTargets returns the mailboxes that may receive the message only in memory.
func (s *outgoing) unstoredTargets(yield func(*mailbox) bool) {
	for _, box := range s.boxes[s.stored:] {
		if !yield(box) {
			return
		}
	}
	for _, t := range s.topics {
		if subscribers := t.topic.recipients(); subscribers != nil {
			for l := range subscribers.members() {
				if !yield(l.box) {
					return
				}
			}
		}
	}
}

// storeReserve returns the store limit if its reserve is closed to s, in a request of size bytes. If s may enter the
// reserve, it returns the mailbox with the largest backlog instead.
func (u *usage) storeReserve(s *outgoing, size int64) (*mailbox, *limit) {
	if !s.logged() || u.store.margins(u.unmeasured()).spare(size) {
		return nil, nil
	}
	u.beginShortage()
	admits := func(b backlog) bool { return u.store.margins(u.unmeasured()).admit(size, b) }
	b := u.storeBacklog(s)
	if admits(b) {
		return b.largest, nil
	}
	if u.mayHaveShrunk(s, size, b) {
		u.measureStore()
		if b = u.storeBacklog(s); admits(b) {
			return b.largest, nil
		}
	}
	if disk := u.store.margins(u.unmeasured())[2]; !disk.admits(size, b) {
		u.refusedSize.Store(size + disk.reserve)
	}
	return nil, u.storeLimit().closedTo(b, u.store.reserve.Load())
}

// mayHaveShrunk reports whether a request would be admitted if consumers have removed the messages that were stored since the
// last measurement. A queue that keeps up with its senders thus never waits for the next refresh.
func (u *usage) mayHaveShrunk(s *outgoing, size int64, b backlog) bool {
	inFlight := u.claimed.Load() - u.applied.Load()
	arrived := u.unmeasured() - inFlight
	if s.scheduled != nil {
		b.bytes -= arrived
	}
	return arrived > 0 && u.store.margins(inFlight).admit(size, b)
}

// spillIsAmple reports whether size bytes, and all that can be in flight, leave the spill's reserve alone.
func (u *usage) spillIsAmple(size int64) bool {
	return u.master.cfg.Spill == nil || u.spillMargins(0).spare(size+2*u.master.admission.limit)
}

// spillMargins returns the margins of the spill if the given bytes in flight reach it. They may well stay
// in memory, so an almost empty spill refuses nothing.
func (u *usage) spillMargins(inFlight int64) margins {
	all := u.temp.margins(0)
	for i := range all {
		all[i].used, all[i].free = u.master.cfg.Limits.Temp-u.temp.left.Load(), all[i].free-inFlight
	}
	all[0].overdraft = u.spillOverdraft()
	return all
}

// spillOverdraft returns the bytes beyond tempUsage that small backlogs with consumers may use. A large backlog can take
// the whole reserve, because its messages in memory spill after they were admitted.
func (u *usage) spillOverdraft() int64 { return u.master.cfg.Limits.Temp / 8 }

// withinOverdraft reports whether only tempUsage is exhausted, and so little that the reserve's rule still decides.
func (u *usage) withinOverdraft(size int64) bool {
	left := u.temp.left.Load()
	isOverdrawn := u.master.cfg.Spill != nil && left <= 0 && left > -u.spillOverdraft()
	return isOverdrawn && size <= u.temp.disk.Load() && u.spillLimit(u.master.admission.limit/4) == nil
}

// spillReserve is storeReserve for the copies of s that may spill. own is the request's part of the bytes in flight.
func (u *usage) spillReserve(s *outgoing, size, own int64) (*mailbox, *limit) {
	if size = max(size, s.size); !s.hasUnstoredTargets() || u.spillIsAmple(size) {
		return nil, nil
	}
	logged := u.claimed.Load() - u.applied.Load()
	all := u.spillMargins(max(u.master.admission.inFlight()-own-logged, 0))
	if all.spare(size) {
		return nil, nil
	}
	b := backlogOf(s.unstoredTargets, (*mailbox).heldInSpill)
	keepsUp := b.largest == nil || s.logged() && b.largest.heldInSpill().bytes == 0
	if keepsUp || all.admit(size, b) {
		return b.largest, nil
	}
	return nil, u.tempFull().closedTo(b, u.temp.reserve.Load())
}

// closedTo adds to l that its reserve refuses a backlog. Consumers can end a backlog below the reserve at any moment.
func (l *limit) closedTo(b backlog, reserve int64) *limit {
	if l.why != "" {
		l.why += "; "
	}
	l.why += "the remaining space is reserved for small messages to destinations with small backlogs"
	if b.largest != nil && b.bytes > 0 {
		l.why += fmt.Sprintf(", and %s holds %d bytes", broker.Clip(b.largest.holderName()), b.bytes)
	}
	if b.largest != nil && b.bytes < reserve && !b.unattended {
		l.draining = b.largest
	}
	return l
}

// drained returns a channel that is closed when a message leaves the small backlog that l refuses.
func (l *limit) drained() <-chan struct{} {
	opened := l.draining.gate.wait()
	if l.draining.gate.delayed.Swap(false) {
		l.draining.shard.master.hurryLog()
	}
	return opened
}

// drainGrace is how long a send waits for the consumers of a small backlog before it counts as blocked.
const drainGrace = time.Second

// awaitConsumers waits while only a small backlog with consumers keeps s from a reserve. A few acknowledgements that
// are not logged yet would otherwise fail a send with sendFailIfNoSpace, and cause a warning.
func (u *usage) awaitConsumers(ctx context.Context, s *outgoing, size int64) {
	ctx, cancel := context.WithTimeout(ctx, drainGrace)
	defer cancel()
	for l := u.fullFor(s, size); l != nil && l.draining != nil && ctx.Err() == nil; {
		changed, drained := u.wait(), l.drained()
		if l = u.fullFor(s, size); l == nil {
			return
		}
		select {
		case <-changed:
		case <-drained:
		case <-ctx.Done():
		}
	}
}

// claim takes the space for a request that holds its bytes in flight, or returns the message that must wait. Concurrent
// requests see each other's claims. The caller adds a.claimed to u.applied when the log has answered.
func (u *usage) claim(a *admitted, sends []outgoing, w requestWeight) (waits *outgoing) {
	if !u.claimOutsideReserve(w) {
		u.claiming.Lock()
		defer u.claiming.Unlock()
		var entering reservation
		for i := range sends {
			s := &sends[i]
			stored, storeFull := u.storeReserve(s, w.disk)
			spilled, spillFull := u.spillReserve(s, w.disk, a.inFlight)
			if (storeFull != nil || spillFull != nil) && !u.master.duplicates.drops(s) {
				return s
			}
			for _, box := range [...]*mailbox{stored, spilled} {
				if _, bounded := a.room[box]; box != nil && !bounded {
					put((*map[*mailbox]volume)(&entering), box, entering[box].plus(volume{1, int64(s.msg.Size())}))
				}
			}
		}
		u.claimed.Add(w.logged)
		a.room = a.room.with(entering)
	}
	if a.claimed = w.logged; w.logged > 0 {
		u.take(w.logged)
	}
	return nil
}

// claimOutsideReserve is claim for the usual request, which is far from all limits.
func (u *usage) claimOutsideReserve(w requestWeight) bool {
	if w.spills && !u.spillIsAmple(w.inFlight) {
		return false
	}
	for w.logged > 0 {
		claimed := u.claimed.Load()
		if !u.store.margins(claimed - u.measured.Load()).spare(w.logged) {
			return false
		}
		if u.claimed.CompareAndSwap(claimed, claimed+w.logged) {
			break
		}
	}
	return true
}

// noLimit is the free space of a margin that does not apply.
const noLimit = math.MaxInt64 / 2
