package node

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// knownDestinations returns the existing queues and topics, without temporary and advisory ones. A slave knows only
// the queues.
func (n *Node) knownDestinations() (all []message.Destination) {
	if b, err := n.masterBroker(); err == nil {
		for _, f := range b.Find(nil) {
			if d := f.Destination(); !d.Kind.IsTemp() && !strings.HasPrefix(d.Name, broker.AdvisoryPrefix) {
				all = append(all, d)
			}
		}
	} else if st := n.reload.store.Load(); st != nil {
		for _, q := range st.Queues() {
			if q.Subscription == nil && q.Binned == nil {
				all = append(all, message.Destination{Kind: message.Queue, Name: q.Name})
			}
		}
	}
	return all
}

// configuredDestinations returns the names and patterns that c creates or has a policy for.
func configuredDestinations(c *master.Config) []message.Destination {
	all := slices.Clone(c.Destinations)
	add := func(kind message.Kind, pattern string) {
		kinds := []message.Kind{kind}
		if kind == 0 {
			kinds = []message.Kind{message.Queue, message.Topic}
		}
		for _, k := range kinds {
			all = append(all, message.Destination{Kind: k, Name: cmp.Or(pattern, ">")})
		}
	}
	add(0, ">") // for the default entries and the plugins
	for i := range c.Policies.Entries {
		add(c.Policies.Entries[i].Kind, c.Policies.Entries[i].Pattern)
	}
	for _, r := range c.Policies.Redelivery {
		add(r.Kind, r.Pattern)
	}
	return all
}

// virtualDestinations returns the names and patterns that v forwards or copies.
func virtualDestinations(v *policy.Virtual) (all []message.Destination) {
	for _, t := range v.Topics {
		all = append(all, message.Destination{Kind: message.Topic, Name: t.Name})
	}
	for _, x := range v.Composites {
		all = append(all, x.Destination)
	}
	return all
}

// destinationChanges compares what old and next apply to the existing destinations, and to those that either one
// mentions. An entry inherits nothing, so a new entry also changes settings that it does not name.
func destinationChanges(old, next *master.Config, existing []message.Destination) (groups []console.DestinationChanges) {
	virtual := slices.Concat(virtualDestinations(&old.Virtual), virtualDestinations(&next.Virtual))
	all := slices.Concat(existing, virtual, configuredDestinations(old), configuredDestinations(next))
	slices.SortFunc(all, func(a, b message.Destination) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name))
	})
	before, after := old.Policies.Indexed(), next.Policies.Indexed()
	explained := map[[2]policy.Policy][]console.ConfigChange{} // most destinations share their policies
	positions := map[string]int{}                              // in groups, by the changes
	for _, d := range slices.Compact(all) {
		pair := [2]policy.Policy{before.For(d), after.For(d)}
		changes, known := explained[pair]
		if !known && pair[0] != pair[1] {
			changes = settingChanges(new(before.Explain(d)), new(after.Explain(d)))
			explained[pair] = changes
		}
		if !wildcard.IsPattern(d.Name) || slices.Contains(virtual, d) { // another pattern would get the routes of each name in it
			changes = slices.Concat(changes, routeChanges(&old.Virtual, &next.Virtual, d))
		}
		if len(changes) == 0 {
			continue
		}
		key := fmt.Sprint(changes)
		if _, listed := positions[key]; !listed {
			positions[key], groups = len(groups), append(groups, console.DestinationChanges{Changes: changes})
		}
		g := &groups[positions[key]]
		g.Names = append(g.Names, d.String())
	}
	return groups
}

func settingChanges(old, next *policy.Explanation) (changes []console.ConfigChange) {
	before := explainSettings(old)
	for i, s := range explainSettings(next) {
		if s.Value != before[i].Value {
			changes = append(changes, console.ConfigChange{Action: string(config.Changed), Setting: s.Name,
				Old: before[i].Value, New: s.Value, Effect: string(config.PolicyEffect(s.Name))})
		}
	}
	return changes
}

func routeChanges(old, next *policy.Virtual, d message.Destination) (changes []console.ConfigChange) {
	before, after := describeRoutes(old, d), describeRoutes(next, d)
	for _, route := range before {
		if !slices.Contains(after, route) {
			changes = append(changes, console.ConfigChange{Action: string(config.Removed), Setting: "route", Old: route, Effect: string(config.Immediately)})
		}
	}
	for _, route := range after {
		if !slices.Contains(before, route) {
			changes = append(changes, console.ConfigChange{Action: string(config.Added), Setting: "route", New: route, Effect: string(config.Immediately)})
		}
	}
	return changes
}

// describeRoutes leaves out the lines of the rules, because a rule that has only moved changes nothing.
func describeRoutes(v *policy.Virtual, d message.Destination) (routes []string) {
	for _, w := range v.Explain(d) {
		route := w.Verb + " " + w.Other
		if w.When != "" {
			route += " if " + w.When
		}
		routes = append(routes, route)
	}
	return routes
}
