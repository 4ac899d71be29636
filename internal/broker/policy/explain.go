package policy

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/message"
)

// An Explanation is the effective policy of one destination.
type Explanation struct {
	Destination message.Destination
	Entry       Held   // the policy entry that applies
	Redelivery  Held   // the Redelivery that applies
	Others      []Held // other matching entries, which a more specific or later entry overrides
	Settings    []Setting
}

// A Setting is one value of a policy, with its origin.
type Setting struct {
	Name    string // the attribute name
	Value   string // in configuration syntax
	Default string
	From    string // location in the configuration; empty for the default
}

// Held identifies a policy entry by its pattern. The zero value means no entry.
type Held struct {
	Pattern string // empty for a default entry
	At      string // location in the configuration
}

// Explain returns the effective policy of d and the origin of each value. The settings are in the
// order of the fields of Policy.
func (ps *Set) Explain(d message.Destination) Explanation {
	x := Explanation{Destination: d}
	origins := map[string]string{}
	chosen := ps.EntryFor(d)
	if chosen != nil {
		maps.Copy(origins, chosen.Said)
		x.Entry = Held{chosen.Pattern, chosen.At}
	}
	for i := range ps.Entries {
		if e := &ps.Entries[i]; e != chosen && matches(e.Kind, e.Pattern, d) {
			x.Others = append(x.Others, Held{e.Pattern, e.At})
		}
	}
	r := ps.redelivery(d)
	if from := ps.dropFailed(r); from != "" {
		origins["processFailed"] = from
	}
	if r != nil {
		for _, name := range redeliveryNames {
			delete(origins, name)
		}
		maps.Copy(origins, r.Said)
		x.Redelivery = Held{r.Pattern, r.At}
	}
	if ps.Drop.takes(d) {
		origins["deadLetterStrategy"] = ps.Drop.Said
	}
	x.add(reflect.ValueOf(ps.For(d)), reflect.ValueOf(Default()), origins)
	return x
}

// redeliveryNames are the attributes that a Redelivery replaces.
var redeliveryNames = []string{"maximumRedeliveries", "initialRedeliveryDelay", "redeliveryDelay", "backOffMultiplier", "maximumRedeliveryDelay"}

// RedeliveryNames returns the attributes that a Redelivery overrides, as spelled in the attr tags
// of Policy.
func RedeliveryNames() []string { return slices.Clone(redeliveryNames) }

// add appends the fields of a Policy or of one of its nested structs.
func (x *Explanation) add(v, def reflect.Value, origins map[string]string) {
	for i := range v.NumField() {
		name, ok := v.Type().Field(i).Tag.Lookup("attr")
		if !ok {
			x.add(v.Field(i), def.Field(i), origins)
			continue
		}
		x.Settings = append(x.Settings, Setting{Name: name, Value: formatValue(v.Field(i).Interface()),
			Default: formatValue(def.Field(i).Interface()), From: origins[name]})
	}
}

func formatValue(v any) string {
	d, ok := v.(time.Duration)
	switch {
	case !ok:
		return fmt.Sprint(v)
	case d == 0:
		return "0"
	}
	text := d.String()
	for _, zero := range []string{"m0s", "h0m"} { // print 1h0m0s as 1h
		if strings.HasSuffix(text, zero) {
			text = text[:len(text)-2]
		}
	}
	return text
}
