package config

import (
	"fmt"
	"slices"
	"strings"
)

// These attributes and elements of <broker> list the URIs of connectors that have default settings.
const (
	networkURIs   = "networkConnectorURIs"
	transportURIs = "transportConnectorURIs"
)

// uriConnectors adds the connectors in networkURIs and transportURIs. It runs after <networkConnectors> has been read,
// so that the connectors in that element keep their names. Their durable subscriptions depend on those names.
func (l *loader) uriConnectors(broker *element) {
	l.eachURI(broker, networkURIs, func(uri attribute) {
		name := attribute{name: "name", value: l.unusedNetworkName(), line: uri.line}
		l.network(&element{name: "networkConnector", line: uri.line, attrs: []attribute{uri, name}}, pathNetwork)
	})
	l.eachURI(broker, transportURIs, func(uri attribute) {
		l.connector(&element{name: "transportConnector", line: uri.line, attrs: []attribute{uri}}, pathConnector)
	})
}

// eachURI calls add for each URI in a property of the broker.
func (l *loader) eachURI(broker *element, property string, add func(uri attribute)) {
	read := func(line int, lists ...string) {
		for _, list := range lists {
			l.checkDoubtfulURI(line, property, list)
			if expanded, err := l.expand(list); err == nil { // if expansion fails, add reports the error
				list = expanded
			}
			for _, uri := range splitURIs(list) {
				add(attribute{name: "uri", value: uri, line: line})
			}
		}
	}
	for _, a := range broker.attrs {
		if a.name != property {
			continue
		}
		if bean := l.referredBean(a.value); bean != nil && l.use(bean) {
			read(a.line, values(bean)...)
		} else {
			read(a.line, a.value)
		}
	}
	for _, c := range broker.children {
		if c.name != property {
			continue
		}
		read(c.line, values(c)...)
		for _, ref := range c.children {
			if bean := l.beansByID[ref.attr("bean")+ref.attr("local")]; ref.name == "ref" && bean != nil && l.use(bean) {
				read(ref.line, values(bean)...)
			}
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
