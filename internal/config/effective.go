package config

import (
	"strconv"
	"strings"
)

// An EffectiveSetting is the value of a key that exists once per node.
type EffectiveSetting struct {
	Name    string
	Value   string // as configured, with placeholders expanded and secrets hidden; empty if From is empty
	Default string // the default value, or a description of the behaviour without a value
	From    string // see Report.From; empty if the default applies
	Note    string // how the loader interpreted the value, or a warning
}

// Effective returns the keys that exist once per node, in the order of the reference page. The
// values come from the findings, so they reveal no more than `config check` does.
func (r *Report) Effective() []EffectiveSetting {
	applied := map[string]*Finding{}
	for i := range r.Findings { // flags and variables take precedence and are sorted last
		if f := &r.Findings[i]; f.key != "" && f.Verdict != Refused && f.Verdict != Ignored {
			applied[f.key] = f
		}
	}
	var all []EffectiveSetting
	for i := range keys {
		k := &keys[i]
		if k.scoped() {
			continue
		}
		s := EffectiveSetting{Name: k.Name, Default: k.Default}
		if s.Default == "" {
			s.Default = strings.ReplaceAll(k.Without, "`", "")
		}
		if f := applied[k.Name]; f != nil {
			s.Value, s.From, s.Note = f.value(), f.name(), f.Reason
			if f.Line > 0 {
				s.From = r.At(f.Line)
			}
			if k.Secret {
				s.Value = hidden
			}
		}
		all = append(all, s)
	}
	return all
}

// value returns the value in What, which has one of these forms:
//
//	--flag=value
//	element attribute="value"
//	element attribute="${placeholder}" = "value"
//	<element>
func (f *Finding) value() string {
	_, text, assigned := strings.Cut(f.What, "=")
	if !assigned {
		return f.What
	}
	if written, err := strconv.QuotedPrefix(text); err == nil {
		if expanded, ok := strings.CutPrefix(text[len(written):], " = "); ok {
			text = expanded
		}
	}
	if plain, err := strconv.Unquote(text); err == nil {
		return plain
	}
	return text
}
