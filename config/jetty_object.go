package config

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// A jettyObject is a Java object that the Jetty configuration files define. It represents both
// Spring's <bean> (ActiveMQ up to 6.2) and Jetty's <New> (from 6.3), so that one table,
// jettyClasses, can interpret both formats.
type jettyObject struct {
	class, id string
	factory   string // the static method or field that returns the object; empty: a constructor
	line      int
	args      []jettyValue // of the constructor or factory
	calls     []*jettyCall
	started   bool // Spring calls its start method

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
}

// A jettyValue is a text, an object, or a reference to an object.
type jettyValue struct {
	text, ref string
	object    *jettyObject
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

	ports       []ConsolePort
	noPorts     bool   // the files disable HTTP and HTTPS
	realm       string // path of the users file
	login       string // name of the login.config entry, which replaces the users file from ActiveMQ 6.0 on
	interpreted bool

	jolokiaLocation string // the policyLocation of web.xml
}

// A jettyFile is a Spring file with Jetty's beans.
type jettyFile struct {
	by     *element // the <import>
	root   *element
	active bool // its profile is active; Spring decides that before it reads any property file
}

// simpleClass returns the class name without its package.
func (o *jettyObject) simpleClass() string { return o.class[strings.LastIndexByte(o.class, '.')+1:] }

func (j *jetty) newObject(class, id string, line int) *jettyObject {
	o := &jettyObject{class: class, id: id, line: line}
	j.objects = append(j.objects, o)
	if id != "" {
		j.byID[id] = o
	}
	return o
}

// addCall records a property or a method call.
func (o *jettyObject) addCall(name string, line int, args []jettyValue, inList bool) {
	if rest, ok := strings.CutPrefix(name, "set"); ok && rest != "" && rest[0] <= 'Z' {
		name = rest
	}
	if name != "" {
		name = strings.ToLower(name[:1]) + name[1:]
	}
	o.calls = append(o.calls, &jettyCall{name: name, line: line, args: args, inList: inList})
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
		list = append(list, slices.DeleteFunc(texts, func(s string) bool { return s == "" })...)
	}
	return list
}

// flag returns a boolean property, with the spellings that Spring accepts.
func (j *jetty) flag(o *jettyObject, name string) bool {
	switch text := strings.ToLower(j.text(o, name)); text {
	case "true", "on", "yes", "1":
		return true
	case "", "false", "off", "no", "0":
	default:
		j.refuse(o, fmt.Sprintf("%s=%q: expected true or false", name, clip(text)))
	}
	return false
}

// argument returns a constructor argument as a text, or "".
func (j *jetty) argument(o *jettyObject, i int) string {
	if i >= len(o.args) {
		return ""
	}
	return strings.Join(j.texts(o, &jettyCall{name: "argument " + strconv.Itoa(i+1), line: o.line, args: o.args[i : i+1]}), "")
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

// linked returns the objects of all calls with one of the names. It refuses an undefined reference.
func (j *jetty) linked(o *jettyObject, names ...string) (objects []*jettyObject) {
	for _, c := range o.take(names...) {
		for _, v := range c.args {
			switch target := j.resolve(v); {
			case target == nil:
				j.refuseCall(o, c, fmt.Sprintf("the bean %q is not defined in the console's files", clip(v.ref)))
			case target.class == springList:
				objects = append(objects, j.reachable(target, 1)[1:]...)
			default:
				objects = append(objects, target)
			}
		}
	}
	return objects
}

// values returns the arguments of the constructor and of all calls.
func (o *jettyObject) values() []jettyValue {
	values := slices.Clone(o.args)
	for _, c := range o.calls {
		values = append(values, c.args...)
	}
	return values
}

// reachable returns an object and the objects that it refers to within depth steps.
// It does not follow a reference to the server, which leads to every object.
func (j *jetty) reachable(from *jettyObject, depth int) []*jettyObject {
	all, seen := []*jettyObject{from}, map[*jettyObject]bool{from: true}
	for next := 0; depth > 0 && next < len(all); depth-- {
		level := all[next:]
		next = len(all)
		for _, o := range level {
			for _, v := range o.values() {
				if target := j.resolve(v); target != nil && !seen[target] && target.simpleClass() != "Server" {
					seen[target] = true
					all = append(all, target)
				}
			}
		}
	}
	return all
}

// ofClass returns the objects with one of the simple class names.
func (j *jetty) ofClass(names ...string) (objects []*jettyObject) {
	for _, o := range j.objects {
		if slices.Contains(names, o.simpleClass()) {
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
	o.failed, c.used = true, true
	j.l.report.add(Finding{Line: c.line, What: o.String() + " " + clip(c.name), Verdict: Refused, Reason: j.l.redactDecrypted(reason)})
}

func (j *jetty) refuseElement(e *element) {
	j.l.finding(e, Refused, "this element is not supported here, and it may restrict access to the console")
}
