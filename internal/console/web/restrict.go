package web

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/console/forward"
	"github.com/quorate/quorate/internal/console/jolokia"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/security/webaccess"
)

const jolokiaPath = "/api/jolokia"

// anonymous is the user of a request for which jetty.xml disables authentication. The constraints
// of other paths still apply, because each request is checked separately.
var anonymous = model.User{Name: "anonymous", Role: model.Admin, Client: true}

// A target is the method and path that the restrictions of jetty.xml match against.
type target struct{ method, path string }

// A restriction holds the requirements of jetty.xml and jolokia-access.xml for one request.
type restriction struct {
	refusal      error // concerns the connection, and applies to every user
	unknown      bool  // restrictBy has no rule for the path, so no handler may serve it
	open         bool  // no login is needed
	requirements []webaccess.Requirement
	policyError  error  // applies to every user, and is reported after the login
	jolokia      string // see forward.Caller

	do, on string // for the audit log; do is empty if the request cannot change anything
}

// restrict computes the restrictions for a request. Users are reloaded without a restart, so the request must also
// satisfy the restrictions of the files that they came with. commands are those of a request for Jolokia, if they are known.
func (s *Server) restrict(r *http.Request, commands []string) restriction {
	re := s.restrictBy(s.cfg.Policy, r, commands)
	if p := s.cfg.LatestPolicy(); p != nil && p != s.cfg.Policy {
		latest := s.restrictBy(p, r, commands)
		re.refusal, re.policyError = cmp.Or(re.refusal, latest.refusal), cmp.Or(re.policyError, latest.policyError)
		re.open, re.requirements = re.open && latest.open, append(re.requirements, latest.requirements...)
	}
	return re
}

// jolokiaRules returns the current rules of jolokia-access.xml, which are reloaded with the users.
func (s *Server) jolokiaRules() *webaccess.Jolokia {
	return cmp.Or(cmp.Or(s.cfg.LatestPolicy(), s.cfg.Policy).Jolokia, s.cfg.Policy.Jolokia)
}

