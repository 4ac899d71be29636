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

	// harmless lists the properties and methods that cannot restrict access to the console; "*"
	// means all. Any other property or method is refused, unless jetty.interpret has applied it.
	harmless string
}

const (
	builtInServer = "the built-in web server replaces it"
	ownLimits     = "the console port has its own limits: see docs/reference/limits.md"
	handlerCalls  = "handler handlers addHandler insertHandler server "
	contextCalls  = "logUrlOnStart attribute tempDirectory persistTempDirectory parentLoaderPriority extractWAR displayName configurationDiscovered throwUnavailableOnStartupException " +
		"maxFormContentSize maxFormKeys welcomeFiles copyWebDir copyWebInf extraClasspath distributable compactPath allowNullPathInfo errorHandler mimeTypes " +
		"defaultRequestCharacterEncoding defaultResponseCharacterEncoding stopTimeout server"
)

var jettyClasses = []jettyClass{
	{"JettyServerBean", Honoured, "", "jettyPropertiesFile"},
	{"WebConsolePort", Honoured, "", ""},
	{"ServerConnector SelectChannelConnector SocketConnector SslSelectChannelConnector SslSocketConnector", Honoured, "",
		"name idleTimeout maxIdleTime acceptors acceptorPriorityDelta acceptQueueSize reuseAddress reusePort soLingerTime stopTimeout acceptedTcpNoDelay " +
			"acceptedReceiveBufferSize acceptedSendBufferSize requestHeaderSize responseHeaderSize requestBufferSize responseBufferSize headerBufferSize " +
			"lowResourcesConnections lowResourcesMaxIdleTime statsOn useDirectBuffers shutdownIdleTimeout threadPool confidentialPort connectionFactories addConnectionFactory addIfAbsentConnectionFactory defaultProtocol " + tlsHarmless},
	{"SslContextFactory SslContextFactory$Server", Honoured, "", tlsHarmless},
	{"HashLoginService", Honoured, "", "name hotReload refreshInterval identityService"},
	{"JAASLoginService", Honoured, "", "identityService"},
	{"BasicAuthenticator", Honoured, "", "charset"},
	{"ConstraintSecurityHandler SecurityHandler$PathMapped", Honoured, "", handlerCalls + "identityService authenticator realmName strict checkWelcomeFiles sessionRenewedOnAuthentication"},
	{"Constraint", Honoured, "", "name"},
	{"ConstraintMapping", Honoured, "", ""},
	{"InetAccessHandler IPAccessHandler", Honoured, "", handlerCalls},
	{"HeaderPatternRule", Honoured, "", "add"},
	{"SecuredRedirectHandler", Mapped, "requests over plain HTTP are refused instead of redirected", handlerCalls},
	{"ForwardedRequestCustomizer", Mapped, "the addresses in X-Forwarded-For must be allowed as well as the proxy; logs show the proxy", "*"},
	{"SecureRequestCustomizer", Ignored, "the Host header is not compared with the certificate, and only a HeaderPatternRule sends Strict-Transport-Security", "sniHostCheck stsMaxAge stsIncludeSubDomains"},
	{"WebAppContext", Mapped, "the built-in console replaces the web application", contextCalls},
	{"MethodInvokingFactoryBean MethodInvokingBean", Honoured, "", "singleton"},

	{"Server", Mapped, builtInServer, handlerCalls + "start defaultHandler connectors addConnector addBean threadPool requestLog sendServerVersion sendDateHeader " +
		"stopAtShutdown stopTimeout gracefulShutdown dumpAfterStart dumpBeforeStop tempDirectory attribute errorHandler"},
	{"HandlerCollection HandlerList ContextHandlerCollection Handler$Sequence", Mapped, builtInServer, handlerCalls + "dynamic"},
	{"RewriteHandler", Mapped, builtInServer, handlerCalls + "rules addRule rewriteRequestURI rewritePathInfo originalPathAttribute"},
	{"HttpConfiguration HttpConnectionFactory SslConnectionFactory ResourceHandler DefaultHandler DefaultIdentityService QueuedThreadPool ScheduledExecutorScheduler " +
		"ArrayByteBufferPool HttpCompliance UriCompliance CookieCompliance MultiPartCompliance", Mapped, builtInServer, "*"},
	{"ConnectionLimit NetworkConnectionLimit AcceptRateLimit LowResourceMonitor DoSHandler DoSHandler$LeakingBucketTrackerFactory ThreadLimitHandler " +
		"SizeLimitHandler MinimumDataRateHandler QoSHandler", Ignored, ownLimits, "*"},
	{"RequestLogHandler NCSARequestLog AsyncNCSARequestLog CustomRequestLog Slf4jRequestLog RequestLogWriter AsyncRequestLogWriter Slf4jRequestLogWriter",
		Ignored, "there is no request log; the audit log records logins and changes", "*"},
	{"GzipHandler StatisticsHandler GracefulHandler ErrorHandler MBeanContainer ALPNServerConnectionFactory HTTP2ServerConnectionFactory HTTP2CServerConnectionFactory",
		Ignored, "the built-in web server does not have this feature", "*"},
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
	j.resolveSystemProperties()
	j.applyInvocations()
	for _, o := range j.ofClass("JettyServerBean") {
		j.serverBean(o)
	}
	j.connectors()
	j.restrictions()
	j.reportObjects()
}

