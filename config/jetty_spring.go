package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// springList is the class of a <util:list>.
const springList = "java.util.List"

// isJettyFile reports whether an imported file configures the console: it has Jetty's beans and no broker.
func isJettyFile(root *element) (yes bool) {
	each(root, "bean", func(b *element) { yes = yes || isJettyClass(b.attr("class")) })
	return yes && !hasBroker(root)
}

func hasBroker(root *element) (yes bool) {
	each(root, "broker", func(*element) { yes = true })
	return yes
}

func isJettyClass(class string) bool { return strings.Contains(class, ".jetty.") }

// each calls f for all elements of a name, at any depth.
func each(e *element, name string, f func(*element)) {
	walk(e, func(c *element) {
		if c.name == name {
			f(c)
		}
	})
}

// walk calls f for e and its descendants.
func walk(e *element, f func(*element)) {
	f(e)
	for _, c := range e.children {
		walk(c, f)
	}
}

// addJettyFile saves an imported Jetty file, and the files that it imports. They are interpreted
// later, when the values of placeholders are known.
func (l *loader) addJettyFile(by, root *element, dir string) {
	if l.jetty == nil {
		l.jetty = &jetty{l: l, by: by, files: l.earlyPorts, parents: map[*element]*element{}, byID: map[string]*jettyObject{}, aliases: map[string]string{}}
	}
	root.children = l.flattenJettyFile(root, dir)
	l.jetty.files = append(l.jetty.files, jettyFile{by, root, l.active(root.attr("profile"))})
}

// flattenJettyFile returns the children of root, with the contents of imports and active profiles in their place.
// An import that an inactive profile excludes is saved as a file of that profile: springFiles decides whether it applies.
func (l *loader) flattenJettyFile(root *element, dir string) (all []*element) {
	for _, e := range root.children {
		from := dir
		if e.name == "beans" && l.active(e.attr("profile")) {
			l.warnOfNesting(e)
		}
		if e.name == "import" {
			missing := l.target.access.missing
			inner, path, err := l.importFile(e.attr("resource"), dir)
			if err != nil {
				l.target.access.missing = missing // the import is either refused or unused, and an unused one must not block a reload
				l.importErrors[e] = err
				all = append(all, e)
				continue
			}
			if !l.active(inner.attr("profile")) {
				l.addJettyFile(e, inner, filepath.Dir(path))
				continue
			}
			e, from = inner, filepath.Dir(path)
		}
		switch {
		case e.name != "beans":
			all, l.jetty.parents[e] = append(all, e), root
		case l.active(e.attr("profile")):
			all = append(all, l.flattenJettyFile(e, from)...)
		default:
			l.jetty.skipped = append(l.jetty.skipped, e)
			each(e, "import", func(by *element) {
				l.addJettyFile(by, &element{name: e.name, line: by.line, attrs: e.attrs, children: []*element{by}}, from)
			})
		}
	}
	return all
}

// springFiles reads the saved files. If the profile of none is active, all of them apply, because
// the console would otherwise run without restrictions.
func (j *jetty) springFiles() {
	anyActive := slices.ContainsFunc(j.files, func(f jettyFile) bool { return f.active && isJettyFile(f.root) })
	var all []*element
	for _, f := range j.files {
		if anyActive && !f.active {
			j.skipped = append(j.skipped, f.root)
			continue
		}
		if profile := f.root.attr("profile"); !f.active && isJettyFile(f.root) {
			if j.fallback = cmp.Or(j.fallback, profile); j.fallback != profile {
				j.l.finding(f.root, Refused, "the console's files have different profiles, and none is active: "+selectProfile)
			}
		}
		if slices.ContainsFunc(f.root.children, hasOwnProperties) {
			j.l.props.unread = "the configurer of " + clip(f.by.attr("resource"))
		}
		all = append(all, f.root.children...)
	}
	for _, e := range j.skipped {
		if j.l.active(e.attr("profile")) {
			j.l.finding(e, Refused, "a property file selects this profile, which has no effect in ActiveMQ: remove that property, or "+selectProfile)
		} else {
			j.l.reportInactive(e)
		}
	}
	j.topLevel = all
	j.springBeans(all)
}

const selectProfile = "select a profile with -Dspring.profiles.active=…"

// importsJetty reports whether the <import> e has imported a Jetty configuration file.
func (l *loader) importsJetty(e *element) bool {
	return l.jetty != nil && slices.ContainsFunc(l.jetty.files, func(f jettyFile) bool { return f.by == e })
}

