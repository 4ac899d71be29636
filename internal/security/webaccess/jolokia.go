package webaccess

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"unicode/utf8"
)

// Jolokia is the policy of a jolokia-access.xml. A nil policy allows everything.
// A nil list represents a missing section, which allows everything. An empty list allows nothing.
type Jolokia struct {
	Hosts    []Addresses // <remote>
	Remote   []string    // Hosts as written
	Methods  []string    // <http>, in lower case
	Commands []string    // <commands>, in lower case

	StrictOrigin bool     // <strict-checking/>
	IgnoreScheme bool     // <ignore-scheme/>
	Origins      []string // <allow-origin> patterns in lower case; none: every origin

	Allow, Deny []MBeanRule
}

// An MBeanRule is an <mbean> entry. Its lists hold patterns.
type MBeanRule struct {
	Name              MBean
	Read, Write, Exec []string
}

// An MBean is an object name, or a pattern for object names.
type MBean struct {
	Domain string
	Keys   []Key
	Open   bool // the pattern allows further keys
}

// A Key is one property of an object name.
type Key struct{ Name, Value string }

// BrokerDomain is the domain of the broker's MBeans.
const BrokerDomain = "org.apache.activemq"

// AnyValue represents a key whose value is unknown in the MBean name passed to [Jolokia.For]. The
// resulting MBeanPolicy allows a request only if the policy allows it for every possible value of
// that key.
const AnyValue = "\x00"

// Digest identifies the rules other than <remote>. It is empty for a nil policy.
func (j *Jolokia) Digest() string {
	if j == nil {
		return ""
	}
	text, _ := json.Marshal([]any{j.Methods, j.Commands, j.StrictOrigin, j.IgnoreScheme, j.Origins, j.Allow, j.Deny}) // strings and booleans always encode
	return fmt.Sprintf("%x", sha256.Sum256(text))
}

// Equal reports whether two policies have the same rules.
func (j *Jolokia) Equal(o *Jolokia) bool {
	return j.Digest() == o.Digest() && (j == nil || (j.Hosts == nil) == (o.Hosts == nil) && slices.Equal(j.Remote, o.Remote))
}

// AllowsHost reports whether <remote> allows a client.
func (j *Jolokia) AllowsHost(client netip.Addr) bool {
	return j == nil || j.Hosts == nil || slices.ContainsFunc(j.Hosts, func(set Addresses) bool { return set(client) })
}

// AllowsMethod reports whether <http> allows an HTTP method.
func (j *Jolokia) AllowsMethod(method string) bool {
	return j == nil || j.Methods == nil || slices.Contains(j.Methods, strings.ToLower(method))
}

// AllowsCommand reports whether <commands> allows a request type.
func (j *Jolokia) AllowsCommand(command string) bool {
	return j == nil || j.Commands == nil || slices.Contains(j.Commands, command)
}

// AllowsOrigin reports whether <cors> allows the Origin or Referer of a request. secure says that the
// request came over TLS.
func (j *Jolokia) AllowsOrigin(origin string, secure bool) bool {
	switch {
	case j == nil || !j.StrictOrigin:
		return true
	case origin == "", !secure && !j.IgnoreScheme && strings.HasPrefix(origin, "https:"):
		return false
	}
	return len(j.Origins) == 0 || matchesAny(j.Origins, origin)
}

// NamesOrigin reports whether <allow-origin> has this very origin. A pattern does not count, because a common one such
// as *://localhost* also matches the sites of strangers. Neither does null, which any page can send.
func (j *Jolokia) NamesOrigin(origin string) bool {
	return j != nil && strings.Contains(origin, "://") && slices.Contains(j.Origins, origin)
}

// MBeanPolicy is the part of a policy that concerns one MBean.
type MBeanPolicy struct {
	policy      *Jolokia
	allow, deny []*MBeanRule
	exact       []*MBeanRule // the <allow> entries that may name the MBean without a pattern
}

// For selects the rules for an MBean. As in Jolokia, an <allow> entry replaces an earlier one of the same name, and an
// exact name overrides the patterns. Jolokia's choice among different patterns is undefined, so all of them apply.
func (j *Jolokia) For(name MBean) MBeanPolicy {
	p := MBeanPolicy{policy: j}
	if j == nil {
		return p
	}
	for i := range j.Allow {
		rule := &j.Allow[i]
		if rule.Name.matches(&name, false) {
			p.allow = append(slices.DeleteFunc(p.allow, rule.sameName), rule)
		}
		if rule.Name.matches(&name, true) && !rule.Name.isPattern() {
			p.exact = append(slices.DeleteFunc(p.exact, rule.sameName), rule)
		}
	}
	for i := range j.Deny {
		if j.Deny[i].Name.matches(&name, true) {
			p.deny = append(p.deny, &j.Deny[i])
		}
	}
	return p
}

