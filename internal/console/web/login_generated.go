package web

import (
	"fmt"

	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/security/access"
)

// GeneratedUser is the user name of the generated login. A configured user of that name keeps its own password and roles.
const GeneratedUser = "admin"

// ofGenerated is the model.User.Record of the generated login.
const ofGenerated = "generated"

// loginHint ends each refusal of a login.
const loginHint = "To get a login, run this command on a node: quorate password show"

// generatedAdmin is the user of the generated login. It has the roles that ActiveMQ's stock jetty.xml requires.
var generatedAdmin = cachedLogin{
	user:      model.User{Name: GeneratedUser, Role: model.Admin, Client: true, Record: ofGenerated},
	groups:    []string{"admin", "admins", "user", "users"},
	generated: true,
}

// errStockPassword is the cause, for the log, of a refused login whose password is correct.
var errStockPassword = &access.Refusal{Text: errLogin.Error(), By: "the console does not accept the passwords of ActiveMQ's stock files"}

// LockedOut returns a sentence for each user in a file whom the console refuses because of a stock password. realm has
// the console's users and guard the broker's. Either may be nil.
func LockedOut(realm, guard *access.Guard) (all []string) {
	note := func(kind string, id *access.Identity) {
		all = append(all, fmt.Sprintf("The %s user %q cannot log in to the console, because the password is in ActiveMQ's stock files. Change the password. %s", kind, id.User, loginHint))
	}
	for _, id := range realm.StockUsers() {
		note("console", id)
	}
	for _, id := range guard.StockUsers() {
		if hasRole(id) {
			note("broker", id)
		}
	}
	return all
}

// hasRole reports whether a user of the broker has a console role. Without one, the port offers only what the client
// ports offer for the same password.
func hasRole(id *access.Identity) bool { return roleOf(id, groupRoles).Role != model.Nobody }
