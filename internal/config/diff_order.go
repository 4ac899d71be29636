package config

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/message/wildcard"
)

// An entryOrder lists, in the order of the file, the policy entries whose position can matter. Of
// two overlapping patterns that are equally specific, such as a.*.> and *.b.>, the later applies.
type entryOrder []Destination

// add appends an entry, and drops an earlier entry with the same pattern.
func (o *entryOrder) add(kind Kind, pattern string) {
	if strings.Contains(pattern, "*") && strings.HasSuffix(pattern, ">") { // other patterns have a fixed precedence
		entry := Destination{Kind: kind, Name: pattern}
		*o = append(slices.DeleteFunc(*o, func(d Destination) bool { return d == entry }), entry)
	}
}

// overriddenBy returns the patterns that an entry overrides only because it comes later.
func (o entryOrder) overriddenBy(kind Kind, pattern string) value {
	var patterns []string
	for _, d := range o[:max(slices.Index(o, Destination{Kind: kind, Name: pattern}), 0)] {
		if d.Kind == kind && wildcard.PolicyOverrides(pattern, d.Name, "") && wildcard.PolicyOverrides(d.Name, pattern, "") {
			patterns = append(patterns, d.Name)
		}
	}
	slices.Sort(patterns)
	return value{text: strings.Join(patterns, ", ")}
}
