package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/broker/policy"
)

// defaultEntries maps the path of each default entry to the path of an ordinary entry, whose keys
// it shares. A default entry applies if no other entry matches.
var defaultEntries = map[string]string{
	pathDefaultPolicy:     pathPolicy,
	pathDefaultRedelivery: pathRedelivery,
	pathDefaultPermission: pathPermission,
}

// maxPolicies limits the number of entries, because each takes memory and time in every reload.
const maxPolicies = 10_000

// entryLines lists the patterns of the entries that were read, with the lines of their elements.
type entryLines struct {
	policies, redeliveries []Destination
	defaultPolicy          int
}

// entryDefaults returns the policy of a policyEntry that sets no attributes.
func entryDefaults() (p policy.Policy) {
	setDefaults(&target{policy: &p, said: map[string]int{}}, "policy.")
	return p
}

// policyEntry reads a policy. A policy with several patterns is stored once for each pattern.
func (l *loader) policyEntry(e *element, path string) {
	isDefault := l.isDefault
	entry := policy.Entry{Policy: entryDefaults(), At: l.report.At(e.line), Said: map[string]string{}}
	l.target.policy, l.target.chain, l.target.said = &entry.Policy, policy.Interceptor{}, map[string]int{}
	defer func() { l.target.policy = nil }()
	l.attributesAndChildren(l.withoutReplaced(e), path)
	l.checkDependencies(e, &entry.Policy)
	entry.Interceptor = l.target.chain
	l.locateAttributes(entry.Said)
	set := &l.target.cfg.Messaging.Policies
	if isDefault {
		l.warnOfDefaultPattern(e)
		set.Default, l.entries.defaultPolicy = &entry, e.line
		return
	}
	for _, d := range l.matching(e) {
		entry.Kind, entry.Pattern, d.Line = messageKinds[d.Kind], d.Name, e.line
		set.Entries, l.entries.policies = append(set.Entries, entry), append(l.entries.policies, d)
	}
	if len(set.Entries) > maxPolicies {
		l.finding(e, Refused, fmt.Sprintf("more than %d policies", maxPolicies))
	}
}

// locateAttributes adds the locations of the attributes that the current entry sets to said.
func (l *loader) locateAttributes(said map[string]string) {
	for name, line := range l.target.said {
		said[name] = l.report.At(line)
	}
}

// withoutReplaced returns a policyEntry without the strategies that a later element of the same name
// replaces. Their attributes must not carry over to that element.
func (l *loader) withoutReplaced(e *element) *element {
	last := map[string]*element{}
	for _, c := range e.children {
		last[c.name] = c
	}
	out := *e
	out.children = nil
	for _, c := range e.children {
		if strings.HasSuffix(c.name, "Strategy") && last[c.name] != c {
			l.finding(c, Ignored, "the element on "+l.report.line(last[c.name].line)+" replaces it, as in ActiveMQ")
			continue
		}
		out.children = append(out.children, c)
	}
	return &out
}

// checkDependencies reports policy attributes that have no effect without another attribute.
func (l *loader) checkDependencies(e *element, p *policy.Policy) {
	said := l.target.said
	if line, ok := said["consumersBeforeDispatchStarts"]; ok && p.ConsumersBeforeDispatch > 0 && p.TimeBeforeDispatch == 0 {
		p.TimeBeforeDispatch, said["timeBeforeDispatchStarts"] = time.Second, line // as ActiveMQ does
	}
	if p.Eviction == policy.EvictUniqueProperty && p.EvictionProperty == "" {
		l.report.add(Finding{Line: said["messageEvictionStrategy"], What: "<" + evictUnique + ">", Verdict: Refused, Reason: "the propertyName attribute is missing"})
	}
	_, evicts := said["messageEvictionStrategy"]
	for _, w := range []struct {
		attr   string
		idle   bool
		reason string
	}{
		{"gcInactiveDestinations", p.GCInactive && l.target.cfg.Messaging.PurgePeriod == 0, "no destination is deleted without schedulePeriodForDestinationPurge on <broker>"},
		{"overflow", p.Overflow != policy.OverflowReject && p.QueueMessages == 0 && p.QueueBytes == 0, "a queue is never full without maxQueueMessages or maxQueueBytes"},
		{"messageEvictionStrategy", evicts && p.PendingLimit < 0 && p.PendingRate == 0, "no message is evicted without a pendingMessageLimitStrategy"},
	} {
		if w.idle {
			l.report.add(Finding{Line: said[w.attr], What: e.name + " " + w.attr, Warning: true, Reason: w.reason})
		}
	}
}