// isBrokenJettyFile reports whether an <import> names a Jetty configuration file that exists but
// cannot be read. Such an import is refused, because the console would otherwise run without the
// file's access restrictions.
func isBrokenJettyFile(e *element, err error) bool {
	_, unreadable := errors.AsType[*fs.PathError](err)
	return err != nil && namesJetty(e) && !errors.Is(err, errNoFiles) && (!unreadable || !errors.Is(err, fs.ErrNotExist))
}

func namesJetty(e *element) bool { return strings.Contains(filepath.Base(e.attr("resource")), "jetty") }

// refuseStrayJettyBean refuses a Jetty security bean that is in the same file as the broker.
func (l *loader) refuseStrayJettyBean(e *element) {
	each(e, "bean", func(b *element) {
		if class := b.attr("class"); isJettyClass(class) && protectingClass.MatchString(class) {
			l.finding(b, Refused, "Jetty's beans are not read in the broker's file: move them to jetty.xml, and import that file")
		}
	})
}

func isConsolePort(bean *element) bool {
	return strings.HasSuffix(bean.attr("class"), ".WebConsolePort")
}

func restrictsConsoleHost(bean *element) bool {
	host := beanProperty(bean, "host")
	return isConsolePort(bean) && host != "" && host != "0.0.0.0"
}

// springBeans reads the top-level elements. A bean replaces one of an earlier <beans> that has the same id.
func (j *jetty) springBeans(all []*element) {
	last := map[string]*element{}
	for _, e := range all {
		last[beanID(e)] = e
	}
	for _, e := range all {
		if id := beanID(e); id != "" && j.parents[last[id]] != j.parents[e] {
			j.l.finding(e, Ignored, "the bean on "+j.l.report.line(last[id].line)+" replaces it, as in ActiveMQ")
			continue
		}
		switch e.name {
		case "bean":
			o := j.springBean(e)
			for _, name := range springNames(e.attr("name")) {
				if last[name] == nil {
					j.aliases[name] = o.id
				}
			}
		case "list", "set":
			j.newObject(springList, e.attr("id"), e.line).args = j.springValues(e)
		case "import":
			j.l.finding(e, Refused, "not read, and it may restrict access to the console: "+j.l.importErrors[e].Error())
		case "alias", "description":
		case "property-placeholder":
			j.l.finding(e, Ignored, "placeholders are read from the broker's file only")
		default:
			j.refuseElement(e)
		}
	}
	for _, e := range slices.Concat(j.l.topLevel, all) {
		if e.name == "alias" {
			j.aliases[j.springName(e.attr("alias"))] = j.springName(e.attr("name"))
		}
	}
}

// beanID returns the name under which Spring registers an element, or "".
func beanID(e *element) string {
	if e.name != "bean" {
		return e.attr("id")
	}
	return cmp.Or(e.attr("id"), cmp.Or(springNames(e.attr("name"))...))
}

// lifecycleAttributes are the attributes of a <bean> that do not change its settings.
var lifecycleAttributes = []string{"id", "name", "class", "init-method", "destroy-method", "depends-on", "lazy-init", "scope"}

func (j *jetty) springBean(e *element) *jettyObject {
	o := j.newObject(e.attr("class"), beanID(e), e.line)
	o.started = e.attr("init-method") == "start"
	for _, a := range e.attrs {
		mayNotRun := strings.Contains(o.class, ".MethodInvoking") && (a.name == "lazy-init" && a.value == "true" || a.name == "scope" && a.value != "singleton")
		if mayNotRun || !slices.Contains(lifecycleAttributes, a.name) {
			o.addCall(a.name, a.line, []jettyValue{{text: a.value}}, false)
		}
	}
	var later []jettyValue
	for _, c := range e.children {
		switch c.name {
		case "property":
			inList := slices.ContainsFunc(c.children, func(v *element) bool { return v.name != "value" })
			o.addCall(c.attr("name"), c.line, j.springValues(c), inList)
		case "constructor-arg":
			values := j.springValues(c)
			if values == nil { // a null keeps its position
				values = []jettyValue{{}}
			}
			switch cmp.Or(c.attr("index"), c.attr("name")) { // the order matters only for (name, role) and (name, config)
			case "0", "name":
				o.args = append(values, o.args...)
			case "":
				o.args = append(o.args, values...)
			default:
				later = append(later, values...)
			}
		case "description":
		default:
			o.addCall(c.name, c.line, j.springValues(c), true)
		}
	}
	o.args = append(o.args, later...)
	return o
}

