package config

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/base/java"
	"github.com/quorate/quorate/internal/security/sslcontext"
)

// tlsHarmless lists the TLS properties that cannot restrict access.
const tlsHarmless = "provider protocol keyStoreType keyStoreProvider trustStoreType trustStoreProvider certAlias useCipherSuitesOrder sslSessionCacheSize sslSessionTimeout " +
	"sessionCachingEnabled renegotiationAllowed renegotiationLimit secureRandomAlgorithm keyManagerFactoryAlgorithm trustManagerFactoryAlgorithm"

const connectorClasses = "ServerConnector SelectChannelConnector SocketConnector SslSelectChannelConnector SslSocketConnector"

// connectors adds a console port for each Jetty connector. If there is no connector, it takes the
// address from the WebConsolePort bean.
func (j *jetty) connectors() {
	connectors := slices.DeleteFunc(j.ofClass(strings.Fields(connectorClasses)...), j.isClosed)
	j.noPorts = j.noPorts && len(connectors) == 0 || len(j.objects) == 0
	if j.complete && (len(connectors) == 0 || !j.server.started) {
		j.noPorts = true
		j.l.report.add(Finding{Line: j.server.line, What: j.server.String(), Warning: true, Reason: "it is not started or has no connector, so the console port stays closed"})
	} else if len(connectors) == 0 {
		connectors = j.ofClass("WebConsolePort")
	}
	for _, o := range j.ofClass("SslContextFactory", "SslContextFactory$Server") {
		o.ignored = "no connector uses it"
	}
	for _, o := range connectors {
		host, port := j.text(o, "host"), j.text(o, "port")
		if o.simpleClass() == "WebConsolePort" {
			givenHost, _ := j.l.props.lookupOr("jetty.host", host)
			givenPort, _ := j.l.props.lookup("jetty.port")
			host, port = cmp.Or(givenHost, host), cmp.Or(givenPort, port)
		}
		if calls := o.take("host"); host == "" && calls != nil && slices.ContainsFunc(calls[len(calls)-1].args, j.isText) {
			host = "127.0.0.1" // Java's address for the empty name
		}
		port = cmp.Or(port, consolePort)
		if n, err := strconv.Atoi(port); err != nil || n < 0 || n > 65535 {
			j.refuse(o, fmt.Sprintf("port %q: expected a number up to 65535", clip(port)))
		}
		p := ConsolePort{Bind: net.JoinHostPort(cmp.Or(strings.Trim(host, "[]"), "0.0.0.0"), port)}
		if settings := j.tlsSettings(o); settings != nil {
			settings.ignored = ""
			p.TLS, p.Terms = j.openTLS(settings)
		}
		j.ports = append(j.ports, p)
	}
	for _, o := range j.ofClass("SecureRequestCustomizer") {
		j.refuseFlags(o, "sniRequired")
	}
}

// isClosed reports whether Jetty would not open a connector, and marks the connector as ignored if so.
func (j *jetty) isClosed(o *jettyObject) bool {
	used := j.server.links["connector"]
	if (j.complete || len(used) > 0) && !o.started && !slices.Contains(used, o) {
		o.ignored = "the server does not use this connector, so the port stays closed"
	}
	return o.ignored != ""
}

// tlsSettings returns the object that has the TLS settings of a connector, or nil for plain HTTP.
// Old versions of Jetty have the settings in the connector itself.
func (j *jetty) tlsSettings(connector *jettyObject) (settings *jettyObject) {
	var factory *jettyObject
	for _, o := range linkedFrom(connector, "part") {
		switch class := o.simpleClass(); {
		case strings.HasPrefix(class, "SslContextFactory"):
			if factory = cmp.Or(factory, o); factory != o {
				j.refuse(connector, "a second SslContextFactory is not supported")
			}
		case strings.HasPrefix(class, "Ssl"):
			settings = cmp.Or(settings, o)
		}
	}
	return cmp.Or(factory, settings)
}

func (j *jetty) refuseFlags(o *jettyObject, names ...string) {
	for _, name := range names {
		if j.flag(o, name) {
			j.refuse(o, name+" is not supported, and it restricts access to the console")
		}
	}
}

