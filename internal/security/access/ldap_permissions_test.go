package access

import (
	"context"
	"crypto/tls"
	"net"
	"strings"
	"testing"
	"time"

	slapdkit "github.com/quorate/quorate/internal/testkit/slapd"
)

// settingsFor returns the settings for a test LDAP server, with ActiveMQ's defaults for the rest.
func settingsFor(address string) DirectorySettings {
	return DirectorySettings{
		ConnectionURL: "ldap://" + address, ConnectionUsername: "cn=root,dc=x", ConnectionPassword: "secret",
		QueueSearchBase: "ou=queue,ou=mq,dc=x", TopicSearchBase: "ou=topic,ou=mq,dc=x", TempSearchBase: "ou=temp,ou=mq,dc=x",
		PermissionGroupMemberAttribute:   "Member", // the server uses a different letter case
		AdminPermissionGroupSearchFilter: "(cn=Admin)", ReadPermissionGroupSearchFilter: "cn=Read", WritePermissionGroupSearchFilter: "(cn=Write)",
		GroupObjectClass: "groupOfNames", UserObjectClass: "person", GroupNameAttribute: "cn", UserNameAttribute: "uid", RefreshInterval: -1,
	}
}

func noTrust(*tls.Config) error { return nil }

// TestDirectoryMap reads permissions from a real LDAP server, with and without legacyGroupMapping.
func TestDirectoryMap(t *testing.T) {
	s := slapdkit.New(t, slapdkit.Permissions(`
		cn=read,cn=orders.$,ou=queue: cn=staff,ou=groups,dc=x; cn=ghost,ou=groups,dc=x; cn=referred,dc=other
		cn=write,cn=orders.eu,ou=queue: uid=bob,ou=people,dc=x
		cn=admin,cn=orders.*,ou=queue: cn=admins,ou=groups,dc=x
		cn=read,cn=old,ou=queue: cn=staff
		cn=read,cn=$,ou=topic: cn=*
		cn=read,ou=temp: cn=staff,ou=groups,dc=x
		cn=read,ou=queue: cn=staff`))
	staff := &Identity{User: "ann", Groups: []string{"staff"}, Named: true}
	bob := &Identity{User: "bob", Principal: "bob", Named: true, method: loginMethod{chain: Modules{}}}
	for _, c := range []struct {
		legacy bool
		id     *Identity
		right  Right
		of     Destination
		want   bool
		temp   string // overrides tempSearchBase
	}{
		{false, staff, Read, Destination{Queue, "orders.eu"}, true, ""},
		{false, staff, Write, Destination{Queue, "orders.eu"}, false, ""},
		{false, staff, Read, Destination{Queue, "other"}, false, ""},
		{false, staff, Read, Destination{Queue, "old"}, false, ""},
		{false, bob, Write, Destination{Queue, "orders.eu"}, true, ""},
		{false, bob, Write, Destination{Queue, "orders.us"}, false, ""},
		{false, &Identity{User: "bob", Principal: "bob", Named: true}, Write, Destination{Queue, "orders.eu"}, false, ""}, // of a simpleAuthenticationPlugin
		{false, &Identity{Groups: []string{"admins"}}, Create, Destination{Queue, "orders.new"}, true, ""},
		{false, staff, Read, Destination{TempQueue, "x"}, true, ""},
		{false, staff, Write, Destination{TempTopic, "x"}, false, ""},
		{true, staff, Read, Destination{Queue, "old"}, true, ""},
		{true, staff, Read, Destination{Queue, "orders.eu"}, false, ""},
		{true, &Identity{Groups: []string{"staff,ou=groups,dc=x"}}, Read, Destination{Queue, "orders.eu"}, true, ""},
		{true, bob, Read, Destination{Topic, "t"}, true, ""},
		{true, staff, Write, Destination{TempTopic, "x"}, true, "ou=none,dc=x"},
	} {
		settings := settingsFor(s.Address)
		settings.LegacyGroupMapping = c.legacy
		if c.temp != "" {
			settings.TempSearchBase = c.temp
		}
		m, err := NewDirectoryMap(settings, noTrust)
		if err != nil {
			t.Fatal(err)
		}
		p, skipped, err := m.Read(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if got := p.Ask(c.id, c.right, c.of); got.Allowed != c.want {
			t.Errorf("legacy %v: may %s %s %s: %+v, want %v", c.legacy, c.id.User, c.right, c.of, got, c.want)
		}
		if text := strings.Join(skipped, "\n"); !strings.Contains(text, `"cn=read,ou=queue,ou=mq,dc=x": the entry must be below`) || !c.legacy && !strings.Contains(text, "cn=ghost") {
			t.Errorf("skipped entries: %s", text)
		}
	}
}

func TestDeletedSearchBasesWithdrawPermissions(t *testing.T) {
	s := slapdkit.New(t, slapdkit.Permissions("cn=read,cn=a,ou=queue: cn=staff"))
	guard := func(queues string) *Guard {
		settings := settingsFor(s.Address)
		settings.QueueSearchBase, settings.TopicSearchBase, settings.TempSearchBase = queues, "ou=none,dc=x", "ou=none,dc=x"
		m, err := NewDirectoryMap(settings, noTrust)
		if err != nil {
			t.Fatal(err)
		}
		return AskingDirectory(&Users{}, m)
	}
	loaded, _, err := guard("ou=queue,ou=mq,dc=x").Renewed(t.Context())
	if err != nil || len(loaded.Permissions.Entries) != 1 {
		t.Fatalf("got %+v, %v", loaded, err)
	}
	g := guard("ou=none,dc=x")
	if _, _, err := g.Renewed(t.Context()); err == nil {
		t.Error("the first query accepts a server that is not populated")
	}
	g.Permissions = loaded.Permissions
	if g, _, err := g.Renewed(t.Context()); err != nil || len(g.Permissions.Entries) > 0 {
		t.Errorf("the permissions remain: %v", err)
	}
}

// A failed query returns no permissions, not even partial ones.
func TestDirectoryMapFails(t *testing.T) {
	s := slapdkit.New(t, slapdkit.Permissions(""))
	read := func(password, above, want string) {
		t.Helper()
		settings := settingsFor(s.Address)
		settings.ConnectionPassword = password
		settings.QueueSearchBase, settings.TopicSearchBase, settings.TempSearchBase = "ou=queue,"+above, "ou=topic,"+above, "ou=temp,"+above
		m, err := NewDirectoryMap(settings, noTrust)
		if err != nil {
			t.Fatal(err)
		}
		if p, _, err := m.Read(t.Context()); p != nil || err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "wrong") {
			t.Errorf("got %v, %v, want %s", p, err, want)
		}
	}
	read("wrong", "ou=mq,dc=x", "log in as connectionUsername")
	read("secret", "ou=none,dc=x", "none of the search bases")
	s.Stop()
	read("secret", "ou=mq,dc=x", "LDAP server ldap://")
}

