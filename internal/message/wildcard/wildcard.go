// Package wildcard matches and compares ActiveMQ's destination patterns.
//
// A name consists of elements separated by ".". In a pattern, the element "*"
// matches any one element, and a final ">" matches zero or more elements.
//
// ActiveMQ compares two patterns by one rule when it selects a policy and by
// another when it checks permissions. Each rule has its own function here, and
// the functions are not interchangeable. An [Index] finds the candidates for any
// of them among many names and patterns.
package wildcard

import "strings"

// Match reports whether name matches pattern. It does not allocate.
func Match(pattern, name string) bool {
	for {
		p, prest, pmore := strings.Cut(pattern, ".")
		if p == ">" && !pmore {
			return true
		}
		n, nrest, nmore := strings.Cut(name, ".")
		if p != "*" && p != n {
			return false
		}
		if !pmore || !nmore {
			return pmore == nmore || (pmore && prest == ">")
		}
		pattern, name = prest, nrest
	}
}

// IsPattern reports whether an element of name is a wildcard. It does not allocate.
func IsPattern(name string) bool {
	if strings.IndexByte(name, '*') < 0 && strings.IndexByte(name, '>') < 0 {
		return false
	}
	for e := range strings.SplitSeq(name, ".") {
		if e == "*" || e == ">" {
			return true
		}
	}
	return false
}

// Prefix returns the elements of pattern before the first wildcard. Every
// matching name starts with this prefix.
func Prefix(pattern string) string {
	end := 0
	for e := range strings.SplitSeq(pattern, ".") {
		if e == "*" || e == ">" {
			break
		}
		end += len(e) + 1
	}
	return pattern[:max(end-1, 0)]
}

// Covers reports whether pattern matches every name that the pattern other
// matches. Bridges use it to find the subscriptions that serve a consumer.
func Covers(pattern, other string) bool {
	if (other == ">" || strings.HasSuffix(other, ".>")) && (!strings.HasSuffix(pattern, ">") || strings.Count(pattern, ".") > strings.Count(other, ".")) {
		return false
	}
	return Match(pattern, other)
}

// Overlap reports whether some name matches both a and b. Each argument may be
// a comma-separated list of patterns.
func Overlap(a, b string) bool {
	for x := range strings.SplitSeq(a, ",") {
		for y := range strings.SplitSeq(b, ",") {
			if overlaps(x, y) {
				return true
			}
		}
	}
	return false
}

// overlaps is Overlap for two single patterns. It does not allocate.
func overlaps(a, b string) bool {
	for {
		x, arest, amore := strings.Cut(a, ".")
		y, brest, bmore := strings.Cut(b, ".")
		switch {
		case x == ">" || y == ">":
			return true
		case x != y && x != "*" && y != "*":
			return false
		case !amore || !bmore:
			return amore == bmore || isTail(arest) || isTail(brest)
		}
		a, b = arest, brest
	}
}

// isTail reports whether the first element of a pattern is ">".
func isTail(pattern string) bool { return pattern == ">" || strings.HasPrefix(pattern, ">.") }
