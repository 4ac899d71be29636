package access

import (
	"maps"
	"slices"
)

// AllowsEverywhere reports whether id has the permissions on all queues and all topics.
func (g *Guard) AllowsEverywhere(id *Identity, rights ...Right) bool {
	for _, right := range rights {
		if g.CheckAll(id, right, Destination{Queue, ">"}) != nil || g.CheckAll(id, right, Destination{Topic, ">"}) != nil {
			return false
		}
	}
	return true
}

// ProvenUser returns the user name in the result of [Identity.Record], or "" for a guest.
func ProvenUser(text string) string {
	if r := parseRecord(text); !r.Guest {
		return r.User
	}
	return ""
}

// Users returns the users who are listed in files, sorted by name. If an LDAP server or a token issuer supplies further
// users, it adds a user "group NAME" for each of groups.
func (g *Guard) Users(groups ...string) (all []*Identity) {
	accounts := g.Login.accounts()
	for _, name := range slices.Sorted(maps.Keys(accounts)) {
		all = append(all, accounts[name].loggedIn())
	}
	if slices.ContainsFunc(g.passwordModules(), func(m Module) bool { return classOf(m.Check) == externalModule }) {
		for _, group := range groups {
			all = append(all, &Identity{User: "group " + group, Groups: []string{group}, Named: true})
		}
	}
	return all
}

// Groups returns the groups that the entries name, sorted.
func (p *Permissions) Groups() (all []string) {
	entries := p.Entries
	if p.Default != nil {
		entries = append(slices.Clip(entries), *p.Default)
	}
	for i := range entries {
		all = slices.Concat(all, entries[i].Read, entries[i].Write, entries[i].Admin)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// SharesUsersWith reports whether a login module of g may have the same users as one of other.
func (g *Guard) SharesUsersWith(other *Guard) bool {
	return slices.ContainsFunc(other.passwordModules(), func(m Module) bool { return g.hasUsersOf(m.Check) })
}

func (g *Guard) hasUsersOf(c Checker) bool {
	return classOf(c) != anyoneModule && slices.ContainsFunc(g.passwordModules(), func(m Module) bool { return shareUsers(m.Check, c) })
}
