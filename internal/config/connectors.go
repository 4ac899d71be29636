package config

import (
	"cmp"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/security/sslcontext"
)

// connector reads a transportConnector and adds it if its protocol is supported.
func (l *loader) connector(e *element, path string) {
	uri := e.attr("uri")
	if uri == "" {
		uri = l.impliedURI(e)
	}
	expanded, err := l.expand(uri)
	expanded = strings.TrimSpace(spacedOption.ReplaceAllString(expanded, "$1"))
	if address, _, _ := strings.Cut(expanded, "?"); err == nil {
		err = cmp.Or(checkValue(&Key{Type: "address"}, address), checkLoginAsOption(expanded))
	}
	f := Finding{Line: e.line, What: fmt.Sprintf("transportConnector uri=%q", clip(redactURIs(hideAddressLogin(uri), mayBeSecret)))}
	for _, a := range e.attrs {
		if a.name == "uri" {
			f.Line = a.line
		}
	}
	if err != nil {
		l.addResult(&f, "", withoutLogin(err, hideAddressLogin, uri, expanded))
		return
	}
	address, query, _ := strings.Cut(expanded, "?")
	scheme, _, ok := strings.Cut(address, "://")
	scheme = strings.ToLower(strings.TrimSpace(scheme))
	switch {
	case expanded == "":
		l.finding(e, Refused, "the uri attribute is missing: expected uri=\"tcp://host:port\" or \"stomp://host:port\""+misnamedAttributeHint(e, "uri", "url", "address"))
		return
	case !ok:
		l.addResult(&f, "", fmt.Errorf("%q is not a URI: expected stomp://host:port or tcp://host:port", clip(hideAddressLogin(expanded))))
		return
	}
	plain, secure := withoutTLS(scheme)
	served, verdict, reason := classifyScheme(plain)
	if verdict != Honoured {
		f.Verdict, f.Reason = verdict, reason
		l.report.add(f)
		return
	}
	port := protocols[served].port
	c := newConnector(e.attr("name"), served)
	if secure {
		c.TLS, port = &sslcontext.Terms{}, protocols[served].securePort
	}
	if c.Name == "" && secure {
		c.Name = c.URLScheme()
	} else if c.Name == "" {
		c.Name = protocols[served].name
	}
	if secure {
		address = served + address[strings.Index(address, "://"):]
	}
	bind, err := hostPort(address, port)
	if err != nil && hideLogin(expanded) != expanded { // the options may be pieces of the password
		l.addResult(&f, "", withoutLogin(err, hideLogin, expanded))
		return
	}
	for slices.ContainsFunc(l.target.cfg.Transports, func(o Connector) bool { return o.Name == c.Name }) {
		c.Name += "'"
	}
	c.Bind, c.URI, c.line = bind, expanded, f.Line
	note := ""
	if scheme != c.URLScheme() {
		note = "the same as " + c.URLScheme() + "://"
		if strings.Contains(scheme, "nio") {
			note += ": all connectors use the same I/O implementation"
		}
	}
	l.addResult(&f, note, err)
	if !isLoopback(bind) {
		l.checkDoubtfulURI(f.Line, f.What, uri)
	}
	for option := range strings.SplitSeq(uri[strings.IndexByte(uri, '?')+1:], "&") {
		if name := restricts.FindString(option); name != "" && l.inDoubt(option) {
			l.refuseDoubtful(f.Line, c.Name+" option "+name)
		}
	}
	first := len(l.report.Findings)
	l.target.conn = &c
	defer func() { l.target.conn = nil }()
	l.connectorOptions(&c, e, f.Line, query, path)
	l.checkHostOption(&c, query)
	ignoreExcludedProtocols(&c, l.report.Findings[first:])
	l.childrenOf(e, path)
	if !c.listsEnabled {
		c.Allow, c.Deny = nil, nil
	}
	if !c.monitored {
		c.Inactivity = new(time.Duration)
	}
	if err == nil && len(c.Speaks) > 0 {
		l.target.cfg.Transports = append(l.target.cfg.Transports, c)
	}
}

