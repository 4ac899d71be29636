package master

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
)

// A gate wakes the senders that wait for space in a mailbox.
type gate struct {
	waiting atomic.Bool // changed may be non-nil
	delayed atomic.Bool // the log may be delaying an acknowledgement that frees space

	mu      sync.Mutex
	changed chan struct{} // closed by open; nil unless a sender is waiting
}

func (g *gate) wait() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.changed == nil {
		g.changed = make(chan struct{})
		g.waiting.Store(true)
	}
	return g.changed
}

// open is called whenever a message leaves the mailbox. Without waiting senders it costs one atomic
// load.
func (g *gate) open() {
	if !g.waiting.Load() {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.changed != nil {
		close(g.changed)
		g.changed = nil
	}
	g.waiting.Store(false)
}

// mayDelay reports whether the log may delay the removal of a's messages, because no sender waits for their space.
// A sender that arrives later ends the delay; see queueFull.changed.
func (a *ackSet) mayDelay() bool {
	g := &a.source.box.gate
	if g.waiting.Load() {
		return false
	}
	g.delayed.Store(true)
	for i := range a.more {
		if !a.more[i].mayDelay() {
			return false
		}
	}
	return true
}

// A volume is a number of messages with their total size.
type volume struct{ messages, bytes int64 }

func (v volume) plus(o volume) volume  { return volume{v.messages + o.messages, v.bytes + o.bytes} }
func (v volume) minus(o volume) volume { return volume{v.messages - o.messages, v.bytes - o.bytes} }

// over returns the part of v that exceeds the limits of a policy.
func (v volume) over(p *policy.Policy) (excess volume) {
	if p.QueueMessages > 0 {
		excess.messages = max(v.messages-p.QueueMessages, 0)
	}
	if p.QueueBytes > 0 {
		excess.bytes = max(v.bytes-p.QueueBytes, 0)
	}
	return excess
}

func (v volume) fits(p *policy.Policy) bool { return v.over(p) == volume{} }

// A sharedVolume is a volume that several goroutines change. Each change stores a new pointer.
type sharedVolume struct{ atomic.Pointer[volume] }

func (v *volume) orZero() volume {
	if v == nil {
		return volume{}
	}
	return *v
}

func (s *sharedVolume) add(v volume) {
	for {
		if old := s.Load(); s.CompareAndSwap(old, new(old.orZero().plus(v))) {
			return
		}
	}
}

// An intake tracks the messages that are on their way into a mailbox.
type intake struct {
	reserved sharedVolume  // admitted, and not yet pending
	prepared sharedVolume  // sent by prepared XA branches
	purged   atomic.Uint64 // the last purge has taken the stored messages up to this Seq
	purging  atomic.Int32  // purges that are proposed and not yet applied
	withheld atomic.Bool   // reserved includes withheld messages, for which a move must not wait: the moves of the deletion follow it
	stalled  atomic.Bool   // the excess has outlasted a pause or a master, and OverflowDropOldest tries again

	overflowPaused atomic.Bool // see pauseOverflow
	deadLetters    atomic.Pointer[recentDeadLetters]

	entering, deleting atomic.Int32 // see entered
}

// cannotDrop reports whether the mailbox has an excess that its dead letter queue has refused.
func (in *intake) cannotDrop() bool { return in.overflowPaused.Load() || in.stalled.Load() }

// inheritStall marks a new master's mailbox as stalled if it has an excess and its dead letter queue is full. Each
// master would otherwise admit another burst before its first move is refused.
func (b *mailbox) inheritStall(queues map[string]*mailbox) {
	p := b.policy()
	if b.startExcess == (volume{}) || !p.DropsOldest() || p.DestroysOverflow(b.dest) {
		return
	}
	all, to := b.volume(), b.deadLetterDestination(&p.DeadLetter, b.dest.Name)
	if dlq := queues[to.Name]; dlq != nil && to.Kind == message.Queue && dlq.policy().Overflow != policy.OverflowDropOldest {
		b.intake.stalled.Store(dlq.full(volume{}, volume{1, all.bytes / max(all.messages, 1)}) != nil)
	}
}

// volume returns the pending messages of the mailbox, stored and non-persistent.
func (b *mailbox) volume() volume {
	v := volume{max(b.stats.volatile.Load(), 0), max(b.stats.volatileBytes.Load(), 0)}
	if b.id != 0 {
		v = v.plus(b.stored())
	}
	return v
}

// bounded reports whether the mailbox has a limit that can refuse a message. With noDrop, the message
// must not displace an older one.
func (b *mailbox) bounded(noDrop bool) bool {
	switch p := b.policy(); {
	case p.QueueMessages <= 0 && p.QueueBytes <= 0:
		return false
	case b.isTopicSubscriber() || b.retained != nil: // the limits are those of queues
		return false
	case p.Overflow == policy.OverflowDropOldest:
		return noDrop || b.intake.cannotDrop()
	case b.durable != nil: // a full subscription blocks its whole topic, so a default entry does not suffice
		all := &b.shard.master.rules().Policies
		return all.EntryFor(b.dest) != all.Default
	}
	return true
}

// A reservation is space in bounded mailboxes. Every path into a mailbox takes one before it proposes
// its messages, and releases it when they count as pending. Without limits it is nil.
type reservation map[*mailbox]volume

// need adds one message for each of the bounded mailboxes. size is called only if there is one.
func (rv *reservation) need(boxes []*mailbox, noDrop bool, size func() int) {
	var one volume
	for _, box := range boxes {
		if !box.bounded(noDrop) {
			continue
		}
		if one.messages == 0 {
			one = volume{1, int64(size())}
		}
		if *rv == nil {
			*rv = reservation{}
		}
		(*rv)[box] = (*rv)[box].plus(one)
	}
}

// needFor adds the copies of a routed message. A duplicate needs no space.
func (rv *reservation) needFor(s *outgoing) {
	noDrop := s.kind.keepsOlder()
	i := slices.IndexFunc(s.boxes, func(b *mailbox) bool { return b.bounded(noDrop) })
	if i < 0 || s.boxes[i].shard.master.duplicates.drops(s) {
		return
	}
	rv.need(s.boxes[:s.stored], noDrop, func() int { return storedSize(s.msg, len(s.msg.Body)) })
	rv.need(s.boxes[s.stored:], noDrop, s.msg.Size)
}

// deduct subtracts the messages that a commit consumes from the space that it needs. A stored message that
// was purged has already freed its space. A proposed purge is about to, so the commit must force the
// returned credit. Without a purge, that would only make other requests wait for the commit.
func (rv reservation) deduct(acks []*ackSet) (credit reservation) {
	for _, a := range acks {
		if rv == nil || a.outcome.Result != broker.Consumed {
			continue
		}
		for _, d := range a.held {
			box := d.source.box
			one := volume{min(rv[box].messages, 1), min(rv[box].bytes, d.queueBytes)}
			purging := box.intake.purging.Load() > 0 // before purged, which a purge sets first
			if one != (volume{}) && (d.entry.Volatile || d.entry.Seq > box.intake.purged.Load()) {
				if rv[box] = rv[box].minus(one); !purging {
					continue
				}
				if credit == nil {
					credit = reservation{}
				}
				credit[box] = credit[box].plus(one)
			}
		}
	}
	return credit
}

// measure records the bytes of m for deduct, because a delivered entry drops its message.
func (d *delivery) measure(m *message.Message) {
	if d.source.box.policy().QueueBytes > 0 {
		d.queueBytes = pendingVolume(d.entry, m).bytes
	}
}

// storedSize returns the bytes that the store counts for a message.
func storedSize(m *message.Message, body int) int { return len(m.AppendHeader(nil)) + body }

// take reserves all the space or none. It returns the limit that prevents the reservation, or nil.
func (rv reservation) take() *queueFull {
	if len(rv) == 0 {
		return nil
	}
	for box, need := range rv { // undoing a partial reservation wakes other senders, so look first
		if o := box.full(box.intake.reserved.Load().orZero(), need); o != nil {
			return o
		}
	}
	taken := reservation{}
	for box, need := range rv {
		for reserved := &box.intake.reserved; ; {
			old := reserved.Load() // before the depth, so that an arriving message counts at least once
			if o := box.full(old.orZero(), need); o != nil {
				taken.release()
				return o
			}
			if reserved.CompareAndSwap(old, new(old.orZero().plus(need))) {
				break
			}
		}
		taken[box] = need
	}
	return nil
}

// force is take for messages that are already admitted. It ignores the limits.
func (rv reservation) force() {
	for box, v := range rv {
		box.intake.reserved.add(v)
	}
}

// with forces a further reservation, and returns the sum of both. It may modify rv.
func (rv reservation) with(more reservation) reservation {
	if more.force(); rv == nil {
		return more
	}
	for box, v := range more {
		rv[box] = rv[box].plus(v)
	}
	return rv
}

// takeSettled is take, but it first waits for messages in flight if their outcome decides.
func (rv reservation) takeSettled(ctx context.Context) *queueFull {
	for {
		o := rv.take()
		if o == nil || !o.undecided {
			return o
		}
		select {
		case <-o.changed():
		case <-ctx.Done():
			return o
		}
	}
}

// release returns the space after the store has applied or refused the messages.
func (rv reservation) release() {
	for box, v := range rv {
		box.intake.reserved.add(volume{}.minus(v))
		box.gate.open()
	}
}

// releaseAfterArrival is release for messages that may be non-persistent. Their shards count those.
func (rv reservation) releaseAfterArrival() {
	for box, v := range rv {
		box.shard.inbox.post(event{kind: evFunc, call: reservation{box: v}.release})
	}
}

// queueFull is the blockReason for a queue that has reached its message or byte limit.
type queueFull struct {
	box        *mailbox
	policy     *policy.Policy
	used, need volume
	undecided  bool   // only the reservations of messages in flight are in the way
	alias      string // replaces the destination's name in errors, unless it is empty
}

// full returns the limit that refuses further messages, or nil if they fit.
func (b *mailbox) full(reserved, need volume) *queueFull {
	p, used := b.policy(), b.intake.prepared.Load().orZero().plus(b.volume())
	if need == (volume{}) || used.plus(reserved).plus(need).fits(p) {
		return nil
	}
	return &queueFull{box: b, policy: p, used: used, need: need, undecided: used.plus(need).fits(p) && !b.intake.withheld.Load()}
}

// changed returns a channel that is closed when another attempt may have another result.
func (o *queueFull) changed() <-chan struct{} {
	opened := o.box.gate.wait()
	if !o.undecided && o.box.gate.delayed.Swap(false) {
		o.box.shard.master.hurryLog()
	}
	if now := o.box.full(o.box.intake.reserved.Load().orZero(), o.need); now == nil || now.undecided != o.undecided {
		o.box.gate.open()
	}
	return opened
}

// tooLarge reports whether the messages would not even fit into the empty queue.
func (o *queueFull) tooLarge() bool { return !o.need.fits(o.policy) }

// limit describes the limit that is reached.
func (o *queueFull) limit() (key, unit string, used, need, limit int64) {
	if o.policy.QueueMessages > 0 && o.used.plus(o.need).over(o.policy).bytes == 0 {
		return "maxQueueMessages", "messages", o.used.messages, o.need.messages, o.policy.QueueMessages
	}
	return "maxQueueBytes", "bytes", o.used.bytes, o.need.bytes, o.policy.QueueBytes
}

// named returns the same limit with another name for its destination; see nameOf.
func (o *queueFull) named(name string) *queueFull {
	c := *o
	c.alias = name
	return &c
}

func (o *queueFull) name() string { return cmp.Or(o.alias, o.key()) }

func (o *queueFull) String() string {
	_, unit, used, _, limit := o.limit()
	return fmt.Sprintf("%s is Full, %d%% of %d %s", o.name(), percent(used, limit), limit, unit)
}

// explain describes the limit to a caller that does not wait for space.
func (o *queueFull) explain() string {
	key, unit, used, need, limit := o.limit()
	text := fmt.Sprintf("%s would exceed its %s of %d", o.name(), key, limit)
	if o.policy.Overflow == policy.OverflowDropOldest {
		text += `, and overflow="dropOldest" would drop messages`
	}
	return fmt.Sprintf("%s: raise the limit in the queue's <policyEntry> (%d %s are pending, and the request adds %d)", text, used, unit, need)
}

func (o *queueFull) refuse(op string) error {
	return broker.Errorf(broker.KindResourceLimit, op, "%s", o.explain())
}

func (o *queueFull) key() string { return o.box.dest.String() }

func (o *queueFull) usage() (string, int64) {
	key, _, used, _, _ := o.limit()
	return key, used
}

func (o *queueFull) describeUsage(*master) string {
	text := fmt.Sprintf("%d messages of %d bytes in total are pending, and the queue has %d consumers", o.used.messages, o.used.bytes, o.box.stats.consumers.Load())
	if o.box.intake.cannotDrop() {
		text += "; its dead letter queue was full too, so sends are refused until the excess is consumed or moved"
	}
	return text
}

// awaitQueueSpace acquires in-flight bytes and the reservation that needs returns. It calls needs for
// each attempt, because routes and policies can change during a wait. If a queue is full and has
// producer flow control, it waits until the timeout of the first send. Without flow control it fails at once.
func (c *localConn) awaitQueueSpace(op string, w requestWeight, first *outgoing, needs func() (reservation, error)) (reservation, error) {
	var b *blockedSend
	defer func() {
		if b != nil {
			b.end()
		}
	}()
	for {
		if err := c.acquireInFlight(w); err != nil {
			return nil, c.closedError(err)
		}
		rv, err := needs()
		if err != nil {
			c.master.admission.release(w.inFlight)
			return nil, err
		}
		o := rv.takeSettled(c.Ctx)
		if o == nil {
			return rv, nil
		}
		if !o.tooLarge() && o.box.bounded(false) && c.passesLimit(first, o, b) {
			rv.force()
			return rv, nil
		}
		c.master.admission.release(w.inFlight)
		waits := o.box.bounded(false)
		if again, _ := needs(); again[o.box] != rv[o.box] { // the limit no longer applies, or the original of a duplicate has arrived
			continue
		}
		if !waits || o.tooLarge() {
			return nil, o.named(c.auth().nameOf(o.box)).refuse(op)
		}
		if b == nil {
			b = c.master.usage.block(c, o.box.dest, o, first)
			b.used, b.changed = o.used, b.since
		}
		if b.why = o; !o.policy.ProducerFlowControl {
			b.stop()
		}
		if err := b.wait(c.Ctx, o.changed(), c.master.usage.wait()); err != nil {
			return nil, c.closedError(err)
		}
	}
}

// adviseBlocked emits the events that the policy requests for a blocked sender.
func (a *advisor) adviseBlocked(b *blockedSend) {
	p := a.master.policy(b.dest)
	all, _ := b.dest.Split() // the reader of one topic's advisories must not learn the rest of a subscription's list
	for _, d := range all {
		if p.Advise.FastProducers {
			a.master.observe(Event{Kind: ProducerBlocked, Destination: d, Conn: b.c, Producer: b.c.producerTo(d)})
		}
		if p.Advise.WhenFull {
			name, used := b.why.usage()
			a.master.observe(Event{Kind: LimitReached, Destination: d, Conn: b.c, Limit: name, Used: used})
		}
	}
}

// checkKeepable refuses a message that exceeds the byte limit of its only queue, if OverflowDropOldest would destroy it
// there, or if the dead letter queue cannot keep it either. A refusal must neither keep a message from other targets nor stop a bridge.
func (c *localConn) checkKeepable(op string, s *outgoing) error {
	if len(s.boxes) != 1 || len(s.topics) > 0 || s.boxes[0].dest.Kind != message.Queue {
		return nil
	}
	e := queue.Entry{Size: int(s.size), Volatile: s.stored == 0}
	box := s.boxes[0]
	ms, p := box.shard.master, box.policy()
	measureStored(p, &e, s.msg)
	if !oversized(p, &e) {
		return nil
	}
	if bridged := s.producer.Forwarded || !local(s.msg, nil); bridged || ms.duplicates.drops(s) {
		return nil
	}
	if !p.DeadLetter.Discards(e.Volatile, queue.Overflow) {
		to := box.deadLetterDestination(&p.DeadLetter, box.dest.Name)
		next := ms.policy(to)
		passesOn := next.Overflow == policy.OverflowDropOldest && overflowFate(&ms.rules().Policies, &mailbox{dest: to}) != overflowDestroyed
		tooSmall := to.Kind == message.Queue && !pendingVolume(&e, s.msg).fits(next)
		if !tooSmall || ms.rules().applyTo(to) || passesOn {
			return nil
		}
	}
	return broker.Errorf(broker.KindResourceLimit, op, "the message has %d bytes, and the maxQueueBytes of %s is %d", pendingVolume(&e, s.msg).bytes, c.auth().nameOf(box), p.QueueBytes)
}
