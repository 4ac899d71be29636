package access

import (
	"cmp"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/security/oauth"
)

// The class names that select the token module: two for ActiveMQ Classic's OAuth 2 module, and one
// for the OIDC module of ActiveMQ Artemis.
const (
	tokenModule     = "org.apache.activemq.oauth2.OAuth2LoginModule"
	tokenModuleJAAS = classes + "OAuth2LoginModule"
	oidcModule      = "org.apache.activemq.artemis.spi.core.security.jaas.OIDCLoginModule"
)

// tokenOptionNames are the options of the module. Each may have the prefix "oauth2.".
var tokenOptionNames = []string{
	"issuer", "audience", "provider", "jwksUrl", "jwksFile", "usernameClaim", "identityPaths", "groupsClaim", "rolesPaths", "roleMapping",
	"requiredClaims", "maxClockSkew", "closeOnExpiry", "requireOAuth2MTLS", "cacheKeysSeconds", "metadataRetrySeconds", "httpTimeout",
	"caCertificate", "tlsVersion", "allowPlainJWT", "userPrincipalClass", "rolePrincipalClass", "tokenType", "rsaAlgorithm",
}

// tokenOptions reads the options of a token module, and keeps the first error.
type tokenOptions struct {
	Configured
	from Reading
	err  error
}

// tokens builds a token module from its options.
func (c *Configured) tokens(from Reading) (Checker, []Remark, error) {
	o := &tokenOptions{Configured: *c, from: from}
	o.Options = slices.Clone(c.Options)
	for i := range o.Options {
		name := strings.TrimPrefix(o.Options[i].Name, "oauth2.")
		plain, hasPlain := c.Option(name)
		if prefixed, ok := c.Option("oauth2." + name); ok && hasPlain && plain != prefixed {
			return nil, nil, fmt.Errorf("%s and oauth2.%[1]s have different values: remove one of them", name)
		}
		o.Options[i].Name = name
	}
	if o.text("networkConnectionGroups") != "" {
		return nil, nil, errors.New("networkConnectionGroups is not supported: restrict the user of a bridge with an authorizationPlugin")
	}
	if err := o.checkOptions(tokenOptionNames...); err != nil {
		return nil, nil, err
	}
	t := &tokens{
		verifier:       o.verifier(),
		userClaims:     Groups(cmp.Or(o.text("usernameClaim"), o.text("identityPaths"), "sub")),
		groupClaims:    Groups(o.text("groupsClaim") + "," + o.text("rolesPaths")),
		mapping:        o.mapping(),
		spaceSeparated: c.Class == oidcModule,
		keepOpen:       !o.boolean("closeOnExpiry", true),
	}
	if t.groupClaims == nil && c.Class != oidcModule {
		t.groupClaims = []string{"groups"}
	}
	v := &t.verifier
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %t %q %q %q %t%s%s", v.Issuer, v.Audiences, v.Required, v.Bound, t.userClaims, t.groupClaims, t.mapping, t.spaceSeparated, v.Type, v.RSA))
	t.settings = hex.EncodeToString(sum[:8])
	remarks := o.keys(v)
	return t, remarks, o.err
}

func (o *tokenOptions) fail(format string, args ...any) {
	if o.err == nil {
		o.err = fmt.Errorf(format, args...)
	}
}

func (o *tokenOptions) text(name string) string {
	v, _ := o.Option(name)
	return strings.TrimSpace(v)
}

func (o *tokenOptions) boolean(name string, standard bool) bool {
	text := strings.ToLower(o.text(name))
	if _, set := o.Option(name); set && text != "true" && text != "false" {
		o.fail("%s=%.40q: must be true or false", name, text)
	}
	return text == "true" || text == "" && standard
}

