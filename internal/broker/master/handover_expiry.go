package master

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
)

// This file ends the detached objects whose clients do not return in time, or that take too much space.

const (
	// detachedCheck is the time between two checks of the limits of the detached clients.
	detachedCheck = 100 * time.Millisecond
	// promptReturn is how long a lost client keeps the backlog that it has left, even if senders need the space. That
	// backlog is largest after a stall, when the close of the old connection arrives just before the new one.
	promptReturn = time.Second
)

// run deletes the detached objects that exceed their limits. It is idle while there are
// none.
func (ds *detached) run() {
	for {
		select {
		case <-ds.added:
		case <-ds.master.ctx.Done():
			return
		}
		for ds.expire(time.Now()) {
			if timing.Sleep(ds.master.ctx, detachedCheck) != nil {
				return
			}
		}
	}
}

// expire deletes the objects of the clients that endedLocked returns, and reports whether detached clients remain.
func (ds *detached) expire(now time.Time) (more bool) {
	reg, overrun, free := &ds.master.registry, ds.master.usage.spillOverrun() != nil, ds.master.usage.volatileSpace()
	reg.mu.Lock()
	ended := ds.endedLocked(now, overrun, free)
	temps := map[message.Destination]any{}
	for _, d := range ended {
		delete(ds.clients, d.key)
		for dest := range d.temps {
			if box, ok := reg.temps[dest].(*mailbox); ok && d.mayHoldMirrors() {
				ds.parkLocked(d, box)
			} else {
				temps[dest] = reg.temps[dest]
				delete(reg.temps, dest)
			}
		}
	}
	more = len(ds.clients) > 0
	reg.mu.Unlock()
	for _, d := range ended {
		for _, s := range d.subs {
			s.box.shard.inbox.post(event{kind: evFunc, call: func() { s.box.shard.forget(s.box, ledger.NotResumed) }})
			s.end(queue.Seen)
			s.adviseBridges(ConsumerRemoved)
		}
		for _, box := range d.parked {
			ds.master.temps.endUnclaimed(box)
		}
		d.conn.Cancel()
	}
	for dest, temp := range temps {
		ds.master.temps.release(dest, temp, ledger.NotResumed)
	}
	return more
}

func (d *detachedClient) mayHoldMirrors() bool {
	return d.conn.Info().Via != "" || d.conn.Info().ID == unknownOwner
}

// volatileSpace returns the bytes of non-persistent messages that senders can add before flow control blocks them.
func (u *usage) volatileSpace() int64 {
	switch {
	case u.master.cfg.Spill == nil:
		return max(u.master.cfg.Limits.Memory-u.memory.Load(), 0)
	case u.master.admission.unspilled.Load() > 0:
		return 0
	}
	return max(min(u.temp.left.Load(), u.temp.disk.Load()), 0)
}

// endedLocked returns the clients whose grace period has ended, that have no objects left, or that exceed a bound. free is
// the volatileSpace.
//
// The lost clients together may grow up to the limit of their account, and may hold half of the space that other
// messages leave. Flow control bounds the backlog of the other clients. If the spill overruns nevertheless (see abortAtOverrun),
// they keep twice Limits.Handover, unless a handover has begun.
func (ds *detached) endedLocked(now time.Time, overrun bool, free int64) (ended []*detachedClient) {
	ms := ds.master
	if ms.handover.sealed.Load() {
		return nil // the objects are being exported
	}
	var lost, promised []*detachedClient
	for _, d := range ds.clients {
		if !d.lost && d.hasOutlastedPromise(now) {
			d.loseLocked()
		}
		switch {
		case !d.inGrace(now), d.isEmpty(), d.lost && d.blocksSenderLocked(now):
			ended = append(ended, d)
		case d.lost:
			lost = append(lost, d)
		default:
			promised = append(promised, d)
		}
	}
	trim := func(all []*detachedClient, limit int64, size func(*detachedClient) int64) []*detachedClient {
		kept, excess := keepSmallest(all, limit, size)
		ended = append(ended, excess...)
		return kept
	}
	held := func(d *detachedClient) int64 {
		if now.Sub(d.since) < promptReturn {
			return d.growthLocked()
		}
		return d.bytesLocked()
	}
	space := free
	for _, d := range lost {
		space += held(d)
	}
	lost = trim(lost, ds.lostMemory.limit(), func(d *detachedClient) int64 { return d.growthLocked() + d.overheadLocked() })
	overhead := int64(0)
	for _, d := range trim(lost, space/2, held) {
		overhead += d.overheadLocked()
	}
	ds.lostMemory.add(overhead - ds.lostBytes)
	ds.lostBytes = overhead
	if overrun && !ms.handover.begun.Load() {
		trim(promised, 2*max(ms.cfg.Limits.Handover, ds.lostMemory.limit())+ms.handover.imported.Load(), (*detachedClient).bytesLocked)
	}
	return ended
}

