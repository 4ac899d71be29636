package access

import (
	"maps"
	"slices"
)

// QueueEntries returns the entries that apply to queues. The default entry has the pattern ">". p may be nil.
func (p *Permissions) QueueEntries() (all []Entry) {
	if p == nil {
		return nil
	}
	for _, e := range p.Entries {
		if e.Kind == Queue {
			all = append(all, e)
		}
	}
	if p.Default != nil {
		all = append(all, *p.Default)
		all[len(all)-1].Pattern = ">"
	}
	return all
}

// Holders returns the users who have a permission on a destination, as HoldersOf does.
func (g *Guard) Holders(right Right, d Destination) []*Identity {
	if g.Permissions == nil {
		return nil
	}
	return g.HoldersOf(right, g.Permissions.matching(d)...)
}

// HoldersOf returns the users to whom any of the entries grants a permission. The users of LDAP servers and token
// issuers cannot be listed. A group without a listed member is therefore represented by a user "group NAME", who is in no other group.
func (g *Guard) HoldersOf(right Right, entries ...*Entry) []*Identity {
	found, accounts := map[string]*Identity{}, g.Login.accounts()
	for _, e := range entries {
		groups, users := e.lists(right)
		for _, group := range *groups {
			listed := false
			for name, a := range accounts {
				if id := a.loggedIn(); id.in([]string{group}) {
					found[name], listed = id, true
				}
			}
			if name := "group " + group; !listed {
				found[name] = &Identity{User: name, Groups: []string{group}, Named: true}
			}
		}
		for _, name := range *users {
			id := account{id: &Identity{User: name}}.loggedIn()
			if a, listed := accounts[name]; listed {
				id.Groups = a.id.Groups
			}
			found[name] = id
		}
	}
	var all []*Identity
	for _, name := range slices.Sorted(maps.Keys(found)) {
		all = append(all, found[name])
	}
	return all
}

// loggedIn returns the identity of an account after a login. The accounts of a JAAS module have only a name and groups.
func (a account) loggedIn() *Identity {
	if a.id.Principal != "" || a.id.method.anonymous {
		return a.id
	}
	return &Identity{User: a.id.User, Principal: a.id.User, Groups: a.id.Groups, Named: true, method: loginMethod{chain: Modules{}}}
}
