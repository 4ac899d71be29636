package master

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/message"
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
	next, err := ms.reloader.nextRules(rules)
	if err != nil {
		return err
	}
	ms.registry.mu.RLock()
	defer ms.registry.mu.RUnlock()
	return ms.reloader.checkRules(next)
}

// Reload replaces the policies, the virtual destinations and the rates until Stop, and creates the
// destinations that rules adds or whose creation has failed. It closes no connection and deletes no
// destination. If it returns an error, nothing has changed. DESIGN.md describes when each setting
// takes effect. An error of KindInUse names the consumers that prevent a change of the virtual topics.
func (b *Broker) Reload(rules Rules) error {
	ms := b.current()
	if ms == nil {
		return broker.NotServing()
	}
	ms.reloader.mu.Lock()
	defer ms.reloader.mu.Unlock()
	old, stored := ms.rules(), ms.storesNonPersistent()
	next, err := ms.reloader.nextRules(rules)
	if err != nil {
		return err
	}
	ms.reloader.startInactivityTimers(next)
	demand := ms.advisor.virtualConsumersOf(old)
	next.declared = make(chan struct{})
	if err := ms.reloader.install(next); err != nil {
		return err
	}
	ms.registry.createDestinations(slices.DeleteFunc(slices.Clone(rules.Destinations), func(d message.Destination) bool {
		_, failed := ms.registry.uncreated.LoadAndDelete(ms.dotted(d))
		return !failed && slices.Contains(old.Destinations, d)
	}))
	close(next.declared)
	ms.advisor.announceVirtualChanges(append(demand, ms.advisor.virtualConsumersOf(old)...), ms.advisor.virtualConsumersOf(next))
	boxes := ms.registry.boxes()
	ms.reloader.reconfigureShards(boxes, old)
	for _, t := range ms.registry.allTopics() {
		t.policy() // releases the old rules
	}
	ms.retained.selectors.trackConsumers(boxes)
	select {
	case ms.reloader.done <- struct{}{}:
	default:
	}
	if !stored && ms.storesNonPersistent() && ms.cfg.MasterID != 0 { // an edge gets the setting with the pong that renews its lease
		_ = timing.Sleep(ms.ctx, relaywire.EdgeLease) // the next master starts with the new rules
	}
	return nil
}

// A reloader replaces the rules of a running master.
type reloader struct {
	master *master
	mu     sync.Mutex    // held during Broker.Reload
	done   chan struct{} // wakes the slowMonitor after a reload
}

func (rl *reloader) init(ms *master) { rl.master, rl.done = ms, make(chan struct{}, 1) }

func (rl *reloader) nextRules(rules Rules) (*ruleSet, error) {
	ms := rl.master
	if rules.Virtual.PathSeparators != ms.cfg.Virtual.PathSeparators {
		return nil, errors.New("the path separator cannot change while this node is the master")
	}
	if rules.Virtual.Topics == nil {
		rules.Virtual.Topics = []policy.VirtualTopic{policy.DefaultVirtualTopic()}
	}
	return newRuleSet(ms, rules, ms.rules().serial+1)
}

// checkRules returns an error if existing mailboxes or consumers cannot follow next. The registry's lock is held.
func (rl *reloader) checkRules(next *ruleSet) error {
	return cmp.Or(rl.checkPriorities(next), rl.master.registry.checkConsumers(next.virtualTopics()))
}

// checkPriorities returns a *PriorityError if next switches the priorities of a registered mailbox.
// The registry's lock is held.
func (rl *reloader) checkPriorities(next *ruleSet) error {
	ms := rl.master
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
func (rl *reloader) startInactivityTimers(next *ruleSet) {
	if !next.Policies.Any(func(p *policy.Policy) bool { return p.GCInactive }) {
		return
	}
	for _, b := range rl.master.registry.boxes() {
		if b.durable == nil && !b.policy().GCInactive {
			b.lastUse.use(rl.master.now())
		}
	}
}

// install puts next into effect, together with the state that the registry derives from it.
func (rl *reloader) install(next *ruleSet) error {
	reg := &rl.master.registry
	reg.mu.Lock()
	defer reg.mu.Unlock()
	if err := rl.checkRules(next); err != nil {
		return err
	}
	old := rl.master.ruleSet.Swap(next)
	reg.invalidateRoutes(message.Destination{})
	if reg.quotas = quotasOf(&next.Policies); len(reg.quotas) > 0 {
		for _, b := range reg.queues {
			reg.count(b.dest, 1)
		}
		for _, t := range reg.topics {
			reg.count(t.dest, 1)
		}
	}
	if old.recovers || next.recovers {
		for _, t := range reg.topics {
			t.resizeRetroactive()
		}
	}
	return nil
}

// reconfigureShards applies the current policies to the mailboxes of each shard, and waits for the
// shards. boxes are the registered mailboxes, and old is the previous ruleSet.
func (rl *reloader) reconfigureShards(boxes []*mailbox, old *ruleSet) {
	ms := rl.master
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
		box.reviewReplay()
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
	if l.sub.spec.Priority == math.MaxInt8 && l.sub.conn.Migrates() { // an import takes back the messages that an XA branch has consumed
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

// announceVirtualChanges publishes the advisories that turn the virtual consumers in before into
// those in after.
func (a *advisor) announceVirtualChanges(before, after []Event) {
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
