package web

import (
	"errors"
	"strings"
	"unicode"

	"github.com/quorate/quorate/internal/security/access"
)

// defaultLogins are ActiveMQ's default users. Each user's password equals the user name.
var defaultLogins = []string{"admin", "user"}

const setPasswordHint = "Set a password in conf/jetty-realm.properties (ActiveMQ 5) or conf/users.properties (ActiveMQ 6), " +
	"or add a user of the group admins to a simpleAuthenticationPlugin; `quorate password hash` prints a hash for it. " +
	"In a container, set ACTIVEMQ_WEB_USER and ACTIVEMQ_WEB_PASSWORD"

// errDefaultLogin refuses a default login from another machine. It is returned whether or not the
// password is valid, so it reveals nothing about the configured users.
var errDefaultLogin = errors.New("the default passwords of admin and user are accepted only in direct requests from the broker's own machine. " + setPasswordHint)

// isDefaultLogin reports whether a login may be one of the default logins. The user name is
// compared loosely, because an LDAP server ignores case and surrounding spaces, and maps some
// Unicode characters to ASCII letters or drops them.
func isDefaultLogin(name, password string) bool {
	unusual := strings.ContainsFunc(name, func(r rune) bool { return r > unicode.MaxASCII || unicode.IsControl(r) })
	for _, login := range defaultLogins {
		if password == login && (unusual || strings.EqualFold(strings.TrimSpace(name), login)) {
			return true
		}
	}
	return false
}

// DefaultLoginWarning returns a startup warning if a default login is valid, and "" otherwise.
// realm holds the console's users and guard holds the broker's users. Either may be nil.
func DefaultLoginWarning(realm, guard *access.Guard) string {
	var valid []string
	for _, login := range defaultLogins {
		if realm.HasPassword(login, login) || guard.HasPassword(login, login) || realm == nil && guard == nil && login == "admin" {
			valid = append(valid, login)
		}
	}
	if valid == nil {
		return ""
	}
	return defaultLoginWarning(strings.Join(valid, " and "))
}

func defaultLoginWarning(users string) string {
	return "The console accepts the default password of " + users + " from this machine. " +
		"A proxy or tunnel on this machine can pass that login on for any remote client. " + setPasswordHint
}
