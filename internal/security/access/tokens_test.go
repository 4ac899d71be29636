package access

import (
	"crypto/tls"
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/testkit/issuer"
)

// tokenRealm builds the modules of an entry of login.config. ISSUER is replaced with the issuer's
// URL.
func tokenRealm(i *issuer.Issuer, modules string) (*Guard, []Remark, error) {
	realms, err := ParseRealms([]byte("a {" + strings.ReplaceAll(modules, "ISSUER", i.URL) + "};"))
	if err != nil {
		return nil, nil, err
	}
	files := map[string]string{"users": "bob=b\n", "groups": "staff=bob,ann\n", "keys.json": i.KeySet()}
	chain, remarks, err := realms[0].Build(Reading{
		Expand:  func(text string) (string, error) { return text, nil },
		Decrypt: func(_, value string) (string, error) { return value, nil },
		Read:    func(path string) ([]byte, error) { return []byte(files[path]), nil },
		Trust:   func(*tls.Config) error { return nil },
	})
	return &Guard{Login: chain}, remarks, err
}

const (
	classicTokens = tokenModule + ` sufficient oauth2.issuer="ISSUER" oauth2.audience="broker" oauth2.jwksUrl="ISSUER/keys" `
	artemisTokens = oidcModule + ` required provider="ISSUER" audience="shop,broker" `
	bobsPassword  = filesModule + ` sufficient ` + usersOption + `="users" ` + groupsOption + `="groups";`
)

func TestTokenLogins(t *testing.T) {
	i := issuer.New(t)
	ann := i.Token("ann", issuer.Claims{
		"groups": []any{"b", "a", 1}, "text": "Domain admins, c", "scope": "read write", "name": "Ann", "bell": "\a",
		"access": issuer.Claims{"shop.example": issuer.Claims{"roles": []string{"clerk"}}}, "https://example.com/roles": []string{"d"},
	})
	for name, c := range map[string]struct{ modules, password, want string }{
		"the defaults":           {classicTokens + ";", ann, `ann ["a" "b"]`},
		"another user claim":     {classicTokens + `oauth2.usernameClaim="name";`, ann, `Ann ["a" "b"]`},
		"no user claim":          {classicTokens + `oauth2.usernameClaim="email";`, ann, "refused"},
		"a control character":    {classicTokens + `oauth2.usernameClaim="bell";`, ann, "refused"},
		"nested claims":          {classicTokens + `groupsClaim="access.shop.example.roles,https://example.com/roles";`, ann, `ann ["clerk" "d"]`},
		"strings":                {classicTokens + `groupsClaim="text,scope";`, ann, `ann ["Domain admins" "c" "read" "write"]`},
		"a mapping":              {classicTokens + `roleMapping="a=x, a=y";`, ann, `ann ["b" "x" "y"]`},
		"a key file":             {tokenModuleJAAS + ` required issuer="ISSUER" audience="*" jwksFile="keys.json";`, ann, `ann ["a" "b"]`},
		"Artemis":                {artemisTokens + `identityPaths="email,name" rolesPaths="scope";`, ann, `Ann ["read" "write"]`},
		"Artemis without roles":  {artemisTokens + ";", ann, `ann []`},
		"a token before a file":  {classicTokens + ";" + bobsPassword, ann, `ann ["a" "b"]`},
		"a token after a file":   {bobsPassword + classicTokens + ";", ann, `ann ["a" "b"]`},
		"a password":             {classicTokens + ";" + bobsPassword, "b", `bob ["staff"]`},
		"a required token":       {artemisTokens + ";" + bobsPassword, "b", "refused"},
		"a token after a guest":  {guestModule + " optional;" + classicTokens + ";", ann, `ann ["guests" "a" "b"]`},
		"the second of two":      {strings.Replace(classicTokens, "ISSUER", "other", 1) + ";" + artemisTokens + ";", ann, `ann []`},
		"a token with no module": {bobsPassword, ann, "refused"},
	} {
		g, _, err := tokenRealm(i, c.modules)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		id, err := g.Enter(Attempt{User: "bob", Password: c.password})
		if err != nil {
			if c.want != "refused" {
				t.Errorf("%s: %v (%s)", name, err, err.(*Refusal).By)
			}
			continue
		}
		// The identity is the same after a reload, and for deferred work.
		for how, id := range map[string]*Identity{"login": id, "reload": g.Login.Again(id), "deferred": g.Resume(id.Record())} {
			if id == nil || fmt.Sprintf("%s %q", id.User, id.Groups) != c.want || id.Principal != id.User || !id.Proven() {
				t.Errorf("%s, %s: got %+v, want %s", name, how, id, c.want)
			}
		}
	}
}

