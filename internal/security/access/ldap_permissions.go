package access

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/go-ldap/ldap/v3"
)

const (
	mapTimeout      = 2 * time.Minute // for all requests of one Read
	mapPatience     = 4 * time.Second
	mapPollInterval = 10 * time.Second // polling interval, used where ActiveMQ relies on change notifications from the server
)

// DirectorySettings holds the attributes of a cachedLDAPAuthorizationMap. The fields have the names
// of the attributes.
type DirectorySettings struct {
	ConnectionURL, ConnectionUsername, ConnectionPassword, ConnectionProtocol string

	QueueSearchBase, TopicSearchBase, TempSearchBase string

	PermissionGroupMemberAttribute string

	AdminPermissionGroupSearchFilter, ReadPermissionGroupSearchFilter, WritePermissionGroupSearchFilter string

	LegacyGroupMapping                                                       bool
	GroupObjectClass, UserObjectClass, GroupNameAttribute, UserNameAttribute string

	Authentication string // only checked, because every bind is a simple one
	AnyHost        bool   // see Reading.AnyLDAPHost

	RefreshInterval time.Duration // a negative value polls every mapPollInterval, in place of ActiveMQ's change notifications
	RefreshDisabled bool          // read the permissions only once
}

// A DirectoryMap reads permissions from an LDAP server. The search base for queues or topics has
// one entry for each destination or pattern. Below each destination entry is one entry for each
// permission, whose members have that permission:
//
//	cn=read,cn=orders.$,ou=Queue,ou=Destination,ou=ActiveMQ,dc=example,dc=com
//
// "$" stands for the wildcard ">", which is a special character in LDAP names. The permission
// entries for temporary destinations are directly below their search base.
type DirectoryMap struct {
	server
	settings DirectorySettings
	bases    []mapBase
}

// A mapBase is the search base for one kind of destination.
type mapBase struct {
	kind Kind // TempQueue also covers temporary topics
	dn   string
	size int // number of components in dn
}

