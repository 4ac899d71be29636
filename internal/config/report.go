package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// A Verdict says how the loader treated an element, an attribute, a flag or a variable.
type Verdict uint8

// The verdicts.
const (
	Honoured Verdict = iota // has the same meaning as in ActiveMQ
	Mapped                  // has a similar or stronger meaning; see the reason
	Ignored                 // has no effect; see the reason
	Refused                 // can be neither applied nor ignored safely; the node does not start
)

// String returns the word that reports print.
func (v Verdict) String() string {
	return [...]string{"honoured", "mapped", "ignored", "refused"}[v]
}

// A Finding is one line of a report.
type Finding struct {
	Line    int    // line in the file; 0 for a flag, a variable or a missing setting
	What    string // `replicatedLevelDB replicas="3"`, `<kahaDB>`, `--replicas=3`, `QUORATE_REPLICAS=3`; secrets masked
	Verdict Verdict
	Warning bool // the setting is honoured or mapped, but needs attention
	Reason  string

	Observable bool // a running node reports the same condition as a fact, such as the date of a certificate

	key      string // name of the key that it set
	cause    bool   // this finding may be the cause of other refusals
	doubtful bool   // see loader.needsUnread
	emptied  bool   // placeholders have made its value empty
	option   bool   // a JVM option that has no effect
}

// Label returns the word that reports print for f. A setting with a warning is never called honoured or mapped.
func (f *Finding) Label() string {
	if f.Warning && f.Verdict < Ignored {
		return "warning"
	}
	return f.Verdict.String()
}

// name returns the flag or variable that set a value.
func (f *Finding) name() string {
	name, _, _ := strings.Cut(f.What, "=")
	return name
}

// A Report lists the verdict on every part of a configuration, in file order. Flags and variables
// come last.
type Report struct {
	File     string // as given; empty without one
	Findings []Finding

	imported []string // names of the imported files; see At

	relativeStore bool    // see Config.StoreIsRelative
	written       written // for Diff

	conf, data string   // the configuration and data directories, for ConfFiles
	read       []string // paths of the files that were read
}

// Refused returns the findings that prevent the node from starting.
func (r *Report) Refused() []Finding {
	return r.filter(func(f Finding) bool { return f.Verdict == Refused })
}

// Warnings returns the findings to show at startup: ignored settings and warnings.
func (r *Report) Warnings() []Finding {
	return r.filter(func(f Finding) bool { return f.Verdict == Ignored || f.Warning })
}

// Options returns the findings for JVM options that have no effect. Their reasons name the
// replacements.
func (r *Report) Options() []Finding { return r.filter(func(f Finding) bool { return f.option }) }

// Labelled returns the findings with the given [Finding.Label].
func (r *Report) Labelled(label string) []Finding {
	return r.filter(func(f Finding) bool { return f.Label() == label })
}

func (r *Report) filter(keep func(Finding) bool) []Finding {
	var out []Finding
	for _, f := range r.Findings {
		if keep(f) {
			out = append(out, f)
		}
	}
	return out
}

// From returns the source of a key's value: "activemq.xml:12", a flag or a variable. With several
// keys, it uses the first key that is set. It returns "" if none is set.
func (r *Report) From(keys ...string) string {
	for _, key := range keys {
		for i := len(r.Findings) - 1; i >= 0; i-- { // flags and variables take precedence and are sorted last
			f := r.Findings[i]
			if f.key != key || f.Verdict == Refused || f.Verdict == Ignored {
				continue
			}
			if f.Line > 0 {
				return r.At(f.Line)
			}
			return f.name()
		}
	}
	return ""
}

// Text formats a finding as `config check` and startup errors print it: "activemq.xml:12: refused:
// WHAT: REASON".
func (r *Report) Text(f Finding) string {
	var b strings.Builder
	if f.Line > 0 {
		b.WriteString(r.At(f.Line) + ": ")
	}
	fmt.Fprintf(&b, "%s: %s", f.Label(), f.What)
	if f.Reason != "" {
		fmt.Fprintf(&b, ": %s", f.Reason)
	}
	return b.String()
}

func (r *Report) add(f Finding) {
	f.redact()
	r.Findings = append(r.Findings, f)
}

// sort puts the findings in file order. Findings without a line come last.
func (r *Report) sort() {
	slices.SortStableFunc(r.Findings, func(a, b Finding) int {
		if (a.Line == 0) != (b.Line == 0) {
			return cmp.Compare(b.Line, a.Line)
		}
		return cmp.Compare(a.Line, b.Line)
	})
}

// A RefusedError is returned for a configuration that has refused findings.
type RefusedError struct{ Report *Report }

// Error lists the refused findings and their possible causes, formatted as by `config check`.
func (e *RefusedError) Error() string {
	var lines []string
	for _, f := range e.Report.filter(func(f Finding) bool { return f.Verdict == Refused || f.cause }) {
		lines = append(lines, e.Report.Text(f))
	}
	return strings.Join(lines, "\n")
}

// nearest returns the known name that is closest to a misspelt name, or "" if none is close.
func nearest(name string, known []string) string {
	best, bestDistance := "", 1+len(name)/3
	for _, k := range known {
		if d := distance(strings.ToLower(name), strings.ToLower(k)); d <= bestDistance && (best == "" || d < bestDistance) {
			best, bestDistance = k, d
		}
	}
	return best
}

// distance returns the Levenshtein distance between a and b, in bytes.
func distance(a, b string) int {
	if len(a) > 64 || len(b) > 64 {
		return 64
	}
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := 1; i <= len(a); i++ {
		prev := row[0]
		row[0] = i
		for j := 1; j <= len(b); j++ {
			cost := 1
			if a[i-1] == b[j-1] {
				cost = 0
			}
			prev, row[j] = row[j], min(row[j]+1, row[j-1]+1, prev+cost)
		}
	}
	return row[len(b)]
}
