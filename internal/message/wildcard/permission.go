package wildcard

// PermissionApplies reports whether the pattern of an authorization entry applies to name. Both are
// given as lists of their dot-separated elements. If name also contains wildcards, the result is
// that of ActiveMQ's lookup, as recorded in internal/security/access/testdata: a ">" in name acts as a wildcard only
// after a "*" in entry has matched an earlier element.
func PermissionApplies(entry, name []string) bool {
	wild := false
	for len(name) > 0 {
		switch {
		case wild && name[0] == ">":
			return true
		case len(entry) == 0:
			return false
		case entry[0] == ">":
			return true
		case entry[0] == "*":
			wild = true
		case name[0] != "*" && name[0] != entry[0]:
			return false
		}
		entry, name = entry[1:], name[1:]
	}
	return len(entry) == 0 || len(entry) == 1 && entry[0] == ">"
}

// PermissionCovers reports whether an authorization entry applies to every name
// that the pattern name matches. Both are given as elements. Unlike [Covers],
// it treats a ">" at any position as the rest of the name.
func PermissionCovers(entry, name []string) bool {
	for len(name) > 0 && len(entry) > 0 && entry[0] != ">" {
		if name[0] == ">" || entry[0] != "*" && entry[0] != name[0] {
			return false
		}
		entry, name = entry[1:], name[1:]
	}
	return len(entry) > 0 && entry[0] == ">" || len(entry) == 0 && len(name) == 0
}
