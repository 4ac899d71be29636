package web

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/security/oauth"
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

// grantOf returns the record of the identity that a request has at the broker, and the time at which its token
// closes a connection (zero: never). A request may reuse a broker connection only if the record matches, because two
// tokens or LDAP logins of one user may grant different groups.
func (g *gateway) grantOf(r *http.Request, u *model.User) (record string, expires time.Time, err error) {
	if !u.OfBroker || !oauth.IsToken(u.Password) {
		return u.Record, time.Time{}, nil
	}
	// The console's realm may have accepted the token, with another audience or other groups.
	id, err := g.guard().Enter(access.Attempt{User: u.Name, Password: u.Password, Remote: u.Source, Gone: r.Context().Done()})
	if err != nil {
		return "", time.Time{}, fmt.Errorf("%w: %w", model.ErrForbidden, err)
	}
	if at, closes := id.Expiry(); closes {
		expires = at
	}
	return id.Record(), expires, nil
}
