package config

import (
	"fmt"
	"strings"
)

// forwards are the elements that a composite forwards to, below forwardTo.
var forwardParents = []string{pathCompositeQueue + "/forwardTo", pathCompositeTopic + "/forwardTo"}

// under gives each path below each of the parents.
func under(parents []string, paths ...string) []string {
	var out []string
	for _, path := range paths {
		for _, p := range parents {
			out = append(out, p+path)
		}
	}
	return out
}

// routingKeys are the attributes inside <destinationInterceptors>.
var routingKeys = []Key{
	{Name: "virtualTopic.name", XML: []string{pathVirtualTopic + "@name"}, Type: "pattern", Default: ">", Since: version01,
		set: pattern(func(t *target) *string { return &t.topic.Name }),
		Doc: "The topics that are virtual."},
	{Name: "virtualTopic.prefix", XML: []string{pathVirtualTopic + "@prefix"}, Type: "text", Default: "Consumer.*.", Since: version01,
		set: affix(func(t *target) *string { return &t.topic.Prefix }),
		Doc: "What stands before the topic's name in those of the queues that get copies; `*` is the consumer's name."},
	{Name: "virtualTopic.postfix", XML: []string{pathVirtualTopic + "@postfix"}, Type: "text", Without: "nothing", Since: version01,
		set: affix(func(t *target) *string { return &t.topic.Postfix }),
		Doc: "What stands behind it."},
	{Name: "virtualTopic.selectorAware", XML: []string{pathVirtualTopic + "@selectorAware"}, Type: "true or false", Default: "false", Since: version01,
		set: boolean(func(t *target) *bool { return &t.topic.SelectorAware }),
		Doc: "Whether a queue only gets what one of its consumers selects."},
	{Name: "virtualTopic.local", XML: []string{pathVirtualTopic + "@local"}, Type: "true or false", Default: "false", Since: version02,
		set: boolean(func(t *target) *bool { return &t.topic.Local }),
		Doc: "Whether the queues get no copies of what came from another broker of a network: it copies for its own queues."},
	{Name: "virtualTopic.setOriginalDestination", XML: []string{pathVirtualTopic + "@setOriginalDestination"}, Type: "true or false", Default: "true", Since: version01,
		set: setOriginalDestination,
		Doc: "Copies always name the queue as their destination and the topic as their original destination, even with `false`."},

	{Name: "composite.name", XML: []string{pathCompositeQueue + "@name", pathCompositeTopic + "@name"}, Type: "pattern", Without: "it has to be given", Since: version01,
		set: pattern(func(t *target) *string { return &t.composite.Name }),
		Doc: "The queue or topic whose messages are forwarded."},
	{Name: "composite.forwardOnly", XML: []string{pathCompositeQueue + "@forwardOnly", pathCompositeTopic + "@forwardOnly"}, Type: "true or false", Default: "true", Since: version01,
		set: boolean(func(t *target) *bool { return &t.composite.ForwardOnly }),
		Doc: "Whether messages are only forwarded, and not kept in it as well."},
	{Name: "composite.sendWhenNotMatched", XML: []string{pathCompositeQueue + "@sendWhenNotMatched", pathCompositeTopic + "@sendWhenNotMatched"}, Type: "true or false", Default: "false", Since: version01,
		set: boolean(func(t *target) *bool { return &t.composite.Unmatched }),
		Doc: "Whether it keeps those that no filter takes."},
	{Name: "forward.physicalName", XML: under(forwardParents, "/queue@physicalName", "/topic@physicalName", "/queue@name", "/topic@name"),
		Type: "text", Without: "it has to be given", Since: version01, set: setForward,
		Doc: "A queue or topic that messages are forwarded to."},
	{Name: "forward.filtered", XML: under(forwardParents, "/filteredDestination@queue", "/filteredDestination@topic"),
		Type: "text", Without: "it has to be given", Since: version01, set: setForward,
		Doc: "One that gets only those that `selector` selects."},
	{Name: "forward.selector", XML: under(forwardParents, "/filteredDestination@selector"), Type: "text", Without: "everything", Since: version01,
		set: text(func(t *target) *string { return &t.forward.Selector }),
		Doc: "Which of them, in SQL-92. Its syntax is checked when the node starts."},

	{Name: "mirroredQueue.prefix", XML: []string{pathMirror + "@prefix"}, Type: "text", Default: "VirtualTopic.Mirror.", Since: version01,
		set: affix(func(t *target) *string { return &t.mirror.Prefix }),
		Doc: "What stands before a queue's name in that of the topic which gets a copy of every message."},
	{Name: "mirroredQueue.postfix", XML: []string{pathMirror + "@postfix"}, Type: "text", Without: "nothing", Since: version01,
		set: affix(func(t *target) *string { return &t.mirror.Postfix }),
		Doc: "What stands behind it."},
}

func setOriginalDestination(t *target, s string) (_ string, err error) {
	if t.topic.Original, err = parseBool(s); err != nil || t.topic.Original {
		return "", err
	}
	return "copies always name the queue as their destination and the topic as their original destination", nil
}

// pattern takes a name with wildcards.
func pattern(field func(*target) *string) setter {
	return func(t *target, s string) (string, error) {
		s, err := bareName(s, "")
		if err != nil {
			return "", err
		}
		if err := checkPattern(s); err != nil {
			return "", err
		}
		*field(t) = s
		return "", nil
	}
}

// affix takes a part of a name, as it stands.
func affix(field func(*target) *string) setter {
	return func(t *target, s string) (string, error) {
		if len(s) > maxName || strings.ContainsAny(s, "\r\n\x00,") {
			return "", fmt.Errorf("%q is not part of a destination's name: want up to %d characters on one line, without commas", clip(s), maxName)
		}
		for prefix := range prefixes {
			if strings.HasPrefix(strings.ToLower(s), prefix) {
				return "", fmt.Errorf("%q begins with %s, which clients write: leave it out", clip(s), prefix)
			}
		}
		*field(t) = s
		return "", nil
	}
}

// setForward takes the destination of a forward; the attribute or element tells
// its kind.
func setForward(t *target, s string) (string, error) {
	name, err := destinationName(s, t.kind)
	if err != nil {
		return "", err
	}
	t.forward.Destination = Destination{Kind: t.kind, Name: name, Line: t.line}
	return foreignSyntaxWarning(name), nil
}
