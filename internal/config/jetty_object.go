package config

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// A jettyObject is a Java object that the Jetty configuration files define. It represents both
// Spring's <bean> (ActiveMQ up to 6.2) and Jetty's <New> (from 6.3), so that one table,
// jettyClasses, can interpret both formats.
type jettyObject struct {
	class, id string
	factory   string // the static method or field that returns the object; empty: a constructor
	line      int
	args      []jettyValue              // of the factory, or the items of a list
	calls     []*jettyCall              // including the arguments of the constructor
	links     map[string][]*jettyObject // see linkCalls
	started   bool
	bean      *element // nil in Jetty's format
	created   bool     // see jetty.create

	notes    []string // for the report
	replaced string   // describes the built-in replacement of the object
	ignored  string   // why the object has no effect
	failed   bool     // a refusal was reported
}

// A jettyCall is a property or a method call. A setter has the name of its property.
type jettyCall struct {
	name   string
	line   int
	args   []jettyValue // lists are flattened
	inList bool         // the values were written as a list, so a comma does not separate them
	used   bool         // the call has been interpreted

	setter, inConstructor bool
	late                  bool   // it changes an object after the start
	doubt                 string // why the call is refused, unless it is harmless
	refusal               string // why the call is refused, unless its object has no effect
}

// A jettyValue is a text, an object, or a reference to an object.
type jettyValue struct {
	text, ref string
	object    *jettyObject
	null      bool
	doubtful  bool  // see loader.inDoubt
	err       error // why the value is unknown; reported only if the value is needed
}

// A jetty collects the objects in the Jetty configuration files, and the console settings that
// result from them.
type jetty struct {
	l       *loader
	by      *element // the first <import>
	files   []jettyFile
	objects []*jettyObject // in the order of the files
	byID    map[string]*jettyObject
	aliases map[string]string

	topLevel []*element            // of the files that apply
	parents  map[*element]*element // the <beans> around each top-level element
	skipped  []*element            // the <beans> of inactive profiles that do not apply
	fallback string                // the inactive profile that applies; see springFiles

	properties     map[string]string // of jetty-spring.properties
	propertiesUsed map[string]bool

	server   *jettyObject      // an empty object if the files have none
	handlers []*jettyObject    // of the server
	complete bool              // the files describe a whole server, so omitted ports and applications stay closed
	address  map[string]string // the system properties that WebConsolePort sets

	ports       []ConsolePort
	noPorts     bool   // Jetty would open no port
	realm       string // path of the users file
	login       string // name of the login.config entry, which replaces the users file from ActiveMQ 6.0 on
	interpreted bool

	jolokiaLocation string // the policyLocation of web.xml
	apiClasses      string // the class path of the web application /api
}

// A jettyFile is a Spring file with Jetty's beans.
type jettyFile struct {
	by     *element // the <import>
	root   *element
	active bool // its profile is active; Spring decides that before it reads any property file
}

// simpleClass returns the class name without its package.
func (o *jettyObject) simpleClass() string { return o.class[strings.LastIndexByte(o.class, '.')+1:] }

func (o *jettyObject) is(classes ...string) bool { return slices.Contains(classes, o.simpleClass()) }

func (j *jetty) newObject(class, id string, line int) *jettyObject {
	o := &jettyObject{class: class, id: id, line: line, links: map[string][]*jettyObject{}}
	j.objects = append(j.objects, o)
	if id != "" {
		j.byID[id] = o
	}
	return o
}

func newCall(method string, line int, args ...jettyValue) *jettyCall {
	name, setter := strings.CutPrefix(method, "set")
	if name != "" {
		name = strings.ToLower(name[:1]) + name[1:]
	}
	return &jettyCall{name: name, line: line, args: args, inList: true, setter: setter}
}

// A jettySyntax lists the elements of a format, each with the attributes and <children> that its reader understands.
type jettySyntax map[string]string

// check returns the unlisted attributes and children of e, as calls that cannot be consumed. It skips inner Spring beans.
func (s jettySyntax) check(e *element) (unknown []*jettyCall) {
	known := strings.Fields(s[e.name])
	for _, a := range e.attrs {
		if !slices.Contains(known, a.name) && !slices.Contains(known, a.name+"="+a.value) {
			unknown = append(unknown, &jettyCall{name: "<" + e.name + "> " + a.name, line: a.line, refusal: "this attribute is " + notSupported})
		}
	}
	for _, c := range e.children {
		if name := "<" + c.name + ">"; !slices.Contains(known, name) {
			unknown = append(unknown, &jettyCall{name: name, line: c.line, refusal: "this element is " + notSupported})
		} else if _, listed := s[c.name]; listed && c.name != "bean" {
			unknown = append(unknown, s.check(c)...)
		}
	}
	return unknown
}

// take returns the calls with one of the names, and marks them as interpreted.
func (o *jettyObject) take(names ...string) (calls []*jettyCall) {
	for _, c := range o.calls {
		if slices.ContainsFunc(names, func(n string) bool { return strings.EqualFold(n, c.name) }) {
			c.used = true
			calls = append(calls, c)
		}
	}
	return calls
}

// texts returns the arguments of a call as strings. It refuses an argument whose text cannot be
// determined, such as an object or an expression.
func (j *jetty) texts(o *jettyObject, c *jettyCall) (texts []string) {
	for _, v := range c.args {
		switch {
		case v.null:
		case v.err != nil:
			j.refuseCall(o, c, v.err.Error())
		case v.doubtful && c.name != "port" && (c.name != "host" || j.l.props.unread != "" && !isLoopback(v.text+":0")):
			j.refuseCall(o, c, j.l.props.doubt())
		case v.object != nil || v.ref != "":
			j.refuseCall(o, c, "expected text, not a reference or a Java object")
		case strings.Contains(v.text, "#{"):
			j.refuseCall(o, c, "the expression is not evaluated: write the value, or use ${name}")
		default:
			texts = append(texts, v.text)
		}
	}
	return texts
}

