package config

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// The readers of both formats pass each constructor and call to this file in the order in which Java runs them.
// Only the resulting links determine the objects that the server uses.

// linkCalls maps the calls that connect objects to the link that they change. A setter replaces the link.
var linkCalls = map[string]string{
	"handler": "handler", "handlers": "handler", "addHandler": "handler", "insertHandler": "handler", "defaultHandler": "default",
	"connectors": "connector", "addConnector": "connector", "addBean": "bean",
	"connectionFactories": "part", "addConnectionFactory": "part", "addIfAbsentConnectionFactory": "part",
	"customizers": "part", "addCustomizer": "part", "rules": "part", "addRule": "part",
	"constraintMappings": "mapping", "addConstraintMapping": "mapping", "constraint": "constraint",
	"loginService": "login", "authenticator": "authenticator", "identityService": "identity", "targetObject": "target",
}

// constructors names the parameters of the constructors that take settings.
var constructors = map[string][]string{
	"Constraint":              {"name role"},
	"HashLoginService":        {"name", "name config"},
	"JAASLoginService":        {"name"},
	"SslContextFactory":       {"keyStorePath"},
	"HeaderPatternRule":       {"pattern name value"},
	"IPAccessHandler":         {"white black"},
	"WebAppContext":           {"webApp contextPath"},
	"ContextHandler":          {"contextPath", "handler contextPath"},
	"SecureRequestCustomizer": {"sniHostCheck", "sniHostCheck stsMaxAgeSeconds stsIncludeSubdomains", "sniRequired sniHostCheck stsMaxAgeSeconds stsIncludeSubdomains"},
}

const constructorCall = "constructor"

// construct turns the arguments of a constructor into calls. An argument's name is that of its parameter, an index, or "".
func (j *jetty) construct(o *jettyObject, args []*jettyCall) {
	var names []string
	for _, signature := range constructors[o.simpleClass()] {
		if fields := strings.Fields(signature); len(fields) == len(args) {
			names = fields
		}
	}
	for _, c := range args {
		if i, err := strconv.Atoi(c.name); err == nil && i >= 0 && i < len(names) {
			c.name = names[i]
		}
	}
	free := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return slices.ContainsFunc(args, func(c *jettyCall) bool { return c.name == name })
	})
	for _, c := range args {
		if c.inConstructor = true; c.name == "" && len(free) > 0 {
			c.name, free = free[0], free[1:]
		} else if !slices.Contains(names, c.name) {
			c.name = constructorCall
		}
		if o.is("Server") && len(c.args) == 1 && j.isText(c.args[0]) { // Server(port)
			connector := j.newObject("org.eclipse.jetty.server.ServerConnector", "", c.line)
			j.run(connector, newCall("setPort", c.line, c.args...))
			c = newCall("addConnector", c.line, jettyValue{object: connector})
		}
		j.run(o, c)
	}
}

// liveCalls also take effect on a running server.
var liveCalls = strings.Fields("include exclude white black addWhite addBlack addConstraintMapping addConnector addRule addCustomizer addBean start")

// run records a call, and applies it if it starts or connects objects.
func (j *jetty) run(o *jettyObject, c *jettyCall) {
	o.calls = append(o.calls, c)
	link := linkCalls[c.name]
	if class := classOf(o); c.name == constructorCall && class != nil {
		link = class.wraps
	}
	switch {
	case c.late && !slices.Contains(liveCalls, c.name):
		c.doubt = "the call may have no effect after Jetty has started: name its bean in depends-on of the bean that starts the server"
	case c.name == "start":
		o.started, c.used = true, true
	case c.late && link == "connector": // a running server does not start it
		c.used = true
	case link != "":
		targets := j.targets(c, c.args, 0)
		if c.name == "insertHandler" && len(targets) == 1 {
			chain := linkedFrom(targets[0], link)
			tail := chain[len(chain)-1]
			tail.links[link] = o.links[link]
		} else if !c.setter {
			targets = slices.Concat(o.links[link], targets)
		}
		o.links[link], c.used = targets, true
	}
}

