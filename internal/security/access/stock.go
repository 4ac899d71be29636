package access

import (
	"maps"
	"slices"
)

// stockPasswords are the passwords in ActiveMQ's conf directory: in jetty-realm.properties, users.properties,
// credentials.properties, credentials-enc.properties and jmx.password. A placeholder can give them to any user.
var stockPasswords = []string{"admin", "user", "manager", "password", "activemq"}

// IsStock reports whether one of ActiveMQ's stock files has the password.
func IsStock(password string) bool { return slices.Contains(stockPasswords, password) }

// AddChosen is Add for a password that an operator has certainly chosen, even if it equals a stock password.
func (u *Users) AddChosen(name, password, groups string) {
	u.Add(name, password, groups)
	a := u.all[name]
	a.secret.chosen = true
	u.all[name] = a
}

// isChosen reports whether the secret cannot come from a stock file. None of those has a bcrypt hash.
func (s secret) isChosen() bool { return s.chosen || s.hash != "" }

// UsesStock reports whether a successful login has used a stock password that no operator has chosen. That
// includes such a password on an LDAP server.
func (g *Guard) UsesStock(a Attempt) bool {
	if !IsStock(a.Password) {
		return false
	}
	s := g.Login.accounts()[a.User].secret
	return !s.isChosen() || !s.matches(&a)
}

// StockUsers returns the users in files whose logins UsesStock reports, in the order of their names. g may be nil.
func (g *Guard) StockUsers() (all []*Identity) {
	if g == nil || g.Login == nil {
		return nil
	}
	accounts := g.Login.accounts()
	for _, user := range slices.Sorted(maps.Keys(accounts)) {
		a := accounts[user]
		has := func(password string) bool { return a.secret.matches(&Attempt{User: user, Password: password}) }
		if !a.secret.isChosen() && slices.ContainsFunc(stockPasswords, has) {
			all = append(all, a.id)
		}
	}
	return all
}
