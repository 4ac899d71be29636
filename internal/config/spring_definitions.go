package config

import (
	"errors"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// In Spring, any part of any file can replace or change a bean. The loader supports only the replacement of a bean by a
// later one with the same id. The checks in this file refuse the other ways, for the beans that the node uses.

// definitions are the top-level elements of the broker's files, followed by those of the console's files.
type definitions struct {
	l         *loader
	byName    map[string][]*element
	ofConsole map[*element]bool
}

// checkBeans runs last, when all references and properties have been looked up.
func (l *loader) checkBeans() {
	d := definitions{l, map[string][]*element{}, map[*element]bool{}}
	all := slices.Clone(l.topLevel)
	if l.jetty != nil {
		all = append(all, l.jetty.topLevel...)
		for _, e := range l.jetty.topLevel {
			d.ofConsole[e] = true
		}
	}
	for _, e := range all {
		walk(e, func(c *element) {
			if c == e || e.name != "beans" && misplaced(c.name) != "" { // ActiveMQ registers its own elements at any depth
				d.define(c)
			}
		})
	}
	for i, e := range all {
		if e.name == "import" {
			d.checkImport(e, all[:i])
		} else if e.name != "beans" { // an inactive profile
			walk(e, func(c *element) {
				if !d.ofConsole[e] || !strings.Contains(c.attr("class"), ".MethodInvoking") { // see jetty.invoke
					d.checkJava(c, c == e)
				}
			})
		}
	}
}

func (d definitions) inUse(e *element) bool {
	return e.name == pathBroker || d.l.beansUsed[e] || d.ofConsole[e] && !isConfigurer(e) && !isEncryptor(e)
}

// define registers the names of e, and refuses a name that may select another bean in ActiveMQ.
func (d definitions) define(e *element) {
	names := e.attr("id")
	switch {
	case e.name == "bean":
		names += "," + e.attr("name")
	case e.name == "alias" && e.attr("alias") != e.attr("name"):
		names, _ = d.l.props.expand(e.attr("alias")) // an undefined placeholder names no bean
	}
	for _, name := range springNames(names) {
		if i := slices.IndexFunc(d.byName[name], func(earlier *element) bool { return d.ambiguous(earlier, e) }); i >= 0 {
			d.l.finding(e, Refused, "the name "+clip(name)+" is also defined on "+d.l.report.line(d.byName[name][i].line)+
				", and this way of replacing a bean is not supported: keep one definition")
		}
		d.byName[name] = append(d.byName[name], e)
	}
}

// ambiguous reports whether the node may use the wrong one of two elements that share a name.
func (d definitions) ambiguous(earlier, later *element) bool {
	switch {
	case earlier == later, !d.inUse(earlier) && !d.inUse(later):
		return false
	case isConsolePort(earlier) && isConsolePort(later): // see loader.imports
		return false
	case earlier.name == "alias" && later.name == "alias":
		return earlier.attr("name") != later.attr("name")
	}
	return beanID(earlier) != beanID(later) || d.ofConsole[earlier] != d.ofConsole[later] || !d.inUse(later)
}

// inheritAutowiring copies the default of a file to its beans, where childrenOf refuses it.
func inheritAutowiring(root *element) {
	each(root, "bean", func(b *element) {
		if mode := root.attr("default-autowire"); mode != "" && b.attr("autowire") == "" && !isConsolePort(b) {
			b.attrs = append(b.attrs, attribute{"autowire", mode, b.line})
		}
	})
}

var javaURL = regexp.MustCompile(`^(jar|https?|ftp):`)

// checkImport refuses an unread file that may replace one of the earlier beans. A missing file counts only after a
// security setting, because activemq.xml is often copied without the files that it imports.
func (d definitions) checkImport(e *element, earlier []*element) {
	err := d.l.importErrors[e]
	if !d.l.unreadImports[e] {
		return
	}
	missing := errors.Is(err, fs.ErrNotExist) && !javaURL.MatchString(e.attr("resource"))
	if i := slices.IndexFunc(earlier, func(b *element) bool { return d.l.beansUsed[b] && (!missing || findSecurityElement(b) != "") }); i >= 0 {
		d.l.finding(e, Refused, "the file is not read, and it may replace the bean on "+d.l.report.line(earlier[i].line)+": correct or remove the import")
	}
}

var (
	changingMethod     = regexp.MustCompile(`(^|\.)(set|add|put|remove|retain|replace|clear|insert|include|exclude)([A-Z]\w*)?$|\{|^$`) // or an unknown one
	changingExpression = regexp.MustCompile(`(?s)#\{(.*\.(set|add|put|remove|clear|insert|include|exclude)\w*\(|[^'"}]*[\w\]]\s*=[^=])`)
	propertyName       = regexp.MustCompile(`[\w.-]+`)
	beanName           = regexp.MustCompile(`[\w-]+`)
)

// protectingProperties are the system properties that restrict access, and that Java reads after it has created the beans.
var protectingProperties = []string{"java.security.auth.login.config", "javax.net.ssl.trustStore", "jetty.host", "jolokia.conf", zkPrefix + "client.secure"}

// changedBy returns the element that selects the object which e changes, or nil if e shows no change.
func changedBy(e *element) *element {
	var nested []*element
	target, calls, sets := e, e.attr("factory-method") != "", changingExpression.MatchString(e.attr("value")+string(e.text))
	for _, p := range e.children {
		name := plainName(p.attr("name"))
		if name == "targetobject" {
			target = p
		}
		calls = calls || target == p || name == "targetmethod" || name == "staticmethod"
		sets = sets || p.name == "property" && e.attr("factory-bean") != ""
		if first, _, dotted := strings.Cut(p.attr("name"), "."); dotted && e.name == "bean" { // a.b is a property of the object in a
			nested = append(nested, slices.DeleteFunc(slices.Clone(e.children), func(c *element) bool { return c.name == "property" && c.attr("name") != first })...)
		}
	}
	method := e.attr("factory-method") + setting(e, "targetmethod") + setting(e, "staticmethod")
	harmless := isHarmless(pathBroker, vocabulary()[pathBroker].attrs[plainName(strings.TrimPrefix(method, "set"))]) || method == "addShutdownHook"
	if sets || e.name == "bean" && calls && !harmless && changingMethod.MatchString(method) {
		return target
	}
	if nested != nil {
		return &element{children: nested}
	}
	return nil
}

// checkJava refuses e if it changes a bean in use or a system property that matters. The effect of other Java code is
// unknown, so a skipped bean that can reach a bean in use causes a warning.
func (d definitions) checkJava(e *element, topLevel bool) {
	p := d.l.props
	used := func(part *element) bool { return part != e && d.inUse(part) && !isPropertiesBean(part) }
	if target := changedBy(e); target != nil {
		if slices.ContainsFunc(d.reachable(target), used) {
			d.l.finding(e, Refused, overridesBroker)
			return
		}
		d.checkProperties(e)
	}
	p.tunes = true // the placeholders of a skipped bean decide nothing
	if topLevel && e.name == "bean" && !d.inUse(e) && !isConfigurer(e) && slices.ContainsFunc(d.reachable(e), used) {
		d.l.report.add(Finding{Line: e.line, What: "<bean> " + clip(e.attr("class")), Warning: true,
			Reason: "it refers to the broker's or the console's beans, but Java code does not run: check that it restricts nothing"})
	}
	p.tunes = false
}

// checkProperties refuses a call that may set one of the protectingProperties, or a property that an expression lacks.
func (d definitions) checkProperties(call *element) {
	var words []string
	for _, part := range d.reachable(call) {
		if isPropertiesBean(part) {
			words = slices.AppendSeq(words, maps.Keys(d.l.silent().beanValues(part)))
		}
		words = append(words, propertyName.FindAllString(part.attr("key")+" "+part.attr("value")+" "+string(part.text), -1)...)
	}
	for _, name := range slices.Concat(protectingProperties, d.l.props.unset) {
		if d.l.props.used[name] && slices.Contains(words, name) {
			d.l.finding(call, Refused, "Java methods cannot be called, and this one may set "+name+": remove the call, and set the property in ACTIVEMQ_OPTS")
			return
		}
	}
}

// reachable returns e and the elements that it contains or may refer to, at any depth.
func (d definitions) reachable(e *element) []*element {
	all, seen := []*element{e}, map[*element]bool{e: true}
	for i := 0; i < len(all); i++ {
		next := slices.Clone(all[i].children)
		for _, name := range d.references(all[i]) {
			next = append(next, d.byName[name]...)
		}
		for _, n := range next {
			if !seen[n] {
				all, seen[n] = append(all, n), true
			}
		}
	}
	return all
}

// references returns the words of e that may be names of other beans.
func (d definitions) references(e *element) (names []string) {
	for _, a := range append(slices.Clip(e.attrs), attribute{name: "value", value: string(e.text)}) {
		refers := strings.HasSuffix(a.name, "ref") || slices.Contains([]string{"bean", "local", "parent", "factory-bean", "path"}, a.name)
		if refers || e.name == "alias" || e.attr("name") == "targetBeanName" || strings.Contains(a.value, "#{") {
			expanded, _ := d.l.props.expand(a.value) // an undefined placeholder names no bean
			names = append(append(names, expanded), beanName.FindAllString(expanded, -1)...)
		}
	}
	return names
}