// Canceling the context aborts a query to an unresponsive server, so that a node can stop.
func TestDirectoryMapIsNotAwaited(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	m, err := NewDirectoryMap(settingsFor(directory(t, func(c net.Conn) {
		_, _ = c.Read(make([]byte, 1)) // wait for the request
		stop()
		<-t.Context().Done()
	})), noTrust)
	if err != nil {
		t.Fatal(err)
	}
	m.timeout, m.patience = time.Hour, time.Hour
	if _, _, err := m.Read(ctx); err == nil {
		t.Error("Read succeeded")
	}
}

// Settings that could never yield a permission are rejected.
func TestDirectoryMapIsRefused(t *testing.T) {
	for want, change := range map[string]func(*DirectorySettings){
		"connectionURL \"x\"":             func(s *DirectorySettings) { s.ConnectionURL = "x" },
		"passwords unencrypted":           func(s *DirectorySettings) { s.Authentication = "GSSAPI" },
		"both required":                   func(s *DirectorySettings) { s.ConnectionPassword = "" },
		"queueSearchBase \"queues\"":      func(s *DirectorySettings) { s.QueueSearchBase = "queues" },
		"readPermissionGroupSearchFilter": func(s *DirectorySettings) { s.ReadPermissionGroupSearchFilter = "(cn=read" },
	} {
		settings := settingsFor("x:1")
		change(&settings)
		if _, err := NewDirectoryMap(settings, noTrust); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestNamesWithUnescapedCharacters(t *testing.T) {
	for name, want := range map[string]string{`ou="Acme Inc",dc=x`: `"Acme Inc"`, `cn=a.>,dc=x`: "a.>", `cn=a.\>,dc=x`: "a.>", `cn=a\\>,dc=x`: `a\>`} {
		if dn, err := parseDN(name); err != nil || len(dn.RDNs) != 2 || dn.RDNs[0].Attributes[0].Value != want {
			t.Errorf("%s: got %v, %v", name, dn, err)
		}
	}
}

// A successful query ends the pending state, even if it finds no entries.
func TestEmptyDirectoryIsNotPending(t *testing.T) {
	g := &Guard{Directory: &DirectoryMap{}, Permissions: &Permissions{Temp: &Entry{}}}
	if !g.Pending() {
		t.Error("the permissions are not pending before the first query")
	}
	if g.Permissions = new(mapReader).permissions(); g.Pending() {
		t.Error("the permissions are pending after a query without entries")
	}
}

func TestDeletedTemporaryEntriesAdmitNoUser(t *testing.T) {
	s := slapdkit.New(t, slapdkit.Permissions("cn=read,cn=a,ou=queue: cn=staff"))
	staff := &Identity{Groups: []string{"staff"}}
	for _, c := range []struct {
		queues   string
		interval time.Duration
	}{{"ou=queue,ou=mq,dc=x", -1}, {"ou=none,dc=x", -1}, {"ou=none,dc=x", time.Second}, {"ou=queue,ou=mq,dc=x", time.Second}} {
		settings := settingsFor(s.Address)
		settings.QueueSearchBase, settings.TopicSearchBase, settings.TempSearchBase, settings.RefreshInterval = c.queues, c.queues, "ou=none,dc=x", c.interval
		m, err := NewDirectoryMap(settings, noTrust)
		if err != nil {
			t.Fatal(err)
		}
		before := &Guard{Directory: m, Permissions: &Permissions{Temp: &Entry{Read: staff.Groups}, fromLDAP: true}}
		if g, skipped, err := before.Renewed(t.Context()); err != nil || g.Permissions.Ask(staff, Read, Destination{TempQueue, "x"}).Allowed {
			t.Errorf("%+v: wrong permission, or error %v", c, err)
		} else if !strings.Contains(strings.Join(skipped, ""), "after a restart") {
			t.Errorf("%+v: warnings %q", c, skipped)
		}
	}
}
