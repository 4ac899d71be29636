package access

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/go-ldap/ldap/v3"
)

const (
	mapTimeout      = 30 * time.Second // for all questions about permissions together
	mapPageSize     = 500              // entries in an answer: many directories have a limit
	maxEntries      = 100_000          // of permissions that are read
	mapPollInterval = 10 * time.Second // between two looks where ActiveMQ has the directory tell it of changes
)

// DirectorySettings are the attributes of a cachedLDAPAuthorizationMap, under their names there.
type DirectorySettings struct {
	ConnectionURL, ConnectionUsername, ConnectionPassword, ConnectionProtocol string

	QueueSearchBase, TopicSearchBase, TempSearchBase string

	PermissionGroupMemberAttribute string

	AdminPermissionGroupSearchFilter, ReadPermissionGroupSearchFilter, WritePermissionGroupSearchFilter string

	LegacyGroupMapping                                                       bool
	GroupObjectClass, UserObjectClass, GroupNameAttribute, UserNameAttribute string

	RefreshInterval time.Duration // below 0: soon after each change
	RefreshDisabled bool          // they are read once
}

// A DirectoryMap has the permissions that a directory holds. Below the base of queues, or topics, there is
// an entry for each destination or pattern, and below that one for each right, whose members have it:
//
//	cn=read,cn=orders.$,ou=Queue,ou=Destination,ou=ActiveMQ,dc=example,dc=com
//
// "$" stands for ">", which directories do not like in names. Rights to temporary destinations stand
// below their base itself.
type DirectoryMap struct {
	server
	settings DirectorySettings
	bases    []mapBase
	timeout  time.Duration
}

// A mapBase is where the permissions for a kind of destination are.
type mapBase struct {
	kind Kind // TempQueue stands for both
	dn   string
	size int // parts of dn
}

// NewDirectoryMap returns the permissions that the settings lead to. Nothing is asked yet.
func NewDirectoryMap(s DirectorySettings, trust func(*tls.Config) error) (*DirectoryMap, error) {
	at, err := newServer(s.ConnectionURL, s.ConnectionProtocol)
	if err != nil {
		return nil, err
	}
	if err := trust(at.tls); err != nil {
		return nil, err
	}
	at.user, at.password = s.ConnectionUsername, s.ConnectionPassword
	if at.user == "" || at.password == "" {
		return nil, errors.New("ActiveMQ asks no directory without connectionUsername and connectionPassword: want both")
	}
	for _, filter := range []*string{&s.AdminPermissionGroupSearchFilter, &s.ReadPermissionGroupSearchFilter, &s.WritePermissionGroupSearchFilter} {
		*filter = parenthesize(*filter)
	}
	m := &DirectoryMap{server: at, settings: s, timeout: mapTimeout}
	for _, b := range []struct {
		name, dn string
		kind     Kind
	}{{"queueSearchBase", s.QueueSearchBase, Queue}, {"topicSearchBase", s.TopicSearchBase, Topic}, {"tempSearchBase", s.TempSearchBase, TempQueue}} {
		dn, err := ldap.ParseDN(b.dn)
		if err != nil {
			return nil, fmt.Errorf("%s %q is no name in a directory: %w", b.name, b.dn, err)
		}
		m.bases = append(m.bases, mapBase{b.kind, b.dn, len(dn.RDNs)})
	}
	for name, filter := range map[string]string{
		"adminPermissionGroupSearchFilter": s.AdminPermissionGroupSearchFilter, "readPermissionGroupSearchFilter": s.ReadPermissionGroupSearchFilter,
		"writePermissionGroupSearchFilter": s.WritePermissionGroupSearchFilter,
	} {
		if _, err := ldap.CompileFilter(filter); err != nil {
			return nil, fmt.Errorf("%s %q: %w", name, filter, err)
		}
	}
	return m, nil
}

// Every returns how long permissions hold before they are read again, 0 if they are read once.
func (m *DirectoryMap) Every() time.Duration {
	switch s := &m.settings; {
	case s.RefreshDisabled:
		return 0
	case s.RefreshInterval < 0:
		return mapPollInterval
	default:
		return max(s.RefreshInterval, time.Second)
	}
}

// Same reports whether two maps ask the same directory for the same.
func (m *DirectoryMap) Same(o *DirectoryMap) bool { return o != nil && m.settings == o.settings }

