package config

import (
	"fmt"
	"strings"

	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/selector"
)

// interceptors reads <destinationInterceptors>, which overrides useVirtualTopics and
// useMirroredQueues.
func (l *loader) interceptors(e *element, path string) {
	l.interceptorsLine = e.line
	l.attributesAndChildren(e, path)
}

func (l *loader) virtualInterceptor(e *element, path string) {
	if v := &l.target.cfg.Messaging.Virtual; v.Mirror != nil && l.stages == 0 {
		v.Mirror.Stage = -1
		for i := range v.EarlierMirrors {
			v.EarlierMirrors[i].Stage = -1
		}
	}
	l.attributesAndChildren(e, path)
	l.stages++
}

func (l *loader) virtualTopic(e *element, path string) {
	t := policy.VirtualTopic{Said: l.report.At(e.line), Stage: l.stages}
	l.target.topic = &t
	defer func() { l.target.topic = nil }()
	setDefaults(&l.target, "virtualTopic.")
	l.attributesAndChildren(e, path)
	if t.Prefix == "" && t.Postfix == "" {
		l.report.add(Finding{Line: e.line, What: "virtualTopic prefix", Warning: true,
			Reason: "there is neither a prefix nor a postfix, so all consumers share one queue with the name of the topic"})
	}
	m := &l.target.cfg.Messaging
	m.Virtual.Topics = append(m.Virtual.Topics, t)
}

func (l *loader) composite(e *element, path string) {
	c := policy.Composite{Destination: message.Destination{Kind: message.Queue}, Said: l.report.At(e.line), Stage: l.stages}
	if path == pathCompositeTopic {
		c.Destination.Kind = message.Topic
	}
	l.target.composite = &c
	defer func() { l.target.composite = nil }()
	setDefaults(&l.target, "composite.")
	l.attributesAndChildren(e, path)
	switch {
	case c.Destination.Name == "":
		if e.attr("name") == "" {
			l.finding(e, Refused, "the name attribute is missing")
		}
		return
	case len(c.Forward) == 0 && c.ForwardOnly && !c.Unmatched:
		if len(l.report.Refused()) == 0 || !forwards(e) {
			l.finding(e, Refused, "the destination neither forwards nor keeps messages, so they would be lost")
		}
		return
	}
	if reason := whyUnmatchedUnused(&c); reason != "" {
		l.report.add(Finding{Line: e.line, What: e.name + " sendWhenNotMatched", Warning: true, Reason: reason})
	}
	m := &l.target.cfg.Messaging
	m.Virtual.Composites = append(m.Virtual.Composites, c)
}

// whyUnmatchedUnused returns the reason why sendWhenNotMatched keeps no message, or "".
func whyUnmatchedUnused(c *policy.Composite) string {
	if !c.Unmatched {
		return ""
	}
	for _, f := range c.Forward {
		if f.Selector == "" {
			return fmt.Sprintf("%s %s has no selector, so every message matches", f.Destination.Kind, f.Destination.Name)
		}
	}
	return ""
}

// forwards reports whether a composite element lists any target, including refused targets.
func forwards(e *element) bool {
	for _, c := range e.children {
		if len(c.children) > 0 {
			return true
		}
	}
	return false
}

// forward reads one target of a composite destination.
func (l *loader) forward(e *element, path string) {
	f := policy.Forward{}
	l.target.forward = &f
	defer func() { l.target.forward = nil }()
	l.attributesAndChildren(e, path)
	c := l.target.composite
	switch {
	case f.Destination.Name == "" && e.attr("physicalName")+e.attr("name")+e.attr("queue")+e.attr("topic") == "":
		l.finding(e, Refused, "the element names no destination")
	case f.Destination.Name == "": // the name was already refused
	default:
		l.checkSelector(e, f)
		c.Forward = append(c.Forward, f)
	}
}

// checkSelector records an invalid filter for Messaging.SelectorError.
func (l *loader) checkSelector(e *element, f policy.Forward) {
	if _, err := selector.Parse(f.Selector); err != nil {
		m := &l.target.cfg.Messaging
		m.selectorErrors = append(m.selectorErrors,
			fmt.Errorf("%s: refused: <filteredDestination %s=%q>: %w", l.report.At(e.line), f.Destination.Kind, f.Destination.Name, err))
	}
}

func (l *loader) mirror(e *element, path string) {
	if v := &l.target.cfg.Messaging.Virtual; v.Mirror != nil {
		v.EarlierMirrors = append(v.EarlierMirrors, *v.Mirror)
	}
	m := policy.Mirror{Said: l.report.At(e.line), Stage: max(l.stages-1, 0)}
	l.target.mirror = &m
	defer func() { l.target.mirror = nil }()
	setDefaults(&l.target, "mirroredQueue.")
	l.attributesAndChildren(e, path)
	l.target.cfg.Messaging.Virtual.Mirror = &m
}

// routing applies the default virtual destinations if the file has no <destinationInterceptors>.
func (l *loader) routing() {
	m := &l.target.cfg.Messaging
	if l.interceptorsLine == 0 {
		if m.useVirtualTopics {
			m.Virtual.Topics = []policy.VirtualTopic{policy.DefaultVirtualTopic()}
		}
		if m.useMirroredQueues {
			m.Virtual.Mirror = &policy.Mirror{Prefix: "VirtualTopic.Mirror."}
		}
		return
	}
	for _, key := range []string{"messaging.useVirtualTopics", "messaging.useMirroredQueues"} {
		if l.last(key) != nil {
			l.amend(key, Ignored, "<destinationInterceptors> overrides this setting")
		}
	}
	for _, t := range m.Virtual.Topics {
		if t.Name == ">" || strings.HasPrefix(t.Name, "VirtualTopic.") {
			return
		}
	}
	if m.useVirtualTopics {
		l.report.add(Finding{Line: l.interceptorsLine, What: "<destinationInterceptors>", Warning: true,
			Reason: `this element disables the default virtual topics VirtualTopic.>, as in ActiveMQ; add <virtualTopic name="VirtualTopic.>" prefix="Consumer.*."/> if you use them`})
	}
}

// kindAt returns the destination kind that the attribute or element of a path is named after, or
// "".
func kindAt(path string) Kind {
	element, attr, _ := strings.Cut(path, "@")
	for _, name := range []string{attr, element[strings.LastIndexByte(element, '/')+1:]} {
		switch k := Kind(name); k {
		case Queue, Topic:
			return k
		}
	}
	return ""
}
