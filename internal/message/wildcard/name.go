package wildcard

import "strings"

// The name of a destination may itself contain wildcards. One rule applies to such a name: it covers
// every name that it matches. A restriction therefore applies if it Reaches the name, and a grant
// only if it Includes the name. A name that must cover no other is made Literal.

// Extent returns the pattern of the names that name covers. A ">" matches the rest of a name,
// so later elements are ignored.
func Extent(name string) string {
	if strings.HasPrefix(name, ">.") {
		return ">"
	}
	if i := strings.Index(name, ".>."); i >= 0 {
		return name[:i+2]
	}
	return name
}

// Reaches reports whether a comma-separated list of patterns matches any name that name covers.
func Reaches(patterns, name string) bool {
	for p := range strings.SplitSeq(patterns, ",") {
		if Match(p, name) {
			return true
		}
	}
	return IsPattern(name) && Overlap(patterns, name)
}

// Includes reports whether one pattern of a comma-separated list matches every name that name covers.
func Includes(patterns, name string) bool {
	for p := range strings.SplitSeq(patterns, ",") {
		if IsPattern(name) && Covers(p, Extent(name)) || !IsPattern(name) && Match(p, name) {
			return true
		}
	}
	return false
}

// SingleTail replaces several ">" at the end of a pattern with one, as ActiveMQ does.
func SingleTail(name string) string {
	for name == ">.>" || strings.HasSuffix(name, ".>.>") {
		name = strings.TrimSuffix(name, ".>")
	}
	return name
}

// Literal replaces each wildcard of a name by "_".
func Literal(name string) string {
	elements := strings.Split(name, ".")
	for i, e := range elements {
		if IsPattern(e) {
			elements[i] = "_"
		}
	}
	return strings.Join(elements, ".")
}

// Intersect returns the pattern of the names that match both a and b, which must overlap.
func Intersect(a, b string) string {
	x, y := strings.Split(a, "."), strings.Split(b, ".")
	for i, e := range x {
		switch {
		case e == ">" || i == len(y):
			return strings.Join(append(x[:i], y[i:]...), ".")
		case y[i] == ">":
			return strings.Join(x, ".")
		case e == "*":
			x[i] = y[i]
		}
	}
	return strings.Join(x, ".")
}

// Permits reports whether a filter permits every name that name covers. A filter is a
// comma-separated list of patterns, each preceded by "-" to exclude it or by "+" to include it.
// Exclusions take precedence, and a filter without inclusions includes everything. The entry "&"
// separates filters that must all permit the name.
func Permits(filter, name string) bool {
	listed, included := false, false
	for entry := range strings.SplitSeq(filter, ",") {
		if p, ok := strings.CutPrefix(entry, "+"); ok {
			listed, included = true, included || Includes(p, name)
		} else if p, ok := strings.CutPrefix(entry, "-"); ok && Reaches(p, name) {
			return false
		} else if entry == "&" {
			if listed && !included {
				return false
			}
			listed, included = false, false
		}
	}
	return included || !listed
}

// Both returns the intersection of two filters.
func Both(a, b string) string {
	if a == "" || a == b {
		return b
	} else if b == "" {
		return a
	}
	return a + ",&," + b
}
