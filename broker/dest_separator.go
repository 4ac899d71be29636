package broker

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/wildcard"
	"github.com/quorate/quorate/message"
)

// dotted replaces Virtual.PathSeparators in a destination's name with dots, as ActiveMQ's
// destinationPathSeparatorPlugin does. Every request of a client converts its destination before
// the permission check.
func (r *master) dotted(d message.Destination) message.Destination {
	separators := r.cfg.Virtual.PathSeparators
	if separators == "" || d.Kind.IsTemp() || !strings.ContainsAny(d.Name, separators) {
		return d
	}
	all, err := d.Split()
	if err != nil {
		return d // the request reports the error
	}
	for i, one := range all {
		if !one.Kind.IsTemp() && strings.ContainsAny(one.Name, separators) && !r.registry.stores(one) {
			all[i].Name = joinWithDots(one.Name, separators)
		}
	}
	return message.Join(all)
}

func joinWithDots(name, separators string) string {
	var parts []string
	for part := range strings.FieldsFuncSeq(name, func(c rune) bool { return strings.ContainsRune(separators, c) }) {
		if part = strings.TrimSpace(part); part != "" {
			parts = append(parts, part)
		}
	}
	return strings.Join(parts, ".")
}

// dottedMessage returns m with a converted destination. m itself does not change.
func (r *master) dottedMessage(m *message.Message) *message.Message {
	d := r.dotted(m.Destination)
	if d == m.Destination {
		return m
	}
	c := *m
	c.Destination = d
	return &c
}

// stores reports whether a queue or a durable subscription exists under exactly this name. A stored
// name with path separators dates from a time without the path separator plug-in. dotted does not
// convert such a name, so that its messages stay reachable.
func (d *registry) stores(to message.Destination) bool {
	d.mu.RLock()
	defer d.mu.RUnlock()
	if to.Kind == message.Queue {
		return d.queues[to.Name] != nil
	}
	if !wildcard.IsPattern(to.Name) {
		return !d.durables[to.Name].empty()
	}
	for _, box := range d.subs {
		if slices.Contains(strings.Split(box.durable.Topic, ","), to.Name) {
			return true
		}
	}
	return false
}
