package access

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	ber "github.com/go-asn1-ber/asn1-ber"
	"github.com/go-ldap/ldap/v3"

	slapdkit "github.com/quorate/quorate/internal/testkit/slapd"
)

// A fakeLDAP gives the answers that OpenLDAP cannot give. A nil function stands for success without entries.
type fakeLDAP struct {
	bind   func(dn string) uint16
	search func(base, attribute string) fakeResult
}

type fakeResult struct {
	code     uint16
	entries  []*ldap.Entry
	referral string
}

func berOf(class ber.Class, tag ber.Tag, parts ...any) *ber.Packet {
	p := ber.Encode(class, ber.TypeConstructed, tag, nil, "")
	for _, part := range parts {
		if text, ok := part.(string); ok {
			part = ber.NewString(ber.ClassUniversal, ber.TypePrimitive, ber.TagOctetString, text, "")
		}
		p.AppendChild(part.(*ber.Packet))
	}
	return p
}

func berOfEntry(e *ldap.Entry) *ber.Packet {
	attributes := berOf(ber.ClassUniversal, ber.TagSequence)
	for _, a := range e.Attributes {
		var values []any
		for _, v := range a.Values {
			values = append(values, v)
		}
		attributes.AppendChild(berOf(ber.ClassUniversal, ber.TagSequence, a.Name, berOf(ber.ClassUniversal, ber.TagSet, values...)))
	}
	return berOf(ber.ClassApplication, ldap.ApplicationSearchResultEntry, e.DN, attributes)
}

// replies returns the answer to a request.
func (f fakeLDAP) replies(request *ber.Packet) (all []*ber.Packet) {
	var r fakeResult
	done := ber.Tag(ldap.ApplicationSearchResultDone)
	if request.Tag == ldap.ApplicationBindRequest {
		if done = ldap.ApplicationBindResponse; f.bind != nil {
			r.code = f.bind(request.Children[1].Value.(string))
		}
	} else if f.search != nil {
		r = f.search(request.Children[0].Value.(string), request.Children[7].Children[0].Value.(string))
	}
	for _, e := range r.entries {
		all = append(all, berOfEntry(e))
	}
	if r.referral != "" {
		all = append(all, berOf(ber.ClassApplication, ldap.ApplicationSearchResultReference, r.referral))
	}
	return append(all, berOf(ber.ClassApplication, done, ber.NewInteger(ber.ClassUniversal, ber.TypePrimitive, ber.TagEnumerated, r.code, ""), "", ""))
}

// start returns the address of the server.
func (f fakeLDAP) start(t *testing.T) string {
	return directory(t, func(c net.Conn) {
		for request, err := ber.ReadPacket(c); err == nil; request, err = ber.ReadPacket(c) {
			for _, reply := range f.replies(request.Children[1]) {
				_, _ = c.Write(berOf(ber.ClassUniversal, ber.TagSequence, request.Children[0], reply).Bytes())
			}
		}
	})
}

func moduleAt(t *testing.T, options string, addresses ...string) Modules {
	return (&slapd{new(slapdkit.Server), t}).module(`connectionURL="ldap://` + strings.Join(addresses, " ldap://") + `" ` + options)
}

