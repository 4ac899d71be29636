package access

import (
	"maps"
	"slices"
	"strings"
)

// Users are those of a simpleAuthenticationPlugin, whose file has them with
// their passwords and groups.
type Users struct {
	anonymous *Identity // who gives neither name nor password; nil: nobody
	all       map[string]account
	decoy     decoy
}

type account struct {
	secret secret
	id     *Identity
}

// NewUsers returns an empty list.
func NewUsers() *Users { return &Users{all: map[string]account{}} }

// AllowAnonymous lets everybody in who gives neither name nor password. It belongs to the
// making of the list.
func (u *Users) AllowAnonymous(user, group string) {
	u.anonymous = &Identity{User: user, Groups: []string{group}, Named: true, method: loginMethod{anonymous: true}}
}

// Add adds a user with groups, which stand with commas between. It reports false if
// there was one of that name, whose place is taken. It belongs to the making of the list.
func (u *Users) Add(name, password, groups string) bool {
	_, exists := u.all[name]
	list := Groups(groups)
	s := secretOf(password)
	u.decoy.matchCost(s)
	u.all[name] = account{s, &Identity{User: name, Principal: name, Groups: list, Named: len(list) > 0}}
	return !exists
}

// Login lets a user in, or somebody anonymous.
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

// Again returns the user of the same name, or who somebody anonymous is now.
func (u *Users) Again(id *Identity) *Identity {
	switch {
	case id.method.chain != nil:
		return nil
	case id.method.anonymous:
		return u.anonymous
	}
	return u.all[id.User].id
}

func (u *Users) open() bool { return u.anonymous != nil }

func (u *Users) accounts() map[string]account {
	all := maps.Clone(u.all)
	if u.anonymous != nil {
		all["(anonymous)"] = account{id: u.anonymous}
	}
	return all
}

// Names returns the users, sorted.
func (u *Users) Names() []string {
	var names []string
	for name := range u.all {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

// Find returns a user without a question for the password.
func (u *Users) Find(user string) *Identity {
	if a, ok := u.all[user]; ok {
		return a.id
	}
	if u.anonymous != nil && user == u.anonymous.User {
		return u.anonymous
	}
	return nil
}

// Groups returns the groups of a list with commas between.
func Groups(list string) []string {
	var all []string
	for g := range strings.SplitSeq(list, ",") {
		if g = strings.TrimSpace(g); g != "" && !slices.Contains(all, g) {
			all = append(all, g)
		}
	}
	return all
}
