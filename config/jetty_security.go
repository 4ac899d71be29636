package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/webaccess"
)

// restrictions fills in the console's access policy. A restriction applies even if the Jetty files
// do not attach it to the server. The exception is an IP address list, which applies only if it is
// among the server's handlers.
func (j *jetty) restrictions() {
	p := j.l.consolePolicy()
	attached := j.attachedHandlers()
	j.loginService()
	j.securityHandlers(p)
	for _, o := range j.ofClass("InetAccessHandler", "IPAccessHandler") {
		if attached(o) {
			p.AddressLists = append(p.AddressLists, j.addressList(o))
		}
	}
	j.webApplications(p, attached)
	for _, o := range j.ofClass("HeaderPatternRule") {
		j.header(p, o)
	}
	p.RequireTLS = slices.ContainsFunc(j.ofClass("SecuredRedirectHandler"), attached)
	p.Forwarded = len(j.ofClass("ForwardedRequestCustomizer")) > 0
	if len(p.AddressLists) > 0 {
		j.refuseOtherForwardingHeaders()
	}
}

// refuseOtherForwardingHeaders applies to a console that restricts the addresses of its clients.
func (j *jetty) refuseOtherForwardingHeaders() {
	for _, o := range j.ofClass("ForwardedRequestCustomizer") {
		for _, property := range []string{"forwardedForHeader", "forwardedHeader"} {
			if !slices.Contains([]string{"", "x-forwarded-for", "forwarded"}, strings.ToLower(j.text(o, property))) {
				j.refuse(o, property+" is not supported: address lists check only X-Forwarded-For and Forwarded")
			}
		}
	}
}

// attachedHandlers returns a function that reports whether the server uses a handler, and marks the
// handler as ignored if it does not.
func (j *jetty) attachedHandlers() func(*jettyObject) bool {
	var used []*jettyObject
	for _, server := range j.ofClass("Server") {
		for _, handler := range j.linked(server, "handler", "insertHandler") {
			used = append(used, j.reachable(handler, maxDepth)...)
		}
	}
	return func(o *jettyObject) bool {
		if used != nil && !slices.Contains(used, o) {
			o.ignored = "the server does not use this handler"
		}
		return o.ignored == ""
	}
}

var securityHandlerClasses = []string{"ConstraintSecurityHandler", "SecurityHandler$PathMapped"}

// loginService finds the users of the console.
func (j *jetty) loginService() {
	all := j.ofClass("HashLoginService", "JAASLoginService")
	var chosen *jettyObject
	for _, handler := range j.ofClass(securityHandlerClasses...) {
		for _, service := range j.linked(handler, "loginService") {
			if chosen != nil && chosen != service {
				j.refuse(handler, "a second login service is not supported")
			}
			chosen = service
		}
	}
	for _, o := range slices.Backward(all) {
		switch chosen = cmp.Or(chosen, o); {
		case o != chosen:
			o.ignored = "the security handler uses another login service"
		case o.simpleClass() == "HashLoginService":
			j.realm = cmp.Or(j.text(o, "config"), j.argument(o, 1))
			if j.realm == "" {
				j.refuse(o, "the property config must name the file with the users")
			}
		default:
			j.login = cmp.Or(j.text(o, "loginModuleName"), j.text(o, "name"), j.argument(o, 0))
			if j.login == "" {
				j.refuse(o, "the property loginModuleName must name an entry of login.config")
			}
			if classes := j.list(o, "roleClassNames"); len(classes) > 0 && !slices.Contains(classes, "org.apache.activemq.jaas.GroupPrincipal") {
				j.refuse(o, "roleClassNames: expected org.apache.activemq.jaas.GroupPrincipal, since the groups of a user are the roles")
			}
		}
	}
}

// securityHandlers reads the security constraints into p. If the files define no security handler,
// every ConstraintMapping applies.
func (j *jetty) securityHandlers(p *webaccess.Policy) {
	for _, o := range j.ofClass("Constraint", "ConstraintMapping") {
		o.ignored = "no security handler uses it, so its roles and authenticate have no effect"
	}
	handlers := j.ofClass(securityHandlerClasses...)
	if mappings := j.ofClass("ConstraintMapping"); len(handlers) == 0 && len(mappings) > 0 {
		p.Constraints = append(p.Constraints, j.mappings(mappings))
	}
	for _, o := range handlers {
		if method := j.text(o, "authMethod", "authenticationType"); method != "" && !strings.EqualFold(method, "BASIC") {
			j.refuse(o, fmt.Sprintf("the login method %q is not supported: expected BASIC", clip(method)))
		}
		j.refuseFlags(o, "denyUncoveredHttpMethods")
		set := j.mappings(j.linked(o, "constraintMappings", "addConstraintMapping"))
		for _, c := range o.take("put") {
			if len(c.args) != 2 || j.resolve(c.args[1]) == nil {
				j.refuseCall(o, c, "expected a path and a Constraint")
				continue
			}
			constraint := j.constraint(j.resolve(c.args[1]), j.pathSpecs(o, c.args[0].text))
			set = slices.DeleteFunc(set, func(old webaccess.Constraint) bool { return slices.Equal(old.Paths, constraint.Paths) })
			set = append(set, constraint)
			j.resolve(c.args[1]).note("%s: %s", clip(c.args[0].text), describeConstraint(&constraint))
		}
		p.Constraints = append(p.Constraints, set)
	}
}

