package master

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// A PriorityError refuses a reload that would switch Policy.Prioritized for existing queues or
// durable subscriptions. The lane of a message is computed when the message is proposed and again
// when it arrives, so the setting of a mailbox must stay the same during a term as master.
type PriorityError struct {
	First message.Destination // the affected destination whose name sorts first
	Count int                 // number of affected queues and durable subscriptions
}

// Error names the affected destinations.
func (e *PriorityError) Error() string {
	which := e.First.String()
	if e.Count > 1 {
		which += fmt.Sprintf(" and %d more", e.Count-1)
	}
	return "prioritizedMessages cannot change for an existing destination while this node is the master: " + which
}

// CheckReload returns the error that Reload would return now, and changes nothing.
func (b *Broker) CheckReload(rules Rules) error {
	ms := b.current()
	if ms == nil {
		return broker.NotServing()
	}
	next, err := ms.nextRules(rules)
	if err != nil {
		return err
	}
	ms.registry.mu.RLock()
	defer ms.registry.mu.RUnlock()
	return ms.checkRules(next)
}

// Reload replaces the policies and the virtual destinations until Stop, and creates the
// destinations that rules adds or whose creation has failed. It closes no connection and deletes no
// destination. If it returns an error, nothing has changed. DESIGN.md describes when each setting
// takes effect. An error of KindInUse names the consumers that prevent a change of the virtual topics.
func (b *Broker) Reload(rules Rules) error {
	ms := b.current()
	if ms == nil {
		return broker.NotServing()
	}
	ms.reloading.Lock()
	defer ms.reloading.Unlock()
	old, stored := ms.rules(), ms.storesNonPersistent()
	next, err := ms.nextRules(rules)
	if err != nil {
		return err
	}
	ms.startInactivityTimers(next)
	demand := ms.advisor.virtualConsumersOf(old)
	next.declared = make(chan struct{})
	if err := ms.install(next); err != nil {
		return err
	}
	ms.createDestinations(slices.DeleteFunc(slices.Clone(rules.Destinations), func(d message.Destination) bool {
		_, failed := ms.uncreated.LoadAndDelete(ms.dotted(d))
		return !failed && slices.Contains(old.Destinations, d)
	}))
	close(next.declared)
	ms.adviseVirtualChanges(append(demand, ms.advisor.virtualConsumersOf(old)...), ms.advisor.virtualConsumersOf(next))
	boxes := ms.registry.boxes()
	ms.reconfigureShards(boxes, old)
	for _, t := range ms.registry.allTopics() {
		t.policy() // releases the old rules
	}
	ms.retained.selectors.trackConsumers(boxes)
	select {
	case ms.reloaded <- struct{}{}:
	default:
	}
	if !stored && ms.storesNonPersistent() && ms.cfg.MasterID != 0 { // an edge gets the setting with the pong that renews its lease
		_ = timing.Sleep(ms.ctx, relaywire.EdgeLease) // the next master starts with the new rules
	}
	return nil
}

func (ms *master) nextRules(rules Rules) (*ruleSet, error) {
	if rules.Virtual.PathSeparators != ms.cfg.Virtual.PathSeparators {
		return nil, errors.New("the path separator cannot change while this node is the master")
	}
	if rules.Virtual.Topics == nil {
		rules.Virtual.Topics = []policy.VirtualTopic{policy.DefaultVirtualTopic()}
	}
	return newRuleSet(ms, rules, ms.rules().serial+1)
}

// checkRules returns an error if existing mailboxes or consumers cannot follow next. The registry's lock is held.
func (ms *master) checkRules(next *ruleSet) error {
	return cmp.Or(ms.checkPriorities(next), ms.registry.checkConsumers(next.virtualTopics()))
}

// checkPriorities returns a *PriorityError if next switches the priorities of a registered mailbox.
// The registry's lock is held.
func (ms *master) checkPriorities(next *ruleSet) error {
	prioritized := func(p *policy.Policy) bool { return p.Prioritized }
	if !next.Policies.Any(prioritized) && !ms.rules().Policies.Any(prioritized) {
		return nil
	}
	var e PriorityError
	check := func(b *mailbox) {
		if b.prioritized == next.bind(b.dest).Prioritized {
			return
		}
		if e.Count++; e.Count == 1 || b.dest.Name < e.First.Name {
			e.First = b.dest
		}
	}
	for _, b := range ms.registry.queues {
		check(b)
	}
	for _, b := range ms.registry.subs {
		check(b)
	}
	if e.Count > 0 {
		return &e
	}
	return nil
}

