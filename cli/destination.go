package cli

import (
	"regexp"
	"strings"
)

// kindBefore finds the kind before the name of a destination, in the spellings of
// different clients: /queue/a, queue://a, queue:a, Queue/a.
var kindPrefix = regexp.MustCompile(`(?i)^/?(queue|topic|temp-queue|temp-topic)(?::/{0,2}|/+)(.*)$`)

// splitName returns the kind that stands before a name, such as "queue", or "", and
// the name without it.
func splitName(text string) (kind, name string) {
	name = strings.TrimSpace(text)
	if len(name) > 1 && (name[0] == '"' || name[0] == '\'') && name[len(name)-1] == name[0] { // that no shell removed
		name = strings.TrimSpace(name[1 : len(name)-1])
	}
	if m := kindPrefix.FindStringSubmatch(name); m != nil {
		return strings.ToLower(m[1]), m[2]
	}
	return "", name
}

// nameOf returns the name of a destination that can only be of one kind.
func nameOf(want, text string) (string, error) {
	kind, name := splitName(text)
	switch {
	case kind != "" && !strings.EqualFold(kind, want):
		return "", usagef("%q is a %s: want the name of a %s", text, kind, want)
	case name == "":
		return "", usagef("%q has no name", text)
	case strings.TrimSpace(text) != text: // it may be another one's that has none
		return "", usagef("%q has blanks around it", text)
	}
	return name, nil
}

// destinations returns one or several destinations, with commas between, as STOMP's
// clients write them. A name alone is a queue's.
func destinations(text string) (string, error) {
	var all []string
	for one := range strings.SplitSeq(text, ",") {
		kind, name := splitName(one)
		switch {
		case name == "":
			return "", usagef("--destination %q: a name is missing", text)
		case kind != "":
			name = "/" + kind + "/" + name
		case strings.HasPrefix(name, "/") && !strings.HasPrefix(name, "/temp-") && !strings.HasPrefix(name, "/remote-temp-"):
			return "", usagef("--destination %q: want /queue/NAME or /topic/NAME", text)
		case len(all) == 0 && !strings.HasPrefix(name, "/"):
			name = "/queue/" + name
		}
		if strings.ContainsAny(name, "\u201c\u201d\u201e") {
			return "", usagef("--destination %q has quotation marks of a word processor: remove them", text)
		}
		if _, second, ok := strings.Cut(name, ";"); ok && kindPrefix.MatchString(strings.TrimSpace(second)) {
			return "", usagef("--destination %q: several are separated by commas", text)
		}
		all = append(all, name)
	}
	return strings.Join(all, ","), nil
}
