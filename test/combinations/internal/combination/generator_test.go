package combination

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// violated evaluates the constraints directly, without the generator's propagation.
func violated(row Settings) bool {
	return slices.ContainsFunc(constraints, func(c constraint) bool {
		return slices.Contains(c.when.values, row[c.when.name]) && !slices.Contains(c.then.values, row[c.then.name])
	})
}

// The covering array contains each pair, unless an exhaustive search finds no valid row for it.
func TestEveryValidPairIsCovered(t *testing.T) {
	covered := map[pair]bool{}
	for _, row := range NewGenerator(1).rows {
		if violated(row) || len(row) != len(features) {
			t.Fatalf("the row %v is invalid", row)
		}
		for f, v := range row {
			for g, w := range row {
				covered[pair{f, v, g, w}] = true
			}
		}
	}
	for i, f := range features {
		for _, g := range features[i+1:] {
			for _, v := range f.values {
				for _, w := range g.values {
					if !covered[pair{f.name, v, g.name, w}] && extendable(Settings{f.name: v, g.name: w}) {
						t.Errorf("no scenario has %s=%s and %s=%s", f.name, v, g.name, w)
					}
				}
			}
		}
	}
}

// extendable tries all values of each feature that a constraint requires, given the values chosen so far.
// It leaves the other features open, so it can only err towards calling a pair valid.
func extendable(row Settings) bool {
	for _, c := range constraints {
		if !slices.Contains(c.when.values, row[c.when.name]) {
			continue
		}
		if v, ok := row[c.then.name]; !ok {
			return slices.ContainsFunc(c.then.values, func(v string) bool { return extendable(row.with(c.then.name, v)) })
		} else if !slices.Contains(c.then.values, v) {
			return false
		}
	}
	return true
}

func TestRowsAreValid(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		if row := randomRow(rng); violated(row) {
			t.Fatalf("the row %v is invalid", row)
		}
	}
}

// A feature that is not a setting must appear in the steps, or its pairs would be covered in name only.
func TestStepsUseTheirFeatures(t *testing.T) {
	words := map[string]string{
		"priorities=on": "urgent", "groups=on": "group", "expiry=on": "expiring", "resubscribe=on": "resubscribe",
		"schedule=delay": "delayed", "schedule=repeat": "repeated", "behaviour=partial": "close", "behaviour=consume": "ack",
	}
	g := NewGenerator(2)
	for n, row := range g.rows {
		s := g.Scenario(n)
		_, steps, _ := strings.Cut(s.String(), ";")
		for _, f := range features {
			word := row[f.name]
			if w, ok := words[f.name+"="+word]; ok {
				word = w
			}
			if f.inSteps && word != "none" && word != "off" && !strings.Contains(steps, word) {
				t.Errorf("%s=%s is missing in %v", f.name, row[f.name], s)
			}
			if !f.inSteps && s.Settings.get(f.name) != row[f.name] {
				t.Errorf("%s=%s is missing in %v", f.name, row[f.name], s)
			}
		}
	}
}

func TestScenariosCanBeRepeated(t *testing.T) {
	first, second := NewGenerator(3), NewGenerator(3)
	for n := range first.Covering() + 50 {
		s := first.Scenario(n)
		if again := second.Scenario(n); !reflect.DeepEqual(s, again) {
			t.Fatalf("scenario %d differs for one seed:\n%v\n%v", n, s, again)
		}
		if parsed, err := Parse(s.String()); err != nil || !reflect.DeepEqual(parsed, s) {
			t.Fatalf("Parse(%q) = %v, %v", s, parsed, err)
		}
	}
}

func TestParseExplainsErrors(t *testing.T) {
	for text, want := range map[string]string{
		"colour=red":           `unknown setting "colour"`,
		"ack=never":            "allowed are [individual",
		"consumer=mqtt ack=xa": "exclude each other",
		"; send; jump":         "step 2",
		"; send -1":            `"-1" is neither an index`,
	} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Parse(%q) = %v, want %q", text, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("consumer=openwire ack=client; send urgent; receive 1; ack")
	f.Fuzz(func(t *testing.T, text string) {
		s, err := Parse(text)
		if err != nil {
			return
		}
		if again, err := Parse(s.String()); err != nil || !reflect.DeepEqual(again, s) {
			t.Errorf("%q is printed as %q, which is read as %v, %v", text, s, again, err)
		}
	})
}

func TestShrink(t *testing.T) {
	cause, err := Parse("consumer=openwire ack=xa; send expiring; crash")
	if err != nil {
		t.Fatal(err)
	}
	large, err := Parse("producer=amqp consumer=openwire ack=xa network=hub prefetch=0; send; send urgent expiring; receive; crash; ack; close 1")
	if err != nil {
		t.Fatal(err)
	}
	got := Shrink(large, func(s Scenario) bool {
		if !s.Settings.valid() {
			t.Errorf("Shrink tried the invalid scenario %v", s)
		}
		return s.contains(cause)
	})
	if got.String() != cause.String() {
		t.Errorf("Shrink = %v, want %v", got, cause)
	}
}