// startInactivityTimers records a use of the queues for which next enables GCInactive. Sends record
// no use without that setting, so a busy queue would otherwise look inactive.
func (ms *master) startInactivityTimers(next *ruleSet) {
	if !next.Policies.Any(func(p *policy.Policy) bool { return p.GCInactive }) {
		return
	}
	for _, b := range ms.registry.boxes() {
		if b.durable == nil && !b.policy().GCInactive {
			b.lastUse.use(ms.now())
		}
	}
}

// install puts next into effect, together with the state that the registry derives from it.
func (ms *master) install(next *ruleSet) error {
	reg := &ms.registry
	reg.mu.Lock()
	defer reg.mu.Unlock()
	if err := ms.checkRules(next); err != nil {
		return err
	}
	old := ms.ruleSet.Swap(next)
	reg.generation.Add(1)
	if reg.quotas = quotasOf(&next.Policies); len(reg.quotas) > 0 {
		for _, b := range reg.queues {
			reg.count(b.dest, 1)
		}
		for _, t := range reg.topics {
			reg.count(t.dest, 1)
		}
	}
	if old.Policies.Recovers() || next.Policies.Recovers() {
		for _, t := range reg.topics {
			t.resizeRetroactive()
		}
	}
	return nil
}

// reconfigureShards applies the current policies to the mailboxes of each shard, and waits for the
// shards. boxes are the registered mailboxes, and old is the previous ruleSet.
func (ms *master) reconfigureShards(boxes []*mailbox, old *ruleSet) {
	bounded := map[*shard][]*mailbox{}
	for _, b := range boxes {
		if b.policy().Overflow == policy.OverflowDropOldest {
			bounded[b.shard] = append(bounded[b.shard], b)
		}
		b.gate.open() // a blocked sender checks the new limit
	}
	rescan := old.Policies.Any(func(p *policy.Policy) bool { return p.ExpirePeriod <= 0 })
	done := make(chan struct{}, len(ms.shards))
	for _, s := range ms.shards {
		s.inbox.post(event{kind: evFunc, call: func() {
			s.reconfigure(bounded[s], rescan)
			done <- struct{}{}
		}})
	}
	for range ms.shards {
		select {
		case <-done:
		case <-ms.ctx.Done():
			return
		}
	}
}

// reconfigure applies the current policies to the shard's machines. A mailbox without a machine
// needs no change, unless it is in bounded and exceeds its new limit. rescan means that some
// mailboxes may have had no expiry scans so far.
func (s *shard) reconfigure(bounded []*mailbox, rescan bool) {
	for _, box := range bounded {
		if n, bytes := box.excess(); (n > 0 || bytes > 0) && !box.deleted.Load() {
			box.open()
		}
	}
	now := s.now()
	for box := range s.boxes {
		box.machine.Reconfigure(box.limits())
		for _, l := range box.consumers() {
			if l.added {
				exclusive, priority := l.rank()
				box.machine.Rerank(l.consumer, exclusive, priority)
			}
		}
		box.replay(now)
		if period := box.policy().ExpirePeriod.Milliseconds(); period > 0 {
			box.expiry = min(box.expiry, now+period)
		} else {
			box.expiry = 0
		}
		s.mark(box)
	}
	if rescan {
		s.unscanned = nil
		s.listUnscanned()
	}
}

// rank returns the precedence of a consumer under the current policy of its mailbox.
func (l *source) rank() (exclusive bool, priority int) {
	p := l.box.policy()
	if l.sub.spec.Priority == math.MaxInt8 && l.sub.conn.isPermittedMigration() { // an import takes back the messages that an XA branch has consumed
		return p.AllExclusive || slices.ContainsFunc(l.box.consumers(), func(o *source) bool { return o.sub.spec.Exclusive }), math.MaxInt
	}
	if p.UseConsumerPriority {
		priority = l.sub.spec.Priority
	}
	return (l.sub.spec.Exclusive || p.AllExclusive) && !isPlaceholder(&l.sub.spec), priority
}

// trackConsumers records the selectors of the consumers whose queues now belong to a selector-aware
// virtual topic, and waits until they are in the log.
func (c *selectorCache) trackConsumers(boxes []*mailbox) {
	tracked := false
	for _, box := range boxes {
		if !c.tracks(box) {
			continue
		}
		<-c.loaded // also closed when the broker stops
		for _, l := range box.consumers() {
			c.consumerAdded(l)
			tracked = true
		}
	}
	if !tracked {
		return
	}
	if err := c.master.retained.state.sync("reload"); err != nil && c.master.ctx.Err() == nil {
		c.master.logFailure(err, "Cannot store the selectors of the connected consumers; retrying")
	}
}

