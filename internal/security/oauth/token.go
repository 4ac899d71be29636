// Package oauth verifies the JSON Web Tokens that OAuth 2 and OpenID Connect servers issue.
//
// A [Verifier] checks the tokens of one issuer. Its keys come from a file ([ParseKeys]) or from the
// issuer ([Remote]). A [Cache] keeps remote keys current and stores them on disk, so that logins
// continue during an outage of the issuer.
//
// No error of this package contains a token or its signature.
package oauth

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// algorithms are the accepted signatures. All are asymmetric: "none" and HMAC are refused, so that
// a public key can never serve as a shared secret [RFC 8725 2.1].
var algorithms = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512, jose.EdDSA,
}

// IsToken reports whether a text has the form of a token: three parts, the first of which is an encoded JSON object.
func IsToken(text string) bool {
	header, _, _ := strings.Cut(text, ".")
	if len(header) < 16 || strings.Count(text, ".") != 2 { // even the shortest encoded header, {"alg":"…"}, needs at least 16 characters
		return false
	}
	data, err := base64.RawURLEncoding.DecodeString(header)
	return err == nil && strings.HasPrefix(strings.TrimSpace(string(data)), "{")
}

// A Verifier checks tokens. It is safe for concurrent use.
type Verifier struct {
	Issuer    string        // the value of iss
	Audiences []string      // aud must contain one of them; nil accepts every audience
	Early     time.Duration // how long before nbf a token is accepted
	Late      time.Duration // how long after exp a token is accepted
	Required  []string      // further claims that a token must have
	Bound     bool          // a token must be bound to the client's certificate
	Type      string        // the required typ header; empty accepts every type that an access token can have
	RSA       string        // the algorithm of RSA keys that name none; the default is RS256

	Keys   Keys    // from a file; used if Remote is nil
	Remote *Remote // the issuer's published keys
}

// A Login is a token and the circumstances in which a client presents it.
type Login struct {
	Token       string
	Certificate *x509.Certificate // verified client certificate; nil if there is none
	Gone        <-chan struct{}   // closed when the client no longer waits; may be nil
}

// A Token is a verified token.
type Token struct {
	Expires time.Time // includes the tolerance of the Verifier
	claims  map[string]any
}

// ErrIssuer is returned for a token of another issuer.
var ErrIssuer = errors.New("the token has another issuer")

// Verify returns the token of a login, or the reason why it is refused. It waits for the issuer only
// if no cached key verifies the signature.
func (v *Verifier) Verify(l Login) (*Token, error) {
	signed, err := jwt.ParseSigned(l.Token, algorithms)
	if wrong, ok := errors.AsType[*jose.ErrUnexpectedSignatureAlgorithm](err); ok {
		return nil, fmt.Errorf("the token has the algorithm %.20q, expected one of %v", wrong.Got, algorithms)
	}
	var standard registeredClaims
	t := &Token{}
	if err != nil || signed.UnsafeClaimsWithoutVerification(&standard, &t.claims) != nil || !isUTF8(l.Token) {
		return nil, errors.New("the token is malformed") // the library's errors may quote the input
	}
	// The claims are checked first, so that a token that is refused anyway causes no request to the issuer.
	if err := v.checkClaims(&standard, t, time.Now()); err != nil {
		return nil, err
	}
	if err := v.checkPurpose(signed.Headers[0].ExtraHeaders, t); err != nil {
		return nil, err
	}
	if err := v.checkBinding(t, l.Certificate); err != nil {
		return nil, err
	}
	if err := v.checkSignature(signed, l.Gone); err != nil {
		return nil, err
	}
	return t, nil
}

// registeredClaims differs from jwt.Claims in that it accepts any number as a time.
type registeredClaims struct {
	Issuer    string       `json:"iss"`
	Audience  jwt.Audience `json:"aud"`
	Expiry    *float64     `json:"exp"`
	NotBefore *float64     `json:"nbf"`
}

