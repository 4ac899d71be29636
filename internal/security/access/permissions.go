package access

import (
	"cmp"
	"iter"
	"slices"
	"strings"
	"sync"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// A Right is the permission that an operation requires.
type Right uint8

// The permissions. ActiveMQ's admin permission covers both Create and Delete. They differ only in
// the error message.
const (
	Read Right = iota
	Write
	Create
	Delete
)

// String returns the attribute of authorizationEntry that grants the permission.
func (r Right) String() string { return [...]string{"read", "write", "admin", "admin"}[r] }

func (r Right) verb() string {
	return [...]string{"read from", "write to", "create", "remove"}[r]
}

// A Kind is a destination type.
type Kind string

// The destination types.
const (
	Queue     Kind = "queue"
	Topic     Kind = "topic"
	TempQueue Kind = "temp-queue"
	TempTopic Kind = "temp-topic"
)

// A Destination is the object of a permission check. For a wildcard subscription, the name contains
// wildcards.
type Destination struct {
	Kind Kind
	Name string
}

// String returns the destination in ActiveMQ's notation.
func (d Destination) String() string { return string(d.Kind) + "://" + d.Name }

func (d Destination) temporary() bool { return d.Kind == TempQueue || d.Kind == TempTopic }

// An Entry is an authorizationEntry. It grants groups permissions on the destinations that match
// its pattern. The group "*" matches every group.
type Entry struct {
	Kind               Kind
	Pattern            string // "." separates elements, "*" matches one, a final ">" matches the rest
	Read, Write, Admin []string
	Users              struct{ Read, Write, Admin []string } // permissions of individual users; LDAP only
	At                 string                                // location in the configuration
}

// lists returns the groups and the users that have a permission.
func (e *Entry) lists(r Right) (groups, users *[]string) {
	switch r {
	case Read:
		return &e.Read, &e.Users.Read
	case Write:
		return &e.Write, &e.Users.Write
	}
	return &e.Admin, &e.Users.Admin
}

// set replaces the groups and users that have a permission.
func (e *Entry) set(r Right, groups, users []string) {
	g, u := e.lists(r)
	*g, *u = groups, users
}

// allows reports whether the entry grants id a permission.
func (e *Entry) allows(id *Identity, r Right) bool {
	groups, users := e.lists(r)
	return id.in(*groups) || id.method.chain != nil && id.Principal != "" && slices.Contains(*users, id.Principal)
}

// Permissions is an authorizationMap. All entries that match a destination apply. Each entry adds
// permissions, and none removes any. A destination that matches no entry is denied to all users.
type Permissions struct {
	Entries []Entry
	Default *Entry // applies to every queue and topic, in addition to Entries
	Temp    *Entry // for temporary destinations; nil allows all users

	fromLDAP bool // the permissions come from a successful LDAP query, even if it found no entries

	indexed sync.Once
	index   *wildcard.Index[*Entry] // see candidates

	cache struct {
		sync.RWMutex
		of    map[Destination][]*Entry
		bytes int
	}
}

// cacheOverhead is the size in bytes of one entry of the permission cache, excluding its
// destination name and its list of matching entries.
const cacheOverhead = 100

// An Answer is the result of a permission check.
type Answer struct {
	Allowed bool
	By      string // configuration line of the entry that grants the permission; if denied, the comma-separated lines of all matching entries
}

// Ask checks whether id has a permission on a destination. A wildcard subscription needs an entry
// that applies to the wildcard name itself. The caller must also check the permission on each
// matching destination.
func (p *Permissions) Ask(id *Identity, right Right, d Destination) Answer {
	if d.temporary() && p.Temp == nil {
		return Answer{Allowed: true}
	}
	all := p.matching(d)
	for _, e := range all {
		if e.allows(id, right) && !e.withholds(id, right, d) {
			return Answer{true, e.At}
		}
	}
	var at []string
	for _, e := range all {
		at = append(at, e.At)
	}
	return Answer{By: strings.Join(at, ", ")}
}

// in reports whether the user is in one of the groups.
func (id *Identity) in(groups []string) bool {
	return slices.ContainsFunc(groups, func(g string) bool {
		return g == "*" && id.Named || slices.Contains(id.Groups, g)
	})
}

// candidates returns the entries that may overlap a name or pattern, in their order. Entries must not change after the first call.
func (p *Permissions) candidates(name string) iter.Seq[*Entry] {
	p.indexed.Do(func() { p.index = wildcard.IndexRules(p.Entries, func(e *Entry) string { return e.Pattern }) })
	return wildcard.Candidates(p.Entries, p.index, name)
}

// matching returns the entries that apply to a destination, most specific first.
func (p *Permissions) matching(d Destination) []*Entry {
	if d.temporary() {
		return []*Entry{p.Temp}
	}
	p.cache.RLock()
	all, known := p.cache.of[d]
	p.cache.RUnlock()
	if known {
		return all
	}
	name := strings.Split(d.Name, ".")
	for e := range p.candidates(d.Name) {
		if e.Kind == d.Kind && wildcard.PermissionApplies(strings.Split(e.Pattern, "."), name) {
			all = append(all, e)
		}
	}
	slices.SortStableFunc(all, func(a, b *Entry) int { return -cmp.Compare(literal(a.Pattern), literal(b.Pattern)) })
	if p.Default != nil {
		all = append(all, p.Default)
	}
	p.cache.Lock()
	defer p.cache.Unlock()
	size := cacheOverhead + len(d.Name) + 8*cap(all)
	if size > int(limits.PermissionMemory.Base)/100 {
		return all
	}
	if p.cache.of == nil || p.cache.bytes+size > int(limits.PermissionMemory.Base) {
		p.cache.of, p.cache.bytes = map[Destination][]*Entry{}, 0
	}
	p.cache.bytes += size
	d.Name = strings.Clone(d.Name) // do not retain a longer string that the name is part of
	p.cache.of[d] = all
	return all
}

// literal counts the elements of a pattern that are not wildcards.
func literal(pattern string) (n int) {
	for e := range strings.SplitSeq(pattern, ".") {
		if e != "*" && e != ">" {
			n++
		}
	}
	return n
}

// AskAll checks whether id has a permission on every destination that a wildcard name can match. It
// is for operations that do not check each destination. A single entry must cover the whole name.
func (p *Permissions) AskAll(id *Identity, right Right, d Destination) Answer {
	a := p.Ask(id, right, d)
	if !a.Allowed || d.temporary() {
		return a
	}
	name := strings.Split(d.Name, ".")
	for _, e := range p.matching(d) {
		if e.allows(id, right) && (e == p.Default || wildcard.PermissionCovers(strings.Split(e.Pattern, "."), name)) {
			return Answer{true, e.At}
		}
	}
	return Answer{By: a.By}
}

// Granted returns the patterns of the entries that give id a permission on some match of the wildcard name d.
func (p *Permissions) Granted(id *Identity, right Right, d Destination) (patterns []string) {
	for e := range p.candidates(d.Name) {
		if e.Kind == d.Kind && e.allows(id, right) && wildcard.Overlap(e.Pattern, d.Name) {
			patterns = append(patterns, wildcard.Extent(e.Pattern))
		}
	}
	return patterns
}
