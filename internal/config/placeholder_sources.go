package config

import (
	"maps"
	"strings"
)

// A propertySet holds the properties of a configurer or a properties bean.
type propertySet struct {
	files      map[string]string
	local      map[string]string // written inside the bean
	localFirst bool              // localOverride
	optional   bool              // a file may be missing
}

// byPrecedence returns the two sources of the set. The first one overrides the second.
func (s *propertySet) byPrecedence() (high, low map[string]string) {
	if s.localFirst {
		return s.local, s.files
	}
	return s.files, s.local
}

func (s *propertySet) get(name string) (string, bool) {
	high, low := s.byPrecedence()
	if v, ok := high[name]; ok {
		return v, true
	}
	v, ok := low[name]
	return v, ok
}

func (s *propertySet) values() map[string]string {
	high, low := s.byPrecedence()
	all := maps.Clone(low)
	maps.Copy(all, high)
	return all
}

// A configurer is a bean that replaces placeholders.
type configurer struct {
	*propertySet
	at    string
	order int
	null  string // the text that Spring replaces with null

	environFirst bool // system properties and variables override the configurer's own properties
	relaxed      bool // the configurer also finds a.b-c as A_B_C in the environment
	noSystem     bool // it does not see system properties
	noEnviron    bool // it does not see variables

	unknown    bool // it has a construct outside configurerSyntax, so it may supply any value
	knownFiles bool // such a construct cannot replace the values in its files
}

// valueAt returns the value that one configurer finds.
func (p *placeholders) valueAt(c *configurer, name string) (string, bool) {
	own, isOwn := c.get(name)
	if isOwn && !c.environFirst {
		return own, true
	}
	if v, ok := p.system[name]; ok && !c.noSystem {
		return v, true
	}
	if !c.noEnviron {
		if v, ok := p.variable(name, c.relaxed); ok {
			return v, true
		}
	}
	return own, isOwn
}

// find returns the value of a property, and the configurers that were asked for it. If hasDefault is set, the first
// configurer decides, because it replaces the placeholder with its default.
func (p *placeholders) find(name string, hasDefault bool) (value string, ok bool, asked []*configurer) {
	if v, ok := p.define[name]; ok {
		return v, true, nil
	}
	if v, ok := p.system[name]; ok && p.inJava {
		return v, true, nil
	}
	builtin, isBuiltin := p.builtin[name]
	for _, c := range p.configurers {
		asked = append(asked, c)
		if v, ok := p.valueAt(c, name); ok {
			return v, true, asked
		}
		if isBuiltin {
			break
		}
		if hasDefault {
			return "", false, asked
		}
	}
	if v, ok := p.system[name]; ok {
		return v, true, asked
	}
	if v, ok := p.variable(name, p.relaxed); ok {
		return v, true, asked
	}
	if isBuiltin || !p.inEnvironment {
		return builtin, isBuiltin, asked
	}
	value, ok = p.variable(name, true)
	return value, ok, asked
}

// peek returns the value of a property, and does not count it as used.
func (p *placeholders) peek(name string) (string, bool) {
	value, ok, _ := p.find(name, false)
	return value, ok
}

// variable returns an environment variable. If relaxed is set, it also tries the other spellings of the name.
func (p *placeholders) variable(name string, relaxed bool) (string, bool) {
	if v, ok := p.environ(name); ok || !relaxed {
		return v, ok
	}
	under := strings.NewReplacer(".", "_", "-", "_").Replace(name)
	for _, n := range []string{under, strings.ToUpper(name), strings.ToUpper(under)} {
		v, ok := p.environ(n)
		if ok && v == "" && name == "activemq.data" { // package home passes the default as an empty variable
			p.otherValues[name] = ""
			return p.builtin[name], true
		}
		if ok {
			return v, true
		}
	}
	return "", false
}

func noVariables(string) (string, bool) { return "", false }

// isConfigured reports whether a configurer has the property in its files or its inline properties.
func (p *placeholders) isConfigured(name string) bool {
	for _, c := range p.configurers {
		if _, ok := c.get(name); ok {
			return true
		}
	}
	return false
}

// noteReplaceable records the values that were read before a file of s that cannot be read.
func (p *placeholders) noteReplaceable(s *propertySet) {
	p.replaceable = map[string]string{}
	for _, c := range p.configurers {
		maps.Copy(p.replaceable, c.values())
	}
	maps.Copy(p.replaceable, s.values())
}
