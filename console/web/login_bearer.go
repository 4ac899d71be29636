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

// grantOf returns a value that identifies the credentials of a request: a digest for a token, ""
// for the password of a broker user, and "realm" for a console user. A request may reuse a broker
// connection only if the value matches, because two tokens of one user may grant different groups.
func grantOf(s *model.Session) string {
	if !s.User.OfBroker { // a console user's connection skips permission checks, so a broker user with the same name must not reuse it
		return "realm"
	}
	if !oauth.IsToken(s.User.Password) {
		return ""
	}
	d := digestOf(s.User.Name, s.User.Password, "")
	return string(d[:])
}