// adviseVirtualChanges publishes the advisories that turn the virtual consumers in before into
// those in after.
func (ms *master) adviseVirtualChanges(before, after []Event) {
	a := &ms.advisor
	if a.watchers[virtualIndex].Load() == 0 {
		return
	}
	announce := func(kind EventKind, events, except []Event) {
		skip := map[string]bool{}
		for _, e := range except {
			skip[e.virtual.id] = true
		}
		for _, e := range events {
			if !skip[e.virtual.id] {
				skip[e.virtual.id] = true
				v := *e.virtual
				v.queue = "" // the queue still exists, which must not cancel a removal; see recreated
				e.Kind, e.virtual = kind, &v
				a.waiting.Add(1)
				a.inbox.post(e)
			}
		}
	}
	announce(ConsumerAdded, after, before)
	announce(ConsumerRemoved, before, after)
}

// Rules are the settings of Config that Broker.Reload can change.
type Rules struct {
	Policies     policy.Set
	Virtual      policy.Virtual // PathSeparators cannot change
	Destinations []message.Destination
}

// A ruleSet is the compiled form of Rules. It is immutable. A reload replaces the master's ruleSet
// in one step, so the policies and routes of all destinations change together.
type ruleSet struct {
	Rules
	master     *master
	serial     uint64 // starts at 1, and increases with each reload
	composites []composite
	stages     []int
	forwarded  subjects     // of the advisories that composite topics cover
	stamped    bool         // master.stamp may change messages
	uniform    *boundPolicy // set if all destinations have the same policy

	// declared is closed when the destinations that a reload adds exist. It is nil for the first
	// ruleSet; see registry.declared.
	declared chan struct{}
}

func newRuleSet(ms *master, rules Rules, serial uint64) (*ruleSet, error) {
	composites, err := compile(rules.Virtual.Composites)
	if err != nil {
		return nil, err
	}
	rs := &ruleSet{Rules: rules, master: ms, serial: serial, composites: composites, stages: rules.Virtual.Stages(), forwarded: forwardedSubjects(&rules.Virtual)}
	rs.stamped = ms.cfg.Stamp.On || ms.cfg.Force != AsSent || rs.Policies.Stamps()
	if rs.Policies.Uniform() {
		rs.uniform = rs.bind(message.Destination{Kind: message.Queue, Name: "any"})
	}
	return rs, nil
}

// rules returns the rules in effect. The master reads policies and virtual destinations only here,
// because its Config keeps the values from before any reload.
func (ms *master) rules() *ruleSet { return ms.ruleSet.Load() }

// policy returns the current policy of a destination.
func (ms *master) policy(d message.Destination) *policy.Policy { return &ms.rules().bind(d).Policy }

// A boundPolicy is a policy with the ruleSet that it was computed from.
type boundPolicy struct {
	policy.Policy
	from *ruleSet // nil: no reload changes the policy
}

func (rs *ruleSet) bind(d message.Destination) *boundPolicy {
	if rs.uniform != nil && !policy.IsMigrationQueue(d) {
		return rs.uniform
	}
	p := &boundPolicy{rs.Policies.For(d), rs}
	if d.Kind == message.Queue {
		for _, e := range rs.inherited(d) {
			p.LimitTo(&e.Policy)
		}
	}
	return p
}

// A policyCache holds the policy of one mailbox or topic, and computes it again after a reload. A
// destination that is created during a reload therefore cannot keep an old policy.
type policyCache struct{ atomic.Pointer[boundPolicy] }

func (c *policyCache) get(d *message.Destination) *policy.Policy {
	p := c.Load()
	if p.from != nil {
		if current := p.from.master.rules(); current != p.from {
			p = current.bind(*d)
			c.Store(p)
		}
	}
	return &p.Policy
}

// policy returns the current policy. Any goroutine may call it, and the result is read-only.
func (b *mailbox) policy() *policy.Policy { return b.policyCache.get(&b.dest) }

// policy returns the current policy. Any goroutine may call it, and the result is read-only.
func (t *topic) policy() *policy.Policy { return t.policyCache.get(&t.dest) }

// withPolicy gives a new mailbox the policy of d, and returns the mailbox.
func (b *mailbox) withPolicy(ms *master, d message.Destination) *mailbox {
	p := ms.rules().bind(d)
	b.policyCache.Store(p)
	b.prioritized = p.Prioritized
	return b
}

