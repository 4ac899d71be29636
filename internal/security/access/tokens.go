package access

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/quorate/quorate/internal/security/oauth"
)

// maxTokenUser bounds the user name in a token, in bytes.
const maxTokenUser = 1024

// tokens is the login module that accepts a JSON Web Token as the password.
type tokens struct {
	verifier       oauth.Verifier
	userClaims     []string            // the first claim that is present holds the user name
	groupClaims    []string            // each of these claims adds groups
	mapping        map[string][]string // maps a value of a group claim to the groups that replace it
	spaceSeparated bool                // groups in a string are separated by spaces instead of commas
	keepOpen       bool                // connections stay open after their token has expired
	settings       string              // hash of the options; a change requires a new login
}

// A grant holds the details of a login by token.
type grant struct {
	expires  time.Time     // zero if the login used no token
	settings string        // tokens.settings at the time of the login
	skew     time.Duration // the tolerance that expires includes
}

func (t *tokens) check(a *Attempt) answer {
	if !oauth.IsToken(a.Password) {
		return answer{}
	}
	verified, err := t.verifier.Verify(oauth.Login{Token: a.Password, Certificate: peerCertificate(a.TLS), Gone: a.Gone})
	var user string
	if err == nil {
		user, err = t.user(verified)
	}
	if err != nil {
		if a.err == nil || !errors.Is(err, oauth.ErrIssuer) { // with several issuers, prefer the error from the token's own issuer
			a.err = err
		}
		return answer{}
	}
	return answer{verdict: passed, user: user, groups: t.groups(verified), token: grant{verified.Expires, t.settings, t.verifier.Late}}
}

func (t *tokens) user(verified *oauth.Token) (string, error) {
	for _, claim := range t.userClaims {
		switch name, _ := verified.Claim(claim).(string); {
		case len(name) > maxTokenUser || strings.ContainsFunc(name, unicode.IsControl) || strings.ContainsRune(name, unicode.ReplacementChar):
			return "", fmt.Errorf("the token's claim %s is not a valid user name: it must have at most %d bytes and no control or invalid characters", claim, maxTokenUser)
		case name != "":
			return name, nil
		}
	}
	return "", fmt.Errorf("the token has no user name in the claim %s", strings.Join(t.userClaims, " or "))
}

func (t *tokens) groups(verified *oauth.Token) []string {
	var groups []string
	for _, claim := range t.groupClaims {
		for _, name := range t.values(claim, verified.Claim(claim)) {
			if mapped, ok := t.mapping[name]; ok {
				groups = append(groups, mapped...)
			} else {
				groups = append(groups, name)
			}
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// values returns the names in a claim, which is a list of strings or one string with separators.
func (t *tokens) values(claim string, value any) (names []string) {
	switch v := value.(type) {
	case string:
		if t.spaceSeparated || claim == "scope" || claim == "scp" { // [RFC 8693 4.2]
			return strings.Fields(v)
		}
		return Groups(v)
	case []any:
		for _, one := range v {
			if name, _ := one.(string); name != "" {
				names = append(names, name)
			}
		}
	}
	return names
}

// find never finds a user, because users are known only from their tokens.
func (t *tokens) find(string) answer { return answer{} }

// recheck keeps the groups from the token, unless the module's options have changed. It does not
// check the token's expiry, because work that a user requested before the expiry may run after it.
// The code that holds the identity enforces the expiry; see Identity.Expiry.
func (t *tokens) recheck(_ string, before answer) answer {
	if before.token.settings != t.settings || before.token.skew > t.verifier.Late {
		return answer{}
	}
	return before
}

func (t *tokens) name() string { return "tokens" }

// Expiry returns when the token of a login expires, and whether the connection must be closed at
// that time. The time is zero for a login without a token. Of several modules, the strictest decides.
func (id *Identity) Expiry() (at time.Time, closes bool) {
	for i, ans := range id.method.answers {
		if t, ok := id.method.chain[i].Check.(*tokens); ok && !ans.token.expires.IsZero() {
			if at.IsZero() || !t.keepOpen && (!closes || ans.token.expires.Before(at)) {
				at, closes = ans.token.expires, !t.keepOpen
			}
		}
	}
	return at, closes
}

// TokenIssuers returns the remote key sources of the guard's token modules. The guard may be nil.
func (g *Guard) TokenIssuers() (all []*oauth.Remote) {
	for _, t := range g.tokenModules() {
		if t.verifier.Remote != nil {
			all = append(all, t.verifier.Remote)
		}
	}
	return all
}

func (g *Guard) tokenModules() (all []*tokens) {
	if g == nil {
		return nil
	}
	for _, m := range g.passwordModules() {
		if t, ok := m.Check.(*tokens); ok {
			all = append(all, t)
		}
	}
	return all
}

// WithoutToken returns the user name that a client gave, or a placeholder if the client sent a
// token in its user name. This keeps tokens out of logs, errors and connection lists, where user
// names appear.
func WithoutToken(user string) string {
	separates := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("-_.", r)
	}
	if slices.ContainsFunc(strings.FieldsFunc(user, separates), oauth.IsToken) {
		return "(token)"
	}
	return user
}
