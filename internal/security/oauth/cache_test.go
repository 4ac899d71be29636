package oauth

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/issuer"
)

// discovering returns a verifier that finds its keys by discovery. A login can trigger at most one
// fetch per hour.
func discovering(i *issuer.Issuer, c *Cache) *Verifier {
	v := &Verifier{Issuer: i.URL, Remote: NewRemote(Source{Issuer: i.URL, Provider: i.URL, Timeout: time.Minute, Refresh: time.Hour, Retry: time.Hour})}
	c.Use([]*Remote{v.Remote})
	return v
}

// refresh runs the periodic fetch as it would some hours from now.
func refresh(v *Verifier, hours time.Duration) {
	s := v.Remote.set.Load()
	s.refresh(time.Now().Add(hours * time.Hour))
	s.fetches.Wait()
}

func TestKeyRotation(t *testing.T) {
	i := issuer.New(t)
	v := discovering(i, NewCache(t.TempDir(), slog.New(slog.DiscardHandler)))
	refresh(v, 0)
	first := i.Token("ann", nil)
	expect(t, "the first key", v, Login{Token: first}, "")
	i.Rotate()
	expect(t, "an expired token causes no fetch", v, Login{Token: i.Token("ann", issuer.Claims{"exp": 1})}, "expired")
	expect(t, "the first key is still cached", v, Login{Token: first}, "")
	var logins sync.WaitGroup
	for range 20 {
		logins.Go(func() { expect(t, "the second key", v, Login{Token: i.Token("ann", nil)}, "") })
	}
	logins.Wait()
	expect(t, "the withdrawn key", v, Login{Token: first}, `no key "key-1"`)
	i.Rotate()
	expect(t, "the third key, within the rate limit", v, Login{Token: i.Token("ann", nil)}, `no key "key-3"`)
	if n := i.Fetches.Load(); n != 2 {
		t.Errorf("the keys were fetched %d times, want 2", n)
	}
	refresh(v, 2)
	expect(t, "the third key, after the periodic fetch", v, Login{Token: i.Token("ann", nil)}, "")
}

// TestIssuerOutage: cached keys outlive failed fetches, a reload and a restart.
func TestIssuerOutage(t *testing.T) {
	i, dir := issuer.New(t), t.TempDir()
	var lines strings.Builder
	log := slog.New(slog.NewTextHandler(&lines, nil))
	cache := NewCache(dir, log)
	v, valid := discovering(i, cache), Login{Token: i.Token("ann", nil)}
	refresh(v, 0)
	i.Down.Store(true)
	refresh(v, 2)
	refresh(v, 4)
	expect(t, "during the outage", v, valid, "")
	if n := strings.Count(lines.String(), "the cached keys stay in use"); n != 1 {
		t.Errorf("the outage is logged %d times, want once:\n%s", n, &lines)
	}
	expect(t, "after a reload", discovering(i, cache), valid, "")
	expect(t, "after a restart", discovering(i, NewCache(dir, log)), valid, "")
	expect(t, "on a new node", discovering(i, NewCache(t.TempDir(), log)), valid, "status 503")
}

// ageKeyFile dates the only key file of a directory back.
func ageKeyFile(t *testing.T, dir string, age time.Duration) {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(dir, "token-keys-*.json"))
	if err != nil || len(names) != 1 {
		t.Fatalf("the key files are %q (%v)", names, err)
	}
	if err := os.Chtimes(names[0], time.Time{}, time.Now().Add(-age)); err != nil {
		t.Fatal(err)
	}
}

func TestKeysExpireDuringAnOutage(t *testing.T) {
	i := issuer.New(t)
	var lines strings.Builder
	v, login := discovering(i, NewCache(t.TempDir(), slog.New(slog.NewTextHandler(&lines, nil)))), Login{Token: i.Token("ann", nil)}
	refresh(v, 0)
	i.Down.Store(true)
	confirmed := &v.Remote.set.Load().mu.confirmed
	*confirmed = confirmed.Add(-24 * time.Hour)
	refresh(v, 2)
	expect(t, "23 hours after the fetch was due", v, login, "")
	*confirmed = confirmed.Add(-2 * time.Hour)
	expect(t, "25 hours after it", v, login, "have expired")
	refresh(v, 4)
	refresh(v, 6)
	if n := strings.Count(lines.String(), "have expired"); n != 1 {
		t.Errorf("the expiry is logged %d times, want once:\n%s", n, &lines)
	}
	i.Down.Store(false)
	refresh(v, 8)
	expect(t, "after the outage", v, login, "")
}