// A connection needs a new login if changed options could affect the validation of its token.
func TestTokenModuleChanges(t *testing.T) {
	i := issuer.New(t)
	g, _, _ := tokenRealm(i, classicTokens+";")
	id, err := g.Enter(Attempt{Password: i.Token("ann", issuer.Claims{"exp": 1 << 32})})
	if err != nil {
		t.Fatal(err)
	}
	for option, want := range map[string]string{
		"": "4294967296 true", "closeOnExpiry=false": "4294967296 false", `cacheKeysSeconds="10"`: "4294967296 true",
		"oauth2.audience=shop": "", "groupsClaim=roles": "", "oauth2.issuer=other": "",
	} {
		got := ""
		if changed, _, err := tokenRealm(i, classicTokens+option+";"); err != nil {
			t.Fatal(err)
		} else if now := changed.Login.Again(id); now != nil {
			at, closes := now.Expiry()
			got = fmt.Sprint(at.Unix(), closes)
		}
		if got != want {
			t.Errorf("with %q: got %q, want %q", option, got, want)
		}
	}
}

func TestShorterClockSkew(t *testing.T) {
	i := issuer.New(t)
	before, _, _ := tokenRealm(i, classicTokens+`maxClockSkew="600";`)
	after, _, _ := tokenRealm(i, classicTokens+";")
	if changes := after.Changes(before); !strings.Contains(fmt.Sprint(changes), "for tokens") {
		t.Errorf("got %q", changes)
	}
	id, err := before.Enter(Attempt{Password: i.Token("ann", nil)})
	if err != nil {
		t.Fatal(err)
	}
	if before.Login.Again(id) == nil || after.Login.Again(id) != nil {
		t.Error("only the shorter tolerance must require a new login")
	}
	if after.Resume(id.Record()) == nil {
		t.Error("deferred work has lost its user")
	}
}

func TestTokenOptions(t *testing.T) {
	i := issuer.New(t)
	for option, want := range map[string]string{
		`oauth2.issuer=""`: "no issuer", `oauth2.audience=""`: "no audience", "allowPlainJWT=true": "allowPlainJWT", `requireOAuth2MTLS=""`: "true or false", "audiance=x": "unknown option audiance",
		"oauth2.networkConnectionGroups=x": "not supported", `maxClockSkew="-1"`: "from 0 to 3600", "closeOnExpiry=never": "true or false",
		`oauth2.jwksUrl="keys.json"`: "cannot be located", `jwksFile="keys.json"`: "both", `oauth2.jwksUrl="" jwksFile="users"`: "no signing key",
		"roleMapping=a": "value=group", "caCertificate=users": "no certificate", "caCertificate=empty": "cached keys may stay", "tlsVersion=SSLv3": "tlsVersion",
		`oauth2.jwksUrl="http://issuer.invalid/keys"`: "without TLS", `audience="*"`: "different values", `audience="broker"`: "<nil>",
		"requireOAuth2MTLS=true oauth2.requireOAuth2MTLS=false": "different values",
	} {
		_, remarks, err := tokenRealm(i, classicTokens+option+";")
		if got := fmt.Sprint(err, remarks); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", option, got, want)
		}
	}
	if n := i.Fetches.Load(); n != 0 {
		t.Errorf("reading the configuration sent %d requests", n)
	}
}

func TestTokenInAUserName(t *testing.T) {
	token := issuer.New(t).Token("ann", nil)
	for name, want := range map[string]string{"Bearer " + token: "(token)", `token="` + token + `"`: "(token)", "ann.b.c@example.com": "ann.b.c@example.com"} {
		if got := WithoutToken(name); got != want {
			t.Errorf("%q is shown as %q, want %q", name, got, want)
		}
	}
}

// The identity has the groups of every module that accepts the token, so the strictest module decides.
func TestExpiryWithSeveralTokenModules(t *testing.T) {
	i := issuer.New(t)
	module := strings.Replace(classicTokens, "sufficient", "optional", 1)
	for _, lax := range []string{"closeOnExpiry=false", `maxClockSkew="3600"`} {
		for _, chain := range []string{module + lax + ";" + module + ";", module + ";" + module + lax + ";"} {
			g, _, _ := tokenRealm(i, chain)
			id, err := g.Enter(Attempt{Password: i.Token("ann", issuer.Claims{"exp": 1 << 32})})
			if err != nil {
				t.Fatal(err)
			}
			if at, closes := id.Expiry(); at.Unix() != 1<<32 || !closes {
				t.Errorf("with %s: got %d, %t", lax, at.Unix(), closes)
			}
		}
	}
}
