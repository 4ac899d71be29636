package master

import (
	"crypto/tls"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-ldap/ldap/v3"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/issuer"
	"github.com/quorate/quorate/internal/testkit/slapd"
)

// withLDAPUsers replaces the logins by an LDAP server with the given users and the group of each.
func withLDAPUsers(t *testing.T, c *Config, groups map[string]string) *slapd.Server {
	entries := "dn: dc=x\nobjectClass: domain\ndc: x\n"
	for user, group := range groups {
		entries += fmt.Sprintf("\ndn: cn=%[1]s,dc=x\nobjectClass: person\ncn: %[1]s\nsn: %s\nuserPassword: pw\n", user, group)
	}
	s := slapd.New(t, entries)
	realms, err := access.ParseRealms([]byte(`x { org.apache.activemq.jaas.LDAPLoginModule required connectionURL="ldap://` + s.Address + `"
		connectionUsername="cn=root,dc=x" connectionPassword=secret userBase="dc=x" userSearchMatching="(cn={0})" userRoleName=sn; };`))
	if err != nil {
		t.Fatal(err)
	}
	chain, _, err := realms[0].Build(access.Reading{
		Expand:  func(text string) (string, error) { return text, nil },
		Decrypt: func(_, value string) (string, error) { return value, nil },
		Trust:   func(*tls.Config) error { return nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	g := &access.Guard{Login: chain, Permissions: c.Access().Permissions}
	c.Access = func() *access.Guard { return g }
	return s
}

// A scheduled message is neither delivered nor refused until the permissions are loaded from the
// LDAP server.
func TestJobWaitsForDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var guard atomic.Pointer[access.Guard]
		var asked atomic.Int64
		r := newRig(t, func(c *Config) {
			withPermissions(c)
			guard.Store(c.Access())
			c.Access = func() *access.Guard { asked.Add(1); return guard.Load() }
		})
		r.login("wa").send(scheduledTo(queueNamed("t.q"), "x"), nil)
		jobs, err := r.b.Jobs(store.JobPos{}, 1)
		if err != nil {
			t.Fatal(err)
		}
		known := guard.Swap(access.AskingDirectory(guard.Load().Login, &access.DirectoryMap{}))
		before := asked.Load()
		if err := r.b.Reschedule(t.Context(), jobs[0].ID, time.Now()); err != nil {
			t.Fatal(err)
		}
		r.until("the scheduler asks for the permissions", func() bool { return asked.Load() > before })
		guard.Store(known)
		r.untilDepth("t.q", func(n uint64) bool { return n == 1 })
	})
}

func TestConnectionEndsWithItsLDAPGroup(t *testing.T) {
	r := newRig(t, withPermissions)
	server := withLDAPUsers(t, &r.cfg, map[string]string{"removed": "w", "moved": "w", "unchanged": "w"})
	r.failover()
	removed, moved, unchanged := r.login("removed"), r.login("moved"), r.login("unchanged")
	directory, err := ldap.DialURL("ldap://" + server.Address)
	r.must(err)
	defer directory.Close()
	r.must(directory.Bind("cn=root,dc=x", "secret"))
	r.must(directory.Del(ldap.NewDelRequest("cn=removed,dc=x", nil)))
	change := ldap.NewModifyRequest("cn=moved,dc=x", nil)
	change.Replace("sn", []string{"r"})
	r.must(directory.Modify(change))
	r.b.current().conns.recheckLDAP()
	wantSecurity(t, await(t, removed.closed))
	wantSecurity(t, await(t, moved.closed))
	server.Stop()
	r.b.current().conns.recheckLDAP()
	r.must(unchanged.local().Usable("send"))
}