// pathRetained is a recovery policy that adds retained messages to the policy inside it.
const pathRetained = pathRecovery + "/retainedMessageSubscriptionRecoveryPolicy"

// wrappedRecovery reads the policy inside pathRetained as if it were not wrapped.
func (l *loader) wrappedRecovery(e *element, _ string) {
	l.normalizeCase(e, pathRecovery)
	l.childrenOf(e, pathRecovery)
}

// limitBackOff adjusts MaxDelay to match ActiveMQ. In ActiveMQ, maximumRedeliveryDelay limits only
// the exponential back-off, and never lowers a delay below redeliveryDelay.
func limitBackOff(r *policy.Redelivery) {
	switch {
	case r.MaxDelay == 0 || r.MaxDelay >= r.Next:
	case r.BackOff > 1:
		r.MaxDelay = r.Next
	default:
		r.MaxDelay = 0
	}
}

// redeliveryPolicy reads one entry of the redeliveryPlugin. An omitted attribute gets the default of
// redeliveryPolicy, not the value of the destination policy.
func (l *loader) redeliveryPolicy(e *element, path string) {
	isDefault := l.isDefault
	r := policy.Redelivery{At: l.report.At(e.line), Said: map[string]string{}}
	l.target.redelivery, l.target.said = &r, map[string]int{}
	defer func() { l.target.redelivery = nil }()
	setDefaults(&l.target, "redelivery.")
	l.attributesAndChildren(e, path)
	if !l.target.exponential {
		r.BackOff = 1
		if line, ok := l.target.said["backOffMultiplier"]; ok {
			l.report.add(Finding{Line: line, What: "redeliveryPolicy backOffMultiplier", Warning: true,
				Reason: `without useExponentialBackOff="true" the delay does not grow`})
			delete(l.target.said, "backOffMultiplier")
		}
	}
	limitBackOff(&r)
	for _, name := range policy.RedeliveryNames() {
		r.Said[name] = r.At + ", default of redeliveryPolicy"
	}
	l.locateAttributes(r.Said)
	set := &l.target.cfg.Messaging.Policies
	if isDefault {
		l.warnOfDefaultPattern(e)
		set.DefaultRedelivery = &r
		return
	}
	for _, d := range l.matching(e) {
		r.Kind, r.Pattern, d.Line = messageKinds[d.Kind], d.Name, e.line
		set.Redelivery, l.entries.redeliveries = append(set.Redelivery, r), append(l.entries.redeliveries, d)
	}
	if len(set.Redelivery) > maxPolicies {
		l.finding(e, Refused, fmt.Sprintf("more than %d policies", maxPolicies))
	}
}

// hasNarrowPattern reports whether a map entry names only some queues or topics.
func (l *loader) hasNarrowPattern(e *element) bool {
	return slices.ContainsFunc([]Kind{Queue, Topic}, func(kind Kind) bool {
		pattern, err := l.expand(e.attr(string(kind)))
		return err != nil || strings.Trim(pattern, "> ") != ""
	})
}

func (l *loader) warnOfDefaultPattern(e *element) {
	if l.hasNarrowPattern(e) {
		l.report.add(Finding{Line: e.line, What: "defaultEntry", Warning: true, Reason: "as in ActiveMQ, it ignores its pattern, and applies to every destination without an entry"})
	}
}

