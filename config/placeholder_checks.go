package config

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/quorate/quorate/sslcontext"
)

// remark finds a comment behind a property's value, where Java knows none.
var trailingComment = regexp.MustCompile(`\s[#!]\s`)

// definitions looks whether what was defined for placeholders is used, and as it
// was meant.
func (l *loader) checkDefinitions() {
	used := map[string]bool{}
	if l.props != nil {
		used = l.props.used
	}
	l.unusedOptions(used)
	names := slices.Sorted(maps.Keys(used))
	for _, name := range slices.Sorted(maps.Keys(l.src.Define)) {
		if used[name] || strings.HasPrefix(name, sslcontext.JavaPrefix) || strings.HasPrefix(name, zkPrefix) {
			continue
		}
		f := Finding{What: "-D" + name, Verdict: Ignored, Reason: "nothing in the file uses it"}
		if n := nearest(name, names); n != "" {
			f.Reason += "; did you mean " + n + "?"
		}
		l.report.add(f)
	}
	if l.props == nil {
		return
	}
	for _, name := range names {
		v, ok := l.props.files[name]
		if _, quoted := unquoted(v); ok && (quoted || trailingComment.MatchString(v)) {
			l.report.add(Finding{What: "${" + name + "}", Warning: true, Reason: "its value has quotes or a remark in it, which belong to the value, as in ActiveMQ"})
		}
	}
}
