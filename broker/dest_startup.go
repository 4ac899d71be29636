package broker

import (
	"github.com/quorate/quorate/message"
)

// makeDestinations makes those that are to be there from the start.
func (r *master) createConfigured() {
	const op = "create destination"
	defer close(r.registry.declared)
	for _, d := range r.cfg.Destinations {
		d = r.dotted(d)
		err := checkName(op, d)
		switch {
		case err != nil:
		case d.Kind == message.Topic:
			err = r.declareTopic(op, d)
		case d.Kind == message.Queue:
			_, err = r.queue(r.ctx, op, d)
		default:
			err = errorf(KindInvalidDestination, op, "%s: a temporary destination begins with its connection", d)
		}
		if r.ctx.Err() != nil {
			return
		}
		if err != nil {
			r.logFailure(err, "cannot make a configured destination", "destination", d.String())
		}
	}
}

// graveOp is what makes a dead letter queue: no limit keeps it from being made.
const createDLQOp = "create dead letter queue"

// A quota counts the destinations that match a policy which bounds their number.
type quota struct {
	entry          *Entry
	queues, topics int
}

// quotas are those of all policies.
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

// count notes that a queue or a topic has come (1) or gone (-1). The lock is held.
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

// mayAdd refuses a destination that is one too many for its policy. The
// directory's lock is held.
func (r *master) mayAdd(op string, d message.Destination) error {
	if len(r.registry.quotas) == 0 || op == createDLQOp || isAdvisory(d) {
		return nil
	}
	e := r.cfg.Policies.entry(d)
	for _, q := range r.registry.quotas {
		n := q.queues
		if d.Kind.IsTopic() {
			n = q.topics
		}
		if q.entry == e && n >= e.Policy.MaxDestinations {
			return errorf(KindResourceLimit, op, "%s would be one too many: maxDestinations of the policy for %q is %d, and there are %d",
				d, e.pattern(), e.Policy.MaxDestinations, n)
		}
	}
	return nil
}

// pattern gives what an entry is for; the default one is for everything.
func (e *Entry) pattern() string {
	if e.Pattern == "" {
		return ">"
	}
	return e.Pattern
}

func (e *Entry) matches(d message.Destination) bool {
	return (e.Kind == 0 || e.Kind == d.Kind) && Match(e.pattern(), d.Name)
}
