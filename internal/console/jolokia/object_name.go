package jolokia

import (
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/quorate/quorate/internal/security/webaccess"
)

// A name is a JMX object name or pattern: "domain:key=value,key=value". The keys keep their
// original order.
type name struct {
	domain string
	keys   []property
	open   bool // the pattern ends in * and allows additional keys
}

type property struct{ key, value string }

// parseName parses an object name or pattern.
func parseName(text string) (name, error) {
	m, err := webaccess.ParseMBean(text)
	n := name{domain: m.Domain, open: m.Open, keys: make([]property, len(m.Keys))}
	for i, k := range m.Keys {
		n.keys[i] = property{k.Name, k.Value}
	}
	return n, err
}

func (n *name) value(key string) (string, bool) {
	for _, p := range n.keys {
		if p.key == key {
			return p.value, true
		}
	}
	return "", false
}

// pattern reports whether the name has wildcards.
func (n *name) pattern() bool {
	wild := func(s string) bool { return strings.ContainsAny(s, "*?") }
	return n.open || wild(n.domain) || slices.ContainsFunc(n.keys, func(p property) bool { return wild(p.value) })
}

// matches reports whether n, a name or a pattern, matches o. The order of the keys is irrelevant.
func (n *name) matches(o *name) bool {
	if len(n.keys) > len(o.keys) || len(n.keys) < len(o.keys) && !n.open || !webaccess.Glob(n.domain, o.domain) {
		return false
	}
	for _, p := range n.keys {
		if v, exists := o.value(p.key); !exists || !webaccess.Glob(p.value, v) {
			return false
		}
	}
	return true
}

// String returns the name with its keys in their original order.
func (n *name) String() string { return n.text(n.keys) }

// canonical returns the name with its keys in alphabetical order.
func (n *name) canonical() string {
	var buf [8]property // avoids an allocation; one request may format 100,000 names
	keys := append(buf[:0], n.keys...)
	slices.SortFunc(keys, func(a, b property) int { return cmp.Compare(a.key, b.key) })
	return n.text(keys)
}

func (n *name) text(keys []property) string {
	var b strings.Builder
	size := len(n.domain) + 4
	for _, p := range keys {
		size += len(p.key) + len(p.value) + 2
	}
	b.Grow(size)
	b.WriteString(n.domain)
	b.WriteByte(':')
	for i, p := range keys {
		if i > 0 {
			b.WriteByte(',')
		}
		b.WriteString(p.key)
		b.WriteByte('=')
		b.WriteString(p.value)
	}
	if n.open {
		if len(keys) > 0 {
			b.WriteByte(',')
		}
		b.WriteByte('*')
	}
	return b.String()
}

// encoding replaces the characters that an object name cannot contain, as ActiveMQ does. The
// encoding is not reversible.
var encoding = strings.NewReplacer(":", "_", ",", "_", "'", "_", `"`, "_", "\n", "_", "?", "&qe;", "=", "&amp;", "*", "&ast;")

func encode(part string) string {
	if !utf8.ValidString(part) {
		part = string([]rune(part)) // replace invalid bytes with U+FFFD, as the JSON output does
	}
	if !strings.ContainsAny(part, ":,'\"\n?=*") { // fast path for nearly all names
		return part
	}
	return encoding.Replace(part)
}

// with returns a copy of the name with additional keys. It encodes their values.
func (n *name) with(pairs ...string) name {
	o := name{domain: n.domain, keys: slices.Grow(slices.Clone(n.keys), len(pairs)/2)}
	for i := 0; i < len(pairs); i += 2 {
		o.keys = append(o.keys, property{pairs[i], encode(pairs[i+1])})
	}
	return o
}