// Read asks the directory for all permissions. Entries that say nothing are left out, and told. After
// an error nothing is known.
func (m *DirectoryMap) Read(ctx context.Context) (*Permissions, []string, error) {
	ctx, cancel := context.WithTimeout(ctx, m.timeout)
	defer cancel()
	c, err := m.connect(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("directory %s: %w", m.name(), err)
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	r := mapReader{DirectoryMap: m, c: c, found: map[Destination]*Entry{}, members: map[string]principal{}}
	for _, b := range m.bases {
		for _, right := range []Right{Read, Write, Create} {
			if err := r.search(b, right); err != nil {
				return nil, nil, fmt.Errorf("directory %s: %w", m.name(), err)
			}
		}
	}
	if !r.baseFound { // it is new, perhaps, and will have them soon
		return nil, nil, fmt.Errorf("directory %s: it has none of the entries %q, %q and %q, where permissions stand", m.name(), m.bases[0].dn, m.bases[1].dn, m.bases[2].dn)
	}
	return r.permissions(), r.skipped, nil
}

// A mapReader reads the permissions once.
type mapReader struct {
	*DirectoryMap
	c         *ldap.Conn
	found     map[Destination]*Entry
	temp      *Entry
	members   map[string]principal // by name in the directory
	skipped   []string             // what was left out, and why
	baseFound bool                 // one of the bases is
}

// A principal is a group or a user that has a right.
type principal struct {
	name string // empty: neither, or both
	user bool
}

func (r *mapReader) permissions() *Permissions {
	p := &Permissions{Temp: r.temp}
	for _, e := range r.found {
		p.Entries = append(p.Entries, *e)
	}
	slices.SortFunc(p.Entries, func(a, b Entry) int {
		return strings.Compare(string(a.Kind)+a.Pattern, string(b.Kind)+b.Pattern)
	})
	return p
}

// search takes up who has a right to the destinations below a base. A base that is not there has
// none, as in ActiveMQ: temporary destinations are everybody's then.
func (r *mapReader) search(b mapBase, right Right) error {
	s := &r.settings
	filter := [...]string{Read: s.ReadPermissionGroupSearchFilter, Write: s.WritePermissionGroupSearchFilter, Create: s.AdminPermissionGroupSearchFilter}[right]
	found, err := r.c.SearchWithPaging(ldap.NewSearchRequest(b.dn, ldap.ScopeWholeSubtree, ldap.NeverDerefAliases, maxEntries, 0, false, filter, []string{s.PermissionGroupMemberAttribute}, nil), mapPageSize)
	if ldap.IsErrorWithCode(err, ldap.LDAPResultNoSuchObject) {
		r.skipped = append(r.skipped, fmt.Sprintf("there is no entry %q", b.dn))
		return nil
	}
	if err != nil {
		return fmt.Errorf("search %s below %q: %w", filter, b.dn, err)
	}
	r.baseFound = true
	for _, e := range found.Entries {
		if err := r.addEntry(b, right, e); err != nil {
			return err
		}
	}
	return nil
}

// take gives a right to the members of an entry.
func (r *mapReader) addEntry(b mapBase, right Right, e *ldap.Entry) error {
	to, why := r.entry(b, e.DN)
	if to == nil {
		r.skipped = append(r.skipped, fmt.Sprintf("%q: %s", e.DN, why))
		return nil
	}
	var groups, users []string
	for _, dn := range e.GetEqualFoldAttributeValues(r.settings.PermissionGroupMemberAttribute) {
		p, err := r.member(dn)
		switch {
		case err != nil:
			return err
		case p.name == "":
			r.skipped = append(r.skipped, fmt.Sprintf("%q: its member %q is not known as a group or a user", e.DN, dn))
		case p.user:
			users = append(users, p.name)
		default:
			groups = append(groups, p.name)
		}
	}
	to.set(right, groups, users)
	return nil
}

// entry returns the entry for the destination that a name in the directory is for, else why there is none.
func (r *mapReader) entry(b mapBase, name string) (*Entry, string) {
	dn, err := ldap.ParseDN(name)
	if err != nil {
		return nil, err.Error()
	}
	if b.kind == TempQueue {
		if len(dn.RDNs) != b.size+1 {
			return nil, "it has to stand directly below " + b.dn
		}
		if r.temp == nil {
			r.temp = &Entry{At: b.dn}
		}
		return r.temp, ""
	}
	if len(dn.RDNs) != b.size+2 {
		return nil, "it has to stand below an entry for a destination, which stands directly below " + b.dn
	}
	d := Destination{b.kind, strings.ReplaceAll(dn.RDNs[1].Attributes[0].Value, "$", ">")}
	if r.found[d] == nil {
		r.found[d] = &Entry{Kind: d.Kind, Pattern: d.Name, At: strings.TrimPrefix(name[strings.Index(name, ",")+1:], " ")}
	}
	return r.found[d], ""
}

// member returns whom a name in the directory means. The older way takes that from the name alone.
func (r *mapReader) member(dn string) (principal, error) {
	if r.settings.LegacyGroupMapping {
		return principal{name: strings.NewReplacer("cn=", "", "CN=", "").Replace(dn)}, nil
	}
	if p, known := r.members[dn]; known {
		return p, nil
	}
	s := &r.settings
	found, err := r.c.Search(ldap.NewSearchRequest(dn, ldap.ScopeBaseObject, ldap.NeverDerefAliases, 0, 0, false, "(objectClass=*)", []string{"objectClass", s.GroupNameAttribute, s.UserNameAttribute}, nil))
	if err != nil && !ldap.IsErrorAnyOf(err, ldap.LDAPResultNoSuchObject, ldap.LDAPResultInvalidDNSyntax) {
		return principal{}, fmt.Errorf("look at %q: %w", dn, err)
	}
	var p principal
	if err == nil && len(found.Entries) == 1 {
		e := found.Entries[0]
		is := func(class string) bool {
			return slices.ContainsFunc(e.GetEqualFoldAttributeValues("objectClass"), func(c string) bool { return strings.EqualFold(c, class) })
		}
		switch group, user := is(s.GroupObjectClass), is(s.UserObjectClass); {
		case group && !user:
			p = principal{name: e.GetEqualFoldAttributeValue(s.GroupNameAttribute)}
		case user && !group:
			p = principal{e.GetEqualFoldAttributeValue(s.UserNameAttribute), true}
		}
	}
	r.members[dn] = p
	return p, nil
}
