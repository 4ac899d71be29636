package config

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/security/sslcontext"
)

// A difference says why a property may have another value in ActiveMQ.
type difference struct {
	reason   string
	decisive bool // see placeholders.tunes
}

func (p *placeholders) differs(name, value, reason string) {
	p.differences[name] = difference{reason, p.differences[name].decisive || !p.tunes && !portDefinition.MatchString(name+"="+value)}
}

func (l *loader) checkDifferences() {
	if l.props == nil {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(l.props.differences)) {
		d := l.props.differences[name]
		f := Finding{What: "${" + name + "}", Warning: !d.decisive, Reason: d.reason}
		if d.decisive {
			f.Verdict = Refused
		}
		l.report.add(f)
	}
}

// checkConfigurers records a difference if a configurer that was asked for a placeholder may give it another value in
// ActiveMQ. found is false if value is the placeholder's default.
func (p *placeholders) checkConfigurers(asked []*configurer, name, value string, found bool) {
	external := found && !p.isConfigured(name)
	if external && p.builtin[name] != "" {
		return
	}
	_, isProperty := p.system[name]
	_, isVariable := p.variable(name, p.relaxed)
	for i, c := range asked {
		_, inFile := c.files[name]
		certain := c.knownFiles && inFile && !isProperty && !isVariable
		switch {
		case c.unknown && !external && !certain:
			p.differs(name, value, "the configurer on "+c.at+" is not fully supported, and may give it another value: write the value itself, or list the files in <context:property-placeholder location=…>")
			return
		case i == len(asked)-1 && c.null != "" && value == c.null:
			p.differs(name, value, "in ActiveMQ, the nullValue of the configurer on "+c.at+" gives it another value: remove the setting that uses it")
		}
	}
}

// trailingComment matches a comment after a property value. Java treats such text as part of the
// value.
var trailingComment = regexp.MustCompile(`\s[#!]\s`)

// inDoubt reports whether an unread source of properties could give text another value.
func (l *loader) inDoubt(text string) bool {
	p := l.props
	if p.unread+p.credentials == "" && !strings.Contains(text, "#{") { // an expression may read a further source
		return false
	}
	_, err := l.expand(text)
	return err == nil && p.doubtful && p.unread+p.credentials != ""
}

// needsUnread is inDoubt for a value that does not belong in the file for logins.
func (l *loader) needsUnread(text string) bool { return l.inDoubt(text) && l.props.unread != "" }

// portOrOption matches a placeholder for the port of a URI or for the value of an option.
var portOrOption = regexp.MustCompile(`(:)\$\{[^{}:]*(?::\d+)?\}|(=)\$\{[^{}]*\}`)

// checkDoubtfulURI refuses a URI whose scheme, host or set of options may be in an unread source.
func (l *loader) checkDoubtfulURI(line int, what, uri string) {
	if l.needsUnread(portOrOption.ReplaceAllString(uri, "${1}${2}0")) {
		l.refuseDoubtful(line, what)
	}
}

// placingKeys select the store and the cluster, or expose replication.
var placingKeys = strings.Fields("broker.data store.directory store.replicas store.peers store.zkAddress store.zkPath store.bind store.plainLinks store.follow")

// checkDoubtfulKeys refuses the values that may select another store or cluster, expose replication or
// delete subscriptions. It runs after the flags and variables, which replace such values.
func (l *loader) checkDoubtfulKeys() {
	names := slices.Clone(placingKeys)
	if l.target.cfg.Messaging.IdleDurables > 0 {
		names = append(names, "messaging.offlineDurableSubscriberTimeout")
	}
	for _, name := range names {
		if f := l.last(name); f != nil && f.doubtful {
			l.amend(name, Refused, l.props.doubt())
		}
	}
}

// dependsOn records a property that Java itself reads, with its default, for checkJavaVariables.
func (l *loader) dependsOn(name, fallback string) {
	if l.props != nil {
		l.props.lookupOr(name, fallback)
	}
}

func (l *loader) refuseDoubtful(line int, what string) {
	l.report.add(Finding{Line: line, What: what, Verdict: Refused, Reason: l.props.doubt()})
}

func (p *placeholders) doubt() string {
	return "its value may be in " + cmp.Or(p.unread, p.credentials) + ", which is not read: write the value itself, or correct or remove that source"
}

var portDefinition = regexp.MustCompile(`^[^=]*(?i:port)=\d+$`)

// harmlessDefinition matches the properties without which a node admits no further client: a port, the
// widest address, its own certificate, and Java's public certificate authorities. It also matches a
// list of TLS versions with the oldest version that a node uses by default.
var harmlessDefinition = regexp.MustCompile(portDefinition.String() + `|^([^=]*=0\.0\.0\.0|jdk\.tls\.client\.protocols=.*TLSv1\.2.*|javax\.net\.ssl\.(keyStore.*|trustStorePassword=.*|trustStore=(.*[/\\])?cacerts))$`)

// checkJavaVariables refuses a property that the configuration uses, if ActiveMQ would take its value
// from one of Java's own variables or files of options. The variables are not applied, because they often serve other programs.
// A harmless property is only reported.
func (l *loader) checkJavaVariables() {
	p := l.props
	if p == nil {
		return
	}
	for _, d := range l.unappliedDefinitions() {
		if _, given := p.system[d.name]; given || !p.used[d.name] || p.builtin[d.name] != "" {
			continue
		}
		java := *p
		java.system = map[string]string{d.name: d.value}
		ours, defined := p.peek(d.name)
		if theirs, _ := java.peek(d.name); theirs == ours {
			continue
		}
		f := Finding{What: "-D" + d.name, Verdict: Ignored,
			Reason: "the configuration uses this property, but " + d.source + " is not applied: set the property in ACTIVEMQ_OPTS, or remove it"}
		differs := func(u propertyUse) bool { return u.name == d.name && (defined || u.fallback != d.value) }
		if slices.ContainsFunc(p.decisive, differs) && !harmlessDefinition.MatchString(d.name+"="+d.value) {
			f.Verdict = Refused
		}
		l.report.add(f)
	}
}

// checkDefinitions reports -D definitions that are not used, and property values that are empty or contain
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
		hasStrayText := func(c *configurer) bool {
			_, quoted := unquoted(c.files[name])
			return quoted || trailingComment.MatchString(c.files[name])
		}
		if slices.ContainsFunc(l.props.configurers, hasStrayText) {
			l.report.add(Finding{What: "${" + name + "}", Warning: true, Reason: "its value has quotes or a trailing comment, which become part of the value, as in ActiveMQ"})
		}
	}
	for _, name := range l.props.empty {
		l.report.add(Finding{What: "${" + name + "}", Warning: true, Reason: "its value is empty, so a setting that uses it may restrict nothing: give it a value, or remove that setting"})
	}
}
