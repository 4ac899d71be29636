package config

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/security/webaccess"
)

// restrictions fills in the console's access policy. A restriction applies even if the Jetty files
// do not attach it to the server. The exception is an IP address list, which applies only if it is
// among the server's handlers.
func (j *jetty) restrictions() {
	p := j.l.consolePolicy()
	j.securityHandlers(p)
	j.loginService(j.complete && slices.ContainsFunc(p.Constraints, namesRoles))
	for _, o := range j.ofClass("InetAccessHandler", "IPAccessHandler") {
		if j.attached(o) {
			p.AddressLists = append(p.AddressLists, j.addressList(o))
		}
	}
	j.webApplications(p)
	for _, o := range j.ofClass("HeaderPatternRule") {
		j.header(p, o)
	}
	p.RequireTLS = slices.ContainsFunc(j.ofClass("SecuredRedirectHandler"), j.attached)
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

var securityHandlerClasses = []string{"ConstraintSecurityHandler", "SecurityHandler$PathMapped"}

// loginService finds the users of the console.
func (j *jetty) loginService(needsRoles bool) {
	all := j.ofClass("HashLoginService", "JAASLoginService")
	var chosen *jettyObject
	for _, handler := range j.ofClass(securityHandlerClasses...) {
		services := handler.links["login"]
		if len(services) == 0 && slices.Contains(j.handlers, handler) { // Jetty looks among the server's beans
			services = slices.DeleteFunc(slices.Clone(all), func(o *jettyObject) bool { return !slices.Contains(j.server.links["bean"], o) })
		}
		for _, service := range services {
			if chosen != nil && chosen != service {
				j.refuse(handler, "a second login service is not supported")
			}
			chosen = service
		}
	}
	if i := slices.IndexFunc(j.handlers, j.lacksAuthenticator); i >= 0 && chosen == nil && j.server.started {
		chosen = &jettyObject{} // so that no unused service applies
		j.l.target.cfg.Console.Users = &access.Guard{Login: access.NewUsers()}
		j.l.report.add(Finding{Line: j.handlers[i].line, What: j.handlers[i].simpleClass(), Warning: true, Reason: "it requires roles but has no users: set loginService, or " + webLogin.user})
	}
	for _, o := range slices.Backward(all) {
		switch chosen = cmp.Or(chosen, o); {
		case o != chosen:
			o.ignored = "the security handler does not use this login service"
		case o.simpleClass() == "HashLoginService":
			j.realm = j.text(o, "config")
			if j.realm == "" {
				j.refuse(o, "the property config must name the file with the users")
			}
		default:
			j.login = cmp.Or(j.text(o, "loginModuleName"), j.text(o, "name"))
			if j.login == "" {
				j.refuse(o, "the property loginModuleName must name an entry of login.config")
			}
			if classes := j.list(o, "roleClassNames"); (needsRoles || len(classes) > 0) && !slices.Contains(classes, "org.apache.activemq.jaas.GroupPrincipal") {
				j.refuse(o, "roleClassNames: expected org.apache.activemq.jaas.GroupPrincipal, since the groups of a user are the roles")
			}
		}
	}
}

// lacksAuthenticator reports whether a handler requires roles and has no authenticator. Jetty starts such a handler
// even without a login service, and then refuses the requests that need a role.
func (j *jetty) lacksAuthenticator(handler *jettyObject) bool {
	needsRole := func(c *jettyObject) bool { return j.flag(c, "authenticate") && len(c.take("roles", "role")) > 0 }
	return len(handler.links["authenticator"]) == 0 &&
		slices.ContainsFunc(handler.links["mapping"], func(m *jettyObject) bool { return slices.ContainsFunc(m.links["constraint"], needsRole) })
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
		set := j.mappings(o.links["mapping"])
		for _, c := range o.take("put") {
			if len(c.args) != 2 || j.resolve(c.args[1]) == nil || strings.ContainsAny(c.args[0].text, ",:") {
				j.refuseCall(o, c, "expected a path and a Constraint")
				continue
			}
			constraint := j.constraint(j.resolve(c.args[1]), j.pathSpecs(o, c.args[0].text))
			set = slices.DeleteFunc(set, func(old webaccess.Constraint) bool { return slices.Equal(old.Paths, constraint.Paths) })
			set = append(set, constraint)
			j.resolve(c.args[1]).note("%s: %s", clip(c.args[0].text), describeConstraint(&constraint))
		}
		p.Constraints = append(p.Constraints, set)
		if o.is("SecurityHandler$PathMapped") {
			j.pathMapped(p, o, set)
		}
	}
}

