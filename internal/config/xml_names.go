package config

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
)

// names holds the attributes and child elements allowed at a path, keyed by their lower-case
// spelling.
type names struct{ attrs, children map[string]string }

// vocabulary returns the allowed names for each path in the tables.
var vocabulary = sync.OnceValue(func() map[string]*names {
	v := map[string]*names{
		"":      {children: lower("beans", "broker")},
		"beans": {children: lower("beans", "broker", "bean", "import", "alias", "description", "property-placeholder")},
	}
	at := func(path string) *names {
		if v[path] == nil {
			v[path] = &names{attrs: map[string]string{}, children: map[string]string{}}
		}
		return v[path]
	}
	for _, paths := range []iter.Seq[string]{maps.Keys(elements), maps.Keys(byXML), maps.Keys(attributes), maps.Keys(defaultEntries)} {
		for p := range paths {
			element, attr, isAttribute := strings.Cut(p, "@")
			if isAttribute && !strings.ContainsAny(attr, "?*") {
				at(element).attrs[strings.ToLower(attr)] = attr
			}
			if parent, child, ok := strings.CutLast(element, "/"); ok {
				at(parent).children[strings.ToLower(child)] = child
			}
		}
	}
	return v
})

func lower(names ...string) map[string]string {
	m := map[string]string{}
	for _, n := range names {
		m[strings.ToLower(n)] = n
	}
	return m
}

// validParents maps the lower-case name of each element that has an effect to its allowed parents.
// An element under any other parent is misplaced.
var validParents = sync.OnceValue(func() map[string][]string {
	m := map[string][]string{}
	for p, r := range elements {
		above, child, nested := strings.CutLast(p, "/")
		if !nested || r.verdict == Ignored || slices.Contains([]string{"bean", "ref", "locker"}, child) {
			continue
		}
		parent := above[strings.LastIndexByte(above, '/')+1:]
		if name := strings.ToLower(child); !slices.Contains(m[name], parent) {
			m[name] = append(m[name], parent)
		}
	}
	for _, parents := range m {
		slices.Sort(parents)
	}
	return m
})

// normalizeCase corrects the letter case of the attribute and element names below e, and reports
// each change. XML is case-sensitive, but correcting the case is safe, because no two known names
// differ only in case. Ignoring such an attribute instead could reverse the meaning of its element.
func (l *loader) normalizeCase(e *element, path string) {
	known := vocabulary()[path]
	if known == nil {
		return
	}
	seen := map[string]string{}
	for i := range e.attrs {
		a := &e.attrs[i]
		written, lowerName := a.name, strings.ToLower(a.name)
		if name, ok := known.attrs[lowerName]; ok && name != a.name {
			a.name = name
			l.report.add(Finding{Line: a.line, What: e.name + " " + written, Verdict: Mapped, Reason: "read as " + name})
		}
		if other, twice := seen[lowerName]; twice {
			l.report.add(Finding{Line: a.line, What: e.name + " " + written, Verdict: Refused, Reason: "the same as " + other + ": remove one of them"})
		}
		seen[lowerName] = written
	}
	for _, c := range e.children {
		if name, ok := known.children[strings.ToLower(c.name)]; ok && name != c.name {
			l.report.add(Finding{Line: c.line, What: "<" + c.name + ">", Verdict: Mapped, Reason: "read as <" + name + ">"})
			c.name = name
		}
		l.normalizeCase(c, below(path, c.name))
	}
}

// below returns the path of a child element. The path of the root element is its name.
func below(path, name string) string {
	if path == "" || name == pathBroker && path == "beans" {
		return name
	}
	p := path + "/" + name
	if entry, ok := defaultEntries[p]; ok {
		return entry
	}
	return p
}

// resembles returns the known name that name is probably a misspelling or a part of, or "".
func resembles(name string, known []string) string {
	if n := nearest(name, known); n != "" {
		return n
	}
	lowerName := strings.ToLower(name)
	for _, k := range known {
		if full := strings.ToLower(k); len(lowerName) >= 3 && strings.Contains(full, lowerName) || len(full) >= 3 && strings.Contains(lowerName, full) {
			return k
		}
	}
	return ""
}

// misplaced returns a hint that names the valid parents of an element, or "" if there are none.
func misplaced(name string) string {
	parents := validParents()[strings.ToLower(name)]
	if len(parents) == 0 {
		return ""
	}
	return fmt.Sprintf("it belongs in <%s>", strings.Join(parents, ">, <"))
}

// classNames maps Java classes to the elements whose names differ from the class name.
var classNames = map[string]string{
	"KahaDBStore": "kahaDB", "KahaDBPersistenceAdapter": "kahaDB", "LevelDBStore": "levelDB", "LevelDBPersistenceAdapter": "levelDB",
	"ElectingLevelDBStore": "replicatedLevelDB", "ReplicatedLevelDBPersistenceAdapter": "replicatedLevelDB",
	"SubQueueSelectorCacheBrokerPlugin": "virtualSelectorCacheBrokerPlugin", "DiscardingDeadLetterStrategy": "discarding",
	"SpringSslContext": "sslContext", "DestinationPathSeparatorBroker": "destinationPathSeparatorPlugin",
}

// byClass converts a Spring bean of an ActiveMQ class to the equivalent element below path. It
// returns any other element unchanged.
func byClass(e *element, path string) *element {
	class := e.attr("class")
	name := class[strings.LastIndexByte(class, '.')+1:]
	if e.name != "bean" || !strings.HasPrefix(class, "org.apache.activemq.") || name == "" {
		return e
	}
	known, ok := classNames[name]
	if !ok {
		known = strings.ToLower(name[:1]) + name[1:]
	}
	if _, ok := elements[path+"/"+known]; !ok && defaultEntries[path+"/"+known] == "" {
		return e
	}
	out := &element{name: known, line: e.line}
	for _, p := range content(e) {
		switch value := content(p); {
		case p.name == "constructor-arg": // unnamed arguments cannot be mapped to attributes
			return e
		case p.name != "property":
			out.children = append(out.children, p)
		case len(value) == 0:
			out.attrs = append(out.attrs, attribute{name: p.attr("name"), value: p.attr("value") + reference(p.attr("ref")), line: p.line})
		case value[0].name == "value":
			out.attrs = append(out.attrs, attribute{name: p.attr("name"), value: string(value[0].text), line: p.line})
		default:
			out.children = append(out.children, &element{name: p.attr("name"), line: p.line, children: listed(value)})
		}
	}
	return out
}

// reference returns the "#id" form by which ActiveMQ's attributes refer to a bean.
func reference(id string) string {
	if id == "" {
		return ""
	}
	return "#" + id
}

func isList(e *element) bool { return e.name == "list" || e.name == "set" || e.name == "array" }

// listed returns the elements of a Spring property, unwrapping a list, set or array.
func listed(all []*element) []*element {
	if len(all) == 1 && isList(all[0]) {
		return all[0].children
	}
	return all
}
