package config

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// A jettyClass defines how the loader treats Jetty and Spring objects of certain Java classes.
type jettyClass struct {
	names   string // simple class names, separated by spaces
	verdict Verdict
	reason  string

	// wraps is the link that receives the objects among the constructor's arguments. The other arguments are harmless.
	wraps string

	// harmless says which calls cannot restrict access to the console. It lists properties and methods, and may have
	// anySetting or plainSettings. Any other call is refused, unless jetty.run or jetty.interpret has consumed it.
	harmless string
}

const (
	builtInServer = "the built-in web server replaces it"
	ownLimits     = "the console port has its own limits: see docs/reference/limits.md"
	noFeature     = "the built-in web server does not have this feature"

	anySetting    = "*"      // all calls that set or add a value
	plainSettings = "plain " // see jetty.isPlainSetting
	contextCalls  = plainSettings + "attribute tempDirectory configurationDiscovered extractWAR allowNullPathInfo allowNullPathInContext allowDuplicateFragmentNames errorHandler mimeTypes server"
)

// jettyRestriction matches the words, beyond those of suggestsRestriction, in the properties by which Jetty selects requests,
// stops serving, or loads files and classes that can restrict access.
var jettyRestriction = regexp.MustCompile(`\b(hosts?|address(es)?|ports?|targets?|context path|alias(es)?|protocols?|connectors?|unix|channel|inherit|` +
	`available|accepting|enabled?|disabled?|dry|only|includes?|excludes?|methods?|` +
	`resource|war|descriptors?|param(eter)?s?|configuration|class(es)?|filters?|servlets?|handlers?|rules?|constraints?|realm)\b`)

var jettyClasses = []jettyClass{
	{"JettyServerBean", Honoured, "", "", "jettyPropertiesFile afterPropertiesSet"},
	{"WebConsolePort ConstraintMapping", Honoured, "", "", ""},
	{connectorClasses, Honoured, "", "part",
		plainSettings + "reuseAddress reusePort threadPool confidentialPort defaultProtocol " + tlsHarmless},
	{"SslContextFactory SslContextFactory$Server", Honoured, "", "", tlsHarmless},
	{"HashLoginService", Honoured, "", "", "name hotReload refreshInterval"},
	{"JAASLoginService", Honoured, "", "", ""},
	{"BasicAuthenticator", Honoured, "", "", "charset"},
	{"ConstraintSecurityHandler SecurityHandler$PathMapped", Honoured, "", "handler", "server realmName strict checkWelcomeFiles sessionRenewedOnAuthentication"},
	{"Constraint", Honoured, "", "", "name"},
	{"InetAccessHandler", Honoured, "", "handler", "server"},
	{"IPAccessHandler", Honoured, "", "", "server"},
	{"HeaderPatternRule", Honoured, "", "", "add"},
	{"SecuredRedirectHandler", Mapped, "requests over plain HTTP are refused instead of redirected", "handler", "server"},
	{"ForwardedRequestCustomizer", Mapped, "the addresses in X-Forwarded-For must be allowed as well as the proxy; logs show the proxy", "", anySetting},
	{"SecureRequestCustomizer", Ignored, "the Host header is not compared with the certificate, and only a HeaderPatternRule sends Strict-Transport-Security", "",
		"sniHostCheck stsMaxAge stsMaxAgeSeconds stsIncludeSubDomains"},
	{"WebAppContext", Mapped, "the built-in console replaces the web application", "", contextCalls},
	{"MethodInvokingFactoryBean MethodInvokingBean", Honoured, "", "", ""},

	{"Server", Mapped, builtInServer, "", plainSettings + "constructor server threadPool requestLog attribute errorHandler"},
	{"HandlerCollection HandlerList ContextHandlerCollection Handler$Sequence", Mapped, builtInServer, "handler", plainSettings + "server"},
	{"RewriteHandler", Mapped, builtInServer, "handler", plainSettings + "server"},
	{"HttpConfiguration HttpConnectionFactory SslConnectionFactory", Mapped, builtInServer, "part", anySetting},
	{"ResourceHandler", Mapped, builtInServer, "handler", anySetting},
	{"DefaultHandler DefaultIdentityService QueuedThreadPool ScheduledExecutorScheduler ArrayByteBufferPool HttpCompliance UriCompliance CookieCompliance MultiPartCompliance",
		Mapped, builtInServer, "", anySetting},
	{"ConnectionLimit NetworkConnectionLimit AcceptRateLimit LowResourceMonitor DoSHandler$LeakingBucketTrackerFactory", Ignored, ownLimits, "", anySetting},
	{"DoSHandler ThreadLimitHandler SizeLimitHandler MinimumDataRateHandler QoSHandler", Ignored, ownLimits, "handler", anySetting},
	{"RequestLogHandler NCSARequestLog AsyncNCSARequestLog CustomRequestLog Slf4jRequestLog RequestLogWriter AsyncRequestLogWriter Slf4jRequestLogWriter",
		Ignored, "there is no request log; the audit log records logins and changes", "", anySetting},
	{"GzipHandler StatisticsHandler GracefulHandler", Ignored, noFeature, "handler", anySetting},
	{"ALPNServerConnectionFactory HTTP2ServerConnectionFactory HTTP2CServerConnectionFactory", Ignored, noFeature, "part", anySetting},
	{"ErrorHandler MBeanContainer", Ignored, noFeature, "", anySetting},
}

