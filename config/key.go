package config

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/access"
)

// A Key is one thing that can be configured.
type Key struct {
	Name    string   // dotted, in the order of the reference page
	Flag    string   // without dashes; empty if there is none
	Env     string   // QUORATE_…; empty if there is none
	XML     []string // element paths under the root, `@attribute` or `?option` of a connector's URI at the end; without: the element is the value
	Type    string   // one of the types that the reference page explains
	Default string   // as text, parsed like any other value
	Without string   // what an empty Default means, in words
	Doc     string
	Since   string
	Secret  bool // never printed, and no flag, since other users see command lines

	set setter
}

// A setter reads a value into what is being configured. The note is the reason
// of a finding that is mapped and not simply honoured.
type setter func(t *target, text string) (note string, err error)

// target is what a key writes to: the configuration, and what the loader is at
// of the things that a file has several of.
type target struct {
	cfg         *Config
	conn        *Connector
	policy      *Policy
	interceptor headerInterceptor
	chain       HeaderInterceptor // the interceptors of policy that have been read
	redelivery  *Redelivery
	topic       *VirtualTopic
	composite   *Composite
	forward     *Forward
	mirror      *Mirror
	access      accessState
	account     *account
	permission  *access.Entry
	network     *Network
	line        int  // of the element or attribute
	kind        Kind // that it speaks of, if it does

	percents percents
	ssl      ssl
	stomp    bindOverride // from outside the file
	openwire bindOverride
	amqp     bindOverride
	mqtt     bindOverride
	console  bindOverride
}

// Keys gives the table, in the order of the reference page.
func Keys() []Key { return slices.Clone(keys) }

// byXML finds the key of a path, and the path under which it is in the table.
var byXML = func() map[string]*Key {
	m := map[string]*Key{}
	for i := range keys {
		for _, path := range keys[i].XML {
			if m[path] != nil {
				panic("two keys for " + path)
			}
			m[path] = &keys[i]
		}
	}
	return m
}()

func keyNamed(name string) *Key {
	for i := range keys {
		if keys[i].Name == name {
			return &keys[i]
		}
	}
	panic("no key " + name)
}

// setDefaults gives every key whose name starts with prefix its default.
func setDefaults(t *target, prefix string) {
	for i := range keys {
		k := &keys[i]
		if k.Default == "" || !strings.HasPrefix(k.Name, prefix) || k.scoped() != (prefix != "") {
			continue
		}
		if _, err := k.set(t, k.Default); err != nil {
			panic(fmt.Sprintf("default of %s: %v", k.Name, err))
		}
	}
}

// scopes are the first parts of the names of keys that exist several times.
var scopes = []string{"connector", "policy", "interceptor", "redelivery", "virtualTopic", "composite", "forward", "mirroredQueue", "user", "permission", "network"}

func (k *Key) scoped() bool {
	scope, _, _ := strings.Cut(k.Name, ".")
	return slices.Contains(scopes, scope)
}

// say notes where an attribute of a policy was written.
func (t *target) recordLine(k *Key) {
	scope, name, _ := strings.Cut(k.Name, ".")
	switch {
	case scope == "policy" && t.policy != nil:
		t.policy.Said[name] = t.line
	case scope == "redelivery" && t.redelivery != nil:
		t.redelivery.Said[name] = t.line
	}
}

// newConnector is one with the defaults of the table.
func newConnector(name, scheme string) Connector {
	c := Connector{Name: name, Scheme: scheme, Speaks: protocols[scheme].speaks}
	setDefaults(&target{conn: &c}, "connector.")
	return c
}

// PolicyOf is what a policyEntry holds that says nothing.
func PolicyOf(kind Kind, pattern string) Policy {
	p := Policy{Kind: kind, Pattern: pattern, Said: Said{}}
	setDefaults(&target{policy: &p}, "policy.")
	return p
}

// The setters of the types.

func text(field func(*target) *string) setter {
	return func(t *target, s string) (string, error) {
		*field(t) = strings.TrimSpace(s)
		return "", nil
	}
}

