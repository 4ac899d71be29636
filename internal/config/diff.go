package config

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// An Effect says when a changed setting takes effect after a reload.
type Effect string

// The effects.
const (
	Immediately     Effect = "immediately"
	NewConsumers    Effect = "new consumers"    // existing consumers keep the old value
	NewDestinations Effect = "new destinations" // for the master; on a slave, the value applies to all destinations
	Restart         Effect = "restart"          // a reload cannot apply the change
)

// policyEffects lists the attributes of a policyEntry that do not take effect immediately.
var policyEffects = map[string]Effect{
	"queuePrefetch": NewConsumers, "topicPrefetch": NewConsumers, "durableTopicPrefetch": NewConsumers, "queueBrowserPrefetch": NewConsumers,
	"alwaysRetroactive": NewConsumers, "prioritizedMessages": NewDestinations,
}

// PolicyEffect returns when a changed attribute of a destination's policy takes effect.
func PolicyEffect(attribute string) Effect { return cmp.Or(policyEffects[attribute], Immediately) }

// An Action is the kind of a Change.
type Action string

// The actions.
const (
	Added   Action = "added"
	Removed Action = "removed"
	Changed Action = "changed"
)

// A Change is one difference between two configurations. It contains no secret.
type Change struct {
	Action   Action
	Element  string // such as `policyEntry queue="orders"`; empty for a setting that exists once
	Setting  string // empty if the change adds or removes Element
	Old, New string // "…" for a secret
	Effect   Effect
}

// Diff returns the changes from old to next, which Load has returned. It compares effective values,
// so the order of attributes, comments and units make no difference. An added element is followed
// by its settings that differ from the defaults. Diff leaves out users and permissions, which a
// node reloads by itself.
func Diff(old, next *Config) []Change {
	before, after := old.groups(), next.groups()
	plaintexts := slices.Concat(old.Report().written.plaintexts, next.Report().written.plaintexts)
	show := func(text string) string {
		for _, secret := range plaintexts {
			text = strings.ReplaceAll(text, secret, hidden)
		}
		return redactURIs(text, mayBeSecret)
	}
	var changes []Change
	for _, id := range unionOfKeys(before, after) {
		a, had := before[id]
		b, has := after[id]
		add := func(action Action, name string, from, to value) {
			if from.secret || to.secret {
				from.text, to.text = from.masked(), to.masked()
			}
			changes = append(changes, Change{action, show(a.element), name, show(from.text), show(to.text), a.effectOf(name)})
		}
		switch {
		case !has:
			add(Removed, "", value{}, value{})
			continue
		case !had:
			a = settingGroup{element: b.element, part: b.part, effect: b.effect, defaults: b.defaults}
			add(Added, "", value{}, value{})
		}
		for _, name := range unionOfKeys(a.values, b.values) {
			switch from, to := a.get(name), b.get(name); {
			case !had:
				add(Added, name, value{}, to)
			case from.text != to.text:
				add(Changed, name, from, to)
			}
		}
	}
	return changes
}

func unionOfKeys[V any](a, b map[string]V) []string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(names)
	return slices.Compact(names)
}

// Fingerprints returns a short hash for each part of the configuration that should be the same on
// all nodes of a cluster. The hashes leave out secrets, settings that belong to one node, and
// settings that have their defaults, so a version that adds a setting computes the same hashes.
func (c *Config) Fingerprints() map[string]string {
	texts := map[string][]byte{}
	for _, part := range sharedParts {
		texts[part] = nil
	}
	groups := c.groups()
	for _, id := range slices.Sorted(maps.Keys(groups)) {
		g := groups[id]
		if g.part == "" {
			continue
		}
		text := texts[g.part]
		if g.element != "" {
			text = fmt.Appendf(text, "%q\n", g.element)
		}
		for _, name := range slices.Sorted(maps.Keys(g.values)) {
			if v := g.values[name]; !v.secret && !perNode(name) {
				text = fmt.Appendf(text, "%s=%q\n", name, v.text)
			}
		}
		texts[g.part] = text
	}
	hashes := map[string]string{}
	for part, text := range texts {
		sum := sha256.Sum256(text)
		hashes[part] = hex.EncodeToString(sum[:6])
	}
	return hashes
}

// perNode reports whether a setting of a shared part may differ between the nodes.
func perNode(name string) bool {
	return name == "bind" || name == "proxyProtocolFrom" || name == "optional" || strings.HasPrefix(name, "stores.")
}
