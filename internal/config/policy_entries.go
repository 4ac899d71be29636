package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// defaultEntries maps the path of each default entry to the path of an ordinary entry, whose keys
// it shares. A default entry applies if no other entry matches.
var defaultEntries = map[string]string{
	pathDefaultPolicy:     pathPolicy,
	pathDefaultRedelivery: pathRedelivery,
	pathDefaultPermission: pathPermission,
}

// maxPolicies limits the number of entries, because each new destination is matched against all of
// them.
const maxPolicies = 10_000

// policyEntry reads a policy. A policy with several patterns is stored once for each pattern.
func (l *loader) policyEntry(e *element, path string) {
	isDefault := l.isDefault
	p := PolicyOf("", "")
	p.Line = e.line
	l.target.policy, l.target.chain = &p, HeaderInterceptor{}
	defer func() { l.target.policy = nil }()
	l.attributesAndChildren(l.withoutReplaced(e), path)
	l.checkDependencies(e, &p)
	m := &l.target.cfg.Messaging
	if isDefault {
		l.warnOfDefaultPattern(e)
		m.DefaultPolicy = &p
		m.setInterceptor(&p, l.target.chain)
		return
	}
	for _, d := range l.matching(e) {
		q := p
		q.Kind, q.Pattern = d.Kind, d.Name
		m.Policies = append(m.Policies, q)
		m.setInterceptor(&q, l.target.chain)
	}
	if len(m.Policies) > maxPolicies {
		l.finding(e, Refused, fmt.Sprintf("more than %d policies", maxPolicies))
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
func (l *loader) checkDependencies(e *element, p *Policy) {
	if line, ok := p.Said["consumersBeforeDispatchStarts"]; ok && p.ConsumersBeforeDispatch > 0 && p.TimeBeforeDispatch == 0 {
		p.TimeBeforeDispatch, p.Said["timeBeforeDispatchStarts"] = time.Second, line // as ActiveMQ does
	}
	if p.Eviction == evictUnique && p.EvictionProperty == "" {
		l.report.add(Finding{Line: p.Said["messageEvictionStrategy"], What: "<" + evictUnique + ">", Verdict: Refused, Reason: "the propertyName attribute is missing"})
	}
	_, evicts := p.Said["messageEvictionStrategy"]
	for _, w := range []struct {
		attr   string
		idle   bool
		reason string
	}{
		{"gcInactiveDestinations", p.GCInactive && l.target.cfg.Messaging.PurgePeriod == 0, "no destination is deleted without schedulePeriodForDestinationPurge on <broker>"},
		{"overflow", p.Overflow != "reject" && p.QueueMessages == 0 && p.QueueBytes == 0, "a queue is never full without maxQueueMessages or maxQueueBytes"},
		{"messageEvictionStrategy", evicts && p.PendingLimit < 0 && p.PendingRate == 0, "no message is evicted without a pendingMessageLimitStrategy"},
	} {
		if w.idle {
			l.report.add(Finding{Line: p.Said[w.attr], What: e.name + " " + w.attr, Warning: true, Reason: w.reason})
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
func (r *Redelivery) limitBackOff() {
	switch {
	case r.MaxDelay == 0 || r.MaxDelay >= r.Next:
	case r.BackOff > 1:
		r.MaxDelay = r.Next
	default:
		r.MaxDelay = 0
	}
}

// redeliveryPolicy reads one entry of the redeliveryPlugin.
func (l *loader) redeliveryPolicy(e *element, path string) {
	isDefault := l.isDefault
	r := Redelivery{Line: e.line, Said: Said{}}
	l.target.redelivery = &r
	defer func() { l.target.redelivery = nil }()
	setDefaults(&l.target, "redelivery.")
	l.attributesAndChildren(e, path)
	if !r.exponential {
		r.BackOff = 1
		if line, ok := r.Said["backOffMultiplier"]; ok {
			l.report.add(Finding{Line: line, What: "redeliveryPolicy backOffMultiplier", Warning: true,
				Reason: `without useExponentialBackOff="true" the delay does not grow`})
			delete(r.Said, "backOffMultiplier")
		}
	}
	r.limitBackOff()
	m := &l.target.cfg.Messaging
	if isDefault {
		l.warnOfDefaultPattern(e)
		m.DefaultRedelivery = &r
		return
	}
	for _, d := range l.matching(e) {
		s := r
		s.Kind, s.Pattern = d.Kind, d.Name
		m.Redeliveries = append(m.Redeliveries, s)
	}
	if len(m.Redeliveries) > maxPolicies {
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

// policies reports entries that never apply or whose patterns are probably mistakes.
func (l *loader) policies() {
	m := &l.target.cfg.Messaging
	var ps, rs []Destination
	for _, p := range m.Policies {
		ps = append(ps, Destination{Kind: p.Kind, Name: p.Pattern, Line: p.Line})
	}
	for _, r := range m.Redeliveries {
		rs = append(rs, Destination{Kind: r.Kind, Name: r.Pattern, Line: r.Line})
	}
	l.entries("policyEntry", ps)
	l.entries("redeliveryPolicy", rs)
	if d := m.DefaultPolicy; d != nil && has(ps, Queue, ">") && has(ps, Topic, ">") {
		l.report.add(Finding{Line: d.Line, What: "<defaultEntry>", Warning: true,
			Reason: `there are entries with queue=">" and topic=">", so the default entry applies only to temporary destinations`})
	}
}

// entries checks the patterns of one map.
func (l *loader) entries(element string, ds []Destination) {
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