// wordsOfOthers are words of other programs for what ours mean.
var wordAliases = map[string]string{"warning": "warn", "trace": "debug", "all": "debug", "fatal": "error", "err": "error", "plain": "text"}

func words(field func(*target) *string, allowed ...string) setter {
	return func(t *target, s string) (string, error) {
		w := strings.ToLower(strings.TrimSpace(s))
		known, others := wordAliases[w]
		if others {
			w = known
		}
		if !slices.Contains(allowed, w) {
			return "", fmt.Errorf("%q is not one of %s", s, strings.Join(allowed, ", "))
		}
		*field(t) = w
		if others {
			return "the same as " + w, nil
		}
		return "", nil
	}
}

func integer(field func(*target) *int, lo, hi int) setter {
	return func(t *target, s string) (string, error) {
		n, err := parseInt(s, lo, hi)
		if err != nil {
			return "", err
		}
		*field(t) = n
		return "", nil
	}
}

func size(field func(*target) *int64, lo, hi int64) setter {
	return func(t *target, s string) (string, error) {
		n, err := parseBytes(s)
		if err != nil {
			return "", err
		}
		if n == 0 && lo > 0 || n > hi {
			return "", fmt.Errorf("%q is out of range: want %s to %s", s, FormatBytes(lo), FormatBytes(hi))
		}
		if *field(t) = max(n, lo); n < lo {
			return fmt.Sprintf("raised to %s, the least", FormatBytes(lo)), nil
		}
		return "", nil
	}
}

// unlimited takes 0 for no limit, as ActiveMQ does. What that means is settled
// when everything has been read.
func unlimited(field func(*target) *int64, lo, hi int64, whole string) setter {
	limited := size(field, lo, hi)
	return func(t *target, s string) (string, error) {
		if n, err := parseBytes(s); err != nil || n != 0 {
			return limited(t, s)
		}
		*field(t) = 0
		return "no limit of its own: " + whole, nil
	}
}

func duration(field func(*target) *time.Duration, lo, hi time.Duration) setter {
	return func(t *target, s string) (string, error) {
		d, err := parseDuration(s)
		if err != nil {
			return "", err
		}
		if d < lo || d > hi {
			return "", fmt.Errorf("%q is out of range: want %s to %s", s, formatDuration(lo), formatDuration(hi))
		}
		*field(t) = d
		return "", nil
	}
}

// never lets -1 stand for 0, as ActiveMQ does where a limit is off.
func minusOneAsZero(set setter) setter {
	return func(t *target, s string) (string, error) {
		if strings.TrimSpace(s) == "-1" {
			s = "0"
		}
		return set(t, s)
	}
}

// noting gives the reason why a value is mapped and not simply honoured.
func withNote(reason string, set setter) setter {
	return func(t *target, s string) (string, error) {
		if note, err := set(t, s); note != "" || err != nil {
			return note, err
		}
		return reason, nil
	}
}

func factor(field func(*target) *float64, lo, hi float64) setter {
	return func(t *target, s string) (string, error) {
		f, err := strconv.ParseFloat(strings.TrimSpace(s), 64)
		if err != nil || !(f >= lo && f <= hi) {
			return "", fmt.Errorf("%q is not a factor from %.0f to %.0f", s, lo, hi)
		}
		*field(t) = f
		return "", nil
	}
}

func boolean(field func(*target) *bool) setter {
	return func(t *target, s string) (string, error) {
		b, err := parseBool(s)
		if err != nil {
			return "", err
		}
		*field(t) = b
		return "", nil
	}
}

func address(field func(*target) *string, defaultPort string) setter {
	return func(t *target, s string) (string, error) {
		a, err := hostPort(s, defaultPort)
		if err != nil {
			return "", err
		}
		*field(t) = a
		return "", nil
	}
}

func addresses(field func(*target) *[]string, defaultPort string) setter {
	return func(t *target, s string) (string, error) {
		list, err := parseHosts(s, defaultPort)
		if err != nil {
			return "", err
		}
		*field(t) = list
		return "", nil
	}
}
