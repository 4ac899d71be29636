package wildcard

import "strings"

// PolicyOverrides reports whether the policy entry with pattern a takes precedence over an earlier
// entry with pattern b. Both patterns must match name. The order of precedence is ActiveMQ's: first
// the exact name, then a pattern that the other pattern covers, then the pattern that sorts first.
//
// ActiveMQ treats some patterns as equal, such as a.* and a.>, and its choice between them varies
// from one startup to the next. Quorate chooses the more specific pattern, or the later entry if
// both are equally specific.
func PolicyOverrides(a, b, name string) bool {
	if a == name || b == name {
		return a == name
	}
	aCovers, bCovers := policyCovers(a, b), policyCovers(b, a)
	switch {
	case aCovers != bCovers:
		return bCovers
	case aCovers:
		return specificity(a) >= specificity(b)
	}
	return a < b
}

// policyCovers reports whether ActiveMQ's policy lookup considers pattern to match the pattern
// other. If pattern ends in ">", a "*" in either pattern matches any element of the other.
// Otherwise only a "*" in pattern is a wildcard.
func policyCovers(pattern, other string) bool {
	ps, os := strings.Split(pattern, "."), strings.Split(other, ".")
	n := len(ps)
	rest := ps[n-1] == ">"
	switch {
	case rest && len(os) >= n:
		ps = ps[:n-1]
	case rest && len(os) == n-1: // a.> matches a
	case !rest && len(os) == n:
	default:
		return false
	}
	for i := range min(len(ps), len(os)) {
		if ps[i] != "*" && ps[i] != os[i] && (!rest || os[i] != "*") {
			return false
		}
	}
	return true
}

// specificity ranks a pattern. A literal element counts 1000, a "*" counts 1, and a ">" counts 0.
// Adding an element other than ">" therefore always raises the rank.
func specificity(pattern string) int {
	n := 0
	for e := range strings.SplitSeq(pattern, ".") {
		switch e {
		case ">":
		case "*":
			n++
		default:
			n += 1000
		}
	}
	return n
}