// checkHostOption refuses the one option that restricts a port only together with others. It runs after those were applied.
func (l *loader) checkHostOption(c *Connector, query string) {
	for option := range strings.SplitSeq(query, "&") {
		if name := strings.TrimSuffix(restrictingOption(option, c.TLS), "=true"); isHostOption(normalizeOption(name)) {
			l.report.add(Finding{Line: c.line, What: "connector " + c.Name, Verdict: Refused,
				Reason: name + " must be false: a client certificate is accepted from any host"})
		}
	}
}

func isHostOption(name string) bool {
	return name == "verifyHostName" || strings.HasSuffix(name, ".verifyHostName")
}

// spacedOption matches a separator of URI options with the spaces and line breaks around it.
var spacedOption = regexp.MustCompile(`\s*([?&=])\s*`)

// impliedURI returns a default URI for a connector that has no uri attribute and is named after a
// protocol, as in the files of Amazon MQ. It returns "" for any other connector.
func (l *loader) impliedURI(e *element) string {
	for scheme, p := range protocols {
		if p.name == e.attr("name") && misnamedAttributeHint(e, "uri", "url", "address") == "" {
			uri := scheme + "://0.0.0.0:" + p.port
			l.report.add(Finding{Line: e.line, What: fmt.Sprintf("transportConnector name=%q", p.name), Verdict: Mapped, Warning: true,
				Reason: "the connector has no uri, so it listens on " + uri + " without TLS. Amazon MQ adds TLS and users itself: add a uri with ssl, an sslContext and a login plugin"})
			return uri
		}
	}
	return ""
}

// misnamedAttributeHint returns a hint if e has one of the attributes in others instead of the
// attribute name. Otherwise it returns "".
func misnamedAttributeHint(e *element, name string, others ...string) string {
	for _, a := range e.attrs {
		if slices.Contains(others, strings.ToLower(a.name)) {
			return fmt.Sprintf("; %s is unknown, did you mean %s?", a.name, name)
		}
	}
	return ""
}

// An appliedOption is a URI option that has set a key.
type appliedOption struct {
	name, value string
	finding     int // index in the report
}

// connectorOptions reads the URI options and the other attributes of a connector.
func (l *loader) connectorOptions(c *Connector, e *element, line int, query, path string) {
	for _, a := range e.attrs {
		if a.name != "uri" {
			l.attribute(e, a, path)
		}
	}
	applied := map[string]appliedOption{} // by key
	for option := range strings.SplitSeq(query, "&") {
		if option == "" {
			continue
		}
		name, value, _ := strings.Cut(option, "=")
		if v, err := url.QueryUnescape(value); err == nil {
			value = v
		}
		known := normalizeOption(optionOf(c.Scheme, name))
		f := Finding{Line: line, What: describeOption(c.Name, name, value)}
		if found := restrictingOption(value, c.TLS); found != "" {
			f.Verdict, f.Reason = Refused, found+" is part of this value, so it would have no effect: separate the options with &amp;"
			l.report.add(f)
			continue
		}
		if known == "" {
			f.Verdict, f.Reason = Ignored, "per-protocol options are not supported: the options of the whole port apply"
			l.report.add(f)
			continue
		}
		frameSize := c.MaxFrameSize
		l.value(&f, path+"@uri?"+known, value, func() { l.unknown(&f, "option", name, knownUnder(path+"@uri", "?")) })
		at := len(l.report.Findings) - 1
		last := &l.report.Findings[at]
		if last.Verdict != Refused && (known == "enabledProtocols" || known == "enabledCipherSuites") {
			keepSecure(c.TLS, known, last)
		}
		switch earlier, repeated := applied[last.key]; {
		case repeated && last.key == "connector.maxFrameSize" && c.Scheme == "stomp" && earlier.name != known && last.Verdict == Honoured: // ActiveMQ applies both
			c.MaxFrameSize, last.Verdict, last.Reason = min(frameSize, c.MaxFrameSize), Mapped, "the smaller limit of maxFrameSize and maxDataLength applies to the whole frame"
		case last.Verdict == Honoured && last.key != "":
			if repeated && earlier.value != value {
				l.report.Findings[earlier.finding].Verdict, l.report.Findings[earlier.finding].Reason = Ignored, "a later option replaces it: remove one of them"
				if restricts.MatchString(known) && !strings.HasSuffix(known, "ClientAuth") { // false cannot replace true
					l.report.Findings[earlier.finding].Verdict = Refused
				}
			}
			applied[last.key] = appliedOption{known, value, at}
		case last.Verdict != Refused, last.key == "":
		case last.key == "connector.wantClientAuth" && c.TLS == nil: // it would refuse no client
			last.Verdict = Ignored
		case !restricts.MatchString(known):
			last.Verdict, last.Reason = Ignored, last.Reason+". The default applies, as in ActiveMQ"
		}
	}
}