// restrictBy applies one policy. A route that only Quorate has is subject to the
// restrictions on its own path and to those on the equivalent ActiveMQ paths. Otherwise the route
// could be used to bypass a restriction.
func (s *Server) restrictBy(p *webaccess.Policy, r *http.Request, commands []string) (re restriction) {
	own, rules := target{r.Method, r.URL.Path}, s.jolokiaRules()
	if own.method == http.MethodHead {
		own.method = http.MethodGet // HEAD has the same handler as GET
	}
	var equivalents, alsoRestricted []target // a request needs no login if none of its equivalent ActiveMQ paths needs one
	deployed, usesJolokia, needsLogin := own.path, false, false
	switch path := own.path; {
	case strings.HasPrefix(path, "/api/v1/"):
		e := api.EquivalentOf(r)
		re.do, re.on, needsLogin, deployed = e.Do, e.On, e.Own, "/admin/"
		equivalents = []target{{http.MethodGet, "/admin/" + e.Page}, {http.MethodGet, jolokiaPath + "/"}}
		if e.Do != "" { // ActiveMQ accepts changes by both GET and POST
			equivalents = append(equivalents, target{http.MethodPost, "/admin/" + e.Page}, target{http.MethodPost, jolokiaPath + "/"})
		}
		if e.Do == "send" {
			alsoRestricted = []target{{http.MethodPost, messagesPath + "/"}}
		}
		if e.Page == "browse.jsp" { // unlike ActiveMQ's list, the API's has the beginning of each body
			alsoRestricted = []target{{http.MethodGet, "/admin/message.jsp"}}
		}
		if path == "/api/v1/destinations" {
			alsoRestricted = []target{{http.MethodGet, "/admin/topics.jsp"}, {http.MethodGet, "/admin/subscribers.jsp"}}
		}
		if usesJolokia = e.Operation != ""; usesJolokia {
			alsoRestricted = slices.Concat(alsoRestricted, commandTargets(p, target{method: http.MethodGet}, e.Command()), commandTargets(p, target{method: http.MethodPost}, e.Command()))
		}
		if !e.Allowed(rules) {
			re.policyError = fmt.Errorf("%w: jolokia-access.xml forbids the operation %s", model.ErrForbidden, e.Operation)
		}
	case path == "/metrics":
		equivalents, usesJolokia = []target{{http.MethodGet, jolokiaPath + "/"}}, true
		alsoRestricted = commandTargets(p, own, "read")
		if attribute := forbiddenMetric(rules, r.URL.Query().Get("per_object") == "true"); attribute != "" {
			re.policyError = fmt.Errorf("%w: jolokia-access.xml forbids reading these metrics, which include %s", model.ErrForbidden, attribute)
		}
	case isGatewayRequest(r):
		re.do, re.on = messageAction(r), path
		if like, ok := map[string]string{http.MethodPut: http.MethodPost, http.MethodDelete: http.MethodGet}[own.method]; ok {
			equivalents = []target{{like, path}}
		}
		for _, other := range otherPaths(p, path) {
			for _, t := range append(equivalents, own) {
				alsoRestricted = append(alsoRestricted, target{t.method, other})
			}
		}
	case strings.HasPrefix(path, jolokiaPath):
		usesJolokia, re.jolokia = true, rules.Digest()
		// The node that forwards a request cannot apply its own rules, because it has no MBeans to match.
		if c := forward.CallerOf(r.Context()); c.Jolokia != "" && c.Jolokia != re.jolokia {
			re.policyError = fmt.Errorf("%w: %s and the master have different rules in jolokia-access.xml: give all nodes the same file, or use the master's port", model.ErrForbidden, c.Via)
		}
		if mayChangeByJolokia(r) {
			re.do, re.on = "jolokia request", withoutArguments(path)
		}
		asRead := target{own.method, jolokiaPathOf(r)}
		alsoRestricted = append(commandTargets(p, asRead, commands...), asRead)
	default: // the other paths are ActiveMQ's own, or redirect
		re.unknown = !strings.HasPrefix(path, "/admin/") && !slices.Contains([]string{"/", "/admin", "/api/v1"}, path)
	}

	if usesJolokia && !allowsClient(p, r, rules.AllowsHost) {
		re.refusal = fmt.Errorf("jolokia-access.xml does not allow the address %s", webaccess.ParseClient(r.RemoteAddr))
	}
	if usesJolokia && !p.IsDisabled(deployed) {
		deployed = jolokiaPath + "/"
	}
	if p.IsDisabled(deployed) {
		re.policyError = fmt.Errorf("%w: the web application for %s is not deployed in jetty.xml or web.xml", model.ErrForbidden, deployed)
	}
	if c := forward.CallerOf(r.Context()); c.Via != "" && s.cfg.Accepts != nil {
		if err := s.cfg.Accepts(c.Connection); err != nil {
			re.policyError = fmt.Errorf("%w: the console of %s would refuse this connection to %s (%w): give all nodes the same console settings", model.ErrForbidden, s.cfg.Model.Status().Node, c.Via, err)
		}
	}
	re.open = !needsLogin
	for i, t := range slices.Concat([]target{own}, equivalents, alsoRestricted) {
		need := p.Require(t.method, t.path)
		re.requirements = append(re.requirements, need)
		decides := equivalents == nil || i > 0 && i <= len(equivalents)
		re.open = re.open && (need.Open || !decides && !need.NeedsRole())
		switch {
		case !allowsAddress(p, r, t.path):
			re.refusal = fmt.Errorf("the address list in jetty.xml does not allow %s", webaccess.ParseClient(r.RemoteAddr))
		case (need.RequireTLS || p.RequireTLS) && s.cfg.Scheme != "https":
			re.refusal = fmt.Errorf("jetty.xml requires HTTPS for %s", withoutArguments(t.path))
		}
		if need.Forbidden {
			re.policyError = fmt.Errorf("%w: jetty.xml forbids %s %s for all users", model.ErrForbidden, t.method, withoutArguments(t.path))
		}
	}
	return re
}

// mayChangeByJolokia reports whether a request for Jolokia may contain exec or write.
func mayChangeByJolokia(r *http.Request) bool {
	if r.Method == http.MethodPost || r.URL.Query().Has("p") {
		return true
	}
	path := strings.ToLower(r.URL.Path)
	return strings.Contains(path, "/exec/") || strings.Contains(path, "/write/")
}

