package config

import (
	"fmt"
	"strings"
)

// checkPattern rejects an empty, overlong or multi-line destination pattern.
func checkPattern(p string) error {
	if p == "" || len(p) > maxName || strings.ContainsAny(p, "\r\n\x00") {
		return fmt.Errorf("%q is not a destination pattern: expected 1 to %d characters on one line", clip(p), maxName)
	}
	return nil
}

// patternWarning returns a warning if a pattern probably does not mean what its author intended, or
// "". It also reports whether the pattern can match any name.
func patternWarning(p string) (reason string, matches bool) {
	if reason := foreignSyntaxWarning(p); reason != "" {
		return reason, true
	}
	elements := strings.Split(p, ".")
	for i, e := range elements {
		switch {
		case e == ">" && i < len(elements)-1:
			return "the pattern can never match: > matches the rest of a name, so it must be the last element", false
		case e == "":
			return "the pattern matches only names with an empty element: check the dots", true
		case e != "*" && e != ">" && strings.ContainsAny(e, "*>"):
			return fmt.Sprintf("* and > are wildcards only as whole elements: this pattern matches only names that contain %q", clip(e)), true
		case strings.TrimSpace(e) != e:
			return fmt.Sprintf("spaces are part of the name: this pattern matches only names that contain %q", clip(e)), true
		}
	}
	return "", true
}

// foreignSyntaxWarning returns a warning if a name uses the syntax of another broker that means
// something else here, or "".
func foreignSyntaxWarning(name string) string {
	kind, rest := "", ""
	if i := strings.IndexAny(name, ":/"); i > 0 {
		kind, rest = strings.ToLower(name[:i]), strings.TrimLeft(name[i:], ":/")
	}
	switch {
	case strings.Contains(name, ";"):
		return "; is not a separator, so this is one name: separate names with commas"
	case (kind == "queue" || kind == "topic") && rest != "":
		return fmt.Sprintf("%q is part of the name: write %s alone if that is what you mean", name[:len(name)-len(rest)], rest)
	case strings.HasSuffix(name, ".#"):
		return "# is not a wildcard: use > to match the rest of a name"
	}
	return ""
}

// prefixes maps the prefixes that clients put before a destination name to the destination kind.
var prefixes = map[string]Kind{"queue://": Queue, "/queue/": Queue, "topic://": Topic, "/topic/": Topic}

// bareName returns a destination name without the prefix and the options that clients use. kind is
// the kind that the file specifies, or empty.
func bareName(text string, kind Kind) (string, error) {
	name := strings.TrimSpace(text)
	if refers(name) {
		return "", errReference
	}
	if strings.Contains(name, "#{") {
		return "", errExpression
	}
	for prefix, of := range prefixes {
		if len(name) < len(prefix) || !strings.EqualFold(name[:len(prefix)], prefix) {
			continue
		}
		if kind != "" && kind != of {
			return "", fmt.Errorf("%q is a %s, but a %s is expected: write the name alone", clip(text), of, kind)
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
