package access

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

const temporaryLabel = "temporary destinations"

// Changes describes the differences between g and an earlier guard, for the log. It returns one
// text for each kind of change, and nil if there are none.
func (g *Guard) Changes(before *Guard) []string {
	var all []string
	add := func(label string, names []string) {
		if len(names) > 0 {
			slices.Sort(names)
			all = append(all, label+" "+abbreviate(slices.Compact(names)))
		}
	}
	added, removed, users := compare(before.allAccounts(), g.allAccounts(), func(old, now []account) bool {
		return slices.EqualFunc(old, now, func(a, b account) bool { return a.secret == b.secret && slices.Equal(a.id.Groups, b.id.Groups) })
	})
	add("added users", added)
	add("removed users", removed)
	add("changed the password or groups of", users)
	sameTokens := func(a, b *tokens) bool {
		return a.settings == b.settings && a.keepOpen == b.keepOpen && a.verifier.Early == b.verifier.Early && a.verifier.Late == b.verifier.Late &&
			reflect.DeepEqual(a.verifier.Keys, b.verifier.Keys)
	}
	if !slices.EqualFunc(before.tokenModules(), g.tokenModules(), sameTokens) {
		all = append(all, "changed the settings or keys for tokens")
	}
	if !slices.EqualFunc(before.allModules(), g.allModules(), sameModule) {
		all = append(all, "changed the login modules or their settings")
	}
	if (g.Directory != nil || before.Directory != nil) && (g.Directory == nil || !g.Directory.Same(before.Directory)) {
		all = append(all, "changed the LDAP source of the permissions")
	}
	if before.Open() != g.Open() {
		all = append(all, "changed whether a password is required")
	}
	switch had, has := before.Permissions != nil, g.Permissions != nil; {
	case had && !has:
		return append(all, "disabled authorization: every authenticated user may do everything")
	case has && !had:
		all = append(all, "enabled authorization: users may do only what the permissions allow")
	}
	added, removed, entries := compare(before.Permissions.byPattern(), g.Permissions.byPattern(), func(a, b string) bool { return a == b })
	if i := slices.Index(removed, temporaryLabel); i >= 0 {
		all, removed = append(all, "allowed every user to use "+temporaryLabel), slices.Delete(removed, i, i+1)
	}
	add("added permissions for", added)
	add("removed permissions for", removed)
	add("changed permissions for", entries)
	return all
}

// allModules returns the login modules for passwords and for certificates.
func (g *Guard) allModules() Modules {
	switch l := g.Login.(type) {
	case Dual:
		return slices.Concat(l.Plain, l.Secure.Modules)
	case Certified:
		return l.Modules
	}
	return g.passwordModules()
}

// allAccounts returns the accounts of each user. Login.accounts has only the first, although any of them can admit a client.
func (g *Guard) allAccounts() map[string][]account {
	all := map[string][]account{}
	add := func(l Login) {
		for user, a := range l.accounts() {
			all[user] = append(all[user], a)
		}
	}
	modules := g.allModules()
	if len(modules) == 0 {
		add(g.Login)
	}
	for _, m := range modules {
		add(Modules{m})
	}
	return all
}

// sameModule compares the settings of two modules, except their lists of users and their settings for tokens.
func sameModule(a, b Module) bool {
	settings := func(c Checker) any {
		switch c := c.(type) {
		case *Directory:
			d := *c
			d.latest, d.tls, d.timeout = nil, nil, 0
			return d
		case Guest:
			return c
		}
		return reflect.TypeOf(c)
	}
	return a.Flag == b.Flag && reflect.DeepEqual(settings(a.Check), settings(b.Check))
}

// compare returns the keys that were added, removed and changed between two maps.
func compare[T any](before, now map[string]T, same func(a, b T) bool) (added, removed, changed []string) {
	for name, v := range now {
		if old, exists := before[name]; !exists {
			added = append(added, name)
		} else if !same(old, v) {
			changed = append(changed, name)
		}
	}
	for name := range maps.Keys(before) {
		if _, exists := now[name]; !exists {
			removed = append(removed, name)
		}
	}
	return added, removed, changed
}

// abbreviate joins names with commas, and truncates a list that is too long for a log line.
func abbreviate(names []string) string {
	const most = 10
	if rest := len(names) - most; rest > 1 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), rest)
	}
	return strings.Join(names, ", ")
}

// byPattern returns the combined permissions of each destination pattern as comparable text.
func (p *Permissions) byPattern() map[string]string {
	all := map[string]string{}
	if p == nil {
		return all
	}
	add := func(key string, e *Entry) {
		all[key] += fmt.Sprintf("%q %q %q %q\n", e.Read, e.Write, e.Admin, e.Users)
	}
	for i := range p.Entries {
		e := &p.Entries[i]
		add(Destination{e.Kind, e.Pattern}.String(), e)
	}
	if p.Default != nil {
		add("all other destinations", p.Default)
	}
	if p.Temp != nil {
		add(temporaryLabel, p.Temp)
	}
	return all
}
