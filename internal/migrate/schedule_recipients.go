package migrate

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/selector"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// A hold describes a recipient that a moved job could miss, because the new broker routes a job only when it is due.
//
// One rule serves migrations, rollbacks and imports: a hold stops every job, unless there is proof that the job is
// safe or does not reach the recipient. The destination of a job is no proof, because routing rules can lead anywhere.
type hold struct {
	why   string                      // includes the remedy
	fedBy func(wire.Destination) bool // whether a destination may deliver to the recipient; nil means that all may
	safe  func(*job) bool             // whether the recipient cannot miss a job; nil if the recipient is missing
}

// heldBy returns why a job with the reach r must stay, or "". If no broker has reported the destinations, guess
// returns them, or nil.
func (r *reach) heldBy(holds []hold, j *job, guess func() []wire.Destination) string {
	reached := func() []wire.Destination { return r.destinations }
	if r.destinations == nil {
		reached = sync.OnceValue(guess)
	}
	for _, h := range holds {
		if (h.safe == nil || !h.safe(j)) && (h.fedBy == nil || reached() == nil || slices.ContainsFunc(reached(), h.fedBy)) {
			return h.why
		}
	}
	return ""
}

// stagedHolds returns the holds for a job that has left the old broker. The others may have no remedy any more.
func (m *mover) stagedHolds() []hold {
	return slices.DeleteFunc(slices.Clone(m.holds), func(h hold) bool { return h.safe != nil })
}

// whyHeld is heldBy for a listed job. It keeps the result for one pass, because every batch lists all jobs.
func (m *mover) whyHeld(ctx context.Context, j *job) string {
	if why, known := m.held[j.id]; known || m.held == nil { // jobs that share an id never move
		return why
	}
	r, err := m.reachOf(ctx, j.listed.OriginalDestination)
	if err != nil {
		m.held[j.id] = err.Error() // a lost connection also fails the next request
		return err.Error()
	}
	why := cmp.Or(r.heldBy(m.holds, j, m.guessReach(ctx, j)), r.heldBy(r.filters, j, nil))
	if why == "" {
		m.compareRules(ctx, j, r)
		why = r.problem
	}
	m.held[j.id] = why
	return why
}

// guessReach returns the argument of heldBy. Each job gets its own probe, because a filter can read any property.
func (m *mover) guessReach(ctx context.Context, j *job) func() []wire.Destination {
	return func() []wire.Destination {
		reached := m.probeJob(ctx, j)
		if reached == nil {
			m.warnOnce("neither broker shows the route of some scheduled messages, so they wait for unrelated recipients too: check that the user may write to their destinations at ActiveMQ, and that its store is not full")
		}
		return reached
	}
}

func isTopic(d wire.Destination) bool { return d.Kind == wire.TypeTopic }

// feeding returns hold.fedBy for the consumers of a destination.
func feeding(recipient wire.Destination) func(wire.Destination) bool {
	parts := partsOf(&recipient)
	return func(d wire.Destination) bool {
		return parts == nil || slices.ContainsFunc(parts, func(p wire.Destination) bool {
			return p.Kind == d.Kind && wildcard.Overlap(p.Name, d.Name) || !isTopic(p) && isTopic(d) && mayConsume(p.Name, d.Name)
		})
	}
}

// findHolds compares the old broker with the state of the new one at the start of a pass.
func (m *mover) findHolds(target *brokerState) {
	firstPass := m.held == nil
	m.holds, m.held = nil, map[string]string{}
	m.holdForMissing(target, firstPass)
	m.holdForHeaders(slices.Concat(m.plan.selectors, target.selectors), m.plan.allSubscriptions)
	if m.from.isQuorate() && !m.to.isQuorate() {
		for _, q := range slices.Sorted(slices.Values(m.plan.allQueues)) {
			m.holdForConsumers(q, target.selecting[activeMQName(q)])
		}
	}
}

// jobRemedy returns the advice for jobs that cannot move unchanged.
func (m *mover) jobRemedy() string {
	switch {
	case m.from == nil:
		return "if that recipient does not need the scheduled messages, pass --merge"
	case m.from.isQuorate():
		return deliverOrResend
	}
	return "let the old broker deliver them and run this again, or stop it and run quorate import"
}