func TestWillsAndSessionsUseCurrentLDAPGroups(t *testing.T) {
	r, q := newRig(t, withPermissions), queueNamed("t.q")
	r.login("root").send(persistent(q, "first"), nil)
	server := withLDAPUsers(t, &r.cfg, map[string]string{"removed": "w", "unchanged": "w"})
	r.failover()
	var devices []*client
	for _, user := range []string{"removed", "unchanged"} {
		o := r.connectAs(broker.ConnInfo{ClientID: user, User: user, Password: "pw"})
		m := persistent(q, user)
		m.ID = "ID:" + user
		r.must(o.c.SetWill(&broker.Will{Message: m, Delay: time.Millisecond}, false))
		r.must(wait(t, func(done func(error)) { r.must(o.c.Note(user, o.c.OwnerNote(), done)) }))
		devices = append(devices, o)
	}
	directory, err := ldap.DialURL("ldap://" + server.Address)
	r.must(err)
	defer directory.Close()
	r.must(directory.Bind("cn=root,dc=x", "secret"))
	r.must(directory.Del(ldap.NewDelRequest("cn=removed,dc=x", nil)))
	for _, o := range devices {
		o.c.Close()
	}
	r.until("both wills have ended", func() bool { return r.b.Totals().Count(ledger.Refused) == 1 && r.depth(q) == 2 })
	r.wantBodies(q.Name, "first", "unchanged")
	r.must(r.connectAs(broker.ConnInfo{ClientID: "unchanged", AsOwner: true}).c.MaySend(q))
	wantKind(t, r.connectAs(broker.ConnInfo{ClientID: "removed", AsOwner: true}).c.MaySend(q), broker.KindSecurity)
}

func TestScheduledMessagesUseCurrentLDAPGroups(t *testing.T) {
	r, q := newRig(t, withPermissions), queueNamed("t.q")
	r.login("root").send(persistent(q, "first"), nil)
	withLDAPUsers(t, &r.cfg, map[string]string{"demoted": "w", "removed": "w", "unchanged": "w"})
	r.failover()
	for _, user := range []string{"demoted", "removed", "unchanged"} {
		r.login(user).send(scheduledTo(q, user), nil)
	}
	server := withLDAPUsers(t, &r.cfg, map[string]string{"demoted": "r", "unchanged": "w"})
	server.Stop() // an outage delays the messages, but refuses none
	r.failover()
	jobs, err := r.b.Jobs(store.JobPos{}, 3)
	r.must(err)
	for _, j := range jobs {
		r.must(r.b.Reschedule(t.Context(), j.ID, time.Now()))
	}
	server.Start(t)
	r.until("all jobs have fired", func() bool { return r.b.Usage().Jobs == 0 })
	r.wantBodies(q.Name, "first", "unchanged")
	r.wantBodies("ActiveMQ.DLQ", "demoted", "removed")
}

func TestLDAPJobIsCheckedBesideANewTokenModule(t *testing.T) {
	r, q := newRig(t, withPermissions), queueNamed("t.q")
	r.login("root").send(persistent(q, "first"), nil)
	withLDAPUsers(t, &r.cfg, map[string]string{"removed": "w"})
	r.failover()
	r.login("removed").send(scheduledTo(q, "removed"), nil)
	withLDAPUsers(t, &r.cfg, map[string]string{"other": "w"})
	g := r.cfg.Access()
	g.Login = append(loginModules(t, `a { org.apache.activemq.oauth2.OAuth2LoginModule sufficient issuer="`+issuer.New(t).URL+`" audience="broker"; };`, ""), g.Login.(access.Modules)...)
	r.failover()
	r.fireFirstJob()
	r.until("the job has fired", func() bool { return r.b.Usage().Jobs == 0 })
	r.wantBodies("t.q", "first")
}

// The record of a job lists the classes of the modules. A token module has the class of an LDAP module.
func TestLDAPJobIsCheckedAfterAReorderingOfModules(t *testing.T) {
	r, q := newRig(t, withPermissions), queueNamed("t.q")
	r.login("root").send(persistent(q, "first"), nil)
	tokens := loginModules(t, `a { org.apache.activemq.oauth2.OAuth2LoginModule sufficient issuer="`+issuer.New(t).URL+`" audience="broker"; };`, "")
	use := func(user string, position int) {
		withLDAPUsers(t, &r.cfg, map[string]string{user: "w"})
		g := r.cfg.Access()
		directory := g.Login.(access.Modules)[0]
		directory.Flag = access.Sufficient
		g.Login = slices.Insert(slices.Clone(tokens), position, directory)
		r.failover()
	}
	use("removed", 0)
	r.login("removed").send(scheduledTo(q, "removed"), nil)
	use("other", 1)
	r.fireFirstJob()
	r.until("the job has fired", func() bool { return r.b.Usage().Jobs == 0 })
	r.wantBodies("t.q", "first")
}