func (j *jetty) mappings(objects []*jettyObject) (set webaccess.Constraints) {
	for _, o := range objects {
		o.ignored = ""
		paths := j.text(o, "pathSpec")
		constraints := j.linked(o, "constraint")
		if len(constraints) != 1 {
			j.refuse(o, "expected a ConstraintMapping with one constraint")
			continue
		}
		c := j.constraint(constraints[0], j.pathSpecs(o, paths))
		c.Method, c.Omitted = j.text(o, "method"), j.list(o, "methodOmissions")
		o.note("%s: %s", clip(strings.TrimSpace(c.Method+" "+paths)), describeConstraint(&c))
		set = append(set, c)
	}
	return set
}

func describeConstraint(c *webaccess.Constraint) string {
	switch {
	case !c.Authenticate:
		return `no login is needed (authenticate="false")`
	case len(c.Roles) == 0:
		return "all access is denied"
	}
	return "only for the roles " + clip(strings.Join(c.Roles, ", "))
}

// pathSpecs reads a list of path patterns. Jetty 9 separates them by commas or colons.
func (j *jetty) pathSpecs(o *jettyObject, text string) (specs []webaccess.PathSpec) {
	for _, one := range parseList(strings.ReplaceAll(text, ":", ",")) {
		specs = append(specs, webaccess.PathSpec(one))
	}
	if len(specs) == 0 || slices.ContainsFunc(specs, func(s webaccess.PathSpec) bool { return !s.Valid() }) {
		j.refuse(o, fmt.Sprintf("the path %q is not supported: expected /exact, /prefix/*, *.suffix or /", clip(text)))
	}
	return specs
}

func (j *jetty) constraint(o *jettyObject, paths []webaccess.PathSpec) webaccess.Constraint {
	o.ignored = ""
	c := webaccess.Constraint{Paths: paths, Authenticate: true}
	if o.simpleClass() != "Constraint" {
		j.refuse(o, "expected a Constraint")
	}
	switch o.factory {
	case "":
		c.Roles = j.list(o, "roles")
		if role := j.argument(o, 1); role != "" && o.take("roles") == nil {
			c.Roles = []string{role}
		}
		// Jetty's default for authenticate is false, but Quorate disables the login only for an
		// explicit false.
		c.Authenticate = j.text(o, "authenticate") == "" || j.flag(o, "authenticate")
		if c.Roles == nil && j.text(o, "authenticate") == "" {
			c.Roles = []string{"**"}
		}
		c.RequireTLS = !slices.Contains([]string{"", "-1", "0"}, j.text(o, "dataConstraint"))
	case "from":
		c.Roles = j.texts(o, &jettyCall{name: "from", line: o.line, args: o.args})
	case "ALLOWED":
		c.Authenticate = false
	case "FORBIDDEN":
	case "ANY_USER":
		c.Roles = []string{"**"}
	case "KNOWN_ROLE":
		c.Roles = []string{"*"}
	default:
		j.refuse(o, "Constraint."+clip(o.factory)+" is "+notSupported)
	}
	if !c.Authenticate && j.fallback != "" {
		j.refuse(o, fmt.Sprintf("it admits clients without a login, but its profile %q is not active: remove the import, or %s", clip(j.fallback), selectProfile))
	}
	return c
}

func (j *jetty) addressList(o *jettyObject) (list webaccess.AddressList) {
	parse, include, exclude := webaccess.ParseAddresses, []string{"include"}, []string{"exclude"}
	old := o.simpleClass() == "IPAccessHandler"
	if old {
		parse, include, exclude = webaccess.ParseOctets, []string{"white", "addWhite"}, []string{"black", "addBlack"}
		list.IncludeByPath = j.flag(o, "whiteListByPath")
	}
	if slices.ContainsFunc(o.args, func(v jettyValue) bool { return v != jettyValue{} && (old || j.resolve(v) == nil) }) {
		j.refuse(o, "addresses in the constructor are not supported: write them as properties")
	}
	rules := func(subject string, names []string) (rules []webaccess.AddressRule) {
		entries := j.list(o, names...)
		for _, entry := range entries {
			addresses, path, _ := strings.Cut(entry, "|")
			if i := strings.IndexByte(entry, '/'); old && path == "" && i >= 0 { // an entry without "|", in which the path starts at the first slash
				addresses, path = entry[:i], entry[i:]
			}
			if old && strings.HasPrefix(path, "/*.") {
				path = path[1:]
			}
			set, err := parse(addresses)
			j.l.report.written.addresses = append(j.l.report.written.addresses, addresses)
			if err == nil && path != "" && !webaccess.PathSpec(path).Valid() {
				err = fmt.Errorf("the path %q is not supported", clip(path))
			}
			if err != nil {
				j.refuse(o, err.Error())
			}
			rules = append(rules, webaccess.AddressRule{Addresses: set, Path: webaccess.PathSpec(path)})
		}
		if len(entries) > 0 {
			o.note("%s %s", subject, clip(strings.Join(entries, ", ")))
		}
		return rules
	}
	list.Include, list.Exclude = rules("allows only", include), rules("refuses", exclude)
	return list
}

