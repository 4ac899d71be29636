package access

import (
	"maps"
	"slices"
	"strings"
)

// Users is the Login of a simpleAuthenticationPlugin, which lists users with their passwords and
// groups.
type Users struct {
	anonymous *Identity // for logins without name and password; nil if they are refused
	all       map[string]account
	decoy     decoy
}

type account struct {
	secret secret
	id     *Identity
}

// NewUsers returns an empty list.
func NewUsers() *Users { return &Users{all: map[string]account{}} }

// AllowAnonymous accepts logins without a name and password as the given user and group. It must be
// called before the list is in use.
func (u *Users) AllowAnonymous(user, group string) {
	u.anonymous = &Identity{User: user, Groups: []string{group}, Named: true, method: loginMethod{anonymous: true}}
}

// Add adds a user with a comma-separated list of groups. If the name exists, Add replaces that user
// and returns false. It must be called before the list is in use.
func (u *Users) Add(name, password, groups string) bool {
	_, exists := u.all[name]
	list := Groups(groups)
	s := secretOf(password)
	u.decoy.matchCost(s)
	u.all[name] = account{s, &Identity{User: name, Principal: name, Groups: list, Named: len(list) > 0, method: loginMethod{secret: s}}}
	return !exists
}

// Remove removes a user, if the name exists. It must be called before the list is in use.
func (u *Users) Remove(name string) { delete(u.all, name) }

// Login authenticates a listed user or an anonymous user.
func (u *Users) Login(a *Attempt) *Identity {
	if u.anonymous != nil && a.User == "" && a.Password == "" {
		return u.anonymous
	}
	acct, known := u.all[a.User]
	if !known {
		acct.secret = unknownUserSecret
	}
	if !u.decoy.verify(acct.secret, a) {
		return nil
	}
	return acct.id
}

// Again returns the current identity of the same user name and password, or the current anonymous identity.
func (u *Users) Again(id *Identity) *Identity {
	switch {
	case id.method.chain != nil:
		return nil
	case id.method.anonymous:
		return u.anonymous
	}
	if now := u.all[id.User].id; now != nil && now.method.secret == id.method.secret {
		return now
	}
	return nil
}

func (u *Users) open() bool { return u.anonymous != nil }

func (u *Users) accounts() map[string]account {
	all := maps.Clone(u.all)
	if u.anonymous != nil {
		all["(anonymous)"] = account{id: u.anonymous}
	}
	return all
}

// Names returns the user names in sorted order.
func (u *Users) Names() []string {
	var names []string
	for name := range u.all {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

// Find returns the identity of a user without checking a password.
func (u *Users) Find(user string) *Identity {
	if a, ok := u.all[user]; ok {
		return a.id
	}
	if u.anonymous != nil && user == u.anonymous.User {
		return u.anonymous
	}
	return nil
}

// Groups splits a comma-separated list. It trims spaces and omits empty and duplicate names.
func Groups(list string) []string {
	var all []string
	for g := range strings.SplitSeq(list, ",") {
		if g = strings.TrimSpace(g); g != "" && !slices.Contains(all, g) {
			all = append(all, g)
		}
	}
	return all
}
