package access

import (
	"cmp"
	"slices"
)

// A Flag is a JAAS control flag. It defines how a module's result affects the login and the later
// modules.
type Flag string

// The flags of login.config.
const (
	Required   Flag = "required"   // must accept the user; later modules run in any case
	Requisite  Flag = "requisite"  // must accept the user; a refusal ends the login at once
	Sufficient Flag = "sufficient" // accepts the login at once, unless a required module has refused
	Optional   Flag = "optional"   // adds its groups if it accepts the user
)

// Modules is the chain of login modules in one entry of login.config.
type Modules []Module

// A Module is a login module with its control flag.
type Module struct {
	Flag  Flag
	Check Checker
}

// A Checker is a login module.
type Checker interface {
	check(*Attempt) answer
	// find returns the answer for a user without checking a password.
	find(user string) answer
	// recheck returns the current answer for a user whom the module accepted earlier.
	recheck(user string, before answer) answer
	// name identifies the module within a chain.
	name() string
}

// A verdict is a module's decision about a login.
type verdict int

const (
	refused verdict = iota
	passed
	abstained // the module ignores this login
)

// An answer is a module's verdict with the details of the user.
type answer struct {
	verdict verdict
	user    string // user name according to the module
	groups  []string
	subject string // subject of the client certificate
	token   grant
	secret  secret // the password in a file
}

// Login runs the modules in order, by the rules of JAAS. The identity has the groups of all modules
// that accepted the user.
func (m Modules) Login(a *Attempt) *Identity {
	var answers []answer
	id := m.run(a.User, func(_ int, c Checker) answer {
		answers = append(answers, c.check(a))
		return answers[len(answers)-1]
	})
	if id != nil {
		id.method = loginMethod{chain: m, answers: answers}
	}
	return id
}

// Find returns the identity of a user that the modules know, or of a guest if the chain allows
// guests.
func (m Modules) Find(user string) *Identity {
	id := m.run(user, func(_ int, c Checker) answer { return c.find(user) })
	if id != nil {
		id.method.chain = m
	}
	return id
}

// Again revalidates an identity that logged in without a certificate.
func (m Modules) Again(id *Identity) *Identity {
	if id.method.certified {
		return nil
	}
	return m.recheck(id)
}

// recheck revalidates id with only the modules that accepted the user at login. The other modules
// are skipped, because they may have a different user with the same name and another password.
func (m Modules) recheck(id *Identity) *Identity {
	if !slices.EqualFunc(m, id.method.chain, func(a, b Module) bool { return a.Flag == b.Flag && a.Check.name() == b.Check.name() }) {
		return nil
	}
	answers, proven, changed := id.method.answers, false, false
	now := m.run(id.User, func(i int, c Checker) answer {
		switch {
		case i >= len(answers):
			return answer{}
		case answers[i].verdict != passed:
			return answers[i]
		case userSource(c) != userSource(id.method.chain[i].Check): // LDAP modules on one server have the same name
			changed = true
		}
		again := c.recheck(id.User, answers[i])
		changed = changed || again.verdict == passed && again.secret != answers[i].secret
		proven = proven || again.verdict == passed && classOf(c) != anyoneModule
		if _, is := c.(*Certificates); is && again.user != answers[i].user { // a record has only the names, not the subject
			changed = true
		}
		return again
	})
	if now == nil || changed || id.Proven() && !proven { // a removed user does not continue as a guest
		return nil
	}
	now.method = loginMethod{chain: m, answers: answers}
	return now
}

func (m Modules) open() bool {
	return m.run("", func(_ int, c Checker) answer {
		if _, guest := c.(Guest); guest {
			return answer{verdict: passed}
		}
		return answer{}
	}) != nil
}

func (m Modules) accounts() map[string]account {
	all := map[string]account{}
	for _, module := range m {
		list, ok := module.Check.(interface{ accounts() map[string]account })
		if !ok {
			continue
		}
		for user, a := range list.accounts() {
			if _, known := all[user]; !known {
				all[user] = a
			}
		}
	}
	return all
}

func (m Modules) run(user string, ask func(int, Checker) answer) *Identity {
	id := &Identity{User: user, Named: true}
	in, failed, byToken := false, false, false
	for i, module := range m {
		ans := ask(i, module.Check)
		switch v := ans.verdict; {
		case v == passed:
			in = true
			id.Principal = cmp.Or(id.Principal, ans.user)
			if _, ok := module.Check.(*tokens); ok && !byToken { // the token determines the user, regardless of the name that the client gave
				id.User, id.Principal, byToken = ans.user, ans.user, true
			}
			for _, g := range ans.groups {
				if !slices.Contains(id.Groups, g) {
					id.Groups = append(id.Groups, g)
				}
			}
			if module.Flag == Sufficient && !failed {
				return id
			}
		case v == refused && module.Flag == Requisite:
			return nil
		case v == refused && module.Flag == Required:
			failed = true
		}
	}
	if failed || !in {
		return nil
	}
	return id
}

// Guest implements the GuestLoginModule, which accepts every login.
type Guest struct {
	User        string // principal of all guests, regardless of the name that they give
	Group       string
	NoPasswords bool // credentialsInvalidate: ignore logins that have a password
}

func (g Guest) check(a *Attempt) answer {
	if g.NoPasswords && a.Password != "" {
		return answer{verdict: abstained}
	}
	return g.recheck("", answer{})
}

func (g Guest) find(string) answer {
	if g.NoPasswords {
		return answer{verdict: abstained}
	}
	return g.recheck("", answer{})
}

func (g Guest) recheck(string, answer) answer {
	return answer{verdict: passed, user: g.User, groups: []string{g.Group}}
}

func (g Guest) name() string { return guestModule }

// Files implements the PropertiesLoginModule.
type Files struct {
	file      string // path of the users file
	source    string // see filePair
	passwords map[string]secret
	decoy     decoy
	groupsOf  map[string][]string
}

func (f *Files) check(a *Attempt) answer {
	s, known := f.passwords[a.User]
	if !known || a.User == "" {
		s = unknownUserSecret
	}
	if !f.decoy.verify(s, a) {
		return answer{}
	}
	return f.find(a.User)
}

func (f *Files) find(user string) answer {
	if !f.has(user) || user == "" {
		return answer{}
	}
	return answer{verdict: passed, user: user, groups: f.groupsOf[user], secret: f.passwords[user]}
}

func (f *Files) recheck(user string, _ answer) answer { return f.find(user) }

func (f *Files) name() string { return f.file }

func (f *Files) accounts() map[string]account {
	all := map[string]account{}
	for user, s := range f.passwords {
		all[user] = account{s, &Identity{User: user, Groups: f.groupsOf[user]}}
	}
	return all
}
