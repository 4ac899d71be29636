// Package spelling reads the destination names that people write in commands and programs. They come in the
// notations of various clients: /queue/a, queue://a, queue:a, Queue/a.
package spelling

import (
	"errors"
	"strings"
)

var kinds = [...]string{"queue", "topic", "temp-queue", "temp-topic"}

// Split splits a destination into its kind, such as "queue", and its name. The kind is "" if there is no prefix.
func Split(text string) (kind, name string) {
	name = unquote(text)
	rest, rooted := strings.CutPrefix(name, "/")
	for _, kind := range kinds {
		if len(rest) <= len(kind) || !strings.EqualFold(rest[:len(kind)], kind) {
			continue
		}
		switch separator, after := rest[len(kind)], rest[len(kind)+1:]; {
		case separator == ':':
			return kind, strings.TrimPrefix(strings.TrimPrefix(after, "/"), "/")
		case separator == '/' && rooted: // as in a delivery, whose queue may have the name "/a"
			return kind, after
		case separator == '/':
			return kind, strings.TrimLeft(after, "/")
		}
	}
	return "", name
}

// unquote removes surrounding spaces, and quotes that no shell has removed.
func unquote(text string) string {
	text = strings.TrimSpace(text)
	if len(text) < 2 || text[0] != '"' && text[0] != '\'' {
		return text
	}
	if inside, after, closed := strings.Cut(text[1:], text[:1]); closed && after == "" {
		return strings.TrimSpace(inside)
	}
	return text
}

// Ambiguous reports whether one destination has a prefix that ActiveMQ takes as part of the name, as in queue:a.
func Ambiguous(text string) bool {
	text = unquote(text)
	kind, name := Split(text)
	return kind != "" && text[0] != '/' && !strings.EqualFold(text, kind+"://"+name)
}

// Path converts a comma-separated list of destinations to STOMP's notation. A first name without a prefix is a queue,
// and a later one stays without a prefix. Options after "?" are unchanged. An error does not repeat the text.
func Path(text string) (string, error) {
	if isPlainPath(text) {
		return text, nil
	}
	list, options, hasOptions := strings.Cut(unquote(text), "?")
	var all []string
	for one := range strings.SplitSeq(list, ",") {
		path, err := pathOf(one, len(all) == 0)
		if err != nil {
			return "", err
		}
		all = append(all, path)
	}
	if list = strings.Join(all, ","); hasOptions {
		list += "?" + options
	}
	return list, nil
}

// isPlainPath reports whether text is one queue or topic that needs no conversion. It keeps the usual send cheap.
func isPlainPath(text string) bool {
	name, ok := strings.CutPrefix(text, "/queue/")
	if !ok {
		name, ok = strings.CutPrefix(text, "/topic/")
	}
	return ok && name != "" && !strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r > '~' || r == ',' || r == ';' || r == '?' })
}

func pathOf(text string, first bool) (string, error) {
	kind, name := Split(text)
	for _, temp := range kinds[2:] {
		if rest, ok := strings.CutPrefix(name, "/remote-"+temp+"/"); ok && kind == "" {
			kind, name = "remote-"+temp, rest
		}
	}
	name = strings.TrimSpace(name)
	if err := check(kind, name); err != nil {
		return "", err
	}
	switch {
	case isPrintedTemp(text, kind, name):
		kind = "remote-" + kind
	case kind == "" && first:
		kind = "queue"
	case kind == "":
		return name, nil
	}
	return "/" + kind + "/" + name, nil
}

// isPrintedTemp reports whether text is the broker's name of a temporary destination, such as
// temp-queue://ID:host-1:1:1, rather than a name that a client chooses for its own.
func isPrintedTemp(text, kind, name string) bool {
	return strings.HasPrefix(kind, "temp-") && strings.Contains(name, ":") && unquote(text)[0] != '/'
}

// check returns an error for a name that is probably a mistake.
func check(kind, name string) error {
	_, second, _ := strings.Cut(name, ";")
	secondKind, _ := Split(second)
	switch {
	case name == "":
		return errors.New("a name is missing")
	case kind == "" && (name[0] == '/' || strings.Contains(name, "://")):
		return errors.New("expected /queue/NAME or /topic/NAME; if this is the name of a queue, put queue:// before it")
	case strings.ContainsAny(name, "\u201c\u201d\u201e"):
		return errors.New("remove the typographic quotation marks")
	case secondKind != "":
		return errors.New("separate several destinations with commas")
	}
	return nil
}