const deliverOrResend = "let the old broker deliver them ('quorate job move' changes the time) and run this again, or resend them at the new broker and use 'quorate job remove'"

// holdForMissing adds a hold for each subscription and queue that the new broker lacks. No reach releases a job from
// a recipient that is expected to arrive in this run.
func (m *mover) holdForMissing(target *brokerState, firstPass bool) {
	add := func(place string, expected bool, fedBy func(wire.Destination) bool) {
		h := hold{why: "some may be for durable subscriptions or queues that are not at the new broker: move " + place + ", and run this again"}
		if h.fedBy = fedBy; expected {
			h.fedBy, m.holds = nil, nil // the earlier holds would only cause probes
		}
		m.holds = append(m.holds, h)
	}
	if m.plan.hidden {
		add("them as a user with all permissions, who can see them", false, isTopic)
	}
	for _, s := range m.plan.allSubscriptions {
		switch included := m.opt.includes(&wire.Destination{Kind: wire.TypeTopic, Name: s.Topic}); {
		case s.isBridge() && m.isRedirected(&s, target):
		case s.isBridge():
			add(s.place()+" (connect that bridge to the new broker, or delete its subscription)", false, isTopic)
		case s.isShared() && !m.to.isQuorate():
			add(s.place()+" (ActiveMQ has no shared subscriptions: let the old broker deliver the messages, or subscribe its consumers at ActiveMQ and delete it)", false, isTopic)
		case m.counterpart(&s) == nil, m.unsafe[[2]string{s.Client, s.Name}] != nil:
			add(s.place(), included, isTopic)
		case m.checkDefinition(&s) != nil:
			add(s.place()+" (the brokers have different definitions of it: delete the outdated one)", included, isTopic)
		}
	}
	for _, list := range m.plan.allQueues {
		for _, q := range members(message.Queue, list) {
			switch d := (wire.Destination{Kind: wire.TypeQueue, Name: q}); {
			case m.unsafe[[2]string{"", q}] != nil:
				add("queue://"+q, m.opt.includes(&d), isTopic)
			case target.hasQueue(q), target.hasQueue(activeMQName(q)) && !m.to.isQuorate():
			case isConsumerQueue(q):
				add("or create queue://"+q, m.opt.includes(&d), isTopic)
			default:
				add("or create queue://"+q, m.opt.includes(&d) && firstPass, feeding(d))
			}
		}
	}
}

// A selection is the selector of a consumer or subscription, with its destination.
type selection struct {
	from wire.Destination
	text string
}

// holdForHeaders adds a hold for each selector that reads a header which a move can change. It also checks the
// subscriptions of the new broker.
func (m *mover) holdForHeaders(all []selection, subscriptions []Subscription) {
	for _, s := range subscriptions {
		all = append(all, selection{wire.Destination{Kind: wire.TypeTopic, Name: s.Topic}, s.Selector})
	}
	for _, s := range all {
		m.holds = append(m.holds, m.headerHolds(s.text, destinationURI(&s.from), m.jobRemedy(), feeding(s.from))...)
	}
	remedy := m.jobRemedy()
	if m.from != nil { // an earlier hold applies if the old broker can deliver to the subscription
		remedy = "only the new broker has that subscription, so resend them there before they are due, and delete them at the old broker"
	}
	for _, s := range m.defined {
		m.holds = append(m.holds, m.headerHolds(s.Selector, s.place(), remedy, feeding(wire.Destination{Kind: wire.TypeTopic, Name: s.Topic}))...)
	}
}

// headerHolds returns the holds for one selector or filter.
func (m *mover) headerHolds(text, owner, remedy string, fedBy func(wire.Destination) bool) (all []hold) {
	parsed, err := selector.Parse(text)
	add := func(header string, fedBy func(wire.Destination) bool, kept func(*job) bool) {
		if slices.Contains(parsed.Identifiers(), header) || err != nil && strings.Contains(text, header) { // such as XPATH
			why := fmt.Sprintf("a move can change %s, which the selector %q of %s reads: %s", header, text, owner, remedy)
			all = append(all, hold{why, fedBy, kept})
		}
	}
	add("JMSType", nil, func(j *job) bool { return j.typeKnown })                   // the probe of guessReach lacks the type too
	add("JMSDeliveryMode", fedBy, func(j *job) bool { return j.listed.Persistent }) // only a store shows the mode
	add("JMSXUserID", fedBy, func(j *job) bool { return !j.namesUser() && m.opt.To.User+m.opt.To.Password == "" })
	return all
}