func TestRestartKeepsTheAgeOfTheKeys(t *testing.T) {
	i, dir, log := issuer.New(t), t.TempDir(), slog.New(slog.DiscardHandler)
	login := Login{Token: i.Token("ann", nil)}
	refresh(discovering(i, NewCache(dir, log)), 0)
	i.Down.Store(true)
	for age, want := range map[time.Duration]string{23 * time.Hour: "", 26 * time.Hour: "have expired", -100 * time.Hour: "have expired"} {
		ageKeyFile(t, dir, age)
		expect(t, "at the age of "+age.String(), discovering(i, NewCache(dir, log)), login, want)
	}
	ageKeyFile(t, dir, 26*time.Hour)
	i.Down.Store(false)
	expect(t, "while the issuer answers", discovering(i, NewCache(dir, log)), login, "")
	i.Down.Store(true)
	expect(t, "after a fetch of the same keys", discovering(i, NewCache(dir, log)), login, "")
}

// Release 0.4 did not touch its key file while the keys stayed the same.
func TestUpgradeDuringAnOutage(t *testing.T) {
	i, dir, log := issuer.New(t), t.TempDir(), slog.New(slog.DiscardHandler)
	login, v := Login{Token: i.Token("ann", nil)}, discovering(i, NewCache(dir, log))
	_, fetched, err := v.Remote.source.fetch(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, fileName(&v.Remote.source, nil)), fetched, 0o600); err != nil {
		t.Fatal(err)
	}
	ageKeyFile(t, dir, 90*24*time.Hour)
	i.Down.Store(true)
	expect(t, "after the upgrade", discovering(i, NewCache(dir, log)), login, "")
	ageKeyFile(t, dir, 26*time.Hour)
	expect(t, "a day later", discovering(i, NewCache(dir, log)), login, "have expired")
}

func TestLastKeyIsWithdrawn(t *testing.T) {
	i, dir, log := issuer.New(t), t.TempDir(), slog.New(slog.DiscardHandler)
	v, login := discovering(i, NewCache(dir, log)), Login{Token: i.Token("ann", nil)}
	expect(t, "while it is published", v, login, "")
	i.Empty.Store(true)
	refresh(v, 2)
	expect(t, "after the next fetch", v, login, "no key")
	i.Down.Store(true)
	expect(t, "after a restart during an outage", discovering(i, NewCache(dir, log)), login, "no key")
}

func TestBadResponsesOfAnIssuer(t *testing.T) {
	i := issuer.New(t)
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch name, _, _ := strings.Cut(r.URL.Path[1:], "/"); name {
		case "good":
			fmt.Fprint(w, i.KeySet())
		case "foreign":
			fmt.Fprintf(w, `{"issuer":"other","jwks_uri":"https://%s/good"}`, r.Host)
		case "plain":
			fmt.Fprintf(w, `{"issuer":%q,"jwks_uri":%q}`, i.URL, i.URL+"/keys")
		case "redirect":
			http.Redirect(w, r, i.URL+"/keys", http.StatusFound)
		case "empty":
			fmt.Fprint(w, `{"error":"try later"}`)
		case "large":
			fmt.Fprint(w, strings.Repeat(" ", maxDocument), i.KeySet())
		case "silent":
			<-r.Context().Done()
			panic(http.ErrAbortHandler) // a return would send an empty response, which the client might still read
		}
	}))
	defer s.Close()
	trust := &tls.Config{RootCAs: x509.NewCertPool()}
	trust.RootCAs.AddCert(s.Certificate())
	for want, source := range map[string]Source{
		"":                  {URL: s.URL + "/good"},
		"names the issuer":  {Provider: s.URL + "/foreign"},
		"a URL without TLS": {Provider: s.URL + "/plain"},
		"an https source":   {URL: s.URL + "/redirect"},
		"invalid JWK set":   {URL: s.URL + "/empty"},
		"larger than":       {URL: s.URL + "/large"},
		"deadline exceeded": {URL: s.URL + "/silent", Timeout: 50 * time.Millisecond},
	} {
		if source.Issuer, source.TLS = i.URL, trust; source.Timeout == 0 {
			source.Timeout = time.Minute
		}
		expect(t, source.Location(), &Verifier{Issuer: i.URL, Remote: NewRemote(source)}, Login{Token: i.Token("ann", nil)}, want)
	}
}

