package web

import (
	"net/http"
	"strings"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/console/model"
	"github.com/quorate/quorate/internal/oauth"
)

// credentials returns the login of a request. A bearer token is a password without a user name.
func credentials(r *http.Request) (name, password string, given bool) {
	if text, ok := bearer(r); ok {
		return "", text, true
	}
	name, password, given = r.BasicAuth()
	return access.WithoutToken(name), password, given
}

// bearer returns the token in the Authorization header [RFC 6750 2.1]. A token in the URL is not
// accepted, because URLs are logged.
func bearer(r *http.Request) (text string, given bool) {
	scheme, text, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	text = strings.TrimSpace(text)
	return text, text != "" && strings.EqualFold(scheme, "Bearer")
}

// grantOf returns a value that identifies the credentials of a request: a digest for a token, and otherwise the
// user's record. A request may reuse a broker connection only if the value matches, because two tokens or
// LDAP logins of one user may grant different groups.
func grantOf(s *model.Session) string {
	if !oauth.IsToken(s.User.Password) {
		return s.User.Record
	}
	d := digestOf(s.User.Name, s.User.Password, "")
	return string(d[:])
}
