package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/go-ldap/ldap/v3"

	"github.com/quorate/quorate/internal/base/timing"
)

// ldapLoginTimeout limits the total time of all LDAP requests for one login.
const ldapLoginTimeout = 4 * time.Second

// MostAsking is the maximum number of concurrent LDAP logins. Each login uses its own connection.
// The limit keeps the node from running out of file descriptors after a failover, when all clients
// log in at once.
const MostAsking = 64

var ldapSlots = newFairSemaphore(MostAsking)

// Directory implements the LDAPLoginModule. It searches for the user's entry, verifies the password
// by binding as that user, and then searches for the groups as connectionUsername.
type Directory struct {
	server
	users     lookup
	ownGroups string // attribute of the user's entry that lists groups
	groupsOf  lookup
	groupName string // attribute that holds a group's name; empty disables the group search
	expand    string // filter for parent groups; empty disables nested groups
	timeout   time.Duration
}

// A lookup describes an LDAP search.
type lookup struct {
	base    string
	filter  string // with the placeholders {0} and {1}
	subtree bool
}

// ldapOptions are the options of the LDAPLoginModule. The option startTLS is Quorate only: the Java
// module supports only ldaps.
var ldapOptions = []string{
	"initialContextFactory", "connectionURL", "connectionUsername", "connectionPassword", "connectionProtocol", "authentication",
	"userBase", "userSearchMatching", "userSearchSubtree", "roleBase", "roleName", "roleSearchMatching", "roleSearchSubtree", "userRoleName",
	"expandRoles", "expandRolesMatching", "encryptionAlgorithm", "startTLS",
}

// ldap builds an LDAP module from its options.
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
	if v, set := c.Option("startTLS"); set && at.unencrypted() && !slices.Contains([]string{"false", "no", "off", "0"}, strings.ToLower(v)) {
		return nil, nil, fmt.Errorf("startTLS=%.40q would send passwords unencrypted: use true or false", v)
	}
	d := &Directory{
		server:    at,
		users:     lookup{at.absoluteDN(text("userBase")), text("userSearchMatching"), yes("userSearchSubtree")},
		ownGroups: text("userRoleName"), groupName: text("roleName"),
		timeout: timing.Timeout(ldapLoginTimeout), groupsOf: lookup{at.absoluteDN(text("roleBase")), text("roleSearchMatching"), yes("roleSearchSubtree")},
	}
	if yes("expandRoles") {
		d.expand = text("expandRolesMatching")
	}
	if strings.EqualFold(text("authentication"), "none") {
		d.user, d.password = "", ""
	}
	if err := d.trust(from.Trust); err != nil {
		return nil, nil, err
	}
	return d, nil, cmp.Or(d.checkMechanism(text("authentication")), d.validate(yes("expandRoles")))
}

// quotedExclusion matches quotes that Java's MessageFormat removes. With them, a filter would exclude no entry.
// Apostrophes in words do not match.
var quotedExclusion = regexp.MustCompile(`!.*([^'\pL]'[^'()]+|\pL'[^'()\pL]+)'[^']`)

// validate rejects settings with which no user, or every user, could log in.
func (d *Directory) validate(expands bool) error {
	switch {
	case !strings.Contains(d.users.filter, "{0}"):
		return errors.New("userSearchMatching has no {0} for the user name: use a filter such as (uid={0})")
	case slices.ContainsFunc([]string{d.users.filter, d.groupsOf.filter, d.expand}, quotedExclusion.MatchString):
		return errors.New("a filter with ! has a text in single quotes: remove the quotes, or write an apostrophe as ''")
	case d.groupName != "" && d.groupsOf.filter == "":
		return errors.New("the module has roleName but no roleSearchMatching: add a filter such as (member={0})")
	case expands && !strings.Contains(d.expand, "{0}"):
		return errors.New("the module has expandRoles but no expandRolesMatching: add a filter such as (member={0})")
	}
	return nil
}