func TestShortestIntervalOfAnIssuerApplies(t *testing.T) {
	i, cache := issuer.New(t), NewCache(t.TempDir(), slog.New(slog.DiscardHandler))
	v, login := discovering(i, cache), Login{Token: i.Token("ann", nil)}
	rarely := v.Remote.source
	rarely.Refresh = 100 * time.Hour
	cache.Use([]*Remote{v.Remote, NewRemote(rarely)})
	expect(t, "while the key is published", v, login, "")
	i.Empty.Store(true)
	refresh(v, 2)
	expect(t, "after the shorter interval", v, login, "no key")
}

func TestEachModuleUsesItsOwnCA(t *testing.T) {
	i := issuer.New(t)
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, i.KeySet()) }))
	defer s.Close()
	module := func() *Verifier {
		return &Verifier{Issuer: i.URL, Remote: NewRemote(Source{URL: s.URL, TLS: &tls.Config{RootCAs: x509.NewCertPool()}, Timeout: time.Minute, Refresh: time.Hour, Retry: time.Hour})}
	}
	other, trusting, login := module(), module(), Login{Token: i.Token("ann", nil)}
	trusting.Remote.source.TLS.RootCAs.AddCert(s.Certificate())
	trusting.Remote.source.CA = string(s.Certificate().Raw)
	dir, log := t.TempDir(), slog.New(slog.DiscardHandler)
	cache := NewCache(dir, log)
	cache.Use([]*Remote{other.Remote, trusting.Remote})
	expect(t, "with the server's CA", trusting, login, "")
	expect(t, "without the server's CA", other, login, "certificate")

	s.Close()
	for when, c := range map[string]*Cache{"reload": cache, "restart": NewCache(dir, log)} {
		c.Use([]*Remote{trusting.Remote, other.Remote})
		expect(t, "with the CA, reordered at a "+when, trusting, login, "")
		expect(t, "without the CA, reordered at a "+when, other, login, "no key")
	}
	cache.Use([]*Remote{other.Remote})
	expect(t, "without the CA, as the only module", other, login, "no key")
	cache.Use([]*Remote{other.Remote, trusting.Remote})
	expect(t, "with keys that were not kept current", trusting, login, "no key")
}

func TestModuleWithAnotherCALeavesTheCachedKeys(t *testing.T) {
	i, dir, log := issuer.New(t), t.TempDir(), slog.New(slog.DiscardHandler)
	cache := NewCache(dir, log)
	v, login := discovering(i, cache), Login{Token: i.Token("ann", nil)}
	refresh(v, 0)
	i.Down.Store(true)
	other := &Verifier{Issuer: i.URL, Remote: NewRemote(v.Remote.source)}
	other.Remote.source.CA = "another CA"
	cache.Use([]*Remote{v.Remote, other.Remote})
	expect(t, "beside the added module", v, login, "")
	expect(t, "the added module", other, login, "no key")
	expect(t, "after its removal", discovering(i, cache), login, "")
	expect(t, "after a restart", discovering(i, NewCache(dir, log)), login, "")
}

func TestRemovedIssuerLosesItsKeys(t *testing.T) {
	i, dir, log := issuer.New(t), t.TempDir(), slog.New(slog.DiscardHandler)
	cache, login := NewCache(dir, log), Login{Token: i.Token("ann", nil)}
	refresh(discovering(i, cache), 0)
	i.Down.Store(true)
	stopped, stop := context.WithCancel(t.Context())
	stop()
	cache.Run(stopped)
	cache = NewCache(dir, log)
	expect(t, "after a restart", discovering(i, cache), login, "")
	cache.Use(nil)
	expect(t, "after it was removed and added", discovering(i, cache), login, "no key")
}
