package config

import (
	"fmt"
	"strings"
)

// checkPattern refuses what cannot be one.
func checkPattern(p string) error {
	if p == "" || len(p) > maxName || strings.ContainsAny(p, "\r\n\x00") {
		return fmt.Errorf("%q is not a pattern of destinations: want 1 to %d characters on one line", clip(p), maxName)
	}
	return nil
}

// misread tells of a pattern that does not mean what its author probably
// thinks, or "", and whether it can match at all.
func patternWarning(p string) (reason string, matches bool) {
	if reason := foreignSyntaxWarning(p); reason != "" {
		return reason, true
	}
	elements := strings.Split(p, ".")
	for i, e := range elements {
		switch {
		case e == ">" && i < len(elements)-1:
			return "it can never match: > means the rest, so it has to be the last element", false
		case e == "":
			return "it matches only names with an empty element: look at the dots", true
		case e != "*" && e != ">" && strings.ContainsAny(e, "*>"):
			return fmt.Sprintf("* and > stand for whole elements: this matches only a name that has %q in it", clip(e)), true
		case strings.TrimSpace(e) != e:
			return fmt.Sprintf("blanks belong to the name: this matches only one that has %q in it", clip(e)), true
		}
	}
	return "", true
}

// otherSpelling tells of a name that is written as other programs would have it,
// and means something else here, or "".
func foreignSyntaxWarning(name string) string {
	kind, rest := "", ""
	if i := strings.IndexAny(name, ":/"); i > 0 {
		kind, rest = strings.ToLower(name[:i]), strings.TrimLeft(name[i:], ":/")
	}
	switch {
	case strings.Contains(name, ";"):
		return "; separates nothing: this is one name; several are separated by commas"
	case (kind == "queue" || kind == "topic") && rest != "":
		return fmt.Sprintf("%q belongs to the name: write %s alone if that is meant", name[:len(name)-len(rest)], rest)
	case strings.HasSuffix(name, ".#"):
		return "# stands for itself: the rest of a name is >"
	}
	return ""
}

// prefixes are how the clients of different protocols write the kind of a
// destination before its name.
var prefixes = map[string]Kind{"queue://": Queue, "/queue/": Queue, "topic://": Topic, "/topic/": Topic}

// bareName returns the name of a destination without the prefix that clients
// write before it, and without the options behind it, which are for clients. kind
// is what the file says of it, empty if it says nothing.
func bareName(text string, kind Kind) (string, error) {
	name := strings.TrimSpace(text)
	if refers(name) {
		return "", errReference
	}
	for prefix, of := range prefixes {
		if len(name) < len(prefix) || !strings.EqualFold(name[:len(prefix)], prefix) {
			continue
		}
		if kind != "" && kind != of {
			return "", fmt.Errorf("%q is a %s, and a %s is wanted: write the name alone", clip(text), of, kind)
		}
		name = name[len(prefix):]
		break
	}
	if before, options, ok := strings.Cut(name, "?"); ok && strings.Contains(options, "=") {
		name = before
	}
	if name == "" {
		return "", fmt.Errorf("%q names no destination", clip(text))
	}
	return name, checkLiteral(name, false)
}
