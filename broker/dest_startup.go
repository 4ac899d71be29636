package broker

import (
	"github.com/quorate/quorate/message"
)

// createConfigured creates the destinations of Config.Destinations.
func (r *master) createConfigured() {
	defer close(r.registry.declared)
	r.createDestinations(r.cfg.Destinations)
}

// createDestinations creates configured destinations, and logs the failures.
func (r *master) createDestinations(all []message.Destination) {
	const op = "create destination"
	for _, d := range all {
		d = r.dotted(d)
		err := checkName(op, d)
		switch {
		case err != nil:
		case d.Kind == message.Topic:
			err = r.declareTopic(op, d)
		case d.Kind == message.Queue:
			_, err = r.queue(r.ctx, op, d)
		default:
			err = errorf(KindInvalidDestination, op, "%s: only a connection can create a temporary destination", d)
		}
		if r.ctx.Err() != nil {
			return
		}
		if err != nil {
			r.uncreated.Store(d, true)
			r.logFailure(err, "Cannot create a configured destination", "destination", d.String())
		}
	}
}

// createDLQOp is the operation that creates a dead letter queue. No limit applies to it.
const createDLQOp = "create dead letter queue"

// A quota counts the destinations that match a policy with MaxDestinations.
type quota struct {
	entry          *Entry
	queues, topics int
}

// quotas returns a quota for each policy that has MaxDestinations.
func (ps *Policies) quotas() []quota {
	var all []quota
	add := func(e *Entry) {
		if e != nil && e.Policy.MaxDestinations > 0 {
			all = append(all, quota{entry: e})
		}
	}
	add(ps.Default)
	for i := range ps.Entries {
		add(&ps.Entries[i])
	}
	return all
}

// count updates the quotas for a destination that was added (n is 1) or removed (n is -1). The lock
// is held.
func (d *registry) count(to message.Destination, n int) {
	for i := range d.quotas {
		switch q := &d.quotas[i]; {
		case !q.entry.matches(to) || isAdvisory(to):
		case to.Kind.IsTopic():
			q.topics += n
		default:
			q.queues += n
		}
	}
}

// mayAdd refuses a destination that would exceed MaxDestinations of its policy. The registry's lock
// is held.
func (r *master) mayAdd(op string, d message.Destination) error {
	if len(r.registry.quotas) == 0 || op == createDLQOp || isAdvisory(d) {
		return nil
	}
	e := r.rules().Policies.entry(d)
	for _, q := range r.registry.quotas {
		n := q.queues
		if d.Kind.IsTopic() {
			n = q.topics
		}
		if q.entry == e && n >= e.Policy.MaxDestinations {
			return errorf(KindResourceLimit, op, "cannot create %s: maxDestinations of the policy for %q is %d, and %d exist",
				d, e.pattern(), e.Policy.MaxDestinations, n)
		}
	}
	return nil
}

// pattern returns the pattern of an entry. The default entry matches everything.
func (e *Entry) pattern() string {
	if e.Pattern == "" {
		return ">"
	}
	return e.Pattern
}

func (e *Entry) matches(d message.Destination) bool {
	return (e.Kind == 0 || e.Kind == d.Kind) && Match(e.pattern(), d.Name)
}