// keepSmallest divides clients into the smallest ones that together fit into limit, and the others. Among equals, it keeps
// those that have left last.
func keepSmallest(all []*detachedClient, limit int64, size func(*detachedClient) int64) (kept, excess []*detachedClient) {
	sizes, total := make(map[*detachedClient]int64, len(all)), int64(0)
	for _, d := range all {
		sizes[d] = size(d)
		total += sizes[d]
	}
	if total <= limit {
		return all, nil
	}
	slices.SortFunc(all, func(a, b *detachedClient) int {
		return cmp.Or(cmp.Compare(sizes[a], sizes[b]), b.since.Compare(a.since))
	})
	n := len(all)
	for ; total > limit; n-- {
		total -= sizes[all[n-1]]
	}
	return all[:n], all[n:]
}

// inGrace reports whether the client may still return. The period does not begin before the gate has opened.
func (d *detachedClient) inGrace(now time.Time) bool {
	ms := d.conn.master
	period := ms.cfg.Limits.Reconnect
	if d.conn.Info().ID == unknownOwner {
		period = ms.cfg.TempGrace
	}
	return now.Before(d.until) || !d.until.IsZero() && ms.edgeGate.openFor(now) < period
}

// hasOutlastedPromise reports whether a client has stayed away for half of its grace period after a planned disconnect. It
// had probably crashed before.
func (d *detachedClient) hasOutlastedPromise(now time.Time) bool {
	ms := d.conn.master
	away := min(now.Sub(d.since), ms.edgeGate.openFor(now))
	return away >= ms.cfg.Limits.Reconnect/2 && !d.mayHoldMirrors()
}

// loseLocked ends the promise to a client.
func (d *detachedClient) loseLocked() {
	d.lost, d.leftBytes = true, d.bytesLocked()
	reg := &d.conn.master.registry
	for dest := range d.temps {
		reg.resources.release(chargeOf(reg.temps[dest]))
	}
}

// blocksSenderLocked reports whether a sender waits for space in a temporary queue of the client.
func (d *detachedClient) blocksSenderLocked(now time.Time) bool {
	return now.Sub(d.since) >= promptReturn && slices.ContainsFunc(d.mailboxesLocked(), func(box *mailbox) bool { return box.gate.waiting.Load() })
}

// mailboxesLocked returns all mailboxes of the client.
func (d *detachedClient) mailboxesLocked() []*mailbox {
	all := slices.Collect(maps.Values(d.parked))
	for _, s := range d.subs {
		all = append(all, s.box)
	}
	for dest := range d.temps {
		if box, ok := d.conn.master.registry.temps[dest].(*mailbox); ok {
			all = append(all, box)
		}
	}
	return all
}

// bytesLocked returns the size of the client's pending messages, in memory and in the spill.
func (d *detachedClient) bytesLocked() (n int64) {
	for _, box := range d.mailboxesLocked() {
		n += max(box.stats.volatileBytes.Load(), 0)
	}
	return n
}

// growthLocked returns the size of the messages that have arrived since the client has left.
func (d *detachedClient) growthLocked() int64 { return max(d.bytesLocked()-d.leftBytes, 0) }

// overheadLocked returns the memory of a lost client's objects.
func (d *detachedClient) overheadLocked() int64 {
	n := limits.RelayedBytes
	for dest := range d.temps {
		n += int(destinationCharge("", dest).bytes)
	}
	for id, s := range d.subs {
		n += limits.ConsumerBytes + len(id) + len(s.spec.Destination.Name) + s.selector.Size() + len(s.topics)*limits.MatchBytes/limits.TopicsPerMatch
	}
	return int64(n)
}
