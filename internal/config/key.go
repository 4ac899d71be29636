package config

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/security/access"
)

// A Key is one configuration setting.
type Key struct {
	Name    string   // dotted name; the first part selects the section of the reference page
	Flag    string   // without dashes; empty if there is none
	Env     string   // QUORATE_…; empty if there is none
	XML     []string // element paths below the root, ending in `@attribute` or a URI `?option`; without either, the element's name is the value
	Type    string   // one of the types that the reference page explains
	Default string   // as text, parsed like any other value
	Without string   // describes the behaviour if Default is empty
	Doc     string
	Secret  bool // never printed, and has no flag, because other users can see command lines

	set setter
}

// A setter parses a value and stores it in the target. If it returns a non-empty note, the setting
// is reported as Mapped, with the note as the reason.
type setter func(t *target, text string) (note string, err error)

// target is what setters write to: the configuration, and the connector, policy or other repeatable
// element that the loader is reading.
type target struct {
	cfg         *Config
	conn        *Connector
	policy      *policy.Policy
	interceptor headerInterceptor
	chain       policy.Interceptor // the combined effect of the header interceptors read so far for the current policy
	redelivery  *policy.Redelivery
	exponential bool           // useExponentialBackOff of the current redelivery; its BackOff has no effect without it
	said        map[string]int // the lines of the attributes that the current policy or redelivery sets, by the last part of their keys
	topic       *policy.VirtualTopic
	composite   *policy.Composite
	forward     *policy.Forward
	mirror      *policy.Mirror
	access      accessState
	account     *account
	permission  *access.Entry
	network     *Network
	line        int  // line of the current element or attribute
	kind        Kind // destination kind of the current element or attribute, if any

	percents percents
	ssl      ssl
	stomp    bindOverride // overrides from flags and variables
	openwire bindOverride
	amqp     bindOverride
	mqtt     bindOverride
	console  bindOverride
}

// Keys returns the table of keys in the order of the reference page.
func Keys() []Key { return slices.Clone(keys) }

// byXML maps each XML path to its key.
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

// setDefaults applies the default of every key whose name starts with prefix.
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

// scopes are the name prefixes of keys that exist once per connector, policy or other repeatable
// element.
var scopes = []string{"connector", "policy", "interceptor", "redelivery", "virtualTopic", "composite", "forward", "mirroredQueue", "user", "permission", "network"}

func (k *Key) scoped() bool {
	scope, _, _ := strings.Cut(k.Name, ".")
	return slices.Contains(scopes, scope)
}

// recordLine records the line on which an attribute of a policy was set.
func (t *target) recordLine(k *Key) {
	scope, name, _ := strings.Cut(k.Name, ".")
	ofPolicy, ofRedelivery := scope == "policy" && t.policy != nil, scope == "redelivery" && t.redelivery != nil
	if ofPolicy || ofRedelivery {
		t.said[name] = t.line
	}
}

// newConnector returns a connector with default settings.
func newConnector(name, scheme string) Connector {
	c := Connector{Name: name, Scheme: scheme, Speaks: protocols[scheme].speaks}
	setDefaults(&target{conn: &c}, "connector.")
	return c
}

// Setters for the value types.

func text[T ~string](field func(*target) *T) setter {
	return func(t *target, s string) (string, error) {
		*field(t) = T(strings.TrimSpace(s))
		return "", nil
	}
}

// wordAliases maps the log levels and formats of other programs to Quorate's.
var wordAliases = map[string]string{"warning": "warn", "trace": "debug", "all": "debug", "fatal": "error", "err": "error", "plain": "text"}

func words(field func(*target) *string, allowed ...string) setter {
	return func(t *target, s string) (string, error) {
		w := strings.ToLower(strings.TrimSpace(s))
		known, others := wordAliases[w]
		if others = others && !slices.Contains(allowed, w); others {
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

func integer[T int | int64](field func(*target) *T, lo, hi int) setter {
	return func(t *target, s string) (string, error) {
		n, err := parseInt(s, lo, hi)
		if err != nil {
			return "", outOfRange(err, s, int64(lo), int64(hi))
		}
		*field(t) = T(n)
		return "", nil
	}
}

func size[T int | int64](field func(*target) *T, lo, hi int64) setter {
	return func(t *target, s string) (string, error) {
		n, err := parseBytes(s)
		if err != nil {
			return "", outOfRange(err, s, lo, hi)
		}
		if n == 0 && lo > 0 || n > hi {
			return "", rangeError{fmt.Errorf("%q is out of range: expected %s to %s", s, FormatBytes(lo), FormatBytes(hi)), fmt.Sprint(min(max(n, lo), hi))}
		}
		if *field(t) = T(max(n, lo)); n < lo {
			return fmt.Sprintf("raised to the minimum of %s", FormatBytes(lo)), nil
		}
		return "", nil
	}
}

// unlimited returns a size setter that also accepts 0 for no limit, as ActiveMQ does. whole
// describes the limit that applies in that case, which is computed after all sources are read.
func unlimited(field func(*target) *int64, lo, hi int64, whole string) setter {
	limited := size(field, lo, hi)
	return func(t *target, s string) (string, error) {
		if n, err := parseBytes(s); err != nil || n != 0 {
			return limited(t, s)
		}
		*field(t) = 0
		return "no explicit limit, so the limit is " + whole, nil
	}
}

func duration(field func(*target) *time.Duration, lo, hi time.Duration) setter {
	return func(t *target, s string) (string, error) {
		d, err := parseDuration(s)
		if err == nil && (d < lo || d > hi) {
			err = fmt.Errorf("%q is out of range: expected %s to %s", s, formatDuration(lo), formatDuration(hi))
		}
		if err != nil {
			return "", outOfRange(err, s, lo.Milliseconds(), hi.Milliseconds())
		}
		*field(t) = d
		return "", nil
	}
}

// minusOneAsZero accepts -1 as 0. ActiveMQ uses -1 to disable a limit.
func minusOneAsZero(set setter) setter {
	return func(t *target, s string) (string, error) {
		if strings.TrimSpace(s) == "-1" {
			s = "0"
		}
		return set(t, s)
	}
}

// withNote wraps a setter so that valid values are reported as mapped, with the given reason.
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
