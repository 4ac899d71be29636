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

// grantOf identifies the token of a request, and is empty for a password of the broker. Two tokens of one user may
// have different groups, so a request must not use a connection that another token opened.
func grantOf(s *model.Session) string {
	if !s.User.OfBroker { // a broker user may have the same name, and must not get this connection, which skips permission checks
		return "realm"
	}
	if !oauth.IsToken(s.User.Password) {
		return ""
	}
	d := digestOf(s.User.Name, s.User.Password, "")
	return string(d[:])
}