// NewDirectoryMap validates the settings and returns a DirectoryMap. It does not contact the
// server.
func NewDirectoryMap(s DirectorySettings, trust func(*tls.Config) error) (*DirectoryMap, error) {
	at, err := newServer(s.ConnectionURL, s.ConnectionProtocol)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(at.checkMechanism(s.Authentication), at.trust(trust)); err != nil {
		return nil, err
	}
	at.anyHost, at.timeout, at.patience = s.AnyHost, mapTimeout, mapPatience
	at.user, at.password = s.ConnectionUsername, s.ConnectionPassword
	if at.user == "" || at.password == "" {
		return nil, errors.New("connectionUsername and connectionPassword are both required, as in ActiveMQ")
	}
	for _, filter := range []*string{&s.AdminPermissionGroupSearchFilter, &s.ReadPermissionGroupSearchFilter, &s.WritePermissionGroupSearchFilter} {
		*filter = strictFilter(*filter)
	}
	m := &DirectoryMap{server: at, settings: s}
	for _, b := range []struct {
		name, dn string
		kind     Kind
	}{{"queueSearchBase", s.QueueSearchBase, Queue}, {"topicSearchBase", s.TopicSearchBase, Topic}, {"tempSearchBase", s.TempSearchBase, TempQueue}} {
		dn, err := parseDN(b.dn)
		if err != nil {
			return nil, fmt.Errorf("%s %q is not a valid distinguished name: %w", b.name, b.dn, err)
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

// Every returns the refresh interval of the permissions, or 0 if they are read only once.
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

// Same reports whether two maps have identical settings.
func (m *DirectoryMap) Same(o *DirectoryMap) bool { return o != nil && m.settings == o.settings }

// Read reads all permissions from the LDAP server. It skips invalid entries and returns a
// description of each. If the server withholds entries, the result has a part of the permissions, and a description of
// the cause. On an error, Read returns no partial result.
func (m *DirectoryMap) Read(ctx context.Context) (*Permissions, []string, error) {
	var r mapReader
	err := m.ask(ctx, func(c *ldapConn) error {
		r = mapReader{DirectoryMap: m, c: c, found: map[Destination]*Entry{}, members: map[string]principal{}}
		return r.read()
	})
	if err != nil {
		return nil, nil, err
	}
	return r.permissions(), r.skipped, nil
}

var errNoBase = errors.New("none of the search bases exists")

// A mapReader holds the state of one DirectoryMap.Read.
type mapReader struct {
	*DirectoryMap
	c         *ldapConn
	found     map[Destination]*Entry
	temp      *Entry
	members   map[string]principal // by distinguished name
	skipped   []string             // skipped entries, with the reasons
	baseFound bool                 // at least one search base exists
}

// A principal is a group or a user that has a permission.
type principal struct {
	name string // empty if the entry is neither a group nor a user, or is both
	user bool
}

func (r *mapReader) read() error {
	for _, b := range r.bases {
		for _, right := range []Right{Read, Write, Create} {
			if err := r.search(b, right); err != nil {
				return err
			}
		}
	}
	if !r.baseFound { // the server may not be populated yet, so return an error, which causes a retry
		return fmt.Errorf("%w: %q, %q and %q", errNoBase, r.bases[0].dn, r.bases[1].dn, r.bases[2].dn)
	}
	return nil
}

func (r *mapReader) permissions() *Permissions {
	p := &Permissions{Temp: r.temp, fromLDAP: true}
	for _, e := range r.found {
		p.Entries = append(p.Entries, *e)
	}
	slices.SortFunc(p.Entries, func(a, b Entry) int {
		return strings.Compare(string(a.Kind)+a.Pattern, string(b.Kind)+b.Pattern)
	})
	return p
}

// search reads which groups and users have one permission, for all destinations below a search
// base. As in ActiveMQ, a search base that does not exist counts as empty. An empty base for
// temporary destinations allows all users.
func (r *mapReader) search(b mapBase, right Right) error {
	s := &r.settings
	filter := [...]string{Read: s.ReadPermissionGroupSearchFilter, Write: s.WritePermissionGroupSearchFilter, Create: s.AdminPermissionGroupSearchFilter}[right]
	found, err := r.c.search(b.dn, ldap.ScopeWholeSubtree, filter, s.PermissionGroupMemberAttribute)
	if ldap.IsErrorWithCode(err, ldap.LDAPResultNoSuchObject) {
		r.skipped = append(r.skipped, fmt.Sprintf("the search base %q does not exist", b.dn))
		return nil
	}
	if errors.Is(err, errCut) {
		r.incomplete(b, fmt.Sprintf("search %s below %q: %v", filter, b.dn, err))
		found.Entries, err = r.withSiblings(found.Entries, filter)
	}
	if err == nil {
		err = r.resolveMembers(found.Entries)
	}
	if err != nil {
		return fmt.Errorf("search %s below %q: %w", filter, b.dn, err)
	}
	if len(found.Referrals) > 0 {
		r.incomplete(b, fmt.Sprintf("search %s below %q: referrals are not followed: %s", filter, b.dn, strings.Join(found.Referrals, " ")))
	}
	r.baseFound = true
	for _, e := range found.Entries {
		r.addEntry(b, right, e)
	}
	return nil
}

// incomplete records that entries below a search base may be missing.
func (r *mapReader) incomplete(b mapBase, cause string) {
	r.skipped = append(r.skipped, "permissions may be missing: "+cause)
	if b.kind == TempQueue && r.temp == nil { // a base without entries would allow all users
		r.temp = &Entry{At: b.dn}
	}
}

// withSiblings completes a cut result with the matching entries that have the same parents. As in ActiveMQ, the last entry for
// a destination replaces the others, so a part of them could grant more than all of them.
func (r *mapReader) withSiblings(cut []*ldap.Entry, filter string) ([]*ldap.Entry, error) {
	parents := map[string]bool{}
	for _, e := range cut {
		parents[parentDN(e.DN)] = true
	}
	families, err := askAll(slices.Sorted(maps.Keys(parents)), func(dn string) ([]*ldap.Entry, error) {
		found, err := r.c.search(dn, ldap.ScopeSingleLevel, filter, r.settings.PermissionGroupMemberAttribute)
		if err != nil {
			return nil, unlessUnreadable(err)
		}
		return found.Entries, nil
	})
	return slices.Concat(families...), err
}

// firstComponent matches the first component of a distinguished name, with its comma.
var firstComponent = regexp.MustCompile(`^(\\.|[^,\\])*, ?`)

func parentDN(name string) string { return firstComponent.ReplaceAllString(name, "") }

// addEntry grants a permission to the members of an LDAP entry.
func (r *mapReader) addEntry(b mapBase, right Right, e *ldap.Entry) {
	to, why := r.entry(b, e.DN)
	if to == nil {
		r.skipped = append(r.skipped, fmt.Sprintf("%q: %s", e.DN, why))
		return
	}
	var groups, users []string
	for _, dn := range e.GetEqualFoldAttributeValues(r.settings.PermissionGroupMemberAttribute) {
		switch p := r.members[dn]; {
		case p.name == "":
			r.skipped = append(r.skipped, fmt.Sprintf("%q: member %q is not a known group or user", e.DN, dn))
		case p.user:
			users = append(users, p.name)
		default:
			groups = append(groups, p.name)
		}
	}
	to.set(right, groups, users)
}

// escapeOrSpecial matches an escape sequence, or a character that RFC 4514 permits only in one.
var escapeOrSpecial = regexp.MustCompile(`\\.|["<>]`)

// parseDN parses a distinguished name. It accepts unescaped quotes and angle brackets, as some servers do.
func parseDN(name string) (*ldap.DN, error) {
	return ldap.ParseDN(escapeOrSpecial.ReplaceAllStringFunc(name, func(found string) string { return `\` + strings.TrimPrefix(found, `\`) }))
}

// entry returns the Entry for the destination that a distinguished name refers to. If the name is
// misplaced or invalid, entry returns nil and the reason.
func (r *mapReader) entry(b mapBase, name string) (*Entry, string) {
	dn, err := parseDN(name)
	if err != nil {
		return nil, err.Error()
	}
	if b.kind == TempQueue {
		if len(dn.RDNs) != b.size+1 {
			return nil, "the entry must be directly below " + b.dn
		}
		if r.temp == nil {
			r.temp = &Entry{At: b.dn}
		}
		return r.temp, ""
	}
	if len(dn.RDNs) != b.size+2 {
		return nil, "the entry must be below a destination entry that is directly below " + b.dn
	}
	d := Destination{b.kind, strings.ReplaceAll(dn.RDNs[1].Attributes[0].Value, "$", ">")}
	if r.found[d] == nil {
		r.found[d] = &Entry{Kind: d.Kind, Pattern: d.Name, At: parentDN(name)}
	}
	return r.found[d], ""
}

// unreadableEntry lists the results that concern one entry and outlast a retry. Such a member gets no permission,
// because a failed query would keep all revoked permissions in effect.
var unreadableEntry = []uint16{ldap.LDAPResultNoSuchObject, ldap.LDAPResultInvalidDNSyntax, ldap.LDAPResultReferral, ldap.LDAPResultNamingViolation,
	ldap.LDAPResultInsufficientAccessRights, ldap.LDAPResultAliasProblem, ldap.LDAPResultAliasDereferencingProblem}

// unlessUnreadable returns nil for an error that concerns one entry.
func unlessUnreadable(err error) error {
	if errors.Is(err, errCut) || ldap.IsErrorAnyOf(err, unreadableEntry...) {
		return nil
	}
	return err
}

// resolveMembers adds the members of entries to r.members.
func (r *mapReader) resolveMembers(entries []*ldap.Entry) error {
	var unknown []string
	for _, e := range entries {
		for _, dn := range e.GetEqualFoldAttributeValues(r.settings.PermissionGroupMemberAttribute) {
			if _, known := r.members[dn]; !known {
				r.members[dn], unknown = principal{}, append(unknown, dn)
			}
		}
	}
	found, err := askAll(unknown, r.member)
	for i, p := range found {
		r.members[unknown[i]] = p
	}
	return err
}

// member resolves a distinguished name to a group or a user. With legacyGroupMapping, it derives a
// group from the name without a query.
func (r *mapReader) member(dn string) (principal, error) {
	if r.settings.LegacyGroupMapping {
		return principal{name: strings.NewReplacer("cn=", "", "CN=", "").Replace(dn)}, nil
	}
	s := &r.settings
	found, err := r.c.search(dn, ldap.ScopeBaseObject, anyEntry, "objectClass", s.GroupNameAttribute, s.UserNameAttribute)
	if unlessUnreadable(err) != nil {
		return principal{}, fmt.Errorf("read entry %q: %w", dn, err)
	}
	if err != nil || len(found.Entries) != 1 {
		return principal{}, nil
	}
	e := found.Entries[0]
	is := func(class string) bool {
		return slices.ContainsFunc(e.GetEqualFoldAttributeValues("objectClass"), func(c string) bool { return strings.EqualFold(c, class) })
	}
	switch group, user := is(s.GroupObjectClass), is(s.UserObjectClass); {
	case group && !user:
		return principal{name: e.GetEqualFoldAttributeValue(s.GroupNameAttribute)}, nil
	case user && !group:
		return principal{e.GetEqualFoldAttributeValue(s.UserNameAttribute), true}, nil
	}
	return principal{}, nil
}
