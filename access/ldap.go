package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/go-ldap/ldap/v3"
)

// ldapPatience is how long a directory may take for all questions of a login together.
const ldapLoginTimeout = 4 * time.Second

// MostAsking logins ask directories at a time, each over a connection of its own. After a failover
// all clients log in at once, and the node must not run out of descriptors by that.
const MostAsking = 64

var ldapSlots = newFairSemaphore(MostAsking)

// A Directory is the LDAPLoginModule: it finds the user's entry, proves the password by a bind in
// the user's name, and finds the groups as the one who asks.
type Directory struct {
	server
	users     lookup
	ownGroups string // attribute of the user's entry that names groups
	groupsOf  lookup
	groupName string // attribute of a group's entry that names it; empty: there are no such groups
	expand    string // filter for the groups that a group is in; empty: they do not count
	timeout   time.Duration
}

// A lookup is where and how entries are searched for.
type lookup struct {
	base    string
	filter  string // with {0} and {1} for what is looked for
	subtree bool
}

// ldapOptions are those of the module. startTLS is our own: Java's module knows ldaps alone.
var ldapOptions = []string{
	"initialContextFactory", "connectionURL", "connectionUsername", "connectionPassword", "connectionProtocol", "authentication",
	"userBase", "userSearchMatching", "userSearchSubtree", "roleBase", "roleName", "roleSearchMatching", "roleSearchSubtree", "userRoleName",
	"expandRoles", "expandRolesMatching", "encryptionAlgorithm", "startTLS",
}

// ldap makes a module of its options.
func (c *Configured) ldap(from Reading) (Checker, []Remark, error) {
	if err := c.checkOptions(ldapOptions...); err != nil {
		return nil, nil, err
	}
	text := func(name string) string {
		v, _ := c.Option(name)
		return v
	}
	yes := func(name string) bool { return strings.EqualFold(text(name), "true") }
	at, err := newServer(text("connectionURL"), text("connectionProtocol"))
	if err != nil {
		return nil, nil, err
	}
	at.startTLS, at.user, at.password = yes("startTLS"), text("connectionUsername"), text("connectionPassword")
	d := &Directory{
		server:    at,
		users:     lookup{at.absoluteDN(text("userBase")), text("userSearchMatching"), yes("userSearchSubtree")},
		ownGroups: text("userRoleName"), groupName: text("roleName"),
		timeout: ldapLoginTimeout, groupsOf: lookup{at.absoluteDN(text("roleBase")), text("roleSearchMatching"), yes("roleSearchSubtree")},
	}
	if yes("expandRoles") {
		d.expand = text("expandRolesMatching")
	}
	if strings.EqualFold(text("authentication"), "none") {
		d.user, d.password = "", ""
	}
	if err := from.Trust(d.tls); err != nil {
		return nil, nil, err
	}
	return d, nil, d.validate(yes("expandRoles"))
}

// usable refuses what would let nobody in, or everybody.
func (d *Directory) validate(expands bool) error {
	switch {
	case !strings.Contains(d.users.filter, "{0}"):
		return errors.New("userSearchMatching has no {0}, where the name of the user belongs: want (uid={0})")
	case d.groupName != "" && d.groupsOf.filter == "":
		return errors.New("it has a roleName and no roleSearchMatching: want (member={0})")
	case expands && !strings.Contains(d.expand, "{0}"):
		return errors.New("it has expandRoles and no expandRolesMatching: want (member={0})")
	}
	return nil
}

// again leaves the groups as they were: a directory that is away must not end connections.
func (d *Directory) recheck(_ string, before answer) answer { return before }

func (d *Directory) check(a *Attempt) answer {
	if a.User == "" || a.Password == "" { // many directories let anybody bind without a password
		return answer{}
	}
	if !ldapSlots.acquire(sourceOf(a.Remote), a.Gone) {
		return answer{}
	}
	defer ldapSlots.release()
	groups, err := d.authenticate(a.User, a.Password)
	return d.answer(a, groups, err)
}

func (d *Directory) find(user string) answer {
	groups, err := d.authenticate(user, "")
	return d.answer(&Attempt{User: user}, groups, err)
}

// errNotThere says that there is no such user, or that the password is another one.
var errBadCredentials = errors.New("no such user, or another password")

func (d *Directory) answer(a *Attempt, groups []string, err error) answer {
	if err == nil {
		return answer{verdict: passed, user: a.User, groups: groups}
	}
	if !errors.Is(err, errBadCredentials) {
		a.err = fmt.Errorf("directory %s: %w", d.name(), err)
	}
	return answer{}
}

// ask returns the groups of a user. The empty password is not proved.
func (d *Directory) authenticate(user, password string) ([]string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), d.timeout)
	defer cancel()
	c, err := d.connect(ctx)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	found, err := d.users.search(c, []string{cmp.Or(d.ownGroups, "1.1")}, user)
	if err != nil {
		return nil, err
	}
	if len(found) == 0 {
		return nil, errBadCredentials
	}
	entry := found[0]
	if password != "" {
		if err := c.Bind(entry.DN, password); ldap.IsErrorWithCode(err, ldap.LDAPResultInvalidCredentials) {
			return nil, errBadCredentials
		} else if err != nil {
			return nil, err
		}
		if err := d.bind(c); err != nil {
			return nil, err
		}
	}
	var groups []string
	if d.ownGroups != "" {
		groups = entry.GetEqualFoldAttributeValues(d.ownGroups)
	}
	if d.groupName == "" {
		return groups, nil
	}
	more, err := d.memberships(c, entry.DN, user)
	return append(groups, more...), err
}

// memberships returns the names of the groups that somebody is in, and of those that they are in.
func (d *Directory) memberships(c *ldap.Conn, dn, user string) (names []string, err error) {
	found, err := d.groupsOf.search(c, []string{d.groupName}, dn, user)
	seen := map[string]bool{}
	for err == nil && len(found) > 0 {
		g := found[0]
		found = found[1:]
		if seen[g.DN] {
			continue
		}
		seen[g.DN] = true
		names = append(names, g.GetEqualFoldAttributeValues(d.groupName)...)
		if d.expand != "" {
			var above []*ldap.Entry
			above, err = lookup{d.groupsOf.base, d.expand, d.groupsOf.subtree}.search(c, []string{d.groupName}, g.DN)
			found = append(found, above...)
		}
	}
	return names, err
}

// search returns the entries that match, with the values in place of {0} and {1}.
func (l lookup) search(c *ldap.Conn, attributes []string, values ...string) ([]*ldap.Entry, error) {
	var places []string
	for i, v := range values {
		places = append(places, fmt.Sprintf("{%d}", i), ldap.EscapeFilter(v))
	}
	filter := parenthesize(strings.NewReplacer(places...).Replace(l.filter))
	scope := ldap.ScopeSingleLevel
	if l.subtree {
		scope = ldap.ScopeWholeSubtree
	}
	r, err := c.Search(ldap.NewSearchRequest(l.base, scope, ldap.NeverDerefAliases, 0, 0, false, filter, attributes, nil))
	if err != nil {
		return nil, fmt.Errorf("search %s below %q: %w", l.filter, l.base, err)
	}
	return r.Entries, nil
}

// enclosed puts a filter into the parentheses that Java does without.
func parenthesize(filter string) string {
	if filter = strings.TrimSpace(filter); !strings.HasPrefix(filter, "(") {
		return "(" + filter + ")"
	}
	return filter
}
