package access

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Changes tells what is different in a Guard from the one before it, for the log: a text for
// each kind of change, none if both say the same.
func (g *Guard) Changes(before *Guard) []string {
	var all []string
	add := func(label string, names []string) {
		if len(names) > 0 {
			slices.Sort(names)
			all = append(all, label+" "+abbreviate(slices.Compact(names)))
		}
	}
	added, removed, users := compare(before.Login.accounts(), g.Login.accounts(), func(a, b account) bool {
		return a.secret == b.secret && slices.Equal(a.id.Groups, b.id.Groups)
	})
	add("new users", added)
	add("users that are gone", removed)
	add("users with another password or other groups", users)
	switch had, has := before.Permissions != nil, g.Permissions != nil; {
	case had && !has:
		return append(all, "there are no permissions any more: whoever logs in may do everything")
	case has && !had:
		all = append(all, "there are permissions now: nobody may do more than they say")
	}
	added, removed, entries := compare(before.Permissions.byPattern(), g.Permissions.byPattern(), func(a, b string) bool { return a == b })
	add("new permissions for", added)
	add("no permissions any more for", removed)
	add("other permissions for", entries)
	return all
}

// compare returns the names of what only one of two maps has, and of what is not the same.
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

// few joins names, but for those that are too many for a line.
func abbreviate(names []string) string {
	const most = 10
	if rest := len(names) - most; rest > 1 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), rest)
	}
	return strings.Join(names, ", ")
}

// byPattern returns what all entries for the same destinations say together.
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
		add("all others", p.Default)
	}
	if p.Temp != nil {
		add("temporary destinations", p.Temp)
	}
	return all
}