// webApplications disables the console routes below /admin or /api if the Jetty files define web
// applications but omit that one.
func (j *jetty) webApplications(p *webaccess.Policy, attached func(*jettyObject) bool) {
	contexts := j.ofClass("WebAppContext", "ServletContextHandler", "ContextHandler")
	missing := []string{"/admin", "/api"}
	for _, o := range contexts {
		switch path := strings.TrimSuffix(j.text(o, "contextPath"), "/"); {
		case path != "/admin" && path != "/api":
			o.ignored = fmt.Sprintf("the web application at %q cannot run here", clip(path))
		case attached(o):
			missing = slices.DeleteFunc(missing, func(m string) bool { return m == path })
			if dir := j.text(o, "resourceBase", "baseResourceAsString", "war"); dir != "" {
				j.deploymentDescriptor(p, o, path, filepath.Join(FilePath(dir), "WEB-INF", "web.xml"))
			}
		}
	}
	for _, path := range missing {
		if len(contexts) > 0 {
			p.Disabled = append(p.Disabled, webaccess.PathSpec(path+"/*"))
			j.l.report.add(Finding{Line: contexts[0].line, What: path, Warning: true, Reason: "no WebAppContext has this path, so the console refuses the routes that belong to it"})
		}
	}
}

// stockFilter matches the servlet filters of ActiveMQ's own console, which do not restrict access.
var stockFilter = regexp.MustCompile(`^(org\.apache\.activemq\.web\.|com\.opensymphony\.|org\.springframework\.web\.filter\.(RequestContext|CharacterEncoding)Filter$)`)

// deploymentDescriptor reads the web.xml of /admin or /api, if the installation has one.
func (j *jetty) deploymentDescriptor(p *webaccess.Policy, o *jettyObject, context, path string) {
	root, err := j.l.readXML(path)
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) && !strings.HasSuffix(filepath.Dir(filepath.Dir(path)), ".war") {
			j.refuse(o, err.Error())
		}
		return
	}
	each(root, "security-constraint", func(e *element) {
		j.l.finding(e, Refused, "constraints in web.xml are not supported: write them as a ConstraintMapping in jetty.xml")
	})
	each(root, "filter", func(e *element) {
		if context == "/api" || !stockFilter.MatchString(childText(e, "filter-class")) {
			j.refuseElement(e)
		}
	})
	if context != "/api" {
		return
	}
	each(root, "init-param", func(e *element) {
		switch name, value := childText(e, "param-name"), childText(e, "param-value"); {
		case name == "restrictorClass":
			j.refuseElement(e)
		case name == "topic" && !strings.EqualFold(value, "true"):
			j.l.finding(e, Refused, "the parameter topic is not supported, so a message without a type would go to a topic: add type=queue to the requests, and remove the parameter")
		case name == "destination":
			j.l.finding(e, Refused, "the parameter destination is not supported, so a message would go to the destination in its path: name the destination in the requests, and remove the parameter")
		case name == "policyLocation" && !strings.Contains(value, "jolokia.conf}"):
			j.jolokiaLocation = strings.NewReplacer("${prop:", "${", "${env:", "${").Replace(value)
		}
	})
	for _, servlet := range []string{"/message/*", "/jolokia/*"} {
		mapped := false
		each(root, "url-pattern", func(e *element) { mapped = mapped || strings.TrimSpace(string(e.text)) == servlet })
		if !mapped {
			p.Disabled = append(p.Disabled, webaccess.PathSpec(context+servlet))
			o.note("%s%s is refused, because %s does not map it", context, servlet, path)
		}
	}
}

func childText(e *element, name string) (text string) {
	each(e, name, func(c *element) { text = strings.TrimSpace(string(c.text)) })
	return text
}

// header reads a HeaderPatternRule.
func (j *jetty) header(p *webaccess.Policy, o *jettyObject) {
	h := webaccess.Header{Name: http.CanonicalHeaderKey(j.text(o, "name", "headerName")), Value: j.text(o, "value", "headerValue")}
	if h.Name == "Content-Security-Policy" || h.Name == "Referrer-Policy" {
		o.take("pattern")
		o.replaced = "the built-in console sends its own " + h.Name
		return
	}
	o.note("sends %s", clip(h.Name))
	for _, h.Path = range j.pathSpecs(o, j.text(o, "pattern")) {
		p.Headers = append(p.Headers, h)
	}
}