// checkClaims checks the registered claims [RFC 7519 4.1] and sets the expiry of t.
func (v *Verifier) checkClaims(c *registeredClaims, t *Token, now time.Time) error {
	t.Expires = t.time("exp").Add(v.Late)
	switch {
	case c.Issuer != v.Issuer:
		return fmt.Errorf("%w, %.200q, expected %q", ErrIssuer, c.Issuer, v.Issuer)
	case v.Audiences != nil && !slices.ContainsFunc(v.Audiences, c.Audience.Contains):
		return fmt.Errorf("the token has the audience %.200q, expected %s", strings.Join(c.Audience, ", "), strings.Join(v.Audiences, " or "))
	case c.Expiry == nil:
		return errors.New("the token has no expiry (exp)")
	case !now.Before(t.Expires):
		return fmt.Errorf("the token expired at %s", t.time("exp").UTC().Format(time.RFC3339))
	case c.NotBefore != nil && now.Add(v.Early).Before(t.time("nbf")):
		return fmt.Errorf("the token is not valid before %s", t.time("nbf").UTC().Format(time.RFC3339))
	}
	for _, name := range v.Required {
		if t.Claim(name) == nil {
			return fmt.Errorf("the token has no claim %s", name)
		}
	}
	return nil
}

// time returns a claim in seconds since 1970, limited to the years that a time.Time can compare and print.
func (t *Token) time(claim string) time.Time {
	const endOfYear9999 = 253402300799
	seconds, _ := t.claims[claim].(float64)
	return time.Unix(int64(min(max(seconds, 0), endOfYear9999)), 0)
}

// isUTF8 reports whether the header and the claims of a token are valid UTF-8 [RFC 8725 3.7].
func isUTF8(token string) bool {
	parts := strings.Split(token, ".")
	return !slices.ContainsFunc(parts[:len(parts)-1], func(part string) bool {
		text, err := base64.RawURLEncoding.DecodeString(part)
		return err != nil || !utf8.Valid(text)
	})
}

// checkPurpose refuses a token that the issuer has signed for something other than access [RFC 8725 3.11, 3.12].
func (v *Verifier) checkPurpose(header map[jose.HeaderKey]any, t *Token) error {
	types := []string{"at+jwt", "jwt", "jose", ""}
	if v.Type != "" {
		types = []string{mediaType(v.Type)}
	}
	_, critical := header["crit"]
	_, events := t.claims["events"].(map[string]any)
	switch typ := mediaType(header[jose.HeaderType]); {
	case !slices.Contains(types, typ):
		return fmt.Errorf("the token has the type %.40q, expected one of %q (tokenType)", typ, types)
	case events: // logout tokens need not have a type [RFC 8417 2.2]
		return errors.New("the token reports a security event (events), and grants no access")
	case critical: // [RFC 7515 4.1.11]
		return errors.New("the token's signature has critical extensions (crit), which are not supported")
	case mediaType(header[jose.HeaderContentType]) == "jwt": // [RFC 7519 7.2]
		return errors.New("nested tokens (cty) are not supported")
	}
	return nil
}

// mediaType returns the short form of a typ or cty header [RFC 7515 4.1.9].
func mediaType(header any) string {
	if header == nil {
		return ""
	}
	return strings.TrimPrefix(strings.ToLower(fmt.Sprint(header)), "application/")
}

// checkBinding checks a sender-constrained token, which a client may use only if it proves
// possession of a key. The only supported proof is the client's TLS certificate [RFC 8705 3.1].
func (v *Verifier) checkBinding(t *Token, c *x509.Certificate) error {
	if t.Claim("cnf") == nil && !v.Bound {
		return nil
	}
	want, ok := t.Claim("cnf.x5t#S256").(string)
	if !ok {
		return errors.New("the token is not bound to a client certificate (cnf.x5t#S256)")
	}
	if c != nil {
		if sum := sha256.Sum256(c.Raw); base64.RawURLEncoding.EncodeToString(sum[:]) == want {
			return nil
		}
	}
	return errors.New("the token is bound to a certificate that the client did not present")
}

func (v *Verifier) checkSignature(signed *jwt.JSONWebToken, gone <-chan struct{}) error {
	if v.Remote == nil {
		return v.Keys.verify(signed, v.RSA)
	}
	return v.Remote.verify(signed, v.RSA, gone)
}

// Claim returns the named claim, or nil. If no top-level claim has exactly that name, Claim treats
// the name as a dot-separated path into nested objects, as in realm_access.roles. The elements of
// the path may themselves contain dots.
func (t *Token) Claim(name string) any { return lookup(t.claims, name) }

func lookup(object map[string]any, path string) any {
	if v, ok := object[path]; ok {
		return v
	}
	for i := range len(path) {
		if path[i] != '.' {
			continue
		}
		if inner, ok := object[path[:i]].(map[string]any); ok {
			if v := lookup(inner, path[i+1:]); v != nil {
				return v
			}
		}
	}
	return nil
}