func readMap(t *testing.T, settings DirectorySettings) (*Permissions, string) {
	t.Helper()
	m, err := NewDirectoryMap(settings, noTrust)
	if err != nil {
		t.Fatal(err)
	}
	p, skipped, err := m.Read(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return p, strings.Join(skipped, "\n")
}

func oneEntry(dn, attribute string, values ...string) fakeResult {
	return fakeResult{entries: []*ldap.Entry{ldap.NewEntry(dn, map[string][]string{attribute: values})}}
}

// limitCases are OpenLDAP's limits for a search of 30 entries, with the number of entries that a client can get.
var limitCases = map[string]int{
	"size=10 size.prtotal=unlimited":           30,
	"size=10 size.prtotal=unlimited size.pr=7": 30,
	"size=10 size.prtotal=25":                  25,
	"size=10":                                  10,
	"size=10 size.prtotal=disabled":            10,
}

func TestSizeLimits(t *testing.T) {
	var queues, groups string
	for i := range 30 {
		queues += fmt.Sprintf("cn=read,cn=q%d,ou=queue: cn=staff,ou=groups,dc=x\n", i)
		groups += fmt.Sprintf("dn: cn=g%d,ou=groups,dc=x\nobjectClass: groupOfNames\nmember: uid=ann,ou=people,dc=x\n\n", i)
	}
	const ann = "uid=ann,ou=people,dc=x"
	entries := slapdkit.Permissions(queues) + groups + "dn: " + ann + "\nobjectClass: inetOrgPerson\ncn: Ann\nsn: A\nuserPassword: a\n"
	for limit, want := range limitCases {
		s := slapdkit.New(t, entries, "limits users "+limit, "access to * by * read")
		settings := settingsFor(s.Address)
		settings.ConnectionUsername, settings.ConnectionPassword = ann, "a"
		if p, warnings := readMap(t, settings); len(p.Entries) != want || strings.Contains(warnings, "sizelimit") != (want < 30) {
			t.Errorf("%s: %d queues, want %d; warnings: %s", limit, len(p.Entries), want, warnings)
		}

		m := moduleAt(t, `connectionUsername="`+ann+`" connectionPassword=a expandRoles=true expandRolesMatching="(member={0})"`, s.Address)
		a := Attempt{User: "ann", Password: "a"}
		if id := m.Login(&a); (id != nil) != (want == 30) || id == nil && !strings.Contains(fmt.Sprint(a.err), "sizelimit") {
			t.Errorf("%s: the login gave %v, %v", limit, id, a.err)
		}
		if id := m.Find("ann"); id == nil || len(id.Groups) != want {
			t.Errorf("%s: the lookup gave %v, want %d groups", limit, id, want)
		}
	}
}

func TestPartialAnswerGrantsNoMore(t *testing.T) {
	const parent = "cn=q,ou=queue,ou=mq,dc=x"
	first, last := oneEntry("cn=a,"+parent, "member", "cn=former"), oneEntry("cn=b,"+parent, "member", "cn=staff")
	for _, temp := range []fakeResult{{code: ldap.LDAPResultAdminLimitExceeded}, {referral: "ldap://elsewhere.invalid"}} {
		settings := settingsFor(fakeLDAP{search: func(base, _ string) fakeResult {
			return map[string]fakeResult{
				"ou=queue,ou=mq,dc=x": {code: ldap.LDAPResultSizeLimitExceeded, entries: first.entries},
				parent:                {entries: slices.Concat(first.entries, last.entries)},
				"ou=temp,ou=mq,dc=x":  temp,
			}[base]
		}}.start(t))
		settings.LegacyGroupMapping = true
		p, warnings := readMap(t, settings)
		may := func(group string, d Destination) bool {
			return p.Ask(&Identity{Groups: []string{group}}, Read, d).Allowed
		}
		if !may("staff", Destination{Queue, "q"}) || may("former", Destination{Queue, "q"}) || may("staff", Destination{TempQueue, "t"}) {
			t.Errorf("got %+v and %+v", p.Entries, p.Temp)
		}
		if !strings.Contains(warnings, `may be missing: search (cn=Read) below "ou=temp`) {
			t.Errorf("warnings: %s", warnings)
		}
	}
}

// inRanges returns an entry as Active Directory does, with 40 values in ranges of 15.
func inRanges(dn, requested string) fakeResult {
	name, bounds, _ := strings.Cut(requested, rangeOption)
	first, _ := strconv.Atoi(strings.TrimSuffix(bounds, "-*"))
	last := strconv.Itoa(first + 14)
	if first+15 >= 40 {
		last = "*"
	}
	var values []string
	for i := first; i < min(first+15, 40); i++ {
		values = append(values, "g"+strconv.Itoa(i))
	}
	return fakeResult{entries: []*ldap.Entry{ldap.NewEntry(dn, map[string][]string{name: nil, fmt.Sprintf("%s;Range=%d-%s", name, first, last): values})}}
}

func TestRangedAttributes(t *testing.T) {
	address := fakeLDAP{search: func(base, attribute string) fakeResult {
		if strings.Contains(base, "ou=queue") {
			return inRanges("cn=read,cn=q,ou=queue,ou=mq,dc=x", attribute)
		}
		return inRanges("cn=one,"+base, attribute)
	}}.start(t)
	settings := settingsFor(address)
	settings.LegacyGroupMapping = true
	if p, _ := readMap(t, settings); len(p.Entries) != 1 || len(p.Entries[0].Read) != 40 {
		t.Errorf("got %+v", p.Entries)
	}
	for _, options := range []string{`userRoleName=memberOf roleName=""`, `roleName=description`} {
		if id := moduleAt(t, options, address).Login(&Attempt{User: "ann", Password: "a"}); id == nil || len(id.Groups) != 40 {
			t.Errorf("%s: got %+v", options, id)
		}
	}

	stuck := fakeLDAP{search: func(base, _ string) fakeResult { return inRanges(base, "memberOf") }}.start(t)
	a := Attempt{User: "ann", Password: "a"}
	if id := moduleAt(t, "userRoleName=memberOf", stuck).Login(&a); id != nil || !strings.Contains(fmt.Sprint(a.err), "unexpected range") {
		t.Errorf("a server that repeats a range: got %v, %v", id, a.err)
	}
}

func TestNextAddress(t *testing.T) {
	const ann = "uid=ann,dc=x"
	hasAnn := func(string, string) fakeResult { return oneEntry(ann, "cn", "staff") }
	answersAnn := func(code uint16) fakeLDAP {
		return fakeLDAP{search: hasAnn, bind: func(dn string) uint16 { return map[string]uint16{ann: code}[dn] }}
	}
	for name, c := range map[string]struct {
		first fakeLDAP
		want  bool
	}{
		"unavailable search": {fakeLDAP{search: func(string, string) fakeResult { return fakeResult{code: ldap.LDAPResultUnavailable} }}, true},
		"silent search":      {fakeLDAP{search: func(string, string) fakeResult { <-t.Context().Done(); return fakeResult{} }}, true},
		"busy bind":          {answersAnn(ldap.LDAPResultBusy), true},
		"wrong password":     {answersAnn(ldap.LDAPResultInvalidCredentials), false},
		"locked account":     {answersAnn(ldap.LDAPResultConstraintViolation), false},
		"unknown user":       {fakeLDAP{}, false},
	} {
		m := moduleAt(t, "", c.first.start(t), fakeLDAP{search: hasAnn}.start(t))
		if m[0].Check.(*Directory).patience = time.Minute; name == "silent search" {
			m[0].Check.(*Directory).patience = 300 * time.Millisecond
		}
		a := Attempt{User: "ann", Password: "a"}
		if id := m.Login(&a); (id != nil) != c.want {
			t.Errorf("%s: got %v, %v", name, id, a.err)
		}
	}
}

// A server that is too slow for its first turn gets the remaining time if no other address answers.
func TestSlowAddress(t *testing.T) {
	var searches atomic.Int32
	slow := fakeLDAP{search: func(string, string) fakeResult {
		if searches.Add(1) == 1 {
			<-t.Context().Done()
		}
		return oneEntry("uid=ann,dc=x", "cn", "staff")
	}}
	m := moduleAt(t, "", slow.start(t), directory(t, func(net.Conn) {}))
	m[0].Check.(*Directory).patience = 300 * time.Millisecond
	a := Attempt{User: "ann", Password: "a"}
	if m.Login(&a) == nil {
		t.Error(a.err)
	}
}
