package combination

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// A Scenario is settings and steps. Its text form is one line:
//
//	consumer=openwire ack=client; send urgent; send; receive; ack; close
type Scenario struct {
	Settings Settings
	Steps    []Step
}

// A Step is one action of a client or an operator, or one event.
type Step struct {
	Verb    string
	Index   int      // the consumer, broker or link that the verb applies to
	Options []string // properties of the message, for send
}

var messageOptions = []string{"urgent", "blue", "second", "group1", "group2", "expiring", "delayed", "repeated", "postponed"}

func (s Step) has(option string) bool { return slices.Contains(s.Options, option) }

func (s Step) String() string {
	words := []string{s.Verb}
	if s.Index != 0 {
		words = append(words, strconv.Itoa(s.Index))
	}
	return strings.Join(append(words, s.Options...), " ")
}

func (s Scenario) String() string {
	var settings []string
	for _, f := range features {
		if v, ok := s.Settings[f.name]; ok {
			settings = append(settings, f.name+"="+v)
		}
	}
	parts := []string{strings.Join(settings, " ")}
	for _, step := range s.Steps {
		parts = append(parts, step.String())
	}
	return strings.Join(parts, "; ")
}

func (s Scenario) uses(verbs ...string) bool {
	return slices.ContainsFunc(s.Steps, func(step Step) bool { return slices.Contains(verbs, step.Verb) })
}

// Parse reads the text form of a scenario.
func Parse(text string) (Scenario, error) {
	parts := strings.Split(text, ";")
	s := Scenario{Settings: Settings{}}
	for word := range strings.FieldsSeq(parts[0]) {
		name, value, _ := strings.Cut(word, "=")
		f, ok := featureNamed(name)
		if !ok || f.inSteps {
			return s, fmt.Errorf("unknown setting %q: settings come before the first semicolon and are listed in docs/dev/combinations.md", name)
		}
		if !slices.Contains(f.values, value) {
			return s, fmt.Errorf("setting %s: unknown value %q, allowed are %v", name, value, f.values)
		}
		s.Settings[name] = value
	}
	if !s.Settings.valid() {
		return s, fmt.Errorf("the settings %q exclude each other", parts[0])
	}
	for i, part := range parts[1:] {
		step, err := parseStep(strings.Fields(part))
		if err != nil {
			return s, fmt.Errorf("step %d: %w", i+1, err)
		}
		s.Steps = append(s.Steps, step)
	}
	return s, nil
}

func parseStep(words []string) (Step, error) {
	if len(words) == 0 || verbs[words[0]] == nil {
		return Step{}, fmt.Errorf("%q does not begin with one of %v", words, slices.Sorted(maps.Keys(verbs)))
	}
	step := Step{Verb: words[0]}
	for _, word := range words[1:] {
		if n, err := strconv.ParseUint(word, 10, 8); err == nil {
			step.Index = int(n)
		} else if slices.Contains(messageOptions, word) {
			step.Options = append(step.Options, word)
		} else {
			return step, fmt.Errorf("%q is neither an index from 0 to 255 nor one of %v", word, messageOptions)
		}
	}
	return step, nil
}

func (s Settings) consumers() int {
	if s.is("consumers=2") {
		return 2
	}
	return 1
}

// brokers returns the size of the network. The producer uses broker 0.
func (s Settings) brokers() int {
	switch s.get("network") {
	case "none":
		return 1
	case "two-hops", "hub":
		return 3
	}
	return 2
}

// brokerOf returns the broker at which a consumer starts.
func (s Settings) brokerOf(consumer int) int {
	if s.is("network=hub") {
		return 1 + consumer%2
	}
	return s.brokers() - 1
}

func (s Scenario) usesOption(options ...string) bool {
	return slices.ContainsFunc(s.Steps, func(step Step) bool { return slices.ContainsFunc(options, step.has) })
}