func (j *jetty) openTLS(o *jettyObject) (*sslcontext.Context, *sslcontext.Terms) {
	path := func(names ...string) string { return j.l.resource(FilePath(j.text(o, names...))) }
	password := func(names ...string) string {
		text, err := j.l.decrypt("", j.text(o, names...))
		if err == nil {
			text, err = unobfuscate(text)
		}
		if err != nil {
			j.refuse(o, names[0]+": "+err.Error())
		}
		return text
	}
	s := sslcontext.Settings{
		KeyStore:    sslcontext.File{Path: path("keyStorePath", "keyStore", "keyStoreResource"), Password: password("keyStorePassword", "password")},
		KeyPassword: password("keyManagerPassword", "keyPassword"),
		TrustStore:  sslcontext.File{Path: path("trustStorePath", "trustStore", "trustStoreResource"), Password: password("trustStorePassword", "trustPassword")},
		Revoked:     path("crlPath"),
	}
	terms := &sslcontext.Terms{Need: j.flag(o, "needClientAuth"), Want: j.flag(o, "wantClientAuth")}
	if s.TrustStore.Path == "" && (terms.Need || terms.Want) {
		s.TrustStore = s.KeyStore // Jetty's default
	}
	if validates := j.flag(o, "validatePeerCerts"); validates && s.Revoked == "" {
		j.refuse(o, "validatePeerCerts needs crlPath: revocation is checked against files only")
	}
	j.refuseFlags(o, "sniRequired", "enableOCSP", "enableCRLDP", "validateCerts")
	if j.text(o, "endpointIdentificationAlgorithm") != "" && (terms.Need || terms.Want) {
		j.refuse(o, "endpointIdentificationAlgorithm is not supported: client certificates are not compared with host names")
	}
	j.narrowTLS(o, terms)
	j.l.tlsUses = append(j.l.tlsUses, tlsUse{terms, &s.Revoked, "include"})
	if s.KeyStore.Path == "" {
		j.refuse(o, "the connector uses TLS, and keyStorePath is missing")
	}
	if o.failed {
		return nil, nil
	}
	context, err := sslcontext.Open(s)
	if err != nil {
		j.refuse(o, err.Error())
		return nil, nil
	}
	j.l.markRead(s.KeyStore.Path, s.TrustStore.Path, s.Revoked)
	if terms.Need {
		o.note("clients need a certificate")
	}
	return context, terms
}

// narrowTLS applies the lists of included and excluded protocols and cipher suites to the defaults.
func (j *jetty) narrowTLS(o *jettyObject, terms *sslcontext.Terms) {
	if names, narrowed := j.selectNames(o, "Protocols", []string{"TLSv1.2", "TLSv1.3"}); narrowed {
		terms.Protocols, _ = sslcontext.Protocols(strings.Join(names, ","))
	}
	var suites []string
	for _, s := range tls.CipherSuites() {
		suites = append(suites, s.Name)
	}
	if names, narrowed := j.selectNames(o, "CipherSuites", suites); narrowed {
		terms.Ciphers, _ = sslcontext.Ciphers(strings.Join(names, ","))
	}
}

// selectNames returns the names that the include list matches and the exclude list does not.
// The entries of both lists are regular expressions.
func (j *jetty) selectNames(o *jettyObject, kind string, all []string) (names []string, narrowed bool) {
	matcher := func(patterns []string) func(string) bool {
		re, err := java.CompileRegexp(strings.Join(patterns, "|"))
		if err != nil {
			j.refuse(o, "a list of "+kind+": "+err.Error())
			return func(string) bool { return false }
		}
		return re.MatchString
	}
	include := j.list(o, "include"+kind)
	included, excluded := matcher(include), matcher(j.list(o, "exclude"+kind, "addExclude"+kind))
	names = slices.DeleteFunc(slices.Clone(all), func(name string) bool { return excluded(name) || len(include) > 0 && !included(name) })
	if len(names) == 0 {
		j.refuse(o, fmt.Sprintf("include%s and exclude%[1]s together disable all of the supported values: %s", kind, strings.Join(all, ", ")))
	}
	return names, len(names) < len(all)
}

var errObfuscated = errors.New("the password after OBF: is incomplete")

// unobfuscate decodes a Jetty password that begins with "OBF:", and returns any other text
// unchanged. Each group of four base-36 digits encodes one byte, as its sum with and its difference
// from the byte at the mirrored position of the password. A group that follows "U" encodes the byte
// by itself.
func unobfuscate(password string) (string, error) {
	text, ok := strings.CutPrefix(password, "OBF:")
	if !ok {
		return password, nil
	}
	var out []byte
	for len(text) > 0 {
		alone := text[0] == 'U'
		if alone {
			text = text[1:]
		}
		if len(text) < 4 {
			return "", errObfuscated
		}
		n, err := strconv.ParseInt(text[:4], 36, 32)
		if err != nil {
			return "", errObfuscated
		}
		if text = text[4:]; alone {
			out = append(out, byte(n>>8))
		} else {
			out = append(out, byte((n/256+n%256-254)/2))
		}
	}
	return string(out), nil
}
