package access

import (
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	slapdkit "github.com/quorate/quorate/internal/testkit/slapd"
)

// people is the content of the test LDAP server. The user ann is in the group admins, which is in
// the group staff.
const people = `dn: dc=x
objectClass: domain
dc: x

dn: ou=people,dc=x
objectClass: organizationalUnit
ou: people

dn: ou=groups,dc=x
objectClass: organizationalUnit
ou: groups

dn: uid=ann,ou=people,dc=x
objectClass: inetOrgPerson
uid: ann
cn: Ann
sn: A
employeeType: users
userPassword: a

dn: uid=a*(b,ou=people,dc=x
objectClass: inetOrgPerson
uid: a*(b
cn: Odd
sn: O
userPassword: o

dn: cn=admins,ou=groups,dc=x
objectClass: groupOfNames
cn: admins
member: uid=ann,ou=people,dc=x

dn: cn=staff,ou=groups,dc=x
objectClass: groupOfNames
cn: staff
member: cn=admins,ou=groups,dc=x
member: cn=staff,ou=groups,dc=x
`

// A slapd is an LDAP server that contains people.
type slapd struct {
	*slapdkit.Server
	t *testing.T
}

func newSlapd(t *testing.T) *slapd {
	t.Helper()
	return &slapd{slapdkit.New(t, people), t}
}

// module returns a chain with one LDAPLoginModule for the server.
func (s *slapd) module(options string) Modules {
	s.t.Helper()
	r := realms(s.t, `x { org.apache.activemq.jaas.LDAPLoginModule required
		initialContextFactory=com.sun.jndi.ldap.LdapCtxFactory connectionURL="ldap://`+s.Address+`" authentication=simple
		connectionUsername="cn=root,dc=x" connectionPassword=secret
		userBase="ou=people,dc=x" userSearchMatching="(uid={0})" userSearchSubtree=false
		roleBase="ou=groups,dc=x" roleName=cn roleSearchMatching="(member={0})" roleSearchSubtree=true `+options+`; };`)
	m, _, err := r["x"].Build(onDisk)
	if err != nil {
		s.t.Fatal(err)
	}
	m[0].Check.(*Directory).timeout = time.Minute // for a busy machine
	return m
}

// TestDirectory checks logins and groups against a real LDAP server, including an outage.
func TestDirectory(t *testing.T) {
	s := newSlapd(t)
	groups := func(m Modules, user, password string) string {
		a := Attempt{User: user, Password: password}
		id := m.Login(&a)
		if id == nil {
			if a.err != nil {
				return "trouble"
			}
			return "refused"
		}
		return strings.Join(slices.Sorted(slices.Values(id.Groups)), " ")
	}
	plainly := s.module("")
	for _, c := range []struct{ user, password, want string }{
		{"ann", "a", "admins"}, {"ann", "b", "refused"}, {"ann", "", "refused"}, {"", "", "refused"}, {"ghost", "a", "refused"},
		{"*", "a", "refused"}, {"an*", "a", "refused"}, {"a*(b", "o", ""}, {"ann)(uid=*", "a", "refused"},
	} {
		if got := groups(plainly, c.user, c.password); got != c.want {
			t.Errorf("%q with %q: got %q, want %q", c.user, c.password, got, c.want)
		}
	}
	if got := groups(s.module(`expandRoles=true expandRolesMatching="(member={0})" userRoleName=employeeType startTLS=true`), "ann", "a"); got != "admins staff users" {
		t.Errorf("with all groups: got %q", got)
	}
	asInJava := `connectionURL="ldap://` + s.Address + `/dc=x" userBase="ou=people" roleBase="ou=groups" userSearchMatching="uid={0}" roleName=CN userRoleName=EmployeeType`
	if got := groups(s.module(asInJava), "ann", "a"); got != "admins users" {
		t.Errorf("with relative bases and different letter case: got %q", got)
	}
	if got := groups(s.module("connectionPassword=wrong"), "ann", "a"); got != "trouble" {
		t.Errorf("with a wrong connectionPassword: got %q", got)
	}
	ann := plainly.Login(&Attempt{User: "ann", Password: "a"})
	s.Stop()
	if got := groups(plainly, "ann", "a"); got != "trouble" {
		t.Errorf("during the outage: got %q", got)
	}
	if id := plainly.Again(ann); id == nil || !slices.Equal(id.Groups, []string{"admins"}) {
		t.Errorf("the outage changed an existing identity: %+v", id)
	}
	s.Start(t)
	if got := groups(plainly, "ann", "a"); got != "admins" {
		t.Errorf("after an outage: got %q", got)
	}
}