func TestSpellingsOfAnLDAPUserShareTheLimit(t *testing.T) {
	r := newRig(t, func(c *Config) {
		withPermissions(c)
		withLDAPUsers(t, c, map[string]string{"ann": "w"})
		c.Limits.Quotas = &limits.Quotas{UserConnections: limits.PerUser{Default: 1}}
	})
	r.login("ann")
	wantKind(t, errorOf(r.b.Connect(broker.ConnInfo{User: "Ann ", Password: "pw"}, broker.DiscardOutlet{})), broker.KindResourceLimit)
}

func TestWillWaitsForLDAPPermissions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var now atomic.Pointer[access.Guard]
		r := newRig(t, func(c *Config) { withPermissions(c); now.Store(c.Access()); c.Access = now.Load })
		loaded, device := now.Load(), r.login("rwa")
		r.must(device.c.SetWill(&broker.Will{Message: persistent(queueNamed("t.q"), "will"), Delay: time.Second}, false))
		device.c.Close()
		now.Store(access.AskingDirectory(loaded.Login, &access.DirectoryMap{}))
		wantKind(t, errorOf(r.b.Connect(broker.ConnInfo{User: "rwa", Password: "pw"}, broker.DiscardOutlet{})), broker.KindNotMaster)
		time.Sleep(time.Minute)
		now.Store(loaded)
		time.Sleep(time.Minute)
		r.wantBodies("t.q", "will")
	})
}

// fileLogins returns a required module whose users are all in the group w.
func fileLogins(t *testing.T, file string) access.Modules {
	f, _, err := access.NewFiles(file, []byte("ann=pw\nbob=pw"), "groups", []byte("w=ann,bob"), func(s string) (string, error) { return s, nil })
	if err != nil {
		t.Fatal(err)
	}
	return access.Modules{{Flag: access.Required, Check: f}}
}

func TestJobsAfterAChangeOfLoginModules(t *testing.T) {
	var ldapOnly Config
	withPermissions(&ldapOnly)
	withLDAPUsers(t, &ldapOnly, map[string]string{"ann": "r"})
	staff, directory := fileLogins(t, "staff"), ldapOnly.Access().Login.(access.Modules)
	for name, c := range map[string]struct {
		now        access.Modules
		sent, dead []string
	}{
		"a renamed file":    {fileLogins(t, "renamed"), []string{"ann", "bob"}, nil},
		"LDAP is required":  {slices.Concat(staff, directory), []string{"ann"}, []string{"bob"}},
		"the file suffices": {access.Modules{{Flag: access.Sufficient, Check: staff[0].Check}, directory[0]}, []string{"ann", "bob"}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			var guard atomic.Pointer[access.Guard]
			r, q := newRig(t, func(c *Config) { withPermissions(c); guard.Store(c.Access()); c.Access = guard.Load }), queueNamed("t.q")
			r.login("root").send(persistent(q, "first"), nil)
			guard.Store(&access.Guard{Login: staff, Permissions: guard.Load().Permissions})
			for i, user := range []string{"bob", "ann", "bob"} {
				m := scheduledTo(q, user)
				r.connectAs(broker.ConnInfo{ClientID: fmt.Sprint(i), User: user, Password: "pw"}).send(m, nil)
			}
			r.until("the jobs are stored", func() bool { return r.b.Usage().Jobs == 3 })
			for range 3 { // the first job fires before the change, and fills the scheduler's cache
				before := r.b.Usage().Jobs
				r.fireFirstJob()
				r.until("the job has fired", func() bool { return r.b.Usage().Jobs < before })
				guard.Store(&access.Guard{Login: c.now, Permissions: guard.Load().Permissions})
			}
			r.wantBodies(q.Name, append([]string{"first", "bob"}, c.sent...)...)
			if c.dead != nil {
				r.wantBodies("ActiveMQ.DLQ", c.dead...)
			}
		})
	}
}