// metricAttributes lists the attributes whose values the metrics have, by the keys of their MBean.
var metricAttributes = []struct{ keys, names string }{
	{"", "CurrentConnectionsCount TotalConnectionsCount TotalEnqueueCount TotalDequeueCount TotalConsumerCount TotalProducerCount " +
		"TotalMessageCount TotalQueuesCount TotalTopicsCount MemoryPercentUsage MemoryLimit StorePercentUsage StoreLimit " +
		"TempPercentUsage TempLimit JobSchedulerStorePercentUsage JobSchedulerStoreLimit"},
	{"destinationType=,destinationName=", "Name QueueSize EnqueueCount DequeueCount DispatchCount InFlightCount ExpiredCount ConsumerCount ProducerCount " +
		"MemoryPercentUsage MemoryLimit MemoryUsageByteCount StoreMessageSize AverageEnqueueTime MinEnqueueTime MaxEnqueueTime"},
	{"destinationType=Topic,destinationName=,endpoint=Consumer,clientId=,consumerId=", "ClientId SubscriptionName DestinationName Active PendingQueueSize"},
}

// forbiddenMetric returns an attribute that the metrics have and the rules forbid, or "".
func forbiddenMetric(rules *webaccess.Jolokia, perObject bool) string {
	for _, bean := range metricAttributes {
		for name := range strings.FieldsSeq(bean.names) {
			if (perObject || bean.keys == "") && !rules.AllowsOnBroker("read", bean.keys, name) {
				return name
			}
		}
	}
	return ""
}

// withoutArguments cuts a path of Jolokia after its operation or attribute, because the rest may contain a password.
func withoutArguments(path string) string {
	const kept = 5 // api, jolokia, the command, the MBean and its member
	parts := strings.FieldsFunc(path, func(r rune) bool { return r == '/' })
	if len(parts) <= kept || !strings.HasPrefix(path, jolokiaPath) {
		return path
	}
	return "/" + strings.Join(parts[:kept], "/")
}

// jolokiaPathOf returns the path of a request as the agent reads it.
func jolokiaPathOf(r *http.Request) string {
	rest := cmp.Or(r.URL.Query().Get("p"), strings.TrimPrefix(r.URL.Path, jolokiaPath))
	switch {
	case rest == "":
		return jolokiaPath
	case r.Method == http.MethodPost: // only the body counts
		return jolokiaPath + "/"
	}
	rest = strings.ReplaceAll(strings.TrimLeft(rest, "/"), "!", "")
	command, _, _ := strings.Cut(rest, "/")
	return jolokiaPath + "/" + strings.ToLower(command) + rest[len(command):]
}

// commandTargets returns a target for each pattern below the paths of some Jolokia commands. A POST names its command
// in no path, so such a pattern restricts the whole command. The patterns that match own are left out, because only
// the most specific of them applies.
func commandTargets(p *webaccess.Policy, own target, commands ...string) (all []target) {
	for _, spec := range slices.Concat(p.Below(jolokiaPath)...) {
		rest, below := strings.CutPrefix(string(spec), jolokiaPath+"/")
		if below && !spec.Matches(own.path) && slices.ContainsFunc(commands, func(c string) bool { return strings.HasPrefix(rest, c) }) {
			all = append(all, target{own.method, string(spec)})
		}
	}
	return all
}

// otherPaths returns the further paths whose restrictions apply to a path below /api/message.
func otherPaths(p *webaccess.Policy, path string) (all []string) {
	for _, group := range p.Below(messagesPath) {
		if spec, spelling := patternForName(group, nameInPath(path)); spec != "" && !spec.Matches(path) {
			all = append(all, spelling)
		}
	}
	return all
}

// patternForName returns the most specific pattern of a group that covers a destination, or "", and a path that it
// matches. Both dots and slashes separate the elements of a name.
func patternForName(group []webaccess.PathSpec, name string) (best webaccess.PathSpec, path string) {
	length := func(s webaccess.PathSpec) int { return len(strings.TrimSuffix(string(s), "/*")) }
	for _, spec := range group {
		if dotted := messagesPath + "/" + name; spec.IsSuffix() && spec.Matches(dotted) {
			return spec, dotted
		}
		slashed := webaccess.PathSpec(strings.ReplaceAll(strings.TrimRight(string(spec), "/"), ".", "/"))
		if slashed.Matches(messagesPath+"/"+strings.ReplaceAll(name, ".", "/")) && (length(spec) > length(best) || length(spec) == length(best) && len(spec) < len(best)) {
			best = spec
		}
	}
	return best, string(best)
}