// reportObjects adds a finding for each object. It refuses objects that were not interpreted and
// may restrict access.
func (j *jetty) reportObjects() {
	unused := map[*jettyObject]bool{} // objects that belong to web applications that Quorate does not run
	contexts := j.ofClass("WebAppContext", "ServletContextHandler", "ContextHandler")
	runs := func(o *jettyObject) bool { return o.ignored == "" && slices.Contains(contexts, o) }
	for _, o := range contexts {
		if parts := j.reachable(o, maxDepth); !slices.ContainsFunc(parts, runs) {
			for _, part := range parts {
				unused[part] = true
			}
			o.args, o.calls = nil, nil // the server now reaches only the parts that the console shares
		} else if !runs(o) { // it wraps the console
			j.refuseUnknownCalls(o, &jettyClass{harmless: handlerCalls + contextCalls + " resourceBase war securityHandler"})
		}
	}
	inServer := map[*jettyObject]bool{}
	for _, server := range j.ofClass("Server") {
		for _, o := range j.reachable(server, maxDepth) {
			inServer[o] = true
		}
	}
	for _, o := range j.objects {
		f := Finding{Line: o.line, What: o.String(), Verdict: Ignored, Reason: o.ignored}
		switch class := classOf(o); {
		case inServer[o] && slices.ContainsFunc(o.values(), j.hidesBean):
			j.refuse(o, "an expression or an unknown placeholder selects a bean, which may restrict access to the console: write the bean's name")
		case o.class == springList, o.class == "java.lang.Object" && len(o.calls) == 0, o.class == "org.apache.tomcat.SimpleInstanceManager":
			continue
		case o.ignored != "":
		case class == nil && (inServer[o] || !unused[o] && (o.class == "" || protectingClass.MatchString(o.class))):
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

func (j *jetty) refuseUnknownCalls(o *jettyObject, class *jettyClass) {
	if class.harmless == "*" {
		return
	}
	var skipped []string
	for _, c := range o.calls {
		switch {
		case c.used:
		case !slices.ContainsFunc(strings.Fields(class.harmless), func(name string) bool { return strings.EqualFold(name, c.name) }):
			j.refuseCall(o, c, "this property or method is "+notSupported)
		case class.verdict == Honoured && !slices.ContainsFunc(c.args, func(v jettyValue) bool { return v.text == "" }) && len(c.args) > 0:
			skipped = append(skipped, c.name)
		}
	}
	if len(skipped) > 0 {
		o.note("without effect: %s", strings.Join(skipped, ", "))
	}
}