// optionOf returns the name under which a connector option appears in the tables of keys and rules.
// On an auto connector, an option may be specific to one protocol, as in
// wireFormat.stomp.maxFrameSize. For OpenWire ("default"), optionOf removes the protocol from the
// name. For other protocols it returns "", because their options are not supported.
func optionOf(scheme, name string) string {
	if scheme != "auto" {
		return name
	}
	for _, protocol := range []string{"default", "stomp", "amqp", "mqtt"} {
		if rest, ok := strings.CutPrefix(name, "wireFormat."+protocol+"."); ok {
			if protocol != "default" {
				return ""
			}
			return "wireFormat." + rest
		}
	}
	return name
}

var protocolNames = map[string]string{"http": "HTTP"}

// protocols describes the supported connector schemes: the default connector name, the default
// ports without and with TLS, and the protocols that the port accepts.
var protocols = map[string]struct {
	name, port, securePort string
	speaks                 []string
}{
	"stomp": {"stomp", "61613", "61614", []string{"stomp"}},
	"tcp":   {"openwire", "61616", "61617", []string{"tcp"}},
	"amqp":  {"amqp", "5672", "5671", []string{"amqp"}},
	"mqtt":  {"mqtt", "1883", "8883", []string{"mqtt"}},
	"auto":  {"auto", "61616", "61617", []string{"stomp", "tcp", "amqp", "mqtt"}},
	"ws":    {"ws", "61614", "61614", []string{"ws"}},
}

// withoutTLS returns the plain equivalent of a scheme, and whether the scheme uses TLS.
func withoutTLS(scheme string) (plain string, secure bool) {
	if other, ok := map[string]string{"ssl": "tcp", "https": "http", "wss": "ws"}[scheme]; ok {
		return other, true
	}
	parts := strings.Split(scheme, "+")
	rest := slices.DeleteFunc(slices.Clone(parts), func(p string) bool { return p == "ssl" })
	return strings.Join(rest, "+"), len(rest) < len(parts)
}

// classifyScheme returns the canonical form of a connector scheme and the verdict on it.
func classifyScheme(scheme string) (served string, verdict Verdict, reason string) {
	switch parts := strings.Split(scheme, "+"); {
	case scheme == "stomp" || scheme == "stomp+nio":
		return "stomp", Honoured, ""
	case scheme == "tcp" || scheme == "nio" || scheme == "openwire":
		return "tcp", Honoured, ""
	case scheme == "mqtt" || scheme == "mqtt+nio":
		return "mqtt", Honoured, ""
	case scheme == "auto" || scheme == "auto+nio":
		return "auto", Honoured, ""
	case scheme == "ws":
		return "ws", Honoured, ""
	case scheme == "amqp" || scheme == "amqp+nio":
		return "amqp", Honoured, ""
	case parts[0] == "http":
		return "", Ignored, protocolNames[parts[0]] + " is not supported by this version: the port stays closed"
	case scheme == "vm":
		return "", Ignored, "in-process connections need a Java virtual machine, which Quorate does not have"
	case scheme == "udp" || scheme == "multicast" || scheme == "peer":
		return "", Ignored, scheme + " is not supported: the port stays closed"
	}
	return "", Refused, fmt.Sprintf("unknown protocol %q: expected stomp, tcp, amqp, mqtt, auto or ws, or for TLS stomp+ssl, ssl, amqp+ssl, mqtt+ssl, auto+ssl or wss", clip(scheme))
}