// destinationPatterns returns the patterns of jetty.xml for single destinations of /api/message.
func (s *Server) destinationPatterns() []webaccess.PathSpec { return s.patternsBelow(messagesPath) }

func (s *Server) patternsBelow(directory string) []webaccess.PathSpec {
	groups := s.cfg.Policy.Below(directory)
	if latest := s.cfg.LatestPolicy(); latest != nil {
		groups = append(groups, latest.Below(directory)...)
	}
	return slices.Concat(groups...)
}

func messageAction(r *http.Request) string {
	if r.Method == http.MethodPost || r.Method == http.MethodPut {
		return "send"
	}
	return "receive"
}

func allowsAddress(p *webaccess.Policy, r *http.Request, path string) bool {
	return allowsClient(p, r, func(a netip.Addr) bool { return p.AllowsAddress(a, path) })
}

// allowsClient reports whether allows accepts the peer's address. If jetty.xml has a
// ForwardedRequestCustomizer, allows must also accept the addresses that proxies report in request
// headers. These headers can cause a refusal but never grant access, so forging them gains nothing.
func allowsClient(p *webaccess.Policy, r *http.Request, allows func(netip.Addr) bool) bool {
	allowed := allows(webaccess.ParseClient(r.RemoteAddr))
	if !p.Forwarded {
		return allowed
	}
	for text := range strings.FieldsFuncSeq(strings.Join(r.Header.Values("X-Forwarded-For"), ","), isListSeparator) {
		allowed = allowed && allows(webaccess.ParseClient(text))
	}
	for pair := range strings.FieldsFuncSeq(strings.ToLower(strings.Join(r.Header.Values("Forwarded"), ",")), isListSeparator) {
		if text, ok := strings.CutPrefix(pair, "for="); ok {
			allowed = allowed && allows(webaccess.ParseClient(strings.Trim(text, `"`)))
		}
	}
	return allowed
}

func isListSeparator(r rune) bool { return r == ',' || r == ';' || r == ' ' || r == '\t' }

// admit returns an error if the authenticated user may not send the request.
func (re *restriction) admit(r *http.Request, k *cachedLogin) error {
	if re.policyError != nil {
		return re.policyError
	}
	for _, need := range re.requirements {
		if err := k.meets(need); err != nil {
			return err
		}
	}
	if k.user.Role == model.Nobody && !isGatewayRequest(r) {
		return fmt.Errorf("%w: user %s has no console role: add the user to the group admins, operators or monitors", model.ErrForbidden, k.user.Name)
	}
	return nil
}

// meets returns an error if the user lacks the roles that a constraint demands.
func (k *cachedLogin) meets(need webaccess.Requirement) error {
	if need.NeedsRole() && k.user.OfBroker && k.realm != nil && !strings.HasPrefix(k.user.Record, ofRealm) {
		return fmt.Errorf("%w: jetty.xml limits this request to the users of its login service, and %s is a user of the broker only", model.ErrForbidden, k.user.Name)
	}
	if roles := need.MissingRoles(k.groups); roles != nil {
		return fmt.Errorf("%w: jetty.xml limits this request to the roles %s, and %s has none of them", model.ErrForbidden, strings.Join(roles, ", "), k.user.Name)
	}
	return nil
}

// withoutLogin returns the user of a request that has no login and needs none.
func (s *Server) withoutLogin(r *http.Request) model.User {
	user := anonymous
	switch {
	case !isGatewayRequest(r):
	case s.guard() != nil: // as in ActiveMQ, jetty.xml cannot waive the broker's logins
		user = model.User{Client: true, OfBroker: true}
	case len(s.destinationPatterns()) > 0: // a request to the scheduler could reach any destination
		user.Role = model.Nobody
	}
	return user
}

