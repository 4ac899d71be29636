package config

import (
	"fmt"
	"strings"

	"github.com/quorate/quorate/internal/message"
)

// forwardParents are the paths of the forwardTo elements of composite destinations.
var forwardParents = []string{pathCompositeQueue + "/forwardTo", pathCompositeTopic + "/forwardTo"}

// under returns every combination of a parent and a path.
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
	{Name: "virtualTopic.name", XML: []string{pathVirtualTopic + "@name"}, Type: "pattern", Default: ">",
		set: pattern(func(t *target) *string { return &t.topic.Name }),
		Doc: "Pattern of the topics that are virtual."},
	{Name: "virtualTopic.prefix", XML: []string{pathVirtualTopic + "@prefix"}, Type: "text", Default: "Consumer.*.",
		set: affix(func(t *target) *string { return &t.topic.Prefix }),
		Doc: "Prefix added to the topic's name to form the names of the consumer queues. `*` is the consumer's name."},
	{Name: "virtualTopic.postfix", XML: []string{pathVirtualTopic + "@postfix"}, Type: "text", Without: "nothing",
		set: affix(func(t *target) *string { return &t.topic.Postfix }),
		Doc: "Suffix added to the topic's name to form the names of the consumer queues."},
	{Name: "virtualTopic.selectorAware", XML: []string{pathVirtualTopic + "@selectorAware"}, Type: "true or false", Default: "false",
		set: boolean(func(t *target) *bool { return &t.topic.SelectorAware }),
		Doc: "Whether a queue receives only the messages that match the selector of one of its consumers."},
	{Name: "virtualTopic.local", XML: []string{pathVirtualTopic + "@local"}, Type: "true or false", Default: "false",
		set: boolean(func(t *target) *bool { return &t.topic.Local }),
		Doc: "Whether messages from other brokers in the network are not copied to the local queues. The other broker copies them to its own queues."},
	{Name: "virtualTopic.setOriginalDestination", XML: []string{pathVirtualTopic + "@setOriginalDestination"}, Type: "true or false", Default: "true",
		set: boolean(func(t *target) *bool { return &t.topic.Original }),
		Doc: "Whether the copies of a message name the queue as their destination and the topic as their original destination. With `false`, their destination is the topic."},

	{Name: "composite.name", XML: []string{pathCompositeQueue + "@name", pathCompositeTopic + "@name"}, Type: "pattern", Without: "required",
		set: pattern(func(t *target) *string { return &t.composite.Destination.Name }),
		Doc: "Queue or topic whose messages are forwarded."},
	{Name: "composite.forwardOnly", XML: []string{pathCompositeQueue + "@forwardOnly", pathCompositeTopic + "@forwardOnly"}, Type: "true or false", Default: "true",
		set: boolean(func(t *target) *bool { return &t.composite.ForwardOnly }),
		Doc: "Whether messages are only forwarded. With `false`, the composite destination also keeps them."},
	{Name: "composite.sendWhenNotMatched", XML: []string{pathCompositeQueue + "@sendWhenNotMatched", pathCompositeTopic + "@sendWhenNotMatched"}, Type: "true or false", Default: "false",
		set: boolean(func(t *target) *bool { return &t.composite.Unmatched }),
		Doc: "Whether the composite destination keeps exactly the messages that match no filter. It overrides `forwardOnly`."},
	{Name: "forward.physicalName", XML: under(forwardParents, "/queue@physicalName", "/topic@physicalName", "/queue@name", "/topic@name"),
		Type: "text", Without: "required", set: setForward,
		Doc: "A queue or topic that messages are forwarded to."},
	{Name: "forward.filtered", XML: under(forwardParents, "/filteredDestination@queue", "/filteredDestination@topic"),
		Type: "text", Without: "required", set: setForward,
		Doc: "A queue or topic that receives only the messages that match `selector`."},
	{Name: "forward.selector", XML: under(forwardParents, "/filteredDestination@selector"), Type: "text", Without: "everything",
		set: text(func(t *target) *string { return &t.forward.Selector }),
		Doc: "Message selector (SQL-92) of a filtered destination. Its syntax is checked when the node starts."},

	{Name: "mirroredQueue.prefix", XML: []string{pathMirror + "@prefix"}, Type: "text", Default: "VirtualTopic.Mirror.",
		set: affix(func(t *target) *string { return &t.mirror.Prefix }),
		Doc: "Prefix added to a queue's name to form the name of its mirror topic."},
	{Name: "mirroredQueue.postfix", XML: []string{pathMirror + "@postfix"}, Type: "text", Without: "nothing",
		set: affix(func(t *target) *string { return &t.mirror.Postfix }),
		Doc: "Suffix added to a queue's name to form the name of its mirror topic."},
}

// pattern returns a setter for a destination name that may contain wildcards.
func pattern(field func(*target) *string) setter {
	return func(t *target, s string) (string, error) {
		s, err := bareName(s, "")
		if err != nil {
			return "", err
		}
		if err := checkPattern(s); err != nil {
			return "", err
		}
		if strings.Contains(s, ",") {
			s = strings.Join(parseList(s), ",")
		}
		*field(t) = s
		return "", nil
	}
}

// affix returns a setter for a prefix or suffix of a destination name. The text is not trimmed.
func affix(field func(*target) *string) setter {
	return func(t *target, s string) (string, error) {
		if len(s) > maxName || strings.ContainsAny(s, "\r\n\x00,") {
			return "", fmt.Errorf("%q cannot be part of a destination name: expected up to %d characters on one line, without commas", clip(s), maxName)
		}
		for prefix := range prefixes {
			if strings.HasPrefix(strings.ToLower(s), prefix) {
				return "", fmt.Errorf("%q begins with %s, which only clients use: leave it out", clip(s), prefix)
			}
		}
		*field(t) = s
		return "", nil
	}
}

// setForward sets the target of a composite destination. The attribute or element name determines
// its kind.
func setForward(t *target, s string) (string, error) {
	name, err := destinationName(s, t.kind)
	if err != nil {
		return "", err
	}
	t.forward.Destination = message.Destination{Kind: messageKinds[t.kind], Name: name}
	return nameWarning(name), nil
}
