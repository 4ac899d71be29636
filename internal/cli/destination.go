package cli

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/message/spelling"
)

// nameOf returns the name of a destination that must be of the kind want.
func nameOf(want, text string) (string, error) {
	kind, name := spelling.Split(text)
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
		similar, err := s.allPages(kind+"s", []string{kind + "://" + text}, destinationName)(ctx)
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
	if kind, _ = spelling.Split(text); kind == "" {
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
		if kind, name := spelling.Split(one); spelling.Ambiguous(one) {
			fmt.Fprintf(out, "warning: %s is read as %s://%s; for the literal name, write %[2]s://%[1]s\n", one, kind, name)
		}
	}
}
