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
	if unknown := springSyntax.check(&element{name: "beans", attrs: root.attrs}); unknown != nil && l.active(root.attr("profile")) {
		l.report.add(Finding{Line: unknown[0].line, What: unknown[0].name, Verdict: Refused, Reason: unknown[0].refusal})
	}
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
	last, objects := map[string]*element{}, map[*element]*jettyObject{}
	for _, e := range all {
		last[beanID(e)] = e
	}
	for _, e := range all {
		if id := beanID(e); id != "" && j.parents[last[id]] != j.parents[e] {
			j.l.finding(e, Ignored, "the bean on "+j.l.report.line(last[id].line)+" replaces it, as in ActiveMQ")
			continue
		}
		switch e.name {
		case "bean", "list", "set":
			o := j.springBean(e)
			if objects[e] = o; o.id != "" {
				j.byID[o.id] = o
			}
			for _, name := range springNames(e.attr("name")) {
				if last[name] == nil {
					j.aliases[name] = o.id
				}
			}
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
	j.consoleAddress()
	for _, e := range all { // a replacement is created at the position of the bean that it replaces
		if o := cmp.Or(objects[e], j.byID[beanID(e)]); o != nil && o.bean.attr("lazy-init") != "true" && isSingleton(o) {
			j.create(o, true)
		}
	}
	for _, o := range j.objects {
		j.create(o, false)
	}
}

func isSingleton(o *jettyObject) bool {
	return cmp.Or(o.bean.attr("scope"), "singleton") == "singleton"
}

// beanID returns the name under which Spring registers an element, or "".
func beanID(e *element) string {
	if e.name != "bean" {
		return e.attr("id")
	}
	return cmp.Or(e.attr("id"), cmp.Or(springNames(e.attr("name"))...))
}

const springItems = " <description> <meta> <bean> <ref> <value> <null> <list> <set> <array> <map> <props> <constant> <idref>"

var springSyntax = jettySyntax{
	"beans": "profile default-destroy-method default-merge default-autowire-candidates default-lazy-init=false default-lazy-init=default default-autowire=no default-autowire=default",
	"bean": "id name class init-method destroy-method depends-on lazy-init scope primary autowire-candidate abstract=false autowire=no autowire=default " +
		"<description> <meta> <property> <constructor-arg>",
	"property":        "name value ref" + springItems,
	"constructor-arg": "index name type value ref" + springItems,
	"list":            "id value-type merge list-class=java.util.ArrayList list-class=java.util.LinkedList" + springItems,
	"set":             "id value-type merge" + springItems,
	"array":           "value-type merge" + springItems,
	"ref":             "bean local parent",
	"value":           "type",
}

// springBean declares a bean. It does not register the id, because no reference finds an inner bean.
func (j *jetty) springBean(e *element) *jettyObject {
	o := j.newObject(e.attr("class"), "", e.line)
	if o.id, o.bean = beanID(e), e; e.name != "bean" {
		o.class = springList
	}
	return o
}

// create reads a bean after the beans that it needs, as Spring does. runs is false if Spring never creates the bean.
func (j *jetty) create(o *jettyObject, runs bool) {
	if o == nil || o.bean == nil || o.created {
		return
	}
	e := o.bean
	o.created, o.calls = true, springSyntax.check(e)
	for _, name := range springNames(e.attr("depends-on")) {
		j.create(j.resolve(jettyValue{ref: name}), runs)
	}
	read := func(name string, c *element) *jettyCall {
		call := newCall(name, c.line, j.springValues(c)...)
		call.inList = slices.ContainsFunc(c.children, func(v *element) bool { return v.name != "value" && v.name != "description" })
		j.resolveSystemProperties(call)
		for _, needed := range j.mentioned(call.args...) {
			j.create(needed, runs)
		}
		return call
	}
	if e.name != "bean" {
		o.args = read("", e).args
	}
	var args []*jettyCall
	for _, c := range e.children {
		if c.name == "constructor-arg" {
			args = append(args, read(cmp.Or(c.attr("index"), c.attr("name")), c))
		}
	}
	j.construct(o, args)
	for _, c := range e.children {
		if c.name == "property" {
			j.run(o, read("set"+c.attr("name"), c))
		}
	}
	switch {
	case !runs && (o.is(invokerClasses...) || o.is("JettyServerBean")):
		j.refuse(o, "Spring may never run it: remove lazy-init or scope")
	case o.is(invokerClasses...):
		j.invoke(o)
	}
	if method := e.attr("init-method"); method != "" && runs {
		j.run(o, newCall(method, e.line))
	}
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
			values = append(values, jettyValue{object: j.springBean(c)})
		case "list", "set", "array", "map", "entry":
			values = append(values, j.springValues(c)...)
		case "null", "description", "meta":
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

// systemProperty matches the expression by which a connector refers to the values of WebConsolePort.
var systemProperty = regexp.MustCompile(`^#\{\s*systemProperties\[\s*['"]([^'"]+)['"]\s*\]\s*\}$`)

// consoleAddress reads the defaults of jetty.host and jetty.port from the WebConsolePort bean.
func (j *jetty) consoleAddress() {
	j.address = map[string]string{}
	for _, o := range j.ofClass("WebConsolePort") {
		j.create(o, true)
		for _, name := range []string{"host", "port"} {
			property := "jetty." + name
			given, _ := j.l.props.peek(property)
			if o.take(name) == nil || given != "" && (name == "port" || j.overridesHost(given)) {
				continue
			}
			value := j.text(o, name)
			if other := cmp.Or(j.address[property], given, value); other != value && (given == "" || value != "0.0.0.0") {
				j.refuse(o, "another WebConsolePort, a property file or a variable has a different "+property+": keep one value")
			}
			j.address[property] = value
		}
	}
}

// overridesHost reports whether the value of jetty.host may replace a configured address. ActiveMQ takes no system
// property from a property file or a variable, so such a value must not open the port further.
func (j *jetty) overridesHost(host string) bool {
	return host == j.l.props.define["jetty.host"] || host == j.l.props.system["jetty.host"] || isLoopback(host+":0")
}

// resolveSystemProperties replaces #{systemProperties['name']} with the property's value.
func (j *jetty) resolveSystemProperties(c *jettyCall) {
	defer j.l.props.enterJava()()
	for i, v := range c.args {
		if m := systemProperty.FindStringSubmatch(v.text); m != nil {
			fallback, set := j.address[m[1]]
			given, found := j.l.props.lookupOr(m[1], fallback)
			if c.args[i].text, c.args[i].null = cmp.Or(given, fallback), !set && !found; c.args[i].text == "" && c.name != "port" {
				j.l.props.unset = append(j.l.props.unset, m[1])
			}
		}
	}
}

var invokerClasses = []string{"MethodInvokingFactoryBean", "MethodInvokingBean"}

// invoke runs the call of a MethodInvokingFactoryBean on its target object.
func (j *jetty) invoke(o *jettyObject) {
	call := newCall(j.text(o, "targetMethod"), o.line)
	for _, c := range o.take("arguments") {
		call.args = c.args
	}
	if static := j.text(o, "staticMethod"); static != "" && (static != "org.apache.activemq.web.config.JspConfigurer.configureJetty" || call.name != "") {
		j.refuse(o, fmt.Sprintf("the Java method %s cannot be called, and it may restrict access to the console", clip(static)))
	}
	for _, target := range o.links["target"] {
		if !isSingleton(target) || o.take("singleton") != nil && !j.flag(o, "singleton") {
			j.refuse(o, "the call may not reach the object that the server uses: remove scope or singleton")
		}
		call.late = slices.ContainsFunc(j.objects, func(s *jettyObject) bool { return s.started && slices.Contains(j.reachable(s), target) })
		j.run(target, call)
	}
}
