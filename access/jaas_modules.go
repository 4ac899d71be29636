package access

import (
	"cmp"
	"slices"
)

// A Flag says what a module's answer means for the others behind it.
type Flag string

// The flags of login.config.
const (
	Required   Flag = "required"   // has to let the user in; the others are asked all the same
	Requisite  Flag = "requisite"  // has to let the user in, else no other is asked
	Sufficient Flag = "sufficient" // is enough, unless one that is required has refused
	Optional   Flag = "optional"   // adds its groups if it lets the user in
)

// Modules are the chain of an entry in login.config.
type Modules []Module

// A Module is one of a chain.
type Module struct {
	Flag  Flag
	Check Checker
}

// A Checker is a login module.
type Checker interface {
	check(*Attempt) answer
	// find returns what a user of that name gets without a question for the password.
	find(user string) answer
	// again returns what a user gets now to whom the module has given an answer before.
	recheck(user string, before answer) answer
	// name tells modules of a chain apart.
	name() string
}

// A verdict is what a module says of a login.
type verdict int

const (
	refused verdict = iota
	passed
	abstained // it has nothing to say
)

// An answer is a verdict, and what goes with it.
type answer struct {
	verdict verdict
	user    string // whom the module knows somebody as
	groups  []string
	subject string // of the certificate that somebody has shown
	token   grant
}

// Login asks the modules in their order, by the rules of JAAS. Who is let in has the
// groups of all that did.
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

// Find returns who a user of a name is that the modules know, or a guest.
func (m Modules) Find(user string) *Identity {
	id := m.run(user, func(_ int, c Checker) answer { return c.find(user) })
	if id != nil {
		id.method.chain = m
	}
	return id
}

// Again returns who somebody is now who came in by a password.
func (m Modules) Again(id *Identity) *Identity {
	if id.method.certified {
		return nil
	}
	return m.recheck(id)
}

// again asks only the modules that have let somebody in: another one may know a user of the
// same name, who has another password.
func (m Modules) recheck(id *Identity) *Identity {
	if !slices.EqualFunc(m, id.method.chain, func(a, b Module) bool { return a.Flag == b.Flag && a.Check.name() == b.Check.name() }) {
		return nil
	}
	answers := id.method.answers
	now := m.run(id.User, func(i int, c Checker) answer {
		switch {
		case i >= len(answers):
			return answer{}
		case answers[i].verdict != passed:
			return answers[i]
		}
		return c.recheck(id.User, answers[i])
	})
	if now != nil {
		now.method = loginMethod{chain: m, answers: answers}
	}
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
			if _, ok := module.Check.(*tokens); ok && !byToken { // the token names the user, whatever the client says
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

// Guest is the GuestLoginModule: it lets everybody in.
type Guest struct {
	User        string // whom everybody is known as, whatever name they give
	Group       string
	NoPasswords bool // credentialsInvalidate: it has nothing to say of somebody who gives a password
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

// Files is the PropertiesLoginModule.
type Files struct {
	file      string // of the users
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
	return answer{verdict: passed, user: user, groups: f.groupsOf[user]}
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