// An LDAP server that accepts connections and never responds delays a login for at most the
// timeout.
func TestSilentDirectory(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	s := &slapd{&slapdkit.Server{Address: l.Addr().String()}, t}
	m := s.module("")
	m[0].Check.(*Directory).timeout = 50 * time.Millisecond
	a := Attempt{User: "ann", Password: "a"}
	if id := m.Login(&a); id != nil || a.err == nil {
		t.Errorf("got %v, %v", id, a.err)
	}
}

// If the first of two LDAP servers is dead, only the first login tries it.
func TestDeadDirectory(t *testing.T) {
	var asked atomic.Int32
	dead := directory(t, func(net.Conn) { asked.Add(1) })
	alive := directory(t, func(c net.Conn) {
		_, _ = c.Read(make([]byte, 1<<10))
		_, _ = c.Write([]byte("\x30\x0c\x02\x01\x01\x61\x07\x0a\x01\x00\x04\x00\x04\x00")) // a successful bind response
		<-t.Context().Done()
	})
	s, err := newServer("ldap://"+dead+" ldap://"+alive, "")
	if err != nil {
		t.Fatal(err)
	}
	s.timeout, s.patience = time.Minute, time.Minute
	for range 2 {
		if err := s.ask(t.Context(), func(*ldapConn) error { return nil }); err != nil {
			t.Fatal(err)
		}
	}
	if n := asked.Load(); n != 1 {
		t.Errorf("the dead server was contacted %d times", n)
	}
}

// directory starts a fake LDAP server that calls serve for each connection, and returns its
// address.
func directory(t *testing.T, serve func(net.Conn)) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				serve(c)
			}()
		}
	}()
	return l.Addr().String()
}

// FakeDirectory is for the tests that import config.
var FakeDirectory = directory

// AcceptStartTLS answers the first request of an LDAP client.
func AcceptStartTLS(c net.Conn) {
	_, _ = c.Read(make([]byte, 1<<10))
	_, _ = c.Write([]byte("\x30\x0c\x02\x01\x01\x78\x07\x0a\x01\x00\x04\x00\x04\x00")) // success
}

// A login waits while all LDAP slots are in use, and is canceled when its client disconnects.
func TestLDAPConcurrencyLimit(t *testing.T) {
	address := directory(t, func(net.Conn) {})
	for range MostAsking {
		ldapSlots.acquire(netip.Prefix{}, nil)
		defer ldapSlots.release()
	}
	canceled := make(chan struct{})
	close(canceled)
	m := (&slapd{&slapdkit.Server{Address: address}, t}).module("")
	a := Attempt{User: "ann", Password: "a", Gone: canceled}
	if id := m.Login(&a); id != nil || a.err != nil {
		t.Errorf("the server was contacted: %v, %v", id, a.err)
	}
}

// An LDAP server that accepts StartTLS and then never responds does not block a login indefinitely.
func TestSilentStartTLS(t *testing.T) {
	address := directory(t, func(c net.Conn) {
		AcceptStartTLS(c)
		<-t.Context().Done()
	})
	s := &slapd{&slapdkit.Server{Address: address}, t}
	m := s.module("startTLS=true")
	m[0].Check.(*Directory).timeout = time.Second
	a := Attempt{User: "ann", Password: "a"}
	if id := m.Login(&a); id != nil || a.err == nil {
		t.Errorf("got %v, %v", id, a.err)
	}
}

