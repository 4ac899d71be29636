// Package access authenticates users and authorizes their operations, as configured by ActiveMQ's
// files. It does not depend on connections or messages.
//
// A [Guard] holds the complete settings of one configuration. It is immutable: when a file changes,
// a new Guard replaces it. Its parts correspond to the configuration: [Users] to the
// simpleAuthenticationPlugin, [Modules] to an entry of login.config, and [Permissions] to the
// authorizationMap.
package access

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
)

// A Guard authenticates each login and authorizes each operation on a destination.
type Guard struct {
	Login       Login        // authenticates users
	Permissions *Permissions // nil allows every authenticated user everything

	Directory *DirectoryMap // LDAP source of Permissions; nil if they come from the configuration
}

// AskingDirectory returns a guard whose permissions come from an LDAP server. The guard denies all
// operations. Call [Guard.Renewed] to load the permissions.
func AskingDirectory(l Login, d *DirectoryMap) *Guard {
	return &Guard{Login: l, Permissions: &Permissions{Temp: &Entry{}}, Directory: d}
}

// Renewed returns a copy of the guard with the current permissions from its LDAP server. It also
// returns a description of each LDAP entry that was skipped.
func (g *Guard) Renewed(ctx context.Context) (*Guard, []string, error) {
	p, skipped, err := g.Directory.Read(ctx)
	loaded := g.Permissions != nil && !g.Pending()
	if loaded && errors.Is(err, errNoBase) { // the bases were deleted, which withdraws their permissions
		p, skipped, err = &Permissions{fromLDAP: true}, []string{err.Error()}, nil
	}
	if err != nil {
		return nil, nil, err
	}
	if loaded && g.Permissions.Temp != nil && p.Temp == nil {
		p.Temp = &Entry{} // deleting the last entry must not admit all users
		skipped = append(skipped, "tempSearchBase has no entries, so every user may use temporary destinations after a restart: add an entry to restrict them")
	}
	return &Guard{Login: g.Login, Permissions: p, Directory: g.Directory}, skipped, nil
}

// A Login authenticates users. It is safe for concurrent use.
type Login interface {
	// Login returns the identity for valid credentials, or nil. A login takes the same time for an
	// unknown user as for a wrong password.
	Login(*Attempt) *Identity

	// Find returns the identity that a user would have after a successful login, without checking a
	// password. It returns nil if no such user can log in.
	Find(user string) *Identity

	// Again revalidates an identity that was authenticated under the previous configuration.
	// It returns the user's current identity, or nil if a new login is required, as after a change
	// of the password in a file.
	Again(*Identity) *Identity

	// open reports whether a login without a password is possible.
	open() bool

	// accounts returns the users that are listed in files, by name.
	accounts() map[string]account
}

// An Attempt is one login attempt. An empty name or password means that the client gave none.
type Attempt struct {
	User, Password string
	TLS            *tls.ConnectionState // with verified certificates; nil if the connection has no TLS
	Remote         string               // client address; empty if unknown
	Suspect        bool                 // logins from this address have failed recently, so password hashing is throttled
	Gone           <-chan struct{}      // closed when the client stops waiting; may be nil

	certificate *x509.Certificate // for certificate modules
	err         error             // why a module could not authenticate the user, for the log
	clientError string            // error text for the client; empty selects the standard text
}

// An Identity is an authenticated user. It is immutable.
type Identity struct {
	User   string
	Groups []string

	// Principal is the user name that the login module assigned, regardless of the name that the
	// client gave. All guests have the same principal. Principal is empty for an anonymous user.
	Principal string

	// Named is false for a user of a simpleAuthenticationPlugin who is in no group. As in ActiveMQ,
	// the group "*" does not match such a user.
	Named bool

	method loginMethod // how the user logged in
}

// A loginMethod records how a user was authenticated, for Login.Again.
type loginMethod struct {
	anonymous bool     // the client gave neither a name nor a password
	certified bool     // authenticated by a client certificate
	chain     Modules  // nil for a simpleAuthenticationPlugin
	answers   []answer // the answers of the modules in chain that were consulted
	secret    secret   // the password in a simpleAuthenticationPlugin
	removed   string   // the record of a user who can no longer log in
}

// Proven reports whether the user was authenticated with a credential, such as a password, a token
// or a certificate. It is false for anonymous users and for guests, who may give any name.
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

// Is reports whether both identities have the same user name and both were authenticated with a
// credential.
func (id *Identity) Is(o *Identity) bool { return id.User == o.User && id.Proven() && o.Proven() }

// A Refusal is an authentication or authorization error. Text is the message for the client, in
// ActiveMQ's wording.
type Refusal struct {
	Text string
	By   string // the cause or the deciding configuration lines; for the log only
}

// Error returns the message for the client.
func (r *Refusal) Error() string { return r.Text }

// Open reports whether a login without a password is possible.
func (g *Guard) Open() bool { return g.Login.open() }

// Enter authenticates a login attempt. On failure it returns a *Refusal that does not reveal
// whether the user exists.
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

// Check returns a *Refusal if id lacks the permission for a destination. For a wildcard
// subscription, the caller must also check each matching destination.
func (g *Guard) Check(id *Identity, right Right, d Destination) error {
	if g.Permissions == nil {
		return nil
	}
	return refusal(g.Permissions.Ask(id, right, d), id, right, d)
}

// CheckAll is like Check, but for a wildcard name: it requires the permission on every destination
// that the name can match. It is for operations that do not check each matching destination.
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
