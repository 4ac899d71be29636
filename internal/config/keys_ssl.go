package config

import (
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/security/sslcontext"
)

const pathSSL = "broker/sslContext/sslContext"

// sslKeys configure the key store and the trust store.
var sslKeys = []Key{
	{Name: "ssl.keyStore", XML: []string{pathSSL + "@keyStore"},
		Type: "path", Without: "`-Djavax.net.ssl.keyStore` in `ACTIVEMQ_SSL_OPTS`; without either, TLS connectors stay closed",
		set: storePath(func(t *target) *string { return &t.ssl.KeyStore.Path }),
		Doc: "The broker's private key and certificate, as a JKS or PKCS #12 store or as one PEM file. A `file:` prefix is allowed. A relative path is looked up in the working directory and then in the configuration directory."},
	{Name: "ssl.keyStorePassword", XML: []string{pathSSL + "@keyStorePassword"}, Secret: true,
		Type: "text", Without: "none", set: verbatim(func(t *target) *string { return &t.ssl.KeyStore.Password }),
		Doc: "Password of the key store."},
	{Name: "ssl.keyStoreKeyPassword", XML: []string{pathSSL + "@keyStoreKeyPassword"}, Secret: true,
		Type: "text", Without: "`keyStorePassword`", set: verbatim(func(t *target) *string { return &t.ssl.KeyPassword }),
		Doc: "Password of the private key in the key store."},
	{Name: "ssl.trustStore", XML: []string{pathSSL + "@trustStore"},
		Type: "path", Without: "no client certificate is trusted", set: storePath(func(t *target) *string { return &t.ssl.TrustStore.Path }),
		Doc: "Trusted certificates or CAs, for replication, bridges, `needClientAuth` and `wantClientAuth`."},
	{Name: "ssl.trustStorePassword", XML: []string{pathSSL + "@trustStorePassword"}, Secret: true,
		Type: "text", Without: "none: JKS and PEM files can be read without a password", set: verbatim(func(t *target) *string { return &t.ssl.TrustStore.Password }),
		Doc: "Password of the trust store."},
	{Name: "ssl.crlPath", XML: []string{pathSSL + "@crlPath"},
		Type: "path", Without: "no certificate is revoked", set: storePath(func(t *target) *string { return &t.ssl.Revoked }),
		Doc: "Certificate revocation lists (CRLs), as PEM or DER. Each CA in the `trustStore` then needs a CRL that has not expired. Otherwise its clients are refused."},
	{Name: "ssl.keyStoreType", XML: []string{pathSSL + "@keyStoreType", pathSSL + "@trustStoreType"},
		Type: "JKS, JCEKS, PKCS12 or PEM", Without: "detected from the file", set: setStoreType,
		Doc: "Type of the key store or trust store. The value has no effect, because the type is detected from the content of the file."},
	{Name: "ssl.protocol", XML: []string{pathSSL + "@protocol"},
		Type: "TLS", Default: "TLS", set: setSSLProtocol,
		Doc: "As in Java, this attribute does not restrict the TLS versions. See `connector.enabledProtocols`."},
}

// connectorSSLKeys are the TLS options of a connector.
var connectorSSLKeys = []Key{
	{Name: "connector.needClientAuth", XML: []string{pathOption + "needClientAuth", pathOption + "transport.needClientAuth"},
		Type: "true or false", Default: "false", set: clientAuth(func(t *sslcontext.Terms) *bool { return &t.Need }),
		Doc: "Whether clients must present a certificate that the `trustStore` trusts."},
	{Name: "connector.wantClientAuth", XML: []string{pathOption + "wantClientAuth", pathOption + "transport.wantClientAuth"},
		Type: "true or false", Default: "false", set: clientAuth(func(t *sslcontext.Terms) *bool { return &t.Want }),
		Doc: "Whether clients are asked for a certificate. A client without a certificate is accepted. A client with an invalid certificate is refused."},
	{Name: "connector.enabledProtocols", XML: []string{pathOption + "transport.enabledProtocols", pathOption + "enabledProtocols"},
		Type: "list of words", Without: "`TLSv1.2,TLSv1.3`", set: setProtocolVersions,
		Doc: "Enabled TLS versions: `TLSv1.3`, `TLSv1.2`, and for old clients `TLSv1.1` and `TLSv1`. The old versions need the prefix `transport.`."},
	{Name: "connector.enabledCipherSuites", XML: []string{pathOption + "transport.enabledCipherSuites", pathOption + "enabledCipherSuites"},
		Type: "list of words", Without: "the cipher suites that are currently considered secure", set: setCiphers,
		Doc: "Enabled cipher suites, by their Java names. TLS 1.3 is disabled unless the list has one of its suites (`TLS_AES_128_GCM_SHA256`, `TLS_AES_256_GCM_SHA384`, `TLS_CHACHA20_POLY1305_SHA256`). Listing one of them enables all three. Weak suites need the prefix `transport.`."},
}