// Options with which no user, or every user, could log in are rejected.
func TestDirectoryIsRefused(t *testing.T) {
	for options, want := range map[string]string{
		``:                         "no connectionURL",
		`connectionURL="http://x"`: "use ldap://HOST",
		`connectionURL="ldap://x"`: "userSearchMatching has no {0}",
		`connectionURL="ldap://x" userSearchMatching="(uid={0})" roleName=cn`: "no roleSearchMatching",
		`connectionURL="ldaps://x ldap://y" authentication="DIGEST-MD5"`:      "passwords unencrypted",
		`connectionURL="ldap://x" userSearchMatching="(uid={0})" startTLS=on`: "true or false",
		`connectionURL="ldap://x" userSearchMatching="(uid={0})" startTLS=""`: "true or false",
		`connectionURL="ldaps://x" authentication="DIGEST-MD5"`:               "userSearchMatching has no {0}",
		`connectionURL="ldap://x" loginTimeout="5s"`:                          "milliseconds",
		`connectionURL="ldap://x" userSerchMatching="(uid={0})"`:              "unknown option userSerchMatching",
	} {
		r := realms(t, `x { org.apache.activemq.jaas.LDAPLoginModule required `+options+`; };`)
		if _, _, err := r["x"].Build(onDisk); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", options, err, want)
		}
	}
}

// Java reads a filter as a MessageFormat, in which an apostrophe is doubled.
func TestApostropheInFilter(t *testing.T) {
	s := &slapd{slapdkit.New(t, strings.Replace(people, "sn: A\n", "sn: O'Hara\n", 1)), t}
	for condition, want := range map[string]bool{"!(sn=O''Hara)": false, "sn=O''Hara": true, "!(sn=O'Hara)": false, "sn=O'Hara": true, "!(ou=Bob's and Al's)": true} {
		m := s.module(`userSearchMatching="(&(uid={0})(` + condition + `))"`)
		if got := m.Login(&Attempt{User: "ann", Password: "a"}) != nil; got != want {
			t.Errorf("%s: logged in %t, want %t", condition, got, want)
		}
	}
	r := realms(t, `x { org.apache.activemq.jaas.LDAPLoginModule required connectionURL="ldap://x" userSearchMatching="(&(uid={0})(!(ou='former staff')))"; };`)
	if _, _, err := r["x"].Build(onDisk); err == nil {
		t.Error("a quoted exclusion is accepted")
	}
}

// The expectations are those of ActiveMQ.
func TestSpacesAndEscapesInFilter(t *testing.T) {
	s := &slapd{slapdkit.New(t, strings.Replace(people, "sn: A\n", "sn: a, (b) c\n", 1)), t}
	for _, filter := range []string{`(& (uid={0}) (! (| (uid=z) ( uid=ann)) ) )`, `(&(uid={0})(!(sn=a\\, \\(b\\) c)))`,
		`(&(uid={0})(!(sn=a, (b) c)))`, `(&(!(|(sn=((x) y) (z))(sn=*(b)*)))(uid={0}))`} {
		m := s.module(`userSearchMatching="` + filter + `"`)
		if m.Login(&Attempt{User: "ann", Password: "a"}) != nil || m.Login(&Attempt{User: "a*(b", Password: "o"}) == nil {
			t.Errorf("%s does not exclude exactly ann", filter)
		}
	}
}

func TestBaseOfTheRespondingAddress(t *testing.T) {
	s, dead := newSlapd(t), directory(t, func(net.Conn) {})
	for _, c := range []struct {
		first, second, base string
		want                bool
	}{
		{"dc=x", "ou=groups,dc=x", "", false}, {"dc=y", "dc=x", "ou=people", true}, {"", "dc=x", "", true},
		{"dc=x", "", "ou=people", true}, {"", "dc=x", "dc=x", true},
	} {
		m := s.module(`connectionURL="ldap://` + dead + "/" + c.first + " ldap://" + s.Address + "/" + c.second +
			`" userSearchSubtree=true userBase="` + c.base + `" roleBase="` + c.base + `"`)
		if got := m.Login(&Attempt{User: "ann", Password: "a"}) != nil; got != c.want {
			t.Errorf("%+v: logged in %t", c, got)
		}
	}
}

func TestParenthesesInFilterValues(t *testing.T) {
	for filter, want := range map[string]string{
		`(&(of=cn=a (b),ou=(c))(d=e))`: `(&(of=cn=a \28b\29,ou=\28c\29)(d=e))`,
		`a=(b\)) (c)`:                  `(a=\28b\29\29 \28c\29)`,
		`(&(a=b(c)(d=e))`:              `(&(a=b(c)(d=e))`,
		`(&(a=b\\)(d=e))`:              `(&(a=b\5c)(d=e))`,
	} {
		if got := strictFilter(filter); got != want {
			t.Errorf("%s became %s, want %s", filter, got, want)
		}
	}
}
