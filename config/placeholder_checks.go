package config

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/quorate/quorate/sslcontext"
)

// trailingComment matches a comment after a property value. Java treats such text as part of the
// value.
var trailingComment = regexp.MustCompile(`\s[#!]\s`)

// checkDefinitions reports -D definitions that are not used, and property values that contain
// quotes or a trailing comment.
func (l *loader) checkDefinitions() {
	used := map[string]bool{}
	if l.props != nil {
		used = l.props.used
	}
	l.unusedOptions(used)
	names := slices.Sorted(maps.Keys(used))
	for _, name := range slices.Sorted(maps.Keys(l.src.Define)) {
		if used[name] || strings.HasPrefix(name, sslcontext.JavaPrefix) || strings.HasPrefix(name, zkPrefix) ||
			name == "jdk.tls.client.protocols" || name == "jdk.tls.client.cipherSuites" {
			continue
		}
		f := Finding{What: "-D" + name, Verdict: Ignored, Reason: "the configuration does not use this property"}
		if n := nearest(name, names); n != "" {
			f.Reason += "; did you mean " + n + "?"
		}
		l.report.add(f)
	}
	if l.props == nil {
		return
	}
	for _, name := range names {
		if later, ok := l.props.conflicts[name]; ok {
			if v, _ := l.props.lookup(name); v == later {
				l.report.add(Finding{What: "${" + name + "}", Verdict: Refused, Reason: "two placeholder configurers give it different values, and ActiveMQ uses the first: remove one of the values"})
			}
		}
		v, ok := l.props.files[name]
		if _, quoted := unquoted(v); ok && (quoted || trailingComment.MatchString(v)) {
			l.report.add(Finding{What: "${" + name + "}", Warning: true, Reason: "its value has quotes or a trailing comment, which become part of the value, as in ActiveMQ"})
		}
	}
}