// pathMapped applies the rules in which the security handler of Jetty 12 differs from the servlet specification.
func (j *jetty) pathMapped(p *webaccess.Policy, o *jettyObject, set webaccess.Constraints) {
	if j.complete && namesRoles(set) && len(o.links["authenticator"]) == 0 && j.text(o, "authenticationType") == "" {
		j.refuse(o, "without an authenticator, Jetty admits no user: add a BasicAuthenticator")
	}
	// A suffix takes precedence over a prefix, so the suffixes also apply as a set of their own.
	own, suffixes := webaccess.Constraints{{Paths: []webaccess.PathSpec{"/"}}}, false
	for _, c := range set {
		own[0].Roles = append(own[0].Roles, c.Roles...) // for KNOWN_ROLE
		if len(c.Paths) == 1 && c.Paths[0] != "/" && !strings.HasSuffix(string(c.Paths[0]), "*") {
			own, suffixes = append(own, c), suffixes || c.Paths[0].IsSuffix()
		}
	}
	if suffixes {
		p.Constraints = append(p.Constraints, own)
	}
}

func namesRoles(set webaccess.Constraints) bool {
	return slices.ContainsFunc(set, func(c webaccess.Constraint) bool {
		return c.Authenticate && len(c.Roles) > 0 && !slices.Contains(c.Roles, "**")
	})
}

func (j *jetty) mappings(objects []*jettyObject) (set webaccess.Constraints) {
	for _, o := range objects {
		o.ignored = ""
		paths := j.text(o, "pathSpec")
		constraints := o.links["constraint"]
		if len(constraints) != 1 {
			j.refuse(o, "expected a ConstraintMapping with one constraint")
			continue
		}
		c := j.constraint(constraints[0], j.pathSpecs(o, paths))
		c.Method, c.Omitted = j.text(o, "method"), j.list(o, "methodOmissions")
		o.note("%s: %s", clip(strings.TrimSpace(c.Method+" "+paths)), describeConstraint(&c))
		if methods := c.Method + strings.Join(c.Omitted, ""); methods != strings.ToUpper(methods) || c.Method == "*" {
			j.refuse(o, "expected the names of HTTP methods in upper case")
		}
		if list := listWith(set, c.Paths); len(list) > 1 && c.Method != "" && c.Authenticate && len(c.Roles) == 0 {
			c.Paths = list                 // Jetty forbids the method for the whole list, whose roles remain
			set = slices.Insert(set, 0, c) // at the end, it would give the list precedence over later mappings
			continue
		}
		if slices.ContainsFunc(set, func(earlier webaccess.Constraint) bool { return !combinable(&earlier, &c) }) {
			j.refuse(o, "this overlap with an earlier mapping is not supported: write one mapping for each path and method")
		}
		for i, earlier := range set {
			if len(c.Paths) > 1 && len(earlier.Paths) == 1 && slices.Contains(c.Paths, earlier.Paths[0]) {
				set[i].Paths = nil // the list replaces it, but its roles still count for "*"
			}
		}
		set = append(set, c)
	}
	return separateMethods(set)
}

// listWith returns the paths of the last mapping that has the single path in paths, or nil.
func listWith(set webaccess.Constraints, paths []webaccess.PathSpec) (list []webaccess.PathSpec) {
	for _, c := range set {
		if len(paths) == 1 && slices.Contains(c.Paths, paths[0]) {
			list = c.Paths
		}
	}
	return list
}

// separateMethods exempts a method with roles of its own from the other mappings of its path. In Jetty, the first
// mapping for a method inherits only the named roles of earlier mappings for all methods.
func separateMethods(set webaccess.Constraints) webaccess.Constraints {
	result := slices.Clone(set)
	for i, one := range set {
		if one.Method == "" || !one.Authenticate {
			continue
		}
		first := slices.IndexFunc(set, func(c webaccess.Constraint) bool { return c.Method == one.Method && slices.Equal(c.Paths, one.Paths) })
		inherits := set[first].Authenticate && len(one.Paths) == 1 && !slices.ContainsFunc(set[:first], func(c webaccess.Constraint) bool {
			return slices.Equal(c.Paths, one.Paths) && slices.Contains(c.Roles, "*")
		})
		for k, all := range set {
			inherited := inherits && k < first && all.Omitted == nil
			if !inherited && all.Method == "" && len(all.Roles) > 0 && slices.Equal(all.Paths, one.Paths) && !slices.Contains(all.Omitted, one.Method) {
				result[k].Omitted = append(result[k].Omitted, one.Method)
				result[i].RequireTLS = result[i].RequireTLS || all.RequireTLS
			}
		}
	}
	return result
}

