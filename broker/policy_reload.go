package broker

import (
	"errors"
	"fmt"
	"slices"

	"github.com/quorate/quorate/message"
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
	r := b.current()
	if r == nil {
		return notServing()
	}
	next, err := r.nextRules(rules)
	if err != nil {
		return err
	}
	r.registry.mu.RLock()
	defer r.registry.mu.RUnlock()
	return r.checkPriorities(next)
}

// Reload replaces the policies and the virtual destinations until Stop, and creates the
// destinations that rules adds or whose creation has failed. It closes no connection and deletes no
// destination. If it returns an error, nothing has changed. DESIGN.md describes when each setting
// takes effect.
func (b *Broker) Reload(rules Rules) error {
	r := b.current()
	if r == nil {
		return notServing()
	}
	r.reloading.Lock()
	defer r.reloading.Unlock()
	old := r.rules()
	next, err := r.nextRules(rules)
	if err != nil {
		return err
	}
	r.startInactivityTimers(next)
	demand := r.virtualConsumersOf(old)
	next.declared = make(chan struct{})
	if err := r.install(next); err != nil {
		return err
	}
	r.createDestinations(slices.DeleteFunc(slices.Clone(rules.Destinations), func(d message.Destination) bool {
		_, failed := r.uncreated.LoadAndDelete(r.dotted(d))
		return !failed && slices.Contains(old.Destinations, d)
	}))
	close(next.declared)
	r.adviseVirtualChanges(append(demand, r.virtualConsumersOf(old)...), r.virtualConsumersOf(next))
	boxes := r.registry.boxes()
	r.reconfigureShards(boxes, old)
	for _, t := range r.registry.allTopics() {
		t.policy() // releases the old rules
	}
	r.retained.selectors.trackConsumers(boxes)
	select {
	case r.reloaded <- struct{}{}:
	default:
	}
	return nil
}

func (r *master) nextRules(rules Rules) (*ruleSet, error) {
	if rules.Virtual.PathSeparators != r.cfg.Virtual.PathSeparators {
		return nil, errors.New("the path separator cannot change while this node is the master")
	}
	if rules.Virtual.Topics == nil {
		rules.Virtual.Topics = []VirtualTopic{DefaultVirtualTopic()}
	}
	return newRuleSet(r, rules, r.rules().serial+1)
}

// checkPriorities returns a *PriorityError if next switches the priorities of a registered mailbox.
// The registry's lock is held.
func (r *master) checkPriorities(next *ruleSet) error {
	prioritized := func(p *Policy) bool { return p.Prioritized }
	if !next.Policies.any(prioritized) && !r.rules().Policies.any(prioritized) {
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
	for _, b := range r.registry.queues {
		check(b)
	}
	for _, b := range r.registry.subs {
		check(b)
	}
	if e.Count > 0 {
		return &e
	}
	return nil
}

// startInactivityTimers records a use of the queues for which next enables GCInactive. Sends record
// no use without that setting, so a busy queue would otherwise look inactive.
func (r *master) startInactivityTimers(next *ruleSet) {
	if !next.Policies.any(func(p *Policy) bool { return p.GCInactive }) {
		return
	}
	for _, b := range r.registry.boxes() {
		if b.durable == nil && !b.policy().GCInactive {
			b.lastUse.use(r.now())
		}
	}
}

// install puts next into effect, together with the state that the registry derives from it.
func (r *master) install(next *ruleSet) error {
	reg := &r.registry
	reg.mu.Lock()
	defer reg.mu.Unlock()
	if err := r.checkPriorities(next); err != nil {
		return err
	}
	old := r.ruleSet.Swap(next)
	reg.generation.Add(1)
	if reg.quotas = next.Policies.quotas(); len(reg.quotas) > 0 {
		for _, b := range reg.queues {
			reg.count(b.dest, 1)
		}
		for _, t := range reg.topics {
			reg.count(t.dest, 1)
		}
	}
	if old.Policies.recovers() || next.Policies.recovers() {
		for _, t := range reg.topics {
			t.resizeRetroactive()
		}
	}
	return nil
}

// reconfigureShards applies the current policies to the mailboxes of each shard, and waits for the
// shards. boxes are the registered mailboxes, and old is the previous ruleSet.
func (r *master) reconfigureShards(boxes []*mailbox, old *ruleSet) {
	bounded := map[*shard][]*mailbox{}
	for _, b := range boxes {
		if b.policy().Overflow == OverflowDropOldest {
			bounded[b.shard] = append(bounded[b.shard], b)
		}
		b.gate.open() // a blocked sender checks the new limit
	}
	rescan := old.Policies.any(func(p *Policy) bool { return p.ExpirePeriod <= 0 })
	done := make(chan struct{}, len(r.shards))
	for _, s := range r.shards {
		s.inbox.post(event{kind: evFunc, call: func() {
			s.reconfigure(bounded[s], rescan)
			done <- struct{}{}
		}})
	}
	for range r.shards {
		select {
		case <-done:
		case <-r.ctx.Done():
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
	if p.UseConsumerPriority {
		priority = l.sub.spec.Priority
	}
	return l.sub.spec.Exclusive || p.AllExclusive, priority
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
	if err := c.r.retained.state.sync("reload"); err != nil && c.r.ctx.Err() == nil {
		c.r.logFailure(err, "Cannot store the selectors of the connected consumers; retrying")
	}
}

// adviseVirtualChanges publishes the advisories that turn the virtual consumers in before into
// those in after.
func (r *master) adviseVirtualChanges(before, after []Event) {
	a := &r.advisor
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