// Allows reports whether a command (read, write or exec) may be applied to an attribute or operation.
// An operation is given by its name and its signature. <deny> takes precedence over <allow> and <commands>.
func (p *MBeanPolicy) Allows(command string, member ...string) bool {
	names := func(r *MBeanRule) bool {
		patterns := r.Exec
		switch command {
		case "read":
			patterns = r.Read
		case "write":
			patterns = r.Write
		}
		return slices.ContainsFunc(member, func(m string) bool { return matchesAny(patterns, m) })
	}
	allowed := slices.ContainsFunc(p.allow, names) && !slices.ContainsFunc(p.exact, func(r *MBeanRule) bool { return !names(r) })
	return !slices.ContainsFunc(p.deny, names) && (p.policy.AllowsCommand(command) || allowed)
}

func (r *MBeanRule) sameName(o *MBeanRule) bool {
	a, b := &r.Name, &o.Name
	return a.Domain == b.Domain && a.Open == b.Open && len(a.Keys) == len(b.Keys) &&
		!slices.ContainsFunc(a.Keys, func(k Key) bool { return !slices.Contains(b.Keys, k) })
}

func (m *MBean) isPattern() bool {
	return m.Open || strings.ContainsAny(m.Domain, "*?") || slices.ContainsFunc(m.Keys, func(k Key) bool { return strings.ContainsAny(k.Value, "*?") })
}

// matches reports whether the pattern m matches a name. If the name has a key whose value is
// AnyValue, the parameter unknown decides whether that key matches.
func (m *MBean) matches(name *MBean, unknown bool) bool {
	if len(m.Keys) > len(name.Keys) || len(m.Keys) < len(name.Keys) && !m.Open || !Glob(m.Domain, name.Domain) {
		return false
	}
	return !slices.ContainsFunc(m.Keys, func(want Key) bool {
		i := slices.IndexFunc(name.Keys, func(k Key) bool { return k.Name == want.Name })
		if i >= 0 && name.Keys[i].Value == AnyValue {
			return want.Value != "*" && !unknown
		}
		return i < 0 || !Glob(want.Value, name.Keys[i].Value)
	})
}

// ParseMBean reads an object name or a pattern, in linear time. The errors have Java's wording.
func ParseMBean(text string) (MBean, error) {
	domain, rest, ok := strings.Cut(text, ":")
	if !ok {
		return MBean{}, javaError("Domain part must be specified")
	}
	m, seen := MBean{Domain: domain}, map[string]bool{}
	for rest != "" {
		var part string
		if part, rest = cutKey(rest); part == "*" {
			m.Open = true
			continue
		}
		name, value, ok := strings.Cut(part, "=")
		switch {
		case !ok || name == "":
			return MBean{}, javaError(fmt.Sprintf("Invalid character or missing value in %.200q: want key=value", part))
		case seen[name]:
			return MBean{}, fmt.Errorf("key `%.200s' already defined", name)
		}
		seen[name] = true
		m.Keys = append(m.Keys, Key{name, value})
	}
	if len(m.Keys) == 0 && !m.Open {
		return MBean{}, javaError("Key properties cannot be empty")
	}
	return m, nil
}

// A javaError is an error with the text of a Java exception.
type javaError string

// Error returns the text.
func (e javaError) Error() string { return string(e) }

// cutKey cuts at the first comma that is not in quotes.
func cutKey(text string) (part, rest string) {
	quoted := false
	for i := 0; i < len(text); i++ {
		switch {
		case text[i] == '\\' && quoted:
			i++
		case text[i] == '"':
			quoted = !quoted
		case text[i] == ',' && !quoted:
			return text[:i], text[i+1:]
		}
	}
	return text, ""
}

func matchesAny(patterns []string, text string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool { return Glob(p, text) })
}

// Glob matches text with a pattern in which * is any text and ? any character.
func Glob(pattern, text string) bool {
	star, mark := -1, 0
	i, j := 0, 0
	for j < len(text) {
		switch {
		case i < len(pattern) && pattern[i] == '*':
			star, mark = i, j
			i++
		case i < len(pattern) && pattern[i] == '?' && utf8.RuneStart(text[j]):
			_, size := utf8.DecodeRuneInString(text[j:])
			i, j = i+1, j+size
		case i < len(pattern) && pattern[i] == text[j]:
			i, j = i+1, j+1
		case star >= 0:
			mark++
			i, j = star+1, mark
		default:
			return false
		}
	}
	return strings.TrimLeft(pattern[i:], "*") == ""
}

// AllowsOnBroker reports whether a command may be applied to an attribute or operation (member) of
// every ActiveMQ MBean with the given keys. keys lists the keys that follow brokerName, as in
// "destinationType=Queue,destinationName=". A key with an empty value stands for every possible
// value.
func (j *Jolokia) AllowsOnBroker(command, keys string, member ...string) bool {
	name := MBean{Domain: BrokerDomain, Keys: []Key{{"type", "Broker"}, {"brokerName", AnyValue}}}
	for pair := range strings.FieldsFuncSeq(keys, func(r rune) bool { return r == ',' }) {
		key, value, _ := strings.Cut(pair, "=")
		name.Keys = append(name.Keys, Key{key, cmp.Or(value, AnyValue)})
	}
	p := j.For(name)
	return p.Allows(command, member...)
}
