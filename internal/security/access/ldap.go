package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-ldap/ldap/v3"

	"github.com/quorate/quorate/internal/base/timing"
)

const (
	ldapLoginTimeout  = 20 * time.Second // default of the option loginTimeout; a connector waits 30 s for a login
	ldapLoginPatience = 2 * time.Second
)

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
}

// A lookup describes an LDAP search.
type lookup struct {
	base    string
	filter  string // with the placeholders {0} and {1}
	subtree bool
}

// ldapOptions are the options of the LDAPLoginModule. The options startTLS and loginTimeout are Quorate only:
// the Java module supports only ldaps, and waits without a limit.
var ldapOptions = []string{
	"initialContextFactory", "connectionURL", "connectionUsername", "connectionPassword", "connectionProtocol", "authentication",
	"userBase", "userSearchMatching", "userSearchSubtree", "roleBase", "roleName", "roleSearchMatching", "roleSearchSubtree", "userRoleName",
	"expandRoles", "expandRolesMatching", "encryptionAlgorithm", "encryptionPassword", "passwordEnvName", "startTLS", "loginTimeout",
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
	at.anyHost, at.patience = from.AnyLDAPHost, timing.Timeout(ldapLoginPatience)
	if at.timeout, err = c.loginTimeout(); err != nil {
		return nil, nil, err
	}
	d := &Directory{
		server:    at,
		users:     lookup{at.absoluteDN(text("userBase")), text("userSearchMatching"), yes("userSearchSubtree")},
		ownGroups: text("userRoleName"), groupName: text("roleName"),
		groupsOf: lookup{at.absoluteDN(text("roleBase")), text("roleSearchMatching"), yes("roleSearchSubtree")},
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

// loginTimeout returns the limit for all LDAP requests of one login.
func (c *Configured) loginTimeout() (time.Duration, error) {
	text, set := c.Option("loginTimeout")
	if !set {
		return timing.Timeout(ldapLoginTimeout), nil
	}
	ms, err := strconv.ParseInt(text, 10, 32)
	if err != nil || ms <= 0 {
		return 0, fmt.Errorf("loginTimeout=%.40q: must be a positive number of milliseconds", text)
	}
	return time.Duration(ms) * time.Millisecond, nil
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
		a.err = err
	}
	return answer{}
}

// authenticate verifies the password of a user and returns the user's groups. An empty password
// skips the verification.
func (d *Directory) authenticate(ctx context.Context, user, password string) (groups []string, err error) {
	err = d.ask(ctx, func(c *ldapConn) (err error) {
		groups, err = d.authenticateAt(c, user, password)
		return err
	})
	return groups, err
}

func (d *Directory) authenticateAt(c *ldapConn, user, password string) ([]string, error) {
	found, err := d.users.search(c, cmp.Or(d.ownGroups, "1.1"), user)
	if len(found) == 0 {
		return nil, cmp.Or[error](err, rejection{errBadCredentials})
	}
	entry := found[0]
	if password != "" {
		if err := d.verify(c, entry.DN, password); err != nil {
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
	if password == "" && errors.Is(err, errCut) { // after an error, a user who is logged in would keep revoked groups
		err = nil
	}
	return append(groups, more...), err
}

// outOfService lists the results of a bind that concern the server, not the user.
var outOfService = []uint16{ldap.LDAPResultOperationsError, ldap.LDAPResultBusy, ldap.LDAPResultUnavailable, ldap.LDAPResultOther, ldap.ErrorNetwork}

// verify binds as a user, and then as connectionUsername again.
func (d *Directory) verify(c *ldapConn, dn, password string) error {
	c.SetTimeout(max(c.limit, d.timeout/2)) // the server may hash the password, or wait for a second factor
	err := c.Bind(dn, password)
	c.SetTimeout(c.limit)
	_, fromServer := errors.AsType[*ldap.Error](err)
	switch {
	case err == nil:
		return d.bind(c.Conn)
	case ldap.IsErrorWithCode(err, ldap.LDAPResultInvalidCredentials):
		return rejection{errBadCredentials}
	case fromServer && !ldap.IsErrorAnyOf(err, outOfService...):
		return rejection{fmt.Errorf("LDAP server %s: %w", d.name(), err)}
	}
	return err
}

// memberships returns the names of a user's groups, including the parent groups if expandRoles is
// set. With errCut, it returns a part of them.
func (d *Directory) memberships(c *ldapConn, dn, user string) (names []string, cut error) {
	parents := lookup{d.groupsOf.base, d.expand, d.groupsOf.subtree}
	seen := map[string]bool{}
	level, err := d.groupsOf.search(c, d.groupName, dn, user)
	for !failed(err) {
		cut = cmp.Or(cut, err)
		var added []string
		for _, g := range level {
			if !seen[g.DN] {
				seen[g.DN], added = true, append(added, g.DN)
				names = append(names, g.GetEqualFoldAttributeValues(d.groupName)...)
			}
		}
		if d.expand == "" || len(added) == 0 {
			return names, cut
		}
		var above [][]*ldap.Entry
		above, err = askAll(added, func(group string) ([]*ldap.Entry, error) { return parents.search(c, d.groupName, group) })
		level = slices.Concat(above...)
	}
	return nil, err
}

// search returns the matching entries. It substitutes the escaped values for {0} and {1} in the
// filter. With errCut, it returns a part of the entries.
func (l lookup) search(c *ldapConn, attribute string, values ...string) ([]*ldap.Entry, error) {
	places := []string{"''", "'"} // as in Java's MessageFormat
	for i, v := range values {
		places = append(places, fmt.Sprintf("{%d}", i), ldap.EscapeFilter(v))
	}
	filter := strictFilter(strings.NewReplacer(places...).Replace(l.filter))
	scope := ldap.ScopeSingleLevel
	if l.subtree {
		scope = ldap.ScopeWholeSubtree
	}
	found, err := c.search(c.rebase(l.base), scope, filter, attribute)
	if err != nil {
		err = fmt.Errorf("search %s below %q: %w", l.filter, c.rebase(l.base), err)
	}
	if failed(err) {
		return nil, err
	}
	return found.Entries, err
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