// enter authenticates a request and applies its restrictions. If it refuses the request, it responds and returns no session.
// It records the login in a.
func (s *Server) enter(w http.ResponseWriter, r *http.Request, a *admission) (*model.Session, forward.Caller) {
	re, caller := s.restrict(r, a.commands), forward.CallerOf(r.Context())
	if re.refusal != nil {
		closeWith(w, re.refusal, http.StatusForbidden)
		return nil, caller
	}
	k := cachedLogin{user: s.withoutLogin(r)}
	var err error
	switch _, _, given := credentials(r); {
	case re.open && k.user.OfBroker && !given, re.open && !k.user.OfBroker && caller.Record == "":
	case caller.Via != "":
		k, err = s.resumeLogin(caller)
		k.user.Role = min(k.user.Role, model.Role(caller.Role))
	case a.renews:
		if k, err = s.renewLogin(&a.login); err != nil {
			return nil, caller
		}
	default:
		if k, err = s.authenticate(r); err != nil {
			challenge(w, r, err)
			return nil, caller
		}
	}
	a.login = k
	caller = forward.Caller{Name: k.user.Name, Source: r.RemoteAddr, Port: s.cfg.Scheme, Record: k.user.Record, Via: caller.Via,
		Role: int(k.user.Role), Jolokia: re.jolokia, Connection: s.connectionOf(r)}
	k.user.Source, k.user.Foreign, k.user.Principal = caller.Origin(), s.checkOrigin(r), k.principal()
	session := s.cfg.Model.With(k.user)
	if err == nil {
		err = re.admit(r, &k)
	}
	if err != nil && re.do != "" {
		err = session.Attempt(re.do, re.on, func() error { return err })
	}
	switch {
	case err != nil:
		refuseUser(w, r, err)
	case re.unknown:
		closeWith(w, errors.New("404 page not found"), http.StatusNotFound)
	default:
		return session, caller
	}
	return nil, caller
}

// guarded wraps a handler with the restrictions and with authentication.
func (s *Server) guarded(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.URL.RawQuery = strings.ReplaceAll(r.URL.RawQuery, ";", "%3B") // part of a value for Jetty, but an error for package url
		r = r.WithContext((&webaccess.Request{Method: r.Method, Path: r.URL.EscapedPath()}).Into(r.Context()))
		rules, a := s.accessRules(), new(admission)
		session, caller := s.enter(w, r, a)
		if session != nil && strings.HasPrefix(r.URL.Path, jolokiaPath) {
			a.commands = []string{""} // any pattern that a reload adds may apply
			if len(s.patternsBelow(jolokiaPath)) > 0 {
				a.commands = jolokia.Commands(r) // only now, so that the body of a refused client takes no memory
				session, caller = s.enter(w, r, a)
			}
		}
		if session == nil {
			return
		}
		switch {
		case s.establish(r.Context()):
		case model.IsBrief(r) && !isGatewayRequest(r):
			w.Header().Set("Connection", "close")
			r = r.WithContext(model.OnReserve(r.Context()))
		default:
			w.Header().Set("Retry-After", "1")
			closeWith(w, fmt.Errorf("the console serves at most %d connections at a time", s.cfg.MaxConnections), http.StatusServiceUnavailable)
			return
		}
		a.user, a.jolokia = session.User, caller.Jolokia
		r, end := s.supervise(r, a, rules)
		defer end()
		if err := s.preloadForm(w, r); err != nil {
			closeWith(w, err, model.Status(err))
			return
		}
		if r = forward.WithCaller(r, caller); !forwarded(s.cfg.Model, w, r) {
			session.Serve(w, r, next)
		}
	})
}

// preloadForm reads the multipart body of a request that sends no message. FormValue would store a body of any size, and
// ignore its errors.
func (s *Server) preloadForm(w http.ResponseWriter, r *http.Request) error {
	kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	if kind != "multipart/form-data" || r.Method == http.MethodPost || r.Method == http.MethodPut {
		return nil
	}
	form, err := io.ReadAll(http.MaxBytesReader(w, r.Body, int64(s.http.MaxHeaderBytes)))
	if err != nil && !errors.Is(err, model.ErrForbidden) {
		err = fmt.Errorf("%w: read a form of at most %d bytes: %w", model.ErrBad, s.http.MaxHeaderBytes, err)
	}
	r.Body = io.NopCloser(bytes.NewReader(form))
	return err
}

// closeWith refuses a request and closes its connection.
func closeWith(w http.ResponseWriter, err error, status int) {
	w.Header().Set("Connection", "close")
	http.Error(w, err.Error(), status)
}