// duration reads an option whose value is a whole number of the given unit.
func (o *tokenOptions) duration(name string, unit, standard, least, most time.Duration) time.Duration {
	text := o.text(name)
	if text == "" {
		return standard
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < int64(least/unit) || n > int64(most/unit) {
		o.fail("%s=%.40q: must be a number from %d to %d", name, text, least/unit, most/unit)
	}
	return time.Duration(n) * unit
}

func (o *tokenOptions) verifier() oauth.Verifier {
	v := oauth.Verifier{
		Issuer:    cmp.Or(o.text("issuer"), o.text("provider")),
		Audiences: Groups(o.text("audience")),
		Early:     o.duration("maxClockSkew", time.Second, time.Minute, 0, time.Hour),
		Late:      o.duration("maxClockSkew", time.Second, 0, 0, time.Hour),
		Required:  Groups(o.text("requiredClaims")),
		Bound:     o.boolean("requireOAuth2MTLS", false),
		Type:      o.text("tokenType"),
		RSA:       o.text("rsaAlgorithm"),
	}
	switch {
	case !slices.Contains([]string{"", "RS256", "RS384", "RS512", "PS256", "PS384", "PS512"}, v.RSA):
		o.fail("rsaAlgorithm=%.40q: must be RS256, RS384, RS512, PS256, PS384 or PS512", v.RSA)
	case v.Issuer == "":
		o.fail(`the module has no issuer: set it to the iss claim of the tokens, as in oauth2.issuer="https://login.example.com"`)
	case o.boolean("allowPlainJWT", false):
		o.fail("allowPlainJWT=true is not supported: any client could write its own token")
	case v.Audiences == nil:
		o.fail(`the module has no audience, so tokens for any other application could log in: set it to the aud claim of the tokens, or use audience="*" to accept all`)
	case slices.Equal(v.Audiences, []string{"*"}):
		v.Audiences = nil
	}
	return v
}

// mapping reads pairs of the form value=group.
func (o *tokenOptions) mapping() map[string][]string {
	m := map[string][]string{}
	for _, pair := range Groups(o.text("roleMapping")) {
		value, group, _ := strings.Cut(pair, "=")
		if value, group = strings.TrimSpace(value), strings.TrimSpace(group); value == "" || group == "" {
			o.fail("invalid roleMapping entry %.80q: expected value=group", pair)
		}
		m[value] = append(m[value], group)
	}
	return m
}

// keys sets the key source of the verifier: a file, a URL, or the issuer's discovery document.
func (o *tokenOptions) keys(v *oauth.Verifier) []Remark {
	s := oauth.Source{
		Issuer: v.Issuer, Provider: cmp.Or(o.text("provider"), v.Issuer), URL: o.text("jwksUrl"),
		Timeout: o.duration("httpTimeout", time.Millisecond, 5*time.Second, time.Millisecond, time.Minute),
		Refresh: o.duration("cacheKeysSeconds", time.Second, time.Minute, time.Second, 30*24*time.Hour),
		Retry:   o.duration("metadataRetrySeconds", time.Second, 5*time.Second, time.Second, time.Hour),
	}
	if o.text("jwksFile") != "" {
		if s.URL != "" {
			o.fail("both jwksUrl and jwksFile are set: use only one of them")
		}
		var err error
		if v.Keys, err = oauth.ParseKeys(o.file("jwksFile")); err != nil {
			o.fail("jwksFile: %w", err)
		} else if len(v.Keys) == 0 {
			return []Remark{{"login.config", o.Line, "jwksFile has no signing key: all tokens of this issuer are refused"}}
		}
		return nil
	}
	u, err := url.Parse(s.Location())
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Hostname() == "" || u.User != nil {
		o.fail("the signing keys cannot be located: set jwksFile, or set jwksUrl, provider or issuer to an https URL without credentials")
		return nil
	}
	s.TLS, s.CA = o.tls()
	v.Remote = oauth.NewRemote(s)
	var remarks []Remark
	if s.CA == noCA {
		remarks = []Remark{{"login.config", o.Line, "caCertificate contains no certificate in PEM or DER: no keys can be fetched over TLS, but cached keys may stay valid"}}
	}
	if u.Scheme == "https" || u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback() {
		return remarks
	}
	return append(remarks, Remark{"login.config", o.Line, fmt.Sprintf("keys are fetched from %s without TLS: an attacker who can alter that traffic can log in as any user", u.Host)})
}

// noCA replaces the contents of a caCertificate without certificates. Such a file is valid, so that it blocks no reload of the users.
const noCA = "none"

// tls returns the configuration for requests to the issuer, and the contents of caCertificate.
func (o *tokenOptions) tls() (*tls.Config, string) {
	cfg := &tls.Config{MinVersion: tls.VersionTLS12}
	switch version := o.text("tlsVersion"); version {
	case "", "TLS", "TLSv1.2", "TLSv1.3": // in Java, each of these values allows TLS 1.2
	default:
		o.fail("tlsVersion=%.40q: must be TLSv1.2 or TLSv1.3", version)
	}
	if err := o.from.Trust(cfg); err != nil {
		o.fail("%w", err)
	}
	if o.text("caCertificate") == "" {
		return cfg, ""
	}
	data := o.file("caCertificate")
	cfg.RootCAs = x509.NewCertPool()
	if c, err := x509.ParseCertificate(data); err == nil {
		cfg.RootCAs.AddCert(c)
	} else if !cfg.RootCAs.AppendCertsFromPEM(data) {
		return cfg, noCA
	}
	return cfg, string(data)
}

// file reads the file that an option names. A relative name starts at the directory of login.config.
func (o *tokenOptions) file(option string) []byte {
	path := o.text(option)
	if !filepath.IsAbs(path) {
		path = filepath.Join(o.from.Dir, path)
	}
	data, err := o.from.Read(path)
	if err != nil {
		o.fail("%s: %w", option, err)
	}
	return data
}