// matching returns the destinations that a map entry applies to: queue and topic patterns, or
// temporary destinations. An entry that names none applies to all queues and topics.
func (l *loader) matching(e *element) []Destination {
	var out []Destination
	for _, a := range e.attrs {
		if a.name != "destination" && !slices.Contains(destinationAttributes, a.name) {
			continue
		}
		text, err := l.expand(a.value)
		switch Kind(a.name) {
		case Queue, Topic:
			list := parseList(text)
			if err == nil && len(list) == 0 {
				err = fmt.Errorf("%s=%q names no destination, so the entry would apply to all destinations", a.name, a.value)
			}
			for _, p := range list {
				if err == nil {
					l.optionsOfDestination(a.line, p)
					p, err = bareName(p, Kind(a.name))
				}
				if err == nil {
					err = checkPattern(p)
				}
				out = append(out, Destination{Kind: Kind(a.name), Name: p, Line: a.line})
			}
		case TempQueue, TempTopic:
			var on bool
			if err == nil {
				on, err = parseBool(text)
			}
			if on {
				out = append(out, Destination{Kind: Kind(a.name), Name: ">", Line: a.line})
			}
		case "destination":
			bean := l.referredBean(a.value)
			if bean == nil {
				return nil // loader.reference has refused the attribute
			}
			var named []Destination
			named, err = l.entryDestinations(&element{children: []*element{bean}})
			out = append(out, named...)
		}
		if err != nil {
			l.finding(e, Refused, err.Error())
			return nil
		}
	}
	for _, c := range e.children {
		if c.name != "destination" {
			continue
		}
		named, err := l.entryDestinations(c)
		if err != nil {
			l.finding(c, Refused, err.Error())
			return nil
		}
		out = append(out, named...)
	}
	if out == nil && e.attr("tempQueue") == "" && e.attr("tempTopic") == "" {
		out = []Destination{{Kind: Queue, Name: ">", Line: e.line}, {Kind: Topic, Name: ">", Line: e.line}}
	}
	return out
}

// entryDestinations reads the <destination> element of an entry, which is equivalent to the queue
// and topic attributes.
func (l *loader) entryDestinations(e *element) ([]Destination, error) {
	var out []Destination
	for _, c := range e.children {
		kind := Kind(c.name)
		if kind != Queue && kind != Topic {
			return nil, fmt.Errorf("<%s> is neither queue nor topic", clip(c.name))
		}
		l.checkAssignments(c, pathDestinations+"/"+c.name)
		if l.needsUnread(c.attr("physicalName")) {
			return nil, errors.New(l.props.doubt())
		}
		list, err := l.expand(c.attr("physicalName"))
		if err != nil {
			return nil, err
		}
		for pattern := range strings.SplitSeq(list, ",") {
			l.optionsOfDestination(c.line, pattern)
			name, err := bareName(pattern, kind)
			if err == nil {
				err = checkPattern(name)
			}
			if err != nil {
				return nil, err
			}
			out = append(out, Destination{Kind: kind, Name: name, Line: c.line})
		}
	}
	if out == nil {
		return nil, errors.New("the element is empty, so the entry would apply to all destinations: expected <queue physicalName=\"…\"/>")
	}
	return out, nil
}

// policies completes the entries, and reports those that never apply or whose patterns are probably mistakes.
func (l *loader) policies() {
	replaceInterceptors(l.target.cfg.Messaging.Policies.Entries)
	all := &l.entries
	l.checkPatterns("policyEntry", all.policies)
	l.checkPatterns("redeliveryPolicy", all.redeliveries)
	if all.defaultPolicy > 0 && has(all.policies, Queue, ">") && has(all.policies, Topic, ">") {
		l.report.add(Finding{Line: all.defaultPolicy, What: "<defaultEntry>", Warning: true,
			Reason: `there are entries with queue=">" and topic=">", so the default entry applies only to temporary destinations`})
	}
}

// checkPatterns checks the patterns of one map.
func (l *loader) checkPatterns(element string, ds []Destination) {
	later := map[Destination]int{} // lines, by kind and pattern
	for i := len(ds) - 1; i >= 0; i-- {
		d := ds[i]
		f := Finding{Line: d.Line, What: fmt.Sprintf("<%s %s=%q>", element, d.Kind, clip(d.Name)), Warning: true}
		d.Line = 0
		line, shadowed := later[d]
		reason, matches := patternWarning(d.Name)
		switch {
		case shadowed:
			f.Verdict, f.Reason = Ignored, fmt.Sprintf("the later entry on %s has the same pattern and replaces this entry", l.report.line(line))
		case !matches:
			f.Verdict, f.Reason = Ignored, reason
		case reason != "":
			f.Reason = reason
		default:
			later[d] = f.Line
			continue
		}
		l.report.add(f)
	}
}

func has(ds []Destination, k Kind, pattern string) bool {
	for _, d := range ds {
		if d.Kind == k && d.Name == pattern {
			return true
		}
	}
	return false
}
