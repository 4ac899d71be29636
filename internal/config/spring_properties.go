package config

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// Below <broker>, beans and their properties alternate. Spring accepts many spellings of a property and keeps only one
// value. The loader reads one spelling and adds the values up. The checks in this file refuse the difference.

// isCollection reports whether a property takes several beans.
func isCollection(name string) bool { return strings.HasSuffix(name, "s") || name == "forwardTo" }

// content returns the children of e without the annotations.
func content(e *element) []*element {
	return slices.DeleteFunc(slices.Clone(e.children), func(c *element) bool { return slices.Contains(annotations, c.name) })
}

// propertyOf returns the known property at path that a name such as Plugins, dead-letter-strategy or
// sslContext.crlPath changes, or "".
func propertyOf(path, name string) string {
	known := vocabulary()[path]
	if i := strings.IndexAny(name, ".["); i > 0 {
		name = name[:i]
	}
	if known == nil {
		return ""
	}
	return cmp.Or(known.attrs[plainName(name)], known.children[plainName(name)])
}

// isEssential reports whether name spells a known property whose value must not be ignored.
func isEssential(path, name string) bool {
	name = propertyOf(path, name)
	return name != "" && !isHarmless(path, name) && (isStrict(path) || isStrict(path+"/"+name) || restricts.MatchString(name) || essentialNames.MatchString(name))
}

// essentialNames matches the settings outside the strict parts that select the store, open ports, limit clients, or copy or delete messages.
var essentialNames = regexp.MustCompile(`^(persistence(Adapter|Factory)|(dataD|d)irectory.*|replicas|peers|zk(Address|Path)|bind|transportConnectors|uri|maximum.*PerConnection|` +
	`offlineDurableSubscriberTimeout|useMirroredQueues|networkConnectorURIs)$`)

// checkAssignments checks that the bean or property e gives each property one value, which ActiveMQ also reads.
func (l *loader) checkAssignments(e *element, path string) {
	if strings.Count(path, "/")%2 == 1 {
		if beans := content(e); len(beans) > 1 && !isCollection(e.name) && path != pathAdapters {
			l.repeated(beans[0], beans[1], path)
		}
		return
	}
	for _, name := range e.prefixed {
		if isEssential(path, name) || propertyOf(path, name) != "" && mayDiscard(path+"/"+name) {
			l.finding(e, Refused, "ActiveMQ ignores the attribute "+clip(name)+" here because of its prefix: remove it, or write it as a plain attribute of <"+e.name+">")
		}
	}
	var all []*element
	for _, a := range e.attrs {
		all = append(all, &element{name: a.name, line: a.line, text: []byte(a.value), namespace: e.namespace})
	}
	seen := map[string]*element{}
	for _, c := range append(all, e.children...) {
		name := propertyOf(path, c.name)
		if name == "" {
			continue
		}
		if slices.Contains(destinationAttributes, name) && path != pathPermission { // see permissionDestinations
			name = cmp.Or(propertyOf(path, "destination"), "queue")
		} else if name == "compositeDestinations" {
			l.finding(c, Refused, "these destinations would be left out: write one element for each")
		}
		if c.namespace != e.namespace {
			l.report.add(Finding{Line: c.line, What: "<" + c.name + ">", Warning: true, Reason: "ActiveMQ may ignore this element, because its parent has another namespace"})
		}
		if first := seen[name]; first != nil && !(strings.HasSuffix(name, "Strategy") && first.name == c.name && len(first.children) > 0) { // see withoutReplaced
			l.repeated(first, c, path+"/"+name)
		}
		if len(content(c)) > 0 || trimmedText(c) != "" {
			seen[name] = c
		}
	}
}

// mayDiscard reports whether path is in a setting that is harmless to ignore, but not harmless to apply.
func mayDiscard(path string) bool {
	return strings.HasPrefix(path, pathPending) || path == pathPolicy+"/gcInactiveDestinations"
}

// summedLists may be repeated, because their sum neither grants access nor discards messages.
var summedLists = []string{pathConnectors, pathNetworks, pathDestinations, pathExcluded}

// repeated reports a second value of the property at path. The sum of the values may grant more access or discard more messages.
func (l *loader) repeated(first, second *element, path string) {
	i := strings.LastIndexByte(path, '/')
	f := Finding{Line: second.line, What: "<" + clip(second.name) + ">"}
	changesMessages := func(c *element) bool { return findSecurityElement(c) == "" && matters(path, c.name) }
	switch at := l.report.line(first.line); {
	case slices.Contains(summedLists, path), path == pathPlugins && len(first.children) > 0 && !slices.ContainsFunc(first.children, changesMessages):
		f.Warning, f.Reason = true, "the list on "+at+" applies too, although ActiveMQ uses only the last list: merge the lists or remove one"
	case (path == pathPolicy+"/destination" || path == pathRedelivery+"/destination") && second.name != "destination":
		f.Warning, f.Reason = true, "the entry also applies to the destination on "+at+", although ActiveMQ uses only one of them: write two entries"
	case isEssential(path[:i], path[i+1:]), mayDiscard(path):
		f.Verdict, f.Reason = Refused, path[i+1:]+" already has a value on "+at+", and ActiveMQ uses only one of them: merge them or remove one"
	default:
		return
	}
	l.report.add(f)
}
