package config

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/message/wildcard"
)

// An entryOrder holds the policy entries whose position in the file can matter. Of two overlapping
// patterns that are equally specific, such as a.*.> and *.b.>, the later applies.
type entryOrder struct {
	added     uint64
	positions map[Destination]uint64 // of the last entry with each pattern, from 1
	byPattern wildcard.Index[Destination]
}

// add appends an entry, and drops an earlier entry with the same pattern.
func (o *entryOrder) add(kind Kind, pattern string) {
	if !strings.Contains(pattern, "*") || !strings.HasSuffix(pattern, ">") { // such patterns have a fixed precedence
		return
	}
	if o.positions == nil {
		o.positions = map[Destination]uint64{}
	}
	entry := Destination{Kind: kind, Name: pattern}
	o.byPattern.Delete(pattern, o.positions[entry])
	o.added++
	o.positions[entry] = o.added
	o.byPattern.Add(pattern, o.added, entry)
}

// overriddenBy returns the patterns that an entry overrides only because it comes later.
func (o *entryOrder) overriddenBy(kind Kind, pattern string) value {
	var patterns []string
	position := o.positions[Destination{Kind: kind, Name: pattern}]
	for _, d := range o.byPattern.Overlapping(pattern) {
		isEarlier := d.Kind == kind && o.positions[d] < position
		if isEarlier && wildcard.PolicyOverrides(pattern, d.Name, "") && wildcard.PolicyOverrides(d.Name, pattern, "") {
			patterns = append(patterns, d.Name)
		}
	}
	slices.Sort(patterns)
	return value{text: strings.Join(patterns, ", ")}
}