// namesUser reports whether the job may have a JMSXUserID, as a header or as a property. Its delivery after a move has neither.
func (j *job) namesUser() bool {
	return j.listed.UserID != "" || bytes.Contains(j.listed.Properties, []byte("JMSXUserID"))
}

// selectAll represents the selector of a consumer that has none.
const selectAll = "TRUE"

// holdForConsumers adds a hold for a queue that a selectorAware virtual topic of ActiveMQ could skip. ActiveMQ does not
// show its cache, so only its connected consumers count. One of them must select the job, or they must have all
// selectors by which Quorate would route it.
func (m *mover) holdForConsumers(q string, connected []string) {
	cached, aware := m.plan.cached[q]
	covered := !slices.ContainsFunc(cached, func(text string) bool { return !slices.Contains(connected, text) })
	var selectors []*selector.Selector
	for _, text := range connected {
		if s, err := selector.Parse(text); err == nil {
			selectors = append(selectors, s)
		}
	}
	m.holds = append(m.holds, hold{
		why: fmt.Sprintf("some match no consumer of queue://%s at ActiveMQ, so a selectorAware virtual topic would skip it (selectors at the old broker, or TRUE if this user may not read its consumer advisories: %s): "+
			"run this again while a consumer that selects them is connected there, delete the queue if it is obsolete, %s", q, cmp.Or(strings.Join(cached, "; "), "unknown"), deliverOrResend),
		fedBy: func(d wire.Destination) bool { return isTopic(d) && mayConsume(q, d.Name) },
		safe: func(j *job) bool {
			routedAlike := !aware || covered && !j.anySelector
			return routedAlike || slices.ContainsFunc(selectors, j.matches)
		},
	})
}

// matches reports whether a selector accepts the message that the moved job will deliver.
func (j *job) matches(s *selector.Selector) bool {
	w, err := j.message(time.Now())
	return err == nil && s.Match(func(name string) any {
		if name == propJob {
			return j.id
		} else if strings.HasPrefix(name, propScheduled) {
			return nil
		}
		return selectorValue(w, name)
	})
}

// checkJobSelectors returns a refusal if a subscription selects a job at Quorate, but would not at ActiveMQ.
func (m *mover) checkJobSelectors(ctx context.Context, jobs []*job) error {
	if !m.from.isQuorate() || m.to.isQuorate() {
		return nil
	}
	var all []*wire.MessageDispatch
	for _, j := range jobs {
		w, err := j.message(time.Now())
		if err != nil {
			return err
		}
		all = append(all, &wire.MessageDispatch{Message: w})
	}
	for _, s := range m.plan.allSubscriptions {
		f := newFilter(&s)
		if f.selector == nil || !slices.ContainsFunc(all, f.matches) {
			continue
		}
		selected := slices.DeleteFunc(slices.Clone(all), func(d *wire.MessageDispatch) bool { return !f.matches(d) })
		accepted, err := (&writer{conn: m.to}).trial(ctx, []filter{f}, selected)
		if err != nil {
			return fmt.Errorf("test the selector %q of the subscription %s at the new broker: %w", s.Selector, &s, err)
		}
		if slices.Contains(accepted[s.Selector], false) {
			return &peer.Refused{Message: fmt.Sprintf("the selector %q of the subscription %s would reject some at the new broker: let its application receive them at the old broker, and run this again", s.Selector, &s)}
		}
	}
	return nil
}

const selectorAdvice = "if a virtual topic is selectorAware, connect its consumers to the new broker before its producers, but after this run unless scheduled messages wait for them"

// isConsumerQueue reports whether a queue has the usual name for a consumer of some virtual topic.
func isConsumerQueue(name string) bool {
	return strings.HasPrefix(name, "Consumer.") || strings.Contains(name, ".VirtualTopic")
}

// mayConsume reports whether a queue may be the consumer queue of a virtual topic, with any prefix and postfix.
func mayConsume(queue, topic string) bool {
	for rest, more := queue, true; more; _, rest, more = strings.Cut(rest, ".") {
		if strings.HasPrefix(rest, topic) || wildcard.Overlap(rest, topic) {
			return true
		}
	}
	return false
}
