package config

import (
	"fmt"
	"slices"
	"strings"
)

// networkURIs is the attribute and the element of <broker> that list the URIs of network connectors.
const networkURIs = "networkConnectorURIs"

// uriConnectors adds a network connector with default settings for each URI in
// networkConnectorURIs. It runs after <networkConnectors> has been read, so that the connectors in
// that element keep their names. Their durable subscriptions depend on those names.
func (l *loader) uriConnectors(broker *element) {
	for _, a := range broker.attrs {
		if a.name != networkURIs {
			continue
		}
		if bean := l.referredBean(a.value); bean != nil && l.use(bean) {
			l.addURIConnectors(a.line, values(bean)...)
		} else {
			l.addURIConnectors(a.line, a.value)
		}
	}
	for _, c := range broker.children {
		if c.name != networkURIs {
			continue
		}
		l.addURIConnectors(c.line, values(c)...)
		for _, ref := range c.children {
			if bean := l.beansByID[ref.attr("bean")+ref.attr("local")]; ref.name == "ref" && bean != nil && l.use(bean) {
				l.addURIConnectors(ref.line, values(bean)...)
			}
		}
	}
}

func (l *loader) addURIConnectors(line int, lists ...string) {
	for _, list := range lists {
		l.checkDoubtfulURI(line, networkURIs, list)
		if expanded, err := l.expand(list); err == nil { // if expansion fails, loader.network reports the error
			list = expanded
		}
		for _, uri := range splitURIs(list) {
			attrs := []attribute{{name: "uri", value: uri, line: line}, {name: "name", value: l.unusedNetworkName(), line: line}}
			l.network(&element{name: "networkConnector", line: line, attrs: attrs}, pathNetwork)
		}
	}
}

// unusedNetworkName returns the first of NC, NC-2, NC-3 and so on that no connector has.
func (l *loader) unusedNetworkName() string {
	name := "NC"
	for n := 2; slices.ContainsFunc(l.target.cfg.Networks, func(o Network) bool { return o.Name == name }); n++ {
		name = fmt.Sprintf("NC-%d", n)
	}
	return name
}

// values returns the text of an element and of its descendants, such as the <value> elements of a Spring list.
func values(e *element) (all []string) {
	if text := strings.TrimSpace(string(e.text)); text != "" {
		all = append(all, text)
	}
	for _, c := range e.children {
		if c.name != "description" {
			all = append(all, values(c)...)
		}
	}
	return all
}

// splitURIs splits a list at the commas that are outside parentheses.
func splitURIs(list string) (uris []string) {
	depth, start := 0, 0
	add := func(end int) {
		if uri := strings.TrimSpace(list[start:end]); uri != "" {
			uris = append(uris, uri)
		}
		start = end + 1
	}
	for i, r := range list {
		switch {
		case r == '(':
			depth++
		case r == ')':
			depth--
		case r == ',' && depth == 0:
			add(i)
		}
	}
	add(len(list))
	return uris
}
