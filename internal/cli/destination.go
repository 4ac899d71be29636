package cli

import (
	"context"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/console/api"
)

// kindPrefix matches the type prefix of a destination in the notations of various clients:
// /queue/a, queue://a, queue:a, Queue/a.
var kindPrefix = regexp.MustCompile(`(?i)^/?(queue|topic|temp-queue|temp-topic)(?::/{0,2}|/+)(.*)$`)

// splitName splits a destination into its kind, such as "queue", and its name. The kind is "" if
// there is no prefix.
func splitName(text string) (kind, name string) {
	name = strings.TrimSpace(text)
	if len(name) > 1 && (name[0] == '"' || name[0] == '\'') && name[len(name)-1] == name[0] { // remove surrounding quotes that no shell has removed
		name = strings.TrimSpace(name[1 : len(name)-1])
	}
	if m := kindPrefix.FindStringSubmatch(name); m != nil {
		return strings.ToLower(m[1]), m[2]
	}
	return "", name
}

// nameOf returns the name of a destination that must be of the kind want.
func nameOf(want, text string) (string, error) {
	kind, name := splitName(text)
	switch {
	case kind != "" && !strings.EqualFold(kind, want):
		return "", usagef("%q is a %s: expected the name of a %s", text, kind, want)
	case name == "":
		return "", usagef("%q does not contain a destination name", text)
	case strings.TrimSpace(text) != text: // refuse instead of trimming, because the trimmed name could be a different destination
		return "", usagef("%q has leading or trailing spaces", text)
	}
	return name, nil
}

// nameToChange is nameOf for a command that changes a destination. It refuses a text that is also the
// literal name or pattern of other destinations: JMS applications use names such as queue/orders.
func (s *sockets) nameToChange(ctx context.Context, kind, text string) (string, error) {
	name, err := nameOf(kind, text)
	if err != nil || text == name || text == kind+"://"+name {
		return name, err
	}
	ambiguous := strings.ContainsAny(name, "*?")
	if !ambiguous && (kind == "queue" || kind == "topic") {
		similar, err := listAll(ctx, s, kind+"s", []string{kind + "://" + text}, destinationName)
		if err != nil {
			return "", err
		}
		ambiguous = slices.ContainsFunc(similar, func(d api.Destination) bool { return d.Name == text })
	}
	if ambiguous {
		return "", usagef("%s is ambiguous: write %[2]s://%[1]s or %[2]s://%[3]s", text, kind, name)
	}
	return name, nil
}

// target is nameToChange for a destination of any kind that receives messages. The default kind is queue.
func (s *sockets) target(ctx context.Context, text string) (kind, name string, err error) {
	if kind, _ = splitName(text); kind == "" {
		kind = "queue"
	}
	name, err = s.nameToChange(ctx, kind, strings.TrimSpace(text))
	return kind, name, err
}

// warnOfAmbiguity prints how a list of destinations is read if it has a name such as queue/orders, which ActiveMQ
// takes literally. Unlike nameToChange, a messaging client cannot look the name up.
func warnOfAmbiguity(out io.Writer, text string) {
	for one := range strings.SplitSeq(text, ",") {
		one = strings.Trim(one, ` "'`)
		if kind, name := splitName(one); kind != "" && one[0] != '/' && !strings.EqualFold(one, kind+"://"+name) {
			fmt.Fprintf(out, "warning: %s is read as %s://%s; for the literal name, write %[2]s://%[1]s\n", one, kind, name)
		}
	}
}

// destinations converts a comma-separated list of destinations to STOMP notation. A first name
// without a prefix is a queue.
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
			return "", usagef("--destination %q: expected /queue/NAME or /topic/NAME", text)
		case len(all) == 0 && !strings.HasPrefix(name, "/"):
			name = "/queue/" + name
		}
		if strings.ContainsAny(name, "\u201c\u201d\u201e") {
			return "", usagef("--destination %q contains typographic quotation marks: remove them", text)
		}
		if _, second, ok := strings.Cut(name, ";"); ok && kindPrefix.MatchString(strings.TrimSpace(second)) {
			return "", usagef("--destination %q: separate several destinations with commas", text)
		}
		all = append(all, name)
	}
	return strings.Join(all, ","), nil
}