// ReloadDrops describes the pending messages that would be dropped if next replaced the policies in
// effect, one line for each mailbox. The sends of prepared XA branches count as pending.
func (b *Broker) ReloadDrops(next policy.Set) ([]string, error) {
	ms := b.current()
	if ms == nil {
		return nil, broker.NotServing()
	}
	var lines []string
	for _, box := range ms.registry.boxes() {
		prepared := box.intake.prepared.Load().orZero() // first, so that a concurrent commit cannot hide them
		lines = appendDrops(lines, box, prepared.plus(box.volume()), box.policy(), &ms.rules().Policies, &next)
	}
	found := make(chan []string, len(ms.shards))
	for _, s := range ms.shards {
		s.inbox.post(event{kind: evFunc, call: func() { found <- s.subscriberDrops(&next) }})
	}
	for range ms.shards {
		select {
		case more := <-found:
			lines = append(lines, more...)
		case <-ms.ctx.Done():
			return nil, broker.NotServing()
		}
	}
	slices.Sort(lines)
	return lines, nil
}

// StoredDrops is ReloadDrops for a slave, which would drop the messages when it becomes master.
func StoredDrops(queues []store.QueueInfo, old, next policy.Set) (lines []string) {
	for _, q := range queues {
		if s := q.Subscription; s != nil && (*s == retainedSubscription || isHandoverQueue(&q)) {
			continue
		}
		d := storedDestination(&q)
		lines = appendDrops(lines, &mailbox{dest: d, durable: q.Subscription}, volume{int64(q.Depth), int64(q.Bytes)}, new(old.For(d)), &old, &next)
	}
	slices.Sort(lines)
	return lines
}

// appendDrops adds a line if next drops more of v than policy, which is the policy of box under old. It also
// adds one if next can destroy an excess that old has held back, such as for a full dead letter queue.
func appendDrops(lines []string, box *mailbox, v volume, settings *policy.Policy, old, next *policy.Set) []string {
	dropped := func(p *policy.Policy) volume {
		if p.Overflow != policy.OverflowDropOldest || v.messages == 0 {
			return volume{}
		}
		return v.over(p)
	}
	before, after := dropped(settings), dropped(new(next.For(box.dest)))
	if after == (volume{}) {
		return lines
	}
	fate := overflowFate(next, box)
	if after.messages <= before.messages && after.bytes <= before.bytes {
		if was := overflowFate(old, box); fate == was || fate == overflowKept || was == overflowDestroyed {
			return lines
		}
	}
	if after.bytes > 0 { // the number of messages depends on the sizes of the oldest ones
		which := "the oldest"
		if after.messages > 0 {
			which = fmt.Sprint("at least ", after.messages)
		}
		return append(lines, fmt.Sprintf("%s: %s of %d pending messages exceed the new limit by %d of %d bytes, and would be %s", box.dest, which, v.messages, after.bytes, v.bytes, fate))
	}
	return append(lines, fmt.Sprintf("%s: %d of %d pending messages exceed the new limit, and would be %s", box.dest, after.messages, v.messages, fate))
}

// HoldsDeadLetters reports whether a dead letter waits in its source, for example for space in its dead letter queue.
func (b *Broker) HoldsDeadLetters() bool {
	ms := b.current()
	if ms == nil {
		return false
	}
	var holds atomic.Bool
	for _, s := range ms.shards {
		_ = s.runAndWait(ms.ctx, func() { // a master that has stopped holds nothing
			for box := range s.boxes {
				if len(box.held.entries) > 0 {
					holds.Store(true)
				}
			}
		})
	}
	return holds.Load()
}

// HasFull reports whether one of the queues may lack the space for a message of another, or has an
// excess that it could not drop yet.
func HasFull(ps *policy.Set, queues []store.QueueInfo) bool {
	waiting := volume{messages: 1}
	for i := range queues {
		waiting.bytes = max(waiting.bytes, int64(queues[i].Bytes)) // no message is larger than its backlog
	}
	return slices.ContainsFunc(queues, func(q store.QueueInfo) bool {
		p, v := ps.For(storedDestination(&q)), volume{int64(q.Depth), int64(q.Bytes)}
		if p.Overflow != policy.OverflowDropOldest {
			v = v.plus(waiting)
		}
		return !v.fits(&p)
	})
}

