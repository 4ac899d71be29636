// Package issuer is an OpenID Connect provider for tests. It signs with the standard library, so
// that the product's library does not check its own output.
package issuer

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// Audience is the audience of the tokens, unless a test sets another.
const Audience = "broker"

// Claims are the claims or the header of a token.
type Claims = map[string]any

// An Issuer serves a discovery document, and its key set at /keys.
type Issuer struct {
	URL     string
	Down    atomic.Bool  // if true, every request fails with status 503
	Empty   atomic.Bool  // if true, the published key set has no key
	Fetches atomic.Int64 // number of successful requests for the key set

	t  testing.TB
	mu sync.Mutex
	id int
	ec *ecdsa.PrivateKey
}

// New starts an issuer on a loopback port. It stops at the end of the test.
func New(t testing.TB) *Issuer {
	i := &Issuer{t: t}
	i.Rotate()
	s := httptest.NewUnstartedServer(i)
	i.URL = "http://" + s.Listener.Addr().String()
	s.Start()
	t.Cleanup(s.Close)
	return i
}

// ServeHTTP implements http.Handler.
func (i *Issuer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case i.Down.Load():
		w.WriteHeader(http.StatusServiceUnavailable)
	case r.URL.Path == "/.well-known/openid-configuration":
		fmt.Fprintf(w, `{"issuer":%q,"jwks_uri":%q}`, i.URL, i.URL+"/keys")
	case r.URL.Path == "/keys" && i.Empty.Load():
		fmt.Fprint(w, `{"keys":[]}`)
	case r.URL.Path == "/keys":
		i.Fetches.Add(1)
		fmt.Fprint(w, i.KeySet())
	default:
		http.NotFound(w, r)
	}
}

// Rotate replaces the signing key. The old key is no longer published.
func (i *Issuer) Rotate() {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	i.check(err)
	i.mu.Lock()
	defer i.mu.Unlock()
	i.ec, i.id = key, i.id+1
}

func (i *Issuer) key() (*ecdsa.PrivateKey, string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.ec, fmt.Sprint("key-", i.id)
}

// KeySet returns the JWK set with the current key.
func (i *Issuer) KeySet() string {
	key, id := i.key()
	point, err := key.PublicKey.Bytes()
	i.check(err)
	return fmt.Sprintf(`{"keys":[{"kty":"EC","crv":"P-256","use":"sig","kid":%q,"x":%q,"y":%q}]}`, id, Encode(point[1:33]), Encode(point[33:]))
}

// Claims returns the claims of a token for a user that is valid for an hour, with changes. A nil
// value removes a claim.
func (i *Issuer) Claims(user string, changes Claims) Claims {
	c := Claims{"iss": i.URL, "aud": Audience, "sub": user, "exp": time.Now().Add(time.Hour).Unix()}
	maps.Copy(c, changes)
	maps.DeleteFunc(c, func(_ string, v any) bool { return v == nil })
	return c
}

// Token returns a token with the result of Claims, signed with the current key.
func (i *Issuer) Token(user string, changes Claims) string {
	key, id := i.key()
	return i.Sign(Claims{"alg": "ES256", "kid": id}, i.Claims(user, changes), func(input []byte) []byte {
		sum := sha256.Sum256(input)
		r, s, err := ecdsa.Sign(rand.Reader, key, sum[:])
		i.check(err)
		return append(r.FillBytes(make([]byte, 32)), s.FillBytes(make([]byte, 32))...)
	})
}

// Sign returns a token with any header and signature.
func (i *Issuer) Sign(header, claims Claims, sign func(input []byte) []byte) string {
	h, err := json.Marshal(header)
	i.check(err)
	c, err := json.Marshal(claims)
	i.check(err)
	input := Encode(h) + "." + Encode(c)
	return input + "." + Encode(sign([]byte(input)))
}

func (i *Issuer) check(err error) {
	if err != nil {
		i.t.Error(err)
	}
}

// Encode returns data in the base64 encoding of tokens.
func Encode(data []byte) string { return base64.RawURLEncoding.EncodeToString(data) }
