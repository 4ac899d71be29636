package oauth

import (
	"crypto"
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/ca"
	"github.com/quorate/quorate/internal/testkit/issuer"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func publicPEM(key any) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: must(x509.MarshalPKIXPublicKey(key))})
}

// expect verifies a token. The error must contain want, and must not contain a part of the token.
func expect(t *testing.T, name string, v *Verifier, l Login, want string) {
	t.Helper()
	_, err := v.Verify(l)
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("%s: got %v, want %q", name, err, want)
	}
	for part := range strings.SplitSeq(l.Token, ".") {
		if err != nil && len(part) > 10 && strings.Contains(err.Error(), part) {
			t.Errorf("%s: the error contains a part of the token: %v", name, err)
		}
	}
}

func TestClaims(t *testing.T) {
	i, now := issuer.New(t), time.Now().Unix()
	v := &Verifier{Issuer: i.URL, Audiences: []string{"other", issuer.Audience}, Early: time.Hour, Required: []string{"sub"}, Keys: must(ParseKeys([]byte(i.KeySet())))}
	ann, bob := ca.New(t, "ann").Cert, ca.New(t, "bob").Cert
	thumbprint := func(c *x509.Certificate) issuer.Claims {
		sum := sha256.Sum256(c.Raw)
		return issuer.Claims{"cnf": issuer.Claims{"x5t#S256": issuer.Encode(sum[:])}}
	}
	for name, c := range map[string]struct {
		claims issuer.Claims
		want   string
	}{
		"valid":                    {nil, ""},
		"a list of audiences":      {issuer.Claims{"aud": []string{"x", issuer.Audience}}, ""},
		"another audience":         {issuer.Claims{"aud": "shop"}, `the audience "shop"`},
		"no audience":              {issuer.Claims{"aud": nil}, "the audience"},
		"another issuer":           {issuer.Claims{"iss": i.URL + "/other"}, "another issuer"},
		"a slash after the issuer": {issuer.Claims{"iss": i.URL + "/"}, "another issuer"},
		"the largest expiry":       {issuer.Claims{"exp": int64(math.MaxInt64)}, ""},
		"the largest start":        {issuer.Claims{"nbf": int64(math.MaxInt64)}, "not valid before"},
		"invalid UTF-8":            {issuer.Claims{"sub": json.RawMessage("\"a\xff\"")}, "malformed"},
		"a logout without a type":  {issuer.Claims{"events": issuer.Claims{"logout": issuer.Claims{}}}, "security event"},
		"no issuer":                {issuer.Claims{"iss": nil}, "another issuer"},
		"expired":                  {issuer.Claims{"exp": now - 1}, "expired at"},
		"no expiry":                {issuer.Claims{"exp": nil}, "no expiry"},
		"an expiry as text":        {issuer.Claims{"exp": "tomorrow"}, "malformed"},
		"not yet valid":            {issuer.Claims{"nbf": now + 7200}, "not valid before"},
		"within the clock skew":    {issuer.Claims{"nbf": now + 1800}, ""},
		"no required claim":        {issuer.Claims{"sub": nil}, "no claim sub"},
		"bound to this client":     {thumbprint(ann), ""},
		"bound to another client":  {thumbprint(bob), "did not present"},
		"bound by another method":  {issuer.Claims{"cnf": issuer.Claims{"jkt": "x"}}, "not bound"},
	} {
		expect(t, name, v, Login{Token: i.Token("ann", c.claims), Certificate: ann}, c.want)
	}
	expect(t, "bound, without TLS", v, Login{Token: i.Token("ann", thumbprint(ann))}, "did not present")
	v.Late = time.Hour
	expect(t, "expired within the clock skew", v, Login{Token: i.Token("ann", issuer.Claims{"exp": now - 1})}, "")
	v.Bound = true
	expect(t, "not bound", v, Login{Token: i.Token("ann", nil), Certificate: ann}, "not bound")
}