// text returns the last value of a property, or "".
func (j *jetty) text(o *jettyObject, names ...string) (text string) {
	for _, c := range o.take(names...) {
		text = strings.Join(j.texts(o, c), ",")
	}
	return text
}

// list returns the values of all calls with one of the names.
func (j *jetty) list(o *jettyObject, names ...string) (list []string) {
	for _, c := range o.take(names...) {
		texts := j.texts(o, c)
		if !c.inList {
			texts = parseList(strings.Join(texts, ","))
		}
		adds := c.name == "include" || c.name == "black" || strings.HasPrefix(c.name, "add") || strings.HasPrefix(c.name, "exclude") // or the sum only restricts
		if !adds && slices.ContainsFunc(list, func(s string) bool { return !slices.Contains(texts, s) }) {
			j.refuseCall(o, c, "it replaces an earlier list: set the property once")
		}
		if (c.name == "include" || c.name == "exclude") && slices.ContainsFunc(c.args, func(v jettyValue) bool { return v == jettyValue{null: v.null} }) {
			j.refuseCall(o, c, "the address is empty, which versions of Jetty read differently")
		}
		list = append(list, slices.DeleteFunc(texts, func(s string) bool { return s == "" })...)
	}
	return list
}

// flag returns a boolean property, with the spellings that Spring accepts. Only an absent property defaults to false.
func (j *jetty) flag(o *jettyObject, name string) (on bool) {
	for _, c := range o.take(name) {
		var err error
		if on, err = parseBool(strings.Join(j.texts(o, c), ",")); err != nil && !o.failed {
			j.refuseCall(o, c, "expected true or false, not an empty value, an undefined property or other text")
		}
	}
	return on
}

// isText reports whether a value is certainly a text or a number.
func (j *jetty) isText(v jettyValue) bool {
	return !v.null && v.err == nil && v.object == nil && v.ref == "" && !strings.Contains(v.text, "#{")
}

// beanExpression matches an expression that only names a bean.
var beanExpression = regexp.MustCompile(`^#\{\s*@?(\w+)\s*\}$`)

// resolve returns the object that a value is or refers to, or nil.
func (j *jetty) resolve(v jettyValue) *jettyObject { return cmp.Or(v.object, j.byID[j.nameIn(v)]) }

// nameIn returns the id that a value refers to, or "".
func (j *jetty) nameIn(v jettyValue) string {
	if m := beanExpression.FindStringSubmatch(v.text); m != nil {
		v.ref = m[1]
	}
	for i := 0; i < maxDepth && v.ref != "" && j.aliases[v.ref] != ""; i++ { // aliases may form a cycle
		v.ref = j.aliases[v.ref]
	}
	return v.ref
}

// values returns the arguments of the factory and of all calls.
func (o *jettyObject) values() []jettyValue { return append(argumentsOf(o.calls), o.args...) }

func argumentsOf(calls []*jettyCall) (values []jettyValue) {
	for _, c := range calls {
		values = append(values, c.args...)
	}
	return values
}

// mentioned returns the objects that the values contain, refer to, or name in an expression.
func (j *jetty) mentioned(values ...jettyValue) (objects []*jettyObject) {
	for _, v := range values {
		objects = append(objects, j.resolve(v))
		if text := v.text + v.ref; strings.Contains(text, "#{") {
			for _, word := range beanName.FindAllString(propertyKey.ReplaceAllString(text, ""), -1) {
				objects = append(objects, j.resolve(jettyValue{ref: word}))
			}
		}
	}
	return slices.DeleteFunc(objects, func(o *jettyObject) bool { return o == nil })
}

// propertyKey matches the key in systemProperties['key'] and similar expressions.
var propertyKey = regexp.MustCompile(`\['[^']*'\]`)

// reachable returns an object and all objects that it refers to in any way.
func (j *jetty) reachable(from *jettyObject) []*jettyObject {
	return closure(from, func(o *jettyObject) (next []*jettyObject) {
		for _, v := range o.values() {
			if target := j.resolve(v); target != nil {
				next = append(next, target)
			}
		}
		return next
	})
}

// ofClass returns the objects with one of the simple class names.
func (j *jetty) ofClass(names ...string) (objects []*jettyObject) {
	for _, o := range j.objects {
		if o.is(names...) {
			objects = append(objects, o)
		}
	}
	return objects
}

// String names the object in a report.
func (o *jettyObject) String() string {
	if o.id == "" {
		return clip(o.simpleClass())
	}
	return fmt.Sprintf("%s %q", clip(o.simpleClass()), clip(o.id))
}

func (o *jettyObject) note(format string, args ...any) {
	o.notes = append(o.notes, fmt.Sprintf(format, args...))
}

func (j *jetty) refuse(o *jettyObject, reason string) {
	o.failed = true
	j.l.report.add(Finding{Line: o.line, What: o.String(), Verdict: Refused, Reason: j.l.redactDecrypted(reason)})
}

// refuseCall adds a refusal for a property or method call. It omits the call's values from the
// report, because they may be passwords.
func (j *jetty) refuseCall(o *jettyObject, c *jettyCall, reason string) {
	name := c.name
	if c.inConstructor && name != constructorCall {
		name += " in the constructor"
	}
	o.failed, c.used = true, true
	j.l.report.add(Finding{Line: c.line, What: o.String() + " " + clip(name), Verdict: Refused, Reason: j.l.redactDecrypted(reason)})
}

func (j *jetty) refuseElement(e *element) {
	j.l.finding(e, Refused, "this element is not supported here, and it may restrict access to the console")
}
