// Package access decides who may come in, and what they may do: the logins and
// permissions that ActiveMQ's files configure. It knows neither connections nor
// messages.
//
// A [Guard] is what a configuration says as a whole. It does not change: where a
// file has changed, another Guard takes its place. Its parts are those of the
// files: [Users] for the simpleAuthenticationPlugin, [Modules] for an entry of
// login.config, [Permissions] for the authorizationMap.
package access

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
)

// A Guard is asked at each login, and before each operation on a destination.
type Guard struct {
	Login       Login        // how users prove who they are
	Permissions *Permissions // nil: whoever has logged in may do everything

	Directory *DirectoryMap // where the permissions come from; nil: the configuration has them
}

// AskingDirectory returns a guard whose permissions a directory has. Until it was asked (see
// [Guard.Renewed]) nobody may do anything.
func AskingDirectory(l Login, d *DirectoryMap) *Guard {
	return &Guard{Login: l, Permissions: &Permissions{Temp: &Entry{}}, Directory: d}
}

// Renewed returns the guard with the permissions that its directory has now, and what was left out
// of them.
func (g *Guard) Renewed(ctx context.Context) (*Guard, []string, error) {
	p, skipped, err := g.Directory.Read(ctx)
	if err != nil {
		return nil, nil, err
	}
	return &Guard{Login: g.Login, Permissions: p, Directory: g.Directory}, skipped, nil
}

// A Login decides who somebody is. It may be asked by several goroutines.
type Login interface {
	// Login returns who the user with that password is, or nil. It takes the same
	// time for an unknown user and a wrong password.
	Login(*Attempt) *Identity

	// Find returns who a user is after a login with the right password, for those who ask
	// what a user may do; nil if nobody of that name gets in.
	Find(user string) *Identity

	// Again returns who somebody is whom the Login before this one has let in, without a
	// question for the password; nil if it takes another login to know that.
	Again(*Identity) *Identity

	// open reports whether somebody gets in without a password.
	open() bool

	// accounts returns the users that are known by name.
	accounts() map[string]account
}

// An Attempt is a login. An empty name or password is one that was not given.
type Attempt struct {
	User, Password string
	TLS            *tls.ConnectionState // of the connection, with verified certificates; nil: it has none
	Remote         string               // address of the client; empty: it is not known
	Suspect        bool                 // others from there have failed: it waits where that takes time
	Gone           <-chan struct{}      // closed when nobody waits for the answer any more; nil: never

	certificate *x509.Certificate // for modules that ask for one
	err         error             // why a module could not tell
	clientError string            // to the client, if it is refused; empty: what everybody is told
}

// An Identity is who somebody has proved to be. It does not change.
type Identity struct {
	User   string
	Groups []string

	// Principal is whom the login knows somebody as, whatever name was given: all guests have
	// the same. It is empty for somebody anonymous.
	Principal string

	// Named is false for a user of whom nothing is known but the name, because no
	// group has it: "*" does not mean such a user, as in ActiveMQ.
	Named bool

	method loginMethod // in which somebody has come in
}

// A way is how somebody was let in, for Login.Again.
type loginMethod struct {
	anonymous bool     // neither name nor password were given
	certified bool     // by a certificate
	chain     Modules  // nil: a simpleAuthenticationPlugin
	answers   []answer // by the modules of the chain, as far as they were asked
}

// Proven reports whether somebody has given a password that only the user of that name knows.
// Guests may have any name.
func (id *Identity) Proven() bool {
	if id.method.chain == nil {
		return !id.method.anonymous
	}
	for i, ans := range id.method.answers {
		if _, guest := id.method.chain[i].Check.(Guest); ans.verdict == passed && !guest {
			return true
		}
	}
	return false
}

// Is reports whether two logins were those of the same user, proven.
func (id *Identity) Is(o *Identity) bool { return id.User == o.User && id.Proven() && o.Proven() }

// A Refusal is an answer to a client, in the words of ActiveMQ.
type Refusal struct {
	Text string
	By   string // the lines that decided, for the log and not for the client
}

// Error returns what the client is told.
func (r *Refusal) Error() string { return r.Text }

// Open reports whether somebody gets in without a password.
func (g *Guard) Open() bool { return g.Login.open() }

// Enter returns who somebody is, or a *Refusal that does not tell whether there
// is such a user.
func (g *Guard) Enter(a Attempt) (*Identity, error) {
	id := g.Login.Login(&a)
	if id == nil {
		no := &Refusal{Text: cmp.Or(a.clientError, fmt.Sprintf("User name [%s] or password is invalid.", cmp.Or(a.User, "null")))}
		if a.err != nil {
			no.By = a.err.Error()
		}
		return nil, no
	}
	return id, nil
}

// Check returns a *Refusal if somebody has not got a right to a destination. Who subscribes
// with wildcards is to be asked for each destination as well.
func (g *Guard) Check(id *Identity, right Right, d Destination) error {
	if g.Permissions == nil {
		return nil
	}
	return refusal(g.Permissions.Ask(id, right, d), id, right, d)
}

// CheckAll is Check for a name with wildcards whose destinations are not asked for.
func (g *Guard) CheckAll(id *Identity, right Right, d Destination) error {
	if g.Permissions == nil {
		return nil
	}
	return refusal(g.Permissions.AskAll(id, right, d), id, right, d)
}

func refusal(a Answer, id *Identity, right Right, d Destination) error {
	if a.Allowed {
		return nil
	}
	return &Refusal{Text: fmt.Sprintf("User %s is not authorized to %s: %s", id.User, right.verb(), d), By: a.By}
}