// DiscardsAs reports whether other has the dead letter strategies and dropOldest limits of ps, and accepts
// messages as large. It compares the queues and the patterns of both.
func DiscardsAs(ps, other *policy.Set, queues []store.QueueInfo) bool {
	all := []message.Destination{{Kind: message.Queue}, {Kind: message.Topic}} // for the default entries
	for _, e := range slices.Concat(ps.Entries, other.Entries) {
		all = append(all, message.Destination{Kind: cmp.Or(e.Kind, message.Queue), Name: e.Pattern})
	}
	for i := range queues {
		all = append(all, storedDestination(&queues[i]))
	}
	return !slices.ContainsFunc(all, func(d message.Destination) bool {
		was, will := ps.For(d), other.For(d)
		sameLimit := was.DropsOldest() && was.QueueMessages == will.QueueMessages && was.QueueBytes == will.QueueBytes
		smaller := will.QueueBytes > 0 && (was.QueueBytes <= 0 || will.QueueBytes < was.QueueBytes)
		return was.DeadLetter != will.DeadLetter || will.DropsOldest() && !sameLimit || smaller
	})
}

func storedDestination(q *store.QueueInfo) message.Destination {
	if q.Subscription != nil {
		return message.Topics(q.Subscription.Topic)
	}
	return message.Destination{Kind: message.Queue, Name: q.Name}
}

// The best and the worst result of overflowFate.
const (
	overflowKept      = "dead-lettered"
	overflowDestroyed = "destroyed"
)

// overflowFate describes the worst that can happen to the messages that OverflowDropOldest drops from box.
func overflowFate(ps *policy.Set, box *mailbox) string {
	d, p := box.dest, ps.For(box.dest)
	if p.DestroysOverflow(d) || p.DeadLetter.Kind == policy.DeadLetterIndividual && d.Kind == message.Queue && ps.IsDLQ(d.Name) {
		return overflowDestroyed
	}
	fate, to := overflowKept, box.deadLetterDestination(&p.DeadLetter, d.Name)
	if to.Kind.IsTopic() {
		fate += fmt.Sprintf(" to %s, and destroyed unless a subscription keeps them", to)
	} else if new(ps.For(to)).DropsOldest() {
		fate += fmt.Sprintf(" to %s, whose own limit can destroy as many messages", to)
	}
	if box.stats.volatile.Load() > 0 && !p.DeadLetter.ProcessNonPersistent {
		fate += "; non-persistent messages would be destroyed"
	}
	return fate
}

// droppable returns the part of an excess that OverflowDropOldest may drop now. Only the shard calls it.
func (b *mailbox) droppable(excess volume) volume {
	if paused := &b.intake.overflowPaused; paused.Load() && excess != (volume{}) {
		return volume{}
	} else if paused.Swap(false) {
		b.gate.open()
	}
	return excess
}

// binsOverflow reports whether a message that OverflowDropOldest discards goes to the bin. A node
// can start with a lower limit that no operator has reviewed, so the bin keeps what exceeded the
// limit at the start. Only the shard calls it.
func (b *mailbox) binsOverflow(e *queue.Entry, m *message.Message) bool {
	hasExcess := b.startExcess.messages > 0 || b.startExcess.bytes > 0
	if b.id == 0 || b.shard.master.cfg.Bin.Keep <= 0 || !hasExcess {
		return false
	}
	b.startExcess = b.startExcess.minus(pendingVolume(e, m))
	return true
}

// preserveStartExcess adds an oversized arrival to the start excess. It is dropped before the older messages, and
// would otherwise use up their share of the bin. Only the shard calls it.
func (b *mailbox) preserveStartExcess(e *queue.Entry, m *message.Message) {
	if start := &b.startExcess; (start.messages > 0 || start.bytes > 0) && oversized(b.policy(), e) {
		*start = start.plus(pendingVolume(e, m))
	}
}

// pendingVolume returns the share of a message in the volume of its mailbox.
func pendingVolume(e *queue.Entry, m *message.Message) volume {
	if e.Volatile {
		return volume{1, int64(e.Size)}
	}
	return storedVolume(e, m)
}

func storedVolume(e *queue.Entry, m *message.Message) volume {
	return volume{1, int64(storedSize(m, max(len(m.Body), e.Missing)))}
}

// subscriberDrops describes the messages that a lower pending message limit would discard.
func (s *shard) subscriberDrops(next *policy.Set) (lines []string) {
	for box := range s.boxes {
		if !box.isTopicSubscriber() {
			continue
		}
		old, limit := box.maxWaiting(box.policy()), box.maxWaiting(new(next.For(box.dest)))
		if limit < 0 || old >= 0 && limit >= old {
			continue
		}
		st, pending := box.machine.Status(), int(box.pending())
		if n := pending - st.Delivered - st.Held - limit; n > 0 {
			lines = append(lines, fmt.Sprintf("%s: %d of %d pending messages of a subscriber exceed the new limit, and would be destroyed", box.dest, n, pending))
		}
	}
	return lines
}