// combinable lists the pairs of mappings for which webaccess admits no more users than Jetty.
func combinable(earlier, later *webaccess.Constraint) bool {
	plain := func(c *webaccess.Constraint) bool {
		return c.Method == "" && c.Omitted == nil && (len(c.Roles) > 0 || !c.Authenticate)
	}
	switch {
	case !slices.Equal(earlier.Paths, later.Paths): // Jetty applies a mapping for one path of an earlier list to the whole list
		if len(later.Paths) != 1 || !slices.Contains(earlier.Paths, later.Paths[0]) {
			return true
		}
		return plain(earlier) && plain(later) && earlier.RequireTLS == later.RequireTLS && (earlier.Authenticate || !later.Authenticate)
	case earlier.Method != later.Method && (len(later.Paths) == 1 || later.Method != "" || slices.Contains(later.Omitted, earlier.Method)):
		return true
	case len(later.Paths) > 1 && later.Method == "" && later.Omitted == nil && !slices.Contains(later.Roles, "*"): // it replaces the earlier one
		return !later.Authenticate || !earlier.Authenticate || !slices.ContainsFunc(earlier.Roles, func(role string) bool { return !slices.Contains(later.Roles, role) })
	case len(later.Paths) > 1, earlier.Omitted != nil && later.Omitted != nil: // the later mapping may replace the earlier one
		return earlier.Authenticate && later.Authenticate && slices.Equal(earlier.Roles, later.Roles) && !slices.Contains(later.Roles, "*")
	case earlier.Omitted != nil || later.Omitted != nil:
		return (earlier.Authenticate || later.Authenticate) && !slices.Contains(slices.Concat(earlier.Roles, later.Roles), "*")
	}
	return later.Authenticate || !earlier.Authenticate // otherwise Jetty discards the earlier roles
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
		j.refuse(o, fmt.Sprintf("the path %q is not supported: expected /exact, /prefix/*, *.suffix or /, without %% escapes", clip(text)))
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
		if role := j.text(o, "role"); role != "" && o.take("roles") == nil {
			c.Roles = []string{role}
		}
		if slices.Contains(c.Roles, "*") { // it takes precedence
			c.Roles = slices.DeleteFunc(c.Roles, func(role string) bool { return role == "**" })
		}
		// Jetty's default for authenticate is false, but Quorate disables the login only for an
		// explicit false.
		c.Authenticate = j.text(o, "authenticate") == "" || j.flag(o, "authenticate")
		if c.Roles == nil && j.text(o, "authenticate") == "" {
			c.Roles = []string{"**"}
		}
		transport := j.text(o, "dataConstraint")
		if transport == "" && o.take("dataConstraint") != nil && !o.failed {
			j.refuse(o, "dataConstraint is empty: expected 0, 1 or 2")
		}
		c.RequireTLS = !slices.Contains([]string{"", "-1", "0"}, transport)
	case "from":
		c.Roles = j.texts(o, &jettyCall{name: "from", line: o.line, args: o.args})
		if slices.Contains(c.Roles, "*") || slices.Contains(c.Roles, "**") {
			j.refuse(o, "Constraint.from has no wildcards: use Constraint.ANY_USER or Constraint.KNOWN_ROLE")
		}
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
	rules := func(subject string, names []string) (rules []webaccess.AddressRule) {
		entries := j.list(o, names...)
		for _, entry := range entries {
			addresses, path, hasPath := strings.Cut(entry, "|")
			if i := strings.IndexByte(entry, '/'); old && path == "" && i >= 0 { // an entry without "|", in which the path starts at the first slash
				addresses, path = entry[:i], entry[i:]
			}
			if old && strings.HasPrefix(path, "/*.") {
				path = path[1:]
			}
			set, err := parse(addresses)
			j.l.report.written.addresses = append(j.l.report.written.addresses, addresses)
			narrower := names[0] == "white" && path == "/" || names[0] == include[0] && hasPath && path == "" // Jetty matches only the root
			if err == nil && (narrower || old && strings.ContainsAny(path, ",:") || path != "" && !webaccess.PathSpec(path).Valid()) {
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