// springValues returns the values in a property, an argument or a collection.
func (j *jetty) springValues(e *element) (values []jettyValue) {
	for _, a := range e.attrs {
		switch a.name {
		case "value":
			values = append(values, j.springText(a.value))
		case "ref", "value-ref":
			values = append(values, jettyValue{ref: j.springName(a.value)})
		}
	}
	for _, c := range e.children {
		switch c.name {
		case "value":
			values = append(values, j.springText(string(c.text)))
		case "ref":
			values = append(values, jettyValue{ref: j.springName(cmp.Or(c.attr("bean"), c.attr("local"), c.attr("parent")))})
		case "bean":
			outer := j.byID[beanID(c)]
			values = append(values, jettyValue{object: j.springBean(c)})
			if outer != nil { // an inner bean replaces no other bean
				j.byID[outer.id] = outer
			}
		case "list", "set", "array", "map", "entry":
			values = append(values, j.springValues(c)...)
		case "null", "description":
		default:
			values = append(values, jettyValue{err: fmt.Errorf("<%s> is not supported as a value", clip(c.name))})
		}
	}
	return values
}

func (j *jetty) springText(text string) jettyValue {
	doubtful := j.l.inDoubt(text)
	expanded, err := j.l.props.expand(strings.TrimSpace(text))
	if err == nil {
		text = expanded
	}
	return jettyValue{text: text, doubtful: doubtful, err: withoutQuotedText(err)}
}

// springName replaces the placeholders in the name of a bean, if their values are certain.
func (j *jetty) springName(name string) string {
	if v := j.springText(name); !v.doubtful {
		return v.text
	}
	return name
}

// hidesBean reports whether an unknown placeholder or an expression may select a bean that restricts access.
func (j *jetty) hidesBean(v jettyValue) bool {
	if name := j.nameIn(v); name != "" {
		return strings.Contains(name, "{")
	}
	return strings.Contains(v.text, "#{") && slices.ContainsFunc(propertyName.FindAllString(v.text, -1), func(word string) bool {
		o := j.resolve(jettyValue{ref: word})
		return o != nil && (o.class == springList || protectingClass.MatchString(o.class))
	})
}

// systemProperty matches the expression by which a connector refers to the values of WebConsolePort.
var systemProperty = regexp.MustCompile(`^#\{\s*systemProperties\[\s*['"]([^'"]+)['"]\s*\]\s*\}$`)

// resolveSystemProperties replaces #{systemProperties['name']} with the property's value.
// jetty.host and jetty.port default to the values of the WebConsolePort bean if the command line
// does not set them.
func (j *jetty) resolveSystemProperties() {
	defaults := map[string]string{}
	for _, o := range j.ofClass("WebConsolePort") {
		for _, name := range []string{"host", "port"} {
			if given, _ := j.l.props.find("jetty." + name); given == "" {
				defaults["jetty."+name] = j.text(o, name)
			}
			o.take(name)
		}
	}
	for _, o := range j.objects {
		for _, c := range o.calls {
			for i, v := range c.args {
				if m := systemProperty.FindStringSubmatch(v.text); m != nil {
					given, _ := j.l.props.lookupOr(m[1], defaults[m[1]])
					if c.args[i].text = cmp.Or(given, defaults[m[1]]); c.args[i].text == "" && c.name != "port" {
						j.l.props.unset = append(j.l.props.unset, m[1])
					}
				}
			}
		}
	}
}

// applyInvocations converts each MethodInvokingFactoryBean to a method call on its target object.
func (j *jetty) applyInvocations() {
	for _, o := range j.ofClass("MethodInvokingFactoryBean", "MethodInvokingBean") {
		var args []jettyValue
		for _, c := range o.take("arguments") {
			args = append(args, c.args...)
		}
		if static := j.text(o, "staticMethod"); static != "" && !strings.HasSuffix(static, ".JspConfigurer.configureJetty") {
			j.refuse(o, fmt.Sprintf("the Java method %s cannot be called, and it may restrict access to the console", clip(static)))
		}
		method := j.text(o, "targetMethod")
		for _, target := range j.linked(o, "targetObject") {
			repeats := func(c *jettyCall) bool { return strings.EqualFold("set"+c.name, method) }
			if target.simpleClass() != "Server" && slices.ContainsFunc(target.calls, repeats) { // two lists would add up
				j.refuse(o, fmt.Sprintf("%s replaces an earlier value of %s: set the property once", clip(method), target))
			}
			target.addCall(method, o.line, args, true)
		}
	}
}
