package access

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"github.com/quorate/quorate/internal/limits"
	"github.com/quorate/quorate/internal/wildcard"
)

// A Right is what an operation needs.
type Right uint8

// The rights. ActiveMQ calls the right to create and to delete admin; they differ in
// what a client is told.
const (
	Read Right = iota
	Write
	Create
	Delete
)

// String returns the attribute of the file that gives the right.
func (r Right) String() string { return [...]string{"read", "write", "admin", "admin"}[r] }

func (r Right) verb() string {
	return [...]string{"read from", "write to", "create", "remove"}[r]
}

// A Kind is one of ActiveMQ's kinds of destination.
type Kind string

// The kinds.
const (
	Queue     Kind = "queue"
	Topic     Kind = "topic"
	TempQueue Kind = "temp-queue"
	TempTopic Kind = "temp-topic"
)

// A Destination is what a right is for. The name has wildcards where somebody
// subscribes to several.
type Destination struct {
	Kind Kind
	Name string
}

// String returns the destination as ActiveMQ writes it.
func (d Destination) String() string { return string(d.Kind) + "://" + d.Name }

func (d Destination) temporary() bool { return d.Kind == TempQueue || d.Kind == TempTopic }

// An Entry is an authorizationEntry: which groups have the rights to the
// destinations that its pattern matches. "*" is every group.
type Entry struct {
	Kind               Kind
	Pattern            string // "." separates, "*" is one element, ">" at the end any rest
	Read, Write, Admin []string
	Users              struct{ Read, Write, Admin []string } // who have a right by their name, which only a directory can say
	At                 string                                // where it was written
}

// lists returns the groups and the users that have a right.
func (e *Entry) lists(r Right) (groups, users *[]string) {
	switch r {
	case Read:
		return &e.Read, &e.Users.Read
	case Write:
		return &e.Write, &e.Users.Write
	}
	return &e.Admin, &e.Users.Admin
}

// give has nobody but these groups and users have a right.
func (e *Entry) set(r Right, groups, users []string) {
	g, u := e.lists(r)
	*g, *u = groups, users
}

// allows reports whether somebody has a right.
func (e *Entry) allows(id *Identity, r Right) bool {
	groups, users := e.lists(r)
	return id.in(*groups) || id.method.chain != nil && id.Principal != "" && slices.Contains(*users, id.Principal)
}

// Permissions are an authorizationMap. All entries that match a destination hold
// together: each of them adds to the groups, and none takes away. A destination that
// no entry matches is nobody's.
type Permissions struct {
	Entries []Entry
	Default *Entry // holds for every queue and topic, beside the others
	Temp    *Entry // for temporary destinations; nil: they are everybody's

	cache struct {
		sync.RWMutex
		of    map[Destination][]*Entry
		bytes int
	}
}

// cacheOverhead is the size of an entry of the cache without its name and its list, in bytes.
const cacheOverhead = 100

// An Answer says whether somebody has a right, and why.
type Answer struct {
	Allowed bool
	By      string // where the entry was written that allows it, or those that do not, with commas between; empty: there is none
}

// Ask answers whether somebody has a right to a destination. To subscribe to several
// with wildcards takes an entry that covers them, and the right to each.
func (p *Permissions) Ask(id *Identity, right Right, d Destination) Answer {
	if d.temporary() && p.Temp == nil {
		return Answer{Allowed: true}
	}
	all := p.matching(d)
	for _, e := range all {
		if e.allows(id, right) {
			return Answer{true, e.At}
		}
	}
	var at []string
	for _, e := range all {
		at = append(at, e.At)
	}
	return Answer{By: strings.Join(at, ", ")}
}

// in reports whether somebody is in one of the groups.
func (id *Identity) in(groups []string) bool {
	return slices.ContainsFunc(groups, func(g string) bool {
		return g == "*" && id.Named || slices.Contains(id.Groups, g)
	})
}

// matching returns the entries that hold for a destination, the most specific first.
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
	for i := range p.Entries {
		if e := &p.Entries[i]; e.Kind == d.Kind && wildcard.PermissionApplies(strings.Split(e.Pattern, "."), name) {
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
	if size > limits.PermissionCache/100 {
		return all
	}
	if p.cache.of == nil || p.cache.bytes+size > limits.PermissionCache {
		p.cache.of, p.cache.bytes = map[Destination][]*Entry{}, 0
	}
	p.cache.bytes += size
	d.Name = strings.Clone(d.Name) // it may be part of a much longer string
	p.cache.of[d] = all
	return all
}

// literal counts the elements of a pattern that are no wildcards.
func literal(pattern string) (n int) {
	for e := range strings.SplitSeq(pattern, ".") {
		if e != "*" && e != ">" {
			n++
		}
	}
	return n
}

// AskAll answers whether somebody has a right to all that a name with wildcards matches,
// for operations that do not ask again for each. One entry has to cover the name.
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