// protectingClass matches the names of unknown Java classes that may restrict access to the
// console.
var protectingClass = regexp.MustCompile(`(?i)security|access|auth|login|constraint|ssl|tls|filter|handler|rule|customizer|connect|realm|override|postprocessor`)

const notSupported = "not supported, and it may restrict access to the console"

func classOf(o *jettyObject) *jettyClass {
	if !strings.HasPrefix(o.class, "org.eclipse.jetty.") && !strings.HasPrefix(o.class, "org.springframework.") && !strings.HasPrefix(o.class, "org.apache.activemq.") {
		return nil // a class from another package may behave differently, even if it has the same simple name
	}
	for i := range jettyClasses {
		if slices.Contains(strings.Fields(jettyClasses[i].names), o.simpleClass()) {
			return &jettyClasses[i]
		}
	}
	return nil
}

// interpret derives the console's settings from the Jetty configuration files, and reports every
// object in them. Only the first call has an effect.
func (j *jetty) interpret() {
	if j.interpreted {
		return
	}
	j.interpreted = true
	j.springFiles()
	for _, o := range j.ofClass("JettyServerBean") {
		j.serverBean(o)
	}
	j.findServer()
	j.connectors()
	j.restrictions()
	j.reportObjects()
}

// reportObjects adds a finding for each object. It refuses objects that were not interpreted and
// may restrict access.
func (j *jetty) reportObjects() {
	for _, o := range j.objects {
		if slices.ContainsFunc(o.values(), j.changesObject) {
			j.refuse(o, "an expression that calls or changes a Jetty object is "+notSupported)
		}
	}
	unused := map[*jettyObject]bool{} // objects that belong to web applications that Quorate does not run
	contexts := j.ofClass(contextClasses...)
	runs := func(o *jettyObject) bool { return o.ignored == "" && slices.Contains(contexts, o) }
	for _, o := range contexts {
		passesOn := o.is("ContextHandler") && slices.Contains(j.handlers, o) && strings.Trim(j.text(o, "contextPath"), "/*") == "" // it sees the console's requests
		if parts := j.reachable(o); !passesOn && !slices.ContainsFunc(parts, runs) {
			for _, part := range parts {
				unused[part] = true
			}
			o.args, o.calls = nil, nil // the server now reaches only the parts that the console shares
		} else if !runs(o) { // it wraps the console
			j.refuseUnknownCalls(o, &jettyClass{harmless: contextCalls + " resourceBase baseResourceAsString baseResourceAsPath war"})
		}
	}
	inServer := map[*jettyObject]bool{}
	for _, root := range append(j.ofClass(strings.Fields(connectorClasses)...), j.server) {
		for _, o := range j.reachable(root) {
			inServer[o] = inServer[o] || root.ignored == ""
		}
	}
	for _, o := range j.objects {
		f := Finding{Line: o.line, What: o.String(), Verdict: Ignored, Reason: o.ignored}
		switch class := classOf(o); {
		case (o.class == springList || o.class == "java.lang.Object") && len(o.calls) == 0, o.class == "org.apache.tomcat.SimpleInstanceManager":
			continue
		case o.ignored != "":
		case class == nil && (inServer[o] || !unused[o] && (o.class == "" || protectingClass.MatchString(o.class) || j.holdsJettyObject(o))):
			j.refuse(o, "the class "+clip(cmp.Or(o.class, "of this bean"))+" is "+notSupported)
		case class == nil:
			f.Reason = "Java beans cannot be loaded"
		default:
			j.refuseUnknownCalls(o, class)
			f.Verdict, f.Reason = class.verdict, cmp.Or(strings.Join(o.notes, "; "), class.reason)
			if o.replaced != "" {
				f.Verdict, f.Reason = Mapped, o.replaced
			}
		}
		if !o.failed {
			j.l.report.add(f)
		}
	}
}