// storePath returns a setter for a Spring resource name, which may be a file: or classpath: URL.
func storePath(field func(*target) *string) setter {
	return func(t *target, s string) (string, error) {
		name, onClassPath := strings.CutPrefix(strings.TrimSpace(s), "classpath:")
		clean, err := cleanPath(name)
		if err == nil && (clean == "" || strings.Contains(clean, "://")) {
			err = fmt.Errorf("%q is not a file name", clip(s))
		}
		if err != nil {
			return "", err
		}
		if onClassPath {
			clean = classPath + strings.TrimPrefix(clean, "/")
		}
		*field(t) = clean
		return "", nil
	}
}

// classPath is the prefix of a name that is looked up only in the configuration directory.
const classPath = "classpath:"

func setStoreType(_ *target, s string) (string, error) {
	if !slices.Contains([]string{"jks", "jceks", "pkcs12", "p12", "pem"}, strings.ToLower(strings.TrimSpace(s))) {
		return "", fmt.Errorf("%q is not supported: expected JKS, JCEKS, PKCS12 or PEM", s)
	}
	return "the content of the file determines its type", nil
}

func setSSLProtocol(_ *target, s string) (string, error) {
	name := strings.ToUpper(strings.TrimSpace(s))
	if !slices.Contains([]string{"TLS", "SSL", "DEFAULT", "SSLV3", "TLSV1", "TLSV1.1", "TLSV1.2", "TLSV1.3"}, name) {
		return "", fmt.Errorf("%q is not a Java SSL protocol name: expected TLS", s)
	}
	if name == "TLS" {
		return "", nil
	}
	return "as in Java, this does not restrict the TLS versions: set transport.enabledProtocols in the connector's URI", nil
}

// errNoTLS is returned for a TLS option on a connector without TLS.
var errNoTLS = errors.New("it applies only to connectors with TLS, such as ssl://: change the scheme, or remove the option")

func clientAuth(field func(*sslcontext.Terms) *bool) setter {
	return func(t *target, s string) (string, error) {
		b, err := parseBool(s)
		switch {
		case t.conn.TLS != nil && err == nil:
			if !b && *field(t.conn.TLS) { // in ActiveMQ, the spellings with and without "transport." are two settings
				return "an earlier option has set it to true, which takes precedence", nil
			}
			*field(t.conn.TLS) = b
		case t.conn.TLS == nil && b:
			err = errNoTLS
		}
		return "", err
	}
}

func setProtocolVersions(t *target, s string) (string, error) {
	if t.conn.TLS == nil {
		return "", errNoTLS
	}
	versions, others := sslcontext.Protocols(s)
	if len(versions) == 0 {
		return "", fmt.Errorf("none of %q is supported: expected TLSv1.2 or TLSv1.3", clip(s))
	}
	t.conn.TLS.Protocols = versions
	if others != nil {
		return strings.Join(others, ", ") + " is not supported", nil
	}
	return "", nil
}

func setCiphers(t *target, s string) (string, error) {
	if t.conn.TLS == nil {
		return "", errNoTLS
	}
	suites, others := sslcontext.Ciphers(s)
	var notes []string
	for _, name := range others {
		note := clip(name) + " is not supported"
		if n := nearest(name, sslcontext.CipherNames()); n != "" && !strings.Contains(s, n) {
			note += " (did you mean " + n + "?)"
		}
		notes = append(notes, note)
	}
	if len(suites) == 0 {
		return "", fmt.Errorf("no supported cipher suite remains: %s", strings.Join(notes, ", "))
	}
	t.conn.TLS.Ciphers = suites
	if weak := sslcontext.Weak(suites); weak != nil {
		notes = append(notes, strings.Join(weak, ", ")+" is weak, but is enabled because it is listed")
	}
	return strings.Join(notes, "; "), nil
}

// keepSecure removes the old versions or weak cipher suites that an option without the prefix "transport."
// has listed. ActiveMQ ignores such an option, so it may restrict a port but must not weaken it.
func keepSecure(t *sslcontext.Terms, option string, f *Finding) {
	list, weak := &t.Protocols, func(version uint16) bool { return version < tls.VersionTLS12 }
	if option == "enabledCipherSuites" {
		list, weak = &t.Ciphers, func(suite uint16) bool { return sslcontext.Weak([]uint16{suite}) != nil }
	}
	if !slices.ContainsFunc(*list, weak) {
		return
	}
	f.Verdict, f.Reason = Mapped, "only the secure entries apply: to enable the others, write transport."+option
	if *list = slices.DeleteFunc(*list, weak); len(*list) == 0 {
		f.Verdict = Refused
	}
}
