package combination

import (
	"maps"
	"slices"
)

// Shrink returns a smaller scenario for which fails still returns true. It removes steps, settings
// and message options until no single removal is possible.
func Shrink(s Scenario, fails func(Scenario) bool) Scenario {
	for size := -1; size != len(s.String()); {
		size = len(s.String())
		s = shrinkSettings(s, fails)
		s = shrinkSteps(s, fails)
		s = shrinkOptions(s, fails)
	}
	return s
}

func shrinkSteps(s Scenario, fails func(Scenario) bool) Scenario {
	for chunk := (len(s.Steps) + 1) / 2; chunk > 0; chunk /= 2 {
		for end := len(s.Steps); end > 0; end -= chunk {
			smaller := Scenario{s.Settings, slices.Delete(slices.Clone(s.Steps), max(end-chunk, 0), end)}
			if fails(smaller) {
				s = smaller
			}
		}
	}
	return s
}

// shrinkSettings removes the settings that the failure does not need. It visits the features in
// reverse order, because an option depends on the protocol, which comes earlier in the table.
func shrinkSettings(s Scenario, fails func(Scenario) bool) Scenario {
	for _, f := range slices.Backward(features) {
		if _, ok := s.Settings[f.name]; !ok {
			continue
		}
		smaller := Scenario{maps.Clone(s.Settings), s.Steps}
		delete(smaller.Settings, f.name)
		if smaller.Settings.valid() && fails(smaller) {
			s = smaller
		}
	}
	return s
}

func shrinkOptions(s Scenario, fails func(Scenario) bool) Scenario {
	for _, option := range messageOptions {
		if !s.usesOption(option) {
			continue
		}
		smaller := Scenario{s.Settings, slices.Clone(s.Steps)}
		for i, step := range s.Steps {
			smaller.Steps[i].Options = slices.DeleteFunc(slices.Clone(step.Options), func(o string) bool { return o == option })
		}
		if fails(smaller) {
			s = smaller
		}
	}
	return s
}

// contains reports whether a scenario has all settings, verbs and message options of a smaller one.
func (s Scenario) contains(small Scenario) bool {
	for name, value := range small.Settings {
		if s.Settings.get(name) != value {
			return false
		}
	}
	return !slices.ContainsFunc(small.Steps, func(step Step) bool {
		return !s.uses(step.Verb) || slices.ContainsFunc(step.Options, func(o string) bool { return !s.usesOption(o) })
	})
}
