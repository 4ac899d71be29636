package access

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/go-ldap/ldap/v3"
)

const (
	maxEntries = 100_000 // per search
	mostAtOnce = 16      // concurrent searches on one connection
)

// pageSizes lists the sizes to try, because a server may refuse pages above its own limit.
var pageSizes = []uint32{500, 100, 20, 5, 1}

// errCut means that a search has more results than the server returns.
var errCut = errors.New("the server returns only a part of the entries: raise its limit for connectionUsername " +
	"(sizelimit or limits in OpenLDAP, nsSizeLimit in 389 Directory Server)")

// An ldapConn is a connection to one address of a server. Its searches may run concurrently.
type ldapConn struct {
	*ldap.Conn
	root, firstRoot string
	limit           time.Duration // for one request
	paging          sync.Mutex    // OpenLDAP keeps one paged search for each connection
}

// rebase moves a result of absoluteDN below the root of this address.
func (c *ldapConn) rebase(dn string) string {
	if c.firstRoot == "" { // the configured name is absolute
		return cmp.Or(dn, c.root)
	}
	return strings.TrimSuffix(dn, c.firstRoot) + cmp.Or(c.root, c.firstRoot)
}

// search returns the matching entries with all their values. With errCut, it returns the entries that the server has
// sent. After any other error, the result is nil.
func (c *ldapConn) search(base string, scope int, filter string, attributes ...string) (*ldap.SearchResult, error) {
	found, err := c.allPages(*ldap.NewSearchRequest(base, scope, ldap.NeverDerefAliases, maxEntries, 0, false, filter, attributes, nil))
	if atLimit(err) {
		err = errCut
	} else if err != nil {
		return nil, err
	}
	for _, e := range found.Entries {
		if err := c.joinRanges(e); err != nil {
			return nil, err
		}
	}
	return found, err
}

// atLimit reports whether a server has ended a search at one of its limits [RFC 4511 A.2].
func atLimit(err error) bool {
	return ldap.IsErrorAnyOf(err, ldap.LDAPResultSizeLimitExceeded, ldap.LDAPResultAdminLimitExceeded)
}

// allPages runs a search as Java does, without pages. If the search meets a limit, allPages repeats it in pages [RFC 2696].
// If those meet a limit too, it returns the longer result.
func (c *ldapConn) allPages(request ldap.SearchRequest) (*ldap.SearchResult, error) {
	unpaged, limit := c.Search(&request)
	if !atLimit(limit) {
		return unpaged, limit
	}
	c.paging.Lock()
	defer c.paging.Unlock()
	for _, size := range pageSizes {
		request.Controls = nil // the library adds its control
		paged, err := c.SearchWithPaging(&request, size)
		if !atLimit(err) || len(paged.Entries) > len(unpaged.Entries) {
			return paged, err
		}
		if len(paged.Entries) > 0 { // the size was accepted
			break
		}
	}
	return unpaged, limit
}

// rangeOption marks an attribute of which Active Directory returns only some values, as in member;range=0-1499. The last
// range ends with *.
const rangeOption = ";range="

// joinRanges replaces each ranged attribute of e by the attribute with all its values.
func (c *ldapConn) joinRanges(e *ldap.Entry) error {
	for _, a := range slices.Clone(e.Attributes) {
		name, _, ranged := strings.Cut(strings.ToLower(a.Name), rangeOption)
		if !ranged {
			continue
		}
		values, err := c.valuesFrom(e.DN, name, a)
		if err != nil {
			return fmt.Errorf("read %s of %q: %w", name, e.DN, err)
		}
		e.Attributes = slices.DeleteFunc(e.Attributes, func(other *ldap.EntryAttribute) bool { return strings.EqualFold(other.Name, name) })
		*a = *ldap.NewEntryAttribute(name, values)
	}
	return nil
}

// valuesFrom returns the values in the range part of an attribute, and those in all later ranges.
func (c *ldapConn) valuesFrom(dn, name string, part *ldap.EntryAttribute) (values []string, err error) {
	for next := 0; part != nil; {
		values = append(values, part.Values...)
		if strings.HasSuffix(part.Name, "-*") {
			break
		}
		last, err := strconv.Atoi(part.Name[strings.LastIndex(part.Name, "-")+1:])
		if err != nil || last < next {
			return nil, fmt.Errorf("the server sent the unexpected range %q", part.Name)
		}
		next = last + 1
		if part, err = c.rangeAt(dn, name, next); err != nil {
			return nil, err
		}
	}
	return values, nil
}

// rangeAt returns the range of an attribute that begins with the value number first, or nil if the attribute has become shorter.
func (c *ldapConn) rangeAt(dn, name string, first int) (*ldap.EntryAttribute, error) {
	wanted := fmt.Sprintf("%s%s%d-*", name, rangeOption, first)
	found, err := c.Search(ldap.NewSearchRequest(dn, ldap.ScopeBaseObject, ldap.NeverDerefAliases, 0, 0, false, anyEntry, []string{wanted}, nil))
	if err != nil || len(found.Entries) == 0 {
		return nil, err
	}
	for _, a := range found.Entries[0].Attributes {
		if strings.HasPrefix(strings.ToLower(a.Name), name+rangeOption) {
			return a, nil
		}
	}
	return nil, nil
}

const anyEntry = "(objectClass=*)"

// askAll calls ask for each distinguished name, and returns the results in the same order. It makes several calls at once, so
// that their round trips overlap. It stops at the first error other than errCut.
func askAll[T any](names []string, ask func(dn string) (T, error)) (all []T, cut error) {
	for batch := range slices.Chunk(names, mostAtOnce) {
		results, errs := make([]T, len(batch)), make([]error, len(batch))
		var calls sync.WaitGroup
		for i, dn := range batch {
			calls.Go(func() { results[i], errs[i] = ask(dn) })
		}
		calls.Wait()
		if i := slices.IndexFunc(errs, failed); i >= 0 {
			return nil, errs[i]
		}
		all, cut = append(all, results...), cmp.Or(cut, cmp.Or(errs...))
	}
	return all, cut
}

// failed reports whether a search has returned no result at all.
func failed(err error) bool { return err != nil && !errors.Is(err, errCut) }