// tuningExpression matches arithmetic and the compliance modes, which select no object of the console.
var tuningExpression = regexp.MustCompile(`^#\{([\d\s*/+-]+|\s*T\(org\.eclipse\.jetty\.http\.\w+Compliance\)\.\w+\s*)\}$`)

// targets returns the objects among the values of a call. It marks the call if a value may be an unknown object.
func (j *jetty) targets(c *jettyCall, values []jettyValue, depth int) (objects []*jettyObject) {
	for _, v := range values {
		switch o := j.resolve(v); {
		case v.null, c.name == constructorCall && (j.isText(v) || tuningExpression.MatchString(v.text)):
		case v.err != nil:
			c.refusal = v.err.Error()
		case o == nil && j.nameIn(v) != "":
			c.refusal = fmt.Sprintf("the bean %q is not defined in the console's files", clip(j.nameIn(v)))
		case o == nil, o.is(invokerClasses...), o.factory != "" && classOf(o) != nil && !strings.HasSuffix(o.class, "Compliance"), o.class == springList && (depth > 0 || c.name == "targetObject"):
			c.refusal = "an expression or a Java method selects the object, which may restrict access to the console: write the bean's name"
		case c.name == constructorCall && o.is("DoSHandler$LeakingBucketTrackerFactory"): // it is no handler
		case o.class == springList:
			objects = append(objects, j.targets(c, o.args, depth+1)...)
		default:
			objects = append(objects, o)
		}
	}
	return objects
}

// linkedFrom returns o and the objects that one kind of link leads to.
func linkedFrom(o *jettyObject, link string) []*jettyObject {
	return closure(o, func(o *jettyObject) []*jettyObject { return o.links[link] })
}

// closure returns from and the objects that next leads to, depth first.
// It does not follow a reference to the server, which leads to every object.
func closure(from *jettyObject, next func(*jettyObject) []*jettyObject) (all []*jettyObject) {
	seen := map[*jettyObject]bool{}
	var visit func(*jettyObject)
	visit = func(o *jettyObject) {
		all, seen[o] = append(all, o), true
		for _, n := range next(o) {
			if !seen[n] && !n.is("Server") {
				visit(n)
			}
		}
	}
	visit(from)
	return all
}

// findServer finds the server and its handlers. Files that were written for Quorate may omit both.
func (j *jetty) findServer() {
	for _, o := range j.ofClass("Server") {
		if j.server = cmp.Or(j.server, o); o != j.server {
			j.refuse(o, "a second server is not supported")
		}
	}
	j.server = cmp.Or(j.server, &jettyObject{})
	for _, o := range slices.Concat(j.server.links["handler"], j.server.links["default"]) {
		j.handlers = append(j.handlers, linkedFrom(o, "handler")...)
	}
	runs := j.server.started && len(j.server.links["connector"]) > 0
	hasApplications := len(j.ofClass(contextClasses...)) > 0
	j.complete = j.handlers != nil && (runs || hasApplications) || runs && hasApplications
}

// attached reports whether the server uses a handler, and marks the handler as ignored if it does not.
func (j *jetty) attached(o *jettyObject) bool {
	if (j.complete || j.handlers != nil) && !slices.Contains(j.handlers, o) {
		o.ignored = "the server does not use this handler"
	}
	return o.ignored == ""
}

// shadowed reports whether an earlier handler answers all requests for a web application.
func (j *jetty) shadowed(context *jettyObject, paths map[*jettyObject]string) bool {
	for _, parent := range j.handlers {
		answered := false
		for _, child := range parent.links["handler"] {
			below := linkedFrom(child, "handler")
			if slices.Contains(below, context) {
				if answered || paths[parent] != "" {
					return true
				}
				break
			}
			answered = answered || !parent.is("ContextHandlerCollection") && slices.ContainsFunc(below, func(o *jettyObject) bool {
				return o.is("DefaultHandler") && paths[child] == "" || o.is("WebAppContext", "ServletContextHandler") && paths[o] == ""
			})
		}
	}
	return false
}