func isKnown(o *jettyObject) bool { return classOf(o) != nil }

// holdsJettyObject reports whether the Java code of o receives an object of the console, which it could change.
func (j *jetty) holdsJettyObject(o *jettyObject) bool {
	return slices.ContainsFunc(j.reachable(o), func(part *jettyObject) bool { return slices.ContainsFunc(j.mentioned(part.values()...), isKnown) })
}

var (
	readingOperation = regexp.MustCompile(`\.(get|is)\w+\(\)|[=!<>]=`)
	foreignCall      = regexp.MustCompile(`[.[]|Listener|^beans$|Managed`) // it changes or installs another object
	addingCall       = regexp.MustCompile(`^(add|include|exclude|constructor$)`)
)

// changesObject reports whether an expression does more than read the Jetty objects that it names.
func (j *jetty) changesObject(v jettyValue) bool {
	return strings.ContainsAny(readingOperation.ReplaceAllString(v.text+v.ref, ""), "(=") && slices.ContainsFunc(j.mentioned(v), isKnown)
}

// isPlainSetting reports whether a call gives a text or a number to a property whose name suggests no restriction.
// Such settings are what new versions of Jetty add, so they are not listed.
func (j *jetty) isPlainSetting(c *jettyCall) bool {
	setsValue := c.setter && linkCalls[c.name] == "" && !foreignCall.MatchString(c.name)
	hasObject := slices.ContainsFunc(c.args, func(v jettyValue) bool { return v.object != nil || j.nameIn(v) != "" })
	return setsValue && !hasObject && !suggestsRestriction(c.name) && !jettyRestriction.MatchString(asWords(c.name))
}

func (j *jetty) isHarmless(class *jettyClass, c *jettyCall) bool {
	if strings.HasPrefix(class.harmless, plainSettings) && j.isPlainSetting(c) {
		return true
	}
	if class.harmless == anySetting {
		return (c.setter || addingCall.MatchString(c.name)) && linkCalls[c.name] == "" && !foreignCall.MatchString(strings.TrimPrefix(c.name, "httpConfiguration.send"))
	}
	return slices.ContainsFunc(strings.Fields(class.harmless), func(name string) bool { return strings.EqualFold(name, c.name) })
}

// refuseUnknownCalls refuses every call that is neither consumed nor harmless.
func (j *jetty) refuseUnknownCalls(o *jettyObject, class *jettyClass) {
	var skipped []string
	for _, c := range o.calls {
		switch {
		case c.refusal != "":
			j.refuseCall(o, c, c.refusal)
		case c.used && c.doubt == "":
		case !j.isHarmless(class, c):
			j.refuseCall(o, c, cmp.Or(c.doubt, "this property or method is "+notSupported+": remove it"))
		case class.verdict == Honoured && !slices.ContainsFunc(c.args, func(v jettyValue) bool { return v.text == "" }) && len(c.args) > 0:
			skipped = append(skipped, c.name)
		}
	}
	if len(skipped) > 0 {
		o.note("without effect: %s", strings.Join(skipped, ", "))
	}
}