// recheck keeps the user's previous groups and does not query the LDAP server, because an LDAP
// outage must not close client connections.
func (d *Directory) recheck(_ string, before answer) answer { return before }

func (d *Directory) check(a *Attempt) answer {
	if a.User == "" || a.Password == "" { // many LDAP servers accept any bind with an empty password
		return answer{}
	}
	if !ldapSlots.acquire(sourceOf(a.Remote), a.Gone) {
		return answer{}
	}
	defer ldapSlots.release()
	groups, err := d.authenticate(context.Background(), a.User, a.Password)
	return d.answer(a, groups, err)
}

func (d *Directory) find(user string) answer {
	groups, err := d.authenticate(context.Background(), user, "")
	return d.answer(&Attempt{User: user}, groups, err)
}

// errBadCredentials means that the user does not exist or the password is wrong.
var errBadCredentials = errors.New("unknown user or wrong password")

func (d *Directory) answer(a *Attempt, groups []string, err error) answer {
	if err == nil {
		return answer{verdict: passed, user: a.User, groups: groups}
	}
	if !errors.Is(err, errBadCredentials) {
		a.err = fmt.Errorf("LDAP server %s: %w", d.name(), err)
	}
	return answer{}
}

// authenticate verifies the password of a user and returns the user's groups. An empty password
// skips the verification.
func (d *Directory) authenticate(ctx context.Context, user, password string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, d.timeout)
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
		if err := d.bind(c.Conn); err != nil {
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

// memberships returns the names of a user's groups, including the parent groups if expandRoles is
// set.
func (d *Directory) memberships(c *ldapConn, dn, user string) (names []string, err error) {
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

// search returns the matching entries. It substitutes the escaped values for {0} and {1} in the
// filter.
func (l lookup) search(c *ldapConn, attributes []string, values ...string) ([]*ldap.Entry, error) {
	places := []string{"''", "'"} // as in Java's MessageFormat
	for i, v := range values {
		places = append(places, fmt.Sprintf("{%d}", i), ldap.EscapeFilter(v))
	}
	filter := strictFilter(strings.NewReplacer(places...).Replace(l.filter))
	scope := ldap.ScopeSingleLevel
	if l.subtree {
		scope = ldap.ScopeWholeSubtree
	}
	r, err := c.Search(ldap.NewSearchRequest(c.rebase(l.base), scope, ldap.NeverDerefAliases, 0, 0, false, filter, attributes, nil))
	if err != nil {
		return nil, fmt.Errorf("search %s below %q: %w", l.filter, c.rebase(l.base), err)
	}
	return r.Entries, nil
}

// lenientSyntax matches an escaped special character, or the text between two terms of a filter.
var lenientSyntax = regexp.MustCompile(`\\[\\()*,]|(^|\))[\s()&|!]+`)

// valueParentheses matches a value up to the end of its first innermost pair of unescaped parentheses.
var valueParentheses = regexp.MustCompile(`(=(?:\\.|[^)\\])*)\(((?:\\.|[^()\\])*)\)`)

// strictFilter converts a filter to RFC 4515. Java needs no outer parentheses, skips spaces between terms, and
// accepts the escapes of LDAPv2 and balanced parentheses in values.
func strictFilter(filter string) string {
	if filter = strings.TrimSpace(filter); !strings.HasPrefix(filter, "(") {
		filter = "(" + filter + ")"
	}
	unescaped := func(s string) int { return strings.Count(filter, s) - strings.Count(filter, `\`+s) }
	for unescaped("(") <= unescaped(")") && valueParentheses.MatchString(filter) { // the LDAP library accepts a lone ( in a value
		filter = valueParentheses.ReplaceAllString(filter, `${1}\28${2}\29`)
	}
	return lenientSyntax.ReplaceAllStringFunc(filter, func(text string) string {
		if text[0] == '\\' {
			return ldap.EscapeFilter(text[1:])
		}
		return strings.Join(strings.Fields(text), "")
	})
}