func TestSignatures(t *testing.T) {
	i := issuer.New(t)
	key := must(rsa.GenerateKey(rand.Reader, 2048))
	edPublic, ed, _ := ed25519.GenerateKey(nil)
	foreignPublic, foreign, _ := ed25519.GenerateKey(nil)
	file := append(publicPEM(&key.PublicKey), publicPEM(edPublic)...)
	v := &Verifier{Issuer: i.URL, Keys: must(ParseKeys(file))}
	digest := func(input []byte) []byte {
		sum := sha256.Sum256(input)
		return sum[:]
	}
	rs := func(input []byte) []byte { return must(rsa.SignPKCS1v15(nil, key, crypto.SHA256, digest(input))) }
	ps := func(input []byte) []byte {
		return must(rsa.SignPSS(rand.Reader, key, crypto.SHA256, digest(input), nil))
	}
	hs := func(input []byte) []byte {
		mac := hmac.New(sha256.New, publicPEM(&key.PublicKey))
		mac.Write(input)
		return mac.Sum(nil)
	}
	none := func([]byte) []byte { return nil }
	ownKey := issuer.Claims{"kty": "OKP", "crv": "Ed25519", "x": issuer.Encode(foreignPublic)}
	for name, c := range map[string]struct {
		header issuer.Claims
		sign   func([]byte) []byte
		want   string
	}{
		"RS256":                      {issuer.Claims{"alg": "RS256", "kid": "any"}, rs, ""},
		"PS256":                      {issuer.Claims{"alg": "PS256"}, ps, "no key"},
		"an access token":            {issuer.Claims{"alg": "RS256", "typ": "application/AT+JWT"}, rs, ""},
		"a logout token":             {issuer.Claims{"alg": "RS256", "typ": "logout+jwt"}, rs, "the type"},
		"no critical header":         {issuer.Claims{"alg": "RS256", "crit": []string{}}, rs, "crit"},
		"falsely nested":             {issuer.Claims{"alg": "RS256", "cty": "JWT"}, rs, "nested"},
		"EdDSA, the second key":      {issuer.Claims{"alg": "EdDSA"}, func(in []byte) []byte { return ed25519.Sign(ed, in) }, ""},
		"none":                       {issuer.Claims{"alg": "none"}, none, `algorithm "none"`},
		"None":                       {issuer.Claims{"alg": "None"}, none, `algorithm "None"`},
		"HMAC with the public key":   {issuer.Claims{"alg": "HS256"}, hs, `algorithm "HS256"`},
		"an empty signature":         {issuer.Claims{"alg": "RS256"}, none, "signature"},
		"another algorithm":          {issuer.Claims{"alg": "ES256"}, rs, "no key"},
		"a key in the header":        {issuer.Claims{"alg": "EdDSA", "jwk": ownKey}, func(in []byte) []byte { return ed25519.Sign(foreign, in) }, "signature"},
		"an unknown critical header": {issuer.Claims{"alg": "RS256", "crit": []string{"x"}, "x": 1}, rs, "signature"},
	} {
		expect(t, name, v, Login{Token: i.Sign(c.header, i.Claims("ann", nil), c.sign)}, c.want)
	}
	valid := i.Sign(issuer.Claims{"alg": "RS256"}, i.Claims("ann", nil), rs)
	other := i.Sign(issuer.Claims{"alg": "RS256"}, i.Claims("root", nil), none)
	expect(t, "altered claims", v, Login{Token: other + valid[strings.LastIndex(valid, ".")+1:]}, "signature")
	expect(t, "a required type", &Verifier{Issuer: i.URL, Keys: v.Keys, Type: "at+jwt"}, Login{Token: valid}, "the type")
	expect(t, "a configured algorithm", &Verifier{Issuer: i.URL, Keys: v.Keys, RSA: "PS256"}, Login{Token: i.Sign(issuer.Claims{"alg": "PS256"}, i.Claims("ann", nil), ps)}, "")

	rsaKey := fmt.Sprintf(`"kty":"RSA","e":"AQAB","n":%q`, issuer.Encode(key.N.Bytes()))
	v.Keys = must(ParseKeys([]byte(`{"keys":[{"kty":"future"},{"kty":"oct","k":"c2VjcmV0"},{"key_ops":["encrypt"],` + rsaKey + `},{"use":"enc",` + rsaKey + `},{"alg":"PS256",` + rsaKey + `}]}`)))
	expect(t, "a key for another algorithm", v, Login{Token: valid}, "no key")
	expect(t, "the algorithm of the key", v, Login{Token: i.Sign(issuer.Claims{"alg": "PS256"}, i.Claims("ann", nil), ps)}, "")
	if _, err := ParseKeys(publicPEM(&must(rsa.GenerateKey(rand.Reader, 1024)).PublicKey)); err == nil {
		t.Error("an RSA key of 1024 bits is accepted")
	}
}

func FuzzVerify(f *testing.F) {
	i := issuer.New(f)
	v := &Verifier{Issuer: i.URL, Keys: must(ParseKeys([]byte(i.KeySet())))}
	f.Add(i.Token("ann", nil))
	f.Add("eyJhbGciOiJub25lIn0.bnVsbA.")
	f.Fuzz(func(t *testing.T, text string) {
		IsToken(text)
		if got, err := v.Verify(Login{Token: text}); err == nil && got.Claim("sub") != "ann" {
			t.Errorf("a token for %v is accepted", got.Claim("sub"))
		}
	})
}

func FuzzParseKeys(f *testing.F) {
	f.Add([]byte(issuer.New(f).KeySet()))
	f.Add(publicPEM(make(ed25519.PublicKey, ed25519.PublicKeySize)))
	f.Fuzz(func(t *testing.T, data []byte) {
		if keys, err := ParseKeys(data); err == nil && len(keys) > 0 && !keys[0].IsPublic() {
			t.Errorf("keys %v are accepted", keys)
		}
	})
}
