package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/sslcontext"
)

const pathSSL = "broker/sslContext/sslContext"

// sslKeys say where the connectors have their certificates from.
var sslKeys = []Key{
	{Name: "ssl.keyStore", XML: []string{pathSSL + "@keyStore"},
		Type: "path", Without: "`-Djavax.net.ssl.keyStore` of `ACTIVEMQ_SSL_OPTS`; without that too, connectors with TLS stay closed", Since: version02,
		set: storePath(func(t *target) *string { return &t.ssl.KeyStore.Path }),
		Doc: "The broker's private key and certificate: a JKS or PKCS #12 store, or PEM with both. `file:` may stand in front. A relative name is looked for in the working directory and beside the file."},
	{Name: "ssl.keyStorePassword", XML: []string{pathSSL + "@keyStorePassword"}, Secret: true,
		Type: "text", Without: "none", Since: version02, set: verbatim(func(t *target) *string { return &t.ssl.KeyStore.Password }),
		Doc: "Its password."},
	{Name: "ssl.keyStoreKeyPassword", XML: []string{pathSSL + "@keyStoreKeyPassword"}, Secret: true,
		Type: "text", Without: "`keyStorePassword`", Since: version02, set: verbatim(func(t *target) *string { return &t.ssl.KeyPassword }),
		Doc: "The password of the key in it."},
	{Name: "ssl.trustStore", XML: []string{pathSSL + "@trustStore"},
		Type: "path", Without: "no client's certificate is trusted", Since: version02, set: storePath(func(t *target) *string { return &t.ssl.TrustStore.Path }),
		Doc: "The certificates of clients, or of who has issued them, for `needClientAuth` and `wantClientAuth`."},
	{Name: "ssl.trustStorePassword", XML: []string{pathSSL + "@trustStorePassword"}, Secret: true,
		Type: "text", Without: "none: JKS and PEM can be read without", Since: version02, set: verbatim(func(t *target) *string { return &t.ssl.TrustStore.Password }),
		Doc: "Its password."},
	{Name: "ssl.crlPath", XML: []string{pathSSL + "@crlPath"},
		Type: "path", Without: "no certificate is revoked", Since: version02, set: storePath(func(t *target) *string { return &t.ssl.Revoked }),
		Doc: "Lists of revoked certificates, as PEM or DER. Each authority of the `trustStore` then needs a list that has not ended, or its clients do not get in."},
	{Name: "ssl.keyStoreType", XML: []string{pathSSL + "@keyStoreType", pathSSL + "@trustStoreType"},
		Type: "JKS, PKCS12 or PEM", Without: "the content of the file tells", Since: version02, set: setStoreType,
		Doc: "It is not needed, and may be wrong: the content tells."},
	{Name: "ssl.protocol", XML: []string{pathSSL + "@protocol"},
		Type: "TLS", Default: "TLS", Since: version02, set: setSSLProtocol,
		Doc: "As in Java, it does not limit what is served: see `connector.enabledProtocols`."},
}

// connectorSSLKeys are what a connector asks of its clients.
var connectorSSLKeys = []Key{
	{Name: "connector.needClientAuth", XML: []string{pathOption + "needClientAuth", pathOption + "transport.needClientAuth"},
		Type: "true or false", Default: "false", Since: version02, set: clientAuth(func(t *sslcontext.Terms) *bool { return &t.Need }),
		Doc: "Whether clients need a certificate that the `trustStore` vouches for."},
	{Name: "connector.wantClientAuth", XML: []string{pathOption + "wantClientAuth", pathOption + "transport.wantClientAuth"},
		Type: "true or false", Default: "false", Since: version02, set: clientAuth(func(t *sslcontext.Terms) *bool { return &t.Want }),
		Doc: "Whether clients are asked for one. Who has none gets in, who has a wrong one does not."},
	{Name: "connector.enabledProtocols", XML: []string{pathOption + "transport.enabledProtocols"},
		Type: "list of words", Without: "`TLSv1.2,TLSv1.3`", Since: version02, set: setProtocolVersions,
		Doc: "`TLSv1.3`, `TLSv1.2`, and for old clients `TLSv1.1` and `TLSv1`."},
	{Name: "connector.enabledCipherSuites", XML: []string{pathOption + "transport.enabledCipherSuites"},
		Type: "list of words", Without: "those that are safe today", Since: version02, set: setCiphers,
		Doc: "Ciphers by Java's names. Without one of TLS 1.3 (`TLS_AES_128_GCM_SHA256`, `TLS_AES_256_GCM_SHA384`, `TLS_CHACHA20_POLY1305_SHA256`) that protocol is not spoken; with one of them it has all three."},
}

// storePath takes the name of a file as Spring does, which may be a URL.
func storePath(field func(*target) *string) setter {
	return func(t *target, s string) (string, error) {
		name, onClassPath := strings.CutPrefix(strings.TrimSpace(s), "classpath:")
		clean, err := cleanPath(name)
		if err == nil && (clean == "" || strings.Contains(clean, "://")) {
			err = fmt.Errorf("%q is not the name of a file", clip(s))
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

// classPath stands before a name that is looked for beside the configuration alone.
const classPath = "classpath:"

func setStoreType(_ *target, s string) (string, error) {
	if !slices.Contains([]string{"jks", "pkcs12", "p12", "pem"}, strings.ToLower(strings.TrimSpace(s))) {
		return "", fmt.Errorf("%q is not supported: want JKS, PKCS12 or PEM", s)
	}
	return "the content of the file determines its type", nil
}

func setSSLProtocol(_ *target, s string) (string, error) {
	name := strings.ToUpper(strings.TrimSpace(s))
	if !slices.Contains([]string{"TLS", "SSL", "DEFAULT", "SSLV3", "TLSV1", "TLSV1.1", "TLSV1.2", "TLSV1.3"}, name) {
		return "", fmt.Errorf("%q is not a protocol of Java: want TLS", s)
	}
	if name == "TLS" {
		return "", nil
	}
	return "as in Java it does not limit what is served: transport.enabledProtocols in the URI of a connector does", nil
}

// errNoTLS is for an option that does not protect anything where it stands.
var errNoTLS = errors.New("it is for connectors with TLS, as ssl://, and this one has none")

func clientAuth(field func(*sslcontext.Terms) *bool) setter {
	return func(t *target, s string) (string, error) {
		b, err := parseBool(s)
		switch {
		case t.conn.TLS != nil && err == nil:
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
		return "", fmt.Errorf("none of %q is served: want TLSv1.2 or TLSv1.3", clip(s))
	}
	t.conn.TLS.Protocols = versions
	if others != nil {
		return strings.Join(others, ", ") + " is not served", nil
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
		note := clip(name) + " is not served"
		if n := nearest(name, sslcontext.CipherNames()); n != "" && !strings.Contains(s, n) {
			note += " (did you mean " + n + "?)"
		}
		notes = append(notes, note)
	}
	if len(suites) == 0 {
		return "", fmt.Errorf("no cipher is left: %s", strings.Join(notes, ", "))
	}
	t.conn.TLS.Ciphers = suites
	if weak := sslcontext.Weak(suites); weak != nil {
		notes = append(notes, strings.Join(weak, ", ")+" is weak, and served because it is named")
	}
	return strings.Join(notes, "; "), nil
}
